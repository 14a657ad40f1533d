// tests/system/clients/test_node.py runs this against a worker and the bundled broker users.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import net from 'node:net';
import { Transform } from 'node:stream';
import { afterEach, beforeEach, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import amqp from 'amqplib';
import { Engine, Gateway } from 'seatwarden-client';
import { Server } from 'socket.io';
import { io } from 'socket.io-client';
import { WebSocket, WebSocketServer } from 'ws';
import { slotOf, tokenOf } from '../src/messages.js';

const { ENGINE_URL, GATEWAY_URL, SERVICE_URL, VECTORS } = process.env;
const UNREACHABLE = 'amqp://127.0.0.1:1';
const OPEN = Buffer.from([0, 10, 0, 40]); // the class and method of connection.open
const HEARTBEAT = Buffer.from([8, 0, 0, 0, 0, 0, 0, 206]);
let table_id, cleanups, operator, published, keys, logged;

beforeEach(async () => {
  [table_id, published, keys, logged] = [`Стол.${randomUUID()}`, [], [], []];
  const connection = await amqp.connect(SERVICE_URL);
  cleanups = [() => connection.close()];
  operator = await connection.createChannel();
  const { queue } = await operator.assertQueue(`seatwarden.${randomUUID()}`, { exclusive: true });
  for (const role of ['engine', 'gateway']) {
    await operator.bindQueue(queue, `seatwarden.events.${role}`, '*');
  }
  await operator.consume(queue, ({ content, fields }) => {
    if (!content.length || JSON.parse(content).subject === 'probe') return;
    keys.push(fields.routingKey);
    published.push(...[JSON.parse(content)].flat());
  });
});

afterEach(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
});

const sent = (type) => published.filter((event) => event.type === `seatwarden.${type}.v1`);
const log = (line) => logged.push(line);
const stall = (milliseconds) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, milliseconds);

async function until(condition) {
  for (const end = Date.now() + 30_000; !condition(); await sleep(10)) {
    assert.ok(Date.now() < end, `timed out: ${condition}\n${logged.join('\n')}`);
  }
}

/** Start a client. `slowdown` stretches a gateway's times, which no option can, so that a busy machine causes no gap. */
async function start(Role, { url, slowdown = 1, ...options }) {
  const client = new Role(url, { logger: { warn: log, error: log }, ...options });
  client._options.timeScale /= slowdown;
  await client.start();
  cleanups.push(() => client.close());
  return client;
}

const startEngine = (options) => start(Engine, { url: ENGINE_URL, ...options });
const startGateway = (options) => start(Gateway, { url: GATEWAY_URL, ...options });

/** Open a session whose every ping is answered. */
function watch(gateway, playerId) {
  const session = gateway.watch(playerId, () => session.pong());
  return session;
}

/** Return a turn whose player counts as connected until a gateway reports otherwise. */
const turn = (fields) => ({
  table_id, seat: 0, hand_id: 'h1', turn_id: 't1', player_id: 'p1', format: 'cash', connected: true,
  turn_seconds: 1, to_call: '0.10', contributed: '0', pots: ['0.15'], big_blind: '0.10', ...fields,
});

/** Return a discard in a game that no bundled policy covers. */
const uncoveredTurn = (fields) => ({
  table_id, seat: 0, hand_id: 'h1', player_id: 'p1', format: 'cash', turn_seconds: 1,
  kind: 'discard', variant: 'Irish', cards: ['As', 'Kd'], ...fields,
});

/** Start a TCP proxy to the broker or another server. */
async function startProxy(target) {
  const url = new URL(target);
  const { port, hostname } = url;
  const sockets = [];
  let isHeld = false;
  const hold = (value) => {
    isHeld = value;
    for (const socket of sockets) socket[isHeld ? 'cork' : 'uncork']();
  };
  const server = net.createServer((client) => {
    if (proxy.isDown) return client.destroy();
    const broker = net.connect(port, hostname);
    const edit = (data) => Buffer.from(data.toString('latin1').replace(...proxy.edit), 'latin1');
    if (isHeld) broker.cork();
    // A broker that is slow to open the virtual host sends a heartbeat first.
    if (proxy.isSlow) client.on('data', (data) => data.includes(OPEN) && client.write(HEARTBEAT));
    for (const socket of [client, broker]) sockets.push(socket.on('error', () => {}));
    const editor = new Transform({ transform: (data, _, done) => done(null, edit(data)) });
    return client.pipe(editor).pipe(broker).pipe(client);
  });
  await once(server.listen(0, hostname), 'listening');
  url.port = server.address().port;
  const proxy = {
    url: url.href,
    isDown: false,
    isSlow: false,
    edit: ['', ''], // Replaces text that the client sends.
    cut: () => sockets.forEach((socket) => socket.destroy()),
    pause: () => hold(true),
    resume: () => hold(false),
    freeze: () => sockets.forEach((socket) => socket.unpipe()),
  };
  cleanups.push(() => server.close(), proxy.cut);
  return proxy;
}

test('routing matches the test vectors', () => {
  for (const [text, slot, token] of JSON.parse(readFileSync(VECTORS))) {
    assert.deepEqual([slotOf(text), tokenOf(text)], [slot, token]);
  }
});

