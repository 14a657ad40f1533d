import { Client } from './client.js';
import { ClientError } from './errors.js';

/** Reports turns and receives their decisions. */
export class Engine extends Client {
  constructor(options) {
    super('engine', options);
    if (typeof options.onDecision !== 'function') {
      throw new ClientError('invalid', 'Pass an onDecision function that applies decisions');
    }
  }

  applied({ table_id, seat, hand_id, turn_id, action }) {
    return this.publish('turn.acted', { table_id, seat, hand_id, turn_id, action, by: 'decision' });
  }

  async claim(table_id) {
    this.publish('table.claimed', { table_id }); // The query waits for its confirm.
    return this.query(table_id);
  }
}
