// Keeps one player from freezing a socket.io server. `limitFloods` closes a connection that does one of these things:
// - It sends more than 16 KiB in a second.
// - It sends many HTTP requests without waiting for the responses.
// - It has had more than 1,000 messages waiting for it for 5 seconds, because the app has stopped reading.
// - It opens a second socket.io socket over the same connection. A second browser tab has its own connection.
export function limitFloods(http, io) {
  // Do not count the bytes of a plain HTTP connection, because a proxy shares it among many players.
  http.on('request', ({ stream, socket: tcp }, response) => {
    if (stream) return; // HTTP/2
    // Allow two open requests, because an honest request can arrive before the previous response has closed.
    tcp.openRequests = (tcp.openRequests ?? 0) + 1;
    response.on('close', () => tcp.openRequests--);
    if (tcp.openRequests > 2) tcp.destroy();
  });

  http.on('upgrade', (request, tcp) => {
    const count = limitRate(() => tcp.destroy());
    tcp.on('data', ({ length }) => count(length));
  });

  io.engine.on('connection', (conn) => {
    const count = limitRate(() => conn.close(true));
    conn.on('packet', ({ data = '' }) => count(1 + data.length)); // For long polling.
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

// Allows 16 KiB per second.
function limitRate(drop) {
  let second = 0;
  let bytes = 0;
  return (length) => {
    const now = Math.floor(performance.now() / 1000);
    if (now !== second) bytes = 0;
    second = now;
    bytes += length;
    if (bytes > 16_384) drop();
  };
}
