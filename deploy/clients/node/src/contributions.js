// Detects an engine that sends only the current street's bets as `contributed`.
//
// `contributed` must be the player's total for the whole hand, which never falls. Their bets on the current street
// do fall when a new street begins, so a fall reveals the mistake. It shows in most hands that reach the flop, so
// it is enough to watch a sample of the players.
import { toExact } from './validation.js';

// The most players in the sample. A player counts once for each hand. A full sample ignores further
// players. If it evicted its oldest player instead, an engine with 2,000 busy tables would forget every player
// before their next turn.
const SAMPLE_SIZE = 1000;
// How long a sample is kept before it is emptied. The hands in a full sample may all have ended before the flop,
// and would never reveal a fall.
const SAMPLE_MS = 600_000;
// How many turn ids are kept for each player in the sample, to recognize a repeated turn.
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
    // The engine has started an earlier turn again. The repeat has that turn's amount, which may be lower than the
    // latest amount without being a mistake.
    if (player.turnIds.includes(turn_id)) return undefined;

    const previous = player.contributed;
    player.contributed = contributed;
    player.turnIds.push(turn_id);
    if (player.turnIds.length > REMEMBERED_TURNS) player.turnIds.shift();
    return hasFallen(previous, contributed) ? previous : undefined;
  }
}

function hasFallen(previous, current) {
  // An integer and a decimal string cannot be compared: 300 in minor units may be the same as "3.00". The exception
  // is 0, which is the same in either unit.
  const isComparable = typeof previous === typeof current || toExact(current) === 0n;
  return isComparable && toExact(current) < toExact(previous);
}
