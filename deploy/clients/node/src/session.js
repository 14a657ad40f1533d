import { randomUUID } from 'node:crypto';
import { describe } from './errors.js';
import { checkCall, refuse } from './validation.js';

// In ping intervals. The second wait lets a process that stalled during the first read its pongs.
const PONG_TIMEOUTS = [1.4, 0.1];
const [WS_OPEN, ENGINE_IO_PROTOCOL] = [1, 4];
const SERVER_RESTART = 'server-restart';
const IGNORED_RESTART =
  "ignoring the reason server-restart, which is the text of the player's close frame. Players echo your own " +
  'text, so in a shutdown call session.close before you close the socket';

/** Return how to `ping` a connection, the events to listen to, and whether it `isClosed` already. */
function adapt(target, { pong, close, closeSoon }) {
  if (typeof target === 'function') return { ping: target, listeners: [] };
  if (typeof target?.ping === 'function' && target.on && typeof target.readyState === 'number') {
    return {
      ping: () => target.readyState === WS_OPEN && target.ping(),
      // ws does not record who began to close, and a player can send 1001 or 1012 too.
      listeners: [[target, 'pong', pong], [target, 'close', (code, text) => closeSoon(String(text))]],
      isClosed: target.readyState > WS_OPEN,
    };
  }
  // Every socket.io client answers the pings of its Engine.IO connection, over any transport. The
  // server's own come every 25 seconds, and it has no public method to send more.
  const { conn } = target ?? {};
  if (conn?.protocol === ENGINE_IO_PROTOCOL && typeof conn.sendPacket === 'function') {
    const ifConnected = (action) => () => target.connected && action();
    // Only `io.close()` gives this cause. A player can provoke `forced close` with an invalid packet.
    const end = (cause) => (cause === 'server shutting down' ? close(SERVER_RESTART) : closeSoon());
    return {
      ping: ifConnected(() => conn.sendPacket('ping')),
      listeners: [[conn, 'heartbeat', ifConnected(pong)], [target, 'disconnect', end], [conn, 'close', end]],
      isClosed: conn.readyState !== 'open',
    };
  }
  return refuse('watch', 'pass a ws socket, the socket of a socket.io 3 or 4 client, or a function that sends a ping');
}

/** One connection of one player, who may be seated at several tables. It is alive while pongs arrive. */
export class Session {
  #seats = new Map(); // By table: the `ids` of the last connect, whether it `isOpen`, and its `end`.
  #lastPong = new Date();
  #playerId;
  #gateway;
  #transport; // Until the session is closed.
  #intervalMs;
  #pings;
  #timeout;
  #reason; // Why the session was last lost or closed.
  #closeText; // From the player's close frame.
  isAlive = true;

  constructor(playerId, pingOrSocket, gateway, intervalMs) {
    this.#playerId = playerId;
    this.#gateway = gateway;
    this.#intervalMs = intervalMs;
    // The backend's own listeners run first, or the reason that they pass to `close` would be lost.
    const closeSoon = (text) => {
      this.#closeText = text;
      queueMicrotask(() => this.close());
    };
    this.#transport = adapt(pingOrSocket, { pong: this.pong, close: (reason) => this.close(reason), closeSoon });
    for (const [emitter, event, listener] of this.#transport.listeners) emitter.prependListener(event, listener);
    this.#pings = setInterval(() => this.#ping(), intervalMs);
    if (this.#transport.isClosed) this.close();
  }

  join(table_id, seat, options) {
    const { sole } = checkCall('join', { table_id, seat }, options);
    this.leave(table_id);
    this.#connect(table_id, seat, { sole: sole && this.isAlive });
    // The socket may have died while the player was being seated.
    if (!this.isAlive) this.#disconnect(table_id, new Date(), this.#reason);
  }

  leave(table_id) {
    checkCall('leave', { table_id });
    this.#disconnect(table_id, new Date());
    this.#seats.delete(table_id);
  }

  // A field, so that it can be passed as a listener.
  pong = () => {
    if (!this.#transport) return;
    this.#gateway._onPing(true);
    clearTimeout(this.#timeout);
    [this.#timeout, this.#lastPong, this.isAlive] = [undefined, new Date(), true];
    for (const [tableId, { ids, isOpen }] of this.#seats) {
      if (!isOpen) this.#connect(tableId, ids.seat);
    }
  };

  close(reason) {
    const checked = checkCall('close', { reason }).reason;
    // A backend may pass on the player's text. They would get free time and protection in every turn.
    const isPlayersText = checked === SERVER_RESTART && checked === this.#closeText;
    if (isPlayersText && this.isAlive) this.#gateway._log('warn', `${this.#playerId}: ${IGNORED_RESTART}`);
    this.#lose(isPlayersText ? undefined : checked);
    for (const [emitter, event, listener] of this.#transport?.listeners ?? []) emitter.off(event, listener);
    clearInterval(this.#pings);
    clearTimeout(this.#timeout);
    // The gateway keeps a closed session for a while, but must not keep its socket.
    this.#transport = this.#timeout = undefined;
    this._closedAt ??= performance.now();
  }

  /** Repeat what the service should know, after a reset. It would assume an unknown player present. */
  _restate() {
    for (const [tableId, { ids, end }] of this.#seats) {
      if (this.isAlive) this.#connect(tableId, ids.seat, { force: true });
      else if (end) this.#report(...end);
    }
  }

  async #ping() {
    // The timeout runs from the first unanswered ping, not from the last pong: otherwise a stall of
    // this process, during which it sent no pings, would count against the player.
    if (!this.#timeout) this.#awaitPong(PONG_TIMEOUTS);
    const { ping } = this.#transport;
    try {
      await ping();
    } catch (error) {
      if (this.isAlive) this.#gateway._log('warn', `Pinging ${this.#playerId} failed: ${describe(error)}`);
    }
  }

  #awaitPong([intervals, ...rest]) {
    if (intervals === undefined) {
      this.#gateway._onPing(false);
      this.#lose('ping-timeout');
      return;
    }
    // After a stall, timers run before the sockets are read, and setImmediate after.
    const next = () => this.#timeout === timeout && this.#awaitPong(rest);
    const timeout = setTimeout(() => setImmediate(next), intervals * this.#intervalMs);
    this.#timeout = timeout;
  }

  #lose(reason) {
    if (!this.isAlive) return;
    [this.isAlive, this.#reason] = [false, reason];
    for (const tableId of this.#seats.keys()) this.#disconnect(tableId, this.#lastPong, reason);
  }

  #connect(table_id, seat, { sole, force } = {}) {
    // Each connect has a new session id, so no disconnect can be confused with an earlier one.
    const ids = { table_id, seat, player_id: this.#playerId, session_id: randomUUID() };
    // If the buffer is full, the next pong tries again.
    this.#seats.set(table_id, { ids, isOpen: this.#report('player.connected', { ...ids, sole }, { force }) });
  }

  #disconnect(tableId, time, reason) {
    const { ids, isOpen } = this.#seats.get(tableId) ?? {};
    if (!isOpen) return;
    const end = ['player.disconnected', { ...ids, reason }, { time, force: true }];
    this.#seats.set(tableId, { ids, end });
    this.#report(...end);
  }

  /** Buffer an event and return true, unless it was dropped or the gateway's reset has ended all sessions. */
  #report(...event) {
    return !this.#gateway._isClosing && !this.#gateway._queue(...event).isDropped;
  }
}
