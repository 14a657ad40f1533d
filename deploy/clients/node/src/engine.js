import { randomUUID } from 'node:crypto';
import { Client } from './client.js';
import { ClientError } from './errors.js';
import { CANCELLED, OpenTurns, idsOf } from './turns.js';

const TURN_METHODS = { 'turn.started': 'startTurn', 'turn.acted': 'turn.act', 'turn.cancelled': 'turn.cancel' };

/** The service checks everything else, but a refused turn still needs a fallback. */
function checkTurn({ turn_seconds, time_bank_seconds, kind, cards }) {
  if (!Number.isFinite(turn_seconds) || !Number.isFinite(time_bank_seconds ?? 0)) {
    throw new ClientError('invalid', 'turn_seconds and time_bank_seconds must be numbers');
  }
  if (kind === 'discard' && !(Array.isArray(cards) && cards.length)) {
    throw new ClientError('invalid', 'A discard turn needs an array of cards');
  }
}

/** Starts turns and ends each of them exactly once, even while the service is down. */
export class Engine extends Client {
  #turns;
  #shadow;

  constructor({ shadow = false, allowanceSeconds = 300, ...options }) {
    super('engine', options);
    this.#shadow = shadow;
    this.#turns = new OpenTurns(this, { shadow, allowanceSeconds });
  }

  get isAnswering() {
    return this._isAnswering;
  }

  startTurn(event) {
    checkTurn(event);
    if (this.#turns.find(event)) {
      throw new ClientError('invalid', `Turn ${event.turn_id} is already open: use a new turn_id`);
    }
    const start = this._queue('turn.started', { ...event, shadow: this.#shadow || undefined });
    return this.#track({ ...event }, start);
  }

  publish(type, fields, { time } = {}) {
    if (TURN_METHODS[type]) {
      throw new ClientError('invalid', `Use ${TURN_METHODS[type]}, so that the turn has one outcome`);
    }
    if (type === 'turn.extended' && !(Number.isFinite(fields.seconds) && fields.seconds > 0)) {
      throw new ClientError('invalid', 'seconds must be a positive number');
    }
    const { confirmed } = this._queue(type, fields, { time, force: type === 'table.resumed' });
    this.#turns.observeInput(type, fields, time);
    return confirmed;
  }

  async recover(table_id, turns = [], { downSince, paused } = {}) {
    turns.forEach(checkTurn);
    this.publish('table.claimed', { table_id }); // Only the owner can pause the table.
    this.publish('table.paused', { table_id }, { time: downSince });
    const timeoutMs = this.isAnswering ? 5000 : 2000;
    const { seats } = await this.query(table_id, { timeoutMs }).catch((error) => {
      if (error.code !== 'timeout') throw error;
      this._log('warn', `Restarting the turns of table ${table_id}: ${error.message}`);
      return { seats: [] };
    });
    // A turn continues only if the downtime has cost the player nothing.
    const kept = seats.filter(
      ({ decision }) => downSince && !(new Date(decision?.data.deadline) > downSince),
    );
    const find = (list, { seat, turn_id }) =>
      list.find((other) => other.seat === seat && other.turn_id === turn_id);
    for (const turn of [...turns, ...seats.filter((it) => it.turn_id && !find(turns, it))]) {
      if (find(turns, turn) && find(kept, turn)) continue;
      this._queue('turn.cancelled', { table_id, seat: turn.seat, turn_id: turn.turn_id });
    }
    if (!paused) this.publish('table.resumed', { table_id });
    return turns.map((event) => {
      const state = find(kept, event);
      if (!state) return this.startTurn({ ...event, turn_id: randomUUID() });
      const turn = this.#track(event);
      if (state.decision) this.#turns.observeOutput({ ...state.decision, type: 'decision.made' });
      return turn;
    });
  }

  _observe(event) {
    super._observe(event);
    this.#turns.observeOutput(event);
  }

  _onStop(error) {
    this.#turns.abandon(error);
  }

  #track(event, start) {
    const turn = this.#turns.add(event, start);
    return {
      event,
      outcome: turn.result.promise,
      get fallbackAt() {
        const left = turn.deadline - performance.now();
        return left === Infinity ? null : new Date(Date.now() + left);
      },
      act: (action, { data, by = 'player' } = {}) => this.#turns.end(turn, { by, action, data }),
      cancel: () => this.#turns.end(turn, CANCELLED),
      extend: (seconds) => void this.publish('turn.extended', { ...idsOf(event), seconds }),
      choose: (card) => void this.publish('card.chosen', { ...idsOf(event), card }),
    };
  }
}
