// Plays on the guide's server with socket.io clients. tests/system/clients/test_node.py runs this.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { on, once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import http from 'node:http';
import net from 'node:net';
import { after, describe, test } from 'node:test';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { io } from 'socket.io-client';
import { WebSocket } from 'ws';
import { openApp } from './app.mjs';

const { BACKEND_URL, PROJECT, PORTS } = process.env;
const [TURN, BUFFER, GRACE] = [6, 3, 15];
const WEBSOCKET_PING = Buffer.from([0x81, 1, 0x32]); // Engine.IO's, as a text frame.

async function startServer(port) {
  const stdio = ['ignore', 'pipe', 'inherit'];
  const server = spawn('node', ['server.mjs', BACKEND_URL, port], { cwd: PROJECT, stdio });
  await once(server.stdout, 'data');
  return { port, server };
}

// All start before any turn. On a slow machine, their start-up stalls a server that is already
// playing, which counts as the operator's failure and moves its deadlines.
const unused = await Promise.all(PORTS.split(',').map(startServer));

// Each test ends by stopping servers that have players. Without a player who stays, that would begin
// a hold, which can give the next test's turn more time.
const lobby = unused.pop();
const bystander = io(`http://127.0.0.1:${lobby.port}`, { auth: { table: 'lobby', seat: 0 } });
await once(bystander, 'countdown');
after(() => {
  bystander.close();
  lobby.server.kill();
});

function serve(t) {
  const { port, server } = unused.pop();
  t.after(() => server.kill());
  return { port, server };
}

/** Take a seat. `next` returns the next message of a type, with the time when it arrived. */
function sit(t, port, table, seat) {
  const socket = io(`http://127.0.0.1:${port}`, { auth: { table, seat }, forceNew: true, reconnection: false });
  t.after(() => socket.close());
  const countdowns = [];
  socket.on('countdown', (it) => countdowns.push({ ...it, ends: Date.now() / 1000 + it.seconds }));
  const streams = Object.fromEntries(['countdown', 'action'].map((type) => [type, on(socket, type)]));
  const next = async (type) => ({ ...(await streams[type].next()).value[0], at: Date.now() / 1000 });
  return { socket, countdowns, next };
}

