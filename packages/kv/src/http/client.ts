// The backend of `connectKv`: a client of the HTTP API (`/v1/kv/...`) that makes the servers of a store look like a
// single server. Any server accepts any request. PROTOCOL.md describes the API.
//
// A request passes through these steps:
// - `execute` combines concurrent writes into batches where it can.
// - `#ask` limits the number of concurrent requests. It has a separate queue for each "lane", or class of request.
// - `#call` chooses a server, retries at other servers, and "hedges": if a server is slow, it asks a second one too.
// - `#exchange` makes one attempt. It sends bytes, unless the transport or a proxy takes only JSON.
//
// A write can therefore reach several servers. It still takes effect only once, because all its attempts carry the same
// request id. The store remembers only recent ids, so each attempt also carries a "position": a log index that was
// committed before any attempt that may have taken effect. If the leader does not know the id, and may have forgotten
// ids from after that position, it refuses the attempt with `isTooOld` rather than risk a duplicate (positions.ts).
//
// Watches share a few long-lived responses, called "streams". `WatchStreams` manages those, and gets a new one
// from `WatchConnections`.
//
// The "lease thread" is a worker thread that renews leases while the main thread is blocked. It has its own client,
// which it creates from the "route" that `leaseRoute` returns.
//
// In the background, the client reads the status of the servers it uses, to learn the addresses of the other servers
// and the id of the store. All later requests carry that id, so that a server of a different store refuses them. See
// docs/adr/0037-a-client-knows-its-store.md.
import {
  GrpError,
  systemClock,
  systemRandom,
  type Cancel,
  type Clock,
  type Millis,
  type OpenOptions,
  type Random,
} from '@grp/core';
import {
  callServers,
  causeText,
  certificateProblemIn,
  failoverDefaults,
  FailoverServers,
  type Setback,
  anySignal,
  sharedAbortController,
  detached,
  mayRetry,
  Stalls,
  warn,
  within,
  type Stall,
  ClientStore,
  FailoverLog,
  isExpectedStore,
  isFinalName,
  otherStoreProblem,
  portHint,
  type KnownStore,
  create,
} from '@grp/core/internal';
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
import { LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, RangeRequest } from '../messages.ts';
import { withAttemptTimeout } from './attempt-timeout.ts';
import { decodeResponse } from './binary.ts';
import { jsonOf, parseAtRevision } from './documents.ts';
import { StoreChangeListeners } from '../store-change.ts';
import { Positions, type Positioned } from './positions.ts';
import { RequestQueue } from './request-queue.ts';
import { batchRequest, commandRequest, rangeRequest, type HttpRequest } from './requests.ts';
import { StatusRounds } from './status-rounds.ts';
import { jsonFrom, type KvTransport, type PostBytes, type TransportOptions } from './transport.ts';
import { WatchConnections } from './watch-connections.ts';
import { WatchStreams } from './watch-streams.ts';

/** The servers that a client knows, including those it has discovered. The lease thread starts its client from this. */
export interface KnownServers {
  /** The addresses, each as `host:port`. */
  readonly servers: readonly string[];
  /** The server to ask first (default: a random one). */
  readonly first?: string | undefined;
  /** The store's id, and which addresses the application supplied (default: no id yet, and all of `servers`). */
  readonly store?: KnownStore | undefined;
}

interface KvHttpOptions extends KnownServers {
  readonly logger?: OpenOptions['logger'];
  readonly transport: KvTransport;
  /** Without this function, all requests are JSON. An application's own transport has none. */
  readonly postBytes?: PostBytes | undefined;
  readonly timeoutMs?: number | undefined;
  readonly clock?: Clock | undefined;
  readonly random?: Random | undefined;
  /** Creates the route by which a worker thread renews leases. `known` returns the servers known at that time. */
  readonly leaseRoute?: ((known: () => KnownServers) => Promise<LeaseRoute>) | undefined;
}

/** The fields of `/v1/kv/status` that the client uses. */
interface StatusDocument extends Positioned {
  readonly storeId?: string;
  readonly servers?: readonly ({
    readonly id: string;
    readonly leader: boolean;
    /** The `host:port` of the member's HTTP API, if it is known. */
    readonly http: string | null;
  } & Partial<Pick<KvMember, 'name' | 'address' | 'alive'>>)[];
}

