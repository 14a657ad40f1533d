/* The page Chart: the drawing, live, and the seats of a state. */

import { get, showFault } from "./api.js";
import { byId, el, fill, keep, say, set, shown } from "./dom.js";
import { loadDiagram } from "./diagram.js";
import { listen } from "./live.js";
import { announce, me, showLetterCount, tried } from "./page.js";
import { showSeats } from "./seats.js";
import { isCurrent, showStatus } from "./status.js";
import { counted, grouped, stateLabel, timeOfDay } from "./wording.js";

const LIMIT = 200;
const page = {
  diagram: null,
  now: null,
  latest: null,
  state: null,
  buttons: new Map(),
  asking: false,
};

function show(chart) {
  page.latest = chart;
  say(byId("since"), chart.since ? `since ${timeOfDay(chart.since)} UTC` : "lately");
  const standing = { ...page.now, ...chart };
  showSummary(standing);
  if (page.now) showLetterCount(page.now.letters);
  showButtons(chart.states);
  showLines(chart.lines);
  if (page.diagram) showNumbers(page.diagram, chart);
}

function showSummary(standing) {
  const { lines, states, recent, decisions } = standing;
  // A change that was noticed late need not have made a decision late.
  const late = decisions?.late ?? 0;
  const lateLines = Object.values(lines).reduce((sum, line) => sum + line.late, 0);
  const taken = Object.values(lines).reduce((sum, line) => sum + line.taken, 0);
  const seats = Object.values(states).reduce((sum, one) => sum + one, 0);
  const isOver = late && recent && !recent.late;
  const lateness = late
    ? `${counted(late, "decision")} late by more than 1 s${isOver ? `, none in the last ${recent.minutes} minutes` : ""}`
    : isCurrent(standing)
      ? "no decision late"
      : "no late decision known";
  const noticed = lateLines ? `, ${grouped(lateLines)} of them noticed more than 1 s late` : "";
  const rest = `${counted(seats, "known seat")}. ${grouped(taken)} times a line was taken${noticed}; ${lateness}.`;
  showStatus(byId("summary"), standing, rest);
}

function showNumbers(diagram, { states, lines }) {
  for (const [state, g] of diagram.states) {
    if (!(state in states)) continue;
    diagram.label(g, String(states[state]), "badge-state");
    set(g, "aria-label", `${stateLabel(state)}: ${counted(states[state], "seat")}, list them`);
    g.classList.toggle("has-seats", states[state] > 0 && state !== "idle");
  }
  for (const { g, lines: ids } of diagram.edges) {
    const [taken, late] = ["taken", "late"].map((name) =>
      ids.reduce((sum, id) => sum + (lines[id]?.[name] ?? 0), 0),
    );
    diagram.label(
      g,
      taken ? (late ? `${taken}\n${late} late` : String(taken)) : "",
      late ? "badge-late" : "badge-edge",
    );
    g.classList.toggle("late", late > 0);
  }
}

function showButtons(states) {
  for (const [state, number] of Object.entries(states)) {
    if (!page.buttons.has(state)) {
      const button = el("button", { type: "button", "aria-pressed": "false" });
      button.addEventListener("click", () => choose(state));
      page.buttons.set(state, button);
      byId("state-buttons").append(button);
    }
    say(page.buttons.get(state), `${stateLabel(state)} ${number}`);
  }
}

async function choose(state) {
  page.state = state;
  for (const [name, button] of page.buttons) set(button, "aria-pressed", String(name === state));
  for (const [name, g] of page.diagram?.states ?? []) g.classList.toggle("chosen", name === state);
  if (await tried(showChosen)) announce(`${stateLabel(state)}: ${byId("seats").total}`);
}

async function showChosen() {
  const { state } = page;
  if (state === null || page.asking) return;
  page.asking = true;
  try {
    const { total, seats } = await get("/api/seats", { state, limit: LIMIT });
    if (state !== page.state) return;
    const label = stateLabel(state);
    byId("seats").total = counted(total, "seat");
    say(
      byId("state-title"),
      `${counted(total, "seat")} in the state ${label}${total > seats.length ? `, ${seats.length} of them shown` : ""}`,
    );
    showSeats(byId("seats"), seats, `Seats in the state ${label}`, "No seat is in this state.");
  } finally {
    page.asking = false;
    if (state !== page.state) showChosen().catch(showFault);
  }
}

function showLines(lines) {
  const place = byId("lines");
  if (!place.body) {
    place.none = el("p", { class: "none" }, "None yet.");
    place.body = el("tbody");
    const head = el(
      "tr",
      {},
      ["Line", "Taken", "Noticed late by more than 1 s"].map((text) => el("th", { scope: "col" }, text)),
    );
    place.table = el(
      "table",
      { class: "plain" },
      el("caption", { class: "unseen" }, "Lines of the table, how often taken"),
      el("thead", {}, head),
      place.body,
    );
    fill(place, place.none, place.table);
  }
  const taken = Object.entries(lines).filter(([, line]) => line.taken);
  taken.sort(
    ([one, a], [other, b]) => b.late - a.late || b.taken - a.taken || (one < other ? -1 : 1),
  );
  place.none.hidden = taken.length > 0;
  place.table.hidden = !taken.length;
  keep(place.body, taken, ([id]) => id, lineRow);
}

function lineRow([id]) {
  const [taken, late] = [el("td"), el("td")];
  const node = el("tr", {}, el("th", { scope: "row", class: "id" }, shown(id)), taken, late);
  function update([, line]) {
    say(taken, String(line.taken));
    say(late, String(line.late));
    late.className = line.late ? "bad-text" : "";
  }
  return { node, update };
}

async function showDiagram() {
  page.diagram = await loadDiagram(byId("diagram"));
  page.diagram.choose(choose);
  byId("smaller").addEventListener("click", () => page.diagram.enlarge(-1));
  byId("larger").addEventListener("click", () => page.diagram.enlarge(1));
  byId("fit").addEventListener("click", () => page.diagram.fit());
  if (page.latest) showNumbers(page.diagram, page.latest);
}

me();
tried(showDiagram);
listen("/api/live?with=chart", {
  now(data) {
    page.now = data;
  },
  chart(data) {
    try {
      show(data);
    } catch (fault) {
      showFault(fault);
    }
    showChosen().catch(() => {}); // that the server is silent is told by the stream
  },
});
