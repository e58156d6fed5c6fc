import {
  GrpError,
  systemClock,
  systemRandom,
  type Clock,
  type Closable,
  type Events,
  type IterateOptions,
  type Listenable,
  type Millis,
  type OpenOptions,
  type Random,
} from '@grp/core';
import {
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
  warnOnce,
  type OptionChecks,
} from '@grp/core/edge';
import { create } from '@grp/core/wire';
import type { AtRevision, KvBackend, KvMember, ReadOptions, WatchedEvents, WatchOptions } from '../backend.ts';
import { pooledUtf8, valueBytes } from '../bytes.ts';
import { kvConfig } from '../config.ts';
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
import { withToJson } from './json.ts';
import { grantLease, KvLease, newEvents, type Client, type KvEvent } from './lease.ts';
import { acquire, type KvLock } from './lock.ts';
import { runOnce, type OnceOptions } from './once.ts';
import {
  barrierChecks,
  checkName,
  clockCheck,
  isSet,
  leaseArguments,
  lockChecks,
  putChecks,
  readChecks,
  signalChecks,
  resolveTtl,
  watchChecks,
  type BarrierOptions,
  type KvLeaseOptions,
  type KvListOptions,
  type KvPutOptions,
  type KvReadOptions,
  type KvWatchOptions,
  type LockOptions,
} from './options.ts';
import { readAll } from './pages.ts';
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
   * The end of what the backend runs on, such as `closed` of its host. The store then closes, and its `closed` gives the
   * same error (default: the end of the backend).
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

/** After this time, `once` warns that it waits for a lock of its own process, which may be a deadlock. */
const ownLockMs: Millis = 10_000;

/** Most locks are released before this time, and then need no watch. A server in this thread has watches for free. */
const remoteWatchDelayMs: Millis = 100;

/** After these errors, the lease of a put has no key. After others, the key may exist. */
const refusalsOfPut: readonly string[] = ['KV_FULL', 'KV_KEY_INVALID', 'KV_VALUE_TOO_LARGE', 'KV_REQUEST_TOO_LARGE'];
/** The random id was taken, or the lease has ended before its key came. The put has not taken effect. */
const problemsOfLease: readonly string[] = ['KV_LEASE_EXISTS', 'KV_LEASE_NOT_FOUND'];
const putTriesMax = 3;

/** A replicated key-value store, for applications. */
export class Kv implements AsyncDisposable, Closable, Listenable<KvEvent> {
  /** For requests in the form of etcd's API. */
  readonly backend: KvBackend;
  readonly #backend: TimedBackend;
  readonly #calls: Calls;
  readonly #clock: Clock;
  readonly #client: Client;
  readonly #queues: Queues;
  readonly #events: Events<KvEvent>;
  readonly #ending = detached(() => new Ending());
  readonly #onClose: () => Promise<void>;
  /** The locks and terms of this process. True: a term of `lead`, which is meant to last as long as the process. */
  readonly #held = new Map<KvLock, boolean>();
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
    const watchDelayMs = backend.revision === undefined ? remoteWatchDelayMs : 0;
    const releases = new Releases(this.#backend, givenClock ?? systemClock({ keepsAlive: false }), rest.logger);
    this.#client = {
      backend: this.#backend,
      calls: this.#calls,
      releases,
      clock,
      watchDelayMs,
      logger,
      report,
      tell: notify,
    };
    this.#queues = new Queues(this.#backend, clock);
    this.#events = newEvents(report);
    this.#onClose = onClose;
    const end = (error: Error | undefined): void => {
      if (!this.#ending.isBegun) this.#end(error).catch((cause: unknown) => report(callbackError('onClose', cause)));
    };
    const { closed } = backend;
    if (ended !== undefined) detached(() => void ended.then(end, end));
    else {
      closed?.addEventListener('abort', () => end(codeOf(closed.reason) === 'KV_CLOSED' ? undefined : closed.reason));
    }
  }

