import { sleep, type Closable, type GrpError, type IterateOptions, type Listenable } from '@grp/core';
import { anySignal } from '@grp/core/compat';
import { checkOptions, detached, traced, waitChecks } from '@grp/core/edge';
import { create } from '@grp/core/wire';
import type { KvBackend, ReadOptions, WatchedRange } from '../backend.ts';
import { eventTypes, sortOrders, sortTargets, utf8, valueBytes } from '../bytes.ts';
import { kvError } from '../errors.ts';
import { leaseText } from '../leases.ts';
import { PutRequest, RangeRequest, type Event, type KeyValue } from '../messages.ts';
import { againMs, codeOf, nextChange } from './following.ts';
import { defaultTtl, KvLease, withdraw, type Client, type KvLostEvent } from './lease.ts';
import { lateError, timed, resolveTtl, resolveWaitMs, type LockOptions } from './options.ts';
import { readPages } from './pages.ts';
import { isQueued, type Queues, type Semaphore } from './queues.ts';
import { rangeOfKeys, buildTxnRequest, type KvCondition } from './transactions.ts';

/** A lock that this process holds until it releases or loses it. */
export class KvLock implements AsyncDisposable, Closable, Listenable<KvLostEvent> {
  readonly name: string;
  /** The key of this holder: `NAME/LEASE`, as in etcd's tools. */
  readonly key: string;
  /**
   * The fencing token, which is greater for each new holder. Send it with each request that the lock protects, and let
   * the receiver refuse a token that is smaller than the greatest one so far.
   */
  readonly token: number;
  /** Calls the listener when the lock is lost. */
  readonly on: Listenable<KvLostEvent>['on'];
  readonly #client: Client;
  readonly #lease: KvLease;

  constructor(
    client: Client,
    lease: KvLease,
    { name, key, token }: { readonly name: string; readonly key: string; readonly token: number },
  ) {
    this.name = name;
    this.#client = client;
    this.#lease = lease;
    this.key = key;
    this.token = token;
    this.on = lease.on;
  }

