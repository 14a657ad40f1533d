/* The Simulator page: run a turn from a form, or a scenario file, and show the outcome. */

import { get, post } from "./api.js";
import { renderNotice } from "./components.js";
import { byId, el, printable, setAttribute, setChildren, setText } from "./dom.js";
import { renderTurn } from "./turn-record.js";
import { announce, initPage, reportErrors } from "./page.js";

const EVENT_LABELS = {
  "player.disconnected": "Player disconnects",
  "player.connected": "Player reconnects",
  "turn.acted": "Player acts",
  "turn.cancelled": "Turn is cancelled",
  "table.paused": "Table is paused",
  "table.resumed": "Table is resumed",
};
const STEP_SECONDS = 5;

const form = byId("turn-form");
const stepList = byId("steps");
let lastStepId = 0;

// The form

async function loadPolicies() {
  const { policies, default: defaultName } = await get("/api/policies");
  const options = policies.map(({ name, title }) =>
    el(
      "option",
      { value: name, title: title && printable(title), selected: name === defaultName },
      printable(name),
    ),
  );
  setChildren(byId("policy"), options);
}

/** Append a row to the list of events, and return its time input. */
function addStep(eventType) {
  lastStepId += 1;
  const previousTime = Number(stepList.lastElementChild?.querySelector("input").value ?? 0);
  const time = el("input", {
    id: `time-${lastStepId}`,
    type: "number",
    min: 0,
    step: "any",
    required: true,
    value: previousTime + STEP_SECONDS,
  });
  const options = Object.entries(EVENT_LABELS).map(([value, label]) =>
    el("option", { value, selected: value === eventType }, label),
  );
  const type = el("select", { id: `type-${lastStepId}`, "aria-label": "Event type" }, options);
  const removeButton = el("button", { type: "button" }, "Remove");
  const row = el("li", {}, el("label", { for: time.id }, "At (s)"), time, type, removeButton);
  removeButton.addEventListener("click", () => {
    const neighbour = row.nextElementSibling ?? row.previousElementSibling;
    row.remove();
    (neighbour?.querySelector("input") ?? byId("add-step")).focus();
  });
  stepList.append(row);
  return time;
}

function readForm() {
  const read = (name) => form.elements[name].value.trim();
  return {
    policy: read("policy"),
    format: read("format"),
    kind: read("kind"),
    variant: read("variant") || null,
    // Amounts stay strings, so that they are not rounded.
    to_call: read("to_call"),
    contributed: read("contributed"),
    pots: read("pots").match(/[^\s,;]+/g) ?? [],
    big_blind: read("big_blind"),
    turn_seconds: Number(read("turn_seconds")),
    time_bank_seconds: Number(read("time_bank_seconds")),
    connected: read("connected") === "true",
    steps: [...stepList.children].map((row) => ({
      at: Number(row.querySelector("input").value),
      type: row.querySelector("select").value,
    })),
  };
}

// Validation errors

/** Show errors such as "form.pots.0: must not be negative" next to the fields that they name. */
function showFieldErrors(errors) {
  const messagesByField = new Map();
  for (const error of errors) {
    const [path, ...rest] = error.split(": ");
    const field = rest.length > 0 && findField(path.split(/[.[\]]+/));
    if (field) messagesByField.set(field, new Set(messagesByField.get(field)).add(rest.join(": ")));
  }
  for (const [field, messages] of messagesByField) {
    const id = `error-${field.id}`;
    setAttribute(field, "aria-invalid", "true");
    setAttribute(field, "aria-describedby", id);
    const text = printable([...messages].join("; "));
    field.parentElement.append(el("p", { id, class: "field-error error-text" }, text));
  }
}

function clearFieldErrors() {
  for (const message of form.querySelectorAll(".field-error")) message.remove();
  for (const field of form.querySelectorAll("[aria-invalid]")) {
    field.removeAttribute("aria-invalid");
    field.removeAttribute("aria-describedby");
  }
}

function findField(path) {
  if (path.includes("steps")) {
    const [, index, name] = path.slice(path.indexOf("steps"));
    return stepList.children[Number(index)]?.querySelector(name === "type" ? "select" : "input");
  }
  const name = path.findLast((part) => form.elements[part]?.name === part);
  return name ? form.elements[name] : null;
}

// Results

async function simulate(request) {
  clearFieldErrors();
  let response;
  try {
    response = await post("/api/simulate", request);
  } catch (error) {
    const errors = error.body?.errors;
    if (!errors) throw error;
    if (request.form) showFieldErrors(errors);
    showResult("Invalid input", renderNotice("error", "Invalid input", errors));
    return;
  }
  const runs = response.runs.map((run) => renderRun(run, response.runs.length > 1));
  showResult("Simulation finished", [
    runs.map((run) => run.content),
    renderScenario(response.scenario),
  ]);
  for (const run of runs) await run.drawDiagram?.();
}

function showResult(announcement, content) {
  setChildren(byId("result"), content);
  announce(announcement);
  byId("result-title").focus();
}

function renderRun(run, withName) {
  const turn = run.record && renderTurn(run, withName ? "h4" : "h3");
  const refusals = run.refusals.map(({ at, code, detail }) => `${code} at ${at} s: ${detail}`);
  const content = [
    withName && el("h3", {}, printable(run.name)),
    run.passed === true && renderNotice("success", "Passed"),
    run.passed === false && renderNotice("error", "Failed", run.differences),
    refusals.length > 0 && renderNotice("warning", "Refused events", refusals),
    turn?.content ?? el("p", { class: "empty" }, "No turn was decided or closed"),
  ];
  return { content, drawDiagram: turn?.drawDiagram };
}

function renderScenario(yaml) {
  const rows = Math.min(20, yaml.split("\n").length + 1);
  const textArea = el(
    "textarea",
    { id: "export", rows, readonly: true, spellcheck: "false" },
    yaml,
  );
  const copyButton = el("button", { type: "button" }, "Copy");
  const status = el("span", { role: "status", class: "muted" });
  copyButton.addEventListener("click", async () => {
    try {
      await navigator.clipboard.writeText(yaml);
      setText(status, "Copied");
    } catch {
      // The clipboard API needs the user's permission, and HTTPS or localhost.
      textArea.focus();
      textArea.select();
      setText(status, "Press Ctrl+C or ⌘C to copy");
    }
  });
  return [
    el("h3", {}, "Export"),
    el("label", { for: "export" }, "Scenario file for ", el("code", {}, "seatwarden policy test")),
    textArea,
    el("p", { class: "row" }, copyButton, status),
  ];
}

byId("add-step").addEventListener("click", () => addStep("player.connected").focus());
byId("kind").addEventListener("change", () => {
  byId("amounts").hidden = byId("amounts").disabled = byId("kind").value !== "betting";
});
form.addEventListener("submit", (event) => {
  event.preventDefault();
  reportErrors(() => simulate({ form: readForm() }));
});
byId("file-form").addEventListener("submit", (event) => {
  event.preventDefault();
  reportErrors(() => simulate({ scenario: byId("yaml").value }));
});
addStep("player.disconnected");
initPage();
reportErrors(loadPolicies);
