// The flood limits on servers unlike the guide's, which server.test.mjs floods.
// tests/system/clients/test_node.py runs this.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import http from 'node:http';
import http2 from 'node:http2';
import net from 'node:net';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { Gateway, limitFloods } from 'seatwarden-client';
import { Server } from 'socket.io';
import { io } from 'socket.io-client';
import { WebSocket, WebSocketServer } from 'ws';

const MISSED = 1100;
// Only the limits may close a connection, even on a busy machine.
const OPTIONS = { connectionStateRecovery: {}, pingInterval: 600_000, pingTimeout: 600_000 };

/** Start a server whose limits see no time pass, unless the test adds it to `clock.now`. */
async function serve(t, web = http.createServer()) {
  const clock = { now: performance.now() };
  t.mock.method(performance, 'now', () => clock.now);
  const server = new Server(web, OPTIONS);
  limitFloods(web, server);
  await once(web.listen(0, '127.0.0.1'), 'listening');
  t.after(() => {
    server.close();
    web.closeAllConnections?.();
  });
  return { server, clock, url: `http://127.0.0.1:${web.address().port}` };
}

/** Connect a player, and cut them off once they have what a recovery needs. */
async function connectAndDrop(t, server, url, transports) {
  const player = io(url, { transports, forceNew: true, reconnection: false });
  t.after(() => player.close());
  const [[socket]] = await Promise.all([once(server, 'connection'), once(player, 'connect')]);
  server.emit('update', 'first');
  const [, offset] = await once(player, 'update');
  const dropped = Promise.all([once(socket, 'disconnect'), once(player, 'disconnect')]);
  player.io.engine.close();
  await dropped;
  return { player, auth: { pid: socket.pid, offset } };
}

function sendMany(server) {
  for (let number = 0; number < MISSED; number++) server.emit('update', number);
}

/** Open a long-polling connection, and return a function that reads from it or posts a packet. */
async function openPolling(url) {
  const address = `${url}/socket.io/?EIO=4&transport=polling`;
  const handshake = await fetch(address);
  const { sid } = JSON.parse((await handshake.text()).slice(1));
  return async (body) => {
    const response = await fetch(`${address}&sid=${sid}`, { method: body ? 'POST' : 'GET', body });
    return { status: response.status, packets: (await response.text()).split('\x1e') };
  };
}

test("a proxy's next request can arrive before the last response has closed", async (t) => {
  // As with a streamed file or TLS, the proxy has the whole body before the response is finished.
  let last;
  const web = http.createServer((_, response) => {
    response.writeHead(200, { 'content-length': 4 }).write('file');
    last?.end();
    last = response;
  });
  const { url } = await serve(t, web);
  const agent = new http.Agent({ keepAlive: true, maxSockets: 1 });
  const ports = new Set();
  for (let number = 0; number < 10; number++) {
    const [response] = await once(http.get(url, { agent }), 'response');
    ports.add(response.socket.localPort);
    assert.equal(await text(response), 'file');
  }
  assert.equal(ports.size, 1);
});

test('concurrent requests over HTTP/2 are not pipelining', async (t) => {
  const waiting = [];
  const web = http2.createServer((_, response) => {
    waiting.push(response);
    if (waiting.length === 10) waiting.forEach((each) => each.end('file'));
  });
  const session = http2.connect((await serve(t, web)).url);
  t.after(() => session.destroy());
  const bodies = await Promise.all(Array.from({ length: 10 }, () => text(session.request())));
  assert.deepEqual(bodies, Array(10).fill('file'));
});

test('a pipelined request cannot pass for HTTP/2', async (t) => {
  const web = http.createServer(() => {});
  await serve(t, web);
  const tcp = net.connect(web.address().port, '127.0.0.1').on('error', () => {});
  for (const isCut of [false, false, true]) {
    tcp.write('GET / HTTP/2.0\r\nHost: a\r\nConnection: keep-alive\r\n\r\n');
    const [request] = await once(web, 'request');
    assert.equal(request.socket.destroyed, isCut);
  }
});

