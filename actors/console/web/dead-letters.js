/* The Dead letters page: refused messages grouped by error code, with buttons to redrive them. */

import { get, post } from "./api.js";
import { renderId, renderNotice, renderProperties, showStats } from "./components.js";
import { byId, el, printable, setChildren, setText } from "./dom.js";
import { NO_VALUE, formatDateTime, formatNumber, pluralize } from "./format.js";
import { announce, initPage, reportErrors, showDeadLetterCount } from "./page.js";

const SHELL_SAFE = /^[\w.-]+$/;
const READ_ONLY =
  "Read-only. To redrive here, restart the console with SEATWARDEN_CONSOLE_TOKEN set.";
const NOT_PERMITTED = "Read-only. To redrive here, ask to be added to SEATWARDEN_CONSOLE_REDRIVERS.";

let consoleInfo = null;

async function refresh() {
  setChildren(byId("result"));
  consoleInfo = await initPage();
  if (await reportErrors(loadDeadLetters)) return;
  showStats(byId("stats"), { "Dead letters": NO_VALUE, "Error codes": NO_VALUE });
  setChildren(byId("groups"));
}

async function loadDeadLetters() {
  const { total, unread, groups, warning } = await get("/api/dead-letters");
  showDeadLetterCount(total);
  showStats(byId("stats"), {
    "Dead letters": formatNumber(total),
    "Error codes": warning ? NO_VALUE : groups.length,
    "Not loaded": unread > 0 ? formatNumber(unread) : null,
  });
  setChildren(
    byId("groups"),
    warning && renderNotice("warning", warning),
    total > 0 &&
      consoleInfo?.can_redrive === false &&
      el("p", { class: "notice" }, consoleInfo.user ? NOT_PERMITTED : READ_ONLY),
    groups.map(renderGroup),
  );
  announce(pluralize(total, "dead letter"));
}

function renderGroup(group, index) {
  const { code, count, redriven, examples, expected_refusals: refusals } = group;
  const titleId = `group-${index}`;
  const action = group.retryable ? "redrive" : "drop";
  const command = `seatwarden dead-letters ${action} --code ${code} --reason TEXT`;
  const eligible = count - redriven;
  return el(
    "section",
    { "aria-labelledby": titleId },
    el(
      "div",
      { class: "heading" },
      el("h2", { id: titleId }, code ? renderId(code) : "No error code", ` (${count})`),
      examples.length < count && el("p", {}, `${examples.length} of ${count} shown`),
    ),
    renderProperties(
      {
        Cause: printable(group.description),
        Fix: printable(group.advice),
        Command: SHELL_SAFE.test(code ?? "") ? el("code", {}, command) : null,
        "Already redriven": redriven > 0 ? `${redriven} (will be skipped)` : null,
      },
      "properties stacked",
    ),
    eligible > 0 &&
      renderRedriveButton(`Redrive all (${eligible})`, {
        selection: { code },
        group,
        count: eligible,
        refusals,
      }),
    el(
      "ul",
      { class: "dead-letters" },
      examples.map((message) => renderMessage(message, group)),
    ),
  );
}

function renderMessage(message, group) {
  const { id, redriven } = message;
  const refusals = message.expected_refusal ? 1 : 0;
  const request = { selection: { ids: [id] }, group, count: 1, refusals };
  return el(
    "li",
    {},
    el(
      "p",
      {},
      el("strong", {}, printable(message.detail ?? "No reason recorded")),
      redriven > 0 && [
        " ",
        el("span", { class: "chip" }, `Redriven ${pluralize(redriven, "time")}`),
      ],
    ),
    renderProperties({
      Id: renderId(id),
      "First refused": redriven > 0 ? formatDateTime(message.first_refused) : null,
      Refused: formatDateTime(message.received),
      "Event time": message.time && formatDateTime(message.time),
      Type: message.type && renderId(message.type),
      Source: message.source && renderId(message.source),
      Table: message.table_id && renderId(message.table_id),
      "Event id": message.event_id && renderId(message.event_id),
    }),
    el(
      "details",
      {},
      el("summary", {}, "Message body"),
      el("pre", { tabindex: 0 }, printable(message.body, "\n\t")),
    ),
    redriven === 0 && group.count > 1 && renderRedriveButton("Redrive message", request),
  );
}

/** Render a button that redrives `request.selection` after confirmation.
    The selection has `count` messages, of which `refusals` are certain to be refused again. */
function renderRedriveButton(label, request) {
  if (!consoleInfo?.can_redrive) return null;
  const button = el("button", { type: "button" }, label);
  button.addEventListener("click", async () => {
    const isConfirmed = await confirmRedrive(request);
    button.focus();
    if (isConfirmed) await reportErrors(() => redrive(request.selection));
  });
  return el("p", { class: "row" }, button, renderRefusalWarning(request));
}

function renderRefusalWarning({ count, refusals }) {
  if (refusals === 0) return null;
  const text =
    count === 1 ? "Will be refused again" : `${refusals} of ${count} will be refused again`;
  return el("span", { class: "chip warning" }, text);
}

/** Open the confirmation dialog, and resolve to whether the user confirmed. */
function confirmRedrive(request) {
  const { selection, group, count, refusals } = request;
  setText(byId("confirm-title"), `Redrive ${pluralize(count, "message")}?`);
  const properties = {
    Id: selection.ids?.map(renderId),
    "Error code": renderId(group.code),
    Fix: printable(group.advice),
  };
  setChildren(
    byId("confirm-details"),
    renderProperties(properties, "properties stacked"),
    renderRefusalWarning(request),
  );
  byId("cancel").classList.toggle("primary", refusals === count);
  byId("confirm").classList.toggle("primary", refusals < count);
  const dialog = byId("confirm-dialog");
  dialog.returnValue = "cancel";
  byId("reason").value = "";
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.onclose = () => resolve(dialog.returnValue === "confirm");
  });
}

async function redrive(selection) {
  const { redriven, remaining, notes } = await post(
    "/api/dead-letters/redrive",
    { ...selection, reason: byId("reason").value },
    "redrive",
  );
  const summary = `${redriven} redriven, ${remaining} remaining`;
  setChildren(byId("result"), renderNotice(redriven > 0 ? "success" : "warning", summary, notes));
  byId("result").focus(); // Reloading the list removes the button that has focus.
  await loadDeadLetters();
  announce(summary);
}

byId("cancel").addEventListener("click", () => byId("confirm-dialog").close());
byId("refresh").addEventListener("click", refresh);
refresh();
