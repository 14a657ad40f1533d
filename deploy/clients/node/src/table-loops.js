// Runs the backend's loop for each table, and lets a stop wait for those loops.
//
// `turn.act` accepts a player's action before the table's loop has saved it. So a stop never interrupts a loop.
// It aborts the loop's signal, and waits. A loop is *stopping* from then until it has ended, and its table can start
// no turn in that time.
import { setMaxListeners } from 'node:events';
import { callAs, findCaller } from './callers.js';
import { ClientError, deferred, describe, reportFailure, resolvesWithin } from './errors.js';
import { refuse } from './validation.js';

const WARNING_MS = 10_000; // How long a loop may be stopping before it is logged.

/** One call of a table's loop. */
class TableLoop {
  controller = new AbortController();
  finished = deferred();
  awaited = []; // The loops for whose end this loop is waiting.
  isPlaying = false;

  constructor(tableId) {
    this.tableId = tableId;
    setMaxListeners(0, this.controller.signal);
  }

  get isStopping() {
    return this.controller.signal.aborted;
  }

  /** Return whether this loop cannot end before another, which may be this loop itself. */
  isWaitingFor(other) {
    return this === other || this.awaited.some((loop) => loop.isWaitingFor(other));
  }

  /** Return whether an error only reports the stop, as the client's calls and those that take the signal do. */
  isStop(error) {
    const isClosed = error instanceof ClientError && error.code === 'closed';
    return this.isStopping && (isClosed || error?.name === 'AbortError');
  }
}

/** The loops that are opening their tables, playing or stopping. */
export class TableLoops {
  #byTable = new Map(); // A table has several loops if it was run again while its earlier loop was stopping.
  #engine;
  #onFailure;

  /** `onFailure` is called with a table's id when its loop has failed. */
  constructor(engine, onFailure) {
    this.#engine = engine;
    this.#onFailure = onFailure;
  }

  /** Open a table, and then call `play`, in the background. */
  start(tableId, play, options) {
    const loops = this.#at(tableId);
    if (!loops.every((loop) => loop.isStopping)) refuse('runTable', `table ${tableId} already has a loop`);
    const loop = new TableLoop(tableId);
    this.#byTable.set(tableId, [...loops, loop]);
    callAs(loop, () => this.#run(loop, play, options));
  }

  /** Ask a table's loop to end, if it has one. */
  stop(tableId) {
    for (const loop of this.#at(tableId)) this.#stop(loop);
  }

  isStopping(tableId) {
    return this.#at(tableId).some((loop) => loop.isStopping);
  }

  /**
   * Wait for a table's stopping loops, except those that cannot end before the caller. A loop would otherwise wait
   * for ever if it released its own table, or if two loops released each other's tables.
   */
  async wait(tableId) {
    const caller = findCaller();
    const stopping = this.#at(tableId).filter((loop) => loop.isStopping);
    for (const loop of stopping) {
      if (caller && loop.isWaitingFor(caller)) continue;
      caller?.awaited.push(loop);
      await loop.finished.promise;
      caller?.awaited.splice(caller.awaited.indexOf(loop), 1);
    }
  }

  /** Let nothing wait for the calling loop, which is about to wait for the engine to close. */
  dismissCaller() {
    const caller = findCaller();
    if (!caller || !this.#at(caller.tableId).includes(caller)) return;
    this.#stop(caller);
    this.#remove(caller);
  }

  /** Stop all loops, and give up those that do not end in time. */
  async close(milliseconds) {
    const all = () => Array.from(this.#byTable.values()).flat();
    for (const loop of all()) this.#stop(loop);
    await resolvesWithin(Promise.all(all().map((loop) => loop.finished.promise)), milliseconds);
    for (const loop of all()) {
      this.#logFailure(loop, 'had not finished when the engine closed');
      this.#remove(loop);
    }
  }

  async #run(loop, play, options) {
    try {
      await this.#open(loop, options);
      if (loop.isStopping) return;
      loop.isPlaying = true;
      await play(loop.tableId, loop.controller.signal);
    } catch (error) {
      if (loop.isStop(error)) return;
      reportFailure(error);
      this.#logFailure(loop, 'failed', `: ${error?.stack ?? describe(error)}`);
      if (!loop.isStopping) this.#onFailure(loop.tableId);
    } finally {
      this.#remove(loop);
    }
  }

  /** Open the table, unless it is stopped first. No caller could repeat a failed attempt, so repeat it here. */
  async #open(loop, options) {
    for (let failures = 0; !loop.isStopping; failures++) {
      try {
        await this.#engine.openTable(loop.tableId, options);
        return;
      } catch (error) {
        if (loop.isStopping) return;
        reportFailure(error);
        if (!failures) this.#engine._log('error', `Could not open table ${loop.tableId}, retrying: ${describe(error)}`);
        await this.#engine._backOff(failures);
      }
    }
  }

  #stop(loop) {
    if (loop.isStopping) return;
    if (loop.isPlaying) {
      const problem = `The loop of table ${loop.tableId} is still running`;
      const warn = () => this.#engine._log('warn', `${problem}, ${WARNING_MS / 1000} seconds after it was asked to stop`);
      loop.warning = setTimeout(warn, WARNING_MS);
    } else {
      this.#remove(loop); // It has nothing to save, and `findPaused` may be hanging.
    }
    loop.controller.abort(new ClientError('closed', `Table ${loop.tableId} is stopping`));
  }

  #remove(loop) {
    loop.finished.resolve();
    clearTimeout(loop.warning);
    const others = this.#at(loop.tableId).filter((each) => each !== loop);
    if (others.length) {
      this.#byTable.set(loop.tableId, others);
    } else {
      this.#byTable.delete(loop.tableId);
    }
  }

  #at(tableId) {
    return this.#byTable.get(tableId) ?? [];
  }

  #logFailure({ tableId }, problem, cause = '') {
    this.#engine._log('error', `The loop of table ${tableId} ${problem}, so the table may have an unsaved action${cause}`);
  }
}
