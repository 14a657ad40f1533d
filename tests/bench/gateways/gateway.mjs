// A gateway that only pings. Usage: gateway.mjs URL PORT. See tests/bench/pings.py.
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { Gateway } from 'seatwarden-client';
import { WebSocketServer } from 'ws';

const [url, port] = process.argv.slice(2);
const gateway = await new Gateway(url).start();
const server = new WebSocketServer({ host: '127.0.0.1', port: Number(port) });
const sessions = [];

server.on('connection', (socket) => {
  const number = sessions.length;
  const session = gateway.watch(`player-${number}`, socket);
  sessions.push(session);
  session.join(`table-${number}`, 1);
});
await once(server, 'listening');

createInterface({ input: process.stdin }).on('line', () => {
  console.log(sessions.filter((session) => session.isAlive).length);
});
