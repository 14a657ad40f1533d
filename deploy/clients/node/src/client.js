import { randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Connection, permanentError } from './connection.js';
import { ClientError, withTimeout } from './errors.js';
import { checkTableId, decode, encode, encodeBatch } from './messages.js';
import { groupKey } from './routing.js';

const REMEMBERED_IDS = 100_000;
const QUERY_RETRY_MS = 2000;
const DEFAULTS = { timeoutMs: 10_000, startTimeoutMs: 30_000, maxPending: 10_000, logger: console };

/** Runs each table's tasks one at a time. Tables do not block each other. */
class TableQueues {
  #tails = new Map();

  add(tableId, task) {
    const result = Promise.resolve(this.#tails.get(tableId)).then(task);
    const finish = () => {
      if (this.#tails.get(tableId) === tail) this.#tails.delete(tableId);
    };
    const tail = result.then(finish, finish);
    this.#tails.set(tableId, tail);
  }

  async drainAll() {
    while (this.#tails.size) await Promise.all(this.#tails.values());
  }
}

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
  #incoming = new TableQueues();
  #handledIds = new Set();
  #queries = new Map();
  #isStarting = true;
  #options;
  #urls;
  #connection;
  #lastError;
  #started;
  #closed;

  constructor(role, options) {
    const given = Object.entries(options).filter(([, value]) => value !== undefined);
    this.#options = { ...DEFAULTS, ...Object.fromEntries(given), role };
    this.#urls = [options.url].flat().map(parseUrl);
    if (!this.#urls.length || typeof options.source !== 'string' || !options.source) {
      throw new ClientError('invalid', `Pass a url, and a source such as "/${role}s/1"`);
    }
    this.source = options.source;
    setMaxListeners(0, this.#stop.signal);
  }

  start() {
    return (this.#started ??= this.#start());
  }

  publish(type, fields, { time } = {}) {
    this.#checkRunning();
    // Without its disconnect, a player would count as connected and lose their grace period.
    const endsSessions = type === 'player.disconnected' || type === 'gateway.reset';
    if (this.#pending >= this.#options.maxPending && !endsSessions) {
      const problem = `${this.#pending} events are unconfirmed: check the broker`;
      throw new ClientError('buffer-full', problem, this.#lastError);
    }
    const event = encode(this.#options, type, fields, time);
    event.confirmed = new Promise((resolve, reject) => Object.assign(event, { resolve, reject }));
    event.settled = event.confirmed.catch(() => {}); // Awaiting the confirm is optional.
    this.#pending++;
    if (this.#outgoing.has(event.group)) this.#outgoing.get(event.group).push(event);
    else this.#sendGroup(event.group, [event]);
    return event.confirmed;
  }

  async query(table_id) {
    this.#checkRunning();
    checkTableId(table_id);
    const id = randomUUID();
    const reply = new Promise((resolve) => this.#queries.set(id, resolve));
    // A reply is lost if the connection or the worker fails, so ask again, with a new event id.
    const ask = async () => {
      const connection = await this.#connected(() => this.#queries.has(id));
      if (!this.#queries.has(id)) return undefined;
      await connection.send(encode(this.#options, 'table.query', { table_id }), id);
      return withTimeout(reply, QUERY_RETRY_MS, () => new Error('No reply'));
    };
    try {
      const last = this.#outgoing.get(groupKey(table_id, this.#options.role))?.at(-1);
      const asking = Promise.resolve(last?.settled).then(() => this.#retry('The query', ask));
      const problem = `No state received for table ${table_id}: check that a worker is running`;
      const { type, data } = decode(await this.#limit(Promise.race([reply, asking]), problem));
      if (type !== 'event.refused') return data;
      const code = data.code === 'forbidden-publisher' ? 'permission' : 'invalid';
      throw new ClientError(code, `The query was refused: ${data.detail}`);
    } finally {
      this.#queries.delete(id);
    }
  }

  close() {
    return (this.#closed ??= this.#close());
  }

  /** For subclasses: runs once connected. `signal` aborts when the client stops. */
  async _onStart(signal) {}

  /** For subclasses: runs on shutdown. `flush` waits for running handlers and buffered events. */
  async _onClose(flush) {
    await flush();
  }

  /** For subclasses: publish an event that is useless if delayed, without buffering or retries. */
  async _publishOnce(type, fields) {
    if (!this.#connection.isOpen) return;
    const sending = this.#connection.send(encode(this.#options, type, fields));
    await sending.catch((error) => this.#warn(`Publishing ${type} failed`, error));
  }

  async #start() {
    this.#stayConnected();
    try {
      const starting = this.#connected().then(() => this._onStart(this.#stop.signal));
      const problem = 'Cannot start: check that the broker and the service are running';
      await this.#limit(starting, problem, this.#options.startTimeoutMs);
    } catch (error) {
      this.#stop.abort(error);
      this.#connection?.destroy();
      throw error;
    }
    this.#isStarting = false;
    return this;
  }

  async #close() {
    const flush = async () => {
      await this.#incoming.drainAll();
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

  /** Keep one message in flight, so that retries cannot reorder. Waiting events form a batch. */
  async #sendGroup(group, events) {
    this.#outgoing.set(group, events);
    try {
      for (let isFirst = true; events.length; isFirst = false) {
        const count = await this.#retry('Publishing', async (failures) => {
          // A single event's confirm proves that the group is bound to all of its shards.
          const message = isFirst || failures ? events[0] : encodeBatch(events);
          await (await this.#connected()).send(message);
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
        (message, ack) => this.#receive(message, ack),
        (reply) => this.#queries.get(reply?.properties.correlationId)?.(reply.content),
      );
      if (this.#connection.isOpen) {
        failures = 0;
        this.#lastError = undefined;
      }
      const error = await this.#connection.ended;
      if (signal.aborted) return;
      const context = { role: this.#options.role, isStarting: this.#isStarting };
      const permanent = permanentError(error, context);
      if (permanent) return this.#fail(permanent);
      this.#warn(`The connection to ${url.host} failed, reconnecting`, error);
      await this.#backOff(failures++);
    }
  }

  #fail(error) {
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

  #receive(message, ack) {
    if (this.#closed) return; // The message stays in the queue for the next start.
    let event;
    try {
      event = decode(message.content);
    } catch (error) {
      this.#warn('Discarding a malformed message', error);
      ack();
      return;
    }
    this.#incoming.add(event.data.table_id, async () => {
      if (!this.#handledIds.has(event.id)) {
        await this.#retry(`The handler for ${event.type}`, () => this.#dispatch(event));
        this.#remember(event.id);
      }
      ack();
    });
  }

  #remember(id) {
    this.#handledIds.add(id);
    if (this.#handledIds.size >= 2 * REMEMBERED_IDS) {
      this.#handledIds = new Set([...this.#handledIds].slice(-REMEMBERED_IDS));
    }
  }

  #dispatch({ type, data }) {
    const { onDecision, onRefusal, onEvent, logger } = this.#options;
    if (type === 'decision.made' && onDecision) return onDecision(data);
    if (type === 'event.refused' && onRefusal) return onRefusal(data);
    // Either can mean that a turn has no timer.
    if (type === 'event.refused' || (type === 'turn.uncovered' && !onEvent)) {
      return logger.error(`seatwarden ${this.source}: ${type} ${JSON.stringify(data)}`);
    }
    return onEvent?.(type, data);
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

  async #backOff(failures) {
    const delay = Math.min(100 * 2 ** failures, 2000) * (0.5 + Math.random() / 2);
    await sleep(delay, null, { signal: this.#stop.signal }).catch(() => {}); // Stopping wakes it.
  }

  #limit(promise, problem, timeoutMs = this.#options.timeoutMs) {
    const makeError = () => new ClientError('timeout', problem, this.#lastError);
    return withTimeout(promise, timeoutMs, makeError);
  }

  #warn(problem, error) {
    if (this.#stop.signal.aborted) return;
    this.#lastError = error;
    const cause = error?.message || error?.code || error;
    this.#options.logger.warn(`seatwarden ${this.source}: ${problem}: ${cause}`);
  }
}
