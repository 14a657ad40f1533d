// Compiled, but never run.
import { createServer } from 'node:http';
import { Engine, Gateway, limitFloods } from 'seatwarden-client';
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
new Engine(amqpUrl, { findPaused: async (tableIds) => new Set(tableIds) });
await engine.openTable('t1', { isNew: true });
engine.runTable('t2', async (tableId, signal) => signal.aborted || tableId.length, { isNew: true });
engine.click('t1', 'p', 'h.0', 'raise', { data: 300 });
await engine.runUntil(engine.refreshPauses(['t1']));
await engine.releaseTable('t1');
const outcome = await engine.startTurn(
  { ...turn, kind: 'draw', format: 'cash', turn_seconds: 1 },
  { step: 'h.0', isLegal: (action) => action === 'draw', onDeadline: (deadline) => deadline?.getTime() },
).outcome;
if (outcome.by === 'decision') console.log(outcome.decision.rule);

limitFloods(createServer());

// @ts-expect-error A betting turn needs amounts.
engine.startTurn({ ...turn, format: 'cash', turn_seconds: 1 });
// @ts-expect-error A gateway cannot pause a table.
gateway.publish('table.paused', { table_id: 't1' });
// @ts-expect-error Only its own methods close a turn.
engine.publish('turn.acted', turn);
// @ts-expect-error A server is not a socket.
gateway.watch('p', new Server());
// @ts-expect-error Table ids are strings.
new Engine(amqpUrl, { findPaused: () => [1] });
// @ts-expect-error One id is not a collection.
engine.refreshPauses('t1');