/** Start a proxy whose `silence` makes its open connections drop all traffic, without closing. */
async function startProxy(t, port) {
  const sockets = [];
  const proxy = net.createServer((player) => {
    const server = net.connect(port, '127.0.0.1');
    for (const socket of [player, server]) sockets.push(socket.on('error', () => {}));
    player.pipe(server).pipe(player);
    server.on('data', (data) => data.includes(WEBSOCKET_PING) && proxy.emit('upgraded'));
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  t.after(() => {
    proxy.close();
    for (const socket of sockets) socket.destroy();
  });
  const silence = () => sockets.forEach((socket) => socket.unpipe());
  return { proxy, silence };
}

/** Return a function that makes long-polling requests as a proxy does, all on one connection. */
function shareConnection(t, port) {
  const agent = new http.Agent({ keepAlive: true, maxSockets: 1 });
  t.after(() => agent.destroy());
  return async (query = '', body = undefined) => {
    const url = `http://127.0.0.1:${port}/socket.io/?EIO=4&transport=polling${query}`;
    const options = { agent, method: body ? 'POST' : 'GET', headers: { cookie: `a=${'x'.repeat(4096)}` } };
    const [response] = await once(http.request(url, options).end(body), 'response');
    const { localPort } = response.socket;
    return { status: response.statusCode, localPort, body: await text(response) };
  };
}

describe('processes that share one URL', { concurrency: true, timeout: 110_000 }, () => {
  test('a connected player sees one countdown for each turn', async (t) => {
    const player = sit(t, serve(t).port, 'connected', 0);
    const { step, at } = await player.next('countdown');
    const outcome = await player.next('action');
    assert.deepEqual([outcome.action, outcome.by], ['fold', 'decision']);
    assert.ok(outcome.at - at < TURN + BUFFER + GRACE);
    assert.equal(player.countdowns.filter((it) => it.step === step).length, 1);
  });

  test("a frozen copy of the guide's player gets the whole grace period", async (t) => {
    const { port } = serve(t);
    const player = spawn('node', ['player.mjs', port], { cwd: PROJECT });
    t.after(() => player.kill('SIGKILL'));
    await once(player.stdout, 'data');
    player.kill('SIGSTOP'); // Its socket stays open.
    const opponent = sit(t, port, 't1', 1);
    const outcome = await opponent.next('action');
    assert.deepEqual([outcome.action, outcome.by], ['fold', 'decision']);
    assert.ok(outcome.at - opponent.countdowns[0].ends > BUFFER + GRACE - 3);
  });

  test("the guide's player replaces a silently dead socket before the turn ends", async (t) => {
    const { proxy, silence } = await startProxy(t, serve(t).port);
    // Another test plays at the guide's table, and this server would cancel its turn.
    const script = readFileSync(`${PROJECT}/player.mjs`, 'utf8').replace("'t1'", "'silent'");
    writeFileSync(`${PROJECT}/silent-player.mjs`, script);
    const player = spawn('node', ['silent-player.mjs', proxy.address().port], { cwd: PROJECT });
    t.after(() => player.kill());
    const nextStep = async () => /step: '(.*)'/.exec(await once(player.stdout, 'data'))?.[1];
    const [interrupted] = await Promise.all([nextStep(), once(proxy, 'upgraded')]);
    assert.ok(interrupted);
    silence();
    await once(proxy, 'connection');
    assert.equal(await nextStep(), interrupted);
  });

  test('a click on a silently dead socket counts in its own turn only', async (t) => {
    const { port } = serve(t);
    const { proxy, silence } = await startProxy(t, port);
    const { socket, act } = await openApp(t, proxy.address().port, 'clicking');
    const [[first]] = await Promise.all([once(socket, 'countdown'), once(proxy, 'upgraded')]);
    const opponent = sit(t, port, 'clicking', 1);
    opponent.socket.on('countdown', ({ step }) => opponent.socket.emit('act', 'clicking', step, 'call'));
    const nextAction = async () => {
      const { seat, action, by } = await opponent.next('action');
      return [seat, action, by];
    };
    silence();
    act('clicking', first.step, 'call');
    assert.deepEqual(await nextAction(), [0, 'call', 'player']);
    assert.deepEqual(await nextAction(), [1, 'call', 'player']);

    socket.io.engine.close();
    await once(socket.io, 'reconnect');
    const [later] = await once(socket, 'countdown');
    act('clicking', later.step, 'fold'); // After the repeated call.
    assert.deepEqual(await nextAction(), [0, 'fold', 'player']);
  });

  test('a table moves to a new process during a deployment, with a full clock', async (t) => {
    const old = serve(t);
    const replacement = serve(t);
    await sit(t, old.port, 'moving', 0).next('countdown');
    await sleep(TURN * 500);
    old.server.kill();
    assert.deepEqual(await once(old.server, 'exit'), [0, null]); // It has closed its clients.
    const player = sit(t, replacement.port, 'moving', 0);
    const { seconds, at } = await player.next('countdown');
    const outcome = await player.next('action');
    assert.deepEqual([Math.round(seconds), outcome.by], [TURN, 'decision']);
    assert.ok(outcome.at - at >= TURN);
  });
});

test('a server whose table is taken exits with a failure', { timeout: 110_000 }, async (t) => {
  const old = serve(t);
  await sit(t, old.port, 'taken', 0).next('countdown');
  sit(t, serve(t).port, 'taken', 0);
  assert.deepEqual(await once(old.server, 'exit'), [1, null]);
});

// This runs alone, because it times its first countdown. On a slow machine, starting the players
// above stalls every process for seconds.
test('a player who comes back in the grace period sees its countdown and can act', { timeout: 110_000 }, async (t) => {
  const { port } = serve(t);
  const first = sit(t, port, 'returning', 0);
  await first.next('countdown');
  first.socket.io.engine.close();
  await sleep((TURN + BUFFER + 1) * 1000);
  const player = sit(t, port, 'returning', 0);
  const { step } = await player.next('countdown');
  const added = player.countdowns[0].ends - first.countdowns[0].ends;
  assert.ok(Math.abs(added - BUFFER - GRACE) < 3, `${added} s were added`);
  player.socket.emit('act', 'returning', step, 'call');
  const { action, by } = await player.next('action');
  assert.deepEqual([action, by], ['call', 'player']);
});

// These run after the turns, which a flood would stall too.
describe('floods and proxies', { concurrency: true, timeout: 110_000 }, () => {
  after(() => unused.forEach(({ server }) => server.kill()));

  test('a player who floods the server with pongs is disconnected', async (t) => {
    const url = `ws://127.0.0.1:${serve(t).port}/socket.io/?EIO=4&transport=websocket`;
    const socket = new WebSocket(url).on('error', () => {});
    await once(socket, 'open');
    // Connect and answer pings, so that socket.io's own timeouts do not end the connection.
    socket.send('40');
    socket.on('message', (data) => String(data) === '2' && socket.send('3'));
    const flood = setInterval(() => Array.from({ length: 500 }, () => socket.pong(Buffer.alloc(100))), 100);
    t.after(() => clearInterval(flood));
    await new Promise((resolve) => socket.on('close', resolve));
  });

  test("players with large cookies can share a proxy's connection", async (t) => {
    const request = shareConnection(t, serve(t).port);
    const responses = await Promise.all(Array.from({ length: 100 }, () => request()));
    assert.ok(responses.every(({ status }) => status === 200));
    assert.equal(new Set(responses.map(({ localPort }) => localPort)).size, 1);
  });

  test("an idle connection is kept for longer than Caddy's two minutes", async (t) => {
    const url = `http://127.0.0.1:${serve(t).port}/socket.io/?EIO=4&transport=polling`;
    const [response] = await once(http.get(url, { headers: { connection: 'keep-alive' } }), 'response');
    await text(response);
    const [, seconds] = /timeout=(\d+)/.exec(response.headers['keep-alive']);
    assert.ok(Number(seconds) > 120);
  });

  test('a flood of pongs by long polling disconnects only that player', async (t) => {
    const request = shareConnection(t, serve(t).port);
    const open = async () => `&sid=${JSON.parse((await request()).body.slice(1)).sid}`;
    const flooder = await open();
    const pongs = Array(2000).fill('3').join('\x1e');
    const responses = await Promise.all(Array.from({ length: 100 }, () => request(flooder, pongs)));
    assert.equal(responses.at(-1).status, 400);
    const other = await request(await open(), '3');
    assert.deepEqual([other.status, other.localPort], [200, responses[0].localPort]);
  });

  test('a flood of pipelined requests ends its connection', async (t) => {
    const tcp = net.connect(serve(t).port, '127.0.0.1').on('error', () => {}).resume();
    const request = 'GET /socket.io/?EIO=4&transport=polling HTTP/1.1\r\nHost: a\r\n\r\n';
    const flood = setInterval(() => tcp.write(request.repeat(10)), 100);
    t.after(() => clearInterval(flood));
    await new Promise((resolve) => tcp.on('close', resolve));
  });

  test('a connection that opens a second session is closed', async (t) => {
    const url = `ws://127.0.0.1:${serve(t).port}/socket.io/?EIO=4&transport=websocket`;
    const socket = new WebSocket(url).on('error', () => {});
    socket.on('message', (data) => String(data) === '2' && socket.send('3'));
    await once(socket, 'open');
    for (const seat of [0, 1]) socket.send(`40${JSON.stringify({ table: 'twice', seat })}`);
    await new Promise((resolve) => socket.on('close', resolve));
  });
});
