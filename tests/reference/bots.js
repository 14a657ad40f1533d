// Players with unreliable connections. They only use WebSockets, and record what they see and do.
import { EventEmitter, once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { WebSocket } from 'ws';
import { graceMs } from './judge.js';

const THINK_MS = 300;
const SILENCE_MS = 5000; // The gateway sends a message every second.
const SHORT_ABSENCE_MS = 10_000; // Ends during the grace period.
export const LONG_ABSENCE_MS = 34_000; // Outlasts it.
const FAULTS = [
  ['closed', LONG_ABSENCE_MS],
  ['half_open', SHORT_ABSENCE_MS],
  ['closed', SHORT_ABSENCE_MS],
  ['half_open', LONG_ABSENCE_MS],
  ['idle'],
];
const WEIGHTS = { fold: 1, check: 6, call: 8, bet: 4, raise: 2 };

const choose = (items) => items[Math.floor(Math.random() * items.length)];
let faultCount = 0;

/** Record a table as an observer, because at times none of its players is connected. */
export async function observe(gateway, tableId, record) {
  const socket = new WebSocket(`${gateway}/${tableId}`);
  socket.on('message', (text) => {
    const message = JSON.parse(text);
    if (message.type !== 'keepalive') record(message);
  });
  await once(socket, 'open');
}

/** Emits `turn` when it must act. */
export class Bot extends EventEmitter {
  constructor(tableId, seat, gateways, record) {
    super();
    Object.assign(this, { tableId, seat, gateways });
    this.record = (entry) => record({ ...entry, table_id: tableId, seat });
  }

  connect() {
    this.gateway = choose(this.gateways);
    const socket = new WebSocket(`${this.gateway}/${this.tableId}/${this.seat}`);
    this.socket = socket;
    this.record({ type: 'online' });
    const lost = () => socket === this.socket && this.drop('gateway_killed');
    socket.on('error', lost).on('close', lost);
    // The operating system may take minutes to notice a dead connection, and the grace period would be over.
    const silence = setTimeout(() => socket === this.socket && this.drop('half_open', 0), SILENCE_MS);
    socket.on('message', (text) => {
      if (socket !== this.socket) return;
      silence.refresh();
      const message = JSON.parse(text);
      if (message.type === 'countdowns') this.record(message);
      if (message.type === 'turn' && message.seat === this.seat) this.play(message, socket);
    });
  }

  async play(turn, socket) {
    const returning = turn.step === this.step;
    this.step = turn.step;
    this.emit('turn', turn);
    await sleep(THINK_MS);
    if (socket !== this.socket) return;
    if (!returning && Math.random() < (graceMs(turn) ? 0.15 : 0.04)) {
      const [cause, absenceMs] = FAULTS[faultCount++ % FAULTS.length];
      if (cause !== 'idle') this.drop(cause, absenceMs);
      return;
    }
    const action = choose(turn.legal.flatMap((name) => Array(WEIGHTS[name]).fill(name)));
    this.record({ type: 'sent', step: turn.step, action });
    socket.send(`${this.tableId} ${turn.step} ${action}`);
  }

  async drop(cause, absenceMs = SHORT_ABSENCE_MS) {
    const { socket } = this;
    this.socket = null;
    if (cause === 'closed') socket.close();
    if (cause === 'half_open') socket.pause(); // TCP stays open, but pings get no answer.
    this.record({ type: 'offline', cause });
    await sleep(absenceMs);
    socket.terminate();
    this.connect();
  }
}
