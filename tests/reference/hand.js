// One hand of no-limit hold'em, with the rules from poker-ts. Nothing here depends on seatwarden.
import { randomUUID } from 'node:crypto';
import poker from 'poker-ts';

export const SEATS = [0, 1, 2];
const BLINDS = { smallBlind: 50, bigBlind: 100 };
const STACK = 100_000;

export class Hand {
  #table = new poker.Table(BLINDS, SEATS.length);
  // poker-ts leaves current and folded bets out of its pots, so the chips are counted here.
  #contributed;
  actions = [];

  /** Deal a hand, or restore one from its JSON form by replaying the betting. */
  constructor({ id = randomUUID(), button = 0, actions = [] } = {}) {
    this.id = id;
    this.button = button;
    for (const seat of SEATS) this.#table.sitDown(seat, STACK);
    this.#table.startHand(button);
    this.#contributed = this.#table.seats().map((player) => player.betSize);
    for (const action of actions) this.act(action);
  }

  get finished() {
    return !this.#table.isHandInProgress();
  }

  /** The seat to act, its legal actions, and the amounts that decide its grace period. */
  get turn() {
    const seat = this.#table.playerToAct();
    return {
      seat,
      street: this.#table.roundOfBetting(),
      legal: this.#table.legalActions().actions,
      to_call: Math.max(...this.#contributed) - this.#contributed[seat],
      contributed: this.#contributed[seat],
      // Stacks start equal, so there are no side pots.
      pots: [this.#contributed.reduce((sum, chips) => sum + chips)],
      big_blind: BLINDS.bigBlind,
    };
  }

  /** Apply a legal action. Bets and raises are always the minimum. */
  act(action) {
    const table = this.#table;
    const seat = table.playerToAct();
    table.actionTaken(action, table.legalActions().chipRange?.min);
    this.actions.push(action);
    if (action !== 'fold') this.#contributed[seat] = STACK - table.seats()[seat].stack;
    while (!this.finished && !table.isBettingRoundInProgress()) {
      table.endBettingRound();
      if (table.areBettingRoundsCompleted()) table.showdown();
    }
  }

  next() {
    return new Hand({ button: (this.button + 1) % SEATS.length });
  }
}
