import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { checkServerIdentity } from 'node:tls';
import amqp from 'amqplib';
import { ClientError, withTimeout } from './errors.js';
import { encode } from './messages.js';
import { bindingKeys, queueName } from './routing.js';

const EVENTS = 'seatwarden.events';
const OUTPUTS = 'seatwarden.decisions';
const REPLIES = 'amq.rabbitmq.reply-to';
const ACCESS_REFUSED = 403;
const RETRY_MS = 500;
const CHECK_MS = 5000;
const SOURCE_CHECK = 'source-check';
export const PREFETCH = 1000;
export const SHARING_FIX = 'give each process its own source, or pass a list of sources to choose from';
export const UNCHECKED =
  'Cannot check whether another process uses this source, because the broker refuses to count its ' +
  'consumers, as RabbitMQ 4.2.6 and 4.3.0 do. Upgrade the broker. Until then give each process its ' +
  'own single source: from a list, every process takes the first';

/** Return a ClientError if reconnecting cannot fix an AMQP error, or else undefined. */
export function permanentError(error, { role, isStarting }) {
  if (error instanceof ClientError) return error;
  // amqplib gives handshake errors no code.
  if (/^Handshake terminated by server: 403/.test(error.message)) {
    return new ClientError('authentication', 'Check the user name and password in the URL', error);
  }
  // A virtual host that is recovering looks the same, so this is permanent only at the start.
  if (isStarting && /^Expected ConnectionOpenOk; got <ConnectionClose/.test(error.message)) {
    const fix = "Check that the URL's virtual host exists and that the user has access to it";
    return new ClientError('permission', fix, error);
  }
  if (error.code === ACCESS_REFUSED) {
    return new ClientError('permission', `Connect as a user with ${role} permissions`, error);
  }
  if (/user_id property/.test(error.message)) {
    return new ClientError('permission', 'Set userId to the authenticated user', error);
  }
  return undefined;
}

/** One AMQP connection. Any failure ends it, and the client then opens another. */
export class Connection {
  #abort = new AbortController();
  #returned = new Set();
  #url;
  #options;
  #model;
  #publisher;
  #consumer;

  /** Resolves with the error that ended the connection. */
  ended = once(this.#abort.signal, 'abort').then(() => this.#abort.signal.reason);
  isOpen = false;
  /** The source whose queue this connection consumes. */
  source;

  constructor(url, options) {
    this.#url = url;
    this.#options = { userId: decodeURIComponent(url.username) || 'guest', ...options };
  }

  /** Destroy the socket, without a closing handshake that a dead peer would never answer. */
  destroy = (error) => {
    this.isOpen = false;
    this.#abort.abort(error ?? new Error('The connection closed'));
  };

  /**
   * Connect and subscribe, as `source` or else as the first source that is free.
   * A failure is reported through `ended`.
   */
  async open(source, onDelivery, onReply) {
    try {
      await this.#guard(this.#connect(onReply), 'connection');
      if (source) await this.#withQueue(source, () => this.#subscribe(source, onDelivery));
      this.source = source ?? (await this.#acquireSource(onDelivery));
    } catch (error) {
      this.destroy(error);
    }
    this.isOpen = !this.#abort.signal.aborted;
  }

  /** Resolve with null if the broker refuses. Only subscribing shows whether the user may read. */
  async countConsumers(source) {
    const channel = await this.#openChannel();
    try {
      const { consumerCount } = await channel.checkQueue(queueName(this.#options.role, source));
      await channel.close();
      return consumerCount;
    } catch (error) {
      if (error.code === ACCESS_REFUSED) return null;
      throw error;
    }
  }

  /** Publish once, and resolve when the message is routed and confirmed. */
  async send(event, correlationId) {
    if (!this.isOpen) throw new Error('Not connected');
    await this.#publish(event, correlationId);
  }

  async #publish({ id, routingKey, body, count }, correlationId) {
    const properties = {
      persistent: true,
      mandatory: true,
      messageId: id,
      contentType: `application/cloudevents${count > 1 ? '-batch' : ''}+json`,
      userId: this.#options.userId,
      ...(correlationId && { correlationId, replyTo: REPLIES }),
    };
    const confirmed = new Promise((resolve) => {
      this.#publisher.publish(EVENTS, routingKey, body, properties, resolve);
    });
    const error = await this.#guard(confirmed, 'publisher confirm');
    // The broker also confirms an unroutable message, after returning it.
    if (this.#returned.delete(id)) throw new Error('Unroutable: has the service been started?');
    if (error) throw error;
  }

  async close() {
    if (this.isOpen) {
      this.isOpen = false;
      // Closing the channel first flushes its acknowledgements.
      const closing = this.#consumer.close().then(() => this.#model.close());
      await this.#guard(Promise.race([closing, this.ended]), 'shutdown').catch(this.destroy);
    }
    this.destroy();
  }

  /** End the connection if the broker does not answer in time. */
  #guard(promise, name) {
    return withTimeout(promise, this.#options.timeoutMs, () => {
      this.destroy(new Error(`The ${name} timed out`));
      return this.#abort.signal.reason;
    });
  }

  async #connect(onReply) {
    this.#model = await amqp.connect(this.#url.href, {
      noDelay: true,
      clientProperties: { connection_name: this.#options.sources[0] },
      ...this.#options.socketOptions,
      // No option or environment variable may let an impostor steal the password.
      rejectUnauthorized: true,
      checkServerIdentity,
      signal: this.#abort.signal,
    });
    this.#model.on('error', this.destroy).on('close', this.destroy);
    this.#publisher = await this.#model.createConfirmChannel();
    this.#publisher.on('error', this.destroy);
    this.#publisher.on('return', (message) => this.#returned.add(message.properties.messageId));
    await this.#publisher.consume(REPLIES, onReply, { noAck: true });
  }

