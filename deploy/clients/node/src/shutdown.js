// Notices that the server is shutting down, before it closes the gateway.
//
// After a signal, many servers close their sockets first. Those disconnects would count as the players' own. So while
// a gateway is open, this module listens to the signals too. Any listener keeps a signal from ending the process, so
// it listens only for as long as the server has a listener of its own.

const SIGNALS = ['SIGTERM', 'SIGINT'];
// For how long a shutdown counts. Without a limit, a process that survives the signal would give its players extra
// time for every later disconnect.
const SHUTDOWN_MS = 60_000;

const listeners = new Set(); // The `Shutdown` of each open gateway.

/** Whether one gateway's server is shutting down. */
export class Shutdown {
  beganAt = -Infinity;

  /** Whether a socket that is lost now is the server's doing. */
  get isUnderWay() {
    return performance.now() < this.beganAt + SHUTDOWN_MS;
  }

  listen() {
    if (!listeners.size) process.on('newListener', onNewListener).on('removeListener', onRemovedListener);
    listeners.add(this);
    update();
  }

  stopListening() {
    listeners.delete(this);
    if (!listeners.size) process.off('newListener', onNewListener).off('removeListener', onRemovedListener);
    update();
  }
}

/** Be the first listener of each signal that the server handles, and of no other. */
function update() {
  for (const signal of SIGNALS) {
    process.off(signal, onSignal);
    if (listeners.size && process.listenerCount(signal)) process.prependListener(signal, onSignal);
  }
}

function onSignal(signal) {
  for (const shutdown of listeners) shutdown.beganAt = performance.now();
  // Hide from the server's listeners. Libraries such as signal-exit end the process only if theirs is the only one.
  process.off(signal, onSignal);
  process.nextTick(update);
}

function onNewListener(event, listener) {
  if (SIGNALS.includes(event) && listener !== onSignal) process.nextTick(update); // It has not been added yet.
}

// This cannot wait, because a server may remove its listener, and at once send itself the signal in order to die.
function onRemovedListener(event) {
  if (!SIGNALS.includes(event)) return;
  const isAlone = process.listeners(event).every((listener) => listener === onSignal);
  if (isAlone) process.off(event, onSignal);
}
