// Plays tables until interrupted, like tests/system/clients/tables.py. Usage: tables.mjs URL[,URL...] NAME TABLES
import { Engine, Gateway } from 'seatwarden-client';

const [urls, name, tables] = process.argv.slice(2);
const actBy = {}; // The latest deadline that the service has announced, by table and turn.
const onEvent = (_, { table_id, turn_id, act_by }) => {
  const key = `${table_id}/${turn_id}`;
  if (act_by) actBy[key] = Math.max(actBy[key] ?? 0, new Date(act_by) / 1000);
};
const engine = await new Engine(urls.split(','), { name, onEvent }).start();
const gateway = await new Gateway(urls.split(','), { name }).start();
const turns = []; // The latest turn of each table.
const BETTING = { to_call: 100, contributed: 50, pots: [150], big_blind: 100 };
const DISCARD = { kind: 'discard', cards: ['As', 'Kd', '2c'] };
const COMMANDS = {
  p: ({ event: { table_id } }) => engine.publish('table.paused', { table_id }),
  r: ({ event: { table_id } }) => engine.publish('table.resumed', { table_id }),
  e: (turn) => turn.extend(5),
  c: (turn) => turn.event.cards && turn.choose('Kd'),
};

async function play(table) {
  const table_id = `${name}-${table}`;
  const session = gateway.watch('p1', () => session.pong());
  session.join(table_id, 1);
  for (let number = 0; ; number++) {
    const turn_id = String(number);
    const started = Date.now() / 1000;
    const turn = engine.startTurn({
      table_id, seat: 1, hand_id: turn_id, turn_id, player_id: 'p1', turn_seconds: 1 + table / 10,
      format: 'cash', connected: false, ...(table ? BETTING : DISCARD),
    });
    turns[table] = turn;
    if ((number + table) % 3 === 0) setTimeout(() => turn.act('call'), 500);
    const { by, card = null, decision } = await turn.outcome;
    const times = { started, ended: Date.now() / 1000, deadline: turn.deadline && turn.deadline / 1000 };
    console.log(JSON.stringify({
      table_id, turn_id, turn_seconds: turn.event.turn_seconds, ...times, by, card,
      act_by: actBy[`${table_id}/${turn_id}`] ?? 0,
      connected: decision?.connected ?? null,
      decided: decision ? new Date(decision.deadline) / 1000 : null,
      decided_card: decision?.card ?? null,
    }));
  }
}

for (let table = 0; table < tables; table++) play(table);
for await (const input of process.stdin) for (const command of String(input)) turns.forEach(COMMANDS[command]);
