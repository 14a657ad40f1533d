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
const OPEN = Buffer.from([0, 10, 0, 40]); // the class and method of connection.open
const HEARTBEAT = Buffer.from([8, 0, 0, 0, 0, 0, 0, 206]);
let table_id, cleanups, operator, published, keys, logged;

beforeEach(async () => {
  [table_id, published, keys, logged] = [`Стол.${randomUUID()}`, [], [], []];
  const connection = await amqp.connect(OPERATOR_URL);
  cleanups = [() => connection.close()];
  operator = await connection.createChannel();
  const { queue } = await operator.assertQueue(`seatwarden.${randomUUID()}`, { exclusive: true });
  for (const key of ['all', 'heartbeat', '*.engine', '*.gateway']) {
    await operator.bindQueue(queue, 'seatwarden.events', key);
  }
  await operator.consume(queue, ({ content, fields }) => {
    if (JSON.parse(content).subject === 'probe') return;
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

async function start(Role, options) {
  const client = await new Role({ logger: { warn: log, error: log }, ...options }).start();
  cleanups.push(() => client.close());
  return client;
}

const startEngine = (options) =>
  start(Engine, { url: ENGINE_URL, source: '/engines/1', ...options });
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
    // A broker that is slow to open the virtual host sends a heartbeat first.
    if (proxy.isSlow) client.on('data', (data) => data.includes(OPEN) && client.write(HEARTBEAT));
    for (const socket of [client, broker]) sockets.push(socket.on('error', () => {}));
    return client.pipe(broker).pipe(client);
  });
  await once(server.listen(0, hostname), 'listening');
  url.port = server.address().port;
  const proxy = {
    url: url.href,
    isDown: false,
    isSlow: false,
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

test('a turn ends once, with the action, the decision or a fallback', async () => {
  const states = [];
  const engine = await startEngine();
  const gateway = await startGateway({ onEvent: (_, data) => states.push(data.to) });
  gateway.session('opponent').join(table_id, 9);
  await gateway.query(table_id);
  const played = engine.startTurn(turn({ turn_seconds: 600 }));
  assert.throws(() => engine.startTurn(played.event), { code: 'invalid' });
  assert.throws(() => engine.publish('turn.started', turn()), { code: 'invalid' });
  assert.deepEqual([played.act('raise', { data: 5 }), played.act('fold')], [true, false]);
  assert.deepEqual(await played.outcome, { by: 'player', action: 'raise', data: 5 });

  const { by, decision } = await engine.startTurn(turn({ turn_id: 't2', connected: false })).outcome;
  assert.deepEqual([by, decision.to_call, engine.isAnswering], ['decision', '0.10', true]);
  const uncovered = engine.startTurn(turn({ turn_id: 't3', format: 'tournament' }));
  assert.deepEqual(await uncovered.outcome, { by: 'fallback', action: 'fold', reason: 'uncovered' });
  assert.equal((await engine.query(table_id)).seats[0].state, 'idle');
  await until(() => sent('turn.acted').length === 3 && states.includes('auto_action'));
  assert.deepEqual(sent('turn.acted').map(({ data }) => data.by), ['player', 'decision', 'fallback']);
});

test('a successor applies, restarts, continues or cancels each turn', async () => {
  const decisions = [];
  const onEvent = (type, data) => type === 'decision.made' && decisions.push(data);
  // In shadow mode, an engine leaves decisions unapplied as if it had crashed.
  const first = await startEngine({ shadow: true, onEvent });
  const [early, late, open, closed] = [0.1, 1, 600, 600].map((turn_seconds, seat) =>
    first.startTurn(turn({ seat, turn_id: `t${seat}`, turn_seconds, connected: false })),
  );
  await until(() => decisions.length === 2);
  assert.ok(sent('turn.started').every(({ data }) => data.shadow));
  await first.close();
  await assert.rejects(closed.outcome, { code: 'closed' });

  const second = await startEngine({ source: '/engines/é.2' });
  const downSince = new Date(Date.parse(decisions[1].deadline) - 1);
  const turns = await second.recover(table_id, [early.event, late.event, open.event], { downSince });
  assert.deepEqual((await turns[0].outcome).decision, decisions[0]);
  assert.notEqual((await turns[1].outcome).decision.turn_id, 't1');
  const { paused, seats } = await second.query(table_id);
  assert.deepEqual(seats.map(({ turn_id }) => turn_id), [null, null, 't2', null]);
  assert.deepEqual([paused, seats[2].engine], [false, second.source]);
});

test('processes never share a source', async () => {
  const source = ['/engines/1', '/engines/é.2'];
  const engines = await Promise.all([startEngine({ source }), startEngine({ source })]);
  assert.deepEqual(engines.map((engine) => engine.source).sort(), source);
  await assert.rejects(startEngine({ source, sourceWaitMs: 0 }), { code: 'source-in-use' });
  const successor = startEngine({ source });
  await engines[0].close();
  assert.equal((await successor).source, engines[0].source);
});

test('a consumer that receives nothing, as on a lost node, does not keep its source', async () => {
  const [url, source] = [[ENGINE_URL, ENGINE_URL], '/engines/1'];
  const connection = await amqp.connect(ENGINE_URL);
  cleanups.push(() => connection.close());
  const stuck = await connection.createChannel();
  await stuck.prefetch(1);
  let isFull = false;
  await stuck.consume(queueName('engine', source), () => (isFull = true));
  await operator.publish('seatwarden.decisions', `event.refused.%.%.${source}`, Buffer.from('{}'));
  await until(() => isFull);
  assert.equal((await startEngine({ url, source, sourceWaitMs: 0 })).source, source);
  await assert.rejects(startEngine({ url, source, sourceWaitMs: 0 }), { code: 'source-in-use' });
});

test('a client starts with a warning if the broker refuses to count consumers', async (t) => {
  // RabbitMQ 4.2.6 and 4.3.0 check a passive declaration as they do any other.
  t.mock.method(Object.getPrototypeOf(operator), 'checkQueue', operator.assertQueue);
  const engine = await startEngine();
  await until(() => logged.some((line) => line.includes('Cannot check whether another process')));
  assert.equal((await engine.startTurn(turn()).outcome).by, 'decision');
  await assert.rejects(startEngine({ url: GATEWAY_URL }), { code: 'permission' });
  await assert.rejects(startEngine({ source: '/engines/new' }), { message: /topology add-engine/ });
});

test('a client that starts without a broker keeps trying', async () => {
  const proxy = await startProxy(ENGINE_URL);
  proxy.isDown = true;
  await startEngine();
  const source = ['/engines/1', '/engines/é.2'];
  const engine = await startEngine({ url: proxy.url, source, allowanceSeconds: 0 });
  assert.equal((await engine.startTurn(turn()).outcome).by, 'fallback');
  assert.equal(engine.isAnswering, false);
  proxy.isDown = false;
  await until(() => engine.isAnswering && sent('turn.acted').length);
  assert.equal(sent('turn.acted')[0].source, source[1]);
});

test('a handler that keeps failing does not block other tables', async () => {
  const handled = [];
  const onEvent = (_, data) => (data.table_id === table_id && !handled.length ? data.fail() : handled.push(data));
  await startEngine({ onEvent });
  for (const table of [...Array(1001).fill(table_id), 'other']) {
    const event = { id: randomUUID(), type: 'seatwarden.seat.changed.v1', data: { table_id: table } };
    operator.sendToQueue('engine./engines/1', Buffer.from(JSON.stringify(event)));
  }
  await until(() => handled.length >= 1002);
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

  await startEngine({ onEvent }); // It would receive anything left unacknowledged.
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
  assert.throws(() => engine.startTurn(oversized), { code: 'invalid' });
});

test('an outage skips heartbeats, but keeps disconnects even with a full buffer', async () => {
  const proxy = await startProxy(GATEWAY_URL);
  const gateway = await startGateway({ url: proxy.url, maxPending: 1, timeScale: 5 });
  proxy.isDown = true;
  proxy.cut();
  const from = Date.now() + 1;
  const session = gateway.session('p1');
  session.join(table_id, 1);
  await assert.rejects(gateway.publish('card.chosen', { table_id }), { code: 'buffer-full' });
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

for (const gap of ['reconnect', 'stall']) {
  test(`a gateway restates its sessions after a ${gap}`, async () => {
    const proxy = await startProxy(GATEWAY_URL);
    const gateway = await startGateway({ url: proxy.url });
    const [present, absent, departed] = ['p0', 'p1', 'p2'].map((id) => gateway.session(id));
    [present, absent, departed].forEach((session, seat) => session.join(table_id, seat, { sole: true }));
    absent.close();
    departed.leave(table_id);
    await until(() => sent('player.disconnected').length === 2 && keys.at(-1) === 'heartbeat');
    const [[connect], [disconnect]] = [sent('player.connected'), sent('player.disconnected')];
    [published, keys] = [[], []];
    if (gap === 'stall') stall(3000);
    else proxy.cut();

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

test('a half-open socket is reported at every table, until it answers again', async () => {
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
  stall(3000);
  await once(socket, 'pong');
  await until(() => sent('player.connected').length === 4); // The stall causes a restatement.
  assert.deepEqual(sent('player.disconnected'), []);
  published = published.slice(published.indexOf(sent('player.connected')[2]));
  const before = Date.now();
  await once(socket, 'pong');
  const after = Date.now();
  player.pause();

  await until(() => sent('player.disconnected').length === 2);
  for (const { time, data } of sent('player.disconnected')) {
    assert.ok(before <= Date.parse(time) && Date.parse(time) <= after);
    assert.equal(data.reason, 'ping-timeout');
  }
  assert.deepEqual([socket.readyState, session.isAlive], [WebSocket.OPEN, false]);
  player.resume();
  await until(() => sent('player.connected').length === 4);
  player.close();
  await until(() => sent('player.disconnected').length === 4);
  const ids = (type) => sent(type).map(({ data }) => data.session_id).sort();
  assert.deepEqual(ids('player.disconnected'), ids('player.connected'));
  session.join(table_id, 0);
  await until(() => sent('player.disconnected').length === 5);
});

test('inexact amounts throw, and refusals are handled and logged', async () => {
  const codes = [];
  const engine = await startEngine({ onEvent: (_, { code }) => code && codes.push(code) });
  for (const amount of [0.1, 2 ** 53, NaN, 1n]) {
    const fields = turn({ pots: [amount] });
    assert.throws(() => engine.startTurn(fields), { code: 'invalid' });
  }
  engine.startTurn(turn({ turn_seconds: 601 }));
  (await startGateway()).publish('card.chosen', { table_id, seat: 1 });
  await until(() => codes.length && logged.some((line) => /gateways.*"code":"invalid"/.test(line)));
  assert.deepEqual(codes, ['invalid']);
  await assert.rejects(engine.query('x'.repeat(65)), { code: 'invalid' });
});

test('a slow broker is not taken for a refused virtual host', async () => {
  const proxy = await startProxy(ENGINE_URL);
  proxy.isSlow = true;
  const engine = await startEngine({ url: proxy.url });
  await until(() => logged.some((line) => line.includes('Heartbeat')));
  proxy.isSlow = false;
  await until(() => engine.isAnswering);
});

test('start rejects with the cause', async () => {
  for (const [options, expected] of [
    [{ url: ENGINE_URL.replace('@', 'wrong@') }, { code: 'authentication' }],
    [{ url: `${ENGINE_URL}-missing` }, { code: 'permission' }],
    [{ url: GATEWAY_URL }, { code: 'permission' }],
    [{ source: '/new' }, { code: 'permission', message: /topology add-engine \/new/ }],
    [{ url: 'localhost' }, { code: 'invalid' }],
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
