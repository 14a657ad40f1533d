// Keeps a player's app connected through a plain WebSocket. Define two things before this code:
//
// - `url` is the address of your WebSocket.
// - `show(message)` receives all messages except pings. If the server kicks the player, it receives a text with the
//   close code, such as `closed 4000`.
//
// Call `act(tableId, step, action)` when the player chooses an action, and `disconnect()` when they log out. The
// action can include a size, as in `raise 300`. The player's last click at each table is sent again after each reconnect.
// The server gets the message `quit` if the player logs out, or closes or reloads the page.
//
// After 5 seconds without a message, the socket counts as dead. Browsers delay new WebSockets after repeated failures:
// Chromium by up to 5 seconds, and Firefox by up to 60. So when a socket has closed, the code first tests the network
// with small HTTP requests, called probes. To keep the probes from being blocked:
//
// - Allow their address in your Content Security Policy.
// - If you have a service worker, do not let it answer them with an offline page.
// - If the page has a different origin from the socket, answer with the header
//   `Cross-Origin-Resource-Policy: cross-origin`. Helmet, the middleware for Express, sends a stricter value by default.
//
// Reconnecting can take longer than usual in these cases:
//
// - If the network lost all packets for over 15 seconds, the probes wait for TCP's next retry, for up to 9 seconds.
// - If the network fails again during an attempt, or something blocks the probes, it can take up to 20 seconds.
// - With different origins, the code cannot read a probe's status. It then mistakes a proxy's error 502 for your
//   server's answer, and its failed attempts add to the browser's delay.
// - Probes that use HTTP/2 share one connection, and hang if it is dead. The app still reconnects, but may log an error.
let socket;
let timer; // The next call of connect. Each message postpones it.
const lastClicks = new Map(); // By table.

function connect() {
  closeSocket();
  socket = new WebSocket(url);
  reconnectAfter(20_000); // A slow network or a busy server needs time, and a new attempt would start over.
  replaceIfStuck(socket);
  socket.onopen = async () => {
    reconnectAfter(5000);
    if (!(await probe())) console.error('The socket is open, but GET /probe/ fails. Reconnects will be slow.');
  };
  let hasResent = false;
  socket.onmessage = ({ data }) => {
    reconnectAfter(5000);
    if (data === 'ping') return socket.send('pong');
    if (!hasResent) lastClicks.forEach(sendIfOpen);
    hasResent = true;
    show(data);
  };
  socket.onclose = ({ code }) => {
    if (code >= 4000) {
      disconnect(); // Otherwise a kicked player would return, and two tabs would keep replacing each other.
      show(`closed ${code}`);
    } else {
      reconnectAfter(6000); // Without an answered probe, retry only rarely: each failure makes Firefox wait longer.
      reconnectOnceReachable(socket);
    }
  };
}

function disconnect() {
  lastClicks.clear();
  sendIfOpen('quit');
  closeSocket();
}

function closeSocket() {
  clearTimeout(timer);
  if (socket) socket.onclose = null;
  socket?.close();
  socket = null;
}

async function reconnectOnceReachable(closed) {
  while (true) {
    await sleep(1000 + 1500 * Math.random()); // Random, so that players do not all return at once after a restart.
    if (socket !== closed) return;
    probe().then((isAnswered) => isAnswered && socket === closed && connect());
  }
}

// An attempt that began on a dead network can hang even after the network is back. So send one probe with the
// attempt, and another every second. If a later probe is answered before the first, the network was dead when the
// attempt began, so start a new attempt. On a network that is only slow, the first probe is answered first.
async function replaceIfStuck(attempt) {
  let isReachable = false;
  const mayBeStuck = () => !isReachable && attempt.readyState === WebSocket.CONNECTING;
  probe().then((isAnswered) => (isReachable = isAnswered));
  while (true) {
    await sleep(1000);
    if (!mayBeStuck()) return;
    probe().then((isAnswered) => isAnswered && mayBeStuck() && connect());
  }
}

function probe() {
  const address = new URL(`/probe/${Math.random()}`, url.replace(/^ws/, 'http')); // Random, so that no cache answers.
  const limit = new AbortController(); // Safari 15 has no AbortSignal.timeout.
  setTimeout(() => limit.abort(), 4000);
  const options = { mode: 'no-cors', cache: 'no-store', signal: limit.signal };
  return fetch(address, options).then(({ status }) => status < 500, () => false);
}

function reconnectAfter(milliseconds) {
  clearTimeout(timer);
  timer = setTimeout(connect, milliseconds);
}

function sleep(milliseconds) {
  return new Promise((resolve) => setTimeout(resolve, milliseconds));
}

function act(tableId, step, action) {
  if (!socket) return; // Logged out.
  const click = `${tableId} ${step} ${action}`;
  lastClicks.delete(tableId); // So that it becomes the newest.
  lastClicks.set(tableId, click);
  const [oldest] = lastClicks.keys();
  if (lastClicks.size > 50) lastClicks.delete(oldest); // Hours of fast-fold tables would be resent as a flood.
  sendIfOpen(click);
}

function sendIfOpen(message) {
  if (socket?.readyState === WebSocket.OPEN) socket.send(message);
}

// A browser can also suspend a page and keep it. That player may not have meant to leave, and a policy can deny
// protection to a player who has quit.
addEventListener('pagehide', ({ persisted }) => {
  if (!persisted) sendIfOpen('quit');
});
connect();
