import { randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Connection, PREFETCH, SHARING_FIX, UNCHECKED, permanentError } from './connection.js';
import { ClientError, deferred, withTimeout } from './errors.js';
import { checkTableId, decode, encode, encodeBatch, setSource } from './messages.js';
import { groupKey } from './routing.js';

const REMEMBERED_IDS = 100_000;
const QUERY_RETRY_MS = 2000;
const PROBE_MS = 2000;
const SILENCE_MS = 5000;
const RECOUNT_MS = 10_000;
const MAX_UNACKNOWLEDGED = PREFETCH / 2;
const MAX_BACKLOG = 1000;
const DROPS_PER_LOG_LINE = 1000;
const DEFAULTS = { timeoutMs: 10_000, sourceWaitMs: 20_000, maxPending: 100_000, logger: console };

function parseUrl(text) {
  if (!/^amqps?:\/\//.test(text) || !URL.canParse(text)) {
    throw new ClientError('invalid', 'url must have the form amqp://user:password@host/vhost');
  }
  const url = new URL(text);
  if (!url.searchParams.has('heartbeat')) url.searchParams.set('heartbeat', '5');
  return url;
}

/** What engines and gateways share. `index.d.ts` documents the public methods. */
export class Client {
  #stop = new AbortController();
  #outgoing = new Map(); // Unconfirmed events by slot group.
  #pending = 0;
  #dropped = 0;
  #backlogs = new Map(); // Unhandled outputs by table.
  #unacknowledged = new Map();
  #seenIds = new Set();
  #queries = new Map();
  #isStarting = true;
  #answeredAt = -Infinity;
  #settled = deferred(); // Start-up has succeeded, or has met a failure that may last.
  #answered = deferred();
  #options;
  #urls;
  #connection;
  #lastError;
  #started;
  #closed;

  source;

  constructor(role, options) {
    const given = Object.entries(options).filter(([, value]) => value !== undefined);
    const sources = [options.source].flat();
    // Events are encoded with the first source until one has been acquired.
    this.#options = { ...DEFAULTS, ...Object.fromEntries(given), role, sources, source: sources[0] };
    this.#urls = [options.url].flat().map(parseUrl);
    const isValid = (source) => typeof source === 'string' && source;
    if (!this.#urls.length || !sources.length || !sources.every(isValid)) {
      throw new ClientError('invalid', `Pass a url, and a source such as "/${role}s/1"`);
    }
    setMaxListeners(0, this.#stop.signal);
    this.#stop.signal.addEventListener('abort', () => {
      this.#settled.reject(this.#stop.signal.reason);
      this._onStop(this.#stop.signal.reason);
    });
  }

  get _isAnswering() {
    return performance.now() - this.#answeredAt < SILENCE_MS;
  }

  /** For subclasses: the current connection, which may not be open. */
  get _connection() {
    return this.#connection;
  }

