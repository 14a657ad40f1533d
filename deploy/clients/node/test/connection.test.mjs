// tests/system/clients/test_node.py runs this against a worker.
import assert from 'node:assert/strict';
import dns from 'node:dns';
import { once } from 'node:events';
import net from 'node:net';
import { test } from 'node:test';
import { Engine } from 'seatwarden-client';

const { ENGINE_URL } = process.env;
const HTTP_ERROR = `HTTP/1.1 503 Service Unavailable\r\n\r\n${'No server. '.repeat(400)}`;
const ENDINGS = {
  FIN: (socket) => socket.end(),
  RST: (socket) => socket.resetAndDestroy(),
  HTTP: (socket) => socket.end(HTTP_ERROR),
};
const ignore = () => {};

/** Forward to the broker, but `end` the connection with the cut's `index` once it has been sent `offset` bytes. */
async function startProxy(cut) {
  const url = new URL(ENGINE_URL);
  const { hostname, port } = url;
  const replies = []; // For each connection, the offsets at which the broker's writes began.
  const server = net.createServer({ noDelay: true }, (client) => {
    const limit = cut?.index === replies.length ? cut.offset : Infinity;
    const offsets = [];
    replies.push(offsets);
    const broker = net.connect({ host: hostname, port, noDelay: true });
    let sent = 0;
    const forward = (data) => {
      offsets.push(sent);
      client.write(data.subarray(0, limit - sent));
      sent += data.length;
      if (sent < limit) return;
      broker.destroy();
      cut.end(client);
    };
    broker.on('data', forward).on('error', ignore);
    broker.on('end', () => client.end());
    client.on('data', (data) => broker.write(data)).on('error', ignore);
    client.on('close', () => broker.destroy());
    if (limit === 0) forward(Buffer.alloc(0));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  url.port = server.address().port;
  return { url: url.href, replies, server };
}

/** Start a client, query the service, close the client, and return the warnings. */
async function useClient(url, options) {
  const logged = [];
  const log = (line) => logged.push(line);
  const engine = await new Engine(url, { logger: { warn: log, error: log }, ...options }).start();
  try {
    await engine.query('t1', { timeoutMs: 60_000 });
  } finally {
    await engine.close();
  }
  return logged;
}

async function useProxy(cut) {
  const { url, replies, server } = await startProxy(cut);
  try {
    await useClient(url);
  } finally {
    server.close();
  }
  return replies;
}

for (const [name, end] of Object.entries(ENDINGS)) {
  test(`a client recovers wherever a proxy ends a connection with ${name}`, async () => {
    const replies = await useProxy();
    for (const [index, offsets] of replies.entries()) {
      const positions = offsets.flatMap((offset) => [offset, offset + 9]); // between frames, and inside one
      await Promise.all(positions.map((offset) => useProxy({ index, offset, end })));
    }
  });
}

test('a slow name server is named as the cause, and does not keep a client out', async () => {
  const url = new URL(ENGINE_URL);
  url.hostname = 'broker.test';
  const lookup = (_host, options, callback) => setTimeout(dns.lookup, 1500, '127.0.0.1', options, callback);
  const logged = await useClient(url.href, { timeoutMs: 1000, socketOptions: { lookup } });
  assert.match(logged[0], /name servers/);
});

const BROKEN_LOGGERS = {
  throws() {
    throw new Error('no log file');
  },
  rejects: () => Promise.reject(new Error('no log file')),
};

for (const [name, log] of Object.entries(BROKEN_LOGGERS)) {
  test(`a client whose logger ${name} still reconnects, and logs to the console`, async (t) => {
    const { mock } = t.mock.method(console, 'error', ignore);
    const { url, server } = await startProxy({ index: 0, offset: 0, end: ENDINGS.RST });
    t.after(() => server.close());
    await useClient(url, { logger: { warn: log, error: log } });
    assert.match(mock.calls[0].arguments[0], /reconnecting.*no log file/);
  });
}
