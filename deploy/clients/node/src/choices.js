// The cards that players have chosen through this engine, to be discarded if their time runs out.
//
// The service also keeps the choices. The engine needs its own copy for a fallback, and to correct a decision that
// was made while a choice was still on its way to the service.
import { now } from './countdown.js';

/** The latest choice at each seat of one table. A player may choose before their turn. */
export class CardChoices {
  #bySeat = new Map();

  get size() {
    return this.#bySeat.size;
  }

  /**
   * Remember a choice and when the broker confirms it. If the seat has an open discard turn, ignore a choice for
   * another turn, hand or set of cards.
   */
  record(fields, confirmed, openTurn) {
    if (openTurn?.kind === 'discard') {
      const isForTurn = !fields.turn_id || fields.turn_id === openTurn.turn_id;
      if (!isForTurn || !fits(fields, openTurn)) return;
    }
    // Once a discard has been open, it may have removed the chosen card from the hand.
    const choice = { ...fields, confirmedAt: Infinity, openTurnId: openTurn?.turn_id, hasMetDiscard: openTurn?.kind === 'discard' };
    this.#bySeat.set(fields.seat, choice);
    const confirm = () => {
      choice.confirmedAt = now();
    };
    confirmed.then(confirm, () => {}); // A dropped event has been logged.
  }

  /** Log an error if the card that was chosen in advance of a discard is not in the hand. */
  check(turn, log) {
    const choice = this.#bySeat.get(turn.seat);
    if (!choice || choice.hasMetDiscard || choice.hand_id !== turn.hand_id) return;
    choice.hasMetDiscard = true;
    if (fits(choice, turn)) return;
    log(
      `The card ${JSON.stringify(choice.card)} that was chosen for turn ${turn.turn_id} at table ${turn.table_id} ` +
        `is not one of the turn's cards ${JSON.stringify(turn.cards)}, so the choice does not count: ` +
        'spell a card in the same way in every event',
    );
  }

  forgetHand(handId) {
    for (const [seat, choice] of this.#bySeat) {
      if (choice.hand_id === handId) this.#bySeat.delete(seat);
    }
  }

  /** Return the latest choice for a turn, unless it was for another hand or other cards. */
  find(turn) {
    const choice = this.#bySeat.get(turn.seat);
    if (choice && fits(choice, turn)) return choice;
    return undefined;
  }

  /** Return the chosen card, or else the rightmost one. */
  cardToDiscard(turn) {
    const choice = this.find(turn);
    const card = choice ? choice.card : turn.chosen;
    if (turn.cards.includes(card)) return card;
    return turn.cards.at(-1);
  }
}

/** Return whether the turn is a discard in the choice's hand, and the choice is one of its cards or is cleared. */
function fits(choice, turn) {
  if (turn.kind !== 'discard' || choice.hand_id !== turn.hand_id) return false;
  return !choice.card || turn.cards.includes(choice.card);
}
