import { GrpError, systemRandom, type Clock, type Millis, type Random } from '@grp/core';
import { sharedAbortController, shareSignal } from '@grp/core/compat';
import { checkOptions, detached, is, mayRetry, required, retryUntil, type OptionChecks } from '@grp/core/edge';
import { encodeShape } from '@grp/core/wire';
import type {
  AtRevision,
  Carried,
  ExecuteOptions,
  KvBackend,
  KvMember,
  LeaseRoute,
  ReadOptions,
  ReplicatedLog,
  WatchedRange,
  WatchOptions,
  WriteOptions,
} from './backend.ts';
import { Batcher, unwrapResult, hasLongResult, isReadOnly, operationsOf, readsPartly } from './batcher.ts';
import { bytesOf, eventTypes } from './bytes.ts';
import { clockCheck, randomCheck } from './client/options.ts';
import { ClockStart, DroppedRevisions } from './clock-revisions.ts';
import * as codec from './codec.ts';
import type { CommandRequest, EncodedKind } from './codec.ts';
import { kvError } from './errors.ts';
import {
  TxnResponse,
  type Event,
  type LeaseTimeToLiveRequest,
  type LeaseTimeToLiveResponse,
  type RangeRequest,
  type RangeResponse,
  type TxnRequest,
} from './messages.ts';
import type { KvMachine } from './kv-machine.ts';
import { LeaseKeeper } from './lease-keeper.ts';
import { LeaseReleaser } from './lease-releaser.ts';
import { newLeaseId } from './leases.ts';
import { PositionedLog, type Attempts } from './positioned-log.ts';
import { keyValueOf, readRange } from './reads.ts';
import { kvServiceConfig, type KvServiceConfig } from './config.ts';
import { sizeOf, type Store, type Version } from './store.ts';
import { Watchers, type Watcher } from './watchers.ts';

/** The options of a server of the store. */
export interface KvServiceOptions {
  readonly machine: KvMachine;
  readonly log: ReplicatedLog;
  readonly clock: Clock;
  readonly random?: Random;
  readonly config?: Partial<KvServiceConfig>;
  /** The store takes its first revision from the leader's clock, so that it is greater than those of any earlier store. */
  readonly clockRevisions?: boolean | undefined;
  /** Without it, a lease of this process ends when the process is blocked. */
  readonly leaseRoute?: () => Promise<LeaseRoute>;
}

const serviceChecks: OptionChecks<KvServiceOptions> = {
  machine: required(is.objectWith('onApplied', 'onRestored')),
  log: required(is.objectWith('propose')),
  clock: required(clockCheck),
  random: randomCheck,
  config: is.anything,
  clockRevisions: is.flag,
  leaseRoute: is.function,
};

/** Space for the request id and the other bytes before the first command. */
const batchHeadBytes = 64;
const smallestEntryBytes = sizeOf({ key: '', content: '' });

/** One server of the store. Every server accepts all requests. */
export class KvService implements KvBackend {
  readonly leaseRoute: () => Promise<LeaseRoute | undefined>;
  readonly #machine: KvMachine;
  readonly #log: ReplicatedLog;
  readonly #writes: PositionedLog;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #config: KvServiceConfig;
  readonly #keeper: LeaseKeeper;
  readonly #releaser: LeaseReleaser;
  readonly #watchers: Watchers;
  readonly #batcher: Batcher;
  readonly #clockStart: ClockStart | undefined;
  readonly #dropped: DroppedRevisions;
  readonly #over = sharedAbortController();
  /** A barrier that has not begun. */
  #nextBarrier: Promise<void> | undefined;

