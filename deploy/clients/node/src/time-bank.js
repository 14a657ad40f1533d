// How much time bank to charge for a covered turn that ended with an action.
//
// The engine cannot measure that time, because only the service knows whether a failure has made the turn free. So
// the engine waits for the service's *figure*: the `time_bank_used_ms` of the `seat.changed` that closes the turn.
// From the figure it subtracts its own stalls, which the service cannot see.
//
// If the service decided while the action was on its way, the change for that decision has a figure, which the service
// may yet refund. The closing change then has a figure only if it differs.

const WAIT_MS = 1500; // How long to wait for the service's figure. Without one, the turn is free.
// The length of each of the steps in which the wait for the figure is counted. A stall delays only one step. With a
// single timer, a stall just after the action could use up the whole wait before the figure was read, and the turn
// would be free.
const STEP_MS = 100;

const keyOf = ({ table_id, turn_id }) => `${table_id}/${turn_id}`;

/** The turns that have ended, and are waiting for the service's figure. */
export class PendingCharges {
  #waiting = new Map();

  /** Call `resolve` with the final figure minus `lostMs`, or with 0 if that is late. `figureMs` is the figure so far. */
  add(turn, resolve, figureMs, lostMs) {
    const key = keyOf(turn);
    this.#settle(key, 0); // If a `turn_id` is reused, its earlier turn must not wait for ever.
    this.#waiting.set(key, { resolve, figureMs, lostMs });
    this.#wait(key, WAIT_MS / STEP_MS);
  }

  /** Take the figure from a `seat.changed`, and charge it once the turn has closed. */
  observe(change) {
    const waiting = this.#waiting.get(keyOf(change));
    if (!waiting) return;
    waiting.figureMs = change.time_bank_used_ms ?? waiting.figureMs;
    if (change.to === 'idle') this.#settle(keyOf(change), waiting.figureMs);
  }

  #wait(key, steps) {
    if (steps === 0) {
      this.#settle(key, 0);
    } else {
      this.#waiting.get(key).timer = setTimeout(() => this.#wait(key, steps - 1), STEP_MS);
    }
  }

  #settle(key, figureMs) {
    const waiting = this.#waiting.get(key);
    if (!waiting) return;
    this.#waiting.delete(key);
    clearTimeout(waiting.timer);
    waiting.resolve(Math.max(0, figureMs - waiting.lostMs));
  }
}
