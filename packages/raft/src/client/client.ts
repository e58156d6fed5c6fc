// `RaftClient` sends commands and queries to a Raft group and hides leader changes from its caller. Applications use
// it, and so do servers that forward requests to their leader.
//
// New requests go to the current connection (connection.ts). What happens next depends on the response:
// - If the server names a different leader, the client connects to that leader and resends the request immediately.
// - After other temporary refusals, or if the connection breaks, the request waits for a short backoff and then goes to
//   the next server. All waiting requests share one backoff.
// - A request that may already have been executed is resent only if that is safe. Commands are normally sent in a
//   session (client-session.ts), which makes it safe.
//
// Each request is one `Asked` record, which is reused for all its attempts. A single timer, the "sweep", fails the
// requests whose deadline has passed, and moves away from servers that make no progress.
//
// The client also checks that it is talking to the right group. A "store" is the identity of a group's data: its id and
// its lineage, a tag that changes when the group is restored or recovered. The client uses an address only if it has
// the expected store. If that store is replaced, the client follows it and increases the store's "generation", a
// counter by which it recognizes sessions that were opened in the old store. See
// docs/adr/0037-a-client-knows-its-store.md.
import {
  GrpError,
  systemRandom,
  type Address,
  type Cancel,
  type Clock,
  type Closable,
  type Codec,
  type EventName,
  type EventNamed,
  type IterateOptions,
  type Listenable,
  type Logger,
  type Millis,
  type OpenOptions,
  type Random,
  type Streams,
} from '@grp/core';
import {
  Events,
  FailoverBackoff,
  FailoverServers,
  parseAddress,
  withResolvers,
  callbackError,
  checkOptions,
  detached,
  Ending,
  guardedLogger,
  is,
  openChecks,
  reporterOf,
  required,
  Stalls,
  traced,
  waitChecks,
  type OptionChecks,
  type Stall,
  ClientStore,
  FailoverLog,
  isExpectedStore,
  otherStoreProblem,
  bindHint,
  portHint,
  SlowServers,
  stillMoving,
} from '@grp/core/internal';
import { errorOfText } from '../state/callbacks.ts';
import {
  responseTimeoutMs,
  checkLength,
  clientProposeChecks,
  clientReadChecks,
  clockCheck,
  codecCheck,
  commandBytesMax,
  messageBytesMax,
  nameCheck,
  randomCheck,
  type WaitOptions,
} from '../checks.ts';
import { ClientSession, waitingMax, type RequestTimeout } from './client-session.ts';
import { tickMs } from './connection-health.ts';
import { ClientConnection, isQuery, storeNameAt, type Asked, type DoneResponse } from './connection.ts';
import { answerLost, raftError, sessionRefused } from '../errors.ts';
import { dialer, type Dial, type ResolveAddress } from '../network/dial.ts';
import { positionOf } from '../position.ts';
import type { LogIndex } from '../protocol/types.ts';
import { encodeValue, decodeValue } from '../state/value-machine.ts';
import * as frames from '../network/frames.ts';
import type { ClientRefusal, ClientResponse } from '../network/frames.ts';

/** What a client needs from its environment, such as the network and a clock. */
export interface RaftClientPorts {
  readonly streams: Streams;
  readonly clock: Clock;
  readonly random?: Random;
  /** Resolves the host name of an address before each connection attempt. By default, `streams` does this. */
  readonly resolve?: ResolveAddress;
  /** Whether `close` also closes `streams` (default false). */
  readonly ownsStreams?: boolean;
  /**
   * For a client that runs inside a server: returns the address of the leader, if that server knows it. Commands are
   * sent there first.
   */
  readonly leader?: () => string | undefined;
  /**
   * For a client that runs inside a server: returns that server's store id, which identifies its group. The client then
   * requires this id of every server, including those listed in `servers`.
   */
  readonly ownStore?: () => string | undefined;
}

/** Options of a `RaftClient`. */
export interface RaftClientOptions extends Pick<OpenOptions, 'logger' | 'onError'> {
  /**
   * Addresses of servers, as `host:port`. One running server is enough, because it tells the client about the others.
   */
  readonly servers: readonly string[];
  /** The name of the group (default `raft`). */
  readonly group?: string;
  /**
   * The cluster's label. Servers that were started with a different `--label` refuse this client. By default, any
   * cluster is accepted.
   */
  readonly label?: string | undefined;
  /** How long a call waits for its response, including all retries (default 5 s). */
  readonly timeoutMs?: Millis;
  /** Encodes commands, queries and responses. It must match the codec of the servers. Without one, they are bytes. */
  readonly codec?: Codec;
}

