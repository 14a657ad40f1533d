/* The Overview page: status, turns at fault, waiting players, decisions, shards, outages and holds. */

import { get } from "./api.js";
import {
  DataTable,
  renderDecision,
  renderId,
  renderNotice,
  renderState,
  renderTurnLink,
  showStats,
} from "./components.js";
import { syncClock } from "./countdown.js";
import { DecisionsChart } from "./decisions.js";
import { byId, el, printable, setAttribute, setText, updateChildren } from "./dom.js";
import {
  MAX_LAG_SECONDS,
  NO_VALUE,
  formatCertainty,
  formatDateTime,
  formatDuration,
  formatMinute,
  formatNumber,
  formatTime,
  pluralize,
  sum,
} from "./format.js";
import { View } from "./live.js";
import { initPage } from "./page.js";
import { SeatTable, isCurrent } from "./seats.js";

const INTERVAL_MS = 1000;

const decisionsChart = new DecisionsChart(byId("decisions"));
const seatTable = new SeatTable(byId("seats"), "Waiting players");

const ruleTable = new DataTable(byId("rules"), "Rules of the pending actions", [
  { label: "Rule", render: (pending) => renderId(pending.rule) },
  { label: "Source", render: (pending) => printable(pending.rule_source) },
  { label: "Message to the player", render: (pending) => printable(pending.player_message) },
]);

const unconfirmedTable = new DataTable(byId("unconfirmed"), "Unconfirmed decisions", [
  { label: "Time", render: (turn) => formatDateTime(turn.time) },
  { label: "Turn", render: (turn) => renderTurnLink(turn, turn.turn_id) },
  { label: "Table", render: (turn) => renderId(turn.table_id) },
  { label: "Player", render: (turn) => renderId(turn.player_id) },
  { label: "Decision", render: renderDecision },
]);

const shardTable = new DataTable(byId("shards"), "Shards", [
  { label: "Shard", render: (shard) => shard.shard },
  {
    label: "Status",
    render: ({ status, severity, error }) => [
      el("span", { class: `chip ${severity}` }, status),
      error && ` ${printable(error)}`,
    ],
  },
  { label: "Worker", tooltip: "The last known owner", render: (shard) => renderId(shard.owner) },
  { label: "Owned since", render: (shard) => formatTime(shard.since) },
  {
    label: "Backlog",
    tooltip: "Messages waiting in the shard's queue",
    render: (shard) => formatNumber(shard.backlog),
  },
  {
    label: "Lag",
    tooltip: "Time since the worker's last tick",
    render: ({ lag }) => (lag === null ? NO_VALUE : formatDuration(1000 * lag)),
  },
  { label: "Slots", tooltip: "Each table id hashes to a slot", render: (shard) => shard.slots },
]);

const PERIOD_COLUMNS = [
  { label: "Start", render: (outage) => formatTime(outage.start) },
  { label: "End", render: (outage) => formatTime(outage.end) },
  { label: "Duration", render: (outage) => formatDuration(1000 * outage.seconds) },
  { label: "Shards", render: (outage) => outage.shards.join(", ") },
];

const holdTable = new DataTable(byId("holds"), "Ended holds", PERIOD_COLUMNS);

const outageTable = new DataTable(byId("outages"), "Outages", [
  ...PERIOD_COLUMNS,
  {
    label: "Moved deadlines",
    tooltip: "Open turns whose clock was stopped",
    render: (outage) => formatNumber(outage.moved_turns),
  },
  { label: "Tables", render: (outage) => renderIds(outage.tables, outage.omitted_tables) },
]);

function showOverview(overview) {
  syncClock(overview.at);
  const shards = overview.shards.map((shard) => assessShard(shard, overview));
  // An empty list of seats is reliable only if both the console and the workers are keeping up.
  const isComplete = isCurrent(overview) && shards.every(isActive);
  const emptyText = isCurrent(overview) ? "None" : "No data";
  showFigures(overview, shards, isComplete);
  showLosses(overview.at_fault, isComplete && !overview.archive_error);
  showSeats(overview, isComplete);
  showUnconfirmed(overview.unconfirmed);
  showDecisions(overview.decisions);
  updateChildren(
    byId("statistics-error"),
    overview.archive_error &&
      renderNotice("warning", "Statistics are missing", [overview.archive_error]),
  );
  shards.sort((a, b) => isActive(a) - isActive(b) || a.shard - b.shard);
  shardTable.update(shards, "No data");
  const unknown = overview.decisions.since ? {} : { moved_turns: null };
  const outages = overview.outages.map((outage) => ({ ...outage, ...unknown }));
  outageTable.update(outages, emptyText);
  holdTable.update(overview.holds, emptyText);
}

