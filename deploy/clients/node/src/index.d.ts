import type { Decision, EngineEvents, Output, PlayerEvents, Refusal, TableState } from './events.js';

export type * from './events.js';

export interface Options {
  /** The broker's URL, or several to try in turn. */
  url: string | readonly string[];
  /** Identifies this process. It must be unique, and stay the same after a restart. */
  source: string;
  /** Receives outputs other than decisions and refusals. */
  onEvent?: (...output: Output) => unknown;
  /** Receives the refusals of this source's events. By default they are logged as errors. */
  onRefusal?: (refusal: Refusal) => unknown;
  /** Receives the error that stopped a running client. By default it is an uncaught exception. */
  onError?: (error: ClientError) => void;
  /** The limit for a connection attempt, a confirm, a query and `close`. Default: 10,000. */
  timeoutMs?: number;
  /** The limit for `start`. Default: 30,000. */
  startTimeoutMs?: number;
  /** The number of unconfirmed events to buffer. Default: 10,000. */
  maxPending?: number;
  /** The AMQP `user_id` property. Default: the user in the URL. */
  userId?: string;
  /** Passed to amqplib, for example `ca`, `cert` and `key` for TLS. */
  socketOptions?: object;
  /** Default: `console`. */
  logger?: { warn(message: string): void; error(message: string): void };
}

export interface EngineOptions extends Options {
  /** Apply the decision and await `engine.applied`, or return if the turn is already closed. */
  onDecision: (decision: Decision) => unknown;
}

export interface GatewayOptions extends Options {
  /** Divides the ping and heartbeat times, for tests with a shortened policy. Default: 1. */
  timeScale?: number;
}

declare class Client<Events> {
  readonly source: string;
  /** Connect and subscribe. Handlers may be called before this resolves. */
  start(): Promise<this>;
  /**
   * Publish an event after the table's earlier events, retrying until the broker confirms it.
   *
   * @returns The confirm. Awaiting it is optional.
   * @throws {ClientError} Immediately, if the event cannot be buffered.
   */
  publish<Type extends keyof Events>(
    type: Type,
    fields: Events[Type],
    options?: { time?: Date },
  ): Promise<void>;
  /** Return a table's state, including the effect of this client's earlier events. */
  query(tableId: string): Promise<TableState>;
  /** Wait for running handlers and buffered events, then disconnect. */
  close(): Promise<void>;
}

/** Reports turns and receives their decisions. */
export class Engine extends Client<EngineEvents> {
  constructor(options: EngineOptions);
  /** Close a turn whose decision you have applied. */
  applied(decision: Decision): Promise<void>;
  /** Take over a table's open turns and return its state. Apply any decisions in that state. */
  claim(tableId: string): Promise<TableState>;
}

/** Reports presence and receives countdowns. It sends its own resets and heartbeats. */
export class Gateway extends Client<PlayerEvents> {
  constructor(options: GatewayOptions);
  /** Open a session that ends, as of the last pong, when the socket closes or stops answering. */
  watch(socket: Socket, playerId: string): Session;
  /** Open a session for another transport. You must detect a dead connection and close it. */
  session(playerId: string): Session;
}

/** One connection of one player. Awaiting the methods, which return confirms, is optional. */
export interface Session {
  readonly id: string;
  /** Report the player as connected at a seat. `sole` ends their other sessions there. */
  join(tableId: string, seat: number, options?: { sole?: boolean }): Promise<void>;
  /** End the session at one table. */
  leave(tableId: string): Promise<void>;
  /** End the session at all its tables, as of `lastSeen` or else now. */
  close(lastSeen?: Date): Promise<unknown>;
}

/** The part of a `ws` WebSocket that `watch` uses. */
export interface Socket {
  readonly readyState: number;
  ping(): void;
  terminate(): void;
  on(event: 'pong' | 'close', listener: () => void): unknown;
  off(event: 'pong' | 'close', listener: () => void): unknown;
}

export class ClientError extends Error {
  private constructor();
  readonly code: 'authentication' | 'permission' | 'invalid' | 'buffer-full' | 'timeout' | 'closed';
}

/** Return the name of a source's queue. */
export function queueName(role: 'engine' | 'gateway', source: string): string;

/** Return a table's slot, the first word of an event's routing key. */
export function slotOf(tableId: string): number;

/** Return a table id or source as it appears in output routing keys. */
export function tokenOf(text: string): string;

export {};