/** The response to one attempt. It has no result if `isTooOld` is set. */
interface Reply<Result> extends Positioned {
  result(): Result;
}

const timeoutMsDefault = 10_000;
/** Replaces `hedgeMs` for calls without a timeout, such as opening a watch stream. */
const watchHedgeMs = 5_000;
/** The minimum time between warnings that the servers have no room for more watches. */
const fullWarningMs = 60_000;
/**
 * The maximum number of concurrent requests in each lane. Separate lanes keep urgent requests from queueing behind
 * others.
 * - `usual`: everything that is not listed below.
 * - `local`: serializable reads, which a server can answer without a majority.
 * - `leased`: puts with a lease, which could expire while they wait, and lease revocations.
 * - `renewal`: lease renewals. When this lane is full, further renewals are batched instead of queued.
 */
const runningMax = { usual: 64, local: 32, leased: 64, renewal: 8 } as const;
type Lane = keyof typeof runningMax;

/** How the client treats a request. */
interface RequestKind {
  readonly lane: Lane;
  /** Whether the request must not take effect twice, and therefore carries a log position. */
  readonly isWrite: boolean;
  /**
   * - `usual`: it waits for a slot in its lane, and is dropped if the caller's own timeout expires meanwhile.
   * - `patient`: it waits for as long as the queue moves.
   * - `urgent`: it takes a slot if one is free, and is otherwise sent without one.
   * - `none`: it never takes a slot.
   */
  readonly queueing: 'usual' | 'patient' | 'urgent' | 'none';
}

const kinds = {
  read: { lane: 'usual', isWrite: false, queueing: 'usual' },
  localRead: { lane: 'local', isWrite: false, queueing: 'usual' },
  write: { lane: 'usual', isWrite: true, queueing: 'usual' },
  leasedPut: { lane: 'leased', isWrite: true, queueing: 'usual' },
  // Even a late revocation still frees a lock.
  revocation: { lane: 'leased', isWrite: true, queueing: 'patient' },
  // The lease could expire in the queue.
  renewal: { lane: 'renewal', isWrite: false, queueing: 'urgent' },
} as const satisfies Record<string, RequestKind>;

/** A node's ports are at fixed offsets from its "base port". This is the offset of the HTTP port. */
const httpOffset = 7;
/**
 * If a server has not responded after this long, a second server is asked too. A read or write normally takes a few
 * milliseconds, and a leader election a few hundred.
 */
const hedgeMs = 1_000;

/** The maximum size of a batch. Encoded in base64, it stays below nginx's default body limit of 1 MiB. */
const batchBytesMax = 780_000;
/** The maximum total size of the commands that wait for a batch. Further commands fail with KV_OVERLOADED. */
const waitingBytesMax = 268_435_456;

/**
 * Whether a command may be sent in a batch. A batch becomes a log entry, which a read-only transaction does not need.
 * The kinds of command that are missing from `batchableKinds` are too rare to be worth batching.
 */
function canBatch(request: CommandRequest): boolean {
  if (request.case !== 'txn') return batchableKinds.includes(request.case ?? '');
  // A server does not inspect the commands in a batch. For a read with a limit, it would therefore count the whole
  // range against the maximum response size, instead of only the keys returned.
  return !isReadOnly(request.value) && !readsPartly(request.value);
}
const batchableKinds: readonly string[] = ['put', 'deleteRange', 'leaseKeepAlive'];

function kindOf(request: CommandRequest): RequestKind {
  switch (request.case) {
    case 'put':
      return request.value.lease === 0n ? kinds.write : kinds.leasedPut;
    case 'txn':
      return isReadOnly(request.value) ? kinds.read : kinds.write;
    case 'leaseRevoke':
      return kinds.revocation;
    case 'leaseKeepAlive':
      return kinds.renewal;
    default:
      return kinds.write;
  }
}

/** A minimal linearizable read, for callers that need only the revision or position in its response. */
function cheapestRead(): RangeRequest {
  return create(RangeRequest, { key: new Uint8Array(1), countOnly: true });
}

