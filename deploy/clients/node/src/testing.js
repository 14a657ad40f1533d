import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { ClientError, failures } from './errors.js';
import { checkCall } from './validation.js';

// A stall on a busy machine must not count as an outage, which would move deadlines.
const SETTINGS = { SEATWARDEN_OUTAGE_THRESHOLD_SECONDS: '60', SEATWARDEN_LOG_LEVEL: 'warning' };

/** Throw a failed assertion of Node.js, Chai or Jest. It becomes an uncaught exception, which fails the test. */
function throwAssertion(error) {
  if (error?.name === 'AssertionError' || error?.matcherResult) throw error;
}

/** Run `seatwarden dev` for a backend's tests. `testing.d.ts` documents the options. */
export async function startSeatwarden(options) {
  const { command = 'seatwarden', environment, ...defaults } = checkCall('startSeatwarden', {}, options);
  // Do not inherit the shell's settings, which may point to a real broker.
  const inherited = Object.entries(process.env).filter(([name]) => !/^(SEATWARDEN_|PYTHONPATH$)/.test(name));
  const env = { ...Object.fromEntries(inherited), ...SETTINGS, ...environment };

  // The process exits when its input closes, so it does not outlive a test runner that is killed.
  const child = spawn(command, ['dev', '--json', '--stdin'], { env, stdio: ['pipe', 'pipe', 'inherit'] });
  const exited = new Promise((resolve) => child.on('close', resolve));
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  child.stdin.on('error', () => {}); // If the process has exited, `readReply` reports that.
  await once(child, 'spawn').catch((error) => {
    const fix = "Install the service with `pipx install 'path/to/seatwarden[http]'`, or set the option command";
    throw new ClientError('invalid', fix, error);
  });

  async function readReply() {
    const { value } = await lines.next();
    if (!value) throw new ClientError('closed', '`seatwarden dev` has exited: see its error above');
    return JSON.parse(value);
  }

  await readReply();
  failures.subscribe(throwAssertion);
  return {
    async newService(overrides) {
      const { policy, timeScale = 20 } = { ...defaults, ...checkCall('newService', {}, overrides) };
      const request = JSON.stringify({ policy, time_scale: timeScale });
      child.stdin.write(`${request}\n`);
      const reply = await readReply();
      return { amqpUrl: reply.amqp_url, consoleUrl: reply.console_url, archiveUrl: reply.archive_url, timeScale };
    },
    async close() {
      failures.unsubscribe(throwAssertion);
      child.stdin.end();
      await exited;
    },
  };
}
