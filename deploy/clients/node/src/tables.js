// An engine's tables, and what it learns about them from the service.
//
// The engine that opened a table last runs it. Each engine sends the time of its opening with its turns, pauses and
// queries, and the service sends `table.taken` to any engine with an earlier time.
//
// Another process may pause a table: an earlier engine, or a tool of the staff. The engine then *adopts* that pause,
// and asks the service from time to time whether it has ended.
import { PAUSE_EVENTS } from './client.js';
import { now } from './countdown.js';
import { deferred, stoppedError } from './errors.js';
import { idsOf } from './messages.js';
import { STOPPED, TAKEN, Table } from './table.js';
import { unsavedError } from './table-loop.js';

// The least time for which card choices are kept at a table that has nothing else.
const CHOICE_MS = 3_600_000;
// The first wait between two queries about an adopted pause. It doubles up to the maximum.
const PAUSE_CHECK_MS = 2000;
const MAX_PAUSE_CHECK_MS = 30_000;
// How many tables' unsaved actions are remembered after the tables have stopped.
const MAX_STOPPED_UNSAVED = 1000;
// The events that could change or end the next engine's turn if they arrived late.
export const WITHDRAWN_EVENTS = ['turn.started', 'card.chosen', ...PAUSE_EVENTS, 'seat.vacated', 'table.closed'];

/** The tables of one engine, by id. */
export class Tables {
  #client;
  #byId = new Map();
  #unsaved = new Map(); // The actions that a failed loop may not have saved, by table, oldest first.
  #takeovers = new Map(); // The error for each table that another engine has taken, until it is opened again.
  #nextTakeover = deferred();
  #sweptAt = now();
  #clockBehindMs = 0; // How far this host's clock is known to be behind the service's.
  #lastOpenedUs = 0;

  constructor(client) {
    this.#client = client;
  }

