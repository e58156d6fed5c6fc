// One server of the key-value store. The HTTP API, the etcd API and a `Kv` in the same process all send their requests
// to `KvService`, which connects them to the replicated log (normally Raft) and to this server's replica (`KvMachine`).
//
// - A write is encoded as a command and proposed to the log, and every server applies it once it is committed. While
//   there is no leader, the service retries (retrying-log.ts). Each log entry of a client's write carries a request id,
//   so that a retry is not applied twice. Concurrent writes usually share an entry (batcher.ts).
// - A read is served from the local replica. By default it first waits at a read barrier until the replica has
//   everything that was committed before the read began, which makes it linearizable (ReadIndex, Ongaro 2014, §6.4). A
//   `serializable` read, in etcd's terms, skips the barrier and may return stale data.
// - A watch reads the history of the local replica (watchers.ts).
//
// The store's "revision" is a counter that increases with each command that changes a key. A "lease" is a time to live
// that its holder can renew. When a lease ends, the keys that are attached to it are deleted.
//
// The service also starts the background tasks that expire leases (lease-keeper.ts), remove leases that were made for
// one key and have lost it (lease-releaser.ts), and keep revisions increasing after data loss (clock-revisions.ts).
import { systemRandom, type Clock, type Random } from '@grp/core';
import {
  sharedAbortController,
  shareSignal,
  checkOptions,
  is,
  required,
  smallRequestBytes,
  type OptionChecks,
  encodeShape,
} from '@grp/core/internal';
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
import type { Command } from './log-messages.ts';
import { bytesOfRange, bytesOfTxnResponse, keyValueOf, readRange, type MustFit } from './reads.ts';
import { RetryingLog } from './retrying-log.ts';
import { kvServiceConfig, type KvServiceConfig } from './config.ts';
import { sizeOf, type Store, type Version } from './store.ts';
import { TxnGuard } from './txn-guard.ts';
import { sizeOfTxn, type TxnSize } from './txn-size.ts';
import { Watchers, type Watcher } from './watchers.ts';

/** The options of a server of the store. */
export interface KvServiceOptions {
  readonly machine: KvMachine;
  readonly log: ReplicatedLog;
  readonly clock: Clock;
  readonly random?: Random;
  readonly config?: Partial<KvServiceConfig>;
  /**
   * If true, a new store takes its first revision from the leader's clock instead of counting from 1, so that its
   * revisions are greater than those of any earlier store.
   */
  readonly clockRevisions?: boolean | undefined;
  /**
   * Tells a worker thread how to reach the other servers, so that it can renew a lease while this process is blocked.
   * Without this option, such a lease expires if the process is blocked for too long.
   */
  readonly leaseRoute?: () => Promise<LeaseRoute>;
}

const serviceChecks: OptionChecks<KvServiceOptions> = {
  machine: required(is.objectWith('onApplied', 'onRestored')),
  log: required(is.objectWith('propose')),
  clock: required(clockCheck),
  random: randomCheck,
  config: is.anything,
  clockRevisions: is.boolean,
  leaseRoute: is.function,
};

/** The option with which a port limits the memory of its responses. */
interface ResponseOptions {
  /** Calls `build` when there is memory for the response of a read, possibly more than once. */
  readonly whenFits?: (<Value>(build: (mustFit: MustFit) => Value) => Promise<Value>) | undefined;
}

/** The bytes that a batch reserves for its request id and the rest of its header. */
const batchHeadBytes = 64;
/** The size of an empty key with an empty value. With less room than this, no key can be added. */
const smallestEntryBytes = sizeOf({ key: '', content: '' });

/** One server of the store. Every server accepts all requests, whether or not it is the leader. */
export class KvService implements KvBackend {
  readonly leaseRoute: () => Promise<LeaseRoute | undefined>;
  readonly #machine: KvMachine;
  readonly #log: ReplicatedLog;
  readonly #retryingLog: RetryingLog;
  readonly #txnGuard: TxnGuard;
  readonly #random: Random;
  readonly #config: KvServiceConfig;
  readonly #leaseKeeper: LeaseKeeper;
  readonly #leaseReleaser: LeaseReleaser;
  readonly #watchers: Watchers;
  readonly #batcher: Batcher;
  readonly #droppedRevisions: DroppedRevisions;
  readonly #closing = sharedAbortController();

