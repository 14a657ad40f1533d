// Detection of the backend's own stalls, during which it neither prompts players nor reads actions.
//
// A timer takes a *sample* every 0.1 seconds. The *lag* is how late that timer runs, and a lag of over half a
// second is a *stall*.
//
// After a stall, the backend is *catching up* until it has run for as long as it was stalled, but for at most 15
// seconds. After a stall from 19 s to 25 s, it has caught up at 31 s. turns.js keeps an expired turn open until
// then, up to a limit for each turn.
import { now } from './countdown.js';

const SAMPLE_MS = 100;
const STALL_MS = 500; // The longest lag that does not count as a stall.
const MAX_CATCH_UP_MS = 15_000;
// How many stalls are kept: enough for a turn of 100 minutes that consists only of stalls.
const REMEMBERED_STALLS = 10_000;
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

  /** Return how much longer the backend is catching up, or 0 if it has caught up. */
  catchUpMs() {
    // Include a stall that has not been sampled yet. After a stall, a turn's timer may run before the sampling
    // timer, and would otherwise end the turn at once.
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
    // The stall began at some time after the last sample. Count it from that sample, which favours the player.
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

  /**
   * Log the stalls, because the service's records do not show them. A player may be causing stalls on purpose, in
   * order to be charged less of their time bank.
   */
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
