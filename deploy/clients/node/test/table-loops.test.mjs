// `runTable`, and the stops that wait for a table's loop, with a stand-in for the connection to the broker.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Engine } from 'seatwarden-client';
import { deferred } from '../src/errors.js';

const TURN = { kind: 'draw', seat: 1, hand_id: 'h1', player_id: 'p1', format: 'cash', turn_seconds: 600 };
const NEW = { isNew: true };
const STOPS = {
  close: (engine) => engine.close(),
  releaseTable: (engine) => engine.releaseTable('t1'),
  'table.closed': (engine) => engine.publish('table.closed', { table_id: 't1' }),
};

async function until(condition) {
  for (let attempt = 0; !condition(); attempt++) {
    assert.ok(attempt < 6000, 'timed out');
    await sleep(5);
  }
}

async function start(t, options) {
  const errors = [];
  const warnings = [];
  const logger = { warn: (line) => warnings.push(line), error: (line) => errors.push(line) };
  const engine = await new Engine('amqp://127.0.0.1:1', { logger, ...options }).start();
  engine._connected = async () => ({ send() {} });
  engine._probe = async () => {};
  t.after(async () => {
    await engine.close().catch((error) => assert.ok(t.hasUnsavedAction, error));
    delete engine._connected;
  });
  return { engine, errors, warnings };
}

const startTurn = (engine, table_id) => engine.startTurn({ ...TURN, table_id, turn_id: crypto.randomUUID() });

/** Return a loop that is written the obvious way, with a database that starts unavailable. */
function newGame(engine) {
  const game = { database: deferred(), saved: [], turns: new Map() };
  game.play = async (table_id) => {
    while (true) {
      game.turns.set(table_id, startTurn(engine, table_id));
      const { action } = await game.turns.get(table_id).outcome;
      await game.database.promise;
      game.saved.push(action);
      engine.publish('hand.ended', { table_id, hand_id: 'h1' });
    }
  };
  game.click = async (tableId = 't1') => {
    await until(() => game.turns.has(tableId));
    assert.ok(game.turns.get(tableId).act('call'));
  };
  return game;
}

for (const [name, stop] of Object.entries(STOPS)) {
  test(`${name} waits for a slow save`, async (t) => {
    const { engine, errors } = await start(t);
    const game = newGame(engine);
    engine.runTable('t1', game.play, NEW);
    await game.click();
    const stopped = stop(engine);
    assert.equal(await Promise.race([stopped, sleep(50, 'waiting')]), 'waiting');
    game.database.resolve();
    await stopped;
    assert.deepEqual([game.saved, errors], [['call'], []]);
  });

  test(`an idle loop learns of ${name}`, async (t) => {
    const { engine, errors } = await start(t);
    const running = deferred();
    const waitForPlayers = (_, signal) => {
      running.resolve(signal);
      return sleep(600_000, null, { signal });
    };
    engine.runTable('t1', waitForPlayers, NEW);
    const signal = await running.promise;
    await stop(engine);
    assert.deepEqual([signal.aborted, errors], [true, []]);
  });

  test(`${name} waits for a loop, also from a function that the loop has started`, async (t) => {
    const { engine } = await start(t);
    const saving = deferred();
    const stopping = deferred();
    async function readCommands() {
      await sleep(1);
      stopping.resolve({ stopped: stop(engine) });
    }
    engine.runTable('t1', () => readCommands() && saving.promise, NEW);
    const { stopped } = await stopping.promise;
    assert.equal(await Promise.race([stopped, sleep(50, 'waiting')]), 'waiting');
    saving.resolve();
    await stopped;
  });

  test(`${name} lets a loop start its next turn before it saves`, async (t) => {
    const { engine, errors } = await start(t);
    const running = deferred();
    const saved = [];
    async function play(tableId, signal) {
      running.resolve();
      await once(signal, 'abort');
      const next = startTurn(engine, tableId);
      saved.push(next.act('call'));
      await next.outcome;
    }
    engine.runTable('t1', play, NEW);
    await running.promise;
    await stop(engine);
    assert.deepEqual([saved, errors], [[false], []]);
  });

  test(`a loop may call ${name} and return`, async (t) => {
    const { engine, errors } = await start(t);
    let stopped;
    const run = engine.runTable('t1', () => void (stopped = stop(engine)), NEW);
    await Promise.allSettled([run.wait()]);
    await stopped;
    assert.deepEqual(errors, []);
  });

  test(`a loop that deals again after ${name} lets other tables save`, async (t) => {
    const { engine, warnings } = await start(t);
    const game = newGame(engine);
    async function dealAgain(tableId) {
      for (let deal = 0; !game.saved.length; deal++) {
        assert.ok(deal < 10_000);
        await startTurn(engine, tableId).outcome.catch(() => {});
      }
    }
    const run = engine.runTable('t1', dealAgain, NEW);
    engine.runTable('t2', game.play, NEW);
    await game.click('t2');
    const stopped = stop(engine);
    setTimeout(game.database.resolve, 50);
    await Promise.all([run.wait().catch(() => {}), stopped]);
    assert.equal(warnings.filter((line) => line.includes('table t1 is stopping')).length, 1);
  });
}

