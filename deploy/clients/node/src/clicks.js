// The clicks that have reached a table before their turn.
//
// A click names a *step* of the hand, which is the same after a restart. An app repeats its last clicks as soon as
// a new engine is listening, and that engine may still be loading the hand. Without this module, the player would be
// asked again, and folded if they had lost their connection meanwhile.

// More than an app repeats, so that its old clicks cannot push out the one that matters.
const MAX_CLICKS = 128;
const MAX_PLAYERS = 32;

/** The latest such clicks of each player at one table. */
export class EarlyClicks {
  #byPlayer = new Map();

  add(playerId, click) {
    const clicks = this.#byPlayer.get(playerId) ?? [];
    this.#byPlayer.delete(playerId); // So that the player becomes the newest.
    this.#byPlayer.set(playerId, [...clicks, click].slice(-MAX_CLICKS));
    const [oldest] = this.#byPlayer.keys();
    if (this.#byPlayer.size > MAX_PLAYERS) this.#byPlayer.delete(oldest);
  }

  /** Pass a player's clicks to `apply` and forget them, oldest first, until it returns true. */
  replay(playerId, apply) {
    const clicks = this.#byPlayer.get(playerId) ?? [];
    while (clicks.length) {
      if (apply(clicks.shift())) break;
    }
    if (!clicks.length) this.forget(playerId);
  }

  forget(playerId) {
    this.#byPlayer.delete(playerId);
  }
}
