// The cases are shared with the Python client.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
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
