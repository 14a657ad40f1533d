import { randomUUID } from 'node:crypto';
import { ClientError } from './errors.js';
import { groupKey, slotOf } from './routing.js';

const AMOUNTS = ['to_call', 'contributed', 'contributed_voluntarily', 'pots', 'big_blind', 'stack'];
const MAX_BYTES = 64 * 1024;
const MAX_BATCH_EVENTS = 256;

let lastMicroseconds = 0;

/** Return a strictly increasing timestamp, because the service orders events by their time. */
function timestamp() {
  lastMicroseconds = Math.max(Date.now() * 1000, lastMicroseconds + 1);
  const fraction = String(lastMicroseconds % 1000).padStart(3, '0');
  return new Date(Math.floor(lastMicroseconds / 1000)).toISOString().replace('Z', `${fraction}Z`);
}

/** The service cannot detect an integer that JavaScript has already rounded. */
function checkAmounts(data) {
  for (const field of AMOUNTS) {
    for (const amount of [data[field] ?? []].flat()) {
      if (typeof amount === 'string' || Number.isSafeInteger(amount)) continue;
      const fix = 'use integer numbers below 2**53, or decimal strings such as "0.50"';
      throw new ClientError('invalid', `${field} is the ${typeof amount} ${amount}: ${fix}`);
    }
  }
}

/** A slash would turn part of the id into a seat number. The service checks everything else. */
export function checkTableId(tableId) {
  if (typeof tableId !== 'string' || !/^[^/]+$/.test(tableId)) {
    throw new ClientError('invalid', `table_id is ${tableId}: use a non-empty string without "/"`);
  }
}

/** Encode an event once, so that every retry has the same id, time and content. */
export function encode({ role, source }, type, { table_id, seat, ...data }, time) {
  const isGlobal = type.startsWith('gateway.');
  if (!isGlobal) checkTableId(table_id);
  checkAmounts(data);
  const event = {
    specversion: '1.0',
    id: randomUUID(),
    source,
    type: `seatwarden.${type}.v1`,
    time: time?.toISOString() ?? timestamp(),
    subject: seat === undefined ? table_id : `${table_id}/${seat}`,
    data,
  };
  const routingKey = isGlobal ? 'all' : `${slotOf(table_id)}.${role}`;
  const group = isGlobal ? 'all' : groupKey(table_id, role);
  const body = Buffer.from(JSON.stringify(event));
  if (body.length > MAX_BYTES) {
    throw new ClientError('invalid', `The event has ${body.length} bytes: the limit is ${MAX_BYTES}`);
  }
  return { id: event.id, routingKey, group, body, count: 1 };
}

/** Change the source of an event that was encoded before the client had acquired one. */
export function setSource(event, source) {
  event.body = Buffer.from(JSON.stringify({ ...JSON.parse(event.body), source }));
}

/** Return one message with as many of a slot group's oldest events as fit. */
export function encodeBatch(events) {
  const bodies = [];
  let size = 1;
  for (const { body } of events.slice(0, MAX_BATCH_EVENTS)) {
    size += body.length + 1;
    if (size > MAX_BYTES) break;
    bodies.push(body);
  }
  if (bodies.length < 2) return events[0];
  const [{ id, group }] = events;
  return { id, routingKey: group, body: Buffer.from(`[${bodies.join()}]`), count: bodies.length };
}

/** Decode an output, shortening its type to a name such as `decision.made`. */
export function decode(body) {
  const { id, type, time, data } = JSON.parse(body);
  if (!id || !type || !data) throw new Error('id, type or data is missing');
  return { id, type: type.replace(/^seatwarden\.|\.v1$/g, ''), time, data };
}
