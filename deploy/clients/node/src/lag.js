// Detection of the backend's own stalls, during which it neither prompts players nor reads actions.
//
// After a stall, the backend *catches up*: it must run for as long as it has stalled. A stall from
// 19 s to 25 s has been caught up at 31 s.
import { now } from './countdown.js';

const SAMPLE_MS = 100;
const STALL_MS = 500; // A longer lag is a stall.
const MAX_CATCH_UP_MS = 15_000;

/** Measures how long the event loop has failed to run, while `isNeeded` returns true. */
export class LoopLag {
  #dueAt = Infinity;
  #caughtUpAt = -Infinity;
  #stallEndedAt = -Infinity;
  #isNeeded;

  constructor(isNeeded) {
    this.#isNeeded = isNeeded;
  }

  start() {
    if (this.#dueAt < Infinity) return;
    this.#dueAt = now() + SAMPLE_MS;
    setTimeout(() => this.#sample(), SAMPLE_MS).unref();
  }

  /** Return how much longer the loop must run to have run for as long as it has stalled. */
  catchUpMs() {
    // After a stall, a turn's timer may run before the sample's, and must already see the lag.
    const lag = now() - this.#dueAt;
    if (lag <= STALL_MS) return Math.max(0, this.#caughtUpAt - now());
    const earlier = Math.max(0, this.#caughtUpAt - this.#dueAt);
    return Math.min(earlier + lag, MAX_CATCH_UP_MS);
  }

  /** Return whether a stall has ended after a time, or has yet to be sampled. */
  hasStalledSince(time) {
    return this.#stallEndedAt > time || this.#isStalled();
  }

  #isStalled() {
    return now() - this.#dueAt > STALL_MS;
  }

  #sample() {
    if (this.#isStalled()) this.#stallEndedAt = now();
    this.#caughtUpAt = now() + this.catchUpMs();
    this.#dueAt = Infinity;
    if (this.#isNeeded()) this.start();
  }
}
