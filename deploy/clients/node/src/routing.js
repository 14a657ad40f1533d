import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';

const ESCAPES = { '%': '%25', '.': '%2E', '*': '%2A', '#': '%23' };
const GROUP_SIZE = 32;
const MAX_TOKEN_BYTES = 96;

const digest = (text) => createHash('sha256').update(text).digest('hex').slice(0, 32);

export function slotOf(tableId) {
  return crc32(tableId) % 256;
}

/** Return the routing key for a batch with events of the table's slot group. */
export function groupKey(tableId, role) {
  const first = Math.floor(slotOf(tableId) / GROUP_SIZE) * GROUP_SIZE;
  return `${first}-${first + GROUP_SIZE - 1}.${role}`;
}

export function tokenOf(text) {
  const escaped = text.replace(/[%.*#]/g, (character) => ESCAPES[character]);
  if (Buffer.byteLength(escaped) <= MAX_TOKEN_BYTES) return escaped;
  return `%%${digest(text)}`;
}

export function queueName(role, source) {
  return /^[\w.:/@-]{1,96}$/.test(source) ? `${role}.${source}` : `${role}.#${digest(source)}`;
}

export function bindingKeys(role, source) {
  const token = tokenOf(source);
  if (role === 'engine') return [`*.*.*.*.${token}`];
  return [`gateway.${token}`];
}
