// Plays tables until interrupted, and prints each turn, for tests/system/clients/test_outages.py.
import { Engine } from 'seatwarden-client';

const [url, tables] = process.argv.slice(2);
const engine = await new Engine({ url, source: '/engines/node' }).start();

async function play(table) {
  for (let number = 0; ; number++) {
    const ids = { table_id: `node-${table}`, turn_id: `${number}`, hand_id: `${number}` };
    const started = Date.now() / 1000;
    const turn = engine.startTurn({
      ...ids, seat: 1, player_id: 'p1', turn_seconds: 1 + table / 10, format: 'cash', connected: false,
      to_call: 100, contributed: 50, pots: [150], big_blind: 100,
    });
    if ((number + table) % 3 === 0) setTimeout(() => turn.act('call'), 500);
    const { by } = await turn.outcome;
    const times = { started, ended: Date.now() / 1000, due: turn.fallbackAt / 1000 };
    console.log(JSON.stringify({ ...ids, ...times, by, answering: engine.isAnswering }));
  }
}

for (let table = 0; table < tables; table++) play(table);
