// The open turns of an engine, their countdowns, and the timeout that ends them if the service does not.
// Times are on the monotonic clock. A pause moves all of a turn's times when it ends.
import { deferred, describe } from './errors.js';

const OVERDUE_MS = 500; // How late a message may be before the table is queried.
const QUERY_MS = 1000; // With OVERDUE_MS, the longest that a turn outlasts its fallback deadline.
const RECHECK_MS = 2000;
const MAX_QUERIES = 8; // If this many are unanswered, only a fallback is worth another.
const MAX_TIMER_MS = 2 ** 31 - 1;
const MIN_CHANGE_MS = 250; // A smaller move of a countdown comes from latency or the hosts' clocks.
const OWN_TIME = ['acting', 'discarding', 'time_bank'];
const FORCED_ACTIONS = { bring_in: 'post', draw: 'stand_pat' };

export const CANCELLED = Object.freeze({ by: 'cancelled' });

const now = () => performance.now();
const toMonotonic = (time, reference = Date.now()) => now() + (new Date(time) - new Date(reference));
const decided = (decision) => ({ by: 'decision', action: decision.action, card: decision.card, decision });

export const idsOf = ({ table_id, seat, hand_id, turn_id }) => ({ table_id, seat, hand_id, turn_id });

class OpenTurn {
  started = now();
  actBy = -Infinity; // The latest deadline that the service has announced.
  reason = 'unavailable'; // Why a fallback would apply. With any other, no decision will come.
  follows = 'service'; // What the countdown shows: `given`, the `fallback`, or another engine's `pause`.
  result = deferred();
  notified = Promise.resolve(); // The latest call of `onDeadline`.
  isOpen = true;
  recheckMs = RECHECK_MS;

  constructor(event, table, allowanceMs, start, onDeadline) {
    Object.assign(this, { event, table, allowanceMs, start, onDeadline });
    this.durationMs = (event.turn_seconds + (event.time_bank_seconds ?? 0)) * 1000;
    this.ends = this.started + this.durationMs;
    this.given = this.started + event.turn_seconds * 1000; // The end of the player's current time.
    this.until = this.given; // The end of the seat's state, when the service's next message is due.
    this.expected = this.given; // The same, but postponed after each query.
  }

  /** The earliest time for a fallback, which is infinite during a pause. */
  get fallbackAt() {
    if (this.table.pausedAt !== undefined) return Infinity;
    return Math.max(this.actBy, this.ends + (this.reason === 'uncovered' ? 0 : this.allowanceMs));
  }

  get isDecidable() {
    return this.reason === 'unavailable' && this.fallbackAt < Infinity;
  }

  /** When to query the table or, if no decision can come, to fall back. */
  get dueAt() {
    return this.isDecidable ? Math.min(this.fallbackAt, this.expected) + OVERDUE_MS : this.fallbackAt;
  }

  postpone(milliseconds) {
    for (const time of ['ends', 'actBy', 'given', 'until', 'expected']) this[time] += milliseconds;
  }

  /** Record the service's deadlines. Its own reading of the time cancels out clock skew. */
  announce(state, { until, act_by }, time) {
    if (!until) return;
    const actBy = toMonotonic(act_by ?? until, time);
    this.until = this.expected = toMonotonic(until, time);
    this.actBy = Math.max(this.actBy, actBy);
    if (OWN_TIME.includes(state)) this.given = this.until;
    // A buffer with no grace period after it is not shown, or it would count 2, 1, 0, 3, 2, 1, 0.
    else if (state === 'buffer' && !(act_by > until)) this.given = Math.min(this.shown, this.until);
    else this.given = actBy;
    if (this.until > now()) this.follows = 'service';
  }
}

/** Follows an engine's events and the service's outputs, and ends each turn exactly once. */
export class OpenTurns {
  #tables = new Map();
  #policies;
  #client;
  #querying = new Set(); // The turns that are waiting for a reply.
  #unqueried = new Set(); // The overdue turns that MAX_QUERIES has held back, oldest first.

  constructor(client) {
    this.#client = client;
  }

