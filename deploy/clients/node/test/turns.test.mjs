// The client's timeout, in virtual time. tests/system/clients/test_node.py passes the cases.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Tables } from '../src/tables.js';
import { CANCELLED, OpenTurns } from '../src/turns.js';

const STEP_MS = 50;
const IDS = { table_id: 't1', seat: 1, hand_id: 'h1', turn_id: 'u1', player_id: 'p1' };
const allowances = [
  { policy: 'house', seconds: 28, turn_time_factor: 0 },
  { policy: 'double', seconds: 10, turn_time_factor: 2 },
];

const newTurns = (client) => new OpenTurns(client, new Tables(client));

function withDates(data) {
  const times = ['time', 'until', 'act_by', 'deadline'].filter((key) => key in data);
  return { ...data, ...Object.fromEntries(times.map((key) => [key, new Date(data[key] * 1000)])) };
}

function output(type, data = {}) {
  const defaults = { to: 'buffer', action: 'fold', reason: 'format', refused_id: 'start', default_policy: 'house' };
  const { time = new Date(), ...fields } = withDates(data);
  return { type, time, data: { ...IDS, ...defaults, allowances, seats: [], seq: 0, deadline: time, ...fields } };
}

/** Pass a reply to the turns, as the engine does with each one, and return it. */
function reply(turns, seat, table_id = 't1') {
  const state = { ...IDS, state: 'acting', seq: 0, ...withDates(seat), decision: seat.decision && output('decision.made') };
  const table = output('table.state', { table_id, paused: seat.paused, seats: [state] });
  turns.observeOutput(table);
  return table;
}

/** Advance the clock in one step, so that every timer is late. */
function block(mock, seconds) {
  mock.timers.setTime(Date.now() + seconds * 1000);
}

async function stall(mock, { seconds, passes = 1 }) {
  for (let pass = 0; pass < passes; pass++) {
    await new Promise(setImmediate);
    block(mock, seconds);
    mock.timers.tick(0);
  }
}

for (const { name, turn: fields, steps = [], ends, shows, charges, ...options } of JSON.parse(process.env.CASES)) {
  const { learned = true, answering = true, shadow, stalled_before } = options;
  const stalls = steps.filter(([, kind, , data]) => kind === 'stall' || data.after_stall).length;
  test(name, async ({ mock }) => {
    mock.timers.enable({ apis: ['setTimeout', 'Date'] });
    mock.method(performance, 'now', () => Date.now());
    const [reported, shown] = [[], []];
    let seat, ended, charged;
    const client = {
      _options: { shadow, allowanceSeconds: 300 },
      isAnswering: answering,
      _log() {},
      _queue: (_, { by, action, card }) => reported.push([by, action, card].filter(Boolean)),
      async _query(_, timeoutMs) {
        if (!seat) return new Promise((_, reject) => timeoutMs < Infinity && setTimeout(reject, timeoutMs));
        await undefined; // No reply arrives within the call.
        return reply(turns, seat);
      },
    };
    const turns = newTurns(client);
    if (learned) turns.observeOutput(output('table.state'));
    const onDeadline = (date) => shown.push([Date.now() / 1000, date && date / 1000]);
    if (stalled_before) {
      // Another table's turn keeps the sampler running.
      const other = turns.add({ ...IDS, table_id: 'other', turn_seconds: 20 }, { isDropped: true });
      block(mock, stalled_before);
      turns.end(other, CANCELLED);
    }
    const turn = turns.add({ ...IDS, turn_seconds: 20, to_call: 100, ...fields }, { id: 'start' }, onDeadline);
    if (stalled_before) mock.timers.tick(0); // The late sample comes just after the turn's start.
    turn.bankUsedMs.promise.then((usedMs) => (charged = [Date.now() / 1000, usedMs]));
    turn.result.promise.then((outcome) => (ended = { ...outcome, second: Date.now() / 1000 }));

    for (; Date.now() < (ends[0] + 15) * 1000; mock.timers.tick(STEP_MS)) {
      while (steps.length && Math.round(steps[0][0] * 1000) <= Date.now()) {
        const [, kind, type, data] = steps.shift();
        const { time, confirmed, ...published } = withDates(data);
        if (kind === 'state') seat = data;
        if (kind === 'reply') reply(turns, data);
        if (data.after_stall) block(mock, data.after_stall);
        if (kind === 'act') assert.equal(turns.end(turn, { by: 'player', action: type, ...data }), !ended);
        if (kind === 'stall') await stall(mock, data);
        if (kind === 'publish') {
          const confirm = new Promise((resolve) => confirmed && setTimeout(resolve, confirmed * 1000 - Date.now()));
          turns.observeInput(type, { table_id: 't1', ...published }, time, confirm);
        }
        if (kind === 'receive') turns.observeOutput(output(type, data));
      }
      await new Promise(setImmediate);
    }
    const [second, ...expected] = ends;
    assert.deepEqual([ended.by, ended.action, ended.card].filter(Boolean), expected);
    assert.ok(Math.abs(ended.second - second) <= 0.2, `ended at ${ended.second}`);
    if (['decision', 'fallback'].includes(ended.by)) assert.ok(ended.second >= shown.at(-1)[1]);
    const rounded = (calls) => calls.map((call) => call.map((time) => time && Math.round(time * 2)));
    assert.ok(charged);
    if (charges) {
      const [knownAt, usedMs] = charged;
      const [expectedAt, expectedMs] = charges;
      assert.ok(Math.abs(knownAt - expectedAt) < 0.25, `charged at ${knownAt}`);
      assert.ok(Math.max(0, expectedMs - 100 * stalls) <= usedMs && usedMs <= expectedMs, `charged ${usedMs}`);
    }
    if (shows) assert.deepEqual(rounded(shown), rounded(shows));
    assert.deepEqual(reported, ended.by === 'cancelled' ? [] : [expected]);
  });
}

