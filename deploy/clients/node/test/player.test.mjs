// Checks the guide's player's clicks and reconnects. tests/system/clients/test_node.py runs this.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { describe, test } from 'node:test';
import { Server } from 'socket.io';
import { openApp } from './app.mjs';

/** Record each request's transport, and make WebSockets `work`, `fail` or `hang`, as `network.webSockets` says. */
function interceptRequests(t, http, webSockets) {
  const network = { webSockets, transports: [] };
  const record = ({ url }) => network.transports.push(/transport=(\w+)/.exec(url)[1]);
  const [accept] = http.listeners('upgrade');
  http.off('upgrade', accept);
  http.on('request', record);
  http.on('upgrade', (request, tcp, head) => {
    record(request);
    if (network.webSockets === 'work') return accept(request, tcp, head);
    t.after(() => tcp.destroy());
    tcp.on('error', () => {}).resume();
    if (network.webSockets === 'fail') tcp.end('HTTP/1.1 403 Forbidden\r\n\r\n');
  });
  return network;
}

/** Connect the app to a server that sends nothing by itself. */
async function start(t, webSockets = 'work') {
  const http = createServer().listen(0, '127.0.0.1');
  await once(http, 'listening');
  const io = new Server(http);
  const network = interceptRequests(t, http, webSockets);
  const clicks = [];
  io.on('connection', (socket) => {
    socket.on('act', (...words) => clicks.push(words.join(' ')));
    socket.on('marker', (acknowledge) => acknowledge());
  });
  const app = await openApp(t, http.address().port, randomUUID());
  t.after(() => {
    io.close();
    http.closeAllConnections();
  });
  await once(app.socket, 'connect');

  /** Return the clicks that the app has sent since the last call. */
  async function takeClicks() {
    await app.socket.emitWithAck('marker');
    return clicks.splice(0);
  }

  async function showTurn() {
    io.emit('countdown');
    await once(app.socket, 'countdown');
  }

  async function drop() {
    const closed = once(app.socket, 'disconnect');
    app.socket.io.engine.close();
    await closed;
  }

  /** Click while a ping is overdue. socket.io queues that click, although the socket counts as connected. */
  async function actOnWaking(...click) {
    const later = Date.now() + 600_000;
    const clock = t.mock.method(Date, 'now', () => later);
    app.act(...click);
    clock.mock.restore();
    await once(app.socket, 'disconnect');
  }

  /** Wait until the server, which is the last to switch, has left polling. */
  async function awaitUpgrade() {
    const { conn } = io.sockets.sockets.get(app.socket.id);
    if (conn.transport.name !== 'websocket') await once(conn, 'upgrade');
  }

  await showTurn();
  return { ...app, http, io, network, takeClicks, showTurn, drop, actOnWaking, awaitUpgrade };
}

describe("the guide's player", { timeout: 110_000 }, () => {
  test("sends each table's last click once after each login", async (t) => {
    const { io, socket, act, takeClicks, showTurn, drop } = await start(t);
    act('t1', 'u1', 'call');
    assert.deepEqual(await takeClicks(), ['t1 u1 call']);
    await drop();
    act('t2', 'u2', 'fold');
    act('t2', 'u2', 'call');
    for (let login = 0; login < 2; login++) {
      await once(socket, 'connect');
      io.emit('ping');
      await once(socket, 'ping');
      assert.deepEqual(await takeClicks(), []);
      await showTurn();
      assert.deepEqual(await takeClicks(), ['t1 u1 call', 't2 u2 call']);
      await showTurn(); // As after an illegal action, which must not cause a loop.
      assert.deepEqual(await takeClicks(), []);
      await drop();
    }
  });

  test("answers a Python server's pings", async (t) => {
    const { io, socket } = await start(t);
    const [peer] = await io.fetchSockets();
    const onPong = t.mock.fn();
    peer.on('pong', onPong);
    io.emit('ping');
    await once(socket, 'ping');
    await socket.emitWithAck('marker');
    assert.equal(onPong.mock.callCount(), 1);
  });

  test('can replace a click made on a phone that has just woken', async (t) => {
    const { socket, act, actOnWaking, takeClicks, showTurn } = await start(t);
    await actOnWaking('t1', 'u1', 'fold');
    act('t1', 'u1', 'call');
    await once(socket, 'connect');
    await showTurn();
    assert.deepEqual(await takeClicks(), ['t1 u1 call']);
  });

  test('repeats only the latest clicks after hours of fast-fold', async (t) => {
    const { socket, act, takeClicks, showTurn, drop } = await start(t);
    await drop();
    for (let hand = 0; hand < 960; hand++) {
      if (hand % 40 === 0) act('regular', `regular-${hand}`, 'call');
      act(`t${hand}`, `u${hand}`, 'fold');
    }
    await once(socket, 'connect');
    await showTurn();
    const clicks = await takeClicks();
    assert.equal(clicks.length, 50);
    assert.ok(clicks.includes('regular regular-920 call'));
    assert.ok(clicks.includes('t959 u959 fold'));
  });

  const endings = {
    async 'a logout without a connection'({ drop, act, disconnect }) {
      await drop();
      act('t2', 'u2', 'call');
      disconnect();
    },
    async 'a logout on a phone that has just woken'({ actOnWaking, disconnect }) {
      await actOnWaking('t2', 'u2', 'call');
      disconnect();
    },
    async 'a refused one'({ io, socket, drop }) {
      const refusals = [new Error('expired')];
      io.use((_, next) => next(refusals.pop()));
      await drop();
      while (socket.active) await once(socket, 'connect_error');
    },
    async 'a kick'({ io, socket }) {
      io.disconnectSockets();
      await once(socket, 'disconnect');
    },
  };
  for (const [name, end] of Object.entries(endings)) {
    test(`leaves no click for the login after ${name}`, async (t) => {
      const app = await start(t);
      app.act('t1', 'u1', 'call');
      assert.deepEqual(await app.takeClicks(), ['t1 u1 call']);
      await end(app);
      app.act('t3', 'u3', 'call');
      await once(app.socket.connect(), 'connect');
      await app.showTurn();
      assert.deepEqual(await app.takeClicks(), []);
    });
  }
});

