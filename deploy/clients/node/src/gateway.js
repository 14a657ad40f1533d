import { Client } from './client.js';
import { Session } from './session.js';
import { checkCall } from './validation.js';

// See "Timing limits" in the protocol reference.
const INTERVAL_MS = 1000;
const TTL_INTERVALS = 2.5;
// After this long without a confirmed heartbeat, the sessions are restated. The service ends them after 300 s of
// silence. Restating them takes seconds, so doing it for one late heartbeat would make the next one late.
const GAP_MS = 60_000;
const SYNC_MS = 60_000; // A broker has written to disk what it confirmed this long ago.
const NO_PONGS =
  'No session has ever received a pong, so every player counts as disconnected. If you passed a ' +
  'function to watch, check that it reaches the player and that you call session.pong() for each answer';

/** Reports the presence of players and receives their countdowns. */
export class Gateway extends Client {
  #sessions = new Set(); // Those that are open, and those whose disconnects a power cut could undo.
  #isFirstPing = true;

  constructor(url, options) {
    super('gateway', url, options);
  }

  get #intervalMs() {
    return INTERVAL_MS / this._options.timeScale;
  }

  watch(player_id, pingOrSocket) {
    this._checkOpen();
    checkCall('watch', { player_id });
    const session = new Session(player_id, pingOrSocket, this, this.#intervalMs);
    this.#sessions.add(session);
    return session;
  }

  /** Learn whether a ping was answered in time. */
  _onPing(isAnswered) {
    if (this.#isFirstPing && !isAnswered) this._log('error', NO_PONGS);
    this.#isFirstPing = false;
  }

  /** Send heartbeats. They share the event loop with the pings, so a stall stops both. */
  async _run() {
    const ttlMs = TTL_INTERVALS * this.#intervalMs;
    let previousConnection;
    let confirmedAt;
    let routingKey;
    const hasGap = () => performance.now() - confirmedAt > GAP_MS;

    while (true) {
      // The interval includes the waits below, which would add to a busy backend's silence.
      const startedAt = performance.now();

      // A heartbeat keeps sessions open. If it overtook a disconnect, that player would be folded as connected.
      await this._flush();
      const connection = await this._connected();
      if (this._isClosing) return;

      if (connection !== previousConnection || hasGap()) {
        await this.#restate();
        if (this._isClosing) return;
        previousConnection = connection;
        confirmedAt = performance.now();
        // With this key, the heartbeat waits in every shard's queue. A worker that starts later might
        // otherwise read the sessions but no heartbeat, and would never notice that this gateway has crashed.
        routingKey = 'all';
      }

      const isConfirmed = await this._publishOnce('gateway.heartbeat', { ttl_seconds: ttlMs / 1000 }, { routingKey });
      if (isConfirmed && !hasGap()) {
        confirmedAt = performance.now();
        routingKey = 'heartbeat';
        // Not from the confirm, which a stalled process may read long after a power cut.
        this.#forgetSessionsClosedBefore(startedAt - SYNC_MS);
      }
      await this._sleep(startedAt + this.#intervalMs - performance.now());
    }
  }

  /** Report the operator's shutdown. Disconnects would be charged to the players. */
  _onClose() {
    for (const session of this.#sessions) session.close(); // They report nothing any more.
    this.#reset();
  }

  /** After a gap, the broker may have lost events, or the service may have ended the sessions. */
  async #restate() {
    this.#reset();
    for (const session of this.#sessions) session._restate();
    await this._flush();
  }

  #forgetSessionsClosedBefore(time) {
    for (const session of this.#sessions) {
      if (session._closedAt < time) this.#sessions.delete(session);
    }
  }

  #reset() {
    this._queue('gateway.reset', { gateway: this.source }, { force: true });
  }
}