  /** `close` as a part of another call. */
  static end(lock: KvLock): Promise<void> {
    return KvLease.end(lock.#lease);
  }

  /** Resolves when the lock has ended: with `undefined` after `close`, and otherwise with KV_LOCK_LOST or KV_CLOSED. */
  get closed(): Promise<GrpError | undefined> {
    return this.#lease.closed;
  }

  /** The events from now on, until the lock has ended. */
  events(options?: IterateOptions): AsyncIterableIterator<KvLostEvent> {
    return this.#lease.events(options);
  }

  /** Aborts when the lock is lost, before another process can have it, or when it was released. */
  get signal(): AbortSignal {
    return this.#lease.signal;
  }

  /** Also correct right after a pause of the process, before timers run. */
  get isHeld(): boolean {
    return !this.#lease.isLost;
  }

  /**
   * A condition for transactions. It is true only while this process holds the lock, so a former holder cannot change
   * anything.
   */
  get condition(): { readonly [Name in keyof KvCondition]: Exclude<KvCondition[Name], undefined> } {
    return { key: this.key, createdRevision: this.token };
  }

  /** @throws GrpError KV_LOCK_LOST */
  check(): void {
    if (!this.isHeld) throw kvError('KV_LOCK_LOST', { context: { name: this.name } });
  }

  /** Changes the value that others can read. @throws GrpError KV_LOCK_LOST */
  setValue(value: string | Uint8Array, options?: ReadOptions): Promise<void> {
    return this.#client.calls.run('kv.lock.setValue', options, () => this.#setValue(value, options));
  }

  async #setValue(value: string | Uint8Array, options: ReadOptions | undefined): Promise<void> {
    const { signal: given, timeoutMs } = checkOptions('lock.setValue', options, waitChecks);
    const signal = given === undefined ? this.signal : anySignal([given, this.signal]);
    const put = { put: this.key, value, lease: this.#lease.id };
    const request = buildTxnRequest({ if: [this.condition], do: [put] });
    const { value: done } = await this.#client.backend
      .execute({ case: 'txn', value: request }, { signal, timeoutMs })
      .catch((cause: unknown) => {
        if (codeOf(cause) !== 'KV_CLOSED') this.check();
        throw cause;
      });
    if (!done.succeeded) this.#lease.lose();
    this.check();
  }

  /** Releases the lock for the next process. */
  close(): Promise<void> {
    return traced('kv.lock.release', undefined, () => KvLock.end(this));
  }

  /** The same as `close`. */
  release(): Promise<void> {
    return this.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }
}

/**
 * Waits for a permit. Waiters are served in the order of their keys' creation. The waiter for a lock watches the key
 * right before its own, so that a release wakes only the next. If the store closes, the waiter leaves the queue.
 * @param queues needed for more than one permit
 * @throws GrpError as the store refuses it; the reason of `signal`
 */
export async function acquire(
  client: Client,
  { name, permits }: Semaphore,
  options: LockOptions,
  queues?: Queues,
): Promise<KvLock> {
  const { backend, calls, clock } = client;
  const { value: given = '' } = options;
  const value = valueBytes(given);
  const ttl = resolveTtl(options);
  const waitMs = resolveWaitMs(options);
  const taken = (): Error => kvError('KV_LOCK_TAKEN', { context: { name } });
  let isTaken = false;
  const timedOut = (): Error => (isTaken ? taken() : lateError(options.timeoutMs));

  /** Resolves when it is the turn of the key with this token, with the revision from which to watch it. */
  const waitForTurn = async (lease: KvLease, token: number, signal: AbortSignal, until: number): Promise<number> => {
    const own = { key: `${name}/${leaseText(lease.id)}`, token };
    for (;;) {
      const before = await keysBefore(backend, { name, permits }, token, { signal });
      if (before.ownLease !== lease.id) throw kvError('KV_LOCK_LOST', { context: { name } });
      if (before.keys.length < permits) return before.range.fromRevision;
      isTaken = true;
      const timeoutMs = until - clock.now();
      if (timeoutMs <= 0) throw taken();
      await timed(clock, { signal, timeoutMs }, taken, (over = signal) =>
        queues === undefined ? oneDeleted(backend, before, over) : queues.nextChance({ name, permits }, own, over),
      );
    }
  };

  return timed(clock, options, timedOut, async (signal) => {
    const lease = await KvLease.open(client, ttl === undefined ? defaultTtl : ttl, { signal }, name);
    const cancelWithdrawal = calls.onClose(() => void KvLease.end(lease));
    try {
      const over = signal === undefined ? lease.signal : anySignal([signal, lease.signal]);
      const until = clock.now() + waitMs;
      const key = `${name}/${leaseText(lease.id)}`;
      const put = create(PutRequest, { key: utf8(key), value, lease: lease.id });
      const { revision: token } = await backend.execute({ case: 'put', value: put }, { signal: over });
      const fromRevision = await waitForTurn(lease, token, over, until);
      const lock = new KvLock(client, lease, { name, key, token });
      signal?.throwIfAborted();
      lock.check();
      detached(() => void loseWhenDeleted(client, lock, lease, fromRevision));
      return lock;
    } catch (cause) {
      const isLost = lease.isLost;
      const isAborted = signal?.aborted === true;
      await withdraw(client, lease, signal);
      if (isAborted) throw signal.reason;
      options.signal?.throwIfAborted();
      calls.throwIfClosing();
      backend.closed?.throwIfAborted();
      throw isLost && codeOf(cause) !== 'KV_LOCK_TAKEN' ? kvError('KV_LOCK_LOST', { context: { name }, cause }) : cause;
    } finally {
      cancelWithdrawal();
    }
  });
}

interface KeysBefore {
  readonly keys: readonly KeyValue[];
  /** The lease of the key of revision `token`. Undefined: somebody has deleted that key. */
  readonly ownLease: bigint | undefined;
  /** The range of all keys of this name, from the revision after this response. */
  readonly range: WatchedRange & { readonly fromRevision: number };
}

/**
 * Up to `permits` keys that were created last before the one of revision `token`.
 * @param options `local`: asks for the server's own replica, which is enough once it has that key: older ones can only disappear
 */
export async function keysBefore(
  backend: KvBackend,
  { name, permits }: Semaphore,
  token: number,
  { local = false, signal }: ReadOptions & { readonly local?: boolean },
): Promise<KeysBefore> {
  const wanted = { maxCreateRevision: BigInt(token), sortOrder: sortOrders.descending, serializable: local };
  const { keys, revision, range } = await readQueue(backend, name, permits + 1, wanted, { signal });
  const before = keys.filter(({ createRevision }) => createRevision < token);
  const ownLease = keys.find(({ createRevision }) => createRevision === BigInt(token))?.lease;
  return { keys: before.slice(0, permits), ownLease, range: { ...range, fromRevision: revision + 1 } };
}

/**
 * The first keys of a lock or an election in the order of their creation. Other keys can begin with the same name: a
 * lock `a/b` and an entry `a/c` have nothing to do with the lock `a`.
 */
async function readQueue(
  backend: KvBackend,
  name: string,
  count: number,
  wanted: Partial<RangeRequest>,
  options?: ReadOptions,
) {
  const range = rangeOfKeys({ prefix: `${name}/` });
  const read = (request: Partial<RangeRequest>) => backend.range(create(RangeRequest, request), options);
  try {
    for (let limit = count; ; limit *= 8) {
      const request = { ...range, sortTarget: sortTargets.create, ...wanted, limit: BigInt(limit) };
      const { revision, value } = await read(request);
      const keys = value.kvs.filter((kv) => isQueued(name, kv));
      if (keys.length >= count || value.kvs.length < limit) return { keys: keys.slice(0, count), revision, range };
    }
  } catch (cause) {
    if (codeOf(cause) !== 'KV_ANSWER_TOO_LARGE') throw cause;
  }

  // The other keys exceed a response. Pages come in the order of the keys, so the queue is sorted here.
  const unsorted = create(RangeRequest, { ...range, ...wanted, sortOrder: sortOrders.none, keysOnly: true });
  const { revision, value: all } = await readPages(read, unsorted);
  const sign = wanted.sortOrder === sortOrders.descending ? -1 : 1;
  const queued = all
    .filter((kv) => isQueued(name, kv))
    .toSorted((a, b) => sign * Number(a.createRevision - b.createRevision));
  const withValues = await Promise.all(
    queued.slice(0, count).map(({ key }) => read({ key, revision: BigInt(revision) })),
  );
  return { keys: withValues.flatMap(({ value }) => value.kvs), revision, range };
}

/** The oldest key of an election, and the range of all its keys. */
export async function readLeader(backend: KvBackend, name: string, options?: ReadOptions) {
  const { keys, ...rest } = await readQueue(backend, name, 1, { sortOrder: sortOrders.ascending }, options);
  return { kv: keys[0], ...rest };
}

/** Resolves when the key before that of a lock's waiter was deleted, or may have been. */
export async function oneDeleted(backend: KvBackend, { keys, range }: KeysBefore, signal: AbortSignal): Promise<void> {
  const watched = { ...range, key: (keys[0] as KeyValue).key, rangeEnd: new Uint8Array(0) };
  if (await nextChange(backend, watched, { signal }, isDeletion)) return;
  signal.throwIfAborted();
  // A closed server still reads its replica, and ends each watch at once. The caller's loop would block the process.
  backend.closed?.throwIfAborted();
}

function isDeletion({ type }: Event): boolean {
  return type === eventTypes.delete;
}

/**
 * Ends the lock if somebody revokes the lease or deletes the key. Whenever the watch ends or fails, a read tells whether
 * the key is still there. If the store refuses that, too, the holder cannot know, and gives up.
 */
async function loseWhenDeleted(client: Client, lock: KvLock, lease: KvLease, from: number): Promise<void> {
  const { backend, clock, watchDelayMs } = client;
  const { signal } = lease;
  const range = { key: utf8(lock.key), rangeEnd: new Uint8Array(0) };
  const pause = (): Promise<unknown> => sleep(clock, againMs, signal);
  const watchFrom = (fromRevision: number): Promise<unknown> =>
    nextChange(backend, { ...range, fromRevision }, { signal }, isDeletion).catch(pause);

  // After a delay, a read comes first: it finds a deletion, and also a store that was replaced meanwhile.
  let isDeleted = await (watchDelayMs > 0 ? sleep(clock, watchDelayMs, signal) : watchFrom(from));
  while (isDeleted !== true && !signal.aborted) {
    try {
      const { revision, value } = await backend.range(create(RangeRequest, range), { signal });
      isDeleted = Number(value.kvs[0]?.createRevision) !== lock.token || (await watchFrom(revision + 1));
    } catch (cause) {
      // Without a majority, the lease cannot be renewed either.
      if (codeOf(cause) !== 'KV_UNAVAILABLE') return lease.lose(cause);
      await pause();
    }
  }
  return lease.lose();
}