  /** Track a turn, which replaces any other at its seat. `start` is its buffered event. */
  add(event, start, onDeadline) {
    const previous = this.#tables.get(event.table_id)?.turns.get(event.seat);
    if (previous) this.end(previous, CANCELLED);
    const table = this.#table(event.table_id);
    const turn = new OpenTurn(event, table, this.#allowanceMs(event), start, onDeadline);
    table.turns.set(event.seat, turn);
    this.#refresh(turn);
    return turn;
  }

  find({ table_id, seat, turn_id }) {
    const turn = this.#tables.get(table_id)?.turns.get(seat);
    return turn?.event.turn_id === turn_id ? turn : undefined;
  }

  isPaused(tableId) {
    return this.#tables.get(tableId)?.pausedAt !== undefined;
  }

  /** End a turn and report how, or return false if it has already ended. */
  end(turn, outcome) {
    if (!turn.isOpen) return false;
    const { by, action } = outcome;
    const [type, fields] = by === 'cancelled' ? ['turn.cancelled'] : ['turn.acted', { action, by }];
    if (!turn.start.isDropped) this.#client._queue(type, { ...idsOf(turn.event), ...fields }, { force: true });
    turn.result.resolve(outcome);
    this.#remove(turn);
    return true;
  }

  /** Reject every turn, and cancel it so that no timer runs while the player cannot act. */
  abandon(error) {
    for (const turn of this.#allTurns()) {
      turn.result.reject(error);
      this.end(turn, CANCELLED);
    }
  }

  /** Apply an event that the engine has published. */
  observeInput(type, fields, time) {
    for (const turn of this.#tables.get(fields.table_id)?.turns.values() ?? []) {
      if (!closes(type, fields, turn.event)) continue;
      turn.result.resolve(CANCELLED);
      this.#remove(turn);
    }
    const table = this.#table(fields.table_id);
    if (type === 'turn.extended') this.find(fields)?.postpone(fields.seconds * 1000);
    if (type === 'card.chosen') table.choices.set(fields.seat, fields);
    for (const [seat, { hand_id }] of table.choices) {
      if (closes(type, fields, { hand_id })) table.choices.delete(seat);
    }
    if (type === 'table.paused') {
      table.pausedAt = Math.min(table.pausedAt ?? now(), time ? toMonotonic(time) : now());
    }
    if (['table.resumed', 'table.closed'].includes(type) && table.pausedAt !== undefined) {
      for (const turn of table.turns.values()) turn.postpone(now() - Math.max(table.pausedAt, turn.started));
      table.pausedAt = undefined;
    }
    for (const turn of table.turns.values()) this.#refresh(turn);
    this.#forgetIfIdle(fields.table_id);
  }

  /** Apply a message from the service. Those for turns that have ended are ignored. */
  observeOutput({ type, data }) {
    if (type === 'table.state') this.#learnAllowances(data);
    const turn = this.find(data);
    if (this.#client._options.shadow || !turn || turn.event.hand_id !== data.hand_id) return;
    if (type === 'decision.made') this.end(turn, decided(data));
    if (type === 'turn.uncovered') turn.reason = 'uncovered';
    if (type === 'event.refused' && data.refused_id === turn.start.id) {
      turn.reason = 'refused';
      turn.allowanceMs = this.#allowanceMs(turn.event, { isRefused: true });
    }
    if (type === 'seat.changed') turn.announce(data.to, data);
    this.#refresh(turn);
  }

  /** After any change, set the turn's one timer and report its countdown. */
  #refresh(turn) {
    clearTimeout(turn.timer);
    if (!turn.isOpen) return;
    if (turn.fallbackAt < Infinity && !this.#client._options.shadow) {
      // Once the player's time is over, wait for the service's next message only if one is likely.
      const isWaiting = now() >= turn.given && turn.isDecidable && this.#client.isAnswering;
      const overdueAt = isWaiting ? Math.max(turn.given, turn.until) + OVERDUE_MS + QUERY_MS : turn.given;
      if (turn.follows === 'service' && now() >= overdueAt) turn.follows = 'fallback';
      const dueAt = this.#querying.has(turn) ? Infinity : turn.dueAt;
      const delay = Math.min(dueAt, turn.follows === 'service' ? overdueAt : Infinity) - now();
      turn.timer = setTimeout(() => this.#onTimer(turn), Math.min(Math.max(0, delay), MAX_TIMER_MS));
    }
    const times = { service: turn.given, fallback: turn.fallbackAt, pause: Infinity };
    const shown = turn.fallbackAt === Infinity ? Infinity : times[turn.follows];
    if (shown === turn.shown || Math.abs(shown - turn.shown) < MIN_CHANGE_MS) return;
    const deadline = shown === Infinity ? null : new Date(Date.now() + shown - now());
    Object.assign(turn, { shown, deadline });
    // Call the backend later, because it may use a turn that `startTurn` has yet to return.
    turn.notified = turn.notified
      .then(() => turn.isOpen && turn.onDeadline?.(deadline))
      .catch((error) => this.#client._log('error', `onDeadline failed: ${describe(error)}`));
  }

  async #onTimer(turn) {
    if (now() >= turn.dueAt && !this.#querying.has(turn)) {
      const { isDecidable } = turn;
      if (isDecidable) await this.#catchUp(turn);
      // Unanswered queries stay in the service's queue, so ask less and less often.
      if (turn.expected < now()) [turn.expected, turn.recheckMs] = [now() + turn.recheckMs, 2 * turn.recheckMs];
      if (turn.isOpen && (!isDecidable || now() >= turn.fallbackAt + OVERDUE_MS)) this.#fallBack(turn);
    }
    this.#refresh(turn);
  }

  /** Query the table, in case a message was lost or went to another consumer. */
  async #catchUp(turn) {
    if (this.#querying.size >= MAX_QUERIES && now() < turn.fallbackAt) {
      this.#unqueried.add(turn);
      return;
    }
    const { table_id, seat, turn_id } = turn.event;
    this.#querying.add(turn);
    this.#refresh(turn); // The countdown may change meanwhile.
    // Without a reply, the fallback logs the problem.
    const reply = await this.#client._query(table_id, QUERY_MS).catch(() => undefined);
    this.#querying.delete(turn);
    const state = reply?.data.seats.find((it) => it.seat === seat && it.turn_id === turn_id);
    if (!state || !turn.isOpen) return;
    if (state.decision) {
      this.end(turn, decided(state.decision.data));
      if (!this.#unqueried.size) return;
      const [waiting] = this.#unqueried; // One decision was missing, so others may be.
      this.#unqueried.delete(waiting);
      waiting.expected = -Infinity;
      this.#onTimer(waiting);
    } else if (reply.data.paused && turn.fallbackAt < Infinity) {
      this.#client._log('warn', `Table ${table_id} is paused, but not by this engine: resume it`);
      turn.actBy = Math.max(turn.actBy, now() + turn.durationMs + turn.allowanceMs);
      turn.follows = 'pause';
    } else {
      turn.announce(state.state, state, reply.time);
    }
  }

  #fallBack(turn) {
    const { kind, to_call, cards, seat, hand_id, turn_id } = turn.event;
    const { reason } = turn;
    const outcome = { by: 'fallback', reason };
    outcome.action = FORCED_ACTIONS[kind] ?? (Number(to_call) === 0 ? 'check' : 'fold');
    if (kind === 'discard') {
      const choice = turn.table.choices.get(seat);
      const chosen = choice?.hand_id === hand_id ? choice.card : turn.event.chosen;
      Object.assign(outcome, { action: kind, card: cards.includes(chosen) ? chosen : cards.at(-1) });
    }
    if (reason !== 'uncovered') {
      this.#client._log('warn', `Turn ${turn_id} falls back to ${outcome.action}: ${reason}`);
    }
    this.end(turn, outcome);
  }

  /** Use the service's policies for new turns, and the first time also for open ones. */
  #learnAllowances(state) {
    const turns = this.#policies ? [] : this.#allTurns();
    this.#policies = state;
    for (const turn of turns) {
      turn.allowanceMs = this.#allowanceMs(turn.event);
      this.#refresh(turn);
    }
  }

