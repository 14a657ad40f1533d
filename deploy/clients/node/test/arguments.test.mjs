// tests/system/clients/test_node.py passes the cases of tests/support/arguments.py, which the Python client runs too.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { Engine, Gateway } from 'seatwarden-client';

const DISCARD = {
  kind: 'discard', table_id: 't1', seat: 1, hand_id: 'h1', turn_id: 'u1', player_id: 'p1',
  format: 'cash', turn_seconds: 600, cards: ['As', 'Kd'],
};
const toCamelCase = (options) =>
  Object.fromEntries(Object.entries(options).map(([key, it]) => [key.replace(/_(.)/g, (_, c) => c.toUpperCase()), it]));

async function makeCall(engine, gateway, call, values) {
  if (call === 'turn.started') return engine.startTurn(values).cancel();
  if (call.includes('.')) return void engine.publish(call, values);
  const [turn, session] = [engine.startTurn(DISCARD), gateway.watch('p1', () => {})];
  const calls = {
    Engine: ({ url, ...options }) => new Engine(url, toCamelCase(options)),
    Gateway: ({ url, ...options }) => new Gateway(url, toCamelCase(options)),
    start_turn: (options) => engine.startTurn({ ...DISCARD, seat: 2 }, toCamelCase(options)).cancel(),
    act: ({ action, ...options }) => turn.act(action, options),
    extend: ({ seconds }) => turn.extend(seconds),
    choose: ({ card }) => turn.choose(card),
    open_table: ({ table_id, ...options }) => engine.openTable(table_id, toCamelCase(options)),
    release_table: ({ table_id }) => engine.releaseTable(table_id),
    query: ({ table_id }) => engine.query(table_id),
    watch: ({ player_id }) => gateway.watch(player_id, () => {}),
    join: ({ table_id, seat, ...options }) => session.join(table_id, seat, options),
    leave: ({ table_id }) => session.leave(table_id),
    close: ({ reason }) => session.close(reason),
  };
  try {
    return await calls[call](values);
  } finally {
    turn.cancel();
  }
}

test('accepts and refuses the shared cases', async (t) => {
  const options = { timeoutMs: 100, logger: { warn() {}, error() {} } };
  const clients = await Promise.all([Engine, Gateway].map((Role) => new Role('amqp://127.0.0.1:1', options).start()));
  t.after(() => Promise.allSettled(clients.map((client) => client.close())));
  const wrong = [];
  for (const [call, values, isAccepted] of JSON.parse(readFileSync(process.env.CASES_FILE))) {
    const result = await makeCall(...clients, call, values).then(() => 'accepted', (error) => error.code ?? error);
    if (result !== (isAccepted ? 'accepted' : 'invalid')) wrong.push(`${call} ${JSON.stringify(values)}: ${result}`);
  }
  assert.deepEqual(wrong, []);
});

test('refuses a time scale that JSON cannot express', () => {
  for (const timeScale of [NaN, Infinity]) {
    assert.throws(() => new Gateway('amqp://127.0.0.1:1', { timeScale }), { code: 'invalid' });
  }
});

test('a blank field is absent for the fallback too', async (t) => {
  const options = { allowanceSeconds: 0, timeoutMs: 100, logger: { warn() {}, error() {} } };
  const engine = await new Engine('amqp://127.0.0.1:1', options).start();
  t.after(() => engine.close().catch(() => {}));
  const turn = engine.startTurn({ ...DISCARD, turn_seconds: 0.1 });
  engine.publish('card.chosen', { table_id: 't1', seat: 1, hand_id: 'h1', turn_id: '', card: 'As' });
  assert.equal((await turn.outcome).card, 'As');
});
