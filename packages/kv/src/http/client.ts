import {
  callServers,
  causeText,
  failoverDefaults,
  FailoverServers,
  GrpError,
  silentLogger,
  systemClock,
  systemRandom,
  type Clock,
  type Millis,
  type OpenOptions,
  type Random,
  type Setback,
} from '@grp/core';
import { anySignal, sharedAbortController } from '@grp/core/compat';
import { detached, mayRetry, Stalls, warn, within, type Stall } from '@grp/core/edge';
import {
  ClientStore,
  FailoverLog,
  isExpectedStore,
  isFinalName,
  otherStoreProblem,
  portHint,
  type KnownStore,
} from '@grp/core/internal';
import { create } from '@grp/core/wire';
import type {
  Carried,
  ExecuteOptions,
  KvBackend,
  KvMember,
  LeaseRoute,
  ReadOptions,
  WatchedRange,
  WatchOptions,
} from '../backend.ts';
import { Batcher, unwrapResult, hasLongResult, isReadOnly, readsPartly } from '../batcher.ts';
import { codeOf } from '../client/following.ts';
import { lateError } from '../client/options.ts';
import { encodeCommand, isRenewal, type CommandRequest } from '../codec.ts';
import { forgottenError, kvError } from '../errors.ts';
import { LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, RangeRequest, RangeResponse } from '../messages.ts';
import {
  parseResult,
  commandDocument,
  parseMessage,
  revisionOf,
  jsonOf,
  type JsonObject,
  type WatchLine,
} from './documents.ts';
import { Positions, type Positioned } from './positions.ts';
import { RequestQueue } from './request-queue.ts';
import { jsonFrom, type KvTransport, type TransportOptions } from './transport.ts';
import { refusesLists, WatchStreams, type OpenedStream } from './watch-streams.ts';

/** The servers of a client, also those that it has learnt. */
export interface KnownServers {
  /** As `host:port`. */
  readonly servers: readonly string[];
  /** The one to ask first (default: a random one). */
  readonly first?: string | undefined;
  /** Default: the program has given all of `servers`. */
  readonly store?: KnownStore | undefined;
}

interface KvHttpOptions extends KnownServers {
  readonly logger?: OpenOptions['logger'];
  readonly transport: KvTransport;
  readonly timeoutMs?: number | undefined;
  readonly clock?: Clock | undefined;
  readonly random?: Random | undefined;
  /** Gets a function that returns the servers that this client knows. */
  readonly leaseRoute?: ((known: () => KnownServers) => Promise<LeaseRoute>) | undefined;
}

/** Part of the response to `/v1/kv/status`. Earlier versions do not send all of it. */
interface StatusDocument extends Positioned {
  readonly storeId?: string;
  readonly servers?: readonly ({
    readonly id: string;
    readonly leader: boolean;
    readonly http: string | null;
  } & Partial<Pick<KvMember, 'name' | 'address' | 'alive'>>)[];
}

const timeoutMsDefault = 10_000;
/** If a watch has not begun after this time, another server is asked, too. */
const beginMs = 5_000;
/** More watches than this, each on its own connection, could fill the port of a server of 0.3.0. */
const aloneWatchesMax = 100;
/** So their list is offered to each server, and so many times more, because a load balancer may have newer ones. */
const listOffers = 4;
const fullWarningMs = 60_000;
/**
 * Concurrent requests. Reads that need no majority do not wait behind the others, nor do writes whose lease is running
 * out meanwhile. Further renewals do not wait at all, but are sent together.
 */
const runningMax = { usual: 64, local: 32, leased: 64, renewal: 8 } as const;
type Lane = keyof typeof runningMax;

interface RequestKind {
  readonly lane: Lane;
  /** It names a position, so that it takes effect once. */
  readonly isWrite?: boolean;
}

/** A renewal or the start of a watch is sent again after so long, because its connection may be dead. It doubles each time. */
const silentMs = failoverDefaults.silentMs;
const silentMsMax = 16_000;
const learnEveryMs = 10_000;
/** The distance of a node's HTTP API from its base port. */
const httpOffset = 7;
/** A store that has no final id yet is asked again after this time. */
const foundingMs = 500;
/** A read or a write takes some milliseconds, a change of leaders some hundred. */
const hedgeMs = 1_000;