test('a turn ends once, with the action, the decision or a fallback', async () => {
  const states = [];
  const engine = await startEngine();
  const gateway = await startGateway({ onEvent: (_, data) => states.push(data.to) });
  watch(gateway, 'opponent').join(table_id, 9);
  await gateway.query(table_id);
  const played = engine.startTurn(turn({ turn_seconds: 600 }));
  assert.throws(() => engine.startTurn(played.event), { code: 'invalid' });
  assert.throws(() => engine.publish('turn.started', turn()), { code: 'invalid' });
  assert.deepEqual([played.act('raise', { data: 5 }), played.act('fold')], [true, false]);
  assert.deepEqual(await played.outcome, { by: 'player', action: 'raise', data: 5 });

  const { by, decision } = await engine.startTurn(turn({ turn_id: 't2', connected: false })).outcome;
  assert.deepEqual([by, decision.to_call, engine.isAnswering], ['decision', '0.10', true]);
  const tournament = await engine.startTurn(turn({ turn_id: 'mtt', format: 'tournament' })).outcome;
  assert.equal(tournament.decision.policy.name, 'timer-only');
  const uncovered = engine.startTurn(uncoveredTurn({ turn_id: 't3' }));
  assert.deepEqual(await uncovered.outcome, { by: 'fallback', action: 'discard', card: 'Kd', reason: 'uncovered' });
  assert.equal((await engine.query(table_id)).seats[0].state, 'idle');
  await until(() => sent('turn.acted').length === 4 && states.includes('auto_action'));
  assert.deepEqual(sent('turn.acted').map(({ data }) => data.by), ['player', 'decision', 'decision', 'fallback']);
  assert.ok(sent('turn.started').every(({ data }) => data.batch_decision));
});

test('the start of a turn has its step, if it has one', async () => {
  const engine = await startEngine();
  engine.startTurn(turn({ seat: 1, turn_id: 't1', turn_seconds: 600 }), { step: 'h1.0', isLegal: () => true });
  engine.startTurn(turn({ seat: 2, turn_id: 't2', turn_seconds: 600 }));
  await until(() => sent('turn.started').length === 2);
  assert.deepEqual(sent('turn.started').map(({ data }) => data.step), ['h1.0', undefined]);
});

test('a player without a session counts as connected only on request', async () => {
  const engine = await startEngine();
  [undefined, null, false, true].forEach((connected, seat) =>
    engine.startTurn(turn({ seat, turn_id: `t${seat}`, turn_seconds: 600, connected })),
  );
  const { seats } = await engine.query(table_id);
  assert.deepEqual(seats.map(({ connected }) => connected), [false, false, false, true]);
});

test('processes with one name get their own sources and decisions', async () => {
  const engines = await Promise.all([startEngine({ name: 'eu.1' }), startEngine({ name: 'eu.1' }), startEngine()]);
  assert.equal(new Set(engines.map(({ source }) => source)).size, 3);
  assert.match(engines[0].source, /^\/engines\/eu\.1@[0-9a-f]{12}$/);
  const received = [];
  const long = await startEngine({ name: '.'.repeat(64), onEvent: (type, { seat }) => received.push([type, seat]) });
  const turns = [long, ...engines].map((engine, seat) =>
    engine.startTurn(turn({ seat, turn_id: `t${seat}`, connected: false })),
  );
  for (const { outcome } of turns) assert.equal((await outcome).by, 'decision');
  await until(() => received.some(([type]) => type === 'decision.made'));
  assert.ok(received.every(([, seat]) => seat === 0));
});

test('openTable cancels the turns of other processes, and a turn starts again in full', async () => {
  const decisions = [];
  // In shadow mode, an engine leaves decisions unapplied as if it had crashed.
  const onEvent = (type) => type === 'decision.made' && decisions.push(type);
  const first = await startEngine({ shadow: true, onEvent });
  [0.1, 600].forEach((turn_seconds, seat) =>
    first.startTurn(turn({ seat, turn_id: `t${seat}`, turn_seconds, connected: false })),
  );
  await until(() => decisions.length);

  const second = await startEngine();
  const own = second.startTurn(turn({ seat: 2, turn_id: 'own', turn_seconds: 600 }));
  await second.openTable(table_id);
  const restarted = second.startTurn(turn({ seat: 1, turn_id: 'again', turn_seconds: 500 }));
  const { seats } = await second.query(table_id);
  assert.deepEqual(seats.map(({ turn_id }) => turn_id), [null, 'again', own.event.turn_id]);
  assert.ok(new Date(seats[1].until) - restarted.deadline > -1000);
  assert.deepEqual([sent('table.paused'), sent('table.resumed')], [[], []]);
});

test('a restarted discard keeps the chosen card', async () => {
  const { hand_id, player_id, format } = turn();
  const discard = { table_id, seat: 0, hand_id, player_id, format, kind: 'discard', variant: 'Crazy Pineapple' };
  Object.assign(discard, { cards: ['As', 'Kd', '2c'], connected: false });
  const first = await startEngine();
  const open = first.startTurn({ ...discard, turn_id: 't1', turn_seconds: 600 });
  assert.throws(() => open.choose('Qh'), { code: 'invalid' });
  open.choose('As');
  await first.query(table_id);
  const second = await startEngine();
  await second.openTable(table_id);
  const { by, card } = await second.startTurn({ ...discard, turn_id: 't2', turn_seconds: 0.1 }).outcome;
  assert.deepEqual([by, card], ['decision', 'As']);
});

