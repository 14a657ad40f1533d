// Opening, pausing and releasing tables, with a stand-in for the connection to the broker.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Engine } from 'seatwarden-client';
import { deferred } from '../src/errors.js';

const TURN = {
  kind: 'draw', table_id: 't1', seat: 1, hand_id: 'h1', turn_id: 'u1', player_id: 'p1', format: 'cash',
  turn_seconds: 600,
};
const NEW = { isNew: true };
const settle = () => new Promise(setImmediate);

/** Start an engine whose messages are listed in `sent`, and are confirmed when `link.confirm()` resolves. */
async function start(t, options) {
  const logged = [];
  const sent = [];
  const log = (line) => logged.push(line);
  const logger = { warn: log, error: log };
  const engine = await new Engine('amqp://127.0.0.1:1', { timeoutMs: 100, logger, ...options }).start();
  const link = {
    confirm() {},
    send({ body }) {
      sent.push(...[JSON.parse(body)].flat().map(({ type, subject }) => `${subject} ${type.split('.')[2]}`));
      return link.confirm();
    },
  };
  engine._connected = async () => link;
  t.after(async () => {
    await engine.close();
    delete engine._connected;
  });
  return { engine, link, sent, logged };
}

/** Return a `findPaused` whose calls end when the test resolves their entry in `reads`. */
function manualReads(reads) {
  return () => {
    reads.push(deferred());
    return reads.at(-1).promise;
  };
}

test('mistakes and failed reads change nothing', async (t) => {
  let read = () => ['t1'];
  const { engine, sent, logged } = await start(t, { findPaused: () => read() });
  await engine.openTable('t1', NEW);
  for (const result of [undefined, null, true, 't1', [1], [{ id: 't1' }], new Map(), { rows: [] }, Buffer.from('')]) {
    read = () => result;
    await assert.rejects(engine.refreshPauses(), { code: 'invalid' });
    await assert.rejects(engine.openTable('t2'), { code: 'invalid' });
  }
  read = () => Promise.reject(new RangeError());
  await assert.rejects(engine.refreshPauses(), RangeError);
  await assert.rejects(engine.openTable('t2'), RangeError);
  await assert.rejects(engine.refreshPauses('t1'), { code: 'invalid' });
  await engine.refreshPauses(['t2']); // It is not open, so nothing is read.

  assert.throws(() => engine.startTurn({ ...TURN, table_id: 't2' }), { code: 'closed' });
  assert.match(logged.at(-1), /openTable/);
  for (const type of ['table.paused', 'table.resumed']) {
    assert.throws(() => engine.publish(type, { table_id: 't1' }), { code: 'invalid' });
  }
  await settle();
  assert.deepEqual(sent, ['t1 paused']);
  assert.equal(engine.startTurn(TURN).deadline, null);
});

test('refreshPauses needs findPaused', async (t) => {
  const { engine } = await start(t);
  await assert.rejects(engine.refreshPauses(), { code: 'invalid' });
});

test('a read that hangs delays only its caller, and cannot undo a newer one', async (t) => {
  const reads = [];
  const { engine, sent } = await start(t, { findPaused: manualReads(reads) });
  const opening = engine.openTable('t1', NEW);
  const refreshing = engine.refreshPauses();
  reads[1].resolve(['t1']);
  await refreshing;
  reads[0].resolve([]);
  await opening;
  await settle();
  assert.deepEqual(sent, ['t1 paused']);
});

test('a table that is given up while it opens stays closed', async (t) => {
  const reads = [];
  const { engine, sent } = await start(t, { findPaused: manualReads(reads) });
  const openings = ['t1', 't2', 't3'].map((tableId) => assert.rejects(engine.openTable(tableId), { code: 'closed' }));
  await engine.releaseTable('t1');
  await engine.publish('table.closed', { table_id: 't2' });
  for (const read of reads) read.resolve([]);
  await settle();
  await engine.releaseTable('t3'); // It is waiting for the service.
  await Promise.all(openings);
  assert.deepEqual(sent, ['t2 closed', 't3 resumed']);
});

