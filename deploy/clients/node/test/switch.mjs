// An engine with the guide's pause switch. tests/system/clients/switches.py describes its input and output.
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { Engine } from '../src/index.js';

const guide = readFileSync(new URL('../README.md', import.meta.url), 'utf8');
const [, code] = guide.match(/## A pause switch.*?```js\n(.*?)```/s);
const { PauseSwitch } = await import(`data:text/javascript,${encodeURIComponent(code)}`);

const readStorage = () => readFileSync('switch', 'utf8');

async function findPaused(tableIds) {
  const state = readStorage();
  if (state === 'slow') {
    console.log('reading');
    while (readStorage() === 'slow') await sleep(20);
    await sleep(1000); // Gives the newer change time to overtake this read.
  }
  return new Set(state === 'on' ? tableIds : []);
}

const [url, allowance] = process.argv.slice(2);
const engine = await new Engine(url, { allowanceSeconds: Number(allowance) }).start();
const pauseSwitch = new PauseSwitch(engine, findPaused);

const commands = {
  async recover() {
    await engine.recover('t1');
    await pauseSwitch.publishTable('t1');
  },
  open: () => pauseSwitch.publishTable('t1'),
  change: () => pauseSwitch.publishAll(),
  async turn() {
    const turn = engine.startTurn({
      table_id: 't1', seat: 1, hand_id: 'h1', turn_id: 'u1', player_id: 'p1', turn_seconds: 0.5,
      format: 'cash', connected: true, to_call: 100, contributed: 50, pots: [150], big_blind: 100,
    });
    console.log(turn.deadline ? 'counting' : 'waiting');
    return (await turn.outcome).by;
  },
  async query() {
    const { paused } = await engine.query('t1', { timeoutMs: 60_000 });
    return paused ? 'paused' : 'running';
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  commands[line]().then((result) => console.log(result ?? 'done'));
}