test('a planned stop cancels the open turns, and a successor honours the pause', async () => {
  const first = await startEngine();
  const open = first.startTurn(turn({ turn_seconds: 600 }));
  first.publish('table.paused', { table_id });
  await first.close();
  await assert.rejects(open.outcome, { code: 'closed' });
  await assert.rejects(first.startTurn(turn()).outcome, { code: 'closed' });

  const paused = new Set([table_id]);
  const second = await startEngine({ findPaused: () => paused });
  assert.equal((await second.query(table_id)).seats[0].state, 'idle');
  await second.openTable(table_id);
  const uncovered = second.startTurn(uncoveredTurn({ turn_id: 't2', turn_seconds: 0.1 }));
  assert.deepEqual([await Promise.race([uncovered.outcome, sleep(1000, 'open')]), uncovered.deadline], ['open', null]);
  paused.clear();
  await second.refreshPauses();
  assert.equal((await uncovered.outcome).by, 'fallback');
  await until(() => sent('table.resumed').length);
  assert.equal(sent('table.paused').length, 3); // A turn repeats the pause, which a power cut may have undone.
});

test('a backdated pause or resume takes effect in the service too', async () => {
  const engine = await startEngine();
  const time = new Date();
  const open = engine.startTurn(turn({ turn_seconds: 600 }));
  for (const type of ['table.resumed', 'table.paused', 'table.resumed', 'table.paused']) {
    await sleep(500);
    engine.publish(type, { table_id }, type === 'table.paused' ? { time } : {});
    assert.equal((await engine.query(table_id)).paused, type === 'table.paused');
  }
  engine.publish('table.resumed', { table_id }, { time });
  const shown = open.deadline;
  const { paused, seats } = await engine.query(table_id);
  assert.equal(paused, false);
  assert.ok(new Date(seats[0].until) - shown > -250);
});

test('a repeated join keeps its session, and returns to a vacated seat', async () => {
  const engine = await startEngine();
  const gateway = await startGateway({ slowdown: 30, maxPending: 1 });
  await until(() => sent('gateway.heartbeat').length);
  const session = watch(gateway, 'p1');
  session.join(table_id, 0);
  session.join(table_id, 0, { sole: true }); // The buffer is full.
  await until(() => sent('player.connected').some(({ data }) => data.sole));
  await gateway.query(table_id);
  await engine.publish('seat.vacated', { table_id, seat: 0, player_id: 'p1' });
  await engine.query(table_id);
  session.join(table_id, 0);
  await gateway.query(table_id);
  engine.startTurn(turn({ turn_seconds: 600, connected: false }));
  assert.equal((await engine.query(table_id)).seats[0].connected, true);

  session.close('closed');
  assert.equal((await gateway.query(table_id)).seats[0].connected, false);
  await until(() => sent('player.disconnected').length);
  assert.deepEqual(sent('player.disconnected').map(({ data }) => data.reason), ['closed']);
});

test('openTable finishes in the background if the service does not answer', async () => {
  const first = await startEngine();
  first.startTurn(turn({ turn_seconds: 600 }));
  await first.query(table_id);
  const proxy = await startProxy(ENGINE_URL);
  proxy.isDown = true;
  const second = await startEngine({ url: proxy.url });
  await second.openTable(table_id);
  second.startTurn(turn({ seat: 1, turn_id: 't2', turn_seconds: 600 }));
  proxy.isDown = false;
  await until(() => sent('turn.cancelled').length);
  assert.deepEqual((await second.query(table_id)).seats.map(({ turn_id }) => turn_id), [null, 't2']);
});

test('a countdown restarts for a time bank and a grace period, but not for a buffer', async () => {
  const engine = await startEngine();
  const shown = [[], []];
  const turns = [true, false].map((connected, seat) => {
    const fields = { seat, turn_id: `t${seat}`, connected, turn_seconds: 3, time_bank_seconds: 2, contributed: '0.05' };
    return engine.startTurn(turn(fields), { onDeadline: (deadline) => shown[seat].push(deadline) });
  });
  const started = turns[0].deadline - 3000;
  assert.equal((await turns[0].outcome).by, 'decision');
  const seconds = shown.map((dates) => dates.map((date) => Math.round((date - started) / 1000)));
  assert.deepEqual(seconds, [[3, 5], [3, 5, 23]]);
  assert.deepEqual(turns[1].deadline, shown[1][2]);
});

test('a turn carries its traceparent, and survives a failing onDeadline', async () => {
  const traceparent = '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01';
  const engine = await startEngine();
  const onDeadline = () => Promise.reject(new Error('no socket'));
  const { outcome } = engine.startTurn(turn({ connected: false }), { traceparent, onDeadline });
  assert.equal((await outcome).by, 'decision');
  assert.equal(sent('turn.started')[0].traceparent, traceparent);
  assert.ok(logged.some((line) => line.includes('no socket')));
});

for (const [refusal, edit] of Object.entries({
  'its password': [/\0engine\0[^]/, '\0engine\0!'],
  'its virtual host': ['\nseatwarden', '\nseatwardeN'],
  'its queue': ['engine./engines/', 'denied./engines/'],
  'its exchange': [/seatwarden\.events\.engine/g, 'seatwarden.events.denied'],
})) {
  test(`a running client keeps trying when the broker refuses ${refusal}`, async () => {
    const proxy = await startProxy(ENGINE_URL);
    const engine = await startEngine({ url: proxy.url });
    proxy.edit = edit;
    proxy.cut();
    await until(() => logged.some((line) => /ACCESS.REFUSED|virtual host/.test(line)));
    const open = engine.startTurn(turn({ connected: false }));
    proxy.edit = ['', ''];
    assert.equal((await open.outcome).by, 'decision');
  });
}

