// The time bank used by covered turns that ended with an action. The engine cannot measure it, because only
// the service knows whether a failure has made a turn free. It only deducts its own stalls, which the
// service cannot see.

const WAIT_MS = 1500; // How long to wait for the service's figure. Without one, the turn is free.
// The wait is counted in steps. With one timer, a stall just after the action would outlast it, and make
// the whole turn free.
const STEP_MS = 100;

const keyOf = ({ table_id, turn_id }) => `${table_id}/${turn_id}`;

/** The turns that have ended, and are waiting for the service's figure. */
export class PendingCharges {
  #waiting = new Map();

  /** Call `resolve` with the service's figure less `lostMs`, or with 0 if that is late. */
  add(turn, resolve, lostMs) {
    const key = keyOf(turn);
    this.#settle(key, 0); // If a `turn_id` is reused, its earlier turn must not wait for ever.
    this.#waiting.set(key, { resolve, lostMs });
    this.#wait(key, WAIT_MS / STEP_MS);
  }

  /** Take the figure from the `seat.changed` that closes a turn. */
  observe(change) {
    // A decision that crossed the action has a figure too, which may yet be refunded.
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