  constructor(options: KvServiceOptions) {
    const checked = checkOptions('new KvService', options, serviceChecks);
    const { machine, log, clock, random = systemRandom(), config, clockRevisions, leaseRoute } = checked;
    this.leaseRoute = leaseRoute ?? (async () => undefined);
    this.#machine = machine;
    this.#log = log;
    this.#random = random;
    this.#config = kvServiceConfig.resolve(config);
    const closed = this.#closing.signal;

    // Writes wait while the store's revision still has to jump ahead (clock-revisions.ts).
    const storeOf = (): Store => this.store;
    const clockStart = clockRevisions === true ? new ClockStart(log, storeOf) : undefined;
    this.#droppedRevisions = new DroppedRevisions(log, storeOf);
    const writeObstacle = (command: Uint8Array): string | undefined =>
      clockStart?.obstacle ?? this.#droppedRevisions.obstacleTo(command);

    this.#retryingLog = new RetryingLog(log, { clock, config: this.#config, closed, writeObstacle });
    this.#txnGuard = new TxnGuard(machine, (readOptions) => this.barrier(readOptions));
    this.#batcher = new Batcher({
      clock,
      propose: async (command) => this.#retryingLog.propose(command, {}, { hasCallersId: false }),
      newRequestId: () => this.newRequestId(),
      entryBytesMax: this.#config.commandBytesMax - batchHeadBytes,
      waitingBytesMax: this.#config.waitingBytesMax,
    });

    void clockStart?.run(clock, closed);
    void this.#droppedRevisions.run(clock, closed);
    this.#watchers = new Watchers(machine, this.#config.watchersMax, () => {
      const refusal = this.#retryingLog.divergenceError();
      if (refusal !== undefined) throw refusal;
    });
    this.#leaseReleaser = new LeaseReleaser({ machine, log, clock });
    this.#leaseKeeper = new LeaseKeeper({
      machine,
      clock,
      leading: () => log.leading,
      // The keeper restarts all leases' timers when the term changes. If the log has no terms, `leading` stands in.
      leaderTerm: () => (log.leaderTerm === undefined ? Number(log.leading) : log.leaderTerm()),
      expire: (ID, renewals) => {
        const value = { ID, renewals: BigInt(renewals) };
        const command = codec.encodeCommand({ case: 'leaseExpiry', value });
        return this.admit(command) ?? log.propose(command, {});
      },
    });
  }

  /** Checks a forwarded command or a lease's expiry. Returns undefined, or rejects so that its sender retries. */
  admit(command: Uint8Array): Promise<never> | undefined {
    const problem = this.#droppedRevisions.obstacleTo(command);
    return problem === undefined ? undefined : Promise.reject(kvError('KV_UNAVAILABLE', { context: { problem } }));
  }

  /** The newest revision of this server's replica. */
  get revision(): number {
    return this.#machine.state.store.revision;
  }

  /**
   * A log index that is known to be committed. A client sends it with its next writes. The leader can then tell whether
   * a write is so old that the store may have forgotten its request id, and refuses it rather than apply it twice.
   */
  get position(): number | undefined {
    return this.#retryingLog.position;
  }

  /** This server's replica. Do not modify it or keep a reference, because restoring a snapshot replaces the object. */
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
   * Executes a command and returns its response. If the command is sent again with the same `requestId`, even to
   * another server, it is not applied a second time. Without a `position`, this holds only while the store remembers
   * the id.
   * @throws GrpError KV_* if the store refuses the command, KV_UNAVAILABLE
   */
  async execute<Request extends CommandRequest>(
    asked: Request,
    options: ExecuteOptions & ResponseOptions = {},
  ): Promise<Carried<Request>> {
    const { requestId, signal, timeoutMs, whenFits } = options;
    const checking = asked.case === 'txn' ? this.checkTxnSize(sizeOfTxn(asked.value), options) : undefined;
    if (checking !== undefined) await checking;
    if (asked.case === 'txn' && isReadOnly(asked.value)) {
      const read = await this.mayReadTxn(asked.value, { signal, timeoutMs });
      return (await (whenFits?.(read) ?? read())) as Carried<Request>;
    }
    const waiting = asked.case === 'txn' ? this.#roomForWrites([asked.value], options) : undefined;
    if (waiting !== undefined) await waiting;
    if (this.#renewsRetiredLease(asked)) {
      return { revision: this.revision, value: { ID: asked.value.ID, TTL: 0n } } as Carried<Request>;
    }

    // A lease id of 0 asks the server to choose one. That must happen here, because replicas must not use randomness.
    const needsLeaseId = asked.case === 'leaseGrant' && asked.value.ID === 0n;
    const request = needsLeaseId ? { ...asked, value: { ...asked.value, ID: newLeaseId(this.#random) } } : asked;
    // The commands of a batch share one request id and one timeout, and cannot be aborted individually.
    const needsOwnEntry = requestId !== undefined || signal !== undefined || timeoutMs !== undefined;
    let command = codec.encodeCommand(request, needsOwnEntry ? (requestId ?? this.newRequestId()) : undefined);
    if (request.case === 'txn' && readsPartly(request.value)) command = codec.countingReturned(command);
    const bytes = needsOwnEntry
      ? await this.#retryingLog.propose(command, options, { hasCallersId: requestId !== undefined })
      : await this.#batcher.add(command, hasLongResult(request));
    return unwrapResult(bytes);
  }

  /**
   * The replica builds the response of a write when it applies it, so a transaction that reads whole ranges waits for
   * room before it is proposed. Returns undefined if there is nothing to wait for.
   */
  #roomForWrites(txns: readonly TxnRequest[], { whenFits }: ResponseOptions): Promise<void> | undefined {
    const { store, config } = this.#machine.state;
    let bytes = 0;
    for (const { request } of txns.flatMap(operationsOf)) {
      if (request.case !== 'requestRange' || bytes > config.answerBytesMax) continue;
      const { key, rangeEnd, limit, countOnly } = request.value;
      if (rangeEnd.length === 0 || limit === 1n || countOnly) continue;
      bytes += bytesOfRange(store, { key, rangeEnd, revision: 0n }, config.answerBytesMax);
    }
    return bytes === 0 ? undefined : whenFits?.((mustFit) => mustFit(bytes));
  }

  /**
   * Executes a batch that a client has encoded with `encodeBatch`, and returns the encoded responses. The batch carries
   * the client's request id, so it can be sent again as with `execute`.
   */
  async batch(commands: Uint8Array, options: WriteOptions & ResponseOptions = {}): Promise<Uint8Array> {
    if (!codec.isBatchOfClient(commands)) {
      throw kvError('KV_REQUEST_INVALID', { context: { problem: 'its commands cannot be read' } });
    }
    // A small batch costs less to refuse in the log than the stand-in for a transaction would.
    const checked =
      commands.length > smallRequestBytes ? await this.#txnGuard.replaceOversized(commands, options) : commands;
    const txns = (codec.commandsOfBatch(checked) ?? []).flatMap((command) => codec.decodeTxnThatMayRead(command) ?? []);
    const waiting = this.#roomForWrites(txns, options);
    if (waiting !== undefined) await waiting;
    return this.#retryingLog.propose(this.#withoutRetiredLeases(checked), options, { hasCallersId: true });
  }

  /**
   * Whether the request renews a lease from before a restore, and so must be answered with a TTL of 0. It is refused
   * before it reaches the log, because a replica of 0.10.0 would apply it, and all replicas must apply an entry alike.
   */
  #renewsRetiredLease(request: Command['request'] | undefined): request is CommandRequest & { case: 'leaseKeepAlive' } {
    return request?.case === 'leaseKeepAlive' && this.#machine.state.leases.isRetired(request.value.ID);
  }

  /** Replaces each renewal of a retired lease with one of lease 0, which never exists and so gets a TTL of 0. */
  #withoutRetiredLeases(batch: Uint8Array): Uint8Array {
    const isRefused = (command: Uint8Array): boolean =>
      codec.isRenewal(command) && this.#renewsRetiredLease(codec.decodeCommand(command)?.request);
    const commands = codec.commandsOfBatch(batch) ?? [];
    if (!commands.some(isRefused)) return batch;
    const standIn = codec.encodeCommand({ case: 'leaseKeepAlive', value: { ID: 0n } });
    const replaced = commands.map((command) => (isRefused(command) ? standIn : command));
    return codec.encodeBatch(replaced, codec.requestIdOf(batch));
  }

  /**
   * Call this before you decode a transaction. Returns undefined if it is within the limits, so that the caller need
   * not wait, and otherwise a promise that rejects unless the limits have just been raised.
   * @throws GrpError KV_TXN_TOO_LONG, KV_TXN_TOO_DEEP, KV_UNAVAILABLE
   */
  checkTxnSize(size: TxnSize, options: ReadOptions = {}): Promise<void> | undefined {
    return this.#txnGuard.check(size, options);
  }

  /**
   * Resolves with a function that runs a transaction without writes on this server's replica, without a log entry. It
   * waits for the read barrier unless all its reads are `serializable`.
   */
  async mayReadTxn(txn: TxnRequest, options?: ReadOptions): Promise<(mustFit?: MustFit) => AtRevision<TxnResponse>> {
    const isLocal = operationsOf(txn).every(
      ({ request }) => request.case === 'requestRange' && request.value.serializable,
    );
    await this.mayRead({ serializable: isLocal }, options);
    return (mustFit) => this.#readTxn(txn, mustFit);
  }

  #readTxn(txn: TxnRequest, mustFit: MustFit | undefined): AtRevision<TxnResponse> {
    // Refuse to read at a revision that the store has skipped after a loss of data.
    for (const { request } of operationsOf(txn)) {
      if (request.case === 'requestRange') this.store.checkNotLost(Number(request.value.revision));
    }
    // Count only what the reads return against the limit on the response size.
    const countsReturned = true;
    const { answer } = this.#machine.state.apply({ case: 'txn', value: txn }, countsReturned);
    if (answer.case === 'refusal') throw codec.errorOfRefusal(answer.value);
    const value = answer.value as TxnResponse;
    mustFit?.(bytesOfTxnResponse(value));
    return { revision: this.revision, value };
  }

  /**
   * Like `executeEncoded`, for a transaction.
   * @param request the decoded form of `encoded`. It may be undefined if the transaction consists only of puts that
   *   have nothing but a key and a value.
   */
  async txn(request: TxnRequest | undefined, encoded: Uint8Array): Promise<{ revision: number; body: Uint8Array }> {
    if (request !== undefined && isReadOnly(request)) {
      const { revision, value } = (await this.mayReadTxn(request))();
      return { revision, body: encodeShape(TxnResponse, value) };
    }
    const isLong = request !== undefined && hasLongResult({ case: 'txn', value: request });
    let command = codec.encodedCommand('txn', encoded);
    if (request !== undefined && readsPartly(request)) command = codec.countingReturned(command);
    return codec.splitEncodedResult('txn', await this.#batcher.add(command, isLong));
  }

  /** Like `execute`, but takes an encoded request and returns an encoded response, without decoding either. */
  async executeEncoded(kind: EncodedKind, request: Uint8Array): Promise<{ revision: number; body: Uint8Array }> {
    const command = codec.encodedCommand(kind, request);
    return codec.splitEncodedResult(kind, await this.#batcher.add(command, codec.wantsPrevious(kind, request)));
  }

  /**
   * Reads a range. The read is linearizable, unless the request sets `serializable` to accept possibly stale data.
   * @throws GrpError as `execute`
   */
  async range(request: RangeRequest, options: ReadOptions & ResponseOptions = {}): Promise<AtRevision<RangeResponse>> {
    await this.mayRead(request, options);
    return options.whenFits?.((mustFit) => this.read(request, mustFit)) ?? this.read(request);
  }

  /**
   * Resolves when it is safe to call `read` for this request.
   * @throws GrpError as `execute`
   */
  mayRead({ serializable }: Pick<RangeRequest, 'serializable'>, options?: ReadOptions): Promise<void> {
    return serializable ? this.#retryingLog.checkServing() : this.barrier(options);
  }

  /**
   * Reads a range synchronously from this server's replica. Await `mayRead` first.
   * @throws GrpError KV_* if the request is invalid
   */
  read(request: RangeRequest, mustFit?: MustFit): AtRevision<RangeResponse> {
    const { store, config } = this.#machine.state;
    if (request.key.length === 0 || request.key.length > config.keyBytesMax) {
      throw kvError('KV_KEY_INVALID', { context: { bytes: request.key.length, max: config.keyBytesMax } });
    }
    // Revision 0 means the present. A past revision must not be one that the store has skipped after a loss of data.
    if (request.revision > 0n) store.checkNotLost(Number(request.revision));
    return { revision: store.revision, value: readRange(store, request, config.answerBytesMax, mustFit) };
  }

  /** Resolves when this server's replica has everything that was acknowledged before the call. */
  barrier(options?: ReadOptions): Promise<void> {
    return this.#retryingLog.barrier(options);
  }

  /**
   * Resolves when this server's replica has reached `revision`, which must come from an earlier response. This only has
   * to wait on a server that lags behind.
   */
  async reach(revision: number, options: ReadOptions = {}): Promise<void> {
    if (this.revision < revision) await this.barrier(options);
  }

  /**
   * Yields each change of a range once and in order. The changes of one revision always arrive together. Without
   * `fromRevision`, the watch starts with the first change after the iteration has begun.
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
    // Check the start before the first `yield`. Once an HTTP response has begun, it can no longer report an error, and
    // the client would just reconnect.
    const watcher = this.beginWatcher({ ...range, fromRevision });
    // Listen to the signals directly. `anySignal` uses weak references, which are too slow here, because every waiter
    // for a lock opens a watch.
    const stopSignals = signal === undefined ? [this.#closing.signal] : [shareSignal(signal), this.#closing.signal];
    let wakeUp: () => void = () => {};
    const wake = (): void => wakeUp();
    watcher.onReady = wake;
    for (const end of stopSignals) end.addEventListener('abort', wake);
    try {
      // Report the start immediately, so that a client that has to reconnect knows where to resume.
      yield { revision: fromRevision - 1, events: [] as readonly Event[] };
      while (!stopSignals.some(({ aborted }) => aborted)) {
        const ready = new Promise<void>((resolve) => (wakeUp = resolve));
        const batch = watcher.read();
        if (batch === undefined) await ready;
        else yield { revision: batch.revision, events: batch.changes.map((change) => eventOf(change, range.prevKv)) };
      }
    } finally {
      for (const end of stopSignals) end.removeEventListener('abort', wake);
      watcher.close();
    }
  }

  /**
   * Opens a watcher that the caller reads synchronously, which saves the promises of `watch`. It is meant for protocol
   * servers, such as that of the etcd API. If `fromRevision` has been compacted, the first `read` fails.
   * @throws GrpError KV_WATCHERS_FULL
   */
  openWatcher({ key, rangeEnd, fromRevision = this.revision + 1 }: WatchedRange): Watcher {
    return this.#watchers.open(key, rangeEnd, fromRevision);
  }

  /**
   * Like `openWatcher`, for a protocol that cannot report an error later. It fails immediately if this replica has
   * diverged or the history no longer reaches back to `fromRevision`.
   * @throws GrpError as `watch`
   */
  beginWatcher(range: WatchedRange): Watcher {
    this.#watchers.checkCopy();
    this.store.checkWatchable(range.fromRevision ?? this.revision + 1);
    const watcher = this.openWatcher(range);
    // Skip the revisions in which the range has not changed, so that compacting them does not end the watch.
    watcher.skipQuiet();
    return watcher;
  }

  /** Returns a lease's remaining time in seconds, as this server measures it. `TTL` is -1 if there is no such lease. */
  async timeToLive(request: LeaseTimeToLiveRequest, options: ReadOptions = {}) {
    await this.barrier(options);
    const lease = this.#machine.state.leases.get(request.ID);
    const value: LeaseTimeToLiveResponse = {
      ID: request.ID,
      TTL: lease === undefined ? -1n : BigInt(Math.ceil((this.#leaseKeeper.remainingMs(lease.id) ?? 0) / 1_000)),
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
    return this.#closing.signal;
  }

  /** Ends all watches and background tasks. It does not close the log. */
  close(): void {
    this.#closing.abort(kvError('KV_CLOSED'));
    this.#leaseKeeper.stop();
    this.#leaseReleaser.stop();
  }
}

/** Converts a change to an event of etcd's API. */
export function eventOf(change: Version, withPrevious = false): Event {
  const { previous } = change;
  const type = change.version === 0 ? eventTypes.delete : eventTypes.put;
  const prevKv = withPrevious && previous !== undefined && previous.version > 0 ? keyValueOf(previous) : undefined;
  return { type, kv: keyValueOf(change), prevKv };
}
