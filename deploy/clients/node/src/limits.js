// Keeps one player from freezing a gateway, which would give them extra time. index.d.ts lists the limits.
import { checkCall } from './validation.js';

const MAX_BYTES_PER_SECOND = 16_384;
// How many seconds' worth of bytes may arrive at once. That leaves room for one message of 100 KB, or for what an
// honest app sends during a stall of the gateway.
const BURST_SECONDS = 8;

/** The TCP sockets and Engine.IO connections that `limitFloods` has dropped. Only a session knows their players. */
export const flooders = new WeakSet();

export function limitFloods(http, io, options) {
  const { maxBytesPerSecond } = checkCall('limitFloods', {}, options);

  // Do not count the bytes of a plain HTTP connection, because a proxy shares it among many players.
  http.on('request', ({ stream, socket: tcp }, response) => {
    if (stream) return; // HTTP/2
    // Allow two open requests, because an honest request can arrive before the previous response has closed.
    tcp.openRequests = (tcp.openRequests ?? 0) + 1;
    response.on('close', () => tcp.openRequests--);
    if (tcp.openRequests > 2) tcp.destroy();
  });

  http.on('upgrade', (request, tcp) => {
    const count = limitRate(maxBytesPerSecond, () => {
      flooders.add(tcp);
      tcp.destroy();
    });
    tcp.on('data', ({ length }) => count(length));
  });

  if (io) limitSocketIo(io, maxBytesPerSecond);
}

function limitSocketIo(io, maxBytesPerSecond) {
  io.engine.on('connection', (conn) => {
    const count = limitRate(maxBytesPerSecond, () => {
      flooders.add(conn);
      conn.close(true);
    });
    conn.on('packet', (packet) => count(packetBytes(packet))); // For long polling.
    // Drop a player who has stopped reading. A burst, as in a recovery, drains within seconds.
    let drainBy = Infinity;
    conn.on('packetCreate', () => {
      if (conn.writeBuffer.length <= 1000) drainBy = performance.now() + 5000;
      else if (performance.now() > drainBy) conn.close(true);
    });
  });

  io.on('connection', ({ conn }) => {
    if (conn.isUsed) conn.close(true); // One connection could open any number of sessions.
    conn.isUsed = true;
  });
}

export const packetBytes = ({ data = '' }) => 1 + data.length;

/** Return a function that counts one socket's bytes, and calls `drop` once if they are too many. */
export function limitRate(bytesPerSecond = MAX_BYTES_PER_SECOND, drop) {
  let secondsLeft = BURST_SECONDS;
  let countedAt = performance.now();
  return (bytes) => {
    if (secondsLeft < 0) return;
    const now = performance.now();
    const earned = (now - countedAt) / 1000;
    secondsLeft = Math.min(secondsLeft + earned, BURST_SECONDS) - bytes / bytesPerSecond;
    countedAt = now;
    if (secondsLeft < 0) drop();
  };
}
