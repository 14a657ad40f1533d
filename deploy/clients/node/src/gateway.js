import { randomUUID } from 'node:crypto';
import { Client } from './client.js';
import { ClientError } from './errors.js';

// See "Timing limits" in the integration guide.
const INTERVAL_MS = 1000;
const TTL_MS = 2500;
const SOCKET_OPEN = 1;

/** One connection of one player, who may be seated at several tables. */
class Session {
  #seats = new Map();
  #abort = new AbortController();
  #publish;

  id = randomUUID();
  signal = this.#abort.signal;

  constructor(player_id, publish) {
    this.#publish = (type, fields, time) =>
      publish(type, { ...fields, player_id, session_id: this.id }, { time });
  }

  join(table_id, seat, { sole } = {}) {
    // The socket may have closed while the player was being seated.
    if (this.signal.aborted) return this.#publish('player.disconnected', { table_id, seat });
    if (this.#seats.get(table_id) !== seat) this.leave(table_id);
    const confirmed = this.#publish('player.connected', { table_id, seat, sole });
    this.#seats.set(table_id, seat);
    return confirmed;
  }

  leave(table_id, lastSeen) {
    const seat = this.#seats.get(table_id);
    if (!this.#seats.delete(table_id)) return Promise.resolve();
    return this.#publish('player.disconnected', { table_id, seat }, lastSeen);
  }

  close(lastSeen) {
    const tables = [...this.#seats.keys()];
    const confirmed = Promise.all(tables.map((table) => this.leave(table, lastSeen)));
    confirmed.catch(() => {}); // Awaiting is optional: the gateway also reports the failure.
    this.#abort.abort();
    return confirmed;
  }
}

/** Reports the presence of players and receives their countdowns. */
export class Gateway extends Client {
  #sessions = new Set();
  #isRunning = false;
  #isHeartbeatPending = false;
  #intervalMs;
  #ttlMs;
  #heartbeats;

  constructor({ timeScale = 1, ...options }) {
    super('gateway', options);
    if (!(timeScale > 0)) throw new ClientError('invalid', 'timeScale must be a positive number');
    this.#intervalMs = INTERVAL_MS / timeScale;
    this.#ttlMs = TTL_MS / timeScale;
  }

  session(playerId) {
    if (!this.#isRunning) {
      throw new ClientError('closed', 'Accept players only after start() and before close()');
    }
    // Once the gateway has stopped, its reset or its missing heartbeats end all sessions.
    const publish = (...event) => (this.#isRunning ? this.publish(...event) : Promise.resolve());
    const session = new Session(playerId, publish);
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
    };
    const expire = () => {
      if (!deadline) return;
      onClose();
      socket.terminate();
    };
    // A stall of this process must not drop healthy sockets. The deadline therefore runs from the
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

  async _onStart(signal) {
    await this.publish('gateway.reset', { gateway: this.source });
    await this.#sendHeartbeat();
    signal.throwIfAborted();
    signal.addEventListener('abort', () => this.#stop());
    this.#heartbeats = setInterval(() => this.#sendHeartbeat(), this.#intervalMs);
    this.#isRunning = true;
  }

  async _onClose(flush) {
    this.#stop();
    await flush(); // The reset must not overtake a buffered connect.
    await this.publish('gateway.reset', { gateway: this.source });
  }

  #stop() {
    this.#isRunning = false;
    clearInterval(this.#heartbeats);
    for (const session of this.#sessions) session.close();
  }

  async #sendHeartbeat() {
    // One at a time, so that they cannot accumulate in the socket of a stalled connection.
    if (this.#isHeartbeatPending) return;
    this.#isHeartbeatPending = true;
    await this._publishOnce('gateway.heartbeat', { ttl_seconds: this.#ttlMs / 1000 });
    this.#isHeartbeatPending = false;
  }
}