  constructor(options: KvServiceOptions) {
    const checked = checkOptions('new KvService', options, serviceChecks);
    const { machine, log, clock, random = systemRandom(), config, clockRevisions, leaseRoute } = checked;
    this.leaseRoute = leaseRoute ?? (async () => undefined);
    this.#machine = machine;
    this.#log = log;
    this.#writes = new PositionedLog(log);
    this.#clock = clock;
    this.#random = random;
    this.#config = kvServiceConfig.resolve(config);
    this.#batcher = new Batcher({
      clock,
      propose: async (command) => this.#propose(command, {}, false),
      newRequestId: () => this.newRequestId(),
      entryBytesMax: this.#config.commandBytesMax - batchHeadBytes,
      waitingBytesMax: this.#config.waitingBytesMax,
    });
    this.#clockStart = clockRevisions === true ? new ClockStart(log, () => this.store) : undefined;
    void this.#clockStart?.run(clock, this.#over.signal);
    this.#dropped = new DroppedRevisions(log, () => this.store);
    void this.#dropped.run(clock, this.#over.signal);
    this.#watchers = new Watchers(machine, this.#config.watchersMax, () => {
      if (log.differs?.() === true) throw this.#unavailable();
    });
    this.#releaser = new LeaseReleaser({ machine, log, clock });
    this.#keeper = new LeaseKeeper({
      machine,
      clock,
      leading: () => log.leading,
      leaderTerm: () => (log.leaderTerm === undefined ? Number(log.leading) : log.leaderTerm()),
      expire: (ID, renewals) => {
        const value = { ID, renewals: BigInt(renewals) };
        return log.propose(codec.encodeCommand({ case: 'leaseExpiry', value }), {});
      },
    });
  }

  /** The newest revision of this server's replica. */
  get revision(): number {
    return this.#machine.state.store.revision;
  }

  /** An index of the log that is committed. A client names it in its next writes. */
  get position(): number | undefined {
    return this.#writes.position;
  }

  /** This server's replica; do not change it. After a snapshot, it is another object. */
  get store(): Store {
    return this.#machine.state.store;
  }

  /** Whether the store is full, so that keys must be deleted before others are added. */
  get isFull(): boolean {
    const { store, config } = this.#machine.state;
    return Math.min(config.stateBytesMax - store.liveBytes, this.#log.freeBytes?.() ?? Infinity) < smallestEntryBytes;
  }

  get watchersMax(): number {
    return this.#config.watchersMax;
  }

  get watcherCount(): number {
    return this.#watchers.size;
  }

  /**
   * Executes a command once. If it is sent again with the same `requestId`, also to another server, nothing changes.
   * Without a `position`, this holds only while the store remembers the id.
   * @throws GrpError KV_* if the store refuses it, KV_UNAVAILABLE
   */
  async execute<Request extends CommandRequest>(
    asked: Request,
    options: ExecuteOptions = {},
  ): Promise<Carried<Request>> {
    const { requestId, signal, timeoutMs } = options;
    if (asked.case === 'txn' && isReadOnly(asked.value)) {
      return (await this.#readOnlyTxn(asked.value, { signal, timeoutMs })) as Carried<Request>;
    }
    const isWithoutId = asked.case === 'leaseGrant' && asked.value.ID === 0n;
    const request = isWithoutId ? { ...asked, value: { ...asked.value, ID: newLeaseId(this.#random) } } : asked;
    const isAlone = requestId !== undefined || signal !== undefined || timeoutMs !== undefined;
    let command = codec.encodeCommand(request, isAlone ? (requestId ?? this.newRequestId()) : undefined);
    if (request.case === 'txn' && this.#wantsCountsReturned(request.value)) {
      command = await this.#withCountsReturned(command);
    }
    const bytes = isAlone
      ? await this.#propose(command, options, requestId !== undefined)
      : await this.#batcher.add(command, hasLongResult(request));
    return unwrapResult(bytes);
  }

  /** Executes the commands of a client once. They are encoded with `encodeBatch`, and so are the responses. */
  async batch(commands: Uint8Array, options: WriteOptions = {}): Promise<Uint8Array> {
    if (!codec.isBatchOfClient(commands)) {
      throw kvError('KV_REQUEST_INVALID', { context: { problem: 'its commands cannot be read' } });
    }
    return this.#propose(commands, options, true);
  }

  /** Responds to a transaction without writes from this server's replica. Only linearizable reads need a majority. */
  async #readOnlyTxn(txn: TxnRequest, options: ReadOptions): Promise<AtRevision<TxnResponse>> {
    const isLocal = operationsOf(txn).every(
      ({ request }) => request.case === 'requestRange' && request.value.serializable,
    );
    await this.mayRead({ serializable: isLocal }, options);
    for (const { request } of operationsOf(txn)) {
      if (request.case === 'requestRange') this.store.checkNotLost(Number(request.value.revision));
    }
    const { answer } = this.#machine.state.apply({ case: 'txn', value: txn }, true);
    if (answer.case === 'refusal') throw codec.errorOfRefusal(answer.value);
    return { revision: this.revision, value: answer.value as TxnResponse };
  }

  /** Like `executeEncoded`, for a transaction that the caller has also decoded. Undefined: it has only plain puts. */
  async txn(request: TxnRequest | undefined, encoded: Uint8Array): Promise<{ revision: number; body: Uint8Array }> {
    if (request !== undefined && isReadOnly(request)) {
      const { revision, value } = await this.#readOnlyTxn(request, {});
      return { revision, body: encodeShape(TxnResponse, value) };
    }
    const isLong = request !== undefined && hasLongResult({ case: 'txn', value: request });
    let command = codec.encodedCommand('txn', encoded);
    if (request !== undefined && this.#wantsCountsReturned(request)) command = await this.#withCountsReturned(command);
    return codec.splitEncodedResult('txn', await this.#batcher.add(command, isLong));
  }

  /** The format level rules out a downgrade, so it rises only for a transaction that would otherwise be refused. */
  #wantsCountsReturned(txn: TxnRequest): boolean {
    const { levels } = this.#log;
    if (levels === undefined || !readsPartly(txn)) return false;
    return levels.risen() >= codec.growthLevel || this.#machine.state.needsCountsReturned(txn);
  }

  /** Flags a transaction so that its reads count with what they return, if all servers can reach the level for that. */
  async #withCountsReturned(txn: Uint8Array): Promise<Uint8Array> {
    return (await this.#log.levels?.obtain(codec.growthLevel)) === true ? codec.countingReturned(txn) : txn;
  }

  /** Like `execute`, for encoded requests. Neither the request nor the response is decoded here. */
  async executeEncoded(kind: EncodedKind, request: Uint8Array): Promise<{ revision: number; body: Uint8Array }> {
    const command = codec.encodedCommand(kind, request);
    return codec.splitEncodedResult(kind, await this.#batcher.add(command, codec.wantsPrevious(kind, request)));
  }

  /**
   * Reads a range. The read is linearizable, unless `serializable` requests this server's replica.
   * @throws GrpError as `execute`
   */
  async range(request: RangeRequest, options: ReadOptions = {}): Promise<AtRevision<RangeResponse>> {
    await this.mayRead(request, options);
    return this.read(request);
  }

  /** Resolves when `read` may respond to this request. @throws GrpError as `execute` */
  mayRead({ serializable }: Pick<RangeRequest, 'serializable'>, options?: ReadOptions): Promise<void> {
    return serializable ? this.#mustServe() : this.barrier(options);
  }

  /** Reads a range of this server's replica at once. Await `mayRead` first. @throws GrpError KV_* if the request is invalid */
  read(request: RangeRequest): AtRevision<RangeResponse> {
    const { store, config } = this.#machine.state;
    if (request.key.length === 0 || request.key.length > config.keyBytesMax) {
      throw kvError('KV_KEY_INVALID', { context: { bytes: request.key.length, max: config.keyBytesMax } });
    }
    if (request.revision > 0n) store.checkNotLost(Number(request.revision));
    return { revision: store.revision, value: readRange(store, request, config.answerBytesMax) };
  }

  /** Resolves when this server's replica has everything that was acknowledged before the call. */
  barrier({ signal, timeoutMs }: ReadOptions = {}): Promise<void> {
    // At once, and with the code at which a client switches to another server.
    if (this.#log.differs?.() === true) return Promise.reject(this.#unavailable());
    const begin = () =>
      this.#retrying(() => this.#log.readBarrier(signal === undefined ? {} : { signal }), signal, timeoutMs);
    if (signal !== undefined || timeoutMs !== undefined) return begin();
    // Reads that arrive together share one, which begins after the last of them has arrived.
    this.#nextBarrier ??= Promise.resolve().then(() => {
      this.#nextBarrier = undefined;
      return begin();
    });
    return this.#nextBarrier;
  }

  /** Resolves when this server's replica has a revision from a response. The leader has it at once. */
  async reach(revision: number, options: ReadOptions = {}): Promise<void> {
    if (this.revision < revision) await this.barrier(options);
  }

  /**
   * Returns the changes of a range, each once and in order, and all of one revision together. Without a start, these
   * are the changes after the call.
   * @throws GrpError KV_COMPACTED, KV_WATCHERS_FULL, KV_UNAVAILABLE
   */
  async *watch(range: WatchedRange, { signal }: WatchOptions = {}) {
    let { fromRevision } = range;
    if (fromRevision === undefined) {
      try {
        await this.barrier(signal === undefined ? {} : { signal });
      } catch (cause) {
        if (signal?.aborted === true) return;
        throw cause;
      }
      fromRevision = this.revision + 1;
    }
    // Before the first line, because HTTP cannot report an error after it: the client would only connect again.
    const watcher = this.beginWatcher({ ...range, fromRevision });
    // Not `anySignal`, whose weak references are slow: each waiter for a lock opens a watch.
    const ends = signal === undefined ? [this.#over.signal] : [shareSignal(signal), this.#over.signal];
    let wakeUp: () => void = () => {};
    const onAbort = (): void => wakeUp();
    watcher.onReady = onAbort;
    for (const end of ends) end.addEventListener('abort', onAbort);
    try {
      // Reports the start at once, so that a reader that connects again knows where to continue.
      yield { revision: fromRevision - 1, events: [] as readonly Event[] };
      while (!ends.some(({ aborted }) => aborted)) {
        const ready = new Promise<void>((resolve) => (wakeUp = resolve));
        const batch = watcher.read();
        if (batch === undefined) await ready;
        else yield { revision: batch.revision, events: batch.changes.map((change) => eventOf(change, range.prevKv)) };
      }
    } finally {
      for (const end of ends) end.removeEventListener('abort', onAbort);
      watcher.close();
    }
  }

  /**
   * Reads changes without a promise for each one, for servers of other protocols. If the history no longer has the start,
   * the first read fails.
   * @throws GrpError KV_WATCHERS_FULL
   */
  openWatcher({ key, rangeEnd, fromRevision = this.revision + 1 }: WatchedRange): Watcher {
    return this.#watchers.open(key, rangeEnd, fromRevision);
  }

  /**
   * `openWatcher` for a protocol that cannot report an error later: it checks the replica and the start now.
   * @throws GrpError as `watch`
   */
  beginWatcher(range: WatchedRange): Watcher {
    this.#watchers.checkCopy();
    this.store.checkWatchable(range.fromRevision ?? this.revision + 1);
    const watcher = this.openWatcher(range);
    watcher.skipQuiet();
    return watcher;
  }

  /** Returns the remaining time of a lease on this server. */
  async timeToLive(request: LeaseTimeToLiveRequest, options: ReadOptions = {}) {
    await this.barrier(options);
    const lease = this.#machine.state.leases.get(request.ID);
    const value: LeaseTimeToLiveResponse = {
      ID: request.ID,
      TTL: lease === undefined ? -1n : BigInt(Math.ceil((this.#keeper.remainingMs(lease.id) ?? 0) / 1_000)),
      grantedTTL: BigInt(lease?.ttl ?? 0),
      keys: request.keys ? [...(lease?.keys ?? [])].toSorted().map((key) => bytesOf(key)) : [],
    };
    return { revision: this.revision, value };
  }

  /** The ids of all leases. */
  async leases(options: ReadOptions = {}): Promise<readonly bigint[]> {
    await this.barrier(options);
    return this.#machine.state.leases.all().map(({ id }) => id);
  }

  async members(): Promise<readonly KvMember[]> {
    return this.#log.members?.() ?? [];
  }

  /** Creates an id for `execute`, for a caller that may send a request again. */
  newRequestId(): Uint8Array<ArrayBuffer> {
    const id = new Uint32Array(4);
    for (let at = 0; at < id.length; at++) id[at] = this.#random.nextU32();
    return new Uint8Array(id.buffer);
  }

  get closed(): AbortSignal {
    return this.#over.signal;
  }

  /** Ends all watches. The log stays as it is. */
  close(): void {
    this.#over.abort(kvError('KV_CLOSED'));
    this.#keeper.stop();
    this.#releaser.stop();
  }

  #propose(
    command: Uint8Array,
    { signal, timeoutMs, position }: WriteOptions,
    hasCallersId: boolean,
  ): Promise<Uint8Array> {
    const { commandBytesMax } = this.#config;
    if (command.length > commandBytesMax) {
      throw kvError('KV_REQUEST_TOO_LARGE', { context: { bytes: command.length, max: commandBytesMax } });
    }
    const options = signal === undefined ? {} : { signal };
    const attempts = this.#writes.begin(command, { hasCallersId, position });
    const propose = (leftMs: Millis): Promise<Uint8Array> => {
      const problem = this.#clockStart?.obstacle ?? this.#dropped.obstacle;
      if (problem !== undefined) throw new GrpError({ code: 'KV_UNAVAILABLE', kind: 'no-quorum', message: problem });
      return attempts.propose({ ...options, timeoutMs: leftMs });
    };
    return this.#retrying(propose, signal, timeoutMs, attempts);
  }

  async #mustServe(): Promise<void> {
    if (!this.#log.serving) throw this.#unavailable();
  }

  #unavailable(): GrpError {
    return kvError('KV_UNAVAILABLE', { context: { problem: this.#log.notReady?.() ?? 'this server reads its log' } });
  }

  /** Tries again while there is no leader. A command that was already applied is not applied again. */
  #retrying<Value>(
    ask: (leftMs: Millis) => Promise<Value>,
    signal: AbortSignal | undefined,
    timeoutMs = this.#config.timeoutMs,
    write?: Attempts,
  ): Promise<Value> {
    const timedOut = (cause: GrpError): GrpError =>
      kvError('KV_UNAVAILABLE', { context: { problem: this.#log.notReady?.() ?? cause.message }, cause });
    const retriesAfter = (error: GrpError): boolean => write?.isRefused !== true && isTransient(error);
    const retry = { clock: this.#clock, timeoutMs, backoffMs: this.#config.retryMs, signal, retriesAfter, timedOut };

    const attempt = (waitedMs: Millis): Promise<Value> => {
      signal?.throwIfAborted();
      if (this.#over.signal.aborted) throw kvError('KV_CLOSED');
      return ask(Math.max(0, timeoutMs - waitedMs));
    };
    // The log may open a connection to the leader, which later requests share.
    return detached(() => retryUntil(retry, attempt));
  }
}

/** A change as an event of etcd's API. */
export function eventOf(change: Version, withPrevious = false): Event {
  const { previous } = change;
  const type = change.version === 0 ? eventTypes.delete : eventTypes.put;
  const prevKv = withPrevious && previous !== undefined && previous.version > 0 ? keyValueOf(previous) : undefined;
  return { type, kv: keyValueOf(change), prevKv };
}

/** A log of another author has its own codes, so the contract of `ReplicatedLog` also counts. */
function isTransient(error: GrpError): boolean {
  const isOverloaded = typeof error.context['retryAfterMs'] === 'number';
  return isOverloaded || error.kind === 'conflict' || mayRetry(error, { isRepeatable: true });
}
