// `Kv`, the API through which applications use the key-value store. `openKv`, `connectKv`, `connectEtcd` and `memoryKv`
// all return this class. They differ in the `KvBackend` behind it, which is either a server in this process or a client
// of remote servers.
//
// The data model is etcd's. The store has one counter, the "revision", which increases with each command that changes a
// key. Earlier revisions can be read and watched until a "compaction" drops them. A "lease" expires unless it is
// renewed within its time to live, and the keys attached to it are then deleted.
//
// Most methods check their arguments, translate them into a request of that model, and pass it to the backend. One such
// check is `whole`, which converts an integer to a bigint. The methods run through `Calls`, which traces them and lets
// `close` wait for them. Locks, semaphores, elections and barriers are built on the client side from keys, leases and
// watches. Their logic is in the neighbouring files, which share this object's resources through a `Client`.
//
// A `Kv` ends when `close` is called or its backend stops. It then gives the calls in flight a short time to finish,
// closes the backend, and calls `onClose`.
import {
  systemClock,
  systemRandom,
  type Clock,
  type Closable,
  type IterateOptions,
  type Listenable,
  type Millis,
  type OpenOptions,
  type Random,
} from '@grp/core';
import {
  type Events,
  callbackError,
  checkOptions,
  checkValue,
  detached,
  Ending,
  guardedLogger,
  is,
  openChecks,
  reporterOf,
  waitChecks,
  type OptionChecks,
  create,
} from '@grp/core/internal';
import type { AtRevision, KvBackend, KvMember, ReadOptions, WatchedEvents, WatchOptions } from '../backend.ts';
import { pooledUtf8, valueBytes } from '../bytes.ts';
import { kvError } from '../errors.ts';
import { newKeyLeaseId } from '../leases.ts';
import {
  CompactionRequest,
  DeleteRangeRequest,
  LeaseKeepAliveRequest,
  LeaseRevokeRequest,
  RangeRequest,
  type KeyValue,
  type PutRequest,
} from '../messages.ts';
import { compareBytes } from '../reads.ts';
import { waitForAll } from './barrier.ts';
import { Calls, failIteration } from './calls.ts';
import { KvElection } from './election.ts';
import { codeOf, observed, untilReturn, type OrReturn } from './following.ts';
import { FormerLocks } from './former-locks.ts';
import { withToJson } from './json.ts';
import { grantLease, KvLease, newEvents, type Client, type KvEvent } from './lease.ts';
import { acquire, type KvLock } from './lock.ts';
import {
  barrierChecks,
  checkName,
  clockCheck,
  leaseChecks,
  leaseRules,
  lockChecks,
  putChecks,
  putRules,
  readChecks,
  signalChecks,
  watchChecks,
  type BarrierOptions,
  type KvLeaseOptions,
  type KvListOptions,
  type KvPutOptions,
  type KvReadOptions,
  type KvWatchOptions,
  type LockOptions,
} from './options.ts';
import { listRequest, readAll } from './pages.ts';
import { Queues } from './queues.ts';
import { applyChanges } from './range-copy.ts';
import { Releases } from './releases.ts';
import { TimedBackend } from './timed-backend.ts';
import {
  changeOf,
  entryOf,
  rangeOfKeys,
  operationResultOf,
  buildTxnRequest,
  whole,
  type KvChanges,
  type KvEntry,
  type KvKeys,
  type KvTransaction,
  type KvTransactionResult,
} from './transactions.ts';

/** The options of `Kv`. */
export interface KvOptions extends Omit<OpenOptions, 'signal'> {
  readonly clock?: Clock | undefined;
  /** Called once, when the store ends. */
  readonly onClose?: () => Promise<void>;
  /**
   * Settles when whatever the backend runs on has stopped, for example the `closed` promise of its host. The store then
   * closes, and its own `closed` resolves with the same error. By default, the store closes when the backend does.
   */
  readonly ended?: Promise<Error | undefined> | undefined;
}