for (const [name, reason] of [['close', 'close'], ['releaseTable', 'release']]) {
  test(`the handle rejects if ${name} has stopped the game`, async (t) => {
    const { engine } = await start(t);
    const game = newGame(engine);
    const run = engine.runTable('t1', game.play, NEW);
    await until(() => game.turns.size);
    await STOPS[name](engine);
    await assert.rejects(run.wait(), { code: 'closed', reason });
  });

  test(`the handle of a game that has ended resolves after ${name}`, async (t) => {
    const { engine } = await start(t);
    const finished = engine.runTable('t1', () => {}, NEW);
    await finished.wait();
    const closed = engine.runTable('t2', (_, signal) => once(signal, 'abort'), NEW);
    engine.publish('table.closed', { table_id: 't2' });
    await STOPS[name](engine);
    await Promise.all([finished.wait(), closed.wait()]);
  });
}

for (const [name, stop] of Object.entries(STOPS)) {
  for (const when of ['before', 'during']) {
    test(`${name} rejects if a save has failed ${when} it`, async (t) => {
      const { engine } = await start(t);
      t.hasUnsavedAction = true;
      const game = newGame(engine);
      const run = engine.runTable('t1', game.play, NEW);
      await game.click();
      game.database.reject(new RangeError());
      if (when === 'before') await assert.rejects(run.wait(), RangeError);
      await assert.rejects(stop(engine), { code: 'unsaved', message: /at table t1 .*call.*p1/ });
      await assert.rejects(engine.close(), { code: 'unsaved' });
    });
  }

  test(`${name} succeeds once the failed table has been opened again`, async (t) => {
    const { engine } = await start(t);
    const game = newGame(engine);
    const run = engine.runTable('t1', game.play, NEW);
    await game.click();
    game.database.reject(new RangeError());
    await assert.rejects(run.wait(), RangeError);
    await engine.runTable('t1', () => {}, NEW).wait();
    await stop(engine);
  });
}

const FAILED_SAVES = {
  'its own timeout': () => sleep(600_000, null, { signal: AbortSignal.timeout(1) }),
  'its own abort': () => Promise.reject(AbortSignal.abort().reason),
  'no error': () => Promise.reject(),
};
for (const [name, fail] of Object.entries(FAILED_SAVES)) {
  test(`a save that fails with ${name} during a stop is not paid out`, async (t) => {
    const { engine } = await start(t);
    t.hasUnsavedAction = true;
    const game = newGame(engine);
    const run = engine.runTable('t1', game.play, NEW);
    await game.click();
    const closed = STOPS['table.closed'](engine);
    game.database.resolve(fail());
    await assert.rejects(closed, { code: 'unsaved' });
    await assert.rejects(run.wait(), Error);
  });
}

for (const checksSignal of [false, true]) {
  test(`an idle wait whose AbortError has no cause ${checksSignal ? 'stops after throwIfAborted' : 'fails its loop'}`, async (t) => {
    const { engine } = await start(t);
    t.hasUnsavedAction = !checksSignal;
    const idle = deferred();
    const play = async (tableId, signal) => {
      startTurn(engine, tableId).act('draw');
      idle.resolve();
      try {
        await once(signal, 'abort');
        throw new DOMException('The request has stopped', 'AbortError');
      } catch (error) {
        if (checksSignal) signal.throwIfAborted();
        throw error;
      }
    };
    engine.runTable('t1', play, NEW);
    await idle.promise;
    if (checksSignal) await engine.close();
    else await assert.rejects(engine.close(), { code: 'unsaved' });
  });
}

