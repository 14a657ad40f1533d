/* A turn's audit record: its outcome, timeline, entries and path through the statechart. */

import {
  renderCopyButton,
  renderDecision,
  renderDelay,
  renderEnding,
  renderId,
  renderNotice,
  renderProperties,
  renderTable,
} from "./components.js";
import { createDiagramView } from "./diagram.js";
import { el, printable } from "./dom.js";
import {
  LATE_MS,
  NO_VALUE,
  formatDateTime,
  formatDuration,
  formatPresence,
} from "./format.js";
import { renderTimeline } from "./timeline.js";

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
      "Held for": record.facts?.held_ms ? formatDuration(record.facts.stopped_ms) : null,
      Delay: decision && renderDelay(decision.late_ms),
    }),
    sessions.length > 0 && renderSessions(sessions),
    turn.reply && [el(headingTag, {}, "Reply to the player"), renderReply(turn)],
    el(headingTag, {}, "Timeline"),
    renderTimeline(entries, turn.connection, Date.parse(start)),
    el(headingTag, {}, "Events"),
    renderRows(turn.rows, record.entries, Date.parse(start)),
    turn.omissions && el("p", { class: "muted" }, turn.omissions),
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

/** Render the rows that the server has worded. Each expands to the fields of its entry. */
function renderRows(rows, entries, start) {
  const formatElapsed = (time) =>
    time ? `${((Date.parse(time) - start) / 1000).toFixed(3)} s` : NO_VALUE;
  const columns = [
    { label: "#", className: "nowrap", render: ({ number }) => number },
    { label: "Elapsed", className: "nowrap", render: ({ time }) => formatElapsed(time) },
    { label: "Entry", className: "column-entry", render: ({ label }) => printable(label) },
    { label: "Details", className: "column-details", render: renderDetails },
  ];
  const numbered = rows.map((row, index) => ({ ...row, number: index + 1, entry: entries[index] }));
  return el("div", { class: "entries" }, renderTable("Timeline events", columns, numbered));
}

function renderDetails({ number, details, entry: { kind, payload = {}, ...fields } }) {
  return el(
    "details",
    { "data-key": `entry-${number}` },
    el("summary", {}, printable(details || "Details")),
    renderProperties(formatValues(fields)),
    renderProperties(formatValues(payload)),
  );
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
