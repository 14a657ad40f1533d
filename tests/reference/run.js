// Starts two engines, two gateways and the bots, injects failures, and prints the verdict as JSON.
import { fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Bot, LONG_ABSENCE_MS, observe } from './bots.js';
import { SEATS } from './hand.js';
import { graceMs, judge } from './judge.js';

const USAGE = 'Options: [--turns N] [--tables N] [--record FILE] [--amqp URL [--gateway-amqp URL]]';
const ENGINE_DOWN_MS = 8000; // Long enough for open turns to time out.

function fail(message) {
  console.error(message);
  process.exit(2);
}

function readOptions() {
  const names = ['turns', 'tables', 'record', 'amqp', 'gateway-amqp'];
  try {
    const options = Object.fromEntries(names.map((name) => [name, { type: 'string' }]));
    const values = { turns: 150, tables: 16, ...parseArgs({ options }).values };
    if (values.turns >= 1 && values.tables >= 8) return values;
    fail('--turns must be at least 1, and --tables at least 8');
  } catch (error) {
    fail(`${error.message}\n${USAGE}`);
  }
}

function supervise(child, name) {
  children.push(child);
  child.on('error', (error) => fail(`Cannot start ${name}. Is it on PATH? (${error.message})`));
  child.on('exit', (code, signal) => child.killed || fail(`${name} exited (${signal ?? code})`));
  return child;
}

async function startSeatwarden() {
  const env = { SEATWARDEN_LOG_LEVEL: 'warning', ...process.env };
  const stdio = ['pipe', 'pipe', 'inherit'];
  const child = spawn('seatwarden', ['dev', '--json', '--stdin'], { env, stdio });
  const [line] = await once(createInterface(supervise(child, 'seatwarden').stdout), 'line');
  const { amqp_url, console_url } = JSON.parse(line);
  if (console_url) console.error(`Watch the tables at ${console_url}`);
  return amqp_url;
}

async function start(file, config) {
  const env = { ...process.env, CONFIG: JSON.stringify(config) };
  const child = supervise(fork(new URL(file, import.meta.url), { env }), config.name);
  const [address] = await once(child, 'message');
  console.error(`Started ${config.name}`);
  const kill = () => {
    child.kill('SIGKILL');
    console.error(`Killed ${config.name}`);
  };
  return { address, kill };
}

function finish(verdict) {
  console.log(JSON.stringify(verdict, null, 2));
  process.exit(verdict.violations.length ? 1 : 0);
}

/** Let the bots play until the condition holds. A violation ends the run. */
async function playUntil(condition) {
  for (;;) {
    await sleep(1000);
    const verdict = judge(entries, tableIds, Date.now());
    if (verdict.violations.length) finish(verdict);
    if (condition(verdict.counts)) return verdict;
  }
}

const options = readOptions();
const children = [];
const entries = [];
const record = (entry) => entries.push({ ...entry, at: Date.now() });
const directory = mkdtempSync(`${tmpdir()}/seatwarden-reference-`);
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => fail('Interrupted'));
process.on('exit', () => {
  for (const child of children) child.kill();
  rmSync(directory, { recursive: true, maxRetries: 3 });
  if (options.record) writeFileSync(options.record, JSON.stringify(entries, null, 1));
});

const url = options.amqp ?? (await startSeatwarden());
const tableIds = Array.from({ length: options.tables }, (_, index) => `table-${index + 1}`);
const engineAddresses = [1, 2].map((number) => `${directory}/engine-${number}.sock`);
const tablesOf = (number) => tableIds.filter((_, index) => index % 2 === number - 1);
const startEngine = (number) =>
  start('engine.js', {
    url,
    name: `engine-${number}`,
    address: engineAddresses[number - 1],
    tableIds: tablesOf(number),
    directory,
  });
const startGateway = (number) =>
  start('gateway.js', {
    url: options['gateway-amqp'] ?? url,
    name: `gateway-${number}`,
    engineAddresses,
  });

const gateways = await Promise.all([1, 2].map(startGateway));
const addresses = gateways.map(({ address }) => address);
await Promise.all(tableIds.map((id) => observe(addresses[0], id, record)));
const bots = tableIds.flatMap((id) => SEATS.map((seat) => new Bot(id, seat, addresses, record)));
for (const bot of bots) bot.connect();
const engines = await Promise.all([1, 2].map(startEngine));

// Kill a gateway for good, just when one of its players has a grace period to lose. That player
// is on the first engine, so that the restart below cannot replace their turn.
await playUntil(({ turns }) => turns >= options.turns / 3);
for (const bot of bots.filter(({ tableId }) => tablesOf(1).includes(tableId))) {
  bot.on('turn', (turn) => {
    if (bot.gateway !== addresses[1] || !graceMs(turn) || Date.now() > turn.started + 500) return;
    addresses.pop();
    gateways[1].kill();
    bot.drop('gateway_killed', LONG_ABSENCE_MS);
  });
}
await playUntil((counts) => counts.grace_after_gateway_killed && counts.turns >= options.turns / 2);

engines[1].kill();
await sleep(ENGINE_DOWN_MS);
for (const table_id of tablesOf(2)) record({ type: 'restart', table_id });
await startEngine(2);
await playUntil((counts) => counts.turns >= options.turns && Object.values(counts).every(Boolean));

// A table that hung just now would go unnoticed, so each one must complete another turn.
const remainder = entries.length;
const hasMoved = (id) =>
  entries.slice(remainder).some(({ type, table_id }) => type === 'action' && table_id === id);
finish(await playUntil(() => tableIds.every(hasMoved)));
