// The guide's flood limits on servers unlike its own, which server.test.mjs floods.
// tests/system/clients/test_node.py runs this.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import http from 'node:http';
import http2 from 'node:http2';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { Server } from 'socket.io';
import { io } from 'socket.io-client';
import { WebSocket } from 'ws';

const { limitFloods } = await import(`${process.env.PROJECT}/limits.mjs`);
const MISSED = 1100;
// Only the limits may close a connection, even on a busy machine.
const OPTIONS = { connectionStateRecovery: {}, pingInterval: 600_000, pingTimeout: 600_000 };

async function serve(t, web = http.createServer()) {
  const server = new Server(web, OPTIONS);
  limitFloods(web, server);
  await once(web.listen(0, '127.0.0.1'), 'listening');
  t.after(() => {
    server.close();
    web.closeAllConnections?.();
  });
  return { server, url: `http://127.0.0.1:${web.address().port}` };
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

test('a player can join another namespace while their missed messages wait', async (t) => {
  const { server, url } = await serve(t);
  server.of('/chat');
  const { auth } = await connectAndDrop(t, server, url, ['websocket']);
  sendMany(server);
  const request = await openPolling(url);
  await Promise.all([once(server, 'connection'), request(`40${JSON.stringify(auth)}`)]);
  await request('40/chat,');
  const { status, packets } = await request();
  assert.equal(status, 200);
  assert.ok(packets.length > MISSED);
});

test('a player who sends pongs without reading is dropped', async (t) => {
  const { server, url } = await serve(t);
  const request = await openPolling(url);
  await Promise.all([once(server, 'connection'), request('40')]);
  sendMany(server);
  await request('3');
  assert.equal((await request()).status, 400);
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
  assert.deepEqual([second.recovered, second.conn.readyState], [true, 'closed']);
});
