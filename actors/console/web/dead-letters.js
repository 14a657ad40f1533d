/* The Dead letters page: refused messages grouped by error code, newest first. */

import { followAddress } from "./address.js";
import { get } from "./api.js";
import { announce } from "./banner.js";
import {
  renderId,
  renderNotice,
  renderPagination,
  renderProperties,
  showStats,
} from "./components.js";
import { byId, el, printable, showIfChanged } from "./dom.js";
import { formatDateTime, formatNumber, pluralize } from "./format.js";
import { View } from "./live.js";
import { initPage } from "./page.js";

const INTERVAL_MS = 5000;

const view = new View(byId("letters"), {
  load: (query) => get("/api/dead-letters", query),
  show: showDeadLetters,
  intervalMs: INTERVAL_MS,
  isCostly: true,
  keepsSelection: true,
});

function showDeadLetters({ total, unread, groups }, query) {
  const hasCode = query.has("code");
  showStats(byId("stats"), {
    "Dead letters": formatNumber(total),
    "Error codes": hasCode ? null : groups.length,
  });
  showIfChanged(byId("groups"), [unread, groups, String(query)], () => [
    unread > 0 && renderUnread(unread),
    hasCode && el("p", {}, el("a", { href: "/dead-letters" }, "All error codes")),
    groups.map((group, index) => renderGroup(group, `group-${index}`, query)),
    groups.length === 0 && el("p", { class: "empty" }, "None"),
  ]);
  announce(pluralize(total, "dead letter"));
}

function renderUnread(count) {
  return renderNotice("warning", `Not loaded: the newest ${pluralize(count, "dead letter")}`, [
    "Only the oldest 65,535 messages of a queue can be read without removing them.",
  ]);
}

function renderGroup(group, titleId, query) {
  const { code, count, examples, next_cursor: nextCursor } = group;
  const groupQuery = query.has("code") ? query : new URLSearchParams({ code });
  const name = code ? renderId(code) : "No error code";
  const shown = `${examples.length} of ${formatNumber(count)} shown, newest first`;
  return el(
    "section",
    { "aria-labelledby": titleId },
    el(
      "div",
      { class: "heading" },
      el("h2", { id: titleId }, name, ` (${formatNumber(count)})`),
      examples.length < count && el("p", {}, shown),
    ),
    renderProperties(
      { Cause: printable(group.description), Fix: printable(group.advice) },
      "properties stacked",
    ),
    el("ul", { class: "dead-letters" }, examples.map(renderMessage)),
    renderPagination(groupQuery, nextCursor),
  );
}

function renderMessage(message) {
  const problems = message.omitted_problems;
  return el(
    "li",
    {},
    el("p", {}, el("strong", {}, printable(message.detail || "No reason recorded"))),
    problems.length > 0 &&
      el(
        "details",
        { "data-key": `problems-${message.id}` },
        el("summary", {}, `Show ${pluralize(problems.length, "more problem")}`),
        el("ul", {}, problems.map((problem) => el("li", {}, printable(problem)))),
      ),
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
      { "data-key": `body-${message.id}` },
      el("summary", {}, "Message body"),
      el("pre", { tabindex: 0 }, printable(message.body, "\n\t")),
    ),
  );
}

initPage();
followAddress((query) => view.open(query));
