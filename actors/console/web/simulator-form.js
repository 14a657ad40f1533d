/* The Simulator page's form, with its lists of pots and events. */

import { byId, el, printable, setAttribute, setChildren } from "./dom.js";
import { fillForm } from "./forms.js";

const EVENT_LABELS = {
  "player.disconnected": "Player disconnects",
  "player.connected": "Player reconnects",
  "turn.acted": "Player acts",
  "card.chosen": "Player selects a card",
  "turn.cancelled": "Turn is cancelled",
  "table.paused": "Table is paused",
  "table.resumed": "Table is resumed",
};
const STEP_SECONDS = 5;
const EXAMPLE = "pots=450&pots=120&at=5&type=player.disconnected";

export const form = byId("turn-form");
const potList = byId("side-pots");
const stepList = byId("steps");
let lastRowId = 0;

/** Show a response of `/api/policies` in the list of policies. */
export function showPolicies({ policies, default: defaultName }) {
  const options = policies.map(({ name, title }) =>
    el(
      "option",
      { value: name, title: title && printable(title), selected: name === defaultName },
      printable(name),
    ),
  );
  setChildren(byId("policy"), options);
}

/** Show the turn that an address describes, or an example if it describes none. */
export function showForm(address) {
  const values = address.has("policy") ? address : new URLSearchParams(EXAMPLE);
  setChildren(potList, values.getAll("pots").slice(1).map(renderPot));
  setChildren(stepList, values.getAll("type").map(renderStep));
  fillForm(form, values);
  showRelevantFields();
}

/** Convert the form's values to the `form` of a request to `/api/simulate`. */
export function toRequest(values) {
  const request = Object.fromEntries(values);
  for (const name of ["at", "type", "card"]) delete request[name];
  if (values.has("pots")) request.pots = values.getAll("pots");
  for (const { name } of form.querySelectorAll("[data-kinds][hidden] input")) delete request[name];
  request.steps = values.getAll("type").map((type, index) => ({
    at: values.getAll("at")[index],
    type,
    card: values.getAll("card")[index],
  }));
  return request;
}

/** Hide the fields that have no effect on this kind of turn. The address keeps their values. */
function showRelevantFields() {
  for (const group of form.querySelectorAll("[data-kinds]")) {
    group.hidden = !group.dataset.kinds.split(" ").includes(byId("kind").value);
  }
  for (const row of stepList.children) {
    row.querySelector("[name=card]").hidden = row.querySelector("select").value !== "card.chosen";
  }
  potList.querySelectorAll("label").forEach((label, index) => {
    label.textContent = `Side pot ${index + 1}`;
  });
}

function renderPot() {
  return renderRow("Side pot", el("input", { name: "pots", inputmode: "decimal" }), "add-pot");
}

function renderStep() {
  const options = Object.entries(EVENT_LABELS).map(([value, label]) =>
    el("option", { value }, label),
  );
  const others = [
    el("select", { name: "type", "aria-label": "Event type" }, options),
    el("input", { name: "card", "aria-label": "Card", placeholder: "Card" }),
  ];
  return renderRow("At (s)", el("input", { name: "at" }), "add-step", others);
}

function renderRow(label, input, addButtonId, others = []) {
  lastRowId += 1;
  setAttribute(input, "id", `row-${lastRowId}`);
  const removeButton = el("button", { type: "button" }, "Remove");
  const row = el("li", {}, el("label", { for: input.id }, label), input, others, removeButton);
  removeButton.addEventListener("click", () => {
    const neighbour = row.nextElementSibling ?? row.previousElementSibling;
    row.remove();
    (neighbour?.querySelector("input") ?? byId(addButtonId)).focus();
    reportEdit();
  });
  return row;
}

function addStep() {
  // This only suggests a time. The server reads whatever the field then contains.
  const previousTime = parseInt(stepList.lastElementChild?.querySelector("input").value, 10) || 0;
  const row = renderStep();
  row.querySelector("input").value = previousTime + STEP_SECONDS;
  row.querySelector("select").value = "player.connected";
  addRow(stepList, row);
}

function addRow(list, row) {
  list.append(row);
  row.querySelector("input").focus();
  reportEdit();
}

/** Treat an added or removed row like any other edit. */
function reportEdit() {
  for (const name of ["input", "change"]) form.dispatchEvent(new Event(name));
}

byId("add-pot").addEventListener("click", () => addRow(potList, renderPot()));
byId("add-step").addEventListener("click", addStep);
form.addEventListener("change", showRelevantFields);