/** Options of `RaftClient.propose`. */
export interface RequestOptions {
  /**
   * By default, a command is sent in the client's own session, which ensures that it is executed only once, however
   * often it is resent.
   *
   * To number commands yourself, pass an `id` from `openSession`, the command's `sequence` number, and as
   * `acknowledged` the lowest number whose response you still need.
   *
   * `none` is faster, but the command fails with RAFT_OUTCOME_UNKNOWN if the connection breaks. Use it for commands
   * that are safe to repeat.
   */
  readonly session?: { readonly id: LogIndex; readonly sequence: number; readonly acknowledged: number } | 'none';
  /** Stops waiting and throws the signal's reason. If the command was sent, it may still be executed. */
  readonly signal?: AbortSignal;
  /** How long to wait for the response (default: the client's `timeoutMs`). */
  readonly timeoutMs?: Millis;
}

/** Options of `RaftClient.read`. */
export interface ClientReadOptions {
  /**
   * With true, the server answers from its own replica. That works without a majority, but the replica may lack the
   * newest commands. By default, reads are linearizable: they see every command that was acknowledged before the call.
   */
  readonly isStale?: boolean;
  readonly signal?: AbortSignal;
  /** How long to wait for the response (default: the client's `timeoutMs`). */
  readonly timeoutMs?: Millis;
}

/** Reports that a connection to a server has opened or broken. The client reconnects by itself. */
export interface RaftClientEvent {
  readonly type: 'connected' | 'disconnected';
  readonly address: string;
}

const portChecks: OptionChecks<RaftClientPorts> = {
  streams: required(is.objectWith('dial')),
  clock: required(clockCheck),
  random: randomCheck,
  resolve: is.function,
  ownsStreams: is.boolean,
  leader: is.function,
  ownStore: is.function,
};

export const clientChecks: OptionChecks<RaftClientOptions> = {
  servers: required(is.listOf(is.string)),
  group: nameCheck,
  label: is.either(nameCheck, is.oneOf('')),
  timeoutMs: is.timeout,
  codec: codecCheck,
  logger: openChecks.logger,
  onError: openChecks.onError,
};

// The backoff between attempts. It can be short, because all waiting requests share one attempt, and an election takes
// only a few hundred milliseconds.
const backoffTimings = { firstMs: 10, maxMs: 40 };
/** The session fields of a command that is sent without a session. */
const noSession = { id: 0, sequence: 0, acknowledged: 0 };
const untraced = new WeakSet<object>();

/** Turns off tracing for a client that is used inside an object that traces its own calls, to avoid duplicate spans. */
export function withoutTracing<Client extends object>(client: Client): Client {
  untraced.add(client);
  return client;
}

/**
 * A client of a Raft group. It finds the leader, follows leader changes, and resends pending requests. By default, a
 * command is executed only once, however often it is resent. Concurrent commands and queries share one connection.
 * @example
 * const client = new RaftClient<{ add: number }, number>(ports, {
 *   servers: ['127.0.0.1:7950'],
 *   codec: jsonCodec,
 * });
 * console.log(await client.propose({ add: 1 }));
 */