const RETRIED_CALLS = {
  runTable: (engine) => engine.runTable('t1', () => {}).wait(),
  startTurn: (engine) => startTurn(engine, 't1').outcome,
  openTable: (engine) => engine.openTable('t1'),
  refreshPauses: (engine) => engine.refreshPauses(),
  releaseTable: (engine) => engine.releaseTable('t1'),
};
for (const [name, call] of Object.entries(RETRIED_CALLS)) {
  test(`a program that repeats ${name} after each error lets the engine close`, async (t) => {
    const { engine } = await start(t, { findPaused: () => [] });
    const game = newGame(engine);
    engine.runTable('t2', game.play, NEW);
    await game.click('t2');
    let hasClosed = false;
    engine.close().then(() => (hasClosed = true));
    setTimeout(game.database.resolve, 20);
    for (let attempt = 0; !hasClosed; attempt++) {
      assert.ok(attempt < 2000);
      await assert.rejects(async () => call(engine), { code: 'closed' });
    }
    assert.deepEqual(game.saved, ['call']);
  });
}

test('a program that repeats table.closed after a failed save lets other tables save', async (t) => {
  const { engine } = await start(t);
  t.hasUnsavedAction = true;
  const failing = newGame(engine);
  const other = newGame(engine);
  const run = engine.runTable('t1', failing.play, NEW);
  engine.runTable('t2', other.play, NEW);
  await failing.click('t1');
  await other.click('t2');
  failing.database.reject(new RangeError());
  await assert.rejects(run.wait(), RangeError);
  setTimeout(other.database.resolve, 20);
  for (let attempt = 0; !other.saved.length; attempt++) {
    assert.ok(attempt < 2000);
    await assert.rejects(STOPS['table.closed'](engine), { code: 'unsaved' });
  }
});

test('a repeated attempt to open a table keeps its date', async (t) => {
  const results = [null, null, []];
  const { engine } = await start(t, { findPaused: () => results.shift() });
  const queue = t.mock.method(engine, '_queue');
  const before = Date.now();
  const run = engine.runTable('t1', () => {}, NEW);
  const after = Date.now();
  await run.wait();
  const [, { opened_us }] = queue.mock.calls[0].arguments;
  const date = Math.floor(opened_us / 1000);
  assert.ok(before <= date && date <= after);
});

const STEP = { step: 'h1.0', isLegal: (action, data) => action === 'call' || data.size >= 200 };

test('a click that arrives before its turn counts once, and only at its own step', async (t) => {
  const { engine } = await start(t);
  const play = (fields, options) => engine.startTurn({ ...TURN, table_id: 't1', turn_id: crypto.randomUUID(), ...fields }, options);
  await engine.openTable('t1', NEW);
  await engine.openTable('t2', NEW);
  engine.click('t1', 'p1', 'h0.5', 'call');
  engine.click('t1', 'p1', 'h1.0', 'raise', { data: { size: 1 } });
  assert.equal(engine.click('t1', 'p1', 'h1.0', 'raise', { data: { size: 300 } }), false);
  engine.click('t1', 'p1', 'h1.0', 'call');
  assert.ok(play({ table_id: 't2' }, STEP).cancel());
  assert.ok(play({ player_id: 'p2' }, STEP).cancel());
  assert.deepEqual(await play({}, STEP).outcome, { by: 'player', action: 'raise', data: { size: 300 } });

  const next = play({}, { ...STEP, step: 'h1.1' });
  assert.equal(next.step, 'h1.1');
  assert.deepEqual(['h1.0', 'h1.1', 'h1.1'].map((step) => engine.click('t1', 'p1', step, 'call')), [false, true, false]);
});

test("nothing that a player sends makes a click throw, or count as another card's", async (t) => {
  const { engine, errors } = await start(t);
  const discard = { ...TURN, kind: 'discard', cards: ['As', 'Kd'], table_id: 't1', turn_id: 'u1' };
  assert.throws(() => engine.startTurn(discard, { step: 'h1.0' }), { code: 'invalid' });
  engine.startTurn({ ...TURN, table_id: 't2', turn_id: 'u1' }, { step: 'h1.0', isLegal: async () => false });
  assert.equal(engine.click('t2', 'p1', 'h1.0', 'call'), false);
  const turn = engine.startTurn(discard, STEP);
  for (const junk of [undefined, null, 5, {}, '', 'x'.repeat(5000)]) {
    assert.equal(engine.click(junk, 'p1', 'h1.0', 'call', { card: 'As' }), false);
    assert.equal(engine.click('t1', 'p1', junk, 'call', { card: 'As' }), false);
    assert.equal(engine.click('t1', 'p1', 'h1.0', junk, { card: 'As' }), false);
    assert.equal(engine.click('t1', 'p1', 'h1.0', 'call', { card: junk }), false);
  }
  for (let count = 0; count < 3; count++) assert.equal(engine.click('t1', 'p1', 'h1.0', 'raise', { card: 'As' }), false);
  assert.equal(errors.filter((line) => line.includes('isLegal failed')).length, 2); // Once for each turn.
  assert.ok(engine.click('t1', 'p1', 'h1.0', 'call', { card: 'Kd' }));
  assert.equal((await turn.outcome).card, 'Kd');
});

