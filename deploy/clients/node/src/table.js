// One table of an engine: its state, open turns, pause, recovery and loops.
//
//     state              event                                     next state
//     -----------------  ----------------------------------------  ----------
//     any but OPEN       `openTable` begins                        OPENING
//     OPENING            its stored pause has been published       OPEN
//     OPENING            every call of `findPaused` has failed     STOPPED
//     any but TAKEN      it is closed or released                  STOPPING
//     OPENING, OPEN      another engine has opened it              TAKEN
//     STOPPING           its loop has ended                        STOPPED
//
// A table begins as STOPPED, and the engine forgets it in that state once it has nothing left. An engine without
// `findPaused` may start turns there too.
//
// `stop` is the one way to stop a table, and `wait` is the one way to wait for that. A table can be opened again
// before the wait is over. It starts no turn until then, because the old loop could not tell the new table from its own.
//
// Times are in milliseconds on the monotonic clock.
import { CardChoices } from './choices.js';
import { EarlyClicks } from './clicks.js';
import { now } from './countdown.js';
import { ClientError, stoppedError } from './errors.js';
import { timestamp } from './messages.js';
import { toMonotonic } from './open-turn.js';

export const OPENING = Symbol('opening');
export const OPEN = Symbol('open');
const STOPPING = Symbol('stopping');
export const STOPPED = Symbol('stopped');
export const TAKEN = Symbol('taken');

export class Table {
  state = STOPPED;
  openedUs; // When the engine last opened the table, by which the service orders two engines.
  turns = new Map(); // The open turns by seat, oldest first.
  choices = new CardChoices();
  clicks = new EarlyClicks();
  chosenAt = -Infinity;
  pausedAt;
  isPauseForeign = false; // Whether the pause is another process's, which only the service knows of.
  pauseChanges = 0; // Shows whether a reply about the pause may be out of date.
  resumedBy = timestamp(); // Later than every resume that this engine has published.
  recovery; // The search for the turns of earlier processes: its promise `done`, and its `controller`.
  pauseCheck; // The `AbortController` of the queries about another process's pause.
  loops = new Set(); // There are several if the table was run again while its earlier loop was stopping.
  latestLoop; // The loop whose handle stands for the table until it stops, even after the loop has returned.
  hasSkippedTurn = false;
  #onIdle;
  #readsBegun = 0;
  #readsEnded = 0;
  #outdatedRead = 0;

  constructor(id, onIdle) {
    this.id = id;
    this.#onIdle = onIdle;
  }

  /** Let the engine forget the table, if that loses nothing. */
  forgetIfIdle() {
    const hasAnything = this.turns.size || this.choices.size || this.loops.size || this.isPaused;
    if (this.state === STOPPED && !hasAnything) this.#onIdle(this);
  }

  // -- Opening
  //
  // A *read* is one call of `findPaused`. Reads can overlap, and can finish in any order. A table that is opening may
  // read "running" just before the staff pause the room. If that result were published last, it would undo the pause.
  // So an accepted read outdates all that began before it. A queue would also keep the order, but a read that hangs
  // would then block the staff.

  /** Record a call of `openTable`. The reply to an earlier opening would be out of date. */
  beginOpening(openedUs) {
    if (this.state !== OPEN) this.state = OPENING;
    this.openedUs = openedUs;
    this.#endRecovery();
  }

  /** Return a new read's number. Call `endRead` even if the read fails. */
  beginRead() {
    this.#readsBegun++;
    return this.#readsBegun;
  }

  /** Return whether a read's result must be published. If so, the table is now open. */
  acceptRead(number) {
    if (number <= this.#outdatedRead) return false;
    this.#outdatedRead = number;
    this.state = OPEN;
    return true;
  }

  endRead() {
    this.#readsEnded++;
    if (this.state !== OPENING || this.#readsEnded < this.#readsBegun) return;
    this.state = STOPPING;
    this.#settle();
  }

  // -- Pauses

  get isPaused() {
    return this.pausedAt !== undefined;
  }

  /** Pause the turns, as of now or an earlier time. */
  pause({ time, catchUpMs = 0, isForeign = false }) {
    // If the backend is catching up after a stall, make the countdown last at least until it has caught up.
    // Otherwise the time for catching up would pass during the pause. A turn that ran out during the stall would
    // then end at the resume, before the player has had any time to act.
    if (catchUpMs > 0 && !this.isPaused) {
      for (const turn of this.turns.values()) turn.countdown.extendTo(now() + catchUpMs);
    }
    this.pauseChanges++;
    this.isPauseForeign = isForeign;
    this.pausedAt ??= now();
    if (time) this.pausedAt = Math.min(this.pausedAt, toMonotonic(time));
    for (const turn of this.turns.values()) turn.onChange();
  }

  resume({ isForeign = false } = {}) {
    const { pausedAt } = this;
    this.pauseChanges++;
    this.isPauseForeign = false;
    this.resumedBy = timestamp();
    this.pausedAt = undefined;
    if (pausedAt === undefined) return;
    for (const turn of this.turns.values()) {
      turn.resume(pausedAt, { isForeign });
      turn.onChange();
    }
  }

  // -- Loops, and stopping

  /** The loop that is opening or playing the table. */
  get loop() {
    return Array.from(this.loops).find((loop) => !loop.isStopping);
  }

  /** Whether a loop that was asked to stop is still running, and may be saving an action. */
  get isStopping() {
    return Array.from(this.loops).some((loop) => loop.isStopping);
  }

  /**
   * Abandon the open turns, forget the pause and the choices, and ask the loop to end. `reason` is `close`, `release` or
   * `takeover`, or undefined if the backend has ended the game.
   */
  stop(message, reason) {
    if (reason === 'takeover') {
      this.state = TAKEN; // It keeps `openedUs`, so the service ignores its events.
    } else if (this.state !== TAKEN) {
      this.state = STOPPING;
      this.openedUs = undefined;
    }
    // Do not end the turns with the outcome `cancelled`. The table's loop would carry on and publish `hand.ended`,
    // and the service would refuse the next engine's turns in that hand.
    for (const turn of this.turns.values()) turn.abandon(new ClientError('closed', `${message} during the turn`));
    this.resume();
    this.pauseCheck?.abort();
    this.choices = new CardChoices();
    this.hasSkippedTurn = false;
    this.#outdatedRead = this.#readsBegun;
    this.#endRecovery();

    // Let the loop's `wait` report that another engine must continue the game.
    const interrupted = reason === 'takeover' ? this.latestLoop : this.loop;
    if (reason && interrupted) {
      interrupted.interruption = stoppedError(reason, `${message} before the game at table ${this.id} had ended`);
    }
    this.latestLoop = undefined;
    this.loop?.stop();
    this.#settle();
  }

  /** Wait for the loops that were asked to stop. Reject if the engine has closed, and has given one of them up. */
  async wait() {
    const stopping = Array.from(this.loops).filter((loop) => loop.isStopping);
    await Promise.all(stopping.map((loop) => loop.ended.promise));
  }

  removeLoop(loop) {
    this.loops.delete(loop);
    this.#settle();
  }

  #settle() {
    if (this.state === STOPPING && !this.isStopping) this.state = STOPPED;
    this.forgetIfIdle();
  }

  /** A late reply would list the next engine's turns, and the recovery would cancel them. */
  #endRecovery() {
    this.recovery?.controller.abort();
    this.recovery = undefined;
  }
}