test('a gateway whose queue is unavailable keeps its publishing connection', async () => {
  const proxy = await startProxy(GATEWAY_URL);
  const seen = [];
  const gateway = await startGateway({ url: proxy.url, slowdown: 10, onEvent: (type) => seen.push(type) });
  const queue = `gateway.${gateway.source}`;
  proxy.edit = ['gateway./gateways/', 'refused./gateways/'];
  const owner = await amqp.connect(GATEWAY_URL);
  cleanups.push(() => owner.close());
  await (await owner.createChannel()).deleteQueue(queue);
  await until(() => logged.some((line) => /ACCESS.REFUSED/.test(line)));
  watch(gateway, 'p1').join(table_id, 1);
  assert.equal((await gateway.query(table_id)).seats.length, 1);
  proxy.edit = ['', ''];
  const output = Buffer.from(JSON.stringify({ id: 'a', type: 'seatwarden.new.v1', data: { table_id } }));
  await until(() => (operator.sendToQueue(queue, output), seen.includes('new')));
  await until(() => sent('gateway.heartbeat').length >= 2);
  assert.equal(sent('gateway.reset').length, 1);
});

test('start does not wait for each silent node', { timeout: 60_000 }, async () => {
  const proxy = await startProxy(GATEWAY_URL);
  proxy.pause();
  const gateway = await startGateway({ url: [UNREACHABLE, proxy.url], timeoutMs: 120_000 });
  watch(gateway, 'p1').join(table_id, 1);
  proxy.resume();
  await until(() => sent('player.connected').length);
});

test('a client that starts without a broker keeps trying', async () => {
  const proxy = await startProxy(ENGINE_URL);
  proxy.isDown = true;
  const engine = await startEngine({ url: proxy.url, allowanceSeconds: 0 });
  assert.equal((await engine.startTurn(turn()).outcome).by, 'fallback');
  assert.equal(engine.isAnswering, false);
  proxy.isDown = false;
  await until(() => engine.isAnswering && sent('turn.acted').length);
});

test('a handler that is stuck does not block other tables', async () => {
  const handled = [];
  const onEvent = async (_, data) => {
    if (data.table_id === table_id) await until(() => handled.length);
    handled.push(data);
  };
  const engine = await startEngine({ onEvent });
  for (const table of [...Array(1001).fill(table_id), 'other']) {
    const event = { id: randomUUID(), type: 'seatwarden.seat.changed.v1', data: { table_id: table } };
    operator.sendToQueue(`engine.${engine.source}`, Buffer.from(JSON.stringify(event)));
  }
  await until(() => handled.length >= 1002);
});

test('an output from another exchange is discarded', async () => {
  const seen = [];
  const engine = await startEngine({ onEvent: (_, { table_id: table }) => seen.push(table) });
  const { exchange } = await operator.assertExchange('seatwarden.forger', 'fanout', { autoDelete: true });
  await operator.bindExchange('seatwarden.decisions', exchange, '');
  for (const from of [exchange, 'seatwarden.decisions']) {
    const event = { id: randomUUID(), type: 'seatwarden.seat.changed.v1', data: { table_id: from } };
    operator.publish(from, `seat.changed.t.1.${tokenOf(engine.source)}`, Buffer.from(JSON.stringify(event)));
  }
  await until(() => seen.includes('seatwarden.decisions'));
  await operator.deleteExchange(exchange);
  assert.ok(!seen.includes(exchange));
});

test('outputs are handled once and in order, despite duplicates and failures', async () => {
  const proxy = await startProxy(ENGINE_URL);
  const calls = [];
  const onEvent = (_, { id }) => {
    if (!id || calls.push(id) > 1) return;
    proxy.cut();
    throw new Error('the database is down');
  };
  const engine = await startEngine({ url: proxy.url, onEvent });
  const decision = (id) => ({ id, type: 'seatwarden.decision.made.v1', data: { table_id, id } });
  const deliver = (body) => operator.sendToQueue(`engine.${engine.source}`, Buffer.from(JSON.stringify(body)));
  [decision('a'), [decision('a'), decision('b')]].forEach(deliver);
  await until(() => calls.includes('b'));
  deliver([decision('c')]);
  await until(() => calls.includes('c'));
  await engine.close();
  assert.deepEqual(calls, ['a', 'b', 'c']);
  assert.ok(logged.some((line) => line.includes('the database is down')));
});

for (const failure of ['cut', 'freeze']) {
  test(`events keep their order when the connection fails: ${failure}`, async () => {
    const proxy = await startProxy(ENGINE_URL);
    const engine = await startEngine({ url: [UNREACHABLE, proxy.url], timeoutMs: 3000 });
    const hands = Array.from({ length: 600 }, (_, index) => `h${index}`);
    const confirms = hands.map((hand_id) => engine.publish('hand.ended', { table_id, hand_id }));
    await confirms[5];
    proxy[failure]();
    await Promise.all(confirms);
    await until(() => published.at(-1)?.data.hand_id === 'h599');
    const distinct = new Map(published.map((event) => [JSON.stringify(event), event.data.hand_id]));
    assert.deepEqual([...distinct.values()], hands);
  });
}

