// A player's app for server.mjs, which only prints what the server sends. Usage: node player.mjs PORT.
// A real app calls `act(tableId, step, action)` when the player chooses an action, and `disconnect()` at a logout.
//
// It reconnects after 5 seconds of silence, the sum of the server's options `pingInterval` and `pingTimeout`. It then
// repeats the player's last action at each table, which the code calls a click, in case that action was lost.
import { io } from 'socket.io-client';

const options = {
  auth: { table: 't1', seat: 0 },
  timeout: 5000,
  reconnectionDelayMax: 2000,
  rememberUpgrade: true, // Polling would reuse HTTP connections that may have died with the socket.
};
const socket = io(`http://127.0.0.1:${process.argv[2]}`, options).onAny(console.log);
// An attempt can hang, so abandon it after 5 seconds. A slow network or a busy server needs longer, so every fourth
// attempt gets 20 seconds.
socket.io.on('reconnect_attempt', (attempt) => socket.io.timeout(attempt % 4 === 0 ? 20_000 : 5000));

const lastClicks = new Map(); // By table.
let hasResent = false;
socket.onAny((event) => {
  if (event === 'ping') return socket.emit('pong'); // Only a Python server sends this event.
  if (!hasResent) lastClicks.forEach(sendClick);
  hasResent = true;
});
socket.on('disconnect', () => {
  hasResent = false;
  socket.sendBuffer = []; // Otherwise socket.io sends a queued click even after a newer click or a logout.
  if (!socket.active) lastClicks.clear(); // Kicked.
});
socket.on('connect_error', ({ message }) => {
  // Close an attempt that has timed out. Otherwise the browser makes the next WebSocket wait for this one.
  if (message === 'timeout') socket.io.engine.transport.close();
  if (!socket.active) lastClicks.clear(); // The login was refused.
});

function act(tableId, step, action) {
  if (!socket.active) return; // Logged out.
  const click = [tableId, step, action];
  lastClicks.delete(tableId); // So that it becomes the newest.
  lastClicks.set(tableId, click);
  const [oldest] = lastClicks.keys();
  // Keep only 50 clicks. Otherwise the clicks from hours of fast-fold tables would all be resent, as a flood.
  if (lastClicks.size > 50) lastClicks.delete(oldest);
  sendClick(click);
}

function sendClick(click) {
  if (socket.connected) socket.emit('act', ...click);
}

function disconnect() {
  lastClicks.clear();
  socket.disconnect();
}
