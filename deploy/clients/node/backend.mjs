// A backend as small as it can be: one turn, on which the player is lost, and its decision.
//
//   npm ci && node backend.mjs amqp://user:password@host/vhost
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import amqp from 'amqplib';
import { slotOf } from './slots.mjs';

const TABLE = 'ring-2';
const QUEUE = 'ring-node.decisions'; // ours: one for each kind of backend that acts on decisions
const hand_id = randomUUID(); // of it turn ids are made, which must never be used again

const address = new URL(process.argv[2]);
address.searchParams.set('heartbeat', '5'); // so that a lost broker is noticed while it matters
// Made anew, with everything on it, whenever it is lost.
const recovery = { maxDelay: 2000, setup: setUp, waitForConnect: false };
let channel;
const returned = new Set(); // ids of messages that no queue took

async function setUp(connection) {
  connection.on('error', () => {}); // dealt with by the connection that recovers
  const fresh = await connection.createConfirmChannel();
  const giveUp = () => connection.close().catch(() => {});
  fresh.on('error', giveUp);
  fresh.on('return', (message) => returned.add(message.properties.messageId));
  await fresh.assertQueue(QUEUE, { durable: true }); // where the operator makes it: checkQueue
  await fresh.bindQueue(QUEUE, 'seatwarden.decisions', 'decision.made.#'); // and not this
  await fresh.consume(QUEUE, (message) => (message ? decided(fresh, message) : giveUp()));
  channel = fresh;
}

/** Publish one event, with one id and one time, until a queue has it for certain. */
async function publish(source, type, seat, data) {
  const id = randomUUID();
  const subject = seat ? `${TABLE}/${seat}` : TABLE;
  const what = { type: `seatwarden.${type}.v1`, time: new Date().toISOString(), subject, data };
  const body = Buffer.from(JSON.stringify({ specversion: '1.0', id, source, ...what }));
  while (!(await isConfirmed(id, body))) await sleep(200);
}

function isConfirmed(messageId, body) {
  const contentType = 'application/cloudevents+json';
  const options = { persistent: true, mandatory: true, messageId, contentType };
  return new Promise((resolve) => {
    // What no queue takes is returned, and confirmed after that: a confirm alone says nothing.
    const answered = (error) => resolve(!returned.delete(messageId) && !error);
    try {
      channel.publish('seatwarden.events', `${slotOf(TABLE)}.${TABLE}`, body, options, answered);
    } catch {
      resolve(false); // this channel is gone, and another on its way
    }
  });
}

/** Play a decision once, say so, and only then acknowledge it. */
async function decided(from, message) {
  const { seat, turn_id, action, rule } = JSON.parse(message.content).data;
  const close = openTurns.get(turn_id);
  if (openTurns.delete(turn_id)) { // else it is closed, or the decision has come before: drop it
    console.log(`${action}, by the rule ${rule}`);
    const acted = { hand_id, turn_id, action, by: 'decision' };
    await publish('/engines/ring-2', 'turn.acted', seat, acted);
    close();
  }
  try {
    from.ack(message);
  } catch {
    // That channel is gone: the message comes again on the next one, and is known then.
  }
}

const openTurns = new Map(); // by turn_id: whom to tell that the turn is closed
const connection = await amqp.connect(address.href, { recovery });
connection.on('connect-failed', (error) => console.error(`trying again: ${error.message}`));
connection.on('error', (error) => console.error(error.message));
await connection.waitForConnect(); // first the queue, then the first event

const player = { player_id: 'p9' };
const session = { ...player, session_id: randomUUID() };
const turn_id = `${hand_id}-1`;
const closed = new Promise((resolve) => openTurns.set(turn_id, resolve));
await publish('/gateways/eu-2', 'player.connected', 1, session);
const bet = { to_call: 100, contributed: 0, pots: [150], big_blind: 100 };
const turn = { hand_id, turn_id, ...player, turn_seconds: 2, format: 'cash', ...bet };
await publish('/engines/ring-2', 'turn.started', 1, turn);
await sleep(5); // stamps of milliseconds: a loss counts only if it is later than its connection
await publish('/gateways/eu-2', 'player.disconnected', 1, session);
await closed;
await publish('/engines/ring-2', 'hand.ended', null, { hand_id });
await connection.close();