test('waiting events of a slot group form a batch, which a query follows', async () => {
  const engine = await startEngine();
  for (const id of ['t1', 't1', 't5']) engine.publish('table.paused', { table_id: id });
  assert.equal((await engine.query('t5')).paused, true);
  await until(() => sent('table.query').length);
  assert.deepEqual(keys.slice(0, 3), ['55', '32-63', '46']);
  await engine.publish('table.resumed', { table_id: 't1' }); // The guide plays at this table.
  const players = Array(300).fill('p'.repeat(256));
  assert.throws(() => engine.publish('hand.ended', { table_id, hand_id: 'h1', players }), { code: 'invalid' });
});

test('an outage skips heartbeats, but keeps disconnects even with a full buffer', async () => {
  const proxy = await startProxy(GATEWAY_URL);
  const gateway = await startGateway({ url: proxy.url, maxPending: 1, timeScale: 5 });
  await until(() => keys.includes('heartbeat'));
  proxy.isDown = true;
  proxy.cut();
  await until(() => logged.length);
  const from = Date.now() + 1;
  const session = watch(gateway, 'p1');
  session.join(table_id, 1);
  const choice = { table_id, seat: 1, hand_id: 'h1', card: null };
  await assert.rejects(gateway.publish('card.chosen', choice), { code: 'buffer-full' });
  session.join('other', 1);
  session.close();
  await sleep(1000);
  const to = Date.now();
  proxy.isDown = false;

  const heartbeats = () => sent('gateway.heartbeat').map(({ time }) => Date.parse(time));
  await until(() => heartbeats().at(-1) > to);
  await gateway.close();
  await until(() => sent('gateway.reset').length >= 3);
  assert.deepEqual(heartbeats().filter((time) => from < time && time < to), []);
  const names = published.map(({ type }) => type.split('.')[2]);
  assert.deepEqual(names.slice(0, 2), ['reset', 'heartbeat']);
  assert.equal(keys[1], 'all');
  const others = names.filter((name) => name !== 'heartbeat');
  assert.deepEqual(others.slice(0, 4), ['reset', 'connected', 'disconnected', 'reset']);
  assert.equal(sent('player.connected').length, 1);
});

async function awaitHeartbeats(more) {
  const expected = sent('gateway.heartbeat').length + more;
  await until(() => sent('gateway.heartbeat').length >= expected);
}

for (const stalled of ['broker', 'backend']) {
  test(`a heartbeat that a stalled ${stalled} makes late causes no reset`, async () => {
    const proxy = await startProxy(`${GATEWAY_URL}?heartbeat=600`);
    const gateway = await startGateway({ url: proxy.url, timeoutMs: 600_000 });
    watch(gateway, 'p1').join(table_id, 1);
    await awaitHeartbeats(1);
    if (stalled === 'broker') {
      proxy.pause();
      await sleep(3000);
      proxy.resume();
    } else {
      stall(3000);
    }
    await awaitHeartbeats(2);
    assert.equal(sent('gateway.reset').length, 1); // The one at start-up.
    assert.equal(sent('player.connected').length, 1);
  });
}

test('the lag of its own process does not make a client reconnect', async () => {
  const proxy = await startProxy(`${GATEWAY_URL}?heartbeat=600`);
  const gateway = await startGateway({ url: proxy.url, timeoutMs: 4000 });
  await awaitHeartbeats(1);
  const confirmed = gateway.publish('card.chosen', { table_id, seat: 1, hand_id: 'h1', card: null });
  // The message is written, but the proxy forwards it only after the stall.
  await new Promise(setImmediate);
  stall(4500);
  await confirmed;
  await awaitHeartbeats(1);
  assert.deepEqual(logged, []);
  assert.equal(sent('gateway.reset').length, 1);
});

test('a query waits only for the events of its table', async () => {
  const proxy = await startProxy(ENGINE_URL);
  const engine = await startEngine({ url: proxy.url });
  // The tables t1 and t5 share a slot group. With a key that is not bound, t5's event is stuck.
  proxy.edit = [`events.engine\x02${slotOf('t5')}`, 'events.engine\x02x.'];
  const confirmed = engine.publish('table.closed', { table_id: 't5' });
  await until(() => logged.some((line) => line.includes('Unroutable')));
  try {
    assert.equal((await engine.query('t1')).table_id, 't1');
  } finally {
    proxy.edit = ['', ''];
  }
  await confirmed;
});

for (const gap of ['reconnect', 'long silence']) {
  test(`a gateway restates its sessions after a ${gap}`, async ({ mock }) => {
    const proxy = await startProxy(GATEWAY_URL);
    const gateway = await startGateway({ url: proxy.url });
    await until(() => keys.includes('heartbeat'));
    const [present, absent, departed] = ['p0', 'p1', 'p2'].map((id) => watch(gateway, id));
    [present, absent, departed].forEach((session, seat) => session.join(table_id, seat, { sole: true }));
    absent.close();
    departed.leave(table_id);
    await until(() => sent('player.disconnected').length === 2 && keys.at(-1) === 'heartbeat');
    const [[connect], [disconnect]] = [sent('player.connected'), sent('player.disconnected')];
    [published, keys] = [[], []];
    if (gap === 'reconnect') {
      proxy.cut();
    } else {
      const now = performance.now.bind(performance);
      mock.method(performance, 'now', () => now() + 61_000);
    }

    const names = () => published.map(({ type }) => type.split('.')[2]);
    const since = () => names().slice(names().indexOf('reset'));
    await until(() => names().includes('reset') && since().includes('heartbeat'));
    assert.deepEqual(since().slice(0, 4).sort(), ['connected', 'disconnected', 'heartbeat', 'reset']);
    const [[reset], [again], [repeated]] = ['gateway.reset', 'player.connected', 'player.disconnected'].map(sent);
    assert.deepEqual([again.data.player_id, again.data.sole, again.time > reset.time], ['p0', undefined, true]);
    assert.notEqual(again.data.session_id, connect.data.session_id);
    assert.deepEqual([repeated.time, repeated.data], [disconnect.time, disconnect.data]);
    assert.equal(keys[names().indexOf('heartbeat', names().indexOf('reset'))], 'all');
  });
}