const unreachedHint =
  'Check the addresses of the servers, and that they run. An unanswered write may still take effect.';

/** A `KvBackend` that sends its requests to the HTTP API of remote servers. */
export class KvHttpClient implements KvBackend {
  /** The known addresses, in the order in which to try them. */
  readonly #servers: FailoverServers;
  /** Tracks which store the client belongs to, and notices when that store is replaced. */
  readonly #store: ClientStore;
  /** The leases of this client, which end when the store changes. */
  readonly #holders = new StoreChangeListeners();
  /** Aborts the writes that began while the client had a lease, when the store changes. */
  #holdersWrites = sharedAbortController();
  /** Logs failed attempts and changes of server. */
  readonly #failovers: FailoverLog;
  /** Warns if requests have been waiting for a long time. */
  readonly #stalls: Stalls;
  /** Remembers the latest position that a server has sent, and chooses the position for each attempt of a write. */
  readonly #positions: Positions;
  readonly #transport: KvTransport;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #timeoutMs: number;
  /** Aborts when the client is closed. */
  readonly #closing = sharedAbortController();
  readonly #batcher: Batcher;
  /** Batches the renewals that do not fit into their lane. */
  readonly #renewalBatcher: Batcher;
  readonly #queues: Readonly<Record<Lane, RequestQueue>>;
  readonly #watches: WatchStreams;
  readonly #watchConnections: WatchConnections;
  readonly #options: KvHttpOptions;
  /** Advice for errors, in case the user gave the wrong port. It is cleared once a server has responded. */
  #portHint: string;
  readonly #statusRounds: StatusRounds;
  /** The addresses that have refused a binary request. They get JSON from then on. */
  readonly #refusingBytes = new Set<string>();
  /** When the client last warned that the servers have no room for more watches. */
  #fullWarnedAt = -Infinity;
  /** The greatest revision returned by a command or range read. Watches use it to detect a restored store. */
  #newestRevision = 0;