test('a full buffer drops no pause', async (t) => {
  const { engine, link, sent } = await start(t, { findPaused: (tableIds) => tableIds, maxPending: 1 });
  link.confirm = settle;
  engine.publish('hand.ended', { table_id: 't1', hand_id: 'h1' });
  await engine.openTable('t1', NEW);
  await engine._flush();
  assert.deepEqual(sent, ['t1 ended', 't1 paused']);
});

test('a release withdraws only what could disturb the next engine', async (t) => {
  const { engine, link, sent, logged } = await start(t);
  const confirm = deferred();
  link.confirm = () => confirm.promise;
  const { table_id, seat, hand_id, player_id } = TURN;
  const withdrawn = [
    engine.publish('table.paused', { table_id }), // This one is in flight.
    engine.publish('table.resumed', { table_id }),
  ];
  const kept = [
    engine.publish('table.paused', { table_id: 't5' }), // It shares a slot group with t1.
    engine.publish('hand.ended', { table_id, hand_id: 'h0' }),
  ];
  withdrawn.push(
    engine.publish('seat.vacated', { table_id, seat, player_id }),
    engine.publish('table.closed', { table_id }),
    engine.publish('card.chosen', { table_id, seat, hand_id, card: 'As' }),
  );
  const turn = engine.startTurn(TURN);
  await settle();

  const realSetTimeout = setTimeout;
  const timers = t.mock.method(globalThis, 'setTimeout', (callback, _, ...rest) => realSetTimeout(callback, 1, ...rest));
  const releasing = engine.releaseTable(table_id);
  timers.mock.restore();
  await releasing;
  for (const promise of [turn.outcome, ...withdrawn]) await assert.rejects(promise, { code: 'closed' });
  assert.match(logged.join(), /t1.*1 table\.paused.*1 turn\.started/);

  confirm.resolve();
  await Promise.all([...kept, engine._flush()]);
  assert.deepEqual(sent, ['t1 paused', 't5 paused', 't1 ended', 't1/1 cancelled']);
});

test('a closed or released table leaves nothing in memory', async (t) => {
  const { engine, sent } = await start(t, { findPaused: (tableIds) => tableIds });
  const TABLES = 10_000;
  async function playTables(prefix) {
    for (let number = 0; number < TABLES; number++) {
      const table_id = `${prefix}${number}`.padEnd(64, '桌');
      await engine.openTable(table_id, NEW);
      engine.startTurn({ ...TURN, table_id }, { onDeadline: () => new Promise(() => {}) });
      await engine.publish('card.chosen', { table_id, seat: 1, hand_id: 'h1', card: 'As' });
      await (number % 2 ? engine.releaseTable(table_id) : engine.publish('table.closed', { table_id }));
    }
    sent.length = 0;
    // The test runner forgets a promise only after a collection has freed it.
    for (let pass = 0; pass < 3; pass++) {
      await settle();
      globalThis.gc();
    }
    return process.memoryUsage().heapUsed;
  }

  const before = await playTables('a');
  const bytesPerTable = ((await playTables('b')) - before) / TABLES;
  assert.ok(bytesPerTable < 64, `${bytesPerTable} bytes for each table`); // An id alone has 128.
});

test('a release fails if the engine closes before its events are confirmed', async () => {
  const logger = { warn() {}, error() {} };
  const engine = await new Engine('amqp://127.0.0.1:1', { timeoutMs: 100, logger }).start();
  engine.publish('table.paused', { table_id: 't1' });
  const expected = { code: 'closed', message: /t1.*20 seconds/ };
  const releasing = assert.rejects(engine.releaseTable('t1'), expected);
  await assert.rejects(engine.close(), { code: 'timeout' });
  await releasing;
  await assert.rejects(engine.releaseTable('t1'), expected);
});

test('a release succeeds if its events are confirmed while the engine closes', async (t) => {
  const { engine, link } = await start(t, { timeoutMs: 60_000 });
  const confirm = deferred();
  link.confirm = () => confirm.promise;
  engine.publish('table.paused', { table_id: 't1' });
  const stops = [engine.releaseTable('t1'), engine.close()];
  confirm.resolve();
  await Promise.all(stops);
});
