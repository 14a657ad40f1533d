// tests/system/clients/test_node.py passes events that the service accepts, and others that it refuses.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EVENTS, TURN, check } from '../src/validation.js';

const { valid, invalid } = JSON.parse(process.env.EVENTS);

for (const [type, fields] of valid) {
  test(`accepts ${type}`, () => void check(type, fields, EVENTS.engine[type] ?? TURN));
}
for (const [type, fields] of invalid) {
  test(`refuses ${JSON.stringify(fields)}`, () => {
    assert.throws(() => check(type, fields, EVENTS.engine[type] ?? TURN), { code: 'invalid' });
  });
}
