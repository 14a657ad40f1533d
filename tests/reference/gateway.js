// A gateway: relays messages between players and engines, and reports presence to seatwarden.
// Players connect to /<table>/<seat> and observers to /<table>.
import { Gateway } from 'seatwarden-client';
import { WebSocket, WebSocketServer } from 'ws';

const MAX_UNSENT_BYTES = 2 ** 20;
const { url, name, engineAddresses } = JSON.parse(process.env.CONFIG);
const viewers = new Map(); // socket -> table id
const tables = new Map(); // table id -> its latest turn and the address of its engine
const engines = new Map(); // address -> socket
const clicks = new Map(); // player id -> their last click
const logError = (error) => console.error(`${name}: ${error.message}`);

function send(socket, message) {
  if (socket?.readyState !== WebSocket.OPEN) return;
  socket.send(JSON.stringify(message));
  // Drop a viewer who has stopped reading. Dropping an engine's link would lose the actions that wait in it.
  if (viewers.has(socket) && socket.bufferedAmount > MAX_UNSENT_BYTES) socket.terminate();
}

function broadcast(message) {
  for (const [socket, tableId] of viewers) if (tableId === message.table_id) send(socket, message);
}

function connectEngine(address) {
  const engine = new WebSocket(`ws+unix://${address}`);
  engines.set(address, engine);
  // The previous engine may have lost a click. An engine ignores other engines' tables, and steps that have passed.
  engine.on('open', () => clicks.forEach((click) => send(engine, click)));
  engine.on('message', (text) => {
    const message = JSON.parse(text);
    if (message.type === 'turn') tables.set(message.table_id, { turn: message, address });
    broadcast(message);
  });
  engine.on('close', () => setTimeout(connectEngine, 200, address));
  engine.on('error', (error) => {
    if (error.syscall !== 'connect') logError(error); // The engine may be starting.
  });
}

async function accept(socket, request) {
  const [, table_id, seatName] = request.url.split('/');
  viewers.set(socket, table_id);
  socket.on('close', () => viewers.delete(socket));
  socket.on('error', logError);
  if (tables.has(table_id)) send(socket, tables.get(table_id).turn);
  // Observers have no seat, but watch() also drops a socket that floods the gateway.
  if (!seatName) return void seatwarden.watch('observer', socket);

  // A real gateway authenticates the player here. watch() pings the socket and reports its end.
  const seat = Number(seatName);
  const playerId = `${table_id}-player-${seat}`;
  seatwarden.watch(playerId, socket).join(table_id, seat);
  socket.on('message', (text) => {
    const [tableId, step, action] = String(text).split(' ');
    if (tableId !== table_id || !tables.has(table_id)) return;
    const click = { table_id, seat, step, action };
    clicks.set(playerId, click);
    send(engines.get(tables.get(table_id).address), click);
  });

  // A reconnecting player has missed the countdowns that were broadcast.
  const { seats } = await seatwarden.query(table_id);
  send(socket, { type: 'countdowns', seats: seats.filter(({ until }) => until) });
}

const seatwarden = new Gateway(url, {
  name,
  onEvent(type, { table_id, seat, seq, to, until }) {
    if (type !== 'seat.changed') return;
    broadcast({ type: 'countdown', table_id, seat, seq, state: to, until });
  },
});

process.on('disconnect', () => process.exit());
await seatwarden.start();
engineAddresses.forEach(connectEngine);
// The flood limit counts bytes on the wire, so compression would let a flood through.
const server = new WebSocketServer({ host: '127.0.0.1', port: 0, maxPayload: 4096, perMessageDeflate: false });
server.on('connection', (socket, request) => accept(socket, request).catch(logError));
// A browser cannot see WebSocket pings. Without a message, it could not tell a quiet table from a dead connection.
setInterval(() => {
  for (const socket of viewers.keys()) send(socket, { type: 'keepalive' });
}, 1000);
server.on('listening', () => process.send(`ws://127.0.0.1:${server.address().port}`));

async function stop() {
  server.close();
  await seatwarden.close();
  process.exit();
}
process.on('SIGTERM', stop).on('SIGINT', stop); // Not `once`, because npm can repeat a signal.
