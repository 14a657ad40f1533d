/* A turn's audit record: its outcome, timeline, entries and path through the statechart. */

import {
  renderCopyButton,
  renderDecision,
  renderDelay,
  renderEnding,
  renderId,
  renderNotice,
  renderProperties,
  renderState,
  renderTable,
} from "./components.js";
import { createDiagramView } from "./diagram.js";
import { el, printable } from "./dom.js";
import {
  LATE_MS,
  NO_VALUE,
  formatDateTime,
  formatDuration,
  formatPreciseTime,
  formatPresence,
  humanize,
  isLeave,
} from "./format.js";
import { getEntryTime, renderTimeline } from "./timeline.js";

const SESSION_STATUSES = {
  live: "open",
  suspended: "gateway heartbeat expired",
  killed: "replaced",
  gone: "player left",
};
const SESSION_COLUMNS = [
  {
    label: "Session",
    render: ({ id, session }) => (id ? renderId(id) : [renderId(session.slice(0, 8)), " (hash)"]),
  },
  { label: "Status", render: (session) => SESSION_STATUSES[session.status] ?? "closed" },
  { label: "Since", render: formatSessionDate },
];

/** Render a response of `/api/turn`, using `headingTag` for its sections. */
export function renderTurn(turn, headingTag = "h2") {
  const { record } = turn;
  const sessions = (record.sessions ?? []).map((item) => ({
    ...item,
    id: turn.session_ids[item.session],
  }));
  const entries = record.entries.map((entry, index) => ({ ...entry, number: index + 1 }));
  const decision = entries.find((entry) => entry.kind === "decision");
  const [headline, ...reasons] = turn.explanation;
  const start = turn.started_at ?? record.started_at;
  const atDeadline = decision && turn.connection.findLast(({ since }) => since < decision.deadline);
  const severity = decision?.late_ms > LATE_MS ? "error" : "info";
  const transitions = entries.filter((entry) => entry.kind === "transition");
  return [
    el("div", { class: "outcome" }, renderNotice(severity, headline, reasons)),
    renderProperties({
      Player: renderId(record.player_id),
      Table: renderId(record.table_id),
      Seat: record.seat,
      Hand: renderId(record.hand_id),
      Turn: renderId(record.turn_id),
      Started: entries[0]?.kind === "uncovered" ? null : formatDateTime(start),
      Policy: record.policy?.name ? renderId(record.policy.name) : null,
      Outcome: turn.ending && renderEnding(turn.ending, turn.is_provisional),
      Decision: decision && !turn.ending?.rule ? renderDecision(decision) : null,
      "Rule source": turn.rule_source && printable(turn.rule_source),
      "At the deadline": atDeadline && formatPresence(atDeadline.presence),
      "Held for": record.facts?.held_ms ? formatDuration(record.facts.held_ms) : null,
      Delay: decision && renderDelay(decision.late_ms),
    }),
    sessions.length > 0 && renderSessions(sessions),
    turn.reply && [el(headingTag, {}, "Reply to the player"), renderReply(turn)],
    el(headingTag, {}, "Timeline"),
    renderTimeline(entries, turn.connection, Date.parse(start)),
    el(headingTag, {}, "Events"),
    renderEntries(entries, Date.parse(start)),
    record.omitted_entries > 0 &&
      el("p", { class: "muted" }, `Entries omitted from the middle: ${record.omitted_entries}`),
    transitions.length > 0 && [el(headingTag, {}, "Statechart path"), renderPath(turn, transitions)],
  ];
}

function renderPath(turn, transitions) {
  const diagramContainer = el("div", {
    class: "diagram",
    tabindex: 0,
    role: "region",
    "aria-label": "Statechart path",
  });
  const diagramView = createDiagramView(diagramContainer, (diagram) => {
    diagram.showPath(transitions);
    diagram.showDecision(turn.decision_row);
  });
  diagramView.open(turn.record.policy?.digest);
  return [
    el(
      "p",
      { class: "muted" },
      "This turn took the thick amber arrows. Their amber numbers are those of the events above.",
    ),
    diagramContainer,
  ];
}

function renderReply({ reply, is_provisional: isProvisional }) {
  if (isProvisional) {
    const reason = "The reply appears when the records show whether the engine has ended the turn.";
    return renderNotice("warning", "Not known yet", [reason]);
  }
  const text = el("p", { class: "reply" }, printable(reply));
  return el("div", { class: "reply-row" }, text, renderCopyButton(text));
}

function formatSessionDate({ status, since }) {
  const date = formatDateTime(since);
  if (status === "dead" || status === "suspended") return `${date} (last contact)`;
  return date;
}

function renderSessions(sessions) {
  return el(
    "details",
    { class: "sessions", "data-key": "sessions" },
    el("summary", {}, `Sessions at turn start (${sessions.length})`),
    renderTable("Sessions", SESSION_COLUMNS, sessions),
  );
}

