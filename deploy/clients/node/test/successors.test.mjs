// Restarts and second engines, against the real service. tests/system/clients/test_node.py runs this.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Engine } from 'seatwarden-client';
import { deferred } from '../src/errors.js';

const TURN = { kind: 'draw', seat: 1, hand_id: 'h1', player_id: 'p1', format: 'cash', turn_seconds: 600 };

async function until(condition) {
  for (let attempt = 0; !condition(); attempt++) {
    assert.ok(attempt < 6000, 'timed out');
    await sleep(10);
  }
}

/** Start two engines, and name a table for them. */
async function start(t) {
  const logged = [];
  const log = (line) => logged.push(line);
  const create = () => new Engine(process.env.AMQP_URL, { logger: { warn: log, error: log } }).start();
  const [old, next] = await Promise.all([create(), create()]);
  t.after(() => Promise.all([old.close(), next.close()]));
  const table_id = crypto.randomUUID();
  const startTurn = (engine, fields) => engine.startTurn({ ...TURN, table_id, turn_id: crypto.randomUUID(), ...fields });
  return { old, next, table_id, startTurn, logged };
}

for (const isInTurn of [true, false]) {
  test(`the engine that opens a table last keeps it, ${isInTurn ? 'during a turn' : 'between turns'}`, async (t) => {
    const { old, next, table_id, startTurn, logged } = await start(t);
    const started = deferred();
    const run = old.runTable(table_id, async (_, signal) => {
      const turn = startTurn(old);
      if (!isInTurn) turn.act('draw');
      started.resolve(turn);
      await turn.outcome;
      await once(signal, 'abort');
    });
    const oldTurn = await started.promise;
    const serving = assert.rejects(old.runUntil(deferred().promise), { code: 'closed', reason: 'takeover' });
    await next.openTable(table_id);
    const turn = startTurn(next);
    await serving;
    await next.runUntil(sleep(1));
    await assert.rejects(run.wait(), { code: 'closed', reason: 'takeover' });
    await assert.rejects(old.publish('table.closed', { table_id }), { code: 'closed', message: /Another engine/ });
    await old.query(table_id);
    const { seats } = await next.query(table_id);
    assert.equal(seats[0]?.turn_id, turn.event.turn_id);
    assert.deepEqual([oldTurn.act('draw'), startTurn(old).act('draw'), turn.act('draw')], [false, false, true]);
    assert.ok(logged.some((line) => line.includes(`${next.source} has opened table`)));
  });
}

test('the handle of a loop that has returned rejects after a takeover', async (t) => {
  const { old, next, table_id } = await start(t);
  const run = old.runTable(table_id, () => {});
  await run.wait();
  const serving = assert.rejects(old.runUntil(deferred().promise), { reason: 'takeover' });
  await next.openTable(table_id);
  await old.query(table_id);
  await serving;
  await assert.rejects(run.wait(), { reason: 'takeover' });
});

test('runUntil rejects until every taken table is opened again', async (t) => {
  const { old, next, table_id, logged } = await start(t);
  const other = crypto.randomUUID();
  for (const id of [table_id, other]) {
    await old.openTable(id);
    await next.openTable(id);
    await until(() => logged.some((line) => line.includes(`has opened table ${id}`)));
  }
  await old.openTable(table_id);
  await assert.rejects(old.runUntil(sleep(1)), { reason: 'takeover', message: new RegExp(other) });
  old.runTable(other, () => {});
  await old.runUntil(sleep(1));
});

test('closing a taken table rejects even if the engine closes meanwhile', async (t) => {
  const { old, next, table_id } = await start(t);
  await old.openTable(table_id);
  await next.openTable(table_id);
  await assert.rejects(old.runUntil(deferred().promise), { reason: 'takeover' });
  await Promise.all([assert.rejects(old.publish('table.closed', { table_id }), { reason: 'takeover' }), old.close()]);
});

test('a pause survives a restart, unless the table is new', async (t) => {
  const { old, next, table_id, startTurn } = await start(t);
  await old.openTable(table_id);
  old.publish('table.paused', { table_id });
  await old.close();

  await next.openTable(table_id);
  const turn = startTurn(next);
  await until(() => turn.deadline === null);
  assert.ok((await next.query(table_id)).paused);
  await next.openTable(table_id, { isNew: true });
  assert.ok(turn.deadline);
  assert.equal((await next.query(table_id)).paused, false);
});

test("a turn that starts during another process's pause waits for the resume", async (t) => {
  const { old: staff, next, table_id, startTurn } = await start(t);
  await next.openTable(table_id);
  await staff.publish('table.paused', { table_id });
  const turn = startTurn(next, { turn_seconds: 0.1 });
  assert.equal(await Promise.race([turn.outcome, sleep(4000, 'waiting')]), 'waiting');
  staff.publish('table.resumed', { table_id });
  assert.equal((await turn.outcome).by, 'decision');
});

test('a discard that a stop has lost still counts', async (t) => {
  const { old, next, table_id, startTurn } = await start(t);
  const discard = { kind: 'discard', cards: ['As', 'Kd', '2c'] };
  startTurn(old, discard).act('discard', { card: 'As' });
  await old.close();
  await next.openTable(table_id);
  next.publish('card.chosen', { table_id, seat: 1, hand_id: 'h1', card: null });
  const { by, card } = await startTurn(next, { ...discard, turn_seconds: 0.2 }).outcome;
  assert.deepEqual([by, card], ['decision', 'As']);
});
