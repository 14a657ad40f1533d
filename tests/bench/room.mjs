// Ring games at the pace of room.py. Usage: room.mjs URL TURN_INTERVAL. See tests/bench/recovery.py.
import { randomUUID } from 'node:crypto';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { Engine, Gateway } from 'seatwarden-client';

const SEATS = 6;
const TURNS_PER_HAND = 11;
const EXPIRING_SHARE = 0.02;
const LEAVING_SHARE = 0.05;
const OVERDUE_MS = 9000; // A turn of 1 s, the buffer, and 5 s more.
const AMOUNTS = { to_call: '0.50', contributed: '0.25', pots: ['1.75'], big_blind: '0.50', stack: '48.25' };

const [url, turnInterval] = process.argv.slice(2);
const logger = { warn() {}, error: console.error };
const counts = { timeouts: 0, fallbacks: 0 };
const awaited = new Map(); // When each turn that is left to expire started.
const ages = [];
let tables = 0;

// `onEvent` does not get an output's time.
class TimedEngine extends Engine {
  _observe(event) {
    super._observe(event);
    if (event.type !== 'table.state') ages.push((Date.now() - Date.parse(event.time)) / 1000);
  }
}

const engine = await new TimedEngine(url, { name: 'bench', logger }).start();
const gateway = await new Gateway(url, { name: 'bench', logger }).start();

function seatPlayer(table_id, seat) {
  const player_id = randomUUID();
  const session = gateway.watch(player_id, () => session.pong());
  session.join(table_id, seat);
  return { seat, player_id, session };
}

async function playTurn(ids, actsAt) {
  const expires = Math.random() < EXPIRING_SHARE;
  const turn_seconds = expires ? 1 : 600;
  const turn_id = randomUUID();
  const event = { ...ids, ...AMOUNTS, turn_id, turn_seconds, format: 'cash' };
  const turn = engine.startTurn(event, { step: turn_id, isLegal: () => true });
  if (!expires) {
    await sleep(Math.max(0, actsAt - performance.now()));
    turn.act('call');
    return;
  }
  awaited.set(turn, performance.now());
  const { by } = await turn.outcome;
  awaited.delete(turn);
  counts.timeouts++;
  if (by === 'fallback') counts.fallbacks++;
}

async function playRingGame() {
  const table_id = randomUUID();
  const players = Array.from({ length: SEATS }, (_, seat) => seatPlayer(table_id, seat));
  let due = performance.now();
  // The first hand is under way, so that hands end at their usual rate.
  let first = Math.floor(Math.random() * TURNS_PER_HAND);
  while (true) {
    const hand_id = randomUUID();
    for (let number = first; number < TURNS_PER_HAND; number++) {
      const { seat, player_id } = players[number % SEATS];
      due += (0.2 + 1.6 * Math.random()) * turnInterval * 1000;
      await playTurn({ table_id, seat, player_id, hand_id }, due);
    }
    first = 0;
    engine.publish('hand.ended', { table_id, hand_id });
    for (const { seat, player_id, session } of players) {
      if (Math.random() >= LEAVING_SHARE) continue;
      engine.publish('seat.vacated', { table_id, seat, player_id });
      session.close();
      players[seat] = seatPlayer(table_id, seat);
    }
  }
}

function takeStatus() {
  const sorted = ages.splice(0).sort((a, b) => a - b);
  const overdue = Array.from(awaited.values()).filter((startedAt) => performance.now() > startedAt + OVERDUE_MS);
  return { ...counts, overdue: overdue.length, output_age: sorted[Math.floor(sorted.length / 2)] ?? null };
}

for await (const line of createInterface({ input: process.stdin })) {
  while (tables < Number(line)) {
    playRingGame();
    tables++;
    await sleep(10);
  }
  console.log(JSON.stringify(takeStatus()));
}
