// node --test
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import test from 'node:test';
import { slotOf } from './slots.mjs';

test('slots are those of the shared file', () => {
  const shared = JSON.parse(readFileSync(new URL('../slots.json', import.meta.url)));
  for (const [tableId, slot] of shared) assert.equal(slotOf(tableId), slot, tableId);
});
