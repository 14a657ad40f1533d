import { randomUUID } from 'node:crypto';
import { Client } from './client.js';
import { ClientError } from './errors.js';

// See "Timing limits" in the protocol reference.
const INTERVAL_MS = 1000;
const TTL_MS = 2500;
const SOCKET_OPEN = 1;
const SYNC_MS = 60_000; // A broker has written to disk what it confirmed this long ago.

/** One connection of one player, who may be seated at several tables. */
class Session {
  #seats = new Map(); // By table: the `ids` of the last connect, whether it `isOpen`, and its `end`.
  #abort = new AbortController();
  #playerId;
  #queue;

  isAlive = true;
  signal = this.#abort.signal;

  constructor(playerId, queue) {
    this.#playerId = playerId;
    this.#queue = queue;
  }

  join(tableId, seat, { sole } = {}) {
    this.leave(tableId);
    this.#connect(tableId, seat, { sole: sole && this.isAlive });
    if (!this.isAlive) this.#disconnect(tableId); // It may have died while the player was being seated.
  }

  leave(tableId) {
    this.#disconnect(tableId);
    this.#seats.delete(tableId);
  }

  close(lastSeen) {
    this._lose(lastSeen);
    this.#abort.abort();
  }

  _lose(lastSeen, reason) {
    this.isAlive = false;
    for (const tableId of this.#seats.keys()) this.#disconnect(tableId, lastSeen, reason);
  }

  _restore() {
    this.isAlive = true;
    for (const [tableId, { ids, isOpen }] of this.#seats) {
      if (!isOpen) this.#connect(tableId, ids.seat);
    }
  }

  /** Repeat what the service should know, after a reset. It would assume an unknown player present. */
  _restate() {
    for (const [tableId, { ids, end }] of this.#seats) {
      if (this.isAlive) this.#connect(tableId, ids.seat, { force: true });
      else if (end) this.#queue(...end);
    }
  }

  #connect(table_id, seat, { sole, force } = {}) {
    // Each connect has a new session id, so no disconnect can be confused with an earlier one.
    const ids = { table_id, seat, player_id: this.#playerId, session_id: randomUUID() };
    const { isDropped } = this.#queue('player.connected', { ...ids, sole }, { force });
    this.#seats.set(table_id, { ids, isOpen: !isDropped }); // Otherwise the next pong tries again.
  }

  #disconnect(tableId, time = new Date(), reason = undefined) {
    const { ids, isOpen } = this.#seats.get(tableId) ?? {};
    if (!isOpen) return;
    const end = ['player.disconnected', { ...ids, reason }, { time, force: true }];
    this.#seats.set(tableId, { ids, end });
    this.#queue(...end);
  }
}

/** Reports the presence of players and receives their countdowns. */
export class Gateway extends Client {
  #sessions = new Set();
  #closedAt = new Map(); // The sessions whose disconnects a power cut could still undo.
  #isRunning = false;
  #isStopped = false;
  #isHeartbeatPending = false;
  #heartbeatKey;
  #confirmed = {}; // The connection and time of the last heartbeat or restatement.
  #intervalMs;
  #ttlMs;
  #heartbeats;

  constructor({ timeScale = 1, ...options }) {
    super('gateway', options);
    if (!(timeScale > 0)) throw new ClientError('invalid', 'timeScale must be a positive number');
    this.#intervalMs = INTERVAL_MS / timeScale;
    this.#ttlMs = TTL_MS / timeScale;
  }

  async start() {
    await super.start();
    this.#isRunning = !this.#isStopped;
    return this;
  }

  session(playerId) {
    if (!this.#isRunning) {
      throw new ClientError('closed', 'Accept players only after start() and before close()');
    }
    // Once the gateway has stopped, its reset or its missing heartbeats end all sessions.
    const queue = (...event) => (this.#isRunning ? this._queue(...event) : { isDropped: true });
    const session = new Session(playerId, queue);
    this.#sessions.add(session);
    session.signal.addEventListener('abort', () => {
      this.#sessions.delete(session);
      this.#closedAt.set(session, performance.now());
    });
    return session;
  }

  watch(socket, playerId) {
    const session = this.session(playerId);
    let lastPong = new Date();
    let deadline;

    const onClose = () => session.close(lastPong);
    const onPong = () => {
      lastPong = new Date();
      clearTimeout(deadline);
      deadline = undefined;
      session._restore();
    };
    const expire = () => deadline && session._lose(lastPong, 'ping-timeout');
    // A stall of this process must not lose healthy sockets. The deadline therefore runs from the
    // first unanswered ping, and setImmediate lets waiting pongs be read before it is enforced.
    const pings = setInterval(() => {
      deadline ??= setTimeout(() => setImmediate(expire), this.#ttlMs - this.#intervalMs);
      if (socket.readyState === SOCKET_OPEN) socket.ping();
    }, this.#intervalMs);

    socket.on('pong', onPong);
    socket.on('close', onClose);
    session.signal.addEventListener('abort', () => {
      clearInterval(pings);
      clearTimeout(deadline);
      socket.off('pong', onPong);
      socket.off('close', onClose);
    });
    if (socket.readyState > SOCKET_OPEN) onClose();
    return session;
  }

  async _onConnect() {
    if (this.#isStopped) return;
    this.#heartbeats = setInterval(() => this.#sendHeartbeat(), this.#intervalMs);
    await this.#sendHeartbeat();
  }

  async _onClose(flush) {
    this._onStop();
    await flush(); // The reset must not overtake a buffered connect.
    if (this.source) await this.#reset();
  }

  _onStop() {
    this.#isRunning = false;
    this.#isStopped = true;
    clearInterval(this.#heartbeats);
    for (const session of this.#sessions) session.close();
  }

  #reset() {
    return this._queue('gateway.reset', { gateway: this.source }, { force: true }).confirmed;
  }

  async #sendHeartbeat() {
    // One at a time, so that they cannot accumulate in the socket of a stalled connection.
    if (this.#isHeartbeatPending) return;
    this.#isHeartbeatPending = true;
    await this._flush(); // A heartbeat keeps sessions open, so it must not overtake a disconnect.
    if (!this.#isStopped && this._connection.isOpen && !this.#isContinuous) await this.#restate();
    const fields = { ttl_seconds: this.#ttlMs / 1000 };
    const send = () => this._publishOnce('gateway.heartbeat', fields, { routingKey: this.#heartbeatKey });
    if (!this.#isStopped && this.#isContinuous && (await send()) && this.#isContinuous) {
      this.#heartbeatKey = 'heartbeat';
      this.#confirmed.at = performance.now();
      for (const [session, at] of this.#closedAt) {
        if (at + SYNC_MS > this.#confirmed.at) break;
        this.#closedAt.delete(session);
      }
    }
    this.#isHeartbeatPending = false;
  }

  get #isContinuous() {
    const { connection, at } = this.#confirmed;
    return connection === this._connection && performance.now() - at <= this.#ttlMs;
  }

  /** After any gap, the broker may have lost events, or the service may have ended the sessions. */
  async #restate() {
    const connection = this._connection;
    this.#reset();
    for (const session of [...this.#closedAt.keys(), ...this.#sessions]) session._restate();
    await this._flush();
    this.#confirmed = { connection, at: performance.now() };
    this.#heartbeatKey = 'all'; // The first waits in every shard's queue, even if no worker is running.
  }
}
