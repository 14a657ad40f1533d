// tests/system/clients/test_examples.py runs this against a worker and the bundled broker users.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import net from 'node:net';
import { afterEach, beforeEach, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import amqp from 'amqplib';
import { Engine, Gateway, queueName, slotOf, tokenOf } from 'seatwarden-client';
import { WebSocket, WebSocketServer } from 'ws';

const { ENGINE_URL, GATEWAY_URL, OPERATOR_URL, VECTORS } = process.env;
const UNREACHABLE = 'amqp://127.0.0.1:1';
let table_id, cleanups, operator, published, keys, logged;

beforeEach(async () => {
  [table_id, published, keys, logged] = [`Стол.${randomUUID()}`, [], [], []];
  const connection = await amqp.connect(OPERATOR_URL);
  cleanups = [() => connection.close()];
  operator = await connection.createChannel();
  const { queue } = await operator.assertQueue(`seatwarden.${randomUUID()}`, { exclusive: true });
  for (const key of ['all', '*.engine', '*.gateway']) {
    await operator.bindQueue(queue, 'seatwarden.events', key);
  }
  await operator.consume(queue, ({ content, fields }) => {
    keys.push(fields.routingKey);
    published.push(...[JSON.parse(content)].flat());
  });
});

afterEach(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
});

const sent = (type) => published.filter((event) => event.type === `seatwarden.${type}.v1`);
const log = (line) => logged.push(line);

async function until(condition) {
  for (const end = Date.now() + 30_000; !condition(); await sleep(10)) {
    assert.ok(Date.now() < end, `timed out: ${condition}\n${logged.join('\n')}`);
  }
}

async function start(Role, options) {
  const client = await new Role({ logger: { warn: log, error: log }, ...options }).start();
  cleanups.push(() => client.close());
  return client;
}

const startEngine = (options) =>
  start(Engine, { url: ENGINE_URL, source: '/engines/1', onDecision() {}, ...options });
const startGateway = (options) =>
  start(Gateway, { url: GATEWAY_URL, source: '/gateways/1', ...options });

const turn = (fields) => ({
  table_id, seat: 0, hand_id: 'h1', turn_id: 't1', player_id: 'p1', format: 'cash',
  turn_seconds: 1, to_call: '0.10', contributed: '0', pots: ['0.15'], big_blind: '0.10', ...fields,
});

/** Start a TCP proxy to the broker. */
async function startProxy(target) {
  const url = new URL(target);
  const { port, hostname } = url;
  const sockets = [];
  const server = net.createServer((client) => {
    if (proxy.isDown) return client.destroy();
    const broker = net.connect(port, hostname);
    for (const socket of [client, broker]) sockets.push(socket.on('error', () => {}));
    return client.pipe(broker).pipe(client);
  });
  await once(server.listen(0, hostname), 'listening');
  url.port = server.address().port;
  const proxy = {
    url: url.href,
    isDown: false,
    cut: () => sockets.forEach((socket) => socket.destroy()),
    freeze: () => sockets.forEach((socket) => socket.unpipe()),
  };
  cleanups.push(() => server.close(), proxy.cut);
  return proxy;
}

test('routing matches the test vectors', () => {
  for (const [text, ...expected] of JSON.parse(readFileSync(VECTORS))) {
    assert.deepEqual([slotOf(text), tokenOf(text), queueName('engine', text)], expected);
  }
});

test('an engine that claims a table receives and applies its decision', async () => {
  const [misrouted, decisions, states] = [[], [], []];
  const first = await startEngine({ onDecision: (decision) => misrouted.push(decision) });
  const onDecision = (decision) => decisions.push(decision);
  const second = await startEngine({ source: '/engines/é.2', onDecision });
  const gateway = await startGateway({ onEvent: (_, data) => states.push(data.to) });
  first.publish('table.paused', { table_id });
  await first.publish('turn.started', turn());
  assert.equal((await second.claim(table_id)).seats[0].engine, second.source);
  assert.equal((await gateway.query(table_id)).paused, true);

  second.publish('table.resumed', { table_id });
  await until(() => decisions.length && states.includes('auto_action'));
  assert.equal(decisions[0].to_call, '0.10');
  assert.deepEqual((await second.query(table_id)).seats[0].decision.data, decisions[0]);
  second.applied(decisions[0]);
  assert.equal((await second.query(table_id)).seats[0].state, 'idle');
  assert.deepEqual(misrouted, []);
});

