/* The Dead letters page: refused messages grouped by error code. */

import { get } from "./api.js";
import { renderId, renderNotice, renderProperties, showStats } from "./components.js";
import { byId, el, printable, setChildren } from "./dom.js";
import { NO_VALUE, formatDateTime, formatNumber, pluralize } from "./format.js";
import { announce, initPage, reportErrors, showDeadLetterCount } from "./page.js";

async function refresh() {
  await initPage();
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
    groups.map(renderGroup),
  );
  announce(pluralize(total, "dead letter"));
}

function renderGroup(group, index) {
  const { code, count, examples } = group;
  const titleId = `group-${index}`;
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
      { Cause: printable(group.description), Fix: printable(group.advice) },
      "properties stacked",
    ),
    el("ul", { class: "dead-letters" }, examples.map(renderMessage)),
  );
}

function renderMessage(message) {
  return el(
    "li",
    {},
    el("p", {}, el("strong", {}, printable(message.detail ?? "No reason recorded"))),
    renderProperties({
      Id: renderId(message.id),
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
  );
}

byId("refresh").addEventListener("click", refresh);
refresh();
