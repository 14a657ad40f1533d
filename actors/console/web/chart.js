/* The Statechart page: the diagram with live counts, and the seats in a selected state. */

import { completeAddress, followAddress, navigate, readAddress } from "./address.js";
import { get } from "./api.js";
import { DataTable, renderId, renderNotice, showStats } from "./components.js";
import { syncClock } from "./countdown.js";
import { createDiagramView } from "./diagram.js";
import { byId, el, printable, setAttribute, setChildren, setText } from "./dom.js";
import { NO_VALUE, formatNumber, formatState, pluralize, sum } from "./format.js";
import { setValue } from "./forms.js";
import { View } from "./live.js";
import { initPage } from "./page.js";
import { SeatTable, isCurrent } from "./seats.js";

const INTERVAL_MS = 1000;

const seatTable = new SeatTable(byId("seats"), "Seats in the selected state");
const transitionTable = new DataTable(byId("transitions"), "Transition counts", [
  { label: "Transition", render: ({ id }) => renderId(id) },
  { label: "Count", render: ({ taken }) => formatNumber(taken) },
  {
    label: "Late (over 1 s)",
    render: ({ late }) => el("span", { class: late > 0 && "error-text" }, formatNumber(late)),
  },
]);
const stateButtons = new Map();
let diagram = null;
let latestCounts = null;
let shownPolicy = null;
/** The policies' digests, by the names that the list and the address use. */
const digests = new Map([["", ""]]);

const diagramView = createDiagramView(byId("diagram"), showDiagram);
const seatView = new View(byId("seats"), {
  load: (state) => get("/api/seats", { state }),
  show: showSeats,
  intervalMs: INTERVAL_MS,
});

function showCounts(counts) {
  latestCounts = counts;
  const transitions = Object.entries(counts.transitions).map(([id, count]) => ({ id, ...count }));
  transitions.sort((a, b) => b.late - a.late || b.taken - a.taken || a.id.localeCompare(b.id));
  const formatTotal = (total) => (counts.decisions.since ? formatNumber(total) : NO_VALUE);
  showStats(byId("stats"), {
    Seats: formatSeats(sum(Object.values(counts.states))),
    Transitions: formatTotal(sum(transitions.map(({ taken }) => taken))),
    "Late transitions": formatTotal(sum(transitions.map(({ late }) => late))),
    "Late decisions": formatTotal(counts.decisions.late),
  });
  transitionTable.update(transitions, counts.decisions.since ? "None" : "No data");
  showStateButtons(counts.states);
  if (diagram) showBadges(counts);
}

/** Format a number of seats. Zero is reliable only if the console is keeping up. */
function formatSeats(count) {
  const isKnown = count > 0 || (latestCounts !== null && isCurrent(latestCounts));
  return isKnown ? formatNumber(count) : NO_VALUE;
}

function showBadges({ states, transitions }) {
  for (const [state, node] of diagram.states) {
    if (!(state in states)) continue;
    diagram.setBadge(node, formatSeats(states[state]), "badge-state");
    setAttribute(node, "aria-label", `${formatState(state)}: ${pluralize(states[state], "seat")}`);
    node.classList.toggle("has-seats", states[state] > 0 && state !== "idle");
  }
  for (const { node: edge, ids } of diagram.edges) {
    const taken = sum(ids.map((id) => transitions[id]?.taken ?? 0));
    const late = sum(ids.map((id) => transitions[id]?.late ?? 0));
    if (late > 0) diagram.setBadge(edge, `${taken}\n${late} late`, "badge-late");
    else diagram.setBadge(edge, taken > 0 ? String(taken) : "", "badge-edge");
    edge.classList.toggle("late", late > 0);
  }
  showUndrawn(transitions);
}

