// The cases are shared with the Python client.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { Gateway } from 'seatwarden-client';
import { MassLossDetector } from '../src/mass-loss.js';

for (const { name, steps, detected } of JSON.parse(readFileSync(new URL('mass-losses.json', import.meta.url)))) {
  test(name, (context) => {
    let now = 0;
    context.mock.method(performance, 'now', () => now * 1000);
    const detector = new MassLossDetector(1);
    const found = [];
    for (const [at, change, first, last, { socket = 'a', reason } = {}] of steps) {
      now = at;
      for (let player = first; player <= last; player++) {
        if (change === 'add') detector.add(String(player), socket);
        else if (detector.remove(String(player), socket, reason)) found.push([at, player]);
      }
    }
    assert.deepEqual(found, detected);
  });
}

test('a heartbeat counts the players, or else those who were lost together', () => {
  const detector = new MassLossDetector(1);
  for (const player of ['p1', 'p2', 'p3']) detector.add(player, 'a');
  detector.remove('p3', 'a', 'closed');
  assert.deepEqual(detector.countForHeartbeat(), { players: 3 });
  assert.deepEqual(detector.countForHeartbeat(), { players: 2 });
  for (const player of ['p1', 'p2']) detector.remove(player, 'a');
  assert.deepEqual(detector.countForHeartbeat(), { players: 0, lost: 2 });
});

for (const [reason, expected] of [[undefined, 1], ['server-restart', 0]]) {
  test(`a mass loss with the reason ${reason} resets the gateway, and logs ${expected} warnings`, async (t) => {
    const logger = { warn: t.mock.fn(), error() {} };
    const gateway = await new Gateway('amqp://127.0.0.1:1', { logger, timeoutMs: 100 }).start();
    t.after(() => assert.rejects(gateway.close(), { code: 'timeout' }));
    const sessions = Array.from({ length: 12 }, (_, number) => gateway.watch(`p${number}`, () => {}));
    for (const [number, session] of sessions.entries()) session.join(`t${number}`, 1);
    const queue = t.mock.method(gateway, '_queue');
    logger.warn.mock.resetCalls();
    for (const session of sessions) session.close(reason);
    assert.equal(queue.mock.calls.filter((call) => call.arguments[0] === 'gateway.reset').length, 1);
    assert.equal(logger.warn.mock.callCount(), expected);
  });
}