  #allowanceMs({ policy, turn_seconds }, { isRefused } = {}) {
    const { allowances = [], default_policy } = this.#policies ?? {};
    const find = (name) => allowances.find((allowance) => allowance.policy === name);
    // Until the turn is refused, its worker may have a policy that the probed one lacks.
    const known = find(policy || default_policy) ?? (isRefused && find(default_policy));
    if (!known) return this.#client._options.allowanceSeconds * 1000;
    return (known.seconds + known.turn_time_factor * turn_seconds) * 1000;
  }

  #allTurns() {
    return [...this.#tables.values()].flatMap(({ turns }) => [...turns.values()]);
  }

  #table(id) {
    if (!this.#tables.has(id)) this.#tables.set(id, { turns: new Map(), choices: new Map() });
    return this.#tables.get(id);
  }

  #remove(turn) {
    turn.isOpen = false;
    this.#unqueried.delete(turn);
    turn.table.turns.delete(turn.event.seat);
    this.#refresh(turn);
    this.#forgetIfIdle(turn.event.table_id);
  }

  #forgetIfIdle(id) {
    const { turns, choices, pausedAt } = this.#tables.get(id);
    if (!turns.size && !choices.size && pausedAt === undefined) this.#tables.delete(id);
  }
}

/** Return whether an engine's event closes a turn of its table. */
function closes(type, fields, turn) {
  if (type === 'seat.vacated') return fields.seat === turn.seat && fields.player_id === turn.player_id;
  return type === 'table.closed' || (type === 'hand.ended' && fields.hand_id === turn.hand_id);
}
