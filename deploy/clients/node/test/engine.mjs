// An engine that reads its pauses from files. tests/system/clients/engines.py describes its input and output.
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { Engine } from '../src/index.js';

async function findPaused(tableIds) {
  const paused = new Set();
  for (const tableId of tableIds) {
    const state = readFileSync(tableId, 'utf8');
    if (state === 'paused') paused.add(tableId);
    if (state !== 'slow') continue;
    console.log(tableId, 'reading');
    while (readFileSync(tableId, 'utf8') === 'slow') await sleep(20);
    await sleep(1000); // Gives the newer change time to overtake this read.
  }
  return paused;
}

const [url, allowance] = process.argv.slice(2);
const engine = await new Engine(url, { findPaused, allowanceSeconds: Number(allowance) }).start();

async function playTurn(table_id, turn_seconds) {
  const turn = engine.startTurn({
    table_id, seat: 1, hand_id: 'h1', turn_id: randomUUID(), player_id: 'p1', turn_seconds,
    format: 'cash', connected: true, to_call: 100, contributed: 50, pots: [150], big_blind: 100,
  });
  console.log(table_id, turn.deadline ? 'counting' : 'waiting');
  return (await turn.outcome).by;
}

const commands = {
  open: (tableId) => engine.openTable(tableId),
  new: (tableId) => engine.openTable(tableId, { isNew: true }),
  refresh: (tableId) => engine.refreshPauses([tableId]),
  release: (tableId) => engine.releaseTable(tableId),
  turn: (tableId) => playTurn(tableId, 0.5),
  long: (tableId) => playTurn(tableId, 600),
  async query(tableId) {
    const { paused } = await engine.query(tableId, { timeoutMs: 100_000 });
    return paused ? 'paused' : 'running';
  },
  async owner(tableId) {
    const { seats } = await engine.query(tableId, { timeoutMs: 100_000 });
    return seats.some((seat) => seat.turn_id && seat.engine === engine.source) ? 'own' : 'lost';
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const [command, tableId] = line.split(' ');
  commands[command](tableId).then(
    (result) => console.log(tableId, result ?? 'done'),
    (error) => console.log(tableId, error.code),
  );
}
