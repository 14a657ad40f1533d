/* The Simulator page: run a turn from a form, or a scenario file, and show the outcome. */

import { followAddress, navigate, readAddress, saveDraft } from "./address.js";
import { get, post } from "./api.js";
import { announce } from "./banner.js";
import { renderCopyButton, renderNotice } from "./components.js";
import { byId, el, printable, setChildren } from "./dom.js";
import { onSubmit, readForm, showFieldErrors } from "./forms.js";
import { View } from "./live.js";
import { initPage } from "./page.js";
import { form, showForm, showPolicies, toRequest } from "./simulator-form.js";
import { renderTurn } from "./turn-record.js";

const resultView = new View(byId("result"), {
  load: (request) => post("/api/simulate", request),
  show: showResult,
  answers: { "invalid-request": showInvalid },
  form,
});

function showResult({ runs, scenario }) {
  setChildren(
    byId("result"),
    runs.length > 1 && renderTotal(runs),
    readAddress().has("scenario") &&
      renderNotice("info", "This is the result of the scenario file, not of the form."),
    runs.map((run, index) => renderRun(run, runs.length > 1 && toRunId(index))),
    renderScenario(scenario),
  );
  announce("Simulation finished");
}

function showInvalid({ body: { errors, fields } }) {
  const messages = showFieldErrors(form, fields) ? ["Correct the marked fields."] : errors;
  setChildren(byId("result"), renderNotice("error", "Invalid input", messages));
  announce("Invalid input");
}

const toRunId = (index) => `scenario-${index + 1}`;

/** Count the results of a file's scenarios, with a link to each one that has failed. */
function renderTotal(runs) {
  const count = (result) => runs.filter((run) => run.passed === result).length;
  const figures = [`${count(true)} passed`, `${count(false)} failed`];
  if (count(null) > 0) figures.push(`${count(null)} without expectations`);
  let severity = count(null) > 0 ? "info" : "success";
  if (count(false) > 0) severity = "error";
  const links = runs.flatMap((run, index) =>
    run.passed === false ? [el("li", {}, renderRunLink(run, toRunId(index)))] : [],
  );
  const total = renderNotice(severity, figures.join(", "));
  total.id = "total";
  if (links.length > 0) total.append(el("ul", {}, links));
  return total;
}

function renderRunLink(run, id) {
  const link = el("a", { href: `#${id}` }, printable(run.name) || id);
  link.addEventListener("click", (event) => {
    // The address's fragment holds the scenario file, so following the link would lose the result.
    event.preventDefault();
    byId(id).scrollIntoView();
    byId(id).focus();
  });
  return link;
}

/** Render a scenario's result. With an `id`, the scenario's name is its heading. */
function renderRun(run, id) {
  const refusals = run.refusals.map(({ at, code, detail }) => `${code} at ${at} s: ${detail}`);
  return [
    id && el("h3", { id, tabindex: -1 }, printable(run.name)),
    run.passed === true && renderNotice("success", "Passed"),
    run.passed === false && renderNotice("error", "Failed", run.differences),
    refusals.length > 0 && renderNotice("warning", "Refused events", refusals),
    run.turns.length > 0 && renderNotice("info", "Result of each turn", run.turns),
    run.notes.map((note) => renderNotice("warning", note)),
    run.record
      ? renderTurn(run, id ? "h4" : "h3")
      : el("p", { class: "empty" }, "No turn was decided or closed"),
  ];
}

function renderScenario(yaml) {
  const rows = Math.min(20, yaml.split("\n").length + 1);
  const attributes = { id: "export", rows, readonly: true, spellcheck: "false" };
  const textArea = el("textarea", attributes, yaml);
  return [
    el("h3", {}, "Export"),
    el("label", { for: "export" }, "Scenario file for ", el("code", {}, "seatwarden policy test")),
    textArea,
    renderCopyButton(textArea),
  ];
}

function showAddress(address) {
  showForm(address);
  const scenario = address.get("scenario");
  byId("no-result").hidden = scenario !== null || address.has("policy");
  if (scenario !== null) {
    byId("yaml").value = scenario;
    byId("file").open = true;
    return resultView.open({ scenario });
  }
  // Send what the form shows, which includes the defaults for anything that the address omits.
  if (address.has("policy")) return resultView.open({ form: toRequest(readForm(form)) });
  return resultView.close();
}

async function simulate(fragment) {
  await navigate(readForm(form), fragment);
  if (!form.querySelector("[aria-invalid]")) byId("result-title").focus();
}

function start(policies) {
  showPolicies(policies);
  followAddress(showAddress);
  form.addEventListener("change", () => saveDraft(readForm(form)));
  onSubmit(form, simulate);
  onSubmit(byId("file-form"), () => simulate({ scenario: byId("yaml").value }));
}

initPage();
byId("forms").addEventListener("input", () => resultView.outdate("Simulate again."), true);
new View(byId("forms"), { load: () => get("/api/policies"), show: start }).open();
