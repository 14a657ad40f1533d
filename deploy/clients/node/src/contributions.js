// Detects an engine that sends only the current street's bets as `contributed`.
//
// A player's total for a hand never falls, but their bets on the current street do. An engine with
// this mistake makes it in most hands that reach the flop, so a sample of the players is enough.
import { toExact } from './validation.js';

// A full sample ignores other players. If it evicted the oldest instead, an engine with 2,000 busy
// tables would forget every player before their next turn.
const SAMPLE_SIZE = 1000;
// How often a new sample starts, because the hands in the old one may not have reached the flop.
const SAMPLE_MS = 600_000;
// How many of a player's turns in a hand are recognized if the engine starts them again.
const REMEMBERED_TURNS = 16;

/** The latest `contributed` of a limited number of players, each in one hand. */
export class ContributionSample {
  #players = new Map();
  #startedAt = performance.now();

  /** Record a betting turn, and return the player's previous amount if `contributed` has fallen. */
  record({ table_id, hand_id, seat, player_id, turn_id, contributed }) {
    if (performance.now() - this.#startedAt > SAMPLE_MS) {
      this.#players.clear();
      this.#startedAt = performance.now();
    }

    const key = JSON.stringify([table_id, hand_id, seat, player_id]);
    const player = this.#players.get(key);
    if (!player) {
      if (this.#players.size < SAMPLE_SIZE) this.#players.set(key, { contributed, turnIds: [turn_id] });
      return undefined;
    }
    // A repeat of an earlier turn has that turn's amount, which may be lower.
    if (player.turnIds.includes(turn_id)) return undefined;

    const previous = player.contributed;
    player.contributed = contributed;
    player.turnIds.push(turn_id);
    if (player.turnIds.length > REMEMBERED_TURNS) player.turnIds.shift();
    return hasFallen(previous, contributed) ? previous : undefined;
  }
}

function hasFallen(previous, current) {
  // 300 in minor units may be the same as "3.00". Only 0 can be compared with either unit.
  const isComparable = typeof previous === typeof current || toExact(current) === 0n;
  return isComparable && toExact(current) < toExact(previous);
}