test('outputs are handled once and in order, despite duplicates and failures', async () => {
  const proxy = await startProxy(ENGINE_URL);
  const calls = [];
  const onDecision = ({ id }) => {
    if (calls.push(id) > 1) return;
    proxy.cut();
    throw new Error('the database is down');
  };
  const engine = await startEngine({ url: proxy.url, onDecision });
  const deliver = (id) => {
    const event = { id, type: 'seatwarden.decision.made.v1', data: { table_id, id } };
    operator.sendToQueue('engine./engines/1', Buffer.from(JSON.stringify(event)));
  };
  ['a', 'a', 'b'].forEach(deliver);
  await until(() => calls.includes('b'));
  deliver('c');
  await until(() => calls.includes('c'));
  await engine.close();
  assert.deepEqual(calls, ['a', 'a', 'b', 'c']);

  await startEngine({ onDecision }); // It would receive anything left unacknowledged.
  deliver('d');
  await until(() => calls.includes('d'));
  assert.deepEqual(calls.slice(4), ['d']);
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
  assert.deepEqual(keys.slice(0, 3), ['55.engine', '32-63.engine', '46.engine']);
  const oversized = turn({ hand_id: 'h'.repeat(65_536) });
  assert.throws(() => engine.publish('turn.started', oversized), { code: 'invalid' });
});

test('an outage skips heartbeats, but keeps disconnects even with a full buffer', async () => {
  const proxy = await startProxy(GATEWAY_URL);
  const gateway = await startGateway({ url: proxy.url, maxPending: 1, timeScale: 5 });
  proxy.isDown = true;
  proxy.cut();
  const from = Date.now() + 1;
  const session = gateway.session('p1');
  session.join(table_id, 1);
  assert.throws(() => session.join('other', 1), { code: 'buffer-full' });
  session.close();
  await sleep(1000);
  const to = Date.now();
  proxy.isDown = false;

  const heartbeats = () => sent('gateway.heartbeat').map(({ time }) => Date.parse(time));
  await until(() => heartbeats().at(-1) > to);
  await gateway.close();
  await until(() => sent('gateway.reset').length === 2);
  assert.deepEqual(heartbeats().filter((time) => from < time && time < to), []);
  const names = published.map(({ type }) => type.split('.')[2]);
  assert.deepEqual(names.slice(0, 2), ['reset', 'heartbeat']);
  const others = names.filter((name) => name !== 'heartbeat');
  assert.deepEqual(others, ['reset', 'connected', 'disconnected', 'reset']);
});

test('a half-open socket is reported at every table, dated at its last pong', async () => {
  const gateway = await startGateway();
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  await once(server, 'listening');
  const player = new WebSocket(`ws://127.0.0.1:${server.address().port}`);
  cleanups.push(() => server.close(), () => player.terminate());
  const [socket] = await once(server, 'connection');
  const session = gateway.watch(socket, 'p1');
  session.join(table_id, 0);
  session.join('other', 2);

  // The socket survives a stall of the gateway while a pong is waiting.
  await once(player, 'ping');
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3000);
  await once(socket, 'pong');
  const before = Date.now();
  await once(socket, 'pong');
  const after = Date.now();
  player.pause();

  await until(() => sent('player.disconnected').length === 2);
  for (const { time, data } of sent('player.disconnected')) {
    assert.ok(before <= Date.parse(time) && Date.parse(time) <= after);
    assert.equal(data.session_id, session.id);
  }
  assert.equal(socket.readyState, WebSocket.CLOSED);
  await session.join(table_id, 0);
  await until(() => sent('player.disconnected').length === 3);
  assert.equal(sent('player.connected').length, 2);
});

test('inexact amounts throw, and refusals are handled or logged', async () => {
  const codes = [];
  const engine = await startEngine({ onRefusal: ({ code }) => codes.push(code) });
  for (const amount of [0.1, 2 ** 53, NaN, 1n]) {
    const fields = turn({ pots: [amount] });
    assert.throws(() => engine.publish('turn.started', fields), { code: 'invalid' });
  }
  engine.publish('turn.started', turn({ turn_seconds: -1 }));
  (await startGateway()).publish('player.away', { table_id, seat: 1 });
  await until(() => codes.length && logged.some((line) => line.includes('"code":"invalid"')));
  assert.deepEqual(codes, ['invalid']);
  await assert.rejects(engine.query('x'.repeat(65)), { code: 'invalid' });
});

test('start rejects with the cause', async () => {
  for (const [options, expected] of [
    [{ url: ENGINE_URL.replace('@', 'wrong@') }, { code: 'authentication' }],
    [{ url: `${ENGINE_URL}-missing` }, { code: 'permission' }],
    [{ url: GATEWAY_URL }, { code: 'permission' }],
    [{ source: '/new' }, { code: 'permission', message: /topology add-engine \/new/ }],
    [{ url: 'localhost' }, { code: 'invalid' }],
    [{ url: UNREACHABLE, startTimeoutMs: 1000 }, { code: 'timeout' }],
  ]) {
    await assert.rejects(startEngine(options), expected);
  }
  await assert.rejects(startGateway({ userId: 'engine' }), { code: 'permission' });
});

test('a forbidden routing key stops the client', async () => {
  const codes = [];
  const engine = await startEngine({ onError: ({ code }) => codes.push(code) });
  await assert.rejects(engine.publish('gateway.reset', { gateway: 'g' }), { code: 'permission' });
  await until(() => codes.includes('permission'));
  assert.throws(() => engine.publish('table.closed', { table_id }), { code: 'permission' });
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
