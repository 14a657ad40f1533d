// A gateway notices SIGTERM and SIGINT, without changing what they do.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';

const START = `
  import { setTimeout as sleep } from 'node:timers/promises';
  import { Gateway } from 'seatwarden-client';
  const gateway = new Gateway('amqp://127.0.0.1:1', { timeoutMs: 100, logger: { warn() {}, error() {} } });
  const reasons = [];
  const queue = gateway._queue.bind(gateway);
  gateway._queue = (type, fields, options) => {
    if (type === 'player.disconnected') reasons.push(fields.reason ?? 'own');
    return queue(type, fields, options);
  };
  function sit(isAnswering = () => true) {
    const session = gateway.watch('p1', () => isAnswering() && session.pong());
    session.join('t1', 1);
    return session;
  }
`;

/** Run a server's code, in which `SIGNAL` stands for a signal's name. */
function run(signal, code) {
  const script = START + code.replaceAll('SIGNAL', `'${signal}'`);
  const options = { encoding: 'utf8', timeout: 120_000, killSignal: 'SIGKILL' };
  const result = spawnSync(process.execPath, ['--input-type=module', '--eval', script], options);
  assert.equal(result.stderr, '');
  return result;
}

for (const signal of ['SIGTERM', 'SIGINT']) {
  const ORDERS = {
    before: 'process.on(SIGNAL, stop); await gateway.start();',
    after: 'await gateway.start(); process.on(SIGNAL, stop);',
    prepended: 'await gateway.start(); process.prependListener(SIGNAL, stop);',
  };
  for (const [name, order] of Object.entries(ORDERS)) {
    test(`only sockets that are lost after ${signal} are the server's doing (handler ${name})`, () => {
      const { stdout } = run(signal, `
        let calls = 0;
        function stop() {
          calls++;
          late.close();
        }
        ${order}
        const late = sit();
        const silent = sit(() => !calls);
        sit().close();
        process.kill(process.pid, SIGNAL);
        while (silent.isAlive) await sleep(5);
        await gateway.close().catch(() => {});
        console.log(calls, ...reasons, process.listenerCount(SIGNAL));
      `);
      assert.equal(stdout, '1 own server-restart server-restart 1\n');
    });
  }

  const DEATHS = {
    'has no handler': '',
    'has removed its handler': 'process.on(SIGNAL, sit); await sleep(1); process.off(SIGNAL, sit);',
    'repeats the signal from its handler': 'process.once(SIGNAL, () => process.kill(process.pid, SIGNAL));',
    'repeats the signal only if its listener is alone': `
      process.on(SIGNAL, function die() {
        if (process.listenerCount(SIGNAL) > 1) return;
        process.off(SIGNAL, die);
        process.kill(process.pid, SIGNAL);
      });`,
  };
  for (const [name, code] of Object.entries(DEATHS)) {
    test(`${signal} ends a process that ${name}`, () => {
      const result = run(signal, `
        await gateway.start();
        sit();
        ${code}
        await sleep(1);
        process.kill(process.pid, SIGNAL);
      `);
      assert.equal(result.signal, signal);
    });
  }
}

test('a shutdown counts for a limited time', () => {
  const { stdout } = run('SIGTERM', `
    await gateway.start();
    await new Promise((resolve) => process.on(SIGNAL, resolve).kill(process.pid, SIGNAL));
    const now = performance.now();
    performance.now = () => now + 61_000;
    sit().close();
    console.log(...reasons);
    process.exit();
  `);
  assert.equal(stdout, 'own\n');
});
