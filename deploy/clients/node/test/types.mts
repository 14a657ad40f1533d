// Compiled, but never run.
import { Engine, Gateway } from 'seatwarden-client';
import { WebSocket } from 'ws';

const options = { url: ['amqp://a', 'amqp://b'], source: ['/test/1', '/test/2'] };
const turn = { table_id: 't1', seat: 0, hand_id: 'h', turn_id: 't', player_id: 'p' };
const engine = await new Engine({ ...options, shadow: true }).start();
const gateway = new Gateway({
  ...options,
  onEvent: (type, data) => type === 'seat.changed' && data.act_by?.length,
});

gateway.watch(new WebSocket('ws://a'), 'p').join('t1', 0);
const draw = engine.startTurn({ ...turn, kind: 'draw', format: 'cash', turn_seconds: 1 });
for (const recovered of await engine.recover('t1', [draw.event], { downSince: new Date() })) {
  const outcome = await recovered.outcome;
  if (outcome.by === 'decision') console.log(outcome.decision.rule);
}

// @ts-expect-error A betting turn needs amounts.
engine.startTurn({ ...turn, format: 'cash', turn_seconds: 1 });
// @ts-expect-error A gateway cannot pause a table.
gateway.publish('table.paused', { table_id: 't1' });
// @ts-expect-error Only its own methods close a turn.
engine.publish('turn.acted', turn);