/** Each returns the argument for `watch`, and a player who can `pause`, `resume` and `close`. */
const TRANSPORTS = {
  async ws() {
    const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
    await once(server, 'listening');
    const player = new WebSocket(`ws://127.0.0.1:${server.address().port}`);
    cleanups.push(() => server.close(), () => player.terminate());
    const [[socket]] = await Promise.all([once(server, 'connection'), once(player, 'open')]);
    const shutDown = () => (socket.close(1001), once(socket, 'close'));
    return { socket, player, shutDown, ping: () => once(player, 'ping'), pong: () => once(socket, 'pong') };
  },
  'socket.io': () => connectSocketIo({}),
  'socket.io websocket': () => connectSocketIo({ transports: ['websocket'] }),
  'socket.io polling': () => connectSocketIo({ transports: ['polling'] }),
};

/** Connect an unmodified client to a server with the default options. */
async function connectSocketIo(options) {
  const http = createServer();
  const server = new Server(http);
  await once(http.listen(0, '127.0.0.1'), 'listening');
  const proxy = await startProxy(`http://127.0.0.1:${http.address().port}`);
  const client = io(proxy.url, { reconnection: false, ...options });
  cleanups.push(() => void server.close(), () => client.close());
  const [socket] = await once(server, 'connection');
  const player = { pause: proxy.pause, resume: proxy.resume, close: () => client.close() };
  const ping = () => new Promise((resolve) => client.io.once('ping', resolve));
  const shutDown = () => (server.close(), once(socket.conn, 'close'));
  return { socket, client, player, shutDown, ping, pong: () => once(socket.conn, 'heartbeat') };
}

for (const [name, connect] of Object.entries(TRANSPORTS)) {
  test(`a half-open socket is reported at every table, until it answers again: ${name}`, () => halfOpen(connect));
}

async function halfOpen(connect) {
  const gateway = await startGateway();
  await until(() => keys.includes('heartbeat'));
  const { socket, player, ping, pong } = await connect();
  const session = gateway.watch('p1', socket);
  session.join(table_id, 0);
  session.join('other', 2);

  // The socket survives a stall of the gateway while a pong is waiting.
  await ping();
  stall(3000);
  await pong();
  await awaitHeartbeats(1);
  assert.deepEqual(sent('player.disconnected'), []);
  const before = Date.now();
  await pong();
  const after = Date.now();
  player.pause();

  await until(() => sent('player.disconnected').length === 2);
  for (const { time, data } of sent('player.disconnected')) {
    assert.ok(before <= Date.parse(time) && Date.parse(time) <= after);
    assert.equal(data.reason, 'ping-timeout');
  }
  assert.equal(session.isAlive, false);
  player.resume();
  await until(() => sent('player.connected').length === 4);
  player.close();
  await until(() => sent('player.disconnected').length === 4);
  const ids = (type) => sent(type).map(({ data }) => data.session_id).sort();
  assert.deepEqual(ids('player.disconnected'), ids('player.connected'));
  session.join(table_id, 0);
  await until(() => sent('player.disconnected').length === 5);
  const late = gateway.watch('p1', socket);
  await until(() => !late.isAlive);
}

test('a ping that never returns or fails does not stop heartbeats, and the lack of pongs is logged', async () => {
  const gateway = await startGateway({ timeScale: 2 });
  const pings = [() => new Promise(() => {}), () => assert.fail('no socket')];
  pings.forEach((ping, seat) => gateway.watch(`p${seat}`, ping).join(table_id, seat));
  await until(() => new Set(sent('player.disconnected').map(({ subject }) => subject)).size === 2);
  const heartbeats = sent('gateway.heartbeat').length;
  await until(() => sent('gateway.heartbeat').length > heartbeats);
  assert.equal(logged.filter((line) => line.includes('session.pong()')).length, 1);
  assert.ok(logged.some((line) => line.includes('no socket')));
});

test('closing the gateway is reported as a reset, without disconnects', async () => {
  const gateway = await startGateway({ slowdown: 5 });
  const { socket, shutDown } = await TRANSPORTS.ws();
  const sessions = [gateway.watch('p0', socket), watch(gateway, 'p1')];
  sessions.forEach((session, seat) => session.join(table_id, seat));
  await until(() => sent('player.connected').length >= 2);
  published = [];
  const closing = gateway.close();
  sessions[1].leave(table_id);
  await Promise.all([shutDown(), closing]);
  await (await startEngine()).publish('table.closed', { table_id });
  await until(() => sent('table.closed').length);
  assert.deepEqual([sent('gateway.reset').length, sent('player.disconnected')], [1, []]);
});