const kvChecks: OptionChecks<KvOptions> = {
  logger: openChecks.logger,
  onError: openChecks.onError,
  clock: clockCheck,
  onClose: is.function,
  ended: is.such('a promise', (value) => typeof (value as Partial<Promise<void>>).then === 'function'),
};

/**
 * How long the holder of a lock waits before it watches its key for deletion. Most locks are released sooner, and then
 * need no watch. If the server runs in this thread, watches are cheap and there is no delay.
 */
const remoteWatchDelayMs: Millis = 100;

/**
 * After these errors, a put with a time to live has certainly not written its key, so its lease can be revoked. After
 * other errors, the key may exist.
 */
const putRefusedCodes: readonly string[] = ['KV_FULL', 'KV_KEY_INVALID', 'KV_VALUE_TOO_LARGE', 'KV_REQUEST_TOO_LARGE'];
/**
 * These errors mean that the random lease id was taken, or that the lease ended before the key was written. The put has
 * had no effect, so it is retried with a new lease.
 */
const retryWithNewLeaseCodes: readonly string[] = ['KV_LEASE_EXISTS', 'KV_LEASE_NOT_FOUND'];
const putTriesMax = 3;

/** A replicated key-value store, for applications. */
export class Kv implements AsyncDisposable, Closable, Listenable<KvEvent> {
  /** The underlying backend, for requests in the form of etcd's API. */
  readonly backend: KvBackend;
  /** `backend`, wrapped so that it enforces each request's `timeoutMs`. */
  readonly #backend: TimedBackend;
  readonly #calls: Calls;
  readonly #clock: Clock;
  readonly #client: Client;
  /** Lets this process's waiters for a semaphore share one watch. */
  readonly #queues: Queues;
  readonly #events: Events<KvEvent>;
  /** Runs the shutdown only once, and settles `closed`. `detached` keeps it from holding the caller's async context. */
  readonly #ending = detached(() => new Ending());
  readonly #onClose: () => Promise<void>;
  #random: Random | undefined;

  constructor(backend: KvBackend, options: KvOptions = {}) {
    checkValue('new Kv', 'backend', backend, is.objectWith('execute', 'range', 'watch', 'close'));
    const { clock: givenClock, onClose = async () => {}, ended, ...rest } = checkOptions('new Kv', options, kvChecks);
    const clock = givenClock ?? systemClock();
    const logger = guardedLogger(rest.logger);
    const report = reporterOf({ onError: rest.onError, logger });
    const notify = (event: KvEvent): void => {
      logger.log('warn', 'kv.lost', { cause: event.error.message });
      this.#events.emit(event);
    };

    this.backend = backend;
    this.#backend = new TimedBackend(backend, clock);
    this.#calls = new Calls(clock);
    this.#clock = clock;
    // Only a backend with its own replica of the store, which is a server in this thread, has a `revision`.
    const watchDelayMs = backend.revision === undefined ? remoteWatchDelayMs : 0;
    // `Releases` revokes closed leases, and retries in the background. That must not keep the process alive.
    const releases = new Releases(this.#backend, givenClock ?? systemClock({ keepsAlive: false }), rest.logger);
    this.#client = {
      backend: this.#backend,
      calls: this.#calls,
      releases,
      formerLocks: new FormerLocks(),
      clock,
      watchDelayMs,
      logger,
      report,
      tell: notify,
    };
    this.#queues = new Queues(this.#backend, clock);
    this.#events = newEvents(report);
    this.#onClose = onClose;

    // End this object when the backend stops. An ordinary close of the backend is not reported as an error.
    const end = (error: Error | undefined): void => {
      if (!this.#ending.isBegun) this.#end(error).catch((cause: unknown) => report(callbackError('onClose', cause)));
    };
    const { closed } = backend;
    if (ended !== undefined) detached(() => void ended.then(end, end));
    else {
      closed?.addEventListener('abort', () => end(codeOf(closed.reason) === 'KV_CLOSED' ? undefined : closed.reason));
    }
  }

  /** Resolves when the store has ended: with the error that stopped its server, or with `undefined` after `close`. */
  get closed(): Promise<Error | undefined> {
    return this.#ending.closed;
  }

  /** Adds a listener. The event `lost` means that this process has lost a lock, an election term or a lease. */
  readonly on: Listenable<KvEvent>['on'] = (...given: unknown[]) => this.#events.on(...(given as [never]));

  /** Iterates over the events from now until the store ends. For changes of keys, use `watch` or `observe`. */
  events(options?: IterateOptions): AsyncIterableIterator<KvEvent> {
    return this.#events.iterate(options);
  }

  /**
   * Returns the entry of a key, or undefined if the key does not exist.
   * @throws GrpError KV_UNAVAILABLE
   */
  get(key: string, options: KvReadOptions = {}): Promise<KvEntry | undefined> {
    return this.#calls.run('kv.get', options, async () => {
      const stored = (await this.#read(key, checkOptions('kv.get', options, readChecks))).value[0];
      return stored && entryOf(stored);
    });
  }

