/* The Statechart page: the diagram with live counts, and the seats in a selected state. */

import { get } from "./api.js";
import { DataTable, renderId, showStats } from "./components.js";
import { loadDiagram } from "./diagram.js";
import { byId, el, printable, setAttribute, setChildren, setText } from "./dom.js";
import { NO_VALUE, formatNumber, formatState, pluralize, sum } from "./format.js";
import { subscribe } from "./live.js";
import { initPage, reportErrors } from "./page.js";
import { SeatTable } from "./seats.js";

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
let selectedState = null;
let pendingRequests = 0;

function showCounts(counts) {
  latestCounts = counts;
  const transitions = Object.entries(counts.transitions).map(([id, count]) => ({ id, ...count }));
  transitions.sort((a, b) => b.late - a.late || b.taken - a.taken || a.id.localeCompare(b.id));
  const formatTotal = (total) => (counts.decisions.since ? formatNumber(total) : NO_VALUE);
  showStats(byId("stats"), {
    Seats: formatNumber(sum(Object.values(counts.states))),
    Transitions: formatTotal(sum(transitions.map(({ taken }) => taken))),
    "Late transitions": formatTotal(sum(transitions.map(({ late }) => late))),
    "Late decisions": formatTotal(counts.decisions.late),
  });
  transitionTable.update(transitions, counts.decisions.since ? "None" : "No data");
  showStateButtons(counts.states);
  if (diagram) showBadges(counts);
  if (selectedState !== null && pendingRequests === 0) reportErrors(loadSeats);
}

function showBadges({ states, transitions }) {
  for (const [state, node] of diagram.states) {
    if (!(state in states)) continue;
    diagram.setBadge(node, String(states[state]), "badge-state");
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
}

function showStateButtons(states) {
  for (const [state, count] of Object.entries(states)) {
    if (!stateButtons.has(state)) {
      const button = el("button", { type: "button", "aria-pressed": "false" });
      button.addEventListener("click", () => selectState(state));
      stateButtons.set(state, button);
      byId("state-buttons").append(button);
    }
    setText(stateButtons.get(state), `${formatState(state)} ${count}`);
  }
}

function selectState(state) {
  selectedState = state;
  for (const [name, button] of stateButtons) setAttribute(button, "aria-pressed", name === state);
  markSelectedState();
  reportErrors(loadSeats);
}

function markSelectedState() {
  for (const [state, node] of diagram?.states ?? []) {
    node.classList.toggle("selected", state === selectedState);
  }
}

async function loadSeats() {
  pendingRequests += 1;
  try {
    const { state, total, seats } = await get("/api/seats", { state: selectedState });
    if (state !== selectedState) return;
    const limitNote = total > seats.length ? ` (${seats.length} shown)` : "";
    setText(byId("selection"), `${formatState(state)}: ${pluralize(total, "seat")}${limitNote}`);
    seatTable.update(seats);
  } finally {
    pendingRequests -= 1;
  }
}

async function showPolicies() {
  const { policies } = await get("/api/diagrams");
  const options = policies.map(({ name, digest }) => {
    const isAmbiguous = policies.some((other) => other.name === name && other.digest !== digest);
    return el("option", { value: digest }, printable(isAmbiguous ? `${name} (${digest})` : name));
  });
  setChildren(byId("policy"), options, el("option", { value: "" }, "All policies"));
  await showDiagram();
}

async function showDiagram() {
  diagram = null;
  const loaded = await loadDiagram(byId("diagram"), byId("policy").value);
  if (!loaded) return;
  diagram = loaded;
  diagram.onSelect(selectState);
  markSelectedState();
  if (latestCounts) showBadges(latestCounts);
}

initPage();
byId("policy").addEventListener("change", () => reportErrors(showDiagram));
byId("zoom-out").addEventListener("click", () => diagram?.zoom(-1));
byId("zoom-in").addEventListener("click", () => diagram?.zoom(1));
byId("zoom-fit").addEventListener("click", () => diagram?.fit());
reportErrors(showPolicies);
subscribe("/api/live", { overview: showCounts });