  /**
   * A source is free if its queue has no consumer. Quorum queues have no exclusive consumers, so
   * they are counted before and after subscribing. Only a client's first connection does this: after
   * a change of node, the other consumer may be its own, which that node has yet to give up.
   */
  async #acquireSource(onDelivery) {
    const { sources, sourceWaitMs } = this.#options;
    for (const deadline = performance.now() + sourceWaitMs; ; await sleep(RETRY_MS)) {
      for (const source of sources) {
        const subscribe = () => this.#subscribeIfFree(source, onDelivery);
        if (await this.#withQueue(source, subscribe)) return source;
      }
      if (performance.now() >= deadline) {
        const isCluster = [this.#options.url].flat().length > 1;
        for (const source of isCluster ? sources : []) {
          if (await this.#takeIfAbandoned(source, onDelivery)) return source;
        }
        const problem = `Another process is running as ${sources.join(', ')}: ${SHARING_FIX}`;
        throw new ClientError('source-in-use', problem);
      }
    }
  }

  /**
   * RabbitMQ counts a node's consumers for as long as that node is down. So subscribe anyway if an
   * output reaches a consumer that every working one would outrank.
   */
  async #takeIfAbandoned(source, onDelivery) {
    const { role } = this.#options;
    const channel = await this.#openChannel();
    await channel.prefetch(1);
    let receive;
    const arrived = new Promise((resolve) => (receive = resolve));
    // Of several processes that test at once, the first gets the outputs.
    await channel.consume(queueName(role, source), receive, { priority: -Date.now() });
    // The service refuses a query that has no reply address.
    const query = encode({ role, source }, 'table.query', { table_id: 'probe' });
    const body = JSON.stringify({ ...JSON.parse(query.body), id: `${SOURCE_CHECK}-${query.id}` });
    await this.#publish({ ...query, body: Buffer.from(body) });
    const message = await Promise.race([arrived, sleep(CHECK_MS, null, { ref: false })]);
    if (message) await this.#subscribe(source, onDelivery);
    if (message?.content.includes(SOURCE_CHECK)) channel.ack(message);
    await channel.close();
    return Boolean(message);
  }

  async #subscribeIfFree(source, onDelivery) {
    while (!(await this.countConsumers(source))) {
      const early = [];
      let receive = (...delivery) => early.push(delivery);
      await this.#subscribe(source, (...delivery) => receive(...delivery));
      if (((await this.countConsumers(source)) ?? 0) <= 1) {
        receive = onDelivery;
        for (const delivery of early) onDelivery(...delivery);
        return true;
      }
      // Two processes subscribed at once, and both may withdraw. This returns the early messages.
      await this.#consumer.close();
      await sleep(Math.random() * RETRY_MS);
    }
    return false;
  }

  /** Run an operation on a source's queue, declaring the queue only if it does not exist. */
  #withQueue(source, operation) {
    const attempt = operation().catch(async (error) => {
      // The code 404 alone could also mean that the queue's node is down.
      if (!/NOT_FOUND - no queue/.test(error.message)) throw error;
      await this.#declare(source);
      return operation();
    });
    return this.#guard(attempt, 'subscription');
  }

  async #openChannel() {
    const channel = await this.#model.createChannel();
    return channel.on('error', () => {}); // The failed call rejects with the same error.
  }

  async #subscribe(source, onDelivery) {
    const queue = queueName(this.#options.role, source);
    const channel = await this.#openChannel();
    await channel.prefetch(PREFETCH);
    const receive = (message) => {
      if (!message) return this.destroy(new Error(`The broker cancelled the consumer of ${queue}`));
      return onDelivery(message, () => {
        try {
          channel.ack(message);
        } catch (error) {
          this.destroy(error); // The redelivery will be recognised as a duplicate.
        }
      });
    };
    // A lost node keeps its consumers until it times out, so the newest one must outrank them.
    await channel.consume(queue, receive, { priority: Date.now() });
    this.#consumer = channel.on('error', this.destroy);
  }

  async #declare(source) {
    const { role } = this.#options;
    const queue = queueName(role, source);
    const channel = await this.#openChannel();
    try {
      await channel.checkExchange(OUTPUTS); // Otherwise the queue would be left without bindings.
      await channel.assertQueue(queue, { arguments: { 'x-queue-type': 'quorum' } });
      for (const key of bindingKeys(role, source)) await channel.bindQueue(queue, OUTPUTS, key);
    } catch (error) {
      if (error.code !== ACCESS_REFUSED) throw error;
      const fix = `ask the operator to run \`seatwarden topology add-${role} ${source}\``;
      throw new ClientError('permission', `Cannot create the queue ${queue}: ${fix}`, error);
    }
    await channel.close();
  }
}
