// Plays one hand of Crazy Pineapple in real time, with disconnects, and applies the decisions.
//
//   node hand.mjs amqp://user:password@host/vhost [FILE]
//
// Prints each decision as a line of JSON, and exits with status 0 if all are as expected.
// Published events are appended to FILE, which `seatwarden simulate FILE` can replay.
import { randomUUID } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import amqp from 'amqplib';
import { slotOf } from './slots.mjs';

const [url, file] = process.argv.slice(2);
// A temporary queue for this run. A real engine uses a fixed name and no expiry.
const QUEUE = `example.${randomUUID()}`;
const TABLE = 'example-hand';
const hand_id = `h${Date.now()}`;
const ENGINE = '/engines/example';
const GATEWAY = '/gateways/example';

// -- Connection: amqplib calls setUp after every reconnect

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

// -- Publishing: each message is retried unchanged until it is routed and confirmed

function event(type, subject, data, source = ENGINE) {
  const fields = { type: `seatwarden.${type}.v1`, time: new Date().toISOString(), subject, data };
  return { specversion: '1.0', id: randomUUID(), source, ...fields };
}

/** Publish one event, or several as an ordered batch. */
async function publish(...events) {
  const [first] = events;
  const routingKey = `${slotOf(TABLE)}.${first.source === ENGINE ? 'engine' : 'gateway'}`;
  const message = events.length === 1
    ? { id: first.id, contentType: 'application/cloudevents+json', body: first }
    : { id: randomUUID(), contentType: 'application/cloudevents-batch+json', body: events };
  if (file) for (const sent of events) appendFileSync(file, `${JSON.stringify(sent)}\n`);
  while (!(await tryPublish(routingKey, message))) await sleep(200);
}

function tryPublish(routingKey, { id, contentType, body }) {
  const options = { persistent: true, mandatory: true, messageId: id, contentType };
  const bytes = Buffer.from(JSON.stringify(body));
  return new Promise((resolve) => {
    // The broker also confirms unroutable messages, after returning them.
    const onConfirm = (error) => resolve(!returned.delete(id) && !error);
    try {
      channel.publish('seatwarden.events', routingKey, bytes, options, onConfirm);
    } catch {
      resolve(false); // The channel closed. Retry after reconnecting.
    }
  });
}

// -- Consuming: a decision may be a duplicate, or arrive after its turn has closed

const seen = new Set(); // A real backend persists these ids.
const openTurns = new Map(); // Maps a turn id to the callback to run when the turn closes.

async function apply(deliveryChannel, message) {
  const decision = JSON.parse(message.content);
  if (!seen.has(decision.id)) {
    seen.add(decision.id);
    console.log(JSON.stringify(decision));
    const { seat, turn_id, action, rule } = decision.data;
    await close(seat, turn_id, action, 'decision', rule);
  }
  try {
    deliveryChannel.ack(message);
  } catch {
    // The channel closed. The redelivery will be ignored as a duplicate.
  }
}

/** Close a turn. The first action wins, whether it is the player's or a decision. */
async function close(seat, turn_id, action, by, rule) {
  const onClosed = openTurns.get(turn_id);
  if (!openTurns.delete(turn_id)) return;
  await publish(event('turn.acted', `${TABLE}/${seat}`, { hand_id, turn_id, action, by }));
  onClosed(rule);
}

// -- The game

/** Start a turn, run `during`, and return the decision's rule if there is a decision. */
async function turn(seat, data, during = () => {}) {
  const turn_id = randomUUID();
  const closed = new Promise((resolve) => openTurns.set(turn_id, resolve));
  const game = { format: 'cash', variant: 'crazy_pineapple', turn_seconds: 1 };
  const ids = { hand_id, turn_id, player_id: `p${seat}` };
  await publish(event('turn.started', `${TABLE}/${seat}`, { ...ids, ...game, ...data }));
  await during(turn_id);
  return closed;
}

const bet = (to_call, contributed, pot) => ({ to_call, contributed, pots: [pot], big_blind: 100 });
const discard = (...cards) => ({ kind: 'discard', cards });

function presence(status, seat) {
  const session_id = `${hand_id}-${seat}`; // Unique per connection.
  const data = { player_id: `p${seat}`, session_id };
  return event(`player.${status}`, `${TABLE}/${seat}`, data, GATEWAY);
}

async function hand() {
  await publish(...[1, 2, 3, 4, 5].map((seat) => presence('connected', seat)));
  await publish(presence('disconnected', 2));

  // Blinds of 50 and 100 in seats 4 and 5. Seat 1 calls, 2 is disconnected and 3 times out.
  const calls = (turn_id) => sleep(300).then(() => close(1, turn_id, 'call', 'player'));
  const rules = [await turn(1, bet(100, 0, 150), calls)];
  rules.push(await turn(2, bet(100, 0, 250)));
  rules.push(await turn(3, bet(100, 0, 250)));
  // The small blind disconnects with money in the pot: 1 s turn, 3 s buffer, 15 s grace period.
  // The buffer is a short wait for delayed events.
  rules.push(await turn(4, bet(50, 50, 250), () => publish(presence('disconnected', 4))));
  rules.push(await turn(5, bet(0, 100, 250), () => publish(presence('disconnected', 5))));

  // Two simultaneous discards: seat 1 chooses a card, and seat 5 is disconnected.
  const chooses = () => publish(event('card.chosen', `${TABLE}/1`, { hand_id, card: '7c' }));
  const first = turn(1, discard('7c', 'Kd', 'Kh'), chooses);
  rules.push(...(await Promise.all([first, turn(5, discard('#1', '#2', '#3'))])));
  await publish(event('hand.ended', TABLE, { hand_id }));
  return rules.filter(Boolean).join(' ');
}

const EXPECTED =
  'nothing-in-pot turn-timeout grace-expired check-available chosen-card rightmost-card';

setTimeout(() => { console.error('timed out after 60 s'); process.exit(1); }, 60_000).unref();

const address = new URL(url);
address.searchParams.set('heartbeat', '5'); // Detect a dead connection quickly.
const recovery = { maxDelay: 2000, setup: setUp, waitForConnect: false };
const connection = await amqp.connect(address.href, { recovery });
connection.on('connect-failed', (error) => console.error(`reconnecting: ${error.message}`));
connection.on('error', (error) => console.error(error.message));
await connection.waitForConnect();
const rules = await hand();
await connection.close();

if (rules !== EXPECTED) console.error(`expected ${EXPECTED}, got ${rules}`);
process.exitCode = rules === EXPECTED ? 0 : 1;
