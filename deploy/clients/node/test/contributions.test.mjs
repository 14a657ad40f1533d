// tests/system/clients/test_node.py passes the cases of tests/support/contributions.py, which Python runs too.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { Engine } from 'seatwarden-client';

const CASES = JSON.parse(readFileSync(process.env.CASES_FILE));
const TURN = {
  table_id: 'table-7', seat: 1, hand_id: 'hand-9', player_id: 'p1',
  format: 'cash', turn_seconds: 600, to_call: '1', pots: ['1000'], big_blind: '1',
};
const turn = (turn_id, contributed, changes) => ({ ...TURN, turn_id, contributed, ...changes });

/** Return an engine, its warnings about `contributed`, and a function that starts turns and ends them. */
async function startEngine(t) {
  const warnings = [];
  const warn = (message) => {
    if (message.includes('contributed')) warnings.push(message);
  };
  const engine = await new Engine('amqp://127.0.0.1:1', { timeoutMs: 100, logger: { warn, error() {} } }).start();
  t.after(() => engine.close().catch(() => {}));
  const play = (...turns) => {
    for (const fields of turns) assert.ok(engine.startTurn(fields).cancel());
  };
  return { engine, warnings, play };
}

for (const [name, [turns, expected]] of Object.entries(CASES)) {
  test(name, async (t) => {
    const { warnings, play } = await startEngine(t);
    play(...turns);
    assert.equal(warnings.length, expected);
  });
}

test('the warning names the hand and the amounts', async (t) => {
  const { warnings, play } = await startEngine(t);
  play(turn('u1', '10.25'), turn('u2', '9.50'));
  for (const value of ['table-7', 'hand-9', '10.25', '9.50']) assert.ok(warnings[0].includes(value));
});

test('a rejected start is ignored', async (t) => {
  const { engine, warnings, play } = await startEngine(t);
  play(turn('u1', '300'));
  for (const contributed of ['0', '900']) {
    assert.throws(() => engine.startTurn(turn('u2', contributed), { traceparent: 'wrong' }), { code: 'invalid' });
  }
  play(turn('u3', '300'));
  assert.deepEqual(warnings, []);
});

test('a full sample ignores new hands until it is replaced', async (t) => {
  const { warnings, play } = await startEngine(t);
  for (let number = 0; number < 1000; number++) play(turn('u1', '50', { table_id: `t${number}` }));
  play(turn('u1', '300'), turn('u2', '0'));
  assert.deepEqual(warnings, []);

  const later = performance.now() + 601_000;
  const clock = t.mock.method(performance, 'now', () => later);
  play(turn('u3', '300'), turn('u4', '0'));
  clock.mock.restore();
  assert.equal(warnings.length, 1);
});