/** Most bytes of the commands that are sent together. In base64, they stay below nginx's default limit of 1 MiB. */
const batchBytesMax = 780_000;
/** Most bytes of the commands that wait. */
const waitingBytesMax = 268_435_456;
/** How servers of earlier versions refuse several commands together, and how long each one is then sent alone. */
const unknownRoute = 'NODE_ROUTE_UNKNOWN';
const aloneMs = 60_000;

/** Whether a command can be sent together with others. Reads need no entry in the log, and the rest is rare. */
function isShared(request: CommandRequest): boolean {
  if (request.case !== 'txn') return sharedKinds.includes(request.case ?? '');
  // A server does not look into a batch, so it would count the whole range of a read with a limit.
  return !isReadOnly(request.value) && !readsPartly(request.value);
}
const sharedKinds: readonly string[] = ['put', 'deleteRange', 'leaseKeepAlive'];

/** Whether a command must not take effect twice. */
function isWrite(request: CommandRequest): boolean {
  return request.case === 'txn' ? !isReadOnly(request.value) : request.case !== 'leaseKeepAlive';
}

function laneOf(request: CommandRequest): Lane {
  if (request.case === 'leaseKeepAlive') return 'renewal';
  return request.case === 'leaseRevoke' || (request.case === 'put' && request.value.lease !== 0n) ? 'leased' : 'usual';
}

/** A read for the head of its response. */
function cheapestRead(): RangeRequest {
  return create(RangeRequest, { key: new Uint8Array(1), countOnly: true });
}

const unreached = 'Check the addresses of the servers, and that they run. An unanswered write may still take effect.';

/** Speaks to the servers of a store as if they were one. */
export class KvHttpClient implements KvBackend {
  readonly #servers: FailoverServers;
  readonly #store: ClientStore;
  readonly #failovers: FailoverLog;
  readonly #stalls: Stalls;
  readonly #positions: Positions;
  /** The connections of the open watch streams. */
  readonly #streams = new Set<AbortController>();
  readonly #transport: KvTransport;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #timeoutMs: number;
  readonly #over = sharedAbortController();
  readonly #batcher: Batcher;
  readonly #renewals: Batcher;
  readonly #queues: Readonly<Record<Lane, RequestQueue>>;
  readonly #watches: WatchStreams;
  readonly #options: KvHttpOptions;
  /** Empty once a server has responded. */
  #portHint: string;
  #learntAt = -Infinity;
  /** The servers that have been asked since `#learntAt`. */
  readonly #learntFrom = new Set<string>();
  #warnedAt = -Infinity;
  /** The greatest revision in any response. */
  #newest = 0;
  /** Until then, each command is sent alone. */
  #aloneUntil = -Infinity;

