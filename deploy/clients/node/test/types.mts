// Compiled, but never run.
import { Engine, Gateway } from 'seatwarden-client';
import { startSeatwarden } from 'seatwarden-client/testing';
import { Server } from 'socket.io';
import { WebSocket } from 'ws';

const { amqpUrl } = await (await startSeatwarden({ timeScale: 5 })).newService({ policy: 'relax' });
const turn = { table_id: 't1', seat: 0, hand_id: 'h', turn_id: 't', player_id: 'p' };
const engine = await new Engine([amqpUrl, amqpUrl], { name: 'test', shadow: true }).start();
const gateway = new Gateway(amqpUrl, { onEvent: (type, data) => type === 'seat.changed' && data.act_by?.length });

gateway.watch('p', new WebSocket('ws://a')).join('t1', 0);
gateway.watch('p', () => {}).pong();
new Server().on('connection', (socket) => gateway.watch('p', socket));
const isPaused: boolean = await engine.recover('t1');
const outcome = await engine.startTurn(
  { ...turn, kind: 'draw', format: 'cash', turn_seconds: 1 },
  { onDeadline: (deadline) => isPaused || deadline?.getTime() },
).outcome;
if (outcome.by === 'decision') console.log(outcome.decision.rule);

// @ts-expect-error A betting turn needs amounts.
engine.startTurn({ ...turn, format: 'cash', turn_seconds: 1 });
// @ts-expect-error A gateway cannot pause a table.
gateway.publish('table.paused', { table_id: 't1' });
// @ts-expect-error Only its own methods close a turn.
engine.publish('turn.acted', turn);
// @ts-expect-error A server is not a socket.
gateway.watch('p', new Server());
