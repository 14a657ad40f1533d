// The tutorial's gateway, for the same engine and apps. Usage: node gateway.mjs AMQP_URL PORT ENGINE_PORT.
//
// A player opens a WebSocket to `/PLAYER_ID`, then sends `TABLE STEP ACTION [SIZE]` to act, `pong` after each `ping`,
// and `quit` before they leave. A real gateway would authenticate the player, look up their seats, and call
// `session.leave` when a table closes.
import { createServer } from 'node:http';
import { Gateway, limitFloods } from 'seatwarden-client';
import { WebSocket, WebSocketServer } from 'ws';

const SEATS = new Map([['ann', { ring: 0 }], ['bob', { ring: 1 }], ['carol', { cup: 0 }], ['dave', { cup: 1 }]]);
const REFUSED = 4000; // The close code after which the player's app does not reconnect.
const MAX_SOCKETS = 4; // For each player. With hundreds, a player could overload the engine, and so gain time.
const MAX_OPENING = 20; // If a large room's links were all opened at once, they would all time out, again and again.
const MAX_UNSENT_BYTES = 2 ** 20;

const [url, port, enginePort] = process.argv.slice(2);
const sessions = new Map(); // By player, and then by socket. The socket that has been silent for longest comes first.
const queued = new Map(); // By socket, the function that opens its link.
const opening = new Set(); // The sockets whose links are being opened.

/** Relay a player's socket over a link of its own. If the link fails, the socket closes. */
async function servePlayer(socket, request) {
  socket.on('error', () => socket.terminate()); // The player has sent an invalid frame.
  const playerId = request.url.slice(1);
  if (!SEATS.has(playerId)) return socket.close(REFUSED, 'unknown player');
  if (!http.listening) return socket.close(); // The gateway is shutting down.

  const own = sessions.getOrInsertComputed(playerId, () => new Map());
  const session = gateway.watch(playerId, () => send(socket, 'ping'));
  own.set(socket, session);
  const silence = setTimeout(() => socket.terminate(), 40_000); // Otherwise a dead socket would keep its link.
  let link;
  socket.on('close', () => {
    session.close(); // Before the link closes, or a player could cause a `server-restart`.
    link?.close(); // With `terminate`, a busy engine could lose the last click.
    clearTimeout(silence);
    own.delete(socket);
    queued.delete(socket);
    opening.delete(socket);
    openQueuedLinks();
  });
  socket.on('message', (data, isBinary) => {
    if (isBinary || socket.readyState !== WebSocket.OPEN) return;
    const message = String(data);
    if (message === 'quit') {
      session.close('closed');
      socket.close();
    } else if (message === 'pong') {
      own.delete(socket); // Move it to the end.
      own.set(socket, session);
      silence.refresh();
      session.pong();
    } else if (link?.readyState === WebSocket.OPEN) { // The app repeats an earlier click.
      link.send(`click ${message}`);
    }
  });

  await limitSockets(own);
  if (!own.has(socket)) return; // A burst of sockets must not reach the engine.
  queued.set(socket, () => {
    link = openLink(playerId);
    readLink(playerId, socket, session, link);
  });
  openQueuedLinks();
}

/** Close a player's quietest socket at the limit, so that dead sockets lock no player out. */
async function limitSockets(own) {
  if (own.size <= MAX_SOCKETS) return;
  const [[quietest, session]] = own;
  own.delete(quietest);
  session.close('kicked');
  quietest.close(REFUSED, 'too many sockets'); // With another code, five tabs would keep replacing each other.
  await new Promise((resolve) => quietest.on('close', resolve));
}

function openQueuedLinks() {
  for (const [socket, open] of queued) {
    if (opening.size >= MAX_OPENING) return;
    queued.delete(socket);
    opening.add(socket);
    open();
  }
}

/** Pass the engine's messages on. If the link fails, make the app try another gateway. */
function readLink(playerId, socket, session, link) {
  link.on('open', () => {
    for (const [tableId, seat] of Object.entries(SEATS.get(playerId))) session.join(tableId, seat);
    opening.delete(socket);
    openQueuedLinks();
  });
  link.on('message', (message) => send(socket, String(message)));
  link.on('close', () => {
    session.close('server-restart');
    socket.close();
    if (opening.delete(socket)) { // The engine is unreachable, so the queued sockets would wait in vain.
      for (const other of queued.keys()) other.close();
      queued.clear();
    }
  });
}

/** Open a link that closes after any failure. It notices a silent failure within the buffer. */
function openLink(playerId) {
  const link = new WebSocket(`ws://127.0.0.1:${enginePort}/${playerId}`, { perMessageDeflate: false });
  let timer;
  function expectAnswerWithin(milliseconds) {
    // After a stall of this process, timers run before the sockets are read. So let a waiting answer be read first.
    const limit = setTimeout(() => setImmediate(() => timer === limit && link.terminate()), milliseconds);
    timer = limit;
  }
  function pingLater() {
    clearTimeout(timer);
    timer = setTimeout(() => {
      link.ping();
      expectAnswerWithin(1500);
    }, 1000);
  }
  expectAnswerWithin(2000);
  link.on('open', pingLater);
  link.on('pong', pingLater);
  link.on('error', () => link.terminate());
  link.on('close', () => clearTimeout(timer));
  return link;
}

function send(socket, message) {
  if (socket.bufferedAmount > MAX_UNSENT_BYTES) socket.terminate(); // The app has stopped reading.
  else socket.send(message);
}

function fail(error) {
  console.error(error.message);
  process.exit(1);
}

const gateway = await new Gateway(url).start().catch(fail);
const http = createServer((request, response) => {
  const isProbe = request.url.startsWith('/probe/'); // An app in a browser checks that the server is reachable.
  response.writeHead(isProbe ? 204 : 404).end();
});
const server = new WebSocketServer({
  server: http, maxPayload: 4096, closeTimeout: 1000,
  perMessageDeflate: false, // The flood limit counts bytes on the wire, so compression would let a flood through.
});
server.on('connection', servePlayer);
server.on('error', fail);
limitFloods(http);
http.listen(Number(port), '127.0.0.1', () => console.log(`The gateway is listening on port ${port}`));

const stopping = Promise.withResolvers();
process.on('SIGTERM', stopping.resolve).on('SIGINT', stopping.resolve); // Not `once`, because npm can repeat a signal.
await stopping.promise;
http.close();
await gateway.close().catch(fail); // The gateway closes first, and then the sockets.
process.exit();
