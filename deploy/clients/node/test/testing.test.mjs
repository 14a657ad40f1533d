// tests/system/clients/test_node.py runs this with `seatwarden` on PATH.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { Engine } from 'seatwarden-client';
import { startSeatwarden } from 'seatwarden-client/testing';

test('each service is empty and has its own policy', async (t) => {
  process.env.SEATWARDEN_POLICY = 'from-the-shell';
  const seatwarden = await startSeatwarden();
  t.after(seatwarden.close);
  for (const policy of ['relax', undefined]) {
    const engine = await new Engine((await seatwarden.newService({ policy })).amqpUrl).start();
    const { paused, default_policy } = await engine.query('t1');
    engine.publish('table.paused', { table_id: 't1' });
    await engine.close();
    assert.deepEqual([paused, default_policy], [false, policy ?? 'adda52']);
  }
  await assert.rejects(seatwarden.newService({ time_scale: 5 }), { code: 'invalid' });
  await assert.rejects(seatwarden.newService({ policy: 'misspelt' }), { code: 'closed' });
});

test('a missing command is an error', async () => {
  await assert.rejects(startSeatwarden({ command: 'no-such-command' }), { code: 'invalid' });
});

test('a failed assertion in a callback fails the test run', () => {
  const script = `
    import assert from 'node:assert/strict';
    import { Engine } from 'seatwarden-client';
    import { startSeatwarden } from 'seatwarden-client/testing';
    const seatwarden = await startSeatwarden();
    const engine = await new Engine((await seatwarden.newService()).amqpUrl).start();
    process.on('uncaughtException', (error) => console.log(error.code));
    await new Promise((resolve) => engine.runTable('t1', () => assert.ok(resolve())));
    await engine.close();
    await seatwarden.close();
  `;
  assert.equal(String(execFileSync(process.execPath, ['--input-type=module', '--eval', script])), 'ERR_ASSERTION\n');
});
