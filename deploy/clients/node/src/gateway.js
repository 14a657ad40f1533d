import { Client } from './client.js';
import { MassLossDetector } from './mass-loss.js';
import { Session } from './session.js';
import { checkCall } from './validation.js';

// The time between heartbeats and between pings, and the number of those intervals for which a heartbeat is valid.
// See "Timing limits" in the protocol reference.
const INTERVAL_MS = 1000;
const TTL_INTERVALS = 2.5;
// The longest time without a confirmed heartbeat that does not count as a *gap*. A new connection to the broker
// always counts as a gap. After a gap, the gateway *restates* its sessions: it publishes a reset, which ends them in
// the service, and reports each session again.
//
// The service ends a silent gateway's sessions only after 300 seconds. Until then, a heartbeat is enough to restore
// them. Restating the sessions takes seconds, so doing it after one late heartbeat would make the next heartbeat
// late too.
const GAP_MS = 60_000;
// How long a closed session is kept, so that its disconnect can be repeated after a broker's power cut. A broker
// has written to disk whatever it confirmed this long ago.
const SYNC_MS = 60_000;
const NO_PONGS =
  'No session has ever received a pong, so every player counts as disconnected. If you passed a ' +
  'function to watch, check that it reaches the player and that you call session.pong() for each answer';
const MASS_LOSS =
  'Nearly all players were lost at once, which is reported as a failure of the gateway. Check your proxy or load ' +
  'balancer, unless the server is shutting down';

/** Reports the presence of players and receives their countdowns. */
export class Gateway extends Client {
  #sessions = new Set(); // The open sessions, and those that closed within about SYNC_MS.
  #isFirstPing = true;

  constructor(url, options) {
    super('gateway', url, options);
    this._losses = new MassLossDetector(this._options.timeScale);
  }

  get #intervalMs() {
    return INTERVAL_MS / this._options.timeScale;
  }

  watch(player_id, pingOrSocket, options) {
    this._checkOpen();
    const { maxBytesPerSecond } = checkCall('watch', { player_id }, options);
    const session = new Session(player_id, pingOrSocket, this, { intervalMs: this.#intervalMs, maxBytesPerSecond });
    this.#sessions.add(session);
    return session;
  }

  /** Record whether a ping was answered in time, and log an error if the very first result is a timeout. */
  _onPing(isAnswered) {
    if (this.#isFirstPing && !isAnswered) this._log('error', NO_PONGS);
    this.#isFirstPing = false;
  }

  /**
   * Publish a reset, after which the service counts the disconnects of the last 10 seconds as the operator's failure.
   * This cannot wait for the next heartbeat, because a turn's deadline may come first.
   */
  _reportMassLoss({ isCauseKnown }) {
    if (this._isClosing) return;
    if (!isCauseKnown) this._log('warn', MASS_LOSS);
    this.#reset();
    for (const session of this.#sessions) session._forgetConnects();
  }

  /** Send heartbeats. They share the event loop with the pings, so a stall stops both. */
  async _run() {
    const ttlMs = TTL_INTERVALS * this.#intervalMs;
    let previousConnection;
    let confirmedAt;
    let routingKey;
    const hasGap = () => performance.now() - confirmedAt > GAP_MS;

    while (true) {
      // Measure the interval from here, so that it includes the waits below. Otherwise those waits would lengthen
      // the time between a busy backend's heartbeats.
      const startedAt = performance.now();

      // Wait for the queued events. If the heartbeat overtook a stuck disconnect, that player would count as
      // connected, and be folded without a grace period.
      await this._flush();
      const connection = await this._connected();
      if (this._isClosing) return;

      if (connection !== previousConnection || hasGap()) {
        await this.#restate();
        if (this._isClosing) return;
        previousConnection = connection;
        confirmedAt = performance.now();
        // With the key `all`, the heartbeat waits in every shard's queue. A worker that starts later might
        // otherwise read the sessions but no heartbeat, and would never notice that this gateway has crashed.
        routingKey = 'all';
      }

      const heartbeat = { ttl_seconds: ttlMs / 1000, batch_changes: true, ...this._losses.countForHeartbeat() };
      const isConfirmed = await this._publishOnce('gateway.heartbeat', heartbeat, { routingKey });
      if (isConfirmed && !hasGap()) {
        confirmedAt = performance.now();
        routingKey = 'heartbeat';
        // Forget the sessions whose disconnects a power cut can no longer undo. The confirm proves only that the
        // broker was still running at `startedAt`, so measure their age at that time, and not now. Suppose that a
        // session closes at 0 s, the broker confirms a heartbeat at 11 s, and it loses power at 12 s. A stalled
        // process may read that confirm at 65 s. The session is then over a minute old, but its disconnect may be
        // lost, and must still be repeated.
        this.#forgetSessionsClosedBefore(startedAt - SYNC_MS);
      }
      await this._sleep(startedAt + this.#intervalMs - performance.now());
    }
  }

  /** Report the shutdown with a reset. Disconnects, unlike a reset, would be charged to the players. */
  _onClose() {
    // This reports no disconnects, because the gateway is closing.
    for (const session of this.#sessions) session.close();
    this.#reset();
  }

  /**
   * Report every session again. During a gap, the broker may have lost events, or the service may have ended the
   * sessions.
   */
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