test("a click with a caller's mistake is refused, but options that a player may have sent never throw", async (t) => {
  const { engine, errors } = await start(t);
  const turn = engine.startTurn({ ...TURN, table_id: 't1', turn_id: 'u1' }, STEP);
  assert.throws(() => engine.click('t1', 7, 'h1.0', 'call'), { code: 'invalid' });
  for (const options of [300, '300', true]) assert.equal(engine.click('t1', 'p1', 'h1.0', 'call', options), false);
  assert.equal(errors.length, 1);
  assert.ok(engine.click('t1', 'p1', 'h1.0', 'call', null));
  assert.deepEqual(await turn.outcome, { by: 'player', action: 'call' });
});

test('a click counts if its options are falsy, as after `size && { data: size }`', async (t) => {
  const { engine, errors } = await start(t);
  for (const options of [undefined, null, false, 0, NaN, '']) {
    const turn = engine.startTurn({ ...TURN, table_id: 't1', turn_id: crypto.randomUUID() }, STEP);
    assert.ok(engine.click('t1', 'p1', 'h1.0', 'call', options));
    assert.deepEqual(await turn.outcome, { by: 'player', action: 'call' });
  }
  assert.deepEqual(errors, []);
});

test('early clicks are forgotten when their player leaves', async (t) => {
  const { engine } = await start(t);
  const play = (player_id) => engine.startTurn({ ...TURN, table_id: 't1', turn_id: player_id, player_id }, STEP);
  await engine.openTable('t1', NEW);
  for (const playerId of ['p1', 'p2']) engine.click('t1', playerId, 'h1.0', 'call');
  engine.publish('seat.vacated', { table_id: 't1', seat: 1, player_id: 'p1' });
  assert.deepEqual([play('p1').cancel(), play('p2').cancel()], [true, false]);
});

test('secondsLeft follows the deadline', async (t) => {
  const { engine } = await start(t);
  const turn = startTurn(engine, 't1');
  assert.ok(turn.secondsLeft > 500 && turn.secondsLeft <= 600);
  engine.publish('table.paused', { table_id: 't1' });
  assert.equal(turn.secondsLeft, null);
  const short = engine.startTurn({ ...TURN, table_id: 't2', turn_id: 'u1', turn_seconds: 0.001 });
  short.cancel();
  await sleep(10);
  assert.equal(short.secondsLeft, 0);
});

test('a close that gives a loop up fails, and so does every other wait', async (t) => {
  const warnings = [];
  const logger = { warn: (line) => warnings.push(line), error() {} };
  const engine = await new Engine('amqp://127.0.0.1:1', { logger }).start();
  engine._connected = async () => ({ send() {} });
  engine._probe = async () => {};
  const game = newGame(engine);
  const run = engine.runTable('t1', game.play, NEW);
  await game.click();
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const waits = [STOPS['table.closed'](engine), run.wait(), engine.close()];
  t.mock.timers.tick(30_000);
  t.mock.timers.reset();
  const message = new RegExp(`turn ${game.turns.get('t1').event.turn_id} at table t1 .*call.*p1`);
  await Promise.all(waits.map((wait) => assert.rejects(wait, { code: 'unsaved', message })));
  const { outcomes } = await engine.close().catch((error) => error);
  assert.deepEqual(outcomes.map(({ outcome }) => outcome.action), ['call']);
  assert.ok(warnings.some((line) => line.includes('drop that await')));
  delete engine._connected;
});

test('a stop beside an accepted action logs it', async (t) => {
  const { engine, warnings } = await start(t);
  const turns = [];
  function discard(table_id) {
    for (const seat of [1, 2]) turns.push(engine.startTurn({ ...TURN, table_id, seat, turn_id: `u${seat}` }));
    return Promise.all(turns.map(({ outcome }) => outcome));
  }
  engine.runTable('t1', discard, NEW);
  await until(() => turns.length);
  turns[0].act('discard');
  await engine.close();
  assert.match(warnings.at(-1), /saved turn u1 at table t1 \(action discard[^)]*\)$/);
});

