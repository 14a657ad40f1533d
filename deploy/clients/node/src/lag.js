// Detection of the backend's own stalls, during which it neither prompts players nor reads actions.
//
// After a stall, the backend *catches up*: it must run for as long as it has stalled. A stall from
// 19 s to 25 s has been caught up at 31 s.
import { now } from './countdown.js';

const SAMPLE_MS = 100;
const STALL_MS = 500; // A longer lag is a stall.
const MAX_CATCH_UP_MS = 15_000;
const REMEMBERED_STALLS = 10_000; // Enough for a turn of 100 minutes that consists of stalls.
const WARNING_INTERVAL_MS = 60_000;

/** Measures how long the event loop has failed to run, while `isNeeded` returns true. */
export class LoopLag {
  #dueAt = Infinity;
  #caughtUpAt = -Infinity;
  #stalls = []; // The `start` and `end` of each stall that has been sampled, newest first.
  #unloggedMs = []; // The length of each stall since the last warning.
  #warnedAt = -Infinity;
  #isNeeded;
  #warn;

  constructor(isNeeded, warn) {
    this.#isNeeded = isNeeded;
    this.#warn = warn;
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

  /** Return for how much of a period the loop was stalled. */
  stalledMs(since, until) {
    const overlap = ({ start, end }) => Math.max(0, Math.min(end, until) - Math.max(start, since));
    const unsampled = this.#unsampledStall();
    let milliseconds = unsampled ? overlap(unsampled) : 0;
    for (const stall of this.#stalls) {
      if (stall.end <= since) break;
      milliseconds += overlap(stall);
    }
    return milliseconds;
  }

  /** Return the stall that is delaying the next sample, if there is one. */
  #unsampledStall() {
    const end = now();
    if (end - this.#dueAt <= STALL_MS) return undefined;
    // It began at some time after the last sample. The player gets the benefit of the doubt.
    return { start: this.#dueAt - SAMPLE_MS, end };
  }

  #sample() {
    const stall = this.#unsampledStall();
    if (stall) {
      this.#stalls.unshift(stall);
      this.#unloggedMs.push(stall.end - stall.start);
    }
    if (this.#stalls.length > REMEMBERED_STALLS) this.#stalls.pop();
    this.#caughtUpAt = now() + this.catchUpMs();
    this.#dueAt = Infinity;
    if (this.#isNeeded()) this.start();
    this.#warnOfStalls();
  }

  /** Log the stalls, which no record shows. A player may be causing them to save time bank. */
  #warnOfStalls() {
    if (!this.#unloggedMs.length || now() < this.#warnedAt + WARNING_INTERVAL_MS) return;
    const count = this.#unloggedMs.length;
    const seconds = this.#unloggedMs.reduce((total, milliseconds) => total + milliseconds) / 1000;
    this.#unloggedMs = [];
    this.#warnedAt = now();
    this.#warn(
      `The engine stalled ${count} time(s), for ${seconds.toFixed(1)} s in all, which open turns are not charged for: ` +
        'look for blocking calls, and for sockets that flood this process',
    );
  }
}