  /** Resolves when the store has ended: with the error that has stopped its server, or with `undefined` after `close`. */
  get closed(): Promise<Error | undefined> {
    return this.#ending.closed;
  }

  /** `lost`: this process has lost one of its locks, terms or leases. */
  readonly on: Listenable<KvEvent>['on'] = (...given: unknown[]) => this.#events.on(...(given as [never]));

  /** The events from now on, until the store has ended. For changes of keys, use `watch` or `observe`. */
  events(options?: IterateOptions): AsyncIterableIterator<KvEvent> {
    return this.#events.iterate(options);
  }

  /** Returns the entry of a key; undefined: there is no such key. @throws GrpError KV_UNAVAILABLE */
  get(key: string, options: KvReadOptions = {}): Promise<KvEntry | undefined> {
    return this.#calls.run('kv.get', options, async () => {
      const found = (await this.#read(key, checkOptions('kv.get', options, readChecks))).value[0];
      return found && entryOf(found);
    });
  }

  /**
   * Returns entries, sorted by the bytes of their keys. They are all of one revision, also if they need several responses.
   * @throws GrpError KV_UNAVAILABLE, KV_COMPACTED
   */
  list(keys: KvKeys, options: KvListOptions = {}): Promise<readonly KvEntry[]> {
    return this.#calls.run('kv.list', options, async () => {
      const { value } = await this.#read(keys, checkOptions('kv.list', options, readChecks));
      return value.map(entryOf);
    });
  }

  /**
   * Returns the newest revision of the whole store. Read at this revision and watch from the next one, to miss no change.
   * @param keys any that the caller may read, because etcd grants rights by key
   * @throws GrpError KV_UNAVAILABLE
   */
  revision(keys: KvKeys, options: ReadOptions = {}): Promise<number> {
    return this.#calls.run('kv.revision', options, async () => {
      const request = create(RangeRequest, { key: rangeOfKeys(keys).key, countOnly: true });
      return (await this.#backend.range(request, checkWait('kv.revision', options))).revision;
    });
  }

  #read(keys: KvKeys, options: KvListOptions): Promise<AtRevision<readonly KeyValue[]>> {
    const { local, revision = 0, limit = 0, keysOnly } = options;
    const numbers = { revision: whole('revision', revision), limit: whole('limit', limit) };
    const request = create(RangeRequest, {
      ...rangeOfKeys(keys),
      ...numbers,
      serializable: isSet(local),
      keysOnly: isSet(keysOnly),
    });
    return readAll(this.#client, request, options);
  }

  /**
   * Writes a key and returns the revision.
   * @throws GrpError KV_UNAVAILABLE, KV_FULL, KV_VALUE_TOO_LARGE, KV_LEASE_NOT_FOUND
   */
  put(key: string, value: string | Uint8Array, options: KvPutOptions = {}): Promise<number> {
    return this.#calls.run('kv.put', options, () => this.#put(key, value, options));
  }

  async #put(key: string, value: string | Uint8Array, options: KvPutOptions): Promise<number> {
    const checked = checkOptions('kv.put', options, putChecks);
    const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
    const request = {
      key: pooledUtf8(key),
      value: valueBytes(value),
      lease: whole('lease', checked.lease ?? 0n),
      ...flags,
    };
    const ttl = resolveTtl(checked) ?? 0;
    if (ttl === 0) return (await this.#backend.execute({ case: 'put', value: request }, checked)).revision;
    if (request.lease !== 0n) {
      throw kvError('KV_REQUEST_INVALID', { context: { problem: 'a key has a time to live or a lease, not both' } });
    }
    if (checked.ttlMs === undefined) warnOfTtl();
    return this.#putWithLease(request, ttl, checked);
  }

  async #putWithLease(request: PutRequest, ttl: number, { signal, timeoutMs }: ReadOptions): Promise<number> {
    const startedAt = this.#clock.now();
    const left = () => ({ signal, timeoutMs: timeoutMs && Math.max(0, startedAt + timeoutMs - this.#clock.now()) });

    for (let tries = 1; ; tries++) {
      const lease = newKeyLeaseId((this.#random ??= systemRandom()));
      try {
        await grantLease(this.#backend, ttl, tries === 1 ? { signal, timeoutMs } : left(), lease);
        return (await this.#backend.execute({ case: 'put', value: { ...request, lease } }, left())).revision;
      } catch (cause) {
        const code = codeOf(cause) ?? '';
        if (refusalsOfPut.includes(code)) await this.#revokeLease(lease, left()).catch(() => {});
        if (!problemsOfLease.includes(code) || tries === putTriesMax) throw cause;
      }
    }
  }

  /** Deletes keys and returns their number. @throws GrpError KV_UNAVAILABLE */
  delete(keys: KvKeys, options: ReadOptions = {}): Promise<number> {
    return this.#calls.run('kv.delete', options, async () => {
      const request = create(DeleteRangeRequest, rangeOfKeys(keys));
      const wait = checkWait('kv.delete', options);
      const { value } = await this.#backend.execute({ case: 'deleteRange', value: request }, wait);
      return Number(value.deleted);
    });
  }

  /** Executes a transaction. @throws GrpError KV_UNAVAILABLE, KV_TXN_TOO_LONG, KV_KEY_TWICE */
  txn(transaction: KvTransaction, options: ReadOptions = {}): Promise<KvTransactionResult> {
    return this.#calls.run('kv.txn', options, async () => {
      const request = buildTxnRequest(transaction);
      const { revision, value } = await this.#backend.execute(
        { case: 'txn', value: request },
        checkWait('kv.txn', options),
      );
      return { succeeded: value.succeeded, revision, results: value.responses.map(operationResultOf) };
    });
  }

  /**
   * Returns each change once and in order, also after failovers. Without `fromRevision`, it begins when the loop does.
   * @throws GrpError KV_COMPACTED if changes were missed: the watcher was away for too long, or the store was restored
   */
  watch(keys: KvKeys, options: KvWatchOptions = {}): AsyncGenerator<KvChanges, void, void> {
    return untilReturn((orReturn) => this.#watch(keys, options, orReturn));
  }

  async *#watch(keys: KvKeys, options: KvWatchOptions, orReturn: OrReturn): AsyncGenerator<KvChanges, void, void> {
    const { fromRevision, previous, signal } = checkOptions('kv.watch', options, watchChecks);
    const from = fromRevision === undefined ? undefined : Number(whole('fromRevision', fromRevision));
    const range = { ...rangeOfKeys(keys), fromRevision: from, prevKv: isSet(previous) };
    try {
      for await (const { revision, events } of this.#backend.watch(range, { signal: orReturn(signal) })) {
        if (events.length > 0) yield { revision, changes: events.map(changeOf) };
      }
    } catch (cause) {
      await failIteration('kv.watch', options, cause);
    }
  }

  /**
   * Returns the entries of these keys, and again after each change, until `signal` aborts or the store is closed. If
   * several changes follow each other quickly, some states are left out, but never the last one. Each result is a new
   * array of new entries. The servers send only what has changed, except at the start, at the first change, and after a
   * reconnect or a compaction.
   * @throws GrpError KV_UNAVAILABLE at the beginning; later, it waits for a majority of the servers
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

  /**
   * Creates a lease. This process renews it until its `close`.
   * @param ttl `{ ttlMs }` with the options of the request. A number is in seconds.
   */
  lease(ttl: KvLeaseOptions | number, options?: ReadOptions): Promise<KvLease> {
    return this.#calls.run('kv.lease', leaseOptionsIn(ttl, options), () =>
      KvLease.open(this.#client, ...leaseArguments('kv.lease', ttl, options)),
    );
  }

  /** Like `lease`, but the lease is not renewed automatically. The result has its time to live in seconds. */
  grantLease(
    ttl: KvLeaseOptions | number,
    options?: ReadOptions,
  ): Promise<{ readonly id: bigint; readonly ttl: number }> {
    return this.#calls.run('kv.grantLease', leaseOptionsIn(ttl, options), () =>
      grantLease(this.#backend, ...leaseArguments('kv.grantLease', ttl, options)),
    );
  }

  /** Renews a lease. Returns its time to live in seconds. @throws GrpError KV_LEASE_NOT_FOUND */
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
   * Waits until nobody else holds the lock. Use it with `await using`, and stop the work when `signal` aborts. Locks,
   * elections, jobs and barriers wait for each other if they have the same name, also within one process.
   * @throws GrpError KV_LOCK_TAKEN after `waitMs` or `timeoutMs`, and as the store refuses it; the reason of `options.signal`
   */
  lock(name: string, options: LockOptions = {}): Promise<KvLock> {
    return this.#calls.run('kv.lock', options, () => {
      checkName('kv.lock', name);
      return this.#note(acquire(this.#client, { name, permits: 1 }, checkOptions('kv.lock', options, lockChecks)));
    });
  }

  /** Like `lock`, for up to `permits` holders at the same time. All processes must pass the same number. */
  semaphore(name: string, permits: number, options: LockOptions = {}): Promise<KvLock> {
    return this.#calls.run('kv.semaphore', options, () => {
      checkName('kv.semaphore', name);
      const semaphore = { name, permits: Number(whole('permits', permits, 1)) };
      const checked = checkOptions('kv.semaphore', options, lockChecks);
      return this.#note(acquire(this.#client, semaphore, checked, semaphore.permits > 1 ? this.#queues : undefined));
    });
  }

  /**
   * Runs a job in only one of several processes that call this at about the same time, such as a cron job in a cluster.
   * If that process crashes, or if the job throws an error or returns false, another process runs the job. True: this
   * process has done the job.
   * @deprecated Use `openJobs` from `@grp/jobs`. Its `schedule` and `once` know the schedule, and make up for a missed run.
   * @throws GrpError KV_NAME_HELD if this process leads an election of this name with `lead`, and waits without a limit;
   *   KV_LOCK_LOST, KV_UNAVAILABLE; the error of the job
   */
  once(name: string, given: OnceOptions, job: (lock: KvLock) => Promise<unknown>): Promise<boolean> {
    return this.#calls.run('kv.once', given, () => this.#once(name, given, job));
  }

  async #once(name: string, given: OnceOptions, job: (lock: KvLock) => Promise<unknown>): Promise<boolean> {
    checkName('kv.once', name);
    const options = checkOptions('kv.once', given, { ...lockChecks, every: is.anything });
    checkValue('kv.once', 'job', job, is.function);
    // Before the job, because its lease is only created afterwards.
    if (whole('every', typeof options.every === 'bigint' ? options.every : Math.ceil(options.every)) < 1n) {
      throw kvError('KV_LEASE_TTL_INVALID', { context: { ttl: options.every, max: kvConfig.resolve().leaseTtlMax } });
    }
    const run = () => runOnce(this.#client, { ...options, name }, job);
    const [own, lasts] = [...this.#held].find(([lock]) => lock.name === name && lock.isHeld) ?? [];
    if (own === undefined || [options.wait, options.waitMs, options.timeoutMs].some((ms) => ms !== undefined)) {
      return run();
    }
    if (lasts === true) throw kvError('KV_NAME_HELD', { context: { name } });
    const cancel = this.#clock.wakeAt(this.#clock.now() + ownLockMs, () => {
      const text = `The job ${name} waits for the lock ${name}, which this process itself holds. Give it another name.`;
      if (own.isHeld) process.emitWarning(text, { type: 'GrpWarning', code: 'KV_NAME_HELD' });
    });
    return run().finally(cancel);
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
    return new KvElection(this.#client, name, (term, lasts) => this.#note(term, lasts));
  }

  /** The servers of the store, with those that are down. This needs no majority. @throws GrpError KV_UNAVAILABLE */
  members(options: ReadOptions = {}): Promise<readonly KvMember[]> {
    return this.#calls.run('kv.members', options, async () => {
      const checked = checkWait('kv.members', options);
      checked.signal?.throwIfAborted();
      if (this.backend.closed?.aborted === true) throw kvError('KV_CLOSED');
      return (await this.backend.members?.(checked)) ?? [];
    });
  }

  /** Removes the history before this revision. The history is limited anyway. */
  compact(revision: number, options: ReadOptions = {}): Promise<void> {
    return this.#calls.run('kv.compact', options, async () => {
      const value = create(CompactionRequest, { revision: whole('revision', revision) });
      await this.#backend.execute({ case: 'compact', value }, checkWait('kv.compact', options));
    });
  }

  /**
   * Ends all watches, and closes everything that was opened for this store. Calls that have begun get 3 seconds to
   * finish, and then reject with KV_CLOSED. Those that wait for a lock, an election or a barrier leave it, and reject at once.
   */
  close(): Promise<void> {
    return this.#end(undefined);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #end(error: Error | undefined): Promise<void> {
    const release = async (): Promise<void> => {
      for (const attempt of this.#client.releases.close()) void this.#calls.track(attempt);
      const finishing = this.#calls.finish(this.backend.closed);
      if (finishing !== undefined) await finishing;
      await this.#backend.close();
      this.#events.close();
      await this.#onClose();
    };
    return this.#ending.end(() => detached(release), error);
  }

  async #note(taken: Promise<KvLock>, lasts = false): Promise<KvLock> {
    const lock = await taken;
    this.#held.set(lock, lasts);
    lock.signal.addEventListener('abort', () => this.#held.delete(lock), { once: true });
    return lock;
  }
}