  constructor(options: KvHttpOptions) {
    const { servers, clock = systemClock(), random = systemRandom(), timeoutMs = timeoutMsDefault } = options;
    this.#options = options;
    this.#servers = new FailoverServers({ servers, random });
    this.#portHint = portHint(servers, httpOffset);
    if (options.first !== undefined) this.#servers.worked(options.first);
    this.#store = new ClientStore(options.store ?? { given: servers }, {
      clock,
      logger: options.store === undefined ? options.logger : silentLogger, // the client of the main thread warns
      prefix: 'kv',
      servers: () => this.#servers.all,
      nameAt: async (server, signal) => {
        const status: StatusDocument = await jsonFrom(await options.transport.get(server, '/v1/kv/status', { signal }));
        return status.storeId;
      },
      onChange: () => this.#leaveFormerStore(),
    });
    this.#failovers = new FailoverLog(options.logger, clock, 'kv');
    this.#stalls = new Stalls(clock, options.logger, 'kv.stalled');
    this.#positions = new Positions(clock);
    this.#transport = options.transport;
    this.#clock = clock;
    this.#random = random;
    this.#timeoutMs = timeoutMs;
    this.#batcher = this.#newBatcher('usual');
    this.#renewals = this.#newBatcher('renewal');
    const queueOf = (lane: Lane) => new RequestQueue(clock, runningMax[lane]);
    this.#queues = {
      usual: queueOf('usual'),
      local: queueOf('local'),
      leased: queueOf('leased'),
      renewal: queueOf('renewal'),
    };
    this.#watches = new WatchStreams({
      clock,
      closed: this.#over.signal,
      open: (watches, signal) => this.#open(watches, signal),
      revision: async (signal) => (await this.range(cheapestRead(), { signal, timeoutMs: Infinity })).revision,
      onFull: (error) => {
        if (clock.now() - this.#warnedAt < fullWarningMs) return;
        this.#warnedAt = clock.now();
        warn(error, `Watches of this client wait for room. ${error.hint ?? ''}`);
      },
    });
  }

  #newBatcher(lane: Lane): Batcher {
    return new Batcher({
      clock: this.#clock,
      newRequestId: () => this.#newId(),
      entryBytesMax: batchBytesMax,
      waitingBytesMax,
      sendsPartsInTurn: true,
      propose: async (batch) => {
        const commands = Buffer.from(batch.buffer, batch.byteOffset, batch.length).toString('base64');
        const response = await this.#ask('batch', { commands }, {}, { lane, isWrite: !isRenewal(batch) });
        const { answers } = response as { readonly answers: string };
        return Buffer.from(answers, 'base64');
      },
    });
  }

  async execute<Request extends CommandRequest>(
    request: Request,
    { requestId, signal, timeoutMs }: ExecuteOptions = {},
  ): Promise<Carried<Request>> {
    const isAlone = requestId !== undefined || signal !== undefined || timeoutMs !== undefined;
    const lane = laneOf(request);
    // Each lock has a lease. A program with thousands of them could not renew them one by one.
    const isCrowded = lane === 'renewal' && requestId === undefined && this.#queues.renewal.isBusy;
    if ((isCrowded || (!isAlone && isShared(request))) && this.#clock.now() >= this.#aloneUntil) {
      try {
        const command = encodeCommand(request);
        const response = isCrowded
          ? within({ signal, timeoutMs }, { clock: this.#clock, timedOut: lateError }, () =>
              this.#renewals.add(command),
            )
          : this.#batcher.add(command, hasLongResult(request));
        return this.#noted(unwrapResult<Request>(await response));
      } catch (cause) {
        if (!(cause instanceof GrpError && cause.code === unknownRoute)) throw cause;
        this.#aloneUntil = this.#clock.now() + aloneMs;
      }
    }
    const [name, body] = commandDocument(request, requestId ?? this.#newId());
    const kind = { lane, isWrite: isWrite(request) };
    return this.#noted(parseResult(request, await this.#ask(name, body, { signal, timeoutMs }, kind)));
  }

  async range(request: RangeRequest, options?: ReadOptions) {
    const lane = request.serializable ? 'local' : 'usual';
    const document = await this.#ask('range', jsonOf(RangeRequest, request), options, { lane });
    return this.#noted({
      revision: revisionOf(document),
      value: parseMessage(RangeResponse, withoutHead(document), true),
    });
  }

  async timeToLive(request: LeaseTimeToLiveRequest, options?: ReadOptions) {
    const document = await this.#ask('lease-time-to-live', jsonOf(LeaseTimeToLiveRequest, request), options);
    const value = parseMessage(LeaseTimeToLiveResponse, withoutHead(document), true);
    return { revision: revisionOf(document), value };
  }

  async leases(options?: ReadOptions): Promise<readonly bigint[]> {
    const { leases } = (await this.#ask('leases', {}, options)) as { readonly leases: readonly string[] };
    return leases.map(BigInt);
  }

  /** Servers of earlier versions do not say who is down. */
  async members({ signal, timeoutMs = this.#timeoutMs }: ReadOptions = {}): Promise<readonly KvMember[]> {
    const { servers = [] } = await this.#call(signal, timeoutMs, (server, over) =>
      this.#status(server, { signal: over, timeoutMs }),
    );
    return servers.map(({ id, name = id, leader, http, address = http ?? '', alive = true }) => {
      return { name, address, http: http ?? undefined, alive, leader };
    });
  }

  watch(range: WatchedRange, { signal }: WatchOptions = {}) {
    return this.#watches.watch(range, this.#newest, signal);
  }

  async leaseRoute(): Promise<LeaseRoute | undefined> {
    const store = this.#store;
    return this.#options.leaseRoute?.(() => ({
      servers: this.#servers.all,
      first: this.#options.first && this.#servers.leader,
      store: { given: store.given, id: store.id },
    }));
  }

  get closed(): AbortSignal {
    return this.#over.signal;
  }

  close(): void {
    this.#over.abort(kvError('KV_CLOSED'));
    this.#store.close();
  }

  #noted<Result extends { readonly revision: number }>(response: Result): Result {
    this.#newest = Math.max(this.#newest, response.revision);
    return response;
  }

  /** The response of the first server that has one: a request may reach several, and takes effect once. */
  #ask(name: string, body: object, options: ReadOptions = {}, kind: RequestKind = { lane: 'usual' }): Promise<object> {
    const { signal, timeoutMs = this.#timeoutMs } = options;
    const { lane } = kind;
    const send = async (leftMs: Millis): Promise<object> => {
      const write = kind.isWrite === true ? this.#positions.beginWrite() : undefined;
      const ask = (server: string, over: AbortSignal, onProgress?: () => void): Promise<Positioned> => {
        const post = async (position?: number): Promise<Positioned> => {
          const how = { signal: over, timeoutMs: leftMs, onProgress, position };
          const response = await this.#exchange(server, name, body, how);
          // A server without a leader responds to a local read, too, and its position can be far behind.
          if (lane !== 'local') this.#positions.note(response);
          return response;
        };
        const status = (): Promise<StatusDocument> => this.#status(server, { signal: over, timeoutMs: leftMs });
        const read = (): Promise<Positioned> =>
          this.#exchange(server, 'range', jsonOf(RangeRequest, cheapestRead()), { signal: over, timeoutMs: leftMs });
        const probe = (): Promise<Positioned | undefined> => this.#probe(server, { signal: over, timeoutMs: leftMs });
        return write === undefined ? post() : write({ server, signal: over, status, read, probe, send: post });
      };
      const response = await this.#call(signal, leftMs, lane === 'renewal' ? this.#withAttemptTimeout(ask) : ask);
      if (response.isTooOld === true) throw forgottenError();
      return response;
    };

    // A batcher paces itself. In a queue, its batches would be many and small, and each would wait for a round trip.
    const queue = this.#queues[lane];
    if (name === 'batch' || (lane === 'renewal' && queue.isBusy)) return send(timeoutMs);

    // A late revocation still frees a lock. Any other request is dropped when its caller has given up.
    const isStrict = options.timeoutMs !== undefined && name !== 'lease-revoke';
    return queue.run({ signal, timeoutMs, isStrict }, send);
  }

  /** Revokes the lease 0, which never exists. */
  async #probe(server: string, options: TransportOptions): Promise<Positioned | undefined> {
    const [name, body] = commandDocument({ case: 'leaseRevoke', value: { ID: 0n } }, this.#newId());
    return this.#exchange(server, name, body, { ...options, position: 0 }).catch((cause: unknown) => {
      if (codeOf(cause) !== 'KV_LEASE_NOT_FOUND') throw cause;
      return undefined;
    });
  }

  async #exchange(server: string, name: string, body: object, options: TransportOptions): Promise<Positioned> {
    const response: Positioned = await jsonFrom(await this.#post(server, name, body, options));
    this.#learn(server);
    this.#store.used();
    return response;
  }

  /**
   * Opens a stream at the first server that accepts it. A single watch is sent in the form that all releases know.
   * @throws GrpError if the servers are full or take no lists
   */
  async #open(watches: readonly JsonObject[], signal: AbortSignal): Promise<OpenedStream> {
    const isList = watches.length > 1;
    const body = isList ? { watches } : (watches[0] as JsonObject);
    const unavailable = new Set<string>();
    const begin = this.#withAttemptTimeout(async (server, over) => {
      // nginx gives a server that has failed one request in 10 seconds, until one has ended well. A stream does not end.
      if (unavailable.delete(server)) await this.#status(server, { signal: over }).catch(() => {});
      const response = await this.#post(server, 'watch', body, { signal: over });
      const lines = response[Symbol.asyncIterator]();
      // Servers of 0.3.0 and earlier send heartbeats while they wait for a majority. The watch has not begun then.
      for (;;) {
        const first = JSON.parse((await lines.next()).value ?? '') as WatchLine;
        if (first.events !== undefined) return { lines, first };
      }
    });

    const unused = new Set<AbortController>();
    const hasMany = this.#watches.count > aloneWatchesMax;
    let offersLeft = this.#servers.all.length + (hasMany ? listOffers : 0);
    const attempt = async (server: string) => {
      const connection = new AbortController();
      unused.add(connection);
      try {
        return { server, connection, ...(await begin(server, connection.signal)) };
      } catch (cause) {
        unused.delete(connection);
        connection.abort();
        offersLeft--;
        if (codeOf(cause) === 'KV_UNAVAILABLE') unavailable.add(server);
        const isFull = codeOf(cause) === 'KV_WATCHERS_FULL';
        if (!isFull && !(isList && refusesLists(cause))) throw cause;
        // After an error without a code, the next server is asked at once.
        if (offersLeft > 0 && (isFull || hasMany)) throw new Error(causeText(cause), { cause });
        return cause as GrpError;
      }
    };

    try {
      const outcome = await this.#call(signal, Infinity, attempt);
      if (outcome instanceof GrpError) throw outcome;
      const { server, connection, first, lines } = outcome;
      unused.delete(connection);
      this.#streams.add(connection);
      const close = (isSilent = false): void => {
        this.#streams.delete(connection);
        if (isSilent) this.#servers.failed(server);
        lines.return?.().catch(() => {});
        connection.abort();
      };
      return { first, lines, close, onLine: () => this.#store.used() };
    } finally {
      for (const connection of unused) connection.abort();
    }
  }

  /** Gives up an attempt that gets no response, so that even a client with one server tries a new connection. */
  #withAttemptTimeout<Result>(ask: (server: string, signal: AbortSignal) => Promise<Result>): typeof ask {
    const limits = new Map<string, Millis>();
    return async (server, signal) => {
      const limitMs = limits.get(server) ?? silentMs;
      const late = new AbortController();
      const cancel = this.#clock.wakeAt(this.#clock.now() + limitMs, () => {
        limits.set(server, Math.min(2 * limitMs, silentMsMax));
        late.abort();
      });
      try {
        return await ask(server, anySignal([signal, late.signal]));
      } catch (cause) {
        throw late.signal.aborted ? new Error(`no response within ${limitMs} ms`) : cause;
      } finally {
        cancel();
      }
    };
  }

  #call<Result extends object>(
    signal: AbortSignal | undefined,
    timeoutMs: number,
    ask: (server: string, signal: AbortSignal, onProgress?: () => void) => Promise<Result>,
  ): Promise<Result> {
    if (this.#over.signal.aborted) throw kvError('KV_CLOSED');
    let hint: string | undefined;
    let asked = 0;
    /** The last attempt that has failed. */
    let failed: Setback | undefined;
    /** It says more than the failures of other servers. */
    let otherStore: string | undefined;
    const attempt = async (server: string, over: AbortSignal, onProgress?: () => void): Promise<Result | Setback> => {
      asked++;
      try {
        const response = await ask(server, over, onProgress);
        this.#portHint = '';
        if (!over.aborted) this.#failovers.succeeded(server);
        return response;
      } catch (cause) {
        const code = cause instanceof GrpError ? cause.code : undefined;
        hint = code === 'NODE_ROLE_ABSENT' || code === 'KV_UNAVAILABLE' ? (cause as GrpError).hint : undefined;
        // Another server may have executed it.
        if (code === unknownRoute && asked > 1) {
          return { type: 'setback', outcome: 'refused', problem: `${server} has an earlier version` };
        }
        failed = classifyFailure(server, cause);
        if (code === 'KV_OTHER_STORE') {
          otherStore = failed.problem;
          this.#failovers.otherStore(server);
          this.#learntAt = -Infinity;
          this.#store.refused();
        } else if (!over.aborted) this.#failovers.retry(server, failed.problem);
        return failed;
      }
    };

    const stall = (): Stall => ({
      what: 'A request to the key-value store',
      waitsFor: `a response from ${this.#servers.all.join(', ')}${failed === undefined ? '' : `: ${failed.problem}`}`,
    });
    const call = callServers<Result>(attempt, {
      ...failoverDefaults,
      hedgeMs: timeoutMs === Infinity ? beginMs : hedgeMs,
      servers: this.#servers,
      random: this.#random,
      clock: this.#clock,
      isRepeatable: true,
      timeoutMs,
      signal: this.#untilClosed(signal),
      onSlow: this.#failovers.slow,
      errorOf: ({ problem, reason }) =>
        kvError('KV_UNAVAILABLE', {
          context: { problem: (otherStore ?? problem) === problem ? problem : `${problem}, and ${otherStore}` },
          hint: hint ?? (reason === 'no-quorum' ? undefined : unreached + this.#portHint),
        }),
    });
    return this.#stalls.during(call, stall);
  }

  #untilClosed(signal: AbortSignal | undefined): AbortSignal {
    return signal === undefined ? this.#over.signal : anySignal([signal, this.#over.signal]);
  }

  /** Asks each server in use now and then where the servers are. After a failover, it may have another store. */
  #learn(server: string): void {
    const now = this.#clock.now();
    if (now - this.#learntAt >= learnEveryMs) {
      this.#learntAt = now;
      this.#learntFrom.clear();
    }
    if (this.#learntFrom.has(server)) return;

    this.#learntFrom.add(server);
    void detached(() => this.#readStatus(server));
  }

  /** Learns the store and the addresses of its servers. Never rejects. */
  async #readStatus(server: string): Promise<void> {
    const store = this.#store;
    try {
      const { servers = [], storeId } = await this.#status(server, { signal: this.#over.signal, timeoutMs: hedgeMs });
      store.record(server, storeId);
      if (storeId !== undefined && !isFinalName(storeId)) {
        this.#learntAt = this.#clock.now() - learnEveryMs + foundingMs;
      }

      if (isExpectedStore(storeId, store.expectedAt(server))) {
        this.#servers.learn(servers.flatMap(({ http }) => http ?? []));
      }
    } catch {
      // The next request asks again.
    }
  }

  /**
   * Open watches must not stay at the servers of the former store. `#newest` stays, so that a watch that continues from a
   * revision of that store fails, and does not wait for this revision in silence.
   */
  #leaveFormerStore(): void {
    this.#learntFrom.clear();
    for (const connection of this.#streams) connection.abort();
  }

  #post(server: string, name: string, body: object, options: TransportOptions): Promise<AsyncIterable<string>> {
    return this.#transport.post(server, `/v1/kv/${name}`, body, this.#withStore(server, options));
  }

  #withStore(server: string, options: TransportOptions): TransportOptions {
    const storeId = this.#store.expectedAt(server);
    return storeId === undefined ? options : { ...options, storeId };
  }

  async #status(server: string, options: TransportOptions): Promise<StatusDocument> {
    return jsonFrom(await this.#transport.get(server, '/v1/kv/status', this.#withStore(server, options)));
  }

  #newId(): Uint8Array<ArrayBuffer> {
    return new Uint8Array(Uint32Array.from({ length: 4 }, () => this.#random.nextU32()).buffer);
  }
}

/** @throws what no other server would do better */
function classifyFailure(server: string, cause: unknown): Setback {
  if (!(cause instanceof GrpError)) {
    return { type: 'setback', outcome: 'unknown', problem: `${server} cannot be reached (${causeText(cause)})` };
  }
  if (cause.code === 'KV_OTHER_STORE') {
    return { type: 'setback', outcome: 'unreached', problem: otherStoreProblem(server) };
  }
  const isLasting = cause.code === 'NODE_ROLE_ABSENT';
  // The store has its own codes for wrong requests, so each error of the log concerns only that server.
  const isLocal = isLasting || cause.code.startsWith('RAFT_');
  if (!isLocal && !mayRetry(cause, { isRepeatable: true, canFailOver: true })) throw cause;

  const noQuorum = cause.code === 'KV_UNAVAILABLE';
  const problem = `${cause.message.replace(/\.$/, '')} (${server})`;
  return { type: 'setback', outcome: 'refused', problem, noQuorum, isLasting };
}

function withoutHead(document: object): JsonObject {
  const { schema: _schema, revision: _revision, ...rest } = document as JsonObject;
  return rest;
}
