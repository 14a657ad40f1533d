import { randomUUID } from 'node:crypto';
import { Client } from './client.js';
import { ClientError } from './errors.js';

// See "Timing limits" in the protocol reference.
const INTERVAL_MS = 1000;
const TTL_MS = 2500;
const SOCKET_OPEN = 1;

/** One connection of one player, who may be seated at several tables. */
class Session {
  #seats = new Map();
  // Each report has a new session id, so no disconnect can be confused with an earlier one.
  #reported = new Map();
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
    this.#connect(tableId, seat, sole && this.isAlive);
    this.#seats.set(tableId, seat);
    if (!this.isAlive) this.#disconnect(tableId); // It may have died while the player was being seated.
  }

  leave(tableId) {
    this.#seats.delete(tableId);
    this.#disconnect(tableId);
  }

  close(lastSeen) {
    this._lose(lastSeen);
    this.#abort.abort();
  }

  _lose(lastSeen, reason) {
    this.isAlive = false;
    for (const tableId of this.#reported.keys()) this.#disconnect(tableId, lastSeen, reason);
  }

  _restore() {
    this.isAlive = true;
    for (const [tableId, seat] of this.#seats) {
      if (!this.#reported.has(tableId)) this.#connect(tableId, seat);
    }
  }

  #connect(table_id, seat, sole) {
    const ids = { table_id, seat, player_id: this.#playerId, session_id: randomUUID() };
    const { isDropped } = this.#queue('player.connected', { ...ids, sole });
    if (!isDropped) this.#reported.set(table_id, ids); // Otherwise the next pong tries again.
  }

  #disconnect(tableId, time, reason) {
    const ids = this.#reported.get(tableId);
    this.#reported.delete(tableId);
    if (ids) this.#queue('player.disconnected', { ...ids, reason }, { time, force: true });
  }
}

/** Reports the presence of players and receives their countdowns. */
export class Gateway extends Client {
  #sessions = new Set();
  #isRunning = false;
  #isStopped = false;
  #isHeartbeatPending = false;
  #heartbeatKey = 'all'; // The first waits in every shard's queue, even if no worker is running.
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
    session.signal.addEventListener('abort', () => this.#sessions.delete(session));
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
    this.#reset();
    // The reset also ends the sessions that were opened while the broker was unreachable.
    for (const session of [...this.#sessions].filter(({ isAlive }) => isAlive)) {
      session._lose();
      session._restore();
    }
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
    const fields = { ttl_seconds: this.#ttlMs / 1000 };
    const options = { routingKey: this.#heartbeatKey };
    if (!this.#isStopped && (await this._publishOnce('gateway.heartbeat', fields, options))) {
      this.#heartbeatKey = 'heartbeat';
    }
    this.#isHeartbeatPending = false;
  }
}