/** A program may pass the options of its lock to `put`, and not expect that the key ends. */
function warnOfTtl(): void {
  const message = 'kv.put got the option ttl, so the key will be deleted after that many seconds.';
  const error = new GrpError({ code: 'KV_OPTION_INVALID', kind: 'usage', message });
  warnOnce(error, 'If the key should end, use ttlMs. Otherwise, leave ttl out.');
}

/** The options that have the signal of `lease` and `grantLease`. They are not checked yet. */
function leaseOptionsIn(ttl: KvLeaseOptions | number, options: ReadOptions | undefined): unknown {
  return typeof ttl === 'object' ? (options ?? ttl) : options;
}

function checkWait(call: string, options: ReadOptions): ReadOptions {
  return checkOptions(call, options, waitChecks);
}

/** Comparing revisions is not enough, because a new store uses the same ones again. */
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

/** Hosts whose clocks differ by less than this do not run a task of node-cron twice. */
const clockErrorMaxS = 3_600;

/** The interface that node-cron uses before each run of a `distributed` task. */
export interface RunCoordinator {
  shouldRun(key: string, ttlMs: number): Promise<boolean>;
}

/**
 * Lets node-cron run each task in one process of the cluster: for `setRunCoordinator`, or the option `runCoordinator` of a task.
 * If that process crashes or the task fails, this run is lost.
 * @deprecated Use `openJobs` from `@grp/jobs`, which lets another process take over a run.
 * @example
 * cron.schedule('0 3 * * *', backup, { name: 'backup', distributed: true, runCoordinator: runCoordinator(kv) });
 */
export function runCoordinator(kv: Kv): RunCoordinator {
  checkValue('runCoordinator', 'kv', kv, is.objectWith('grantLease', 'txn'));
  return {
    // The key names the task and the time of the run. The first process that writes it runs the task.
    async shouldRun(key, ttlMs) {
      const run = `cron/${key}`;
      const { id: lease } = await kv.grantLease(Math.max(clockErrorMaxS, Math.ceil(ttlMs / 1_000)));
      const { succeeded } = await kv.txn({ if: [{ key: run, exists: false }], do: [{ put: run, value: '', lease }] });
      if (!succeeded) await kv.revokeLease(lease);
      return succeeded;
    },
  };
}
