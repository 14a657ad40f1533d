// Warns of an `onDeadline` call that keeps a newer deadline from the player.
//
// A turn's calls run one at a time, so that an old deadline never overwrites a newer one. A call whose promise never
// settles therefore hides all the turn's later countdowns.
//
// The wait is counted in short steps, and a step that runs late counts only as its nominal length. With a single
// timer, a stalled or overloaded backend would get the warning for a correct callback.
import { now } from './countdown.js';

const WAIT_MS = 2000;
const STEP_MS = 100;
const WARNING_INTERVAL_MS = 60_000;

/** Makes an engine's calls of `onDeadline`, and watches those that are in progress. */
export class DeadlineWatchdog {
  #calls = new Map(); // By turn: the call's `deadline`, and `waitedMs`, for which a newer deadline has waited.
  #timer;
  #warnedAt = -Infinity;
  #log;

  constructor(log) {
    this.#log = log;
  }

  /** Pass a turn's deadline to the backend's function, and wait for its result. */
  async call(turn, deadline) {
    this.#calls.set(turn, { deadline, waitedMs: 0 });
    this.#scheduleStep();
    try {
      await turn.onDeadline(deadline);
    } finally {
      this.forget(turn);
    }
  }

  forget(turn) {
    this.#calls.delete(turn);
  }

  #scheduleStep() {
    this.#timer ??= setTimeout(() => this.#countStep(), STEP_MS).unref();
  }

  #countStep() {
    this.#timer = undefined;
    for (const [turn, call] of this.#calls) {
      if (turn.countdown.date !== call.deadline) call.waitedMs += STEP_MS;
      if (call.waitedMs > WAIT_MS) {
        this.forget(turn);
        this.#warn(turn);
      }
    }
    if (this.#calls.size) this.#scheduleStep();
  }

  #warn({ event, onDeadline }) {
    if (now() < this.#warnedAt + WARNING_INTERVAL_MS) return;
    this.#warnedAt = now();
    this.#log(
      `onDeadline (${onDeadline.name || 'anonymous'}) has not finished in turn ${event.turn_id} at table ` +
        `${event.table_id}, and a newer deadline has waited ${WAIT_MS / 1000} seconds for it. Send the countdown ` +
        'without waiting for a player, so do not use emitWithAck. This warning appears at most once a minute',
    );
  }
}