test('a mass loss is reported at once, and the heartbeats count the players', async () => {
  const gateway = await startGateway();
  await until(() => keys.includes('heartbeat'));
  const sessions = Array.from({ length: 12 }, (_, number) => watch(gateway, `p${number}`));
  sessions.forEach((session, number) => session.join(`${table_id}-${number}`, 0));
  await until(() => sent('player.connected').length === 12);
  published = [];
  for (const session of sessions) session.close();
  await until(() => sent('gateway.reset').length && sent('player.disconnected').length >= 11);
  await sleep(2500);
  // The reset follows the 11th loss, and ends the 12th session.
  assert.deepEqual([sent('player.disconnected').length, sent('player.connected')], [11, []]);
  const latest = () => sent('gateway.heartbeat').at(-1)?.data;
  await until(() => latest()?.players === 0);
  assert.equal(latest().lost, 12);
  watch(gateway, 'p0').join(table_id, 0);
  await until(() => latest().players === 1);
});

test('a socket that survives a mass loss is reported again at its next pong', async () => {
  const gateway = await startGateway();
  await until(() => keys.includes('heartbeat'));
  const sessions = Array.from({ length: 11 }, (_, number) => watch(gateway, `p${number}`));
  sessions.forEach((session, number) => session.join(`${table_id}-${number}`, 0));
  await until(() => sent('player.connected').length === 11);
  published = [];
  for (const session of sessions.slice(1)) session.close();
  await until(() => sent('gateway.reset').length && sent('player.connected').length);
  assert.deepEqual(sent('player.connected').map(({ data }) => data.player_id), ['p0']);
  await awaitHeartbeats(2);
});

/** Seat a player, let `end` close their connection, and return the reason that the gateway reports. */
async function reasonAfter(gateway, transport, end) {
  const connection = await TRANSPORTS[transport]();
  const player_id = randomUUID();
  const session = gateway.watch(player_id, connection.socket);
  session.join(table_id, 0);
  await end({ ...connection, session });
  const find = () => sent('player.disconnected').find(({ data }) => data.player_id === player_id);
  await until(find);
  return find().data.reason;
}

test("the backend's reason server-restart is reported, while the gateway stays open", async () => {
  const gateway = await startGateway({ slowdown: 5 });
  for (const [transport, end] of [
    ['socket.io', ({ session, shutDown }) => (session.close('server-restart'), shutDown())],
    ['socket.io polling', ({ session, shutDown }) => (session.close('server-restart'), shutDown())],
    ['ws', ({ session, shutDown }) => (session.close('server-restart'), shutDown())],
    ['ws', ({ session, socket, shutDown }) => (socket.on('close', () => session.close('server-restart')), shutDown())],
  ]) {
    assert.equal(await reasonAfter(gateway, transport, end), 'server-restart', `${transport}: ${end}`);
  }
});

test('a server-restart that may be an echo of the close frame is not dropped silently', async () => {
  const gateway = await startGateway({ slowdown: 5 });
  const end = ({ socket, session }) => {
    socket.on('close', () => session.close('server-restart'));
    socket.close(1012, 'server-restart');
  };
  assert.equal(await reasonAfter(gateway, 'ws', end), undefined);
  assert.ok(logged.some((line) => line.includes('server-restart')));
});

test('nothing that a player sends is reported as server-restart', async () => {
  const gateway = await startGateway({ slowdown: 5 });
  for (const code of [1000, 1001, 1012]) {
    for (const text of ['server-restart', 'server shutting down']) {
      assert.equal(await reasonAfter(gateway, 'ws', ({ player }) => player.close(code, text)), undefined);
    }
    const passOn = ({ player, socket, session }) => {
      socket.on('close', (_, text) => session.close(String(text)));
      player.close(code, 'server-restart');
    };
    assert.equal(await reasonAfter(gateway, 'ws', passOn), undefined);
    // As a server does when the player opens a second tab.
    assert.equal(await reasonAfter(gateway, 'ws', ({ socket }) => socket.close(code)), undefined);
    const closeFrame = ({ client }) => client.io.engine.transport.ws.close(code, 'server shutting down');
    assert.equal(await reasonAfter(gateway, 'socket.io websocket', closeFrame), undefined);
  }
  for (const transport of ['socket.io websocket', 'socket.io polling']) {
    const provoke = async ({ client, socket }) => {
      await until(() => client.connected);
      const closed = once(socket.conn, 'close');
      client.io.engine.write('0'); // A second CONNECT packet.
      assert.equal((await closed)[0], 'forced close');
    };
    assert.equal(await reasonAfter(gateway, transport, provoke), undefined);
    assert.equal(await reasonAfter(gateway, transport, ({ socket }) => socket.disconnect(true)), undefined);
  }
});

