// A game engine: runs some tables, reports their turns to seatwarden and applies its decisions.
import { randomUUID } from 'node:crypto';
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { Engine } from 'seatwarden-client';
import { WebSocketServer } from 'ws';
import { Hand } from './hand.js';

const TURN_SECONDS = 4;
const FALLBACK_MS = 60_000;
const { url, source, address, directory, tableIds } = JSON.parse(process.env.CONFIG);

// Play does not wait for publisher confirms: the client keeps each table's events in order and
// retries them. A permanent failure is an unhandled rejection, which ends the process.
class Table {
  turn = null;

  constructor(id) {
    this.id = id;
    this.file = `${directory}/${id}.json`;
    this.hand = new Hand(existsSync(this.file) ? JSON.parse(readFileSync(this.file)) : {});
  }

  /** Start or continue play. Nobody could act while the engine was down, so the turn starts over. */
  async open() {
    const { seats } = await seatwarden.query(this.id);
    for (const { seat, state, turn_id } of seats) {
      if (state !== 'idle') this.publish('turn.cancelled', { seat, turn_id });
    }
    this.save();
    this.startTurn();
  }

  startTurn() {
    const { legal, ...betting } = this.hand.turn;
    const turn = {
      ...betting,
      table_id: this.id,
      hand_id: this.hand.id,
      turn_id: randomUUID(),
      player_id: `${this.id}-player-${betting.seat}`,
      turn_seconds: TURN_SECONDS,
      format: 'cash',
    };
    this.turn = { ...turn, legal, step: this.hand.actions.length, started: Date.now() };
    this.publish('turn.started', turn);
    this.setFallback(Date.now() + TURN_SECONDS * 1000);
    broadcast('turn', this.turn);
  }

  /** Close the turn. The first legal action wins, whether from the player or from seatwarden. */
  act({ seat, turn_id, action }, by) {
    const { turn } = this;
    if (!turn || turn.turn_id !== turn_id || turn.seat !== seat) return;
    if (!turn.legal.includes(action)) return;
    this.hand.act(action);
    const { id: hand_id, finished } = this.hand;
    if (finished) this.hand = this.hand.next();
    this.save();
    this.publish('turn.acted', { seat, hand_id, turn_id, action, by });
    if (finished) this.publish('hand.ended', { hand_id });
    broadcast('action', { table_id: this.id, turn_id, action, by });
    this.startTurn();
  }

  /** Keep the table moving if no decision arrives, as in a long outage or after a refusal. */
  setFallback(deadline) {
    const timeout = { ...this.turn, action: this.turn.to_call ? 'fold' : 'check' };
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.act(timeout, 'engine'), deadline + FALLBACK_MS - Date.now());
  }

  publish(type, data) {
    seatwarden.publish(type, { table_id: this.id, ...data });
  }

  save() {
    writeFileSync(`${this.file}.new`, JSON.stringify(this.hand));
    renameSync(`${this.file}.new`, this.file);
  }
}

function broadcast(type, data, recipients = gateways.clients) {
  for (const socket of recipients) socket.send(JSON.stringify({ ...data, type, engine: source }));
}

const tables = new Map(tableIds.map((id) => [id, new Table(id)]));
const seatwarden = new Engine({
  url,
  source,
  onDecision(decision) {
    broadcast('decision', decision); // Even if it is not applied, so that the bots can check it.
    tables.get(decision.table_id)?.act(decision, 'decision');
  },
  onEvent(type, { table_id, turn_id, until }) {
    const table = tables.get(table_id);
    if (type === 'seat.changed' && until && table?.turn?.turn_id === turn_id) {
      table.setFallback(Date.parse(until));
    }
  },
  onRefusal: ({ code, detail }) => console.error(`${source}: event refused (${code}): ${detail}`),
});

const server = createServer();
const gateways = new WebSocketServer({ server });
gateways.on('connection', (socket) => {
  for (const { turn } of tables.values()) if (turn) broadcast('turn', turn, [socket]);
  socket.on('error', (error) => console.error(`${source}: ${error.message}`));
  socket.on('message', (text) => {
    const request = JSON.parse(text);
    tables.get(request.table_id)?.act(request, 'player');
  });
});

process.on('disconnect', () => process.exit());
rmSync(address, { force: true });
server.listen(address);
await seatwarden.start();
await Promise.all([...tables.values()].map((table) => table.open()));
process.send(address);
