import type {
  Decision, EngineEvents, Output, PlayerEvents, TableState, TurnStarted,
} from './events.js';

export type * from './events.js';

export interface Options {
  /** The broker's URL, or several to try in turn. */
  url: string | readonly string[];
  /** Identifies this process. From a list, it takes the first that no other process is using. */
  source: string | readonly string[];
  /** Receives outputs, such as countdowns and advice. It is retried if it throws. */
  onEvent?: (...output: Output) => unknown;
  /** Receives the error that stopped a running client. By default it is an uncaught exception. */
  onError?: (error: ClientError) => void;
  /** The limit for a connection attempt, a confirm, a query and `close`. Default: 10,000. */
  timeoutMs?: number;
  /** How long to wait for another process to release a source. Default: 20,000. */
  sourceWaitMs?: number;
  /** The number of unconfirmed events to buffer. Default: 100,000. */
  maxPending?: number;
  /** The AMQP `user_id` property. Default: the user in the URL. */
  userId?: string;
  /** Passed to amqplib, for example `ca`, `cert` and `key` for TLS. Certificates are always verified. */
  socketOptions?: object;
  /** Default: `console`. */
  logger?: { warn(message: string): void; error(message: string): void };
}

export interface EngineOptions extends Options {
  /** Only report turns. Decisions are ignored and there is no fallback: your own timer must act. */
  shadow?: boolean;
  /**
   * The most that your policies add after the turn and the time bank. It is used only until the
   * service has answered once. The default, 300, covers the bundled policies.
   */
  allowanceSeconds?: number;
}

export interface GatewayOptions extends Options {
  /** Divides the ping and heartbeat times, for tests with a shortened policy. Default: 1. */
  timeScale?: number;
}

declare class Client<Events> {
  /** The source that this process has acquired, once it has reached the broker. */
  readonly source: string | undefined;
  /**
   * Connect and subscribe. If the broker or the service is down, this resolves anyway and the client
   * keeps trying. Handlers may be called before it resolves.
   */
  start(): Promise<this>;
  /**
   * Publish an event after the table's earlier events, retrying until the broker confirms it.
   *
   * @returns The confirm. Awaiting it is optional. With a full buffer it rejects, which is logged.
   * @throws {ClientError} Immediately, if the event is invalid or the client is not running.
   */
  publish<Type extends keyof Events>(
    type: Type,
    fields: Events[Type],
    options?: { time?: Date },
  ): Promise<void>;
  /** Return a table's state, including the effect of this client's earlier events. */
  query(tableId: string, options?: { timeoutMs?: number }): Promise<TableState>;
  /** Wait for running handlers and buffered events, then disconnect. */
  close(): Promise<void>;
}

/** Starts turns and ends each of them exactly once, even while the service is down. */
export class Engine extends Client<EngineEvents> {
  constructor(options: EngineOptions);
  /** Whether the service has answered a query in the last 5 seconds. One is sent every 2. */
  readonly isAnswering: boolean;
  /** Report a turn and start its timeout. This never waits for the broker. */
  startTurn(event: TurnStarted): Turn;
  /**
   * Take over a table after a restart, or from an engine that has stopped.
   *
   * A turn keeps the time that it had at `downSince`, and a decision from before then still applies.
   * Any other turn starts again with a new `turn_id`. The table's other turns are cancelled.
   *
   * @param turns The `event` of each turn that is open according to your own storage.
   * @param options `downSince` is when actions were last accepted. `paused` leaves the table paused.
   * @returns One turn for each of `turns`, in order. Store their `event` again.
   */
  recover(
    tableId: string,
    turns?: readonly TurnStarted[],
    options?: { downSince?: Date; paused?: boolean },
  ): Promise<Turn[]>;
}

export interface Turn {
  readonly event: TurnStarted;
  /** How the turn ended, which the client has already reported. Rejects if the engine stops first. */
  readonly outcome: Promise<Outcome>;
  /** The earliest time for a fallback, or null while the table is paused. */
  readonly fallbackAt: Date | null;
  /**
   * End the turn with an action that you have validated, but not yet applied.
   *
   * @param options `data` is passed on in the outcome. Set `by` for your own timeout.
   * @returns Whether the action counts. It does not if the turn has already ended.
   */
  act(action: string, options?: { data?: unknown; by?: 'player' | 'engine' }): boolean;
  /** End the turn without an action, and return whether it was still open. */
  cancel(): boolean;
  extend(seconds: number): void;
  /** Select the card to discard if time runs out, or clear the selection. */
  choose(card: string | null): void;
}

export type Outcome =
  | { by: 'player' | 'engine'; action: string; data?: unknown }
  | { by: 'decision'; action: Decision['action']; card?: string; decision: Decision }
  | { by: 'fallback'; action: string; card?: string; reason: 'uncovered' | 'refused' | 'unavailable' }
  | { by: 'cancelled'; action?: undefined };

/** Reports presence and receives countdowns. It sends its own resets and heartbeats. */
export class Gateway extends Client<PlayerEvents> {
  constructor(options: GatewayOptions);
  /** Open a session that is lost while a pong is overdue, and ends when the socket closes. */
  watch(socket: Socket, playerId: string): Session;
  /** Open a session for another transport. You must detect a dead connection and close it. */
  session(playerId: string): Session;
}

/** One connection of one player. Its methods do not wait for the broker. */
export interface Session {
  /** Whether the session is neither closed nor waiting for an overdue pong. */
  readonly isAlive: boolean;
  /** Report the player as connected at a seat. `sole` ends their other sessions there. */
  join(tableId: string, seat: number, options?: { sole?: boolean }): void;
  /** End the session at one table. */
  leave(tableId: string): void;
  /** End the session at all its tables, as of `lastSeen` or else now. */
  close(lastSeen?: Date): void;
}

/** The part of a `ws` WebSocket that `watch` uses. */
export interface Socket {
  readonly readyState: number;
  ping(): void;
  on(event: 'pong' | 'close', listener: () => void): unknown;
  off(event: 'pong' | 'close', listener: () => void): unknown;
}

export class ClientError extends Error {
  private constructor();
  readonly code:
    | 'authentication' // The user name or password is wrong.
    | 'permission' // The user lacks a permission, or the operator must create the queue.
    | 'source-in-use' // Other processes use all of the client's sources.
    | 'invalid' // An option, table id or amount is invalid, or an event exceeds 64 KiB.
    | 'buffer-full' // Too many events are unconfirmed, so this one was dropped.
    | 'timeout' // `query` or `close` took too long. An unconfirmed event may still take effect.
    | 'closed'; // The client is not running.
}

/** Return the name of a source's queue. */
export function queueName(role: 'engine' | 'gateway', source: string): string;

/** Return a table's slot, the first word of an event's routing key. */
export function slotOf(tableId: string): number;

/** Return a table id or source as it appears in output routing keys. */
export function tokenOf(text: string): string;

export {};