  constructor(options: KvHttpOptions) {
    const { servers, clock = systemClock(), random = systemRandom(), timeoutMs = timeoutMsDefault } = options;
    this.#options = options;
    this.#servers = new FailoverServers({ servers, random });
    this.#portHint = portHint(servers, httpOffset);
    if (options.first !== undefined) this.#servers.worked(options.first);
    this.#store = new ClientStore(options.store ?? { given: servers }, {
      clock,
      logger: options.logger,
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
    this.#statusRounds = new StatusRounds(clock);
    this.#transport = options.transport;
    this.#clock = clock;
    this.#random = random;
    this.#timeoutMs = timeoutMs;
    this.#batcher = this.#newBatcher('usual');
    this.#renewalBatcher = this.#newBatcher('renewal');
    const queueOf = (lane: Lane) => new RequestQueue(clock, runningMax[lane]);
    this.#queues = {
      usual: queueOf('usual'),
      local: queueOf('local'),
      leased: queueOf('leased'),
      renewal: queueOf('renewal'),
    };
    this.#watchConnections = new WatchConnections({
      clock,
      servers: this.#servers,
      call: (signal, attempt) => this.#call(signal, Infinity, attempt),
      post: (server, body, signal) => this.#post(server, 'watch', body, { signal }),
      status: (server, signal) => this.#status(server, { signal }),
      onLine: () => this.#store.used(),
    });
    this.#watches = new WatchStreams({
      clock,
      closed: this.#closing.signal,
      open: (watches, signal) => this.#watchConnections.open(watches, signal),
      revision: async (signal) => (await this.range(cheapestRead(), { signal, timeoutMs: Infinity })).revision,
      onFull: (error) => {
        if (clock.now() - this.#fullWarnedAt < fullWarningMs) return;
        this.#fullWarnedAt = clock.now();
        warn(error, `Watches of this client wait for room. ${error.hint ?? ''}`);
      },
    });
  }

  #newBatcher(lane: Lane): Batcher {
    return new Batcher({
      clock: this.#clock,
      newRequestId: () => this.#newRequestId(),
      entryBytesMax: batchBytesMax,
      waitingBytesMax,
      // HTTP requests can overtake each other, so if a batch is split, each part waits for the previous response.
      sendsPartsInTurn: true,
      // A batcher limits its own rate. Queueing would leave many small batches that each wait for a round trip.
      propose: async (batch) =>
        this.#ask(batchRequest(batch), {}, { lane, isWrite: !isRenewal(batch), queueing: 'none' }),
    });
  }

  /** Sends a command, in a batch if possible, and returns its response with the store's revision. */
  async execute<Request extends CommandRequest>(
    request: Request,
    { requestId, signal, timeoutMs }: ExecuteOptions = {},
  ): Promise<Carried<Request>> {
    // The commands of a batch share one request id and timeout, and cannot be aborted individually.
    const hasOwnOptions = requestId !== undefined || signal !== undefined || timeoutMs !== undefined;
    // Each lock has a lease, and an application with thousands of locks could not renew them one request at a time. So
    // excess renewals are batched even if they have a signal or timeout, which then only ends the wait.
    const isExcessRenewal = request.case === 'leaseKeepAlive' && requestId === undefined && this.#queues.renewal.isBusy;
    if (isExcessRenewal || (!hasOwnOptions && canBatch(request))) {
      const command = encodeCommand(request);
      const response = isExcessRenewal
        ? within({ signal, timeoutMs }, { clock: this.#clock, timedOut: lateError }, () =>
            this.#renewalBatcher.add(command),
          )
        : this.#batcher.add(command, hasLongResult(request));
      return this.#noteRevision(unwrapResult<Request>(await response));
    }

    const asked = commandRequest(request, requestId ?? this.#newRequestId());
    return this.#noteRevision(await this.#ask(asked, { signal, timeoutMs }, kindOf(request)));
  }

  async range(request: RangeRequest, options?: ReadOptions) {
    const kind = request.serializable ? kinds.localRead : kinds.read;
    return this.#noteRevision(await this.#ask(rangeRequest(request), options, kind));
  }

  async timeToLive(request: LeaseTimeToLiveRequest, options?: ReadOptions) {
    const body = (): object => jsonOf(LeaseTimeToLiveRequest, request);
    const resultOf = (document: object) => parseAtRevision(LeaseTimeToLiveResponse, document);
    return this.#ask({ name: 'lease-time-to-live', json: { body, resultOf } }, options);
  }

  async leases(options?: ReadOptions): Promise<readonly bigint[]> {
    const resultOf = (document: object) => (document as { readonly leases: readonly string[] }).leases.map(BigInt);
    return this.#ask({ name: 'leases', json: { body: () => ({}), resultOf } }, options);
  }

  async members({ signal, timeoutMs = this.#timeoutMs }: ReadOptions = {}): Promise<readonly KvMember[]> {
    const { servers = [] } = await this.#call(signal, timeoutMs, (server, attemptSignal) =>
      this.#status(server, { signal: attemptSignal, timeoutMs }),
    );
    return servers.map(({ id, name = id, leader, http, address = http ?? '', alive = true }) => {
      return { name, address, http: http ?? undefined, alive, leader };
    });
  }

  watch(range: WatchedRange, { signal }: WatchOptions = {}) {
    return this.#watches.watch(range, this.#newestRevision, signal);
  }

  /** Returns what the lease thread needs to create its own client, or undefined if there is no such route. */
  async leaseRoute(): Promise<LeaseRoute | undefined> {
    return this.#options.leaseRoute?.(() => ({
      servers: this.#servers.all,
      // If this client was told where to start, the thread starts at the server that this client now prefers.
      first: this.#options.first && this.#servers.leader,
      store: this.#store.known,
    }));
  }

  onStoreChange(listener: () => void): Cancel {
    return this.#holders.add(listener);
  }

  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  close(): void {
    this.#closing.abort(kvError('KV_CLOSED'));
    this.#store.close();
  }

  #noteRevision<Result extends { readonly revision: number }>(response: Result): Result {
    this.#newestRevision = Math.max(this.#newestRevision, response.revision);
    return response;
  }

  /** Waits for a slot in the request's lane, as far as its kind demands, and then sends it. */
  #ask<Result>(
    request: HttpRequest<Result>,
    options: ReadOptions = {},
    kind: RequestKind = kinds.read,
  ): Promise<Result> {
    const { lane, isWrite, queueing } = kind;
    const { timeoutMs = this.#timeoutMs } = options;
    const signal = isWrite ? this.#untilLeasesEnd(options.signal) : options.signal;
    const send = (leftMs: Millis): Promise<Result> => this.#send(request, kind, signal, leftMs);

    const queue = this.#queues[lane];
    if (queueing === 'none' || (queueing === 'urgent' && queue.isBusy)) return send(timeoutMs);
    const isStrict = options.timeoutMs !== undefined && queueing !== 'patient';
    return queue.run({ signal, timeoutMs, isStrict }, send);
  }

  /** Posts the request to `/v1/kv/<name>` with failover, and returns the result in the first response. */
  async #send<Result>(
    request: HttpRequest<Result>,
    { lane, isWrite }: RequestKind,
    callSignal: AbortSignal | undefined,
    timeoutMs: Millis,
  ): Promise<Result> {
    const write = isWrite ? this.#positions.beginWrite<Reply<Result>>() : undefined;
    const attempt = (server: string, signal: AbortSignal, onProgress?: () => void): Promise<Reply<Result>> => {
      const send = async (position?: number): Promise<Reply<Result>> => {
        const reply = await this.#exchange(server, request, { signal, timeoutMs, onProgress, position });
        // Even a server without a leader answers a local read, so the position in that response may be stale.
        if (lane !== 'local') this.#positions.note(reply);
        return reply;
      };
      if (write === undefined) return send();
      // Before a write, `Positions` may need a fresh position. It gets one from the server's status, from a read if a
      // proxy blocks the status, or from a probe if the server is not ready.
      return write({
        server,
        signal,
        send,
        status: () => this.#status(server, { signal, timeoutMs }),
        read: () => this.#exchange(server, rangeRequest(cheapestRead()), { signal, timeoutMs }),
        probe: () => this.#probe(server, { signal, timeoutMs }),
      });
    };

    const ask = lane === 'renewal' ? withAttemptTimeout(this.#clock, attempt) : attempt;
    const reply = await this.#call(callSignal, timeoutMs, ask);
    // An earlier attempt may have taken effect, but the leader may have forgotten its id. The outcome is unknown.
    if (reply.isTooOld === true) throw forgottenError();
    return reply.result();
  }

  /**
   * Obtains the leader's position with a harmless write: it revokes lease 0, which never exists, at position 0. The
   * leader's `isTooOld` refusal contains its position. Returns undefined if the leader accepts position 0.
   */
  async #probe(server: string, options: TransportOptions): Promise<Positioned | undefined> {
    const request = commandRequest({ case: 'leaseRevoke', value: { ID: 0n } }, this.#newRequestId());
    return this.#exchange(server, request, { ...options, position: 0 }).catch((cause: unknown) => {
      if (codeOf(cause) !== 'KV_LEASE_NOT_FOUND') throw cause;
      return undefined;
    });
  }

  /** Posts one request to one server, and parses the response. */
  async #exchange<Result>(
    server: string,
    request: HttpRequest<Result>,
    options: TransportOptions,
  ): Promise<Reply<Result>> {
    const binaryReply = await this.#exchangeBytes(server, request, options);
    const reply = binaryReply ?? (await this.#exchangeJson(server, request, options));
    if (this.#statusRounds.claim(server)) void detached(() => this.#readStatus(server));
    this.#store.used();
    return reply;
  }

  async #exchangeJson<Result>(
    server: string,
    { name, json }: HttpRequest<Result>,
    options: TransportOptions,
  ): Promise<Reply<Result>> {
    const document = await jsonFrom(await this.#post(server, name, json.body(), options));
    const { position, isTooOld = false }: Positioned = document;
    return { position, isTooOld, result: () => json.resultOf(document) };
  }

  /** Returns undefined if the request has to be sent as JSON instead. It has then had no effect. */
  async #exchangeBytes<Result>(
    server: string,
    { name, binary }: HttpRequest<Result>,
    options: TransportOptions,
  ): Promise<Reply<Result> | undefined> {
    const { postBytes } = this.#options;
    if (binary === undefined || postBytes === undefined || this.#refusingBytes.has(server)) return undefined;
    try {
      const body = await postBytes(server, `/v1/kv/${name}`, binary.body(), this.#withStore(options));
      const response = decodeResponse(body);
      return { position: response.position, isTooOld: response.isTooOld, result: () => binary.resultOf(response) };
    } catch (cause) {
      // Status 415 means that the content type was refused, for example by a proxy that allows only JSON.
      if (!(cause instanceof GrpError) || cause.context['status'] !== 415) throw cause;
      this.#refusingBytes.add(server);
      return undefined;
    }
  }

  /**
   * Calls `ask` at one server after another, with hedging, until an attempt succeeds or `timeoutMs` expires.
   * @throws GrpError KV_UNAVAILABLE, KV_CLOSED, or an error that retrying would not fix
   */
  #call<Result extends object>(
    signal: AbortSignal | undefined,
    timeoutMs: number,
    ask: (server: string, signal: AbortSignal, onProgress?: () => void) => Promise<Result>,
  ): Promise<Result> {
    if (this.#closing.signal.aborted) throw kvError('KV_CLOSED');
    /** The server's own advice from the last failure, if the final error should repeat it. */
    let hint: string | undefined;
    /** The last attempt that has failed. */
    let setback: Setback | undefined;
    /** Set if a server belongs to a different store. The final error reports this even if other problems follow. */
    let otherStoreText: string | undefined;
    const attempt = async (
      server: string,
      attemptSignal: AbortSignal,
      onProgress?: () => void,
    ): Promise<Result | Setback> => {
      try {
        const response = await ask(server, attemptSignal, onProgress);
        this.#portHint = '';
        if (!attemptSignal.aborted) this.#failovers.succeeded(server);
        return response;
      } catch (cause) {
        const code = cause instanceof GrpError ? cause.code : undefined;
        // NODE_ROLE_ABSENT means that a node has responded, but does not run the key-value store.
        hint = code === 'NODE_ROLE_ABSENT' || code === 'KV_UNAVAILABLE' ? (cause as GrpError).hint : undefined;
        setback = classifyFailure(server, cause);
        if (code === 'KV_OTHER_STORE') {
          // Our store may have been replaced, so read the statuses again, and let `#store` check all addresses.
          otherStoreText = setback.problem;
          this.#failovers.otherStore(server);
          this.#statusRounds.endNow();
          this.#store.refused();
        } else if (!attemptSignal.aborted) this.#failovers.retry(server, setback.problem);
        return setback;
      }
    };

    const stall = (): Stall => ({
      what: 'A request to the key-value store',
      waitsFor: `a response from ${this.#servers.all.join(', ')}${setback === undefined ? '' : `: ${setback.problem}`}`,
    });
    const call = callServers<Result>(attempt, {
      ...failoverDefaults,
      hedgeMs: timeoutMs === Infinity ? watchHedgeMs : hedgeMs,
      servers: this.#servers,
      random: this.#random,
      clock: this.#clock,
      // Every request may be sent twice, because writes carry a request id.
      isRepeatable: true,
      timeoutMs,
      signal: this.#untilClosed(signal),
      onSlow: this.#failovers.slow,
      errorOf: ({ problem, reason }) =>
        kvError('KV_UNAVAILABLE', {
          context: { problem: (otherStoreText ?? problem) === problem ? problem : `${problem}, and ${otherStoreText}` },
          hint: hint ?? (reason === 'no-quorum' ? undefined : unreachedHint + this.#portHint),
        }),
    });
    return this.#stalls.during(call, stall);
  }

  #untilClosed(signal: AbortSignal | undefined): AbortSignal {
    return signal === undefined ? this.#closing.signal : anySignal([signal, this.#closing.signal]);
  }

  /** A write of a lock's holder may rest on data that a restore takes back, so it must not be retried afterwards. */
  #untilLeasesEnd(signal: AbortSignal | undefined): AbortSignal | undefined {
    if (this.#holders.isEmpty) return signal;
    return signal === undefined ? this.#holdersWrites.signal : anySignal([signal, this.#holdersWrites.signal]);
  }

  /** Records the server's store id and, if it is the expected store, the addresses of its members. Never rejects. */
  async #readStatus(server: string): Promise<void> {
    const store = this.#store;
    try {
      const { servers = [], storeId } = await this.#status(server, {
        signal: this.#closing.signal,
        timeoutMs: hedgeMs,
      });
      store.record(server, storeId);
      if (storeId !== undefined && !isFinalName(storeId)) this.#statusRounds.endSoon();

      if (isExpectedStore(storeId, store.id)) {
        this.#servers.learn(servers.flatMap(({ http }) => http ?? []));
      }
    } catch {
      // A client that was given only this address cannot fail over until it has read the status.
      this.#statusRounds.endSoon();
    }
  }

  /**
   * Called when the client has switched to a different store. Ends the leases and their holders' writes, and closes the
   * watch streams, which may still be connected to the old store's servers.
   *
   * `#newestRevision` is deliberately kept. A watch that resumes from a revision of the old store then fails, instead
   * of silently waiting for the new store to reach that revision.
   */
  #leaveFormerStore(): void {
    this.#statusRounds.forgetServers();
    if (!this.#holders.isEmpty) {
      const problem = 'the store was restored or replaced during this write, which has ended the leases of this client';
      const error = kvError('KV_UNAVAILABLE', { context: { problem }, hint: 'Read the data again before you retry.' });
      const writes = this.#holdersWrites;
      this.#holdersWrites = sharedAbortController();
      this.#batcher.failWaiting(error);
      this.#holders.notify();
      writes.abort(error);
    }
    this.#watchConnections.abortAll();
  }

  #post(server: string, name: string, body: object, options: TransportOptions): Promise<AsyncIterable<string>> {
    return this.#transport.post(server, `/v1/kv/${name}`, body, this.#withStore(options));
  }

  /** Adds the store id that the server must have, once the client knows it. */
  #withStore(options: TransportOptions): TransportOptions {
    const storeId = this.#store.id;
    return storeId === undefined ? options : { ...options, storeId };
  }

  async #status(server: string, options: TransportOptions): Promise<StatusDocument> {
    return jsonFrom(await this.#transport.get(server, '/v1/kv/status', this.#withStore(options)));
  }

  /** Returns a request id of 16 random bytes. */
  #newRequestId(): Uint8Array<ArrayBuffer> {
    return new Uint8Array(Uint32Array.from({ length: 4 }, () => this.#random.nextU32()).buffer);
  }
}