for (const transports of [['polling'], ['websocket'], ['polling', 'websocket']]) {
  test(`a player recovers ${MISSED} missed messages over ${transports.join(' and ')}`, async (t) => {
    const { server, url } = await serve(t);
    const { player } = await connectAndDrop(t, server, url, transports);
    sendMany(server);
    let received = 0;
    player.on('update', () => received++);
    await new Promise((resolve, reject) => {
      player.connect().on('connect', resolve).io.on('close', reject);
    });
    assert.deepEqual([player.recovered, received], [true, MISSED]);
  });
}

test('a player can send while a burst waits for them', async (t) => {
  const { server, clock, url } = await serve(t);
  server.of('/chat');
  const request = await openPolling(url);
  await Promise.all([once(server, 'connection'), request('40')]);
  for (const packet of ['3', '40/chat,']) {
    clock.now += 60_000;
    sendMany(server);
    clock.now += 4000;
    await request(packet);
    const { status, packets } = await request();
    assert.equal(status, 200);
    assert.ok(packets.length >= MISSED);
  }
});

// A player can cancel the ping timeout by upgrading just after a ping, so the limit cannot rely on pongs.
test('a player who neither reads nor sends is dropped', async (t) => {
  const { server, clock, url } = await serve(t);
  const request = await openPolling(url);
  const [[socket]] = await Promise.all([once(server, 'connection'), request('40')]);
  sendMany(server);
  clock.now += 6000;
  server.emit('update', 'last');
  assert.equal(socket.connected, false);
});

test('a recovered session counts as a second one', async (t) => {
  const { server, url } = await serve(t);
  const { auth } = await connectAndDrop(t, server, url, ['websocket']);
  const cheat = new WebSocket(`${url.replace('http', 'ws')}/socket.io/?EIO=4&transport=websocket`);
  await once(cheat, 'open');
  cheat.send('40');
  const [first] = await once(server, 'connection');
  cheat.send('41');
  await once(first, 'disconnect');
  cheat.send(`40${JSON.stringify(auth)}`);
  const [second] = await once(server, 'connection');
  assert.deepEqual([second.recovered, second.connected], [true, false]);
});

test('watch drops a ws socket that floods, but not one that resends its actions at many tables', async (t) => {
  const gateway = await new Gateway('amqp://127.0.0.1:1', { logger: { warn() {}, error() {} } }).start();
  gateway._connected = async () => ({ send() {} });
  const queue = t.mock.method(gateway, '_queue');
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  t.after(async () => {
    server.close();
    await gateway.close();
    delete gateway._connected;
  });
  await once(server, 'listening');
  const player = new WebSocket(`ws://127.0.0.1:${server.address().port}`).on('error', () => {});
  const [[socket]] = await Promise.all([once(server, 'connection'), once(player, 'open')]);
  gateway.watch('p1', socket).join('t1', 1);

  for (let click = 0; click < 50; click++) player.send('x'.repeat(400));
  player.send('x'.repeat(100_000));
  player.ping();
  await once(player, 'pong');
  for (let pong = 0; pong < 5000; pong++) player.pong(Buffer.alloc(100));
  await once(socket, 'close');
  const disconnect = queue.mock.calls.findLast(({ arguments: [type] }) => type === 'player.disconnected');
  assert.equal(disconnect.arguments[1].reason, 'kicked');
});

for (const transport of ['polling', 'websocket']) {
  test(`the log names a player whom limitFloods drops over ${transport}`, async (t) => {
    const logger = { warn: t.mock.fn(), error() {} };
    const gateway = await new Gateway('amqp://127.0.0.1:1', { logger }).start();
    gateway._connected = async () => ({ send() {} });
    t.after(async () => {
      await gateway.close();
      delete gateway._connected;
    });
    const { server, url } = await serve(t);
    const player = io(url, { transports: [transport], forceNew: true, reconnection: false });
    t.after(() => player.close());
    const [[socket]] = await Promise.all([once(server, 'connection'), once(player, 'connect')]);
    gateway.watch('flooder', socket, { maxBytesPerSecond: Infinity });

    player.emit('note', 'x'.repeat(100_000));
    await once(socket, 'note');
    player.emit('note', 'x'.repeat(100_000));
    await once(socket, 'disconnect');
    const lines = logger.warn.mock.calls.map((call) => call.arguments.join());
    assert.equal(lines.filter((line) => line.includes('flooder')).length, 1);
  });
}