  /**
   * Returns the entries of these keys, sorted by the bytes of their keys. All entries are read at the same revision,
   * even if that takes several requests.
   * @throws GrpError KV_UNAVAILABLE, KV_COMPACTED
   */
  list(keys: KvKeys, options: KvListOptions = {}): Promise<readonly KvEntry[]> {
    return this.#calls.run('kv.list', options, async () => {
      const { value } = await this.#read(keys, checkOptions('kv.list', options, readChecks));
      return value.map(entryOf);
    });
  }

  /**
   * Returns the newest revision of the whole store. To miss no change, read at this revision and watch from the next.
   * @param keys any keys that the caller may read. They do not affect the result, but etcd grants permissions by key.
   * @throws GrpError KV_UNAVAILABLE
   */
  revision(keys: KvKeys, options: ReadOptions = {}): Promise<number> {
    return this.#calls.run('kv.revision', options, async () => {
      const request = create(RangeRequest, { key: rangeOfKeys(keys).key, countOnly: true });
      return (await this.#backend.range(request, checkWait('kv.revision', options))).revision;
    });
  }

  #read(keys: KvKeys, options: KvListOptions): Promise<AtRevision<readonly KeyValue[]>> {
    return readAll(this.#client, listRequest(keys, options), options);
  }

  /**
   * Writes a key, and returns the revision of the write.
   * @throws GrpError KV_UNAVAILABLE, KV_FULL, KV_VALUE_TOO_LARGE, KV_LEASE_NOT_FOUND
   */
  put(key: string, value: string | Uint8Array, options: KvPutOptions = {}): Promise<number> {
    return this.#calls.run('kv.put', options, () => this.#put(key, value, options));
  }

  async #put(key: string, value: string | Uint8Array, options: KvPutOptions): Promise<number> {
    const checked = checkOptions('kv.put', options, putChecks, putRules);
    const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
    const request = {
      key: pooledUtf8(key),
      value: valueBytes(value),
      lease: whole('lease', checked.lease ?? 0n),
      ...flags,
    };

    const { ttlMs } = checked;
    if (ttlMs === undefined) return (await this.#backend.execute({ case: 'put', value: request }, checked)).revision;
    if (request.lease !== 0n) {
      throw kvError('KV_REQUEST_INVALID', { context: { problem: 'a key has a time to live or a lease, not both' } });
    }
    return this.#putWithLease(request, ttlMs, checked);
  }

  /** Writes a key with a time to live, by granting it a lease of its own. `timeoutMs` covers all requests together. */
  async #putWithLease(request: PutRequest, ttlMs: Millis, { signal, timeoutMs }: ReadOptions): Promise<number> {
    const startedAt = this.#clock.now();
    const timeLeft = () => ({ signal, timeoutMs: timeoutMs && Math.max(0, startedAt + timeoutMs - this.#clock.now()) });

    for (let tries = 1; ; tries++) {
      this.#random ??= systemRandom();
      // The id marks the lease as belonging to one key, so that the servers can remove it early once the key is gone.
      const lease = newKeyLeaseId(this.#random);
      try {
        await grantLease(this.#backend, ttlMs, tries === 1 ? { signal, timeoutMs } : timeLeft(), lease);
        return (await this.#backend.execute({ case: 'put', value: { ...request, lease } }, timeLeft())).revision;
      } catch (cause) {
        const code = codeOf(cause) ?? '';
        if (putRefusedCodes.includes(code)) await this.#revokeLease(lease, timeLeft()).catch(() => {});
        if (!retryWithNewLeaseCodes.includes(code) || tries === putTriesMax) throw cause;
      }
    }
  }

  /**
   * Deletes keys, and returns how many were deleted.
   * @throws GrpError KV_UNAVAILABLE
   */
  delete(keys: KvKeys, options: ReadOptions = {}): Promise<number> {
    return this.#calls.run('kv.delete', options, async () => {
      const request = create(DeleteRangeRequest, rangeOfKeys(keys));
      const wait = checkWait('kv.delete', options);
      const { value } = await this.#backend.execute({ case: 'deleteRange', value: request }, wait);
      return Number(value.deleted);
    });
  }

  /**
   * Executes a transaction atomically. The result's `succeeded` tells whether its conditions were true.
   * @throws GrpError KV_UNAVAILABLE, KV_TXN_TOO_LONG, KV_KEY_TWICE
   */
  txn(transaction: KvTransaction, options: ReadOptions = {}): Promise<KvTransactionResult> {
    return this.#calls.run('kv.txn', options, async () => {
      const request = this.#client.formerLocks.fence(buildTxnRequest(transaction));
      const { revision, value } = await this.#backend.execute(
        { case: 'txn', value: request },
        checkWait('kv.txn', options),
      );
      return { succeeded: value.succeeded, revision, results: value.responses.map(operationResultOf) };
    });
  }

  /**
   * Yields each change of these keys once and in order, even across failovers. Without `fromRevision`, the watch starts
   * when the iteration does, and not when this method is called.
   * @throws GrpError KV_COMPACTED if changes were missed, because the watch fell too far behind or the store was
   *   restored from a backup
   */
  watch(keys: KvKeys, options: KvWatchOptions = {}): AsyncGenerator<KvChanges, void, void> {
    return untilReturn((orReturn) => this.#watch(keys, options, orReturn));
  }

  /** `orReturn` extends a signal so that it also aborts when the consumer ends the iteration, even during a wait. */
  async *#watch(keys: KvKeys, options: KvWatchOptions, orReturn: OrReturn): AsyncGenerator<KvChanges, void, void> {
    const { fromRevision, previous = false, signal } = checkOptions('kv.watch', options, watchChecks);
    const from = fromRevision === undefined ? undefined : Number(whole('fromRevision', fromRevision));
    const range = { ...rangeOfKeys(keys), fromRevision: from, prevKv: previous };
    try {
      for await (const { revision, events } of this.#backend.watch(range, { signal: orReturn(signal) })) {
        if (events.length > 0) yield { revision, changes: events.map(changeOf) };
      }
    } catch (cause) {
      await failIteration('kv.watch', options, cause);
    }
  }

  /**
   * Yields the entries of these keys, and again after each change, until `signal` aborts or the store is closed. If
   * changes follow each other quickly, intermediate states may be skipped, but never the latest state. Each result is a
   * new array of new entries.
   *
   * The whole range is read at the start, at the first change, and after a reconnect or a compaction. Otherwise, the
   * servers send only what has changed.
   * @throws GrpError KV_UNAVAILABLE if the first read fails. After that, it waits for a majority of the servers.
   * @example
   * for await (const [entry] of kv.observe('limit')) limit = Number(entry?.value ?? 100);
   */
  observe(keys: KvKeys, options: WatchOptions = {}): AsyncGenerator<readonly KvEntry[], void, void> {
    return untilReturn((orReturn) => this.#observe(keys, options, orReturn));
  }

  async *#observe(
    keys: KvKeys,
    options: WatchOptions,
    orReturn: OrReturn,
  ): AsyncGenerator<readonly KvEntry[], void, void> {
    const signal = orReturn(checkOptions('kv.observe', options, signalChecks).signal);
    const range = rangeOfKeys(keys);
    const request = create(RangeRequest, range);

    // `observed` reads the range, watches it from there, and reads again whenever the watch may have missed a change.
    // In between, `applyChanges` applies the watch's events to a local copy of the range.
    const read = async () => ({ range, ...(await readAll(this.#client, request, { signal })) });
    const source = { read: () => this.#calls.track(read()), localRevision: () => this.backend.revision };
    const follow = (changes: AsyncIterable<WatchedEvents>) => applyChanges(changes, source);
    try {
      for await (const { value } of observed(this.#client, { read, isSame: hasSameEntries, follow }, signal)) {
        if (signal.aborted) return;
        yield value.map(entryOf);
      }
    } catch (cause) {
      await failIteration('kv.observe', options, cause);
    }
  }

  /** Creates a lease, which this process renews until the lease is closed. */
  lease(options: KvLeaseOptions): Promise<KvLease> {
    return this.#calls.run('kv.lease', options, () => {
      const { ttlMs, ...wait } = checkOptions('kv.lease', options, leaseChecks, leaseRules);
      return KvLease.open(this.#client, ttlMs, wait);
    });
  }

  /** Like `lease`, but the lease is not renewed automatically. Returns its id and its time to live in seconds. */
  grantLease(options: KvLeaseOptions): Promise<{ readonly id: bigint; readonly ttl: number }> {
    return this.#calls.run('kv.grantLease', options, () => {
      const { ttlMs, ...wait } = checkOptions('kv.grantLease', options, leaseChecks, leaseRules);
      return grantLease(this.#backend, ttlMs, wait);
    });
  }

  /**
   * Renews a lease, and returns its time to live in seconds.
   * @throws GrpError KV_LEASE_NOT_FOUND, also for a lease from before a restore or a recovery
   */
  renewLease(id: bigint, options: ReadOptions = {}): Promise<number> {
    return this.#calls.run('kv.renewLease', options, async () => {
      const request = create(LeaseKeepAliveRequest, { ID: whole('id', id) });
      const { value } = await this.#backend.execute(
        { case: 'leaseKeepAlive', value: request },
        checkWait('kv.renewLease', options),
      );
      if (value.TTL <= 0n) throw kvError('KV_LEASE_NOT_FOUND', { context: { id: request.ID.toString(16) } });
      return Number(value.TTL);
    });
  }

  /** Ends a lease, and deletes its keys. @throws GrpError KV_LEASE_NOT_FOUND */
  revokeLease(id: bigint, options: ReadOptions = {}): Promise<void> {
    return this.#calls.run('kv.revokeLease', options, () => this.#revokeLease(id, options));
  }

  async #revokeLease(id: bigint, options: ReadOptions): Promise<void> {
    const request = create(LeaseRevokeRequest, { ID: whole('id', id) });
    await this.#backend.execute({ case: 'leaseRevoke', value: request }, checkWait('kv.revokeLease', options));
  }

  /** The ids of all leases. */
  leases(options: ReadOptions = {}): Promise<readonly bigint[]> {
    return this.#calls.run('kv.leases', options, async () => {
      const ids = await this.#backend.leases(checkWait('kv.leases', options));
      return withToJson([...ids]);
    });
  }

  /**
   * Acquires a lock, waiting until nobody else holds it. Use the result with `await using`, and stop the work when its
   * `signal` aborts. Locks and elections with the same name wait for each other, even within one process. Do not
   * use that name for a barrier: the lock would wait for the processes at the barrier, and the barrier would count the
   * lock's holder and waiters as arrivals.
   * @throws GrpError KV_LOCK_TAKEN after `waitMs` or `timeoutMs`, or another code if the store refuses a request; the
   *   reason of `options.signal`
   */
  lock(name: string, options: LockOptions = {}): Promise<KvLock> {
    return this.#calls.run('kv.lock', options, () => {
      checkName('kv.lock', name);
      return acquire(this.#client, { name, permits: 1 }, checkOptions('kv.lock', options, lockChecks));
    });
  }

  /** Like `lock`, for up to `permits` holders at the same time. All processes must pass the same number. */
  semaphore(name: string, permits: number, options: LockOptions = {}): Promise<KvLock> {
    return this.#calls.run('kv.semaphore', options, () => {
      checkName('kv.semaphore', name);
      const semaphore = { name, permits: Number(whole('permits', permits, /* min */ 1)) };
      const checked = checkOptions('kv.semaphore', options, lockChecks);
      return acquire(this.#client, semaphore, checked, semaphore.permits > 1 ? this.#queues : undefined);
    });
  }

  /**
   * Resolves when `count` processes wait at this barrier.
   * @throws GrpError KV_BARRIER_TIMEOUT, KV_LEASE_LOST, KV_COMPACTED, KV_UNAVAILABLE; the reason of `options.signal`
   */
  barrier(name: string, count: number, options: BarrierOptions = {}): Promise<void> {
    return this.#calls.run('kv.barrier', options, () => {
      checkName('kv.barrier', name);
      const atLeast = Number(whole('count', typeof count === 'number' ? Math.ceil(count) : count));
      return waitForAll(this.#client, name, atLeast, checkOptions('kv.barrier', options, barrierChecks));
    });
  }

  /** Returns an election with this name. */
  election(name: string): KvElection {
    checkName('kv.election', name);
    return new KvElection(this.#client, name);
  }

  /**
   * Lists the servers of the store, including those that are down. This works without a majority.
   * @throws GrpError KV_UNAVAILABLE
   */
  members(options: ReadOptions = {}): Promise<readonly KvMember[]> {
    return this.#calls.run('kv.members', options, async () => {
      const checked = checkWait('kv.members', options);
      checked.signal?.throwIfAborted();
      if (this.backend.closed?.aborted === true) throw kvError('KV_CLOSED');
      return (await this.backend.members?.(checked)) ?? [];
    });
  }

  /** Removes the history before this revision. This is optional, because grp's servers limit the history themselves. */
  compact(revision: number, options: ReadOptions = {}): Promise<void> {
    return this.#calls.run('kv.compact', options, async () => {
      const value = create(CompactionRequest, { revision: whole('revision', revision) });
      await this.#backend.execute({ case: 'compact', value }, checkWait('kv.compact', options));
    });
  }

  /**
   * Ends all watches, and closes everything that was opened for this store. Calls in flight get 3 seconds to finish,
   * and then reject with KV_CLOSED. Calls that are waiting for a lock, an election or a barrier stop waiting and reject
   * immediately.
   */
  close(): Promise<void> {
    return this.#end(undefined);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #end(error: Error | undefined): Promise<void> {
    const shutDown = async (): Promise<void> => {
      // Retry each failed release of a lease one last time. `finish` waits for these attempts as it does for calls.
      for (const attempt of this.#client.releases.close()) void this.#calls.track(attempt);
      const finishing = this.#calls.finish(this.backend.closed);
      if (finishing !== undefined) await finishing;
      await this.#backend.close();
      this.#events.close();
      await this.#onClose();
    };
    return this.#ending.end(() => detached(shutDown), error);
  }
}

/** Validates the options of a call that accepts only `signal` and `timeoutMs`. */
function checkWait(call: string, options: ReadOptions): ReadOptions {
  return checkOptions(call, options, waitChecks);
}

/** Whether two reads found the same entries. Revisions alone cannot tell, because a replaced store reuses them. */
function hasSameEntries(
  one: AtRevision<readonly KeyValue[]>,
  { value: kvs }: AtRevision<readonly KeyValue[]>,
): boolean {
  return (
    one.value.length === kvs.length &&
    one.value.every(({ key, value, modRevision }, at) => {
      const kv = kvs[at];
      return kv?.modRevision === modRevision && compareBytes(kv.key, key) === 0 && compareBytes(kv.value, value) === 0;
    })
  );
}
