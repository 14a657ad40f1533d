// An engine whose turns all expire. Usage: engine.mjs URL TURNS. See tests/bench/commands.py.
import { Engine } from 'seatwarden-client';

const [url, turns] = process.argv.slice(2);
const engine = await new Engine(url).start();

async function play(table_id) {
  const turn = engine.startTurn({
    table_id, seat: 1, hand_id: 'h1', turn_id: 't1', player_id: `player-${table_id}`, turn_seconds: 1,
    format: 'cash', to_call: 100, contributed: 0, pots: [150], big_blind: 100, connected: false,
  }, { step: 'h1.0', isLegal: () => true });
  const { action, by } = await turn.outcome;
  console.log(`${action} by ${by}`);
  await engine.publish('hand.ended', { table_id, hand_id: 'h1' });
}

await Promise.all(Array.from({ length: Number(turns) }, (_, number) => play(`node-${number}`)));
await engine.close();