/**
 * Converts a failed attempt to a `Setback`, which makes `callServers` retry. Its `outcome` is `unknown` if the
 * connection failed, `unreached` if the server belongs to a different store, and `refused` after any other error
 * response. A `refused` write may still take effect, as after KV_UNAVAILABLE, but its request id makes the retry safe.
 * `isLasting` means that a retry at the same server would fail too.
 * @throws `cause`, if trying another server would not help
 */
function classifyFailure(server: string, cause: unknown): Setback {
  if (!(cause instanceof GrpError)) {
    const certificate = certificateProblemIn(cause);
    if (certificate !== undefined) {
      return { type: 'setback', outcome: 'unreached', problem: `${causeText(cause)} (${server})`, certificate };
    }
    return { type: 'setback', outcome: 'unknown', problem: `${server} cannot be reached (${causeText(cause)})` };
  }
  if (cause.code === 'KV_OTHER_STORE') {
    return { type: 'setback', outcome: 'unreached', problem: otherStoreProblem(server) };
  }
  const isLasting = cause.code === 'NODE_ROLE_ABSENT';
  // The store reports invalid requests with its own codes, so a RAFT_ error is a problem of this server alone.
  const isLocal = isLasting || cause.code.startsWith('RAFT_');
  if (!isLocal && !mayRetry(cause, { isRepeatable: true, canFailOver: true })) throw cause;

  const noQuorum = cause.code === 'KV_UNAVAILABLE';
  const problem = `${cause.message.replace(/\.$/, '')} (${server})`;
  return {
    type: 'setback',
    outcome: 'refused',
    problem,
    noQuorum,
    isLasting,
    mayBeDone: !mayRetry(cause, { canFailOver: true }),
  };
}
