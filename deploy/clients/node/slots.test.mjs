// node --test
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import test from 'node:test';
import { slotOf } from './slots.mjs';

test('slots match the test vectors', () => {
  const vectors = JSON.parse(readFileSync(new URL('../slots.json', import.meta.url)));
  for (const [tableId, slot] of vectors) assert.equal(slotOf(tableId), slot, tableId);
});