test("the handle frees the table's id, and rejects with the loop's error", async (t) => {
  const { engine } = await start(t);
  for (let hand = 0; hand < 20; hand++) await engine.runTable('t1', () => sleep(1), NEW).wait();
  const failing = engine.runTable('t1', () => Promise.reject(new RangeError()), NEW);
  await assert.rejects(failing.wait(), RangeError);
});

test('awaiting the handle itself does not wait for the table', async (t) => {
  const { engine } = await start(t);
  const run = await engine.runTable('t1', (_, signal) => once(signal, 'abort'), NEW);
  assert.equal(await Promise.race([run.wait(), sleep(50, 'running')]), 'running');
});

test("a new loop starts only after the closed table's loop", async (t) => {
  const { engine } = await start(t);
  const game = newGame(engine);
  engine.runTable('t1', game.play, NEW);
  assert.throws(() => engine.runTable('t1', game.play), { code: 'invalid' });
  await game.click();
  engine.publish('table.closed', { table_id: 't1' });
  const following = deferred();
  engine.runTable('t1', () => following.resolve(Array.from(game.saved)), NEW);
  await sleep(50);
  game.database.resolve();
  assert.deepEqual(await following.promise, ['call']);
});

test("another table's stop is an error in a loop that is still running", async (t) => {
  const { engine } = await start(t);
  async function play() {
    const turn = startTurn(engine, 't2');
    await Promise.all([turn.outcome, engine.releaseTable('t2')]);
  }
  await assert.rejects(engine.runTable('t1', play, NEW).wait(), { code: 'closed' });
});

test('a save that fails after the next turn has started names its action', async (t) => {
  const { engine } = await start(t);
  t.hasUnsavedAction = true;
  function play(tableId) {
    startTurn(engine, tableId).act('call');
    startTurn(engine, tableId);
    throw new RangeError();
  }
  await assert.rejects(engine.runTable('t1', play, NEW).wait(), RangeError);
  await assert.rejects(engine.close(), { code: 'unsaved', message: /at table t1 .*call/ });
});

test('a failed loop is logged, and only its own table stops', async (t) => {
  const { engine, errors } = await start(t);
  const game = newGame(engine);
  let turn;
  function fail(tableId) {
    turn = startTurn(engine, tableId);
    throw new RangeError('the database is down');
  }
  engine.runTable('t1', game.play, NEW);
  engine.runTable('failing', fail, NEW);
  await until(() => errors.length);
  assert.match(errors[0], /table failing.*the database is down/s);
  assert.equal(turn.act('call'), false);
  game.database.resolve();
  await game.click();
  await until(() => game.saved.length);
});

test('opening is repeated until the database answers', async (t) => {
  const results = [null, null, ['t1']];
  const { engine, errors } = await start(t, { findPaused: () => results.shift() });
  const game = newGame(engine);
  engine.runTable('t1', game.play, NEW);
  await until(() => game.turns.size);
  assert.deepEqual([game.turns.get('t1').deadline, errors.length], [null, 1]);
});

test('close neither waits for a table that is opening nor starts another', async (t) => {
  const { engine, errors } = await start(t, { findPaused: () => deferred().promise });
  const loop = t.mock.fn();
  engine.runTable('t1', loop);
  const closed = engine.close();
  engine.runTable('t2', loop);
  await closed;
  assert.deepEqual([loop.mock.callCount(), errors], [0, []]);
});

test('a card that was selected in advance, but is not in the hand, is logged once', async (t) => {
  const { engine, errors } = await start(t);
  const ids = { table_id: 't1', seat: 1, hand_id: 'h1' };
  const discard = (...cards) => engine.startTurn({ ...TURN, ...ids, kind: 'discard', turn_id: cards.join(), cards });
  engine.publish('card.chosen', { ...ids, card: 'Td' });
  discard('As', 'Td', '2c', '9h').act('discard', { card: 'Td' });
  discard('As', '2c', '9h').cancel();
  assert.deepEqual(errors, []);

  engine.publish('card.chosen', { ...ids, card: 'TD' });
  discard('As', 'Td', '2c');
  assert.equal(errors.length, 1);
  assert.match(errors[0], /"TD".*"Td"/);
});
