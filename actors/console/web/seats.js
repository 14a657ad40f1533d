/* A table of seats with their countdowns and pending actions. */

import { DataTable, renderId, renderState, renderTurnLink } from "./components.js";
import { renderCountdown } from "./countdown.js";
import { el, printable } from "./dom.js";
import { MAX_LAG_SECONDS, NO_VALUE, RULE_SUMMARIES, formatPresence, humanize } from "./format.js";

const COLUMNS = [
  {
    label: "Table",
    render: (seat) =>
      seat.turn_id ? renderTurnLink(seat, seat.table_id) : renderId(seat.table_id),
  },
  { label: "Seat", className: "column-seat", render: (seat) => seat.seat },
  { label: "Player", render: (seat) => renderId(seat.player_id) },
  {
    label: "Pot (BB)",
    tooltip: "Pot size in big blinds",
    className: "column-pot",
    render: (seat) => printable(seat.pot_big_blinds ?? NO_VALUE),
  },
  { label: "State", className: "column-state", render: renderSeatState },
  {
    label: "State ends in",
    className: "column-state-end",
    render: (seat) => renderDeadline(seat, seat.until),
  },
  {
    label: "Decision in",
    className: "column-decision",
    render: (seat) => renderDeadline(seat, seat.pending?.at),
  },
  {
    label: "Pending action",
    tooltip: "The decision if no further events arrive",
    className: "column-action",
    render: renderPendingAction,
  },
];

/** Return whether the console has read everything that the workers have written. */
export function isCurrent(overview) {
  const { broker_unreachable: isUnreachable, errors, loading, read_lag_seconds: lag } = overview;
  const isLoaded = errors.length === 0 && loading.length === 0 && lag !== null;
  return isLoaded && !isUnreachable && lag <= MAX_LAG_SECONDS;
}

export class SeatTable extends DataTable {
  constructor(container, caption) {
    super(container, caption, COLUMNS, (seat) => JSON.stringify([seat.table_id, seat.seat]));
    container.classList.add("seats");
  }

  /** Show the seats with the earliest decision first and paused tables last. */
  update(seats, emptyText) {
    const dueTime = (seat) => Date.parse(seat.pending?.at ?? seat.until) || Number.MAX_VALUE;
    const sorted = [...seats].sort((a, b) => a.paused - b.paused || dueTime(a) - dueTime(b));
    super.update(sorted, emptyText);
  }
}

function renderSeatState({ state, presence }) {
  const note = presence === null ? "" : formatPresence(presence);
  return [renderState(state), " ", el("span", { class: "muted" }, note)];
}

function renderDeadline(seat, deadline) {
  if (seat.paused) return "paused";
  if (seat.held) return "on hold";
  return deadline ? renderCountdown(deadline, seat.as_of) : NO_VALUE;
}

function renderPendingAction({ pending, state, paused, shadow }) {
  if (shadow) return "None: a shadow turn";
  if (pending) {
    const rule = printable(pending.rule);
    const reason = el("span", { class: "muted", title: rule }, RULE_SUMMARIES[rule] ?? rule);
    return [el("strong", {}, humanize(pending.action)), " · ", reason];
  }
  if (state === "auto_action") return "Decided, not yet applied";
  return state === "idle" || paused ? NO_VALUE : "Left to the game engine";
}
