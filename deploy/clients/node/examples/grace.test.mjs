// A test against a private service, which needs the `seatwarden` command. Usage: node --test.
// The player has no session, and so counts as disconnected.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { Engine } from 'seatwarden-client';
import { startSeatwarden } from 'seatwarden-client/testing';

const seatwarden = await startSeatwarden();
after(seatwarden.close);

test('folds after the grace period', async () => {
  const { amqpUrl } = await seatwarden.newService(); // Empty, and 20 times faster.
  const engine = await new Engine(amqpUrl).start();
  const outcome = await engine.startTurn({
    table_id: 't1', seat: 1, hand_id: 'h1', turn_id: 'u1', player_id: 'p9',
    format: 'cash', street: 'preflop', turn_seconds: 0.2, to_call: 50, big_blind: 100,
    contributed: 50, pots: [150], // In the whole hand, not only on this street.
  }).outcome;
  await engine.close();
  assert.equal(outcome.by === 'decision' && outcome.decision.rule, 'grace-expired');
});