test('a busy service gets few queries until the fallbacks', async ({ mock }) => {
  mock.timers.enable({ apis: ['setTimeout', 'Date'] });
  mock.method(performance, 'now', () => Date.now());
  const asked = [];
  const _query = (_, timeoutMs) => {
    asked.push(Date.now());
    return new Promise((_, reject) => setTimeout(reject, timeoutMs));
  };
  const turns = newTurns({ _log() {}, _queue() {}, _query, _options: { allowanceSeconds: 30 } });
  for (let number = 0; number < 100; number++) {
    turns.add({ ...IDS, table_id: `t${number}`, turn_seconds: 20, to_call: 100 }, { id: 'start' });
  }
  for (; Date.now() < 60_000; mock.timers.tick(STEP_MS)) await new Promise(setImmediate);
  assert.equal(asked.filter((time) => time < 22_000).length, 8);
  assert.equal(asked.filter((time) => time > 50_000).length, 100);
});

test('many lost decisions are recovered promptly', async ({ mock }) => {
  mock.timers.enable({ apis: ['setTimeout', 'Date'] });
  mock.method(performance, 'now', () => Date.now());
  const _query = async ({ table_id }) => {
    await new Promise((resolve) => setTimeout(resolve, 100));
    return reply(turns, { decision: true }, table_id);
  };
  const reported = [];
  const _queue = (_, { by }) => reported.push(by);
  const turns = newTurns({ _log() {}, _queue, _query, _options: { allowanceSeconds: 30 } });
  for (let number = 0; number < 100; number++) {
    turns.add({ ...IDS, table_id: `t${number}`, turn_seconds: 20, to_call: 100 }, { id: 'start' });
  }
  for (; Date.now() < 22_000; mock.timers.tick(STEP_MS)) await new Promise(setImmediate);
  assert.deepEqual(reported, Array(100).fill('decision'));
});