function showFigures(overview, shards, isComplete) {
  const { states, recent, workers } = overview;
  const formatCount = (count) => (count > 0 || isComplete ? formatNumber(count) : NO_VALUE);
  const formatRecent = (count) => (overview.decisions.since ? formatCount(count) : NO_VALUE);
  const highlight = (text, isProblem) => el("span", { class: isProblem && "error-text" }, text);
  const backlogs = shards.map((shard) => shard.backlog).filter((backlog) => backlog !== null);
  showStats(byId("stats"), {
    "Open turns": formatCount(sum(Object.values(states)) - states.idle - states.auto_action),
    "Waiting players": formatCount(overview.seats.length + overview.omitted_seats),
    [`Decisions (${recent.minutes} min)`]: formatRecent(recent.decisions),
    [`Late (${recent.minutes} min)`]: highlight(formatRecent(recent.late), recent.late > 0),
    Workers: highlight(formatNumber(workers), workers === 0),
    "Active shards": highlight(
      `${shards.filter(isActive).length} / ${shards.length}`,
      shards.some((shard) => shard.severity === "error"),
    ),
    Backlog: backlogs.length > 0 ? formatNumber(sum(backlogs)) : NO_VALUE,
  });
  const stateCounts = Object.entries(states).map(([state, count]) =>
    el("li", {}, renderState(state), el("strong", {}, ` ${formatCount(count)}`)),
  );
  updateChildren(byId("states"), stateCounts);
}

/** Change the link in place, because replacing it would take the focus away from it. */
function showLosses({ since, total, certain }, isComplete) {
  let count = isComplete && total === 0 ? "None so far" : "No data";
  if (total > 0) count = `${pluralize(total, "turn")}: ${formatCertainty(total, certain)}`;
  setText(byId("losses"), count);
  byId("losses").classList.toggle("error-text", total > 0);
  const query = new URLSearchParams({ at_fault: "1", since: since.slice(0, 16).replace("T", " ") });
  setAttribute(byId("losses-link"), "href", `/turn?${query}`);
}

function showSeats({ seats, omitted_seats: omitted }, isComplete) {
  seatTable.update(seats, isComplete ? "None" : "No data");
  setText(byId("omitted-seats"), omitted > 0 ? `${formatNumber(omitted)} more not shown` : "");
  const rules = new Map();
  for (const { pending } of seats) {
    if (!pending) continue;
    rules.set(`${pending.rule} ${pending.rule_source} ${pending.player_message}`, pending);
  }
  ruleTable.update([...rules.values()].sort((a, b) => a.rule.localeCompare(b.rule)));
}

function showUnconfirmed({ total, turns }) {
  byId("unconfirmed-section").hidden = total === 0;
  setText(byId("unconfirmed-total"), `${formatNumber(total)} without an answer from the engine`);
  unconfirmedTable.update(turns);
}

function showDecisions(decisions) {
  const { since, is_full_hour: isFullHour, total, late, max_late_ms: maxLateMs } = decisions;
  const figures = [
    isFullHour ? "Last hour" : `Since ${formatMinute(since)}`,
    `${formatNumber(total)} total`,
    `${formatNumber(late)} late (over 1 s)`,
  ];
  if (late > 0) figures.push(`longest delay ${formatDuration(maxLateMs)}`);
  setText(byId("decision-totals"), since ? figures.join(" · ") : "");
  decisionsChart.update(decisions);
}

const isActive = (shard) => shard.status === "Active";

/** Return the shard with its `status`, that status's `severity`, and its `lag` in seconds. */
function assessShard(shard, { broker_unreachable: isUnreachable, workers }) {
  const lag = isUnreachable ? null : shard.lag_seconds;
  const withStatus = (status, severity) => ({ ...shard, lag, status, severity });
  if (shard.error !== null) return withStatus("Error", "error");
  if (workers === 0 && !isUnreachable) return withStatus("No worker", "error");
  if (lag === null || workers === null) return withStatus("Unknown", "info");
  if (shard.owner === null) return withStatus("No worker", "error");
  if (lag > MAX_LAG_SECONDS) return withStatus("Lagging", "warning");
  return withStatus("Active", "success");
}

function renderIds(ids, omitted = 0) {
  if (ids.length === 0) return NO_VALUE;
  const list = ids.map((id, index) => [index > 0 && ", ", renderId(id)]);
  return [list, omitted > 0 && ` and ${formatNumber(omitted)} more`];
}

initPage();
const load = () => get("/api/overview");
new View(byId("overview"), { load, show: showOverview, intervalMs: INTERVAL_MS }).open();
