import dns from 'node:dns';
import { once } from 'node:events';
import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import amqp from 'amqplib';
import { ClientError, deferred, describe, withBrokerTimeout, withTimeout } from './errors.js';
import { tokenOf } from './messages.js';
import { refuse } from './validation.js';

export const OUTPUTS = 'seatwarden.decisions';
const REPLIES = 'amq.rabbitmq.reply-to';
const CONTENT_TYPE = 'application/cloudevents+json';
const BATCH_CONTENT_TYPE = 'application/cloudevents-batch+json';
const QUEUE_ARGUMENTS = { 'x-queue-type': 'quorum', 'x-expires': 300_000 };
const REFUSED_HOST = "Check that the URL's virtual host exists, is running, admits this user and is not full";
const START_A_WORKER = 'start a worker on this virtual host with `seatwarden run`';
const PREFETCH = 1000;
// The errors by which the broker denies access: a pattern, the ClientError's code, and the fix. They are recognized
// by their text, because amqplib gives handshake errors no code.
const DENIALS = [
  [/^Handshake terminated by server: 403/, 'authentication', 'Check the user name and password in the URL'],
  [/ACCESS_REFUSED/, 'permission', "Connect as a user with the permissions of this client's role"],
  [/user_id property/, 'permission', 'Set userId to the authenticated user'],
];
/** The time limit for the DNS lookup of each URL's host. A URL has an entry only after a lookup has timed out. */
const lookupLimits = new WeakMap();

