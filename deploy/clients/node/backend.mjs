// A minimal backend: it plays one turn in which the player disconnects, and applies the decision.
//
//   npm ci && node backend.mjs amqp://user:password@host/vhost
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import amqp from 'amqplib';
import { slotOf } from './slots.mjs';

const TABLE = 'example-node';
// A temporary queue for this run. A real engine uses a fixed name and no expiry.
const QUEUE = `example.${randomUUID()}`;
const hand_id = randomUUID(); // Turn ids derive from this and must never be reused.

const address = new URL(process.argv[2]);
address.searchParams.set('heartbeat', '5'); // Detect a dead connection quickly.
// amqplib calls setUp after every reconnect.
const recovery = { maxDelay: 2000, setup: setUp, waitForConnect: false };
let channel;
const returned = new Set(); // Ids of unroutable messages.

async function setUp(connection) {
  connection.on('error', () => {}); // The recovering connection logs errors.
  const newChannel = await connection.createConfirmChannel();
  const reconnect = () => connection.close().catch(() => {});
  newChannel.on('error', reconnect);
  newChannel.on('return', (message) => returned.add(message.properties.messageId));
  // Skip the next two calls if the operator provides the queue.
  await newChannel.assertQueue(QUEUE, { durable: true, expires: 30_000 });
  await newChannel.bindQueue(QUEUE, 'seatwarden.decisions', `decision.made.${TABLE}.*`);
  await newChannel.consume(QUEUE, (message) => (message ? apply(newChannel, message) : reconnect()));
  channel = newChannel;
}

/** Publish an event, retrying it unchanged until it is routed and confirmed. */
async function publish(role, type, seat, data) {
  const source = `/${role}s/example`;
  const id = randomUUID();
  const subject = seat ? `${TABLE}/${seat}` : TABLE;
  const fields = { type: `seatwarden.${type}.v1`, time: new Date().toISOString(), subject, data };
  const body = Buffer.from(JSON.stringify({ specversion: '1.0', id, source, ...fields }));
  while (!(await tryPublish(role, id, body))) await sleep(200);
}

function tryPublish(role, messageId, body) {
  const contentType = 'application/cloudevents+json';
  const options = { persistent: true, mandatory: true, messageId, contentType };
  return new Promise((resolve) => {
    // The broker also confirms unroutable messages, after returning them.
    const onConfirm = (error) => resolve(!returned.delete(messageId) && !error);
    try {
      channel.publish('seatwarden.events', `${slotOf(TABLE)}.${role}`, body, options, onConfirm);
    } catch {
      resolve(false); // The channel closed. Retry after reconnecting.
    }
  });
}

/** Apply a decision, publish turn.acted, then acknowledge the delivery. */
async function apply(deliveryChannel, message) {
  const { seat, turn_id, action, rule } = JSON.parse(message.content).data;
  const close = openTurns.get(turn_id);
  if (openTurns.delete(turn_id)) { // Ignore duplicates and decisions for closed turns.
    console.log(`${action}, by the rule ${rule}`);
    const acted = { hand_id, turn_id, action, by: 'decision' };
    await publish('engine', 'turn.acted', seat, acted);
    close();
  }
  try {
    deliveryChannel.ack(message);
  } catch {
    // The channel closed. The redelivery will be ignored as a duplicate.
  }
}

const openTurns = new Map(); // Maps a turn id to the callback to run when the turn closes.
const connection = await amqp.connect(address.href, { recovery });
connection.on('connect-failed', (error) => console.error(`reconnecting: ${error.message}`));
connection.on('error', (error) => console.error(error.message));
await connection.waitForConnect(); // The queue must exist before the first turn starts.

const player = { player_id: 'p9' };
const session = { ...player, session_id: randomUUID() };
const turn_id = `${hand_id}-1`;
const closed = new Promise((resolve) => openTurns.set(turn_id, resolve));
await publish('gateway', 'player.connected', 1, session);
const bet = { to_call: 100, contributed: 0, pots: [150], big_blind: 100 };
const turn = { hand_id, turn_id, ...player, turn_seconds: 2, format: 'cash', ...bet };
await publish('engine', 'turn.started', 1, turn);
await sleep(5); // A disconnect needs a later timestamp than its connect.
await publish('gateway', 'player.disconnected', 1, session);
await closed;
await publish('engine', 'hand.ended', null, { hand_id });
await connection.close();