function renderEntries(entries, start) {
  const formatElapsed = (time) =>
    time ? `${((Date.parse(time) - start) / 1000).toFixed(3)} s` : NO_VALUE;
  const columns = [
    { label: "#", className: "nowrap", render: ({ entry }) => entry.number },
    {
      label: "Elapsed",
      className: "nowrap",
      render: ({ entry }) => formatElapsed(getEntryTime(entry)),
    },
    { label: "Entry", className: "column-entry", render: ({ title }) => title },
    {
      label: "Details",
      className: "column-details",
      render: ({ entry, properties }) =>
        el(
          "details",
          { "data-key": `entry-${entry.number}` },
          el("summary", {}, printable(entry.reason ?? "Details")),
          renderProperties(properties),
          renderProperties(formatValues(entry.payload ?? {})),
        ),
    },
  ];
  const rows = entries.map((entry) => ({ entry, ...describeEntry(entry) }));
  return el("div", { class: "entries" }, renderTable("Timeline events", columns, rows));
}

/** Return an entry's `title`, and the `properties` that are shown when it is expanded. */
function describeEntry(entry) {
  const { kind, number, ...fields } = entry;
  switch (kind) {
    case "event":
      return describeEvent(entry);
    case "transition":
      return describeTransition(entry);
    case "decision":
      return describeDecision(entry);
    case "outage":
      return describeOutage(entry);
    case "cut_off":
      return {
        title: `Player cut off: the clock stops for ${formatDuration(entry.stop_ms)}`,
        properties: { Start: formatPreciseTime(entry.start) },
      };
    case "hold":
      return describeHold(entry);
    case "advice":
      return { title: `Advice: ${humanize(entry.advice)}`, properties: formatValues(fields) };
    case "late_disconnect":
      return describeLateDisconnect(fields);
    case "late_reconnect":
      return { title: "Reconnect reported late", properties: formatValues(fields) };
    case "uncovered":
      return { title: "Left to the game engine", properties: formatValues(fields) };
    default:
      return { title: printable(kind), properties: formatValues(fields) };
  }
}

function describeEvent(event) {
  const verdict = event.verdict === "refused" ? "refused" : printable(event.verdict);
  const isLoss = event.type === "player.disconnected" && !isLeave(event);
  const name = event.type ? renderId(event.type) : "Malformed message";
  const timeLabel = isLoss ? "Last pong" : "Event time";
  return {
    title: [
      isLeave(event) ? "Player left the table" : name,
      verdict !== "applied" && [" ", el("span", { class: "chip warning" }, verdict)],
    ],
    properties: {
      Source: renderId(event.source),
      [timeLabel]: formatPreciseTime(event.time ?? (event.type && event.effective_time)),
      "Arrival time": formatPreciseTime(event.arrival),
      Latency: event.time && formatDuration(Date.parse(event.arrival) - Date.parse(event.time)),
      "Error code": event.code && renderId(event.code),
    },
  };
}

function describeTransition({ from, to, at, until, trigger, transition_id: id, late_ms: lateMs }) {
  const duration = until && ` for ${formatDuration(Date.parse(until) - Date.parse(at))}`;
  return {
    title:
      from === to
        ? [renderState(to), duration ?? " paused"]
        : [renderState(from), " → ", renderState(to), duration],
    properties: {
      Transition: renderId(id),
      Trigger: renderId(trigger),
      Deadline: until && formatPreciseTime(until),
      Delay: lateMs === undefined ? null : renderDelay(lateMs),
    },
  };
}

function describeDecision(decision) {
  return {
    title: ["Decision: ", renderDecision(decision)],
    properties: {
      Deadline: formatPreciseTime(decision.deadline),
      Processed: formatPreciseTime(decision.processed_at),
      Delay: renderDelay(decision.late_ms),
    },
  };
}

function describeLateDisconnect({ disconnected_at: time, ...fields }) {
  return {
    title: isLeave(fields) ? "Player left the table, reported late" : "Disconnect reported late",
    properties: { "Event time": formatPreciseTime(time), ...formatValues(fields) },
  };
}

function describeHold({ cause, start, end, until }) {
  return {
    title: "Turn held: no gateway was serving",
    properties: {
      Cause: renderId(cause),
      Start: formatPreciseTime(start),
      "Clock stopped until": formatPreciseTime(end),
      "New deadline": formatPreciseTime(until),
    },
  };
}

function describeOutage({ start, end, until }) {
  return {
    title: Date.parse(end) < Date.parse(start) ? "Service clock set back" : "Outage or handover",
    properties: {
      Start: formatPreciseTime(start),
      End: formatPreciseTime(end),
      "New deadline": formatPreciseTime(until),
    },
  };
}

/** Prepare arbitrary JSON fields for `renderProperties`. */
function formatValues(fields) {
  const formatted = Object.entries(fields)
    .filter(([, value]) => value !== null)
    .map(([name, value]) => [
      name,
      renderId(typeof value === "object" ? JSON.stringify(value) : value),
    ]);
  return Object.fromEntries(formatted);
}