export class RaftClient<Command = Uint8Array, Answer = Uint8Array, Query = Command, Result = Answer>
  implements Listenable<RaftClientEvent>, Closable
{
  readonly #ports: RaftClientPorts;
  readonly #dial: Dial;
  /** The given and learnt addresses, in the order in which to try them. The presumed leader comes first. */
  readonly #servers: FailoverServers;
  /** Remembers how long slow queries have waited at each server. */
  readonly #slowServers = new SlowServers();
  readonly #store: ClientStore;
  /** The last server that turned out to have a different store, for error messages. A successful request clears it. */
  #otherStoreAt: Address | undefined;
  readonly #failoverLog: FailoverLog;
  #hasReachedServer = false;
  readonly #backoff: FailoverBackoff;
  readonly #group: string;
  readonly #label: string | undefined;
  readonly #timeoutMs: Millis;
  readonly #codec: Codec | undefined;
  readonly #session: ClientSession;
  /** The connection for new requests. */
  #current: ClientConnection | undefined;
  /** These connections get no new requests. Each stays open until its pending requests have ended. */
  readonly #retired = new Set<ClientConnection>();
  /** Requests that wait for the backoff to end. New requests join them while it is running. */
  #backoffQueue: Asked[] = [];
  #cancelBackoff: Cancel | undefined;
  #cancelSweep: Cancel | undefined;
  #isClosed = false;
  readonly #logger: Logger;
  /** Logs a warning if requests are pending and none succeeds for a long time. */
  readonly #stalls: Stalls;
  readonly #events: Events<RaftClientEvent>;
  readonly #ending = new Ending();
  /** Resolves after `close`. A client never closes by itself. */
  readonly closed: Promise<Error | undefined> = this.#ending.closed;

  /** @throws GrpError ADDRESS_INVALID, RAFT_SERVERS_MISSING, ARGUMENT_INVALID */
  constructor(givenPorts: RaftClientPorts, options: RaftClientOptions) {
    const ports = checkOptions('new RaftClient', givenPorts, portChecks);
    const checked = checkOptions('new RaftClient', options, clientChecks);
    const { servers, group = 'raft', timeoutMs = responseTimeoutMs, codec, onError } = checked;
    const { random = systemRandom() } = ports;
    if (servers.length === 0) throw raftError('RAFT_SERVERS_MISSING', { context: { group } });
    for (const server of servers) parseAddress(server);
    this.#ports = ports;
    this.#dial = dialer(ports, ports.resolve);
    this.#servers = new FailoverServers({ servers: [...servers], random });
    this.#store = new ClientStore(
      { given: servers },
      {
        clock: ports.clock,
        logger: checked.logger,
        prefix: 'raft',
        servers: () => this.#servers.all,
        nameAt: (server, signal) => storeNameAt(this.#dial, server as Address, { group, label: options.label }, signal),
        onChange: (server) => this.#leaveFormerStore(server),
        ownStore: ports.ownStore,
      },
    );
    this.#failoverLog = new FailoverLog(checked.logger, ports.clock, 'raft');
    this.#backoff = new FailoverBackoff({ ...backoffTimings, random });
    this.#group = group;
    this.#label = options.label;
    this.#timeoutMs = timeoutMs;
    this.#codec = codec;
    this.#logger = guardedLogger(checked.logger);
    this.#stalls = new Stalls(ports.clock, checked.logger, 'raft.stalled');
    const report = reporterOf({ onError, logger: this.#logger }, 'raft.error');
    const failed = (cause: unknown): void => report(callbackError('A listener of a raft client', cause));
    this.#events = new Events(failed, ['connected', 'disconnected']);
    this.#session = new ClientSession({
      clock: ports.clock,
      open: async (timeout) => (await this.#ask({ type: 'register' }, timeout)).index,
      send: async (command, timeout, generation) => (await this.#ask(command, timeout, generation)).answer,
      timedOut: () => this.#noLeaderError(),
      generation: () => this.#store.generation,
    });
  }

  /**
   * Sends a command to the leader, and resolves with the state machine's response once the command has been applied.
   * @throws GrpError RAFT_NO_LEADER, RAFT_OVERLOADED, RAFT_CLIENTS_REFUSED, RAFT_COMMAND_TOO_LONG, VALUE_NOT_JSON,
   * RAFT_VERSION_UNAVAILABLE, RAFT_CLIENT_CLOSED (nothing was done); RAFT_COMMAND_REFUSED (`apply` threw);
   * RAFT_ANSWER_LOST (the command was applied); RAFT_OUTCOME_UNKNOWN, RAFT_SESSION_REFUSED (it may have been applied)
   */
  propose(command: Command, options?: RequestOptions): Promise<Answer> {
    return this.#traced('raft.propose', options, () => this.#propose(command, options));
  }

  async #propose(command: Command, options: RequestOptions | undefined): Promise<Answer> {
    const { session, signal, timeoutMs } = checkOptions('raft.propose', options, clientProposeChecks);
    const timeout = this.#startTimeout(signal, timeoutMs);
    const codec = this.#codec;
    const bytes = encodeValue(command, codec);
    checkLength(bytes, commandBytesMax);
    if (session === undefined) {
      return decodeValue(await this.#session.propose(bytes, timeout), codec, 'command') as Answer;
    }
    const { id, sequence, acknowledged } = session === 'none' ? noSession : session;
    const payload = { type: 'command', session: id, sequence, acknowledged, command: bytes } as const;
    const generation = id === 0 ? undefined : this.#store.generation;
    const { answer } = await this.#ask(payload, timeout, generation, positionOf(options));
    return decodeValue(answer, codec, 'command') as Answer;
  }

  /**
   * Runs the state machine's `query` function on a server, and resolves with its result. A read changes nothing.
   * @throws GrpError RAFT_NO_LEADER, RAFT_CLIENTS_REFUSED, RAFT_QUERIES_REFUSED, RAFT_QUERY_FAILED
   */
  read(query: Query, options?: ClientReadOptions): Promise<Result> {
    return this.#traced('raft.read', options, () => this.#read(query, options));
  }

  async #read(query: Query, options: ClientReadOptions | undefined): Promise<Result> {
    const { isStale = false, signal, timeoutMs } = checkOptions('raft.read', options, clientReadChecks);
    const timeout = this.#startTimeout(signal, timeoutMs);
    const payload = { type: 'query', isStale, query: encodeValue(query, this.#codec) } as const;
    checkLength(payload.query, messageBytesMax);
    return decodeValue((await this.#ask(payload, timeout)).answer, this.#codec, 'query') as Result;
  }

  /**
   * Opens a session and resolves with its id, for the option `session` of `propose`. You need this only to number
   * commands yourself, because the client has a session of its own.
   * @throws as `propose`
   */
  openSession(options?: WaitOptions): Promise<LogIndex> {
    return this.#traced('raft.openSession', options, async () => {
      const { signal, timeoutMs } = checkOptions('raft.openSession', options, waitChecks);
      return (await this.#ask({ type: 'register' }, this.#startTimeout(signal, timeoutMs))).index;
    });
  }

  /** Calls the listener for each event with this name, until the returned function is called. */
  on<Name extends EventName<RaftClientEvent>>(
    name: Name,
    listener: (event: EventNamed<RaftClientEvent, Name>) => void,
  ): Cancel;
  /** Calls the listener for every event. */
  on(listener: (event: RaftClientEvent) => void): Cancel;
  on(...args: [unknown, unknown?]): Cancel {
    return this.#events.on(...(args as Parameters<Events<RaftClientEvent>['on']>));
  }

  /** Iterates over the events from now until `close`. */
  events(options?: IterateOptions): AsyncIterableIterator<RaftClientEvent> {
    return this.#events.iterate(options);
  }

  /**
   * Closes all connections immediately. Pending commands fail with RAFT_OUTCOME_UNKNOWN. Pending reads and all later
   * calls fail with RAFT_CLIENT_CLOSED. The `streams` port stays open unless `ownsStreams` is set.
   */
  close(): Promise<void> {
    return this.#ending.end(() => {
      this.#isClosed = true;
      this.#cancelBackoff?.();
      this.#cancelSweep?.();
      this.#stalls.stop();
      this.#store.close();
      for (const connection of this.#connections()) connection.close();
      this.#retired.clear();
      for (const asked of this.#backoffQueue.splice(0)) this.#failIfObsolete(asked);
      this.#events.close();
      return this.#ports.ownsStreams === true ? this.#ports.streams.close() : undefined;
    });
  }

  [Symbol.dispose](): void {
    void this.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #traced<Value>(name: string, options: unknown, work: () => Promise<Value>): Promise<Value> {
    return untraced.has(this) ? work() : traced(name, options, work);
  }

  /** Returns a new call's deadline. Throws if the call is already aborted or the client is closed. */
  #startTimeout(signal: AbortSignal | undefined, timeoutMs = this.#timeoutMs): RequestTimeout {
    signal?.throwIfAborted();
    if (this.#isClosed) throw this.#closedError();
    return { deadline: this.#ports.clock.now() + timeoutMs, signal };
  }

  #closedError(): GrpError {
    return raftError('RAFT_CLIENT_CLOSED', { context: { group: this.#group } });
  }

  #emit(type: RaftClientEvent['type'], address: Address): void {
    this.#logger.log('info', `raft.client-${type}`, { group: this.#group, address });
    this.#events.emit({ type, address });
  }

  /**
   * Starts a request, and resolves when one of its attempts succeeds.
   * @param generation for a command in a session: the store generation in which the session was opened
   * @param position set only by grp's own services: a log index that was committed before the first attempt, by which
   * the leader recognizes a retry that is too old to deduplicate
   */
  #ask(
    payload: Asked['payload'],
    { deadline, signal }: RequestTimeout,
    generation?: number,
    position?: LogIndex,
  ): Promise<DoneResponse> {
    const { promise, resolve: done, reject: fail } = withResolvers<DoneResponse>();
    const asked: Asked = { payload, position, deadline, generation, isUncertain: false, done, fail };
    this.#send(asked);
    this.#scheduleSweep();
    this.#stalls.set(this.#stall, true);
    if (signal === undefined) return promise;
    const abort = (): void => {
      markEnded(asked);
      fail(signal.reason);
    };
    signal.addEventListener('abort', abort, { once: true });
    return promise.finally(() => signal.removeEventListener('abort', abort));
  }

  get #isBackingOff(): boolean {
    return this.#cancelBackoff !== undefined;
  }

  /** Sends a request now, or queues it if a backoff is running. */
  #send(asked: Asked): void {
    if (this.#failIfObsolete(asked)) return;
    if (!this.#isBackingOff) {
      const leader = isQuery(asked) ? undefined : this.#ports.leader?.();
      return this.#sendTo(leader as Address | undefined, asked);
    }
    if (this.#backoffQueue.length >= waitingMax) {
      return asked.fail(unlessUncertain(raftError('RAFT_OVERLOADED', { context: { id: 'client' } }), asked));
    }
    this.#backoffQueue.push(asked);
  }

  /**
   * Fails a request and returns true if the client is closed, or if the request's session belongs to a group that has
   * since been replaced. In the new group, the same session id could belong to another client.
   */
  #failIfObsolete(asked: Asked): boolean {
    const { generation = this.#store.generation } = asked;
    if (this.#isClosed) asked.fail(isQuery(asked) ? this.#closedError() : raftError('RAFT_OUTCOME_UNKNOWN'));
    else if (generation !== this.#store.generation) asked.fail(sessionError('session-expired', asked));
    else return false;
    return true;
  }

  /**
   * Sends a request to the given server, or by default to the current one. If a query is still pending on an earlier
   * connection to that server, waits for it there instead of sending a duplicate.
   */
  #sendTo(to: Address | undefined, asked: Asked): void {
    const connection = this.#useConnection(to);
    if (asked.sharedTickets !== undefined) {
      for (const retired of this.#retired) if (retired.address === connection.address && retired.resume(asked)) return;
    }
    connection.ask(asked);
  }

  /** Returns the current and the retired connections, in a list that stays the same if some of them are closed. */
  #connections(): readonly ClientConnection[] {
    return this.#current === undefined ? [...this.#retired] : [this.#current, ...this.#retired];
  }

  /** Returns the current connection. Opens a new one first if there is none, or if `to` is a different server. */
  #useConnection(to?: Address): ClientConnection {
    if (this.#current !== undefined && (to === undefined || to === this.#current.address)) return this.#current;
    this.#retireCurrent();
    // The constructor requires at least one server, and the client never forgets it.
    const address = (to ?? this.#servers.next()) as Address;
    // All callers share the connection, so it must not inherit this caller's async context.
    this.#current = detached(() => this.#connect(address));
    return this.#current;
  }

  #connect(address: Address): ClientConnection {
    return new ClientConnection(
      this.#dial,
      address,
      { group: this.#group, label: this.#label, checksStore: this.#store.id !== undefined },
      {
        settle: (asked, response) => this.#settle(asked, response, address),
        learn: (servers) => {
          this.#hasReachedServer = true;
          this.#servers.learn(servers);
        },
        named: (connection) => this.#checkStore(connection),
        opened: () => this.#emit('connected', address),
        oldKey: (connection) => connection === this.#current && this.#retireCurrent(),
        gone: (connection, wasOpen) => {
          this.#retired.delete(connection);
          this.#servers.failed(address);
          if (this.#current === connection) this.#current = undefined;
          if (connection.size > 0) {
            this.#failoverLog.retry(
              address,
              `${address} ${wasOpen ? 'has closed the connection' : 'cannot be reached'}`,
            );
          }
          if (wasOpen) this.#emit('disconnected', address);
        },
      },
    );
  }

  /** Records the store name that a server has sent, and closes the connections to servers of a different store. */
  #checkStore(named: ClientConnection): void {
    const store = this.#store;
    // The client takes its first id from one of `servers`, or from the address that the `leader` port names.
    const isGiven = store.given.includes(named.address) || named.address === this.#ports.leader?.();
    store.record(named.address, named.storeName, isGiven);

    for (const connection of this.#connections()) {
      const { address, storeName } = connection;
      if (isExpectedStore(storeName, store.id)) continue;

      this.#servers.failed(address);
      // An empty name is not worth reporting: that server has no group yet, and may still join ours.
      if (storeName !== '') {
        this.#otherStoreAt = address;
        this.#failoverLog.otherStore(address);
      }
      this.#disconnect(connection);
    }
  }

  /** Called when the group has been replaced. Closes all connections, and continues at a server of the new group. */
  #leaveFormerStore(successor: string): void {
    for (const connection of this.#connections()) this.#disconnect(connection);
    this.#servers.lead(successor);
  }

  #disconnect(connection: ClientConnection): void {
    this.#retired.delete(connection);
    if (connection === this.#current) this.#current = undefined;
    connection.close();
  }

  /** Stops using the current connection for new requests. It stays open as long as it has pending requests. */
  #retireCurrent(): void {
    const former = this.#current;
    this.#current = undefined;
    if (former !== undefined && former.size > 0) this.#retired.add(former);
    else former?.close();
  }

  /**
   * Marks a server as failed, and retries the given requests elsewhere. The connection's other requests stay pending.
   */
  #giveUp(connection: ClientConnection, asked: readonly Asked[]): void {
    this.#servers.failed(connection.address);
    if (asked.length > 0) this.#failoverLog.retry(connection.address, `${connection.address} did not respond in time`);
    if (connection === this.#current) this.#retireCurrent();
    for (const one of asked) this.#retry(one);
  }

  /** Handles the outcome of one attempt: completes the request, fails it, or retries it. */
  #settle(asked: Asked, response: ClientResponse | 'not-sent', address: Address): void {
    if (response === 'not-sent') return this.#retry(asked);
    if (response.type === 'done') return this.#succeed(asked, response, address);
    if (response.type === 'session-refused') return asked.fail(sessionError(response.reason, asked));
    if (response.type === 'unknown') {
      asked.isUncertain = true;
      return isRepeatable(asked) ? this.#retry(asked) : asked.fail(raftError('RAFT_OUTCOME_UNKNOWN'));
    }

    // The server has refused the request without executing it.
    const { leader, reason } = response;
    if (reason === 'query-failed') {
      // With this reason, the field `leader` carries the text of the error.
      const cause = errorOfText(leader || 'its log has the error');
      return asked.fail(
        raftError('RAFT_QUERY_FAILED', { context: { group: this.#group, address, reason: cause.message }, cause }),
      );
    }

    // During a rolling deployment, only some servers may have a `query` function, so try each before giving up.
    const untried = reason === 'no-queries' ? this.#takeUntriedServer(asked, address) : undefined;
    if (untried !== undefined) return this.#retry(asked, untried);
    const errorCode = finalRefusals[reason];
    if (errorCode !== undefined) {
      return asked.fail(unlessUncertain(raftError(errorCode, { context: { group: this.#group, address } }), asked));
    }

    // The refusal is temporary. Retry, at the leader if the server has named a different one.
    this.#failoverLog.retry(address, `${address} has refused the request: ${reason}`);
    this.#servers.lead(reason === 'not-leader' && leader !== '' && leader !== address ? leader : undefined);
    return this.#retry(asked, this.#servers.leader as Address | undefined);
  }

  #succeed(asked: Asked, response: DoneResponse, address: Address): void {
    this.#backoff.reset();
    // Prefer this server from now on, unless this is a late answer to a query from a server that the client has left.
    if (!isQuery(asked) || address === (this.#current?.address ?? address)) this.#servers.worked(address);
    this.#failoverLog.succeeded(address);
    this.#otherStoreAt = undefined;
    // `used` occasionally checks that the given addresses still lead to the same store. A client inside a server skips
    // that, because the server knows its group.
    if (this.#ports.leader === undefined) this.#store.used();
    this.#stalls.progress();
    markEnded(asked);
    asked.done(response);
  }

  /** Chooses a server that this request has not tried yet, and marks it as tried. */
  #takeUntriedServer(asked: Asked, refusing: Address): Address | undefined {
    asked.tried ??= new Set();
    const tried = asked.tried.add(refusing);
    const next = this.#servers.all.find((server) => !tried.has(server));
    if (next !== undefined) tried.add(next);
    return next as Address | undefined;
  }

  /**
   * Sends a request again. It goes out immediately if `leader` is a different server from the current one and no
   * backoff is running. Otherwise it waits for the backoff, after which the client opens a new connection.
   */
  #retry(asked: Asked, leader?: Address): void {
    if (this.#failIfObsolete(asked)) return;
    if (leader !== undefined && !this.#isBackingOff && leader !== this.#current?.address) {
      return this.#sendTo(leader, asked);
    }
    const { clock } = this.#ports;
    this.#cancelBackoff ??= clock.wakeAt(clock.now() + this.#backoff.next(), () => {
      this.#cancelBackoff = undefined;
      this.#retireCurrent();
      for (const one of this.#backoffQueue.splice(0)) this.#send(one);
    });
    this.#backoffQueue.push(asked);
  }

  /**
   * Schedules the sweep, which times out overdue requests and checks each connection. It repeats every `tickMs` while a
   * response is outstanding. One timer serves all requests, because most of them finish long before their deadline.
   */
  #scheduleSweep(): void {
    const { clock } = this.#ports;
    this.#cancelSweep ??= clock.wakeAt(clock.now() + tickMs, () => {
      this.#cancelSweep = undefined;
      const now = clock.now();
      const isLate = ({ deadline }: Asked): boolean => deadline <= now;
      for (const asked of this.#backoffQueue.filter(isLate)) this.#failTimedOut(asked);
      this.#backoffQueue = this.#backoffQueue.filter((asked) => !isLate(asked));

      let pendingCount = this.#backoffQueue.length;
      for (const connection of this.#connections()) {
        for (const asked of connection.drop(isLate)) this.#failTimedOut(asked, connection);
        pendingCount += connection.size;
        this.#checkProgress(connection);
      }
      if (pendingCount === 0) this.#stalls.set(this.#stall, false);
      if (pendingCount > 0 || this.#current?.owesResponse === true) this.#scheduleSweep();
    });
  }

  /**
   * Moves away from a server that is "silent" (nothing arrives from it), "stalled" (it completes no request) or
   * "slow" (one query takes too long). Also closes a retired connection once its last request has ended.
   */
  #checkProgress(connection: ClientConnection): void {
    connection.tick();
    if (connection.health.isSilent) this.#giveUp(connection, connection.drop(isRepeatable));
    else if (
      connection.health.isStalled &&
      (connection.size === 0 || (connection.hasQuery && this.#servers.all.length > 1))
    ) {
      // The server completes nothing. Either all its callers have given up already, or it holds queries that another
      // server could answer. Those are sent elsewhere too, and the first success wins. Pending commands stay here.
      this.#giveUp(connection, connection.shareQueries());
    } else if (connection === this.#current) this.#leaveIfSlow(connection);
    if (connection.size === 0 && this.#retired.delete(connection)) connection.close();
  }

  /** If a query takes too long here, sends new requests to a server that may be faster. Pending queries stay here. */
  #leaveIfSlow({ address, slowQueryMs }: ClientConnection): void {
    if (slowQueryMs === undefined) return;
    const now = this.#ports.clock.now();
    this.#slowServers.note(address, slowQueryMs, now);
    const others = this.#servers.all.filter((server) => server !== address);
    const next = this.#slowServers.switchToFaster(others, slowQueryMs, now);
    if (next === undefined) return;
    this.#failoverLog.slow(address, slowQueryMs);
    this.#useConnection(next as Address);
  }

  /** Describes what the client is waiting for, for the warning that is given when requests make no progress. */
  readonly #stall = (): Stall => ({
    what: `A request to the Raft group ${this.#group}`,
    waitsFor: `a leader among ${this.#servers.all.join(', ')}`,
    hint: `Check that a majority of these servers runs, and that the network reaches them.${this.#portHint()}`,
  });

  /**
   * Fails a request whose deadline has passed. `at` is the connection on which it was pending. If a large message is
   * still being transferred there, the error says so.
   */
  #failTimedOut({ payload, isUncertain, fail }: Asked, at?: ClientConnection): void {
    const error = payload.type === 'command' && isUncertain ? raftError('RAFT_OUTCOME_UNKNOWN') : this.#noLeaderError();
    fail(at?.health.isTransferring === true ? asSlowLinkError(error, at.address) : error);
  }

  #noLeaderError(): GrpError {
    const refused = this.#otherStoreAt === undefined ? '' : ` (${otherStoreProblem(this.#otherStoreAt)})`;
    const id = `The client of the Raft group ${this.#group} asked ${this.#servers.all.join(', ')}${refused} and`;
    const error = raftError('RAFT_NO_LEADER', { context: { id } });
    return raftError('RAFT_NO_LEADER', { context: { id }, hint: `${error.hint}${this.#portHint()}` });
  }

  /**
   * Suggests that the port or the bind address may be wrong, if the client has never reached a server. A client inside
   * a server gets no such hint, because its addresses come from the group and not from a user.
   */
  #portHint(): string {
    if (this.#hasReachedServer || this.#ports.leader !== undefined) return '';
    return portHint(this.#store.given, raftOffset) + bindHint(this.#store.given);
  }
}

/** A node's services listen on fixed offsets from one base port. This is the offset of the Raft port. */
const raftOffset = 4;

/** The refusals that fail a request instead of causing a retry, with their error codes. */
const finalRefusals: Partial<Record<ClientRefusal, Parameters<typeof raftError>[0]>> = {
  'no-clients': 'RAFT_CLIENTS_REFUSED',
  'no-queries': 'RAFT_QUERIES_REFUSED',
};

/** Makes the next sweep discard a request that has succeeded or was aborted, wherever it is still pending. */
function markEnded(asked: Asked): void {
  asked.deadline = -Infinity;
}

/** Rewords a timeout error to say that data was still being transferred. The code stays the same. */
function asSlowLinkError({ code, kind, traits, context, hint }: GrpError, address: Address): GrpError {
  const message = `The request has no response: ${stillMoving(address)}.`;
  const next = code === 'RAFT_OUTCOME_UNKNOWN' ? hint : 'Nothing was changed.';
  return new GrpError({ code, kind, traits, context, message, hint: `Raise timeoutMs. ${next}` });
}

/**
 * Returns an error that says that nothing was changed, unless an earlier attempt of the command may have reached a
 * former leader.
 */
function unlessUncertain(cause: GrpError, { payload, isUncertain }: Asked): GrpError {
  return payload.type === 'command' && isUncertain ? raftError('RAFT_OUTCOME_UNKNOWN', { cause }) : cause;
}

/**
 * Converts a `session-refused` response to an error. Servers also use that response for other final refusals, with a
 * reason of the form `name:detail`, because clients of every release stop retrying when they get it.
 */
function sessionError(reason: string, asked: Asked): GrpError {
  const { payload, isUncertain } = asked;
  const [name] = reason.split(':', 1);
  const detail = reason.slice(reason.indexOf(':') + 1);
  if (name === frames.finalReasons.answerLost) return answerLost(new Error(detail));
  if (name === frames.finalReasons.version) {
    return unlessUncertain(raftError('RAFT_VERSION_UNAVAILABLE', { context: { problem: detail } }), asked);
  }
  if (name === frames.finalReasons.full) return raftError('RAFT_FULL', { context: { problem: detail } });
  if (name === frames.finalReasons.tooLong && payload.type === 'command') {
    return raftError('RAFT_COMMAND_TOO_LONG', { context: { bytes: payload.command.length, bytesMax: Number(detail) } });
  }
  return sessionRefused(reason, { isUncertain });
}

/**
 * Whether a request can be resent although it may have been executed. That is safe for queries, for opening a session,
 * and for commands in a session, which the servers deduplicate. Session 0 means that there is no session.
 */
function isRepeatable({ payload }: Asked): boolean {
  return payload.type !== 'command' || payload.session !== 0;
}