/** Name the transitions that no arrow counts, such as those of turns under another policy. */
function showUndrawn(transitions) {
  const drawn = new Set(diagram.edges.flatMap(({ ids }) => ids));
  const undrawn = Object.entries(transitions).filter(([id]) => !drawn.has(id));
  const total = pluralize(sum(undrawn.map(([, { taken }]) => taken)), "transition");
  const names = undrawn.map(([id, { taken }]) => `${printable(id)} (${formatNumber(taken)})`);
  byId("undrawn").hidden = undrawn.length === 0;
  setText(
    byId("undrawn"),
    `The arrows' counts leave out ${total} that this diagram does not show: ${names.join(", ")}`,
  );
}

function showStateButtons(states) {
  for (const [state, count] of Object.entries(states)) {
    if (!stateButtons.has(state)) {
      const button = el("button", { type: "button" });
      button.addEventListener("click", () => select({ state }));
      stateButtons.set(state, button);
      byId("state-buttons").append(button);
    }
    setText(stateButtons.get(state), `${formatState(state)} ${formatSeats(count)}`);
  }
  markSelectedState();
}

function markSelectedState() {
  const selected = readAddress().get("state");
  for (const [state, button] of stateButtons) {
    setAttribute(button, "aria-pressed", state === selected);
  }
  for (const [state, node] of diagram?.states ?? []) {
    node.classList.toggle("selected", state === selected);
  }
}

function showSeats({ at, state, total, seats }) {
  syncClock(at);
  const isKnown = formatSeats(total) !== NO_VALUE;
  const count = isKnown ? pluralize(total, "seat") : "not known";
  const limitNote = total > seats.length ? ` (${seats.length} shown)` : "";
  setText(byId("selection"), `${formatState(state)}: ${count}${limitNote}`);
  seatTable.update(seats, isKnown ? "None" : "No data");
}

function showDiagram(drawn) {
  diagram = drawn;
  diagram.onSelect(async (state) => {
    await select({ state });
    byId("seats-title").focus();
    byId("seats-title").scrollIntoView();
  });
  markSelectedState();
  if (latestCounts) showBadges(latestCounts);
}

function showPolicy(name) {
  shownPolicy = name;
  diagram = null;
  byId("undrawn").hidden = true;
  setValue(byId("policy"), name);
  const isKnown = digests.has(name);
  const warning = !isKnown && renderNotice("warning", `Unknown policy: ${name}`);
  setChildren(byId("unknown-policy"), warning);
  if (isKnown) diagramView.open(digests.get(name));
  else diagramView.close();
}

// The address

const select = (changes) => navigate({ ...Object.fromEntries(readAddress()), ...changes });

function showAddress(address) {
  const policy = address.get("policy") ?? byId("policy").options[0].value;
  if (!address.has("policy")) completeAddress([["policy", policy], ...address]);
  if (policy !== shownPolicy) showPolicy(policy);
  markSelectedState();
  const state = address.get("state");
  setText(byId("selection"), state ? formatState(state) : "Select a state");
  return state ? seatView.open(state) : seatView.close();
}

function start({ policies }) {
  const options = policies.map(({ name, digest }) => {
    const isAmbiguous = policies.some((other) => other.name === name && other.digest !== digest);
    const label = isAmbiguous ? `${name} (${digest})` : name;
    digests.set(label, digest);
    return el("option", { value: label }, printable(label));
  });
  setChildren(byId("policy"), options, el("option", { value: "" }, "All policies"));
  followAddress(showAddress);
  const load = () => get("/api/overview");
  new View(byId("stats"), { load, show: showCounts, intervalMs: INTERVAL_MS }).open();
}

initPage();
byId("policy").addEventListener("change", () => select({ policy: byId("policy").value }));
byId("zoom-out").addEventListener("click", () => diagram?.zoom(-1));
byId("zoom-in").addEventListener("click", () => diagram?.zoom(1));
byId("zoom-fit").addEventListener("click", () => diagram?.fit());
new View(byId("chart"), { load: () => get("/api/diagrams"), show: start }).open();
