// Plays hands whose joins and leaves race with their turns. See tests/system/clients/test_fast_fold.py.
// Usage: fast-fold.mjs ENGINE_URL GATEWAY_URL HANDS
import { Engine, Gateway } from 'seatwarden-client';

const [engineUrl, gatewayUrl, hands] = process.argv.slice(2);
const engine = await new Engine(engineUrl).start();
const gateway = await new Gateway(gatewayUrl).start();
const session = gateway.watch('p1', () => session.pong());
const BETTING = { format: 'cash', to_call: 100, contributed: 50, pots: [150], big_blind: 100 };

function startTurn(fields) {
  return engine.startTurn({ seat: 1, hand_id: 'h1', turn_id: 'u1', player_id: 'p1', ...BETTING, ...fields });
}

async function waitForSeat(tableId, isReady) {
  for (;;) {
    const { seats } = await engine.query(tableId, { timeoutMs: 60_000 });
    if (seats.some(isReady)) return;
  }
}

for (let number = 0; number < hands; number++) {
  const tableId = `race-${number}`;
  session.join(tableId, 1);
  const turn = startTurn({ table_id: tableId, turn_seconds: 600 });
  session.leave(tableId);
  await gateway.query(tableId, { timeoutMs: 60_000 }); // It follows the leave.
  turn.act('fold');
}

session.join('gain', 1);
session.leave('gain');
const turn = startTurn({ table_id: 'gain', turn_seconds: 3, connected: true });
await waitForSeat('gain', ({ state }) => state === 'disconnection_grace');
await new Promise((resolve) => setTimeout(resolve, 500));
turn.act('fold');

await gateway.close();
await engine.close();
