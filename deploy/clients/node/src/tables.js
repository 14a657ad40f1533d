// The tables that an engine runs, and the order in which their stored pauses are published.
//
// A *read* is one call of the backend's `findPaused`. Reads can overlap, and can finish in any order. A table that is
// opening may read "running" just before the staff pause the room. If that result were published last, it would undo
// the pause. So a read that finishes takes its tables away from all the reads that began before it.
//
// A queue would also keep the order. But a read that hangs would then keep the staff from pausing any table, and new
// tables would open only one at a time.
import { checkTableIds } from './validation.js';

/** The tables whose stored state has been published, and the reads that are in progress. */
export class OpenTables {
  #open = new Set();
  #reads = new Set(); // For each read, oldest first, the set of tables for which its result is not yet out of date.
  #findPaused;
  #publish;

  constructor(findPaused, publish) {
    this.#findPaused = findPaused;
    this.#publish = publish;
  }

  has(tableId) {
    return this.#open.has(tableId);
  }

  /** Return those of the tables that are open or opening. Without an argument, return all such tables. */
  select(tableIds) {
    const beingRead = new Set(Array.from(this.#reads).flatMap((read) => Array.from(read)));
    const candidates = tableIds ?? [...this.#open, ...beingRead];
    return Array.from(candidates).filter((tableId) => this.#open.has(tableId) || beingRead.has(tableId));
  }

  /** Read and publish the stored state of some tables, which are then open. */
  async readPauses(tableIds) {
    if (!tableIds.length) return;
    const read = new Set(tableIds);
    this.#reads.add(read);
    try {
      const found = await this.#findPaused(Array.from(read));
      this.#accept(read, checkTableIds('The result of findPaused', found));
    } finally {
      this.#reads.delete(read);
    }
  }

  #accept(read, paused) {
    for (const earlier of this.#reads) {
      if (earlier === read) break;
      for (const tableId of read) earlier.delete(tableId);
    }
    for (const table_id of read) {
      this.#open.add(table_id);
      this.#publish(paused.has(table_id) ? 'table.paused' : 'table.resumed', { table_id });
    }
  }

  /** Forget a table, so that even a read in progress publishes nothing for it. */
  forget(tableId) {
    this.#open.delete(tableId);
    for (const read of this.#reads) read.delete(tableId);
  }
}
