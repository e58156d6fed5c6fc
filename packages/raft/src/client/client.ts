import {
  Events,
  FailoverBackoff,
  FailoverServers,
  GrpError,
  parseAddress,
  systemRandom,
  type Address,
  type Cancel,
  type Clock,
  type Closable,
  type Closing,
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
import { withResolvers } from '@grp/core/compat';
import {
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
} from '@grp/core/edge';
import {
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
import { ClientConnection, isQuery, storeNameAt, tickMs, type Asked, type DoneResponse } from './connection.ts';
import { answerLost, raftError, readTimedOut, sessionRefused } from '../errors.ts';
import { dialer, type Dial, type ResolveAddress } from '../network/dial.ts';
import { positionOf } from '../position.ts';
import type { LogIndex } from '../protocol/types.ts';
import { encodeValue, decodeValue } from '../state/value-machine.ts';
import * as frames from '../network/frames.ts';
import type { ClientRefusal, ClientResponse } from '../network/frames.ts';

/** The ports of a client. */
export interface RaftClientPorts {
  readonly streams: Streams;
  readonly clock: Clock;
  readonly random?: Random;
  /** Looks up the host names in addresses, for each connection (default: `streams` does it). */
  readonly resolve?: ResolveAddress;
  /** `close` also closes `streams` (default false). */
  readonly ownsStreams?: boolean;
  /** For the client of a follower: the address of the leader that the follower knows now. Commands go there first. */
  readonly leader?: () => string | undefined;
  /** For the client of a server: the store id of that server. Others must have it, too, also at the given addresses. */
  readonly ownStore?: () => string | undefined;
}

/** Which servers a client asks, and in which group. */
export interface RaftClientOptions extends Pick<OpenOptions, 'logger' | 'onError'> {
  /**
   * Addresses of servers, as `host:port`. One running server is enough, because it sends the addresses of the others.
   */
  readonly servers: readonly string[];
  /** Default `raft`. */
  readonly group?: string;
  /** Servers of a cluster with another `--label` refuse this client (default: any cluster is right). */
  readonly label?: string | undefined;
  /** Longest time for a response, including all attempts (default 5 s). */
  readonly timeoutMs?: Millis;
  /** Encodes commands, queries and responses. It must be the same as on the servers (default: they are bytes). */
  readonly codec?: Codec;
}

/** How a client sends a command. */
export interface RequestOptions {
  /**
   * A session of `openSession`, with numbers of your own. The default is the client's session: each command is executed
   * once, however often it is sent. `none` is faster. If a connection breaks, such commands fail with
   * RAFT_OUTCOME_UNKNOWN, so use it for commands that may be repeated.
   */
  readonly session?: { readonly id: LogIndex; readonly sequence: number; readonly acknowledged: number } | 'none';
  /** Stops waiting and throws the signal's reason. If the command was sent, it may still be executed. */
  readonly signal?: AbortSignal;
  /** Longest time for the response (default: that of the client). */
  readonly timeoutMs?: Millis;
}

/** How a client reads. */
export interface ClientReadOptions {
  /**
   * True: the server responds from its own replica. This needs no majority, but the replica may lack the newest
   * commands. Default: the response contains everything that was acknowledged before the call (linearizable).
   */
  readonly isStale?: boolean;
  readonly signal?: AbortSignal;
  /** Longest time for the response (default: that of the client). */
  readonly timeoutMs?: Millis;
}

/** A connection of a client to a server has opened or broken. The client connects again by itself. */
export interface RaftClientEvent {
  readonly type: 'connected' | 'disconnected';
  readonly address: string;
}

const portChecks: OptionChecks<RaftClientPorts> = {
  streams: required(is.objectWith('dial')),
  clock: required(clockCheck),
  random: randomCheck,
  resolve: is.function,
  ownsStreams: is.flag,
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

// All waiting requests share one attempt, so attempts can be frequent. An election takes a few hundred ms.
const pauses = { firstMs: 10, maxMs: 40 };
const noSession = { id: 0, sequence: 0, acknowledged: 0 };
const untraced = new WeakSet<object>();

/** For a client inside another handle, whose own calls are traced. So one call is one span. */
export function withoutTracing<Client extends object>(client: Client): Client {
  untraced.add(client);
  return client;
}

/**
 * Sends commands and queries to a group over one stream, many at the same time. It finds the leader, connects to each
 * new one, and repeats pending requests. Each command is executed once.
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
  readonly #servers: FailoverServers;
  readonly #slow = new SlowServers();
  readonly #store: ClientStore;
  /** The last server of another store, until a request succeeds. */
  #refused: Address | undefined;
  readonly #failovers: FailoverLog;
  #hasReachedServer = false;
  readonly #backoff: FailoverBackoff;
  readonly #group: string;
  readonly #label: string | undefined;
  readonly #timeoutMs: Millis;
  readonly #codec: Codec | undefined;
  readonly #session: ClientSession;
  /** The connection for new requests. */
  #current: ClientConnection | undefined;
  /** Connections to former leaders, until all their requests have a response. */
  readonly #old = new Set<ClientConnection>();
  /** Requests that wait for the next attempt. */
  #waiting: Asked[] = [];
  #cancelPause: Cancel | undefined;
  #cancelSweep: Cancel | undefined;
  #isClosed = false;
  readonly #logger: Logger;
  readonly #stalls: Stalls;
  readonly #events: Events<RaftClientEvent>;
  readonly #ending = new Ending();
  /** Resolves after `close`. A client does not end by itself. */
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
    this.#failovers = new FailoverLog(checked.logger, ports.clock, 'raft');
    this.#backoff = new FailoverBackoff({ ...pauses, random });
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
   * Returns the state machine's response when the command was applied.
   * @throws GrpError RAFT_NO_LEADER, RAFT_OVERLOADED, RAFT_CLIENTS_REFUSED, RAFT_COMMAND_TOO_LONG, VALUE_NOT_JSON,
   * RAFT_VERSION_UNAVAILABLE (nothing was done); RAFT_COMMAND_REFUSED (`apply` has thrown); RAFT_ANSWER_LOST (it was applied); RAFT_OUTCOME_UNKNOWN,
   * RAFT_SESSION_REFUSED
   */
  propose(command: Command, options?: RequestOptions): Promise<Answer> {
    return this.#traced('raft.propose', options, () => this.#propose(command, options));
  }

  async #propose(command: Command, options: RequestOptions | undefined): Promise<Answer> {
    const { session, signal, timeoutMs } = checkOptions('raft.propose', options, clientProposeChecks);
    signal?.throwIfAborted();
    if (this.#isClosed) throw withReleasedCode(this.#closedError());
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
   * Asks the state machine's `query`, which changes nothing.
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
   * Opens a session and returns its id. If you do not pass one, `propose` uses the client's own session.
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

  /** The events from now on, until `close`. */
  events(options?: IterateOptions): AsyncIterableIterator<RaftClientEvent> {
    return this.#events.iterate(options);
  }

  /**
   * Ends all connections at once. Pending commands fail with RAFT_OUTCOME_UNKNOWN. Later calls send nothing, and fail
   * with RAFT_CLIENT_CLOSED; for `propose`, this is the `cause` of RAFT_OUTCOME_UNKNOWN. Close the `Streams` port yourself.
   */
  close(): Closing {
    return this.#ending.end(() => {
      this.#isClosed = true;
      this.#cancelPause?.();
      this.#cancelSweep?.();
      this.#stalls.stop();
      this.#store.close();
      for (const connection of [this.#current, ...this.#old]) connection?.close();
      this.#old.clear();
      for (const asked of this.#waiting.splice(0)) asked.fail(timeoutError(asked));
      this.#events.close();
      return this.#ports.ownsStreams === true ? this.#ports.streams.close() : undefined;
    }) as Closing;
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

  #ask(
    payload: Asked['payload'],
    { deadline, signal }: RequestTimeout,
    generation?: number,
    position?: LogIndex,
  ): Promise<DoneResponse> {
    const { promise, resolve: done, reject: fail } = withResolvers<DoneResponse>();
    const asked: Asked = { payload, position, deadline, generation, isUncertain: false, done, fail };
    this.#send(asked);
    this.#sweepLater();
    this.#stalls.set(this.#stall, true);
    if (signal === undefined) return promise;
    const abort = (): void => {
      asked.deadline = -Infinity; // the next sweep forgets it
      fail(signal.reason);
    };
    signal.addEventListener('abort', abort, { once: true });
    return promise.finally(() => signal.removeEventListener('abort', abort));
  }

  #send(asked: Asked): void {
    if (this.#failIfObsolete(asked)) return;
    if (this.#cancelPause === undefined) {
      const leader = isQuery(asked) ? undefined : this.#ports.leader?.();
      return this.#askAt(leader as Address | undefined, asked);
    }
    if (this.#waiting.length >= waitingMax) {
      return asked.fail(raftError('RAFT_OVERLOADED', { context: { id: 'client' } }));
    }
    this.#waiting.push(asked);
  }

  /**
   * Fails a request that must not be sent any more. In a group that has replaced that of its session, the same session
   * id could be another client's.
   */
  #failIfObsolete(asked: Asked): boolean {
    const { generation = this.#store.generation } = asked;
    if (this.#isClosed) asked.fail(timeoutError(asked));
    else if (generation !== this.#store.generation) asked.fail(sessionError('session-expired', asked));
    else return false;
    return true;
  }

  /** A server that still has the query gets no copy of it. */
  #askAt(to: Address | undefined, asked: Asked): void {
    const connection = this.#connection(to);
    if (asked.keptAs !== undefined) {
      for (const old of this.#old) if (old.address === connection.address && old.resume(asked)) return;
    }
    connection.ask(asked);
  }

  #connection(to?: Address): ClientConnection {
    if (this.#current !== undefined && (to === undefined || to === this.#current.address)) return this.#current;
    this.#leave();
    // The constructor requires at least one server, and the client never forgets it.
    const address = (to ?? this.#servers.next()) as Address;
    // All callers share the connection, so it must not keep the async context of this one.
    return (this.#current = detached(() => this.#connect(address)));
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
        gone: (connection, wasOpen) => {
          this.#old.delete(connection);
          this.#servers.failed(address);
          if (this.#current === connection) this.#current = undefined;
          if (connection.size > 0) {
            this.#failovers.retry(address, `${address} ${wasOpen ? 'has closed the connection' : 'cannot be reached'}`);
          }
          if (wasOpen) this.#emit('disconnected', address);
        },
      },
    );
  }

  /** A server has named its store. Closes the connections to other stores. */
  #checkStore(named: ClientConnection): void {
    const store = this.#store;
    // The leader that the program names is given, too.
    const isGiven = (address: Address): boolean =>
      !store.isOfNode && (store.given.includes(address) || address === this.#ports.leader?.());
    store.record(named.address, named.storeName, isGiven(named.address));

    for (const connection of [this.#current, ...this.#old]) {
      if (connection === undefined) continue;
      const { address, storeName } = connection;
      if (isGiven(address) || isExpectedStore(storeName, store.id)) continue;

      this.#servers.failed(address);
      // A server without a group may still join this one.
      if (storeName !== '') this.#failovers.otherStore((this.#refused = address));
      this.#disconnect(connection);
    }
  }

  #leaveFormerStore(successor: string): void {
    for (const connection of [this.#current, ...this.#old]) if (connection !== undefined) this.#disconnect(connection);
    this.#servers.lead(successor);
  }

  #disconnect(connection: ClientConnection): void {
    this.#old.delete(connection);
    if (connection === this.#current) this.#current = undefined;
    connection.close();
  }

  /** New requests use another connection. Requests on this one may still get a response. */
  #leave(): void {
    const former = this.#current;
    this.#current = undefined;
    if (former !== undefined && former.size > 0) this.#old.add(former);
    else former?.close();
  }

  /** Sends these requests to another server. The others still wait for this one. */
  #giveUp(connection: ClientConnection, asked: readonly Asked[]): void {
    this.#servers.failed(connection.address);
    if (asked.length > 0) this.#failovers.retry(connection.address, `${connection.address} did not respond in time`);
    if (connection === this.#current) this.#leave();
    for (const one of asked) this.#again(one);
  }

  #settle(asked: Asked, response: ClientResponse | 'not-sent', address: Address): void {
    if (response === 'not-sent') return this.#again(asked);
    if (response.type === 'done') return this.#succeed(asked, response, address);
    if (response.type === 'session-refused') return asked.fail(sessionError(response.reason, asked));
    if (response.type === 'unknown') {
      asked.isUncertain = true;
      return isRepeatable(asked) ? this.#again(asked) : asked.fail(timeoutError(asked));
    }
    const { leader, reason } = response;
    if (reason === 'query-failed') {
      const cause = errorOfText(leader || 'its log has the error');
      return asked.fail(
        raftError('RAFT_QUERY_FAILED', { context: { group: this.#group, address, reason: cause.message }, cause }),
      );
    }
    // During a deployment, only some servers may have a `query`.
    const other = reason === 'no-queries' ? this.#nextFor(asked, address) : undefined;
    if (other !== undefined) return this.#again(asked, other);
    const final = finalRefusals[reason];
    if (final !== undefined) {
      const cause = raftError(final, { context: { group: this.#group, address } });
      // The refusal says that nothing was changed, but a former leader may have stored the command.
      const mayBeApplied = asked.payload.type === 'command' && asked.isUncertain;
      return asked.fail(mayBeApplied ? raftError('RAFT_OUTCOME_UNKNOWN', { cause }) : cause);
    }
    this.#failovers.retry(address, `${address} has refused the request: ${reason}`);
    this.#servers.lead(reason === 'not-leader' && leader !== '' && leader !== address ? leader : undefined);
    return this.#again(asked, this.#servers.leader as Address | undefined);
  }

  #succeed(asked: Asked, response: DoneResponse, address: Address): void {
    this.#backoff.reset();
    // The last responses of a server that was left must not bring the client back.
    if (!isQuery(asked) || address === (this.#current?.address ?? address)) this.#servers.worked(address);
    this.#failovers.succeeded(address);
    this.#refused = undefined;
    if (this.#ports.leader === undefined) this.#store.used(); // a follower knows its group
    this.#stalls.progress();
    asked.deadline = -Infinity; // the next sweep forgets it at other servers
    asked.done(response);
  }

  /** Chooses a server that this request has not tried yet, and marks it as tried. */
  #nextFor(asked: Asked, refusing: Address): Address | undefined {
    const tried = (asked.tried ??= new Set()).add(refusing);
    const next = this.#servers.all.find((server) => !tried.has(server));
    if (next !== undefined) tried.add(next);
    return next as Address | undefined;
  }

  /**
   * Sends a request again: at once to the leader that a server has named, otherwise to another server after a pause.
   */
  #again(asked: Asked, leader?: Address): void {
    if (this.#failIfObsolete(asked)) return;
    if (leader !== undefined && this.#cancelPause === undefined && leader !== this.#current?.address) {
      return this.#askAt(leader, asked);
    }
    const { clock } = this.#ports;
    this.#cancelPause ??= clock.wakeAt(clock.now() + this.#backoff.next(), () => {
      this.#cancelPause = undefined;
      this.#leave();
      for (const one of this.#waiting.splice(0)) this.#send(one);
    });
    this.#waiting.push(asked);
  }

  // One timer for all requests, because most get a response long before their timeout.
  #sweepLater(): void {
    const { clock } = this.#ports;
    this.#cancelSweep ??= clock.wakeAt(clock.now() + tickMs, () => {
      this.#cancelSweep = undefined;
      const now = clock.now();
      const isLate = ({ deadline }: Asked): boolean => deadline <= now;
      for (const asked of this.#waiting.filter(isLate)) this.#fail(asked);
      this.#waiting = this.#waiting.filter((asked) => !isLate(asked));

      let left = this.#waiting.length;
      for (const connection of [this.#current, ...this.#old]) {
        if (connection === undefined) continue;
        for (const asked of connection.drop(isLate)) this.#fail(asked, connection);
        left += connection.size;
        this.#watch(connection);
      }
      if (left === 0) this.#stalls.set(this.#stall, false);
      if (left > 0 || this.#current?.owesResponse === true) this.#sweepLater();
    });
  }

  /** Leaves a server that does not respond, and closes the connection to a former leader after its last request. */
  #watch(connection: ClientConnection): void {
    connection.tick();
    if (connection.isSilent) this.#giveUp(connection, connection.drop(isRepeatable));
    else if (
      connection.isFruitless &&
      (connection.size === 0 || (connection.hasQuery && this.#servers.all.length > 1))
    ) {
      this.#giveUp(connection, connection.shareQueries());
    } else if (connection === this.#current) this.#leaveIfSlow(connection);
    if (connection.size === 0 && this.#old.delete(connection)) connection.close();
  }

  /** If queries advance too slowly, later ones begin at a server that may be faster. Those under way stay. */
  #leaveIfSlow({ address, slowQueryMs }: ClientConnection): void {
    if (slowQueryMs === undefined) return;
    const now = this.#ports.clock.now();
    this.#slow.note(address, slowQueryMs, now);
    const others = this.#servers.all.filter((server) => server !== address);
    const next = this.#slow.switchToFaster(others, slowQueryMs, now);
    if (next === undefined) return;
    this.#failovers.slow(address, slowQueryMs);
    this.#connection(next as Address);
  }

  readonly #stall = (): Stall => ({
    what: `A request to the Raft group ${this.#group}`,
    waitsFor: `a leader among ${this.#servers.all.join(', ')}`,
    hint: `Check that a majority of these servers runs, and that the network reaches them.${this.#portHint()}`,
  });

  /** The request has timed out. */
  #fail({ payload, isUncertain, fail }: Asked, at?: ClientConnection): void {
    const error = payload.type === 'command' && isUncertain ? raftError('RAFT_OUTCOME_UNKNOWN') : this.#noLeaderError();
    fail(at?.isMoving === true ? whileMoving(error, at.address) : error);
  }

  #noLeaderError(): GrpError {
    const refused = this.#refused === undefined ? '' : ` (${otherStoreProblem(this.#refused)})`;
    const id = `The client of the Raft group ${this.#group} asked ${this.#servers.all.join(', ')}${refused} and`;
    const error = raftError('RAFT_NO_LEADER', { context: { id } });
    return raftError('RAFT_NO_LEADER', { context: { id }, hint: `${error.hint}${this.#portHint()}` });
  }

  /** A client inside a server has its addresses from the group. */
  #portHint(): string {
    if (this.#hasReachedServer || this.#ports.leader !== undefined) return '';
    return portHint(this.#store.given, raftOffset) + bindHint(this.#store.given);
  }
}

/** The distance of a node's Raft port from its base port. */
const raftOffset = 4;

/** Refusals that end a request. */
const finalRefusals: Partial<Record<ClientRefusal, Parameters<typeof raftError>[0]>> = {
  'no-clients': 'RAFT_CLIENTS_REFUSED',
  'no-queries': 'RAFT_QUERIES_REFUSED',
};

/** The same timeout, if the link was too slow for it. */
function whileMoving({ code, kind, traits, context, hint }: GrpError, address: Address): GrpError {
  const message = `The request has no response: ${stillMoving(address)}.`;
  const next = code === 'RAFT_OUTCOME_UNKNOWN' ? hint : 'Nothing was changed.';
  return new GrpError({ code, kind, traits, context, message, hint: `Raise timeoutMs. ${next}` });
}

function timeoutError({ payload }: Asked): GrpError {
  return payload.type === 'query' ? readTimedOut() : raftError('RAFT_OUTCOME_UNKNOWN');
}

/**
 * For compatibility, `propose` of a closed client fails with RAFT_OUTCOME_UNKNOWN. Programs recognise that code, and
 * repeat the command with another client.
 */
function withReleasedCode(cause: GrpError): GrpError {
  const { message, hint, context } = cause;
  return new GrpError({ code: 'RAFT_OUTCOME_UNKNOWN', kind: 'unreachable', message, hint, context, cause });
}

function sessionError(reason: string, { payload, isUncertain }: Asked): GrpError {
  const [name] = reason.split(':', 1);
  const detail = reason.slice(reason.indexOf(':') + 1);
  if (name === frames.finalReasons.answerLost) return answerLost(new Error(detail));
  if (name === frames.finalReasons.version) {
    return raftError('RAFT_VERSION_UNAVAILABLE', { context: { problem: detail } });
  }
  if (name === frames.finalReasons.full) return raftError('RAFT_FULL', { context: { problem: detail } });
  if (name === frames.finalReasons.tooLong && payload.type === 'command') {
    return raftError('RAFT_COMMAND_TOO_LONG', { context: { bytes: payload.command.length, bytesMax: Number(detail) } });
  }
  return sessionRefused(reason, { isUncertain });
}

/**
 * A command of a session is executed once, even if it is sent again. Opening a session or sending a query twice
 * causes no harm.
 */
function isRepeatable({ payload }: Asked): boolean {
  return payload.type !== 'command' || payload.session !== 0;
}