  get all() {
    return Array.from(this.#byId.values());
  }

  /** Return a table if the engine knows anything about it. */
  find(id) {
    return this.#byId.get(id);
  }

  /** Return a table, which may be new. */
  get(id) {
    return this.#byId.getOrInsertComputed(id, () => new Table(id, this.#forget));
  }

  #forget = (table) => {
    if (this.#byId.get(table.id) !== table) return;
    this.#byId.delete(table.id);
    if (!this.#unsaved.has(table.id)) return;
    // The backend may never open these tables again, so keep only those that it has stopped last.
    const actions = this.#unsaved.get(table.id);
    this.#unsaved.delete(table.id);
    this.#unsaved.set(table.id, actions);
    const stopped = Array.from(this.#unsaved.keys()).filter((id) => !this.#byId.has(id));
    for (const id of stopped.slice(0, -MAX_STOPPED_UNSAVED)) this.#unsaved.delete(id);
  };

  /**
   * Forget the stopped tables that have nothing left but old card choices. A choice can be published after its table
   * has closed. No later event would clear that choice, so the table would stay in memory for ever.
   */
  forgetOldChoices() {
    if (now() < this.#sweptAt + CHOICE_MS) return;
    for (const table of this.#byId.values()) {
      const isUnused = !table.turns.size && !table.loops.size && !table.isPaused;
      if (table.state === STOPPED && isUnused && table.chosenAt < this.#sweptAt) this.#forget(table);
    }
    this.#sweptAt = now();
  }

  // -- Actions that may be unsaved

  get unsavedActions() {
    return Array.from(this.#unsaved.values()).flat();
  }

  recordUnsaved(id, actions) {
    if (actions.length) this.#unsaved.set(id, actions);
  }

  /** Call this when a table has been opened again, because its game then starts from what is stored. */
  forgetUnsaved(id) {
    this.#unsaved.delete(id);
  }

  /** Throw if the table's loop has failed after an action. */
  checkSaved(id) {
    if (this.#unsaved.has(id)) throw unsavedError(`The loop of table ${id} has failed`, this.#unsaved.get(id));
  }

  // -- Which engine runs a table

  /** Compare clocks with a reply's, because an engine whose clock is behind could not replace another. */
  observeClock(time) {
    this.#clockBehindMs = Math.max(0, new Date(time) - Date.now());
  }

  /** Return the `opened_us` of a table that is opened now. It differs from that of the last opening. */
  dateOpening() {
    const microseconds = 1000 * (Date.now() + this.#clockBehindMs);
    const isSameMillisecond = Math.abs(this.#lastOpenedUs - microseconds) < 1000;
    this.#lastOpenedUs = isSameMillisecond ? this.#lastOpenedUs + 1 : microseconds;
    return this.#lastOpenedUs;
  }

  /** Stop a table as a release does, unless this engine has stopped or opened it since. */
  observeTakeover({ table_id, opened_us, opened_by }) {
    const table = this.find(table_id);
    if (!table || table.openedUs !== opened_us || table.state === TAKEN) return;
    const remedy = 'Release a table, or close its engine, before another engine opens it';
    this.#client._log('error', `${opened_by} has opened table ${table_id}, so this engine has stopped it. ${remedy}`);
    this.#client._withdraw(table_id, WITHDRAWN_EVENTS);
    table.stop('Another engine opened the table', 'takeover');
    const error = stoppedError('takeover', `${opened_by} has opened table ${table_id}`);
    this.#takeovers.set(table_id, error);
    this.#nextTakeover.reject(error);
    this.#nextTakeover = deferred();
  }

  /** Return a promise that rejects if a table is taken now, or else when the next one is. */
  watchTakeovers() {
    const [error] = this.#takeovers.values();
    return error ? Promise.reject(error) : this.#nextTakeover.promise;
  }

  /** Record that the backend is opening a table, and so takes it back. */
  forgetTakeover(id) {
    this.#takeovers.delete(id);
  }

  /** Cancel the turns that other processes have left open. */
  recover(table) {
    if (!table.recovery) {
      const controller = new AbortController();
      table.recovery = { controller, done: this.#recover(table, controller.signal) };
    }
    return table.recovery.done;
  }

  async #recover(table, signal) {
    const reply = await this.query(table, Infinity, signal);
    for (const seat of reply?.data.seats ?? []) {
      if (!seat.turn_id || seat.engine === this.#client.source) continue;
      this.#client._queue('turn.cancelled', idsOf({ ...seat, table_id: table.id }), { force: true });
    }
  }

  /**
   * Query a table, and apply what the service knows of its engine and its pause. Return nothing if there is no reply,
   * or if another engine runs the table.
   */
  async query(table, timeoutMs, signal) {
    const { id: table_id, openedUs: opened_us, pauseChanges } = table;
    // A refusal has been logged, and so will be a fallback that follows from a missing reply.
    const reply = await this.#client._query({ table_id, opened_us }, timeoutMs, signal).catch(() => undefined);
    if (!reply || signal?.aborted) return undefined;
    const { opened_by, paused } = reply.data;
    if (opened_us && opened_by && opened_by !== this.#client.source) {
      this.observeTakeover({ table_id, opened_us, opened_by });
      return undefined;
    }
    if (table.pauseChanges === pauseChanges) this.#followPause(table, paused);
    return reply;
  }

  // -- Pauses of other processes

  /**
   * Find out, after a delay, whether another process has paused a table, and until when. The service announces a resume
   * only for an open turn that it covers.
   */
  checkPause(table, delayMs = 0) {
    table.pauseCheck?.abort();
    table.pauseCheck = new AbortController();
    const { signal } = table.pauseCheck;
    const check = async () => {
      await this.query(table, Infinity, signal);
      if (signal.aborted || !table.isPauseForeign) return;
      this.checkPause(table, Math.min(2 * delayMs || PAUSE_CHECK_MS, MAX_PAUSE_CHECK_MS));
    };
    if (!delayMs) {
      queueMicrotask(check); // Let `startTurn` finish first.
      return;
    }
    const timer = setTimeout(check, delayMs);
    signal.addEventListener('abort', () => clearTimeout(timer));
  }

  #followPause(table, isPaused) {
    if (isPaused && !table.isPaused) {
      this.#client._log('warn', `Table ${table.id} is paused, but not by this engine: its turns wait until it is resumed`);
      table.pause({ isForeign: true });
      this.checkPause(table, PAUSE_CHECK_MS);
    } else if (table.isPauseForeign && !isPaused) {
      table.resume({ isForeign: true });
    }
  }
}