test('mistakes fail at the call, and publish nothing', async () => {
  const [engine, gateway] = [await startEngine(), await startGateway()];
  const [open, session] = [engine.startTurn(turn({ turn_id: 'open', turn_seconds: 600 })), watch(gateway, 'p1')];
  const fields = [
    ...['table_id', 'hand_id', 'turn_id', 'player_id'].map((name) => ({ [name]: 7 })),
    ...[0.1, 2 ** 53, NaN, 1n, 15].map((amount) => ({ pots: [amount] })),
    { seat: '1' }, { turn_seconds: 20_000 }, { timeBankSeconds: 30 }, { contributed: '0.151' }, { stack: '0.0' },
    { hand_id: '\ud800' }, { time_bank_seconds: 30_000 },
  ];
  for (const mistake of [
    ...fields.map((field) => () => engine.startTurn(turn(field))),
    () => engine.startTurn(),
    () => engine.startTurn(turn(), () => {}),
    () => engine.startTurn(turn(), { traceparent: 'abc' }),
    () => engine.openTable(7),
    () => engine.query('x'.repeat(65)),
    () => engine.publish('hand.ended', { table_id, hand_id: 7 }),
    () => engine.publish('table.paused', { table_id }, { time: Date.now() }),
    () => engine.publish('gateway.reset', { gateway: 'g' }),
    () => gateway.publish('table.paused', { table_id }),
    () => open.act({ type: 'call' }),
    () => open.act('fold', { by: 'decision' }),
    () => open.act('raise', 50),
    () => session.join(table_id, 1, true),
    () => open.extend(30_000),
    () => gateway.watch(7, () => {}),
    () => gateway.watch(() => {}, 'p1'),
    ...[undefined, new net.Socket(), new Server(), { ping() {} }].map((socket) => () => gateway.watch('p1', socket)),
    () => session.join(table_id, '1'),
    () => session.join(7, 1),
    () => new Engine({ url: ENGINE_URL }),
    () => new Engine(ENGINE_URL, { source: '/engines/1' }),
    () => new Gateway(GATEWAY_URL, { name: 'a b' }),
  ]) {
    await assert.rejects(async () => mistake(), { code: 'invalid' }, String(mistake));
  }
  assert.equal(open.act('call'), true);
  await until(() => sent('turn.acted').length);
  const types = published.map(({ type }) => type.split('.').slice(1, 3).join('.'));
  assert.deepEqual(types.filter((type) => !type.startsWith('gateway.')), ['turn.started', 'turn.acted']);
});

test('a refusal is handled and logged', async () => {
  const codes = [];
  const engine = await startEngine({ onEvent: (_, { code }) => code && codes.push(code) });
  engine.startTurn(turn({ policy: 'misspelt', stack: null }));
  await until(() => codes.length);
  assert.ok(logged.some((line) => line.includes(`"code":"${codes[0]}"`)));
});

test('a slow broker is not taken for a refused virtual host', async () => {
  const proxy = await startProxy(ENGINE_URL);
  proxy.isSlow = true;
  const engine = await startEngine({ url: proxy.url });
  await until(() => logged.some((line) => line.includes('Heartbeat')));
  proxy.isSlow = false;
  await until(() => engine.isAnswering);
});

test("the backend's own stall is not logged as the service's failure", async ({ mock }) => {
  const engine = await startEngine();
  await engine.query(table_id);
  const now = performance.now.bind(performance);
  mock.method(performance, 'now', () => now() + 6000);
  await until(() => engine.isAnswering);
  assert.deepEqual(logged, []);
});

test('start rejects with the cause', async () => {
  for (const [options, expected] of [
    [{ url: ENGINE_URL.replace('@', 'wrong@') }, { code: 'authentication' }],
    [{ url: GATEWAY_URL }, { code: 'permission' }],
    [{ url: [GATEWAY_URL, ENGINE_URL.replace('@', 'wrong@')] }, { code: 'permission' }],
    [{ url: 'localhost' }, { code: 'invalid' }],
  ]) {
    await assert.rejects(startEngine(options), expected);
  }
  await assert.rejects(startGateway({ userId: 'engine' }), { code: 'permission' });
});

test('start retries a refused virtual host, which may be stopped or at its connection limit', async () => {
  await startEngine({ url: `${ENGINE_URL}-missing` });
  await until(() => logged.some((line) => line.includes('virtual host')));
});

test('a turn before any answer warns once of its fallback', async () => {
  for (const shadow of [false, true]) {
    const engine = await startEngine({ url: UNREACHABLE, shadow, timeoutMs: 100 });
    cleanups.pop();
    for (const seat of [0, 1]) engine.startTurn(turn({ seat, turn_id: `t${seat}`, time_bank_seconds: 5 }));
    await assert.rejects(engine.close(), { code: 'timeout' });
  }
  const warnings = logged.filter((line) => line.includes('allowanceSeconds'));
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], / 306 /);
});

test('a turn gives the time bank that it used', async () => {
  const engine = await startEngine();
  await engine.query(table_id);
  assert.equal(await engine.startTurn(turn({ time_bank_seconds: 1 })).timeBankUsedMs, 1000);
  assert.ok(!logged.some((line) => line.includes('allowanceSeconds')));
});

test('a client that is closed before or while it starts does not start', async () => {
  const [before, during] = [new Gateway(GATEWAY_URL), new Gateway(GATEWAY_URL)];
  await before.close();
  await Promise.all([before, during].map((it) => assert.rejects(it.start(), { code: 'closed' })).concat(during.close()));
});

test('start tries the other nodes when one refuses the password', async () => {
  const refusing = ENGINE_URL.replace('@', 'wrong@');
  await startEngine({ url: [refusing, UNREACHABLE] });
  const engine = await startEngine({ url: [refusing, ENGINE_URL] });
  await until(() => engine.isAnswering);
});

test('query and close time out without a broker', async () => {
  const proxy = await startProxy(ENGINE_URL);
  const engine = await startEngine({ url: proxy.url, timeoutMs: 2000 });
  cleanups.pop();
  proxy.isDown = true;
  proxy.cut();
  await Promise.all([
    assert.rejects(engine.query('other'), { code: 'timeout' }),
    assert.rejects(engine.publish('table.closed', { table_id }), { code: 'closed' }),
    assert.rejects(engine.close(), { code: 'timeout' }),
  ]);
});