  start() {
    return (this.#started ??= this.#start());
  }

  publish(type, fields, { time } = {}) {
    return this._queue(type, fields, { time }).confirmed;
  }

  async query(table_id, { timeoutMs } = {}) {
    return (await this._query(table_id, timeoutMs)).data;
  }

  /**
   * For subclasses: buffer an event and return it, with `isDropped` if the buffer is full. `force`
   * exceeds the limit, for an event that closes what a buffered one opened, which bounds their number.
   */
  _queue(type, fields, { time, force } = {}) {
    this.#checkRunning();
    const { promise: confirmed, resolve, reject } = deferred();
    const event = { ...encode(this.#options, type, fields, time), confirmed, resolve, reject };
    event.settled = confirmed.catch(() => {});
    if (this.#pending >= this.#options.maxPending && !force) {
      const problem = `Dropped ${type} because ${this.#pending} events are unconfirmed`;
      const fix = 'check the broker or raise maxPending';
      const error = new ClientError('buffer-full', `${problem}: ${fix}`, this.#lastError);
      if (this.#dropped++ % DROPS_PER_LOG_LINE === 0) {
        this._log('error', `${error.message}; ${this.#dropped} dropped so far`);
      }
      reject(error);
      return { ...event, isDropped: true };
    }
    this.#pending++;
    if (this.#outgoing.has(event.group)) this.#outgoing.get(event.group).push(event);
    else this.#sendGroup(event.group, [event]);
    return event;
  }

  /** For subclasses: return the whole `table.state` event. */
  async _query(table_id, timeoutMs) {
    this.#checkRunning();
    checkTableId(table_id);
    const id = randomUUID();
    const reply = new Promise((resolve) => this.#queries.set(id, resolve));
    // A reply is lost if the connection or the worker fails, so ask again, with a new event id.
    const ask = async () => {
      this.#stop.signal.throwIfAborted();
      const connection = await this.#connected(() => this.#queries.has(id));
      if (!this.#queries.has(id)) return undefined;
      await connection.send(encode(this.#options, 'table.query', { table_id }), id);
      return (await Promise.race([reply, this.#sleep(QUERY_RETRY_MS)])) ?? ask();
    };
    try {
      const last = this.#outgoing.get(groupKey(table_id, this.#options.role))?.at(-1);
      const asking = Promise.resolve(last?.settled).then(() => this.#retry('The query', ask));
      const problem = `No state received for table ${table_id}: check that a worker is running`;
      const event = await this.#limit(Promise.race([reply, asking]), problem, timeoutMs);
      const { type, data } = event;
      if (type !== 'event.refused') return event;
      const code = data.code === 'forbidden-publisher' ? 'permission' : 'invalid';
      throw new ClientError(code, `The query was refused: ${data.detail}`);
    } finally {
      this.#queries.delete(id);
    }
  }

  close() {
    return (this.#closed ??= this.#close());
  }

  /** For subclasses: runs once the source is acquired. `start` waits for it. */
  async _onConnect() {}

  /** For subclasses: runs on shutdown. `flush` waits for running handlers and buffered events. */
  async _onClose(flush) {
    await flush();
  }

  /** For subclasses: runs when the client has closed or failed. */
  _onStop(error) {}

  /** For subclasses: receives each output and reply, before the backend's handler does. */
  _observe({ type, data }) {
    if (type === 'event.refused') this._log('error', `${type} ${JSON.stringify(data)}`);
  }

  /** For subclasses: publish without buffering or retries, and return whether it was confirmed. */
  async _publishOnce(type, fields, { correlationId, routingKey } = {}) {
    if (!this.#connection.isOpen) return false;
    const event = { ...encode(this.#options, type, fields), ...(routingKey && { routingKey }) };
    try {
      await this.#connection.send(event, correlationId);
      return true;
    } catch (error) {
      this.#warn(`Publishing ${type} failed`, error);
      return false;
    }
  }

  /** For subclasses: wait for the events that are buffered now, but not for later ones. */
  async _flush() {
    await Promise.all([...this.#outgoing.values()].map((events) => events.at(-1)?.settled));
  }

  _log(level, message) {
    this.#options.logger[level](`seatwarden ${this.#options.source}: ${message}`);
  }

  async #start() {
    this.#stayConnected();
    await this.#settled.promise;
    this.#isStarting = false;
    return this;
  }

  async #begin(source) {
    this.source = this.#options.source = source;
    for (const event of [...this.#outgoing.values()].flat()) setSource(event, source);
    // A gateway's heartbeats test its connection, so it only has to learn whether it is authorized.
    if (this.#options.role === 'engine') this.#sendProbes();
    else this.#probe();
    this.#monitorSource();
    await this._onConnect();
    await Promise.race([this.#answered.promise, this.#sleep(PROBE_MS)]);
    this.#settled.resolve();
  }

  async #close() {
    const flush = async () => {
      while (this.#backlogs.size) await [...this.#backlogs.values()][0].handled;
      while (this.#outgoing.size) await [...this.#outgoing.values()][0].at(-1).settled;
    };
    try {
      if (this.#isStarting || this.#stop.signal.aborted) return;
      await this.#limit(this._onClose(flush), 'Closed with unconfirmed events or running handlers');
    } finally {
      this.#stop.abort(new ClientError('closed', 'The client is closed: create a new one'));
      await this.#connection?.close();
    }
  }

  #probe() {
    return this._publishOnce('table.query', { table_id: 'probe' }, { correlationId: 'probe' });
  }

  /** Query the service regularly. A missing confirm also reveals a partitioned node. */
  async #sendProbes() {
    for (let wasAnswering = true; !this.#stop.signal.aborted; ) {
      await this.#probe();
      await this.#sleep(PROBE_MS);
      if (this._isAnswering === wasAnswering || this.#stop.signal.aborted) continue;
      wasAnswering = !wasAnswering;
      this._log('warn', `The service is ${wasAnswering ? 'answering again' : 'not answering'}`);
    }
  }

  /** Report another process that uses the source, or that the broker would not reveal one. */
  async #monitorSource() {
    let wasRefused = false;
    for (let timesShared = 0; !this.#stop.signal.aborted; await this.#sleep(RECOUNT_MS)) {
      if (!this.#connection.isOpen) continue;
      const count = await this.#connection
        .countConsumers(this.source)
        .catch((error) => this.#warn('Counting the consumers failed', error));
      if (count === null && !wasRefused) this._log('warn', UNCHECKED);
      wasRefused = count === null;
      timesShared = count > 1 ? timesShared + 1 : 0;
      if (timesShared !== 2) continue;
      const problem = 'Unless a broker node is unreachable, two processes share this source';
      this._log('error', `Its queue has another consumer. ${problem}: ${SHARING_FIX}`);
    }
  }

  /** Keep one message in flight, so that retries cannot reorder. Waiting events form a batch. */
  async #sendGroup(group, events) {
    this.#outgoing.set(group, events);
    try {
      for (let isFirst = true; events.length; isFirst = false) {
        const count = await this.#retry('Publishing', async (failures) => {
          const connection = await this.#connected();
          // A single event's confirm proves that the group is bound to all of its shards.
          const message = isFirst || failures ? events[0] : encodeBatch(events);
          await connection.send(message).catch((error) => {
            this.#settleIfConnected();
            throw error;
          });
          return message.count;
        });
        this.#pending -= count;
        for (const event of events.splice(0, count)) event.resolve();
      }
    } catch (error) {
      for (const event of events) event.reject(error); // The client has stopped.
    }
    this.#outgoing.delete(group);
  }

  #checkRunning() {
    this.#stop.signal.throwIfAborted();
    if (!this.#started) throw new ClientError('closed', 'Call start() first');
  }

  // amqplib's own recovery supports only one URL.
  async #stayConnected() {
    const { signal } = this.#stop;
    for (let attempt = 0, failures = 0; !signal.aborted; attempt++) {
      const url = this.#urls[attempt % this.#urls.length];
      this.#connection = new Connection(url, this.#options);
      await this.#connection.open(
        this.source,
        (message, ack) => this.#receive(message, ack),
        (reply) => reply && this.#receiveReply(reply),
      );
      if (this.#connection.isOpen) {
        failures = 0;
        this.#lastError = undefined;
        if (!this.source) this.#begin(this.#connection.source).catch((error) => this.#fail(error));
      }
      const error = await this.#connection.ended;
      if (signal.aborted) return;
      const context = { role: this.#options.role, isStarting: this.#isStarting };
      const permanent = permanentError(error, context);
      if (permanent) return this.#fail(permanent);
      this.#warn(`The connection to ${url.host} failed, reconnecting`, error);
      if (attempt + 1 >= this.#urls.length) this.#settled.resolve();
      await this.#backOff(failures++);
    }
  }

  #fail(error) {
    if (this.#stop.signal.aborted) return;
    this.#stop.abort(error);
    if (this.#isStarting) return; // start() rejects instead.
    process.nextTick(() => {
      if (!this.#options.onError) throw error;
      this.#options.onError(error);
    });
  }

  async #connected(isNeeded = () => true) {
    while (!this.#connection?.isOpen && isNeeded()) {
      this.#stop.signal.throwIfAborted();
      await sleep(50);
    }
    return this.#connection;
  }

  #receiveReply({ content, properties }) {
    const reply = decode(content);
    if (reply.type === 'table.state') {
      this.#answeredAt = performance.now();
      this.#answered.resolve();
    }
    this._observe(reply);
    this.#queries.get(properties.correlationId)?.(reply);
  }

  /**
   * A message is acknowledged after its handler, or earlier if so many are waiting that the broker
   * would stop delivering those of other tables.
   */
  #receive(message, ack) {
    if (this.#closed) return undefined; // The message stays in the queue for the next start.
    let event;
    try {
      event = decode(message.content);
    } catch (error) {
      this.#warn('Discarding a malformed message', error);
      return ack();
    }
    if (this.#seenIds.has(event.id)) return ack();
    this.#remember(event.id);
    this._observe(event);
    if (!this.#options.onEvent) return ack();
    this.#unacknowledged.set(event.id, ack);
    if (this.#unacknowledged.size > MAX_UNACKNOWLEDGED) {
      this.#release(this.#unacknowledged.keys().next().value);
    }
    return this.#enqueue(event);
  }

  #remember(id) {
    this.#seenIds.add(id);
    if (this.#seenIds.size >= 2 * REMEMBERED_IDS) {
      this.#seenIds = new Set([...this.#seenIds].slice(-REMEMBERED_IDS));
    }
  }

  #release(id) {
    this.#unacknowledged.get(id)?.();
    this.#unacknowledged.delete(id);
  }

  #enqueue(event) {
    const { table_id } = event.data;
    const backlog = this.#backlogs.get(table_id);
    if (!backlog) {
      const events = [event];
      this.#backlogs.set(table_id, { events, handled: this.#handleTable(table_id, events) });
    } else if (backlog.events.push(event) > MAX_BACKLOG) {
      const dropped = backlog.events.shift();
      this._log('error', `onEvent is stuck at table ${table_id}: dropping ${JSON.stringify(dropped)}`);
      this.#release(dropped.id);
    }
  }

  async #handleTable(tableId, events) {
    try {
      while (events.length) {
        const { id, type, data } = events.shift();
        await this.#retry(`The handler for ${type}`, () => this.#options.onEvent(type, data));
        this.#release(id);
      }
    } catch (error) {
      if (error !== this.#stop.signal.reason) throw error;
    }
    this.#backlogs.delete(tableId);
  }

  /** Repeat an operation until it succeeds or the client stops. */
  async #retry(name, operation) {
    for (let failures = 0; ; failures++) {
      this.#stop.signal.throwIfAborted();
      try {
        return await operation(failures);
      } catch (error) {
        this.#warn(`${name} failed`, error);
        await this.#backOff(failures);
      }
    }
  }

  #backOff(failures) {
    return this.#sleep(Math.min(100 * 2 ** failures, 2000) * (0.5 + Math.random() / 2));
  }

  #sleep(milliseconds) {
    return sleep(milliseconds, null, { signal: this.#stop.signal }).catch(() => {}); // Stopping wakes it.
  }

  /** A returned or rejected message does not end the connection, and must not hold up `start`. */
  #settleIfConnected() {
    setImmediate(() => this.#connection.isOpen && this.#settled.resolve());
  }

  #limit(promise, problem, timeoutMs = this.#options.timeoutMs) {
    const makeError = () => new ClientError('timeout', problem, this.#lastError);
    return withTimeout(promise, timeoutMs, makeError);
  }

  #warn(problem, error) {
    if (this.#stop.signal.aborted) return;
    this.#lastError = error;
    const cause = error?.message || error?.code || error;
    this._log('warn', `${problem}: ${cause}`);
  }
}
