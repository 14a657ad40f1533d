// The wire format and the routing keys, as in the protocol reference.
//
// A table's id hashes to one of 256 *slots*, and 32 consecutive slots form a *slot group*. A single event is routed
// by its slot, and a batch by its slot group.
import { createHash, randomBytes, randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { crc32 } from 'node:zlib';
import { refuse } from './validation.js';

const MAX_BYTES = 64 * 1024;
const MAX_BATCH_EVENTS = 256;
const MAX_TOKEN_BYTES = 96;
const GROUP_SIZE = 32;
const ESCAPES = { '%': '%25', '.': '%2E', '*': '%2A', '#': '%23' };

let lastMicroseconds = 0;

const defaultName = () => hostname().replace(/[^\w.-]/g, '-').slice(0, 64);

/** Return a source that no other process has. */
export function newSource(role, name = defaultName()) {
  return `/${role}s/${name}@${randomBytes(6).toString('hex')}`;
}

export const slotOf = (tableId) => crc32(tableId) % 256;

/** Return the routing key for a batch with events of the table's slot group. */
export function groupKey(tableId) {
  const first = Math.floor(slotOf(tableId) / GROUP_SIZE) * GROUP_SIZE;
  return `${first}-${first + GROUP_SIZE - 1}`;
}

/** Return a source as one word of a routing key. */
export function tokenOf(text) {
  const escaped = text.replace(/[%.*#]/g, (character) => ESCAPES[character]);
  if (Buffer.byteLength(escaped) <= MAX_TOKEN_BYTES) return escaped;
  const digest = createHash('sha256').update(text).digest('hex');
  return `%%${digest.slice(0, 32)}`;
}

/** Return a strictly increasing timestamp, because the service orders events by their time. */
export function timestamp() {
  lastMicroseconds = Math.max(Date.now() * 1000, lastMicroseconds + 1);
  const fraction = String(lastMicroseconds % 1000).padStart(3, '0');
  const date = new Date(Math.floor(lastMicroseconds / 1000));
  return date.toISOString().replace('Z', `${fraction}Z`);
}

/** Encode an event once, so that every retry has the same id, time and content. */
export function encode({ source }, type, { table_id, seat, ...data }, { time, traceparent } = {}) {
  const event = {
    specversion: '1.0',
    id: randomUUID(),
    source,
    type: `seatwarden.${type}.v1`,
    time: time ?? timestamp(),
    subject: seat === undefined ? table_id : `${table_id}/${seat}`,
    traceparent,
    data,
  };
  const routingKey = table_id ? String(slotOf(table_id)) : 'all';
  const group = table_id ? groupKey(table_id) : 'all';
  const body = Buffer.from(JSON.stringify(event));
  if (body.length > MAX_BYTES) refuse(type, `the event has ${body.length} bytes, but the limit is ${MAX_BYTES}`);
  return { id: event.id, type, tableId: table_id, routingKey, group, body, count: 1 };
}

/**
 * Return one message with as many of a slot group's oldest events as fit. The first must not be withdrawn. Later
 * withdrawn events are left out of the message, but its `count` includes them.
 */
export function encodeBatch(events) {
  const batch = [];
  let size = 1;
  for (const event of events.slice(0, MAX_BATCH_EVENTS)) {
    size += event.body.length + 1;
    if (size > MAX_BYTES) break;
    batch.push(event);
  }
  if (batch.length < 2) return events[0];
  const [{ id, group }] = events;
  const bodies = batch.filter((event) => !event.isWithdrawn).map((event) => event.body);
  return { id, routingKey: group, body: Buffer.from(`[${bodies.join()}]`), count: batch.length };
}

/** Decode an output or a batch into an array, shortening each type to a name such as `decision.made`. */
export function decode(body) {
  const events = [JSON.parse(body)].flat();
  return events.map(({ id, type, time, data }) => {
    if (!id || !type || !data) throw new Error('id, type or data is missing');
    const name = type.replace(/^seatwarden\.|\.v1$/g, '');
    return { id, type: name, time, data };
  });
}

export const idsOf = ({ table_id, seat, hand_id, turn_id }) => ({ table_id, seat, hand_id, turn_id });