function isValidUrl(text) {
  if (!/^amqps?:\/\/[^/?#]/.test(text) || !URL.canParse(text)) return false;
  return new URL(text).port !== '0';
}

/**
 * Return the broker's URLs, with a default heartbeat. The error for an invalid URL omits the URL, to hide its
 * password.
 */
export function parseUrls(role, url) {
  const texts = [url].flat();
  if (!texts.length || !texts.every(isValidUrl)) {
    refuse(role, 'the first argument must be amqp[s]://user:password@host/vhost, or an array of such URLs');
  }
  return texts.map((text) => {
    const parsed = new URL(text);
    if (parsed.searchParams.has('no_verify_ssl')) {
      refuse(role, 'certificates are always verified: to trust a private CA, set socketOptions.ca');
    }
    if (!parsed.searchParams.has('heartbeat')) parsed.searchParams.set('heartbeat', '5');
    // Turn off amqplib's limit on the size of a frame. A proxy's HTTP error looks like a huge frame. If that error
    // arrived with the end of the handshake, amqplib would reject the frame before any error listener was attached,
    // which would end the process.
    parsed.searchParams.set('maxFrameSize', '0');
    return parsed;
  });
}

/** Return a ClientError if an AMQP error means that the broker denied access, or else undefined. */
export function denial(error) {
  for (const [pattern, code, fix] of DENIALS) {
    if (pattern.test(error.message)) return new ClientError(code, fix, error);
  }
  return undefined;
}

/** Return the error that ended a connection, with the fix if it is a common mistake. */
function explain(error) {
  if (!error) return new Error('The connection closed');
  // A refused virtual host is retried, unlike a denial. amqplib drops the broker's reason, so a wrong name looks
  // the same as a virtual host that is stopped, or has reached its connection limit.
  if (/got <ConnectionClose/.test(error.message)) return new Error(REFUSED_HOST);
  if (/NOT_FOUND - no exchange/.test(error.message)) return new Error(`${error.message}: ${START_A_WORKER}`);
  return error;
}

/**
 * Copy the socket options, and name the option whose getter fails. Node.js omits the path from some errors of
 * `readFileSync`, such as the one for a directory.
 */
function readSocketOptions(socketOptions = {}) {
  const values = {};
  for (const name of Object.keys(socketOptions)) {
    try {
      values[name] = socketOptions[name];
    } catch (error) {
      throw new Error(`Cannot read socketOptions.${name}: ${describe(error)}`, { cause: error });
    }
  }
  return values;
}

/** One AMQP connection, for publishing or for outputs. Any failure ends it, and the client then opens another. */
export class Connection {
  #abort = new AbortController();
  #returned = new Set();
  #url;
  #options;
  #model;
  #publisher;

  /** Resolves with the error that ended the connection. */
  ended = once(this.#abort.signal, 'abort').then(() => this.#abort.signal.reason);
  isOpen = false;
  /** Whether the broker has confirmed a message. Connecting alone does not prove that publishing works. */
  hasWorked = false;
  hasBound = false;

  constructor(url, options) {
    this.#url = url;
    this.#options = { userId: decodeURIComponent(url.username) || 'guest', ...options };
  }

  get hasEnded() {
    return this.#abort.signal.aborted;
  }

  /**
   * Connect for publishing and replies, and set `isOpen` once `prepare` has finished. A failure is reported through
   * `ended`.
   */
  open(onReply, prepare) {
    return this.#open(async () => {
      await this.#guard(this.#createPublisher(onReply), 'connection');
      await prepare();
    });
  }

  /** Connect for the outputs in the process's queue. A failure is reported through `ended`. */
  openForOutputs(onOutput) {
    return this.#open(() => this.#guard(this.#subscribe(onOutput), 'subscription'), ' outputs');
  }

  /** Publish once, and resolve when the message is routed and confirmed. */
  async send({ id, routingKey, body, count }, correlationId) {
    if (!this.isOpen) throw new Error('Not connected');
    const properties = {
      persistent: true,
      mandatory: true,
      messageId: id,
      contentType: count > 1 ? BATCH_CONTENT_TYPE : CONTENT_TYPE,
      userId: this.#options.userId,
    };
    if (correlationId) {
      properties.correlationId = correlationId;
      properties.replyTo = REPLIES;
    }

    const confirmed = new Promise((resolve) => {
      this.#publisher.publish(`seatwarden.events.${this.#options.role}`, routingKey, body, properties, resolve);
    });
    const error = await this.#guard(confirmed, 'publisher confirm');
    // The broker also confirms an unroutable message, after returning it.
    const wasReturned = this.#returned.delete(id);
    if (wasReturned) throw new Error(`Unroutable: ${START_A_WORKER}`);
    if (error) throw error;
    this.hasWorked = true;
  }

  async close() {
    if (this.isOpen) {
      this.isOpen = false;
      const closed = Promise.race([this.#model.close(), this.ended]);
      await this.#guard(closed, 'shutdown').catch(this.destroy);
    }
    this.destroy();
  }

  /** Destroy the socket, without a closing handshake that a dead peer would never answer. */
  destroy = (error) => {
    this.isOpen = false;
    this.#abort.abort(explain(error));
  };

  /** End the connection if the broker does not answer in time. */
  #guard(promise, name) {
    return withBrokerTimeout(promise, this.#options.timeoutMs, () => {
      this.destroy(new Error(`The ${name} timed out`));
      return this.#abort.signal.reason;
    });
  }

  /**
   * Wait for the DNS lookup, under a time limit of its own that doubles whenever it is exceeded. With a fixed
   * limit, slow name servers could make every attempt fail.
   */
  async #guardLookup(lookedUp, connected) {
    const { hostname } = this.#url;
    if (hostname.startsWith('[') || isIP(hostname)) return; // An address needs no lookup.
    const limitMs = lookupLimits.get(this.#url) ?? this.#options.timeoutMs;
    await withTimeout(Promise.race([lookedUp, connected]), limitMs, () => {
      lookupLimits.set(this.#url, 2 * limitMs);
      return new Error(`Looking up ${hostname} took over ${limitMs} ms: check the name servers`);
    });
  }

  async #open(setUp, nameSuffix = '') {
    try {
      const lookedUp = deferred();
      const connected = this.#connect(this.#options.source + nameSuffix, lookedUp.resolve);
      await this.#guardLookup(lookedUp.promise, connected);
      await this.#guard(connected, 'connection');
      await setUp();
    } catch (error) {
      this.destroy(error);
    }
    this.isOpen = !this.hasEnded;
  }

  async #connect(name, onLookedUp) {
    const lookUp = this.#options.socketOptions?.lookup ?? dns.lookup;
    const lookup = (host, options, callback) => {
      lookUp(host, options, (...result) => {
        onLookedUp();
        callback(...result);
      });
    };
    this.#model = await amqp.connect(this.#url.href, {
      noDelay: true,
      clientProperties: { connection_name: name },
      ...readSocketOptions(this.#options.socketOptions),
      lookup,
      // Always verify the certificate, whatever the options or the environment contain. Otherwise an impostor could
      // steal the password.
      rejectUnauthorized: true,
      checkServerIdentity,
      signal: this.#abort.signal,
    });
    this.#model.on('error', this.destroy);
    this.#model.on('close', this.destroy);
  }

  async #createPublisher(onReply) {
    this.#publisher = await this.#model.createConfirmChannel();
    this.#publisher.on('error', this.destroy);
    this.#publisher.on('return', (message) => this.#returned.add(message.properties.messageId));
    const receive = (reply) => {
      if (reply) onReply(reply);
    };
    await this.#publisher.consume(REPLIES, receive, { noAck: true });
  }

  /** Declare the queue every time, because it expires during a long disconnection. */
  async #subscribe(onMessage) {
    const { role, source } = this.#options;
    const queue = `${role}.${source}`;
    const channel = await this.#model.createChannel();
    channel.on('error', this.destroy);
    await channel.assertQueue(queue, { arguments: QUEUE_ARGUMENTS });
    const prefix = role === 'engine' ? '*.*.*.*' : 'gateway';
    await channel.bindQueue(queue, OUTPUTS, `${prefix}.${tokenOf(source)}`);
    this.hasBound = true;

    await channel.prefetch(PREFETCH);
    const receive = (message) => {
      if (!message) {
        this.destroy(new Error(`The broker cancelled the consumer of ${queue}`));
        return;
      }
      onMessage(message);
      try {
        // No other process will read this queue, so there is no reason to wait for the handler.
        channel.ack(message);
      } catch (error) {
        this.destroy(error); // The redelivery will be recognized as a duplicate.
      }
    };
    // Give the newest consumer the highest priority. After the client has left a failed node, RabbitMQ keeps the
    // old consumer there until a timeout, and would deliver messages to it.
    await channel.consume(queue, receive, { priority: Date.now() });
  }
}
