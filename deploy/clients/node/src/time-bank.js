// How much time bank to charge for a covered turn that ended with an action.
//
// The engine cannot measure that time, because only the service knows whether a failure has made the turn free. So
// the engine waits for the service's *figure*: the `time_bank_used_ms` of the `seat.changed` that closes the turn.
// From the figure it subtracts its own stalls, which the service cannot see.

const WAIT_MS = 1500; // How long to wait for the service's figure. Without one, the turn is free.
// The length of each of the steps in which the wait for the figure is counted. A stall delays only one step. With a
// single timer, a stall just after the action could use up the whole wait before the figure was read, and the turn
// would be free.
const STEP_MS = 100;

const keyOf = ({ table_id, turn_id }) => `${table_id}/${turn_id}`;

/** The turns that have ended, and are waiting for the service's figure. */
export class PendingCharges {
  #waiting = new Map();

  /** Call `resolve` with the figure minus `lostMs`, or with 0 if the figure is late. */
  add(turn, resolve, lostMs) {
    const key = keyOf(turn);
    this.#settle(key, 0); // If a `turn_id` is reused, its earlier turn must not wait for ever.
    this.#waiting.set(key, { resolve, lostMs });
    this.#wait(key, WAIT_MS / STEP_MS);
  }

  /** Take the figure from the `seat.changed` that closes a turn. */
  observe(change) {
    // Accept only the change to `idle`. If the service decided while the action was on its way, the change for that
    // decision has a figure too, but the service may yet refund it.
    if (change.to === 'idle' && typeof change.time_bank_used_ms === 'number') {
      this.#settle(keyOf(change), change.time_bank_used_ms);
    }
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
