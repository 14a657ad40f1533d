// Finds out whether a call comes from a table's loop, or from an async function that the loop has called.
//
// `AsyncLocalStorage` cannot do this, because it also passes to the sockets and timers that the loop creates. If a
// loop opened the connection on which the server later gets its command to stop, that command would count as the
// loop's own, and would not wait for the loop's save. So this module follows only promises.
import { promiseHooks } from 'node:v8';

const OWNER = Symbol('table loop');
let current;
let isFollowing = false;

/** Return the loop from which the running code comes, if any. */
export const findCaller = () => current;

/** Call an async function as the code of a loop. */
export function callAs(loop, run) {
  if (!isFollowing) followPromises();
  const previous = current;
  current = loop;
  run();
  current = previous;
}

function followPromises() {
  isFollowing = true;
  promiseHooks.createHook({
    init(promise) {
      if (current) promise[OWNER] = current;
    },
    before(promise) {
      current = promise[OWNER];
    },
    after() {
      current = undefined;
    },
  });
}
