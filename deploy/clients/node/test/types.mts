// Compiled, but never run.
import { Engine, Gateway, type Decision } from 'seatwarden-client';
import { WebSocket } from 'ws';

const options = { url: ['amqp://a', 'amqp://b'], source: '/test' };
const turn = { table_id: 't1', seat: 0, hand_id: 'h', turn_id: 't', player_id: 'p' };
const engine = await new Engine({ ...options, onDecision: (_: Decision) => {} }).start();
const gateway = new Gateway({
  ...options,
  onEvent: (type, data) => type === 'seat.changed' && data.until?.length,
});

await gateway.watch(new WebSocket('ws://a'), 'p').join('t1', 0);
for (const { decision } of (await engine.claim('t1')).seats) {
  if (decision) await engine.applied(decision.data);
}

// @ts-expect-error A betting turn needs amounts.
engine.publish('turn.started', { ...turn, format: 'cash', turn_seconds: 1 });
// @ts-expect-error A gateway cannot close a turn.
gateway.publish('turn.acted', turn);
// @ts-expect-error An engine must handle decisions.
new Engine(options);