test('stalls are logged at a limited rate', async ({ mock }) => {
  mock.timers.enable({ apis: ['setTimeout', 'Date'] });
  mock.method(performance, 'now', () => Date.now());
  const logged = [];
  const _log = (level, message) => logged.push([level, ...message.match(/[\d.]*\d/g).map(Math.round)]);
  const turns = newTurns({ _log, _queue() {}, _options: { allowanceSeconds: 30 } });
  turns.add({ ...IDS, turn_seconds: 600, to_call: 100 }, { id: 'start' });
  const run = (seconds) => {
    const end = Date.now() + seconds * 1000;
    while (Date.now() < end) mock.timers.tick(STEP_MS);
  };
  // The first is too short to be deducted.
  for (const seconds of [0.3, 2, 1, 3]) {
    await stall(mock, { seconds });
    run(1);
  }
  assert.equal(logged.length, 1);
  run(180);
  assert.deepEqual(logged, [['warn', 1, 2], ['warn', 2, 4]]);
});

/** Start turns in virtual time, and return them with the warnings about `onDeadline`. */
function watchCallbacks(mock, count, onDeadline) {
  mock.timers.enable({ apis: ['setTimeout', 'Date'] });
  mock.method(performance, 'now', () => Date.now());
  const warnings = [];
  const _log = (_, message) => message.startsWith('onDeadline') && warnings.push(message);
  const turns = newTurns({ _log, _queue() {}, _options: { allowanceSeconds: 30 } });
  const events = Array.from({ length: count }, (_, number) => ({ ...IDS, table_id: `t${number}`, turn_seconds: 600 }));
  for (const event of events) turns.add(event, {}, onDeadline);
  const extend = () => events.forEach((event) => turns.observeInput('turn.extended', { ...event, seconds: 5 }));
  return { warnings, extend };
}

async function runFor(mock, seconds) {
  const end = Date.now() + seconds * 1000;
  for (; Date.now() < end; mock.timers.tick(STEP_MS)) await new Promise(setImmediate);
}

test('callbacks that hide a newer deadline get one warning', async ({ mock }) => {
  const waitForAck = () => new Promise(() => {});
  const { warnings, extend } = watchCallbacks(mock, 100, waitForAck);
  await runFor(mock, 10);
  extend();
  await runFor(mock, 1.9);
  assert.equal(warnings.length, 0);
  await runFor(mock, 0.4);
  assert.match(warnings[0], /waitForAck/);
  await runFor(mock, 100);
  assert.equal(warnings.length, 1);
});

test('a stalled process gets no warning about its callback', async ({ mock }) => {
  const calls = [];
  const { warnings, extend } = watchCallbacks(mock, 1, () => new Promise((resolve) => calls.push(resolve)));
  await runFor(mock, 0.1);
  extend();
  await stall(mock, { seconds: 5 });
  await stall(mock, { seconds: 0.4, passes: 10 });
  assert.equal(calls.length, 1);
  calls[0]();
  await runFor(mock, 10);
  assert.equal(calls.length, 2);
  assert.deepEqual(warnings, []);
});

test('choices that no event will clear are forgotten', ({ mock }) => {
  mock.timers.enable({ apis: ['setTimeout', 'Date'] });
  mock.method(performance, 'now', () => Date.now());
  const turns = newTurns({ _log() {}, _queue() {}, _options: { allowanceSeconds: 30, shadow: true } });
  turns.observeInput('table.paused', { table_id: 'paused' });
  for (const table_id of ['t0', 't1', 't2']) {
    mock.timers.tick(3_601_000);
    turns.observeInput('table.closed', { table_id });
    turns.observeInput('card.chosen', { ...IDS, table_id, card: 'As' }, undefined, new Promise(() => {}));
  }
  const countChoices = (table_id) => turns.add({ ...IDS, table_id, turn_seconds: 20 }, {}).table.choices.size;
  assert.deepEqual(['t0', 't1', 't2'].map(countChoices), [0, 1, 1]);
  assert.ok(turns.add({ ...IDS, table_id: 'paused', turn_seconds: 20 }, {}).table.isPaused);
});