describe("the guide's player reconnects", { timeout: 300_000 }, () => {
  async function assertClickSurvives({ socket, act, drop, showTurn, takeClicks }) {
    await drop();
    act('t1', 'u1', 'call');
    await once(socket, 'connect');
    await showTurn();
    assert.deepEqual(await takeClicks(), ['t1 u1 call']);
  }

  test('without polling, once a WebSocket has worked', async (t) => {
    const app = await start(t);
    await app.awaitUpgrade();
    const earlier = app.network.transports.splice(0);
    assert.equal(earlier[0], 'polling');
    await assertClickSurvives(app);
    assert.deepEqual(new Set(app.network.transports), new Set(['websocket']));
  });

  const attempts = {
    'a lost connection': ({ drop }) => drop(),
    'a logout'({ socket, disconnect }) {
      disconnect();
      socket.connect();
    },
  };
  for (const [name, attempt] of Object.entries(attempts)) {
    test(`after ${name}, and closes an attempt that has timed out`, async (t) => {
      const app = await start(t);
      await app.awaitUpgrade();
      app.network.webSockets = 'hang';
      app.network.transports.length = 0;
      const [[, hanging]] = await Promise.all([once(app.http, 'upgrade'), attempt(app)]);
      assert.deepEqual(app.network.transports, ['websocket']);

      app.network.webSockets = 'work';
      await once(app.socket, 'connect');
      assert.ok(hanging.readableEnded || hanging.destroyed);
      assert.deepEqual(new Set(app.network.transports), new Set(['websocket']));
    });
  }

  test('and keeps the attempt with which another handler retries a refused login', async (t) => {
    const { io, socket, drop, awaitUpgrade } = await start(t);
    await awaitUpgrade();
    const refusals = [new Error('expired')];
    io.use((_, next) => next(refusals.pop()));
    let retry;
    socket.listeners('connect_error').unshift(({ message }) => {
      if (message === 'expired') retry = socket.connect().io.engine;
    });
    await drop();
    while (!retry) await once(socket, 'connect_error');
    assert.equal(retry.readyState, 'opening');
  });

  for (const webSockets of ['fail', 'hang']) {
    test(`by polling on a network where WebSockets ${webSockets}`, async (t) => {
      const app = await start(t, webSockets);
      await assertClickSurvives(app);
      assert.equal(app.socket.io.engine.transport.name, 'polling');
    });
  }

  test('by polling after a move to a network where WebSockets fail', async (t) => {
    const app = await start(t);
    await app.awaitUpgrade();
    app.network.webSockets = 'fail';
    await assertClickSurvives(app);
    assert.equal(app.socket.io.engine.transport.name, 'polling');
  });

  for (const webSockets of ['work', 'fail']) {
    test(`with its click after logins that the server just closes, where WebSockets ${webSockets}`, async (t) => {
      const app = await start(t, webSockets);
      if (webSockets === 'work') await app.awaitUpgrade();
      let logins = 0;
      app.io.use((socket, next) => {
        logins++;
        if (logins <= 2) socket.conn.close();
        else next();
      });
      await assertClickSurvives(app);
      assert.ok(logins > 2);
    });
  }
});
