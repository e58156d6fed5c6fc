// Distributed locks, which also implement semaphores and elections. A lock is a semaphore with one permit, and the
// leader of an election is the holder of a lock. The keys are the same as those of `etcdctl lock` and `etcdctl elect`.
//
// Each holder or waiter has a key `NAME/LEASE`, which ends with the id of its lease. These keys form a queue, ordered
// by the revision (the store's change counter) at which they were created. To `acquire` a permit:
// 1. Open a lease (lease.ts) and put a key that is attached to it. The revision of that put is the fencing `token`.
// 2. Read the keys ahead in the queue. If there are fewer of them than permits, this process is a holder.
// 3. Otherwise, wait until a key ahead is deleted, and repeat step 2.
//
// A holder releases the lock by revoking its lease, which deletes its key. If it crashes, the lease expires instead. A
// holder also watches its own key, in case somebody else deletes it.
//
// The lock and election services of `EtcdServer` (etcd/calls.ts) use the same functions to read the queue.
import type { Closable, GrpError, IterateOptions, Listenable } from '@grp/core';
import { sleep, anySignal, checkOptions, detached, traced, waitChecks, create } from '@grp/core/internal';
import type { KvBackend, ReadOptions, WatchedRange } from '../backend.ts';
import { eventTypes, sortOrders, sortTargets, utf8, valueBytes } from '../bytes.ts';
import { kvError } from '../errors.ts';
import { leaseText } from '../leases.ts';
import { PutRequest, RangeRequest, type Event, type KeyValue } from '../messages.ts';
import { againMs, codeOf, nextChange } from './following.ts';
import { defaultTtlMs, KvLease, withdraw, type Client, type KvLostEvent } from './lease.ts';
import { lateError, timed, type LockOptions } from './options.ts';
import { readPages } from './pages.ts';
import { isQueued, type Queues, type Semaphore } from './queues.ts';
import { rangeOfKeys, buildTxnRequest, type KvCondition } from './transactions.ts';

/** A lock that this process holds until it releases or loses it. */
export class KvLock implements AsyncDisposable, Closable, Listenable<KvLostEvent> {
  readonly name: string;
  /** The key of this holder: `NAME/LEASE`, as in etcd's tools. */
  readonly key: string;
  /**
   * The fencing token, which is greater for each new holder. Send it with each request that the lock protects, and have
   * the receiver refuse a token that is smaller than the greatest it has seen.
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

  /** Like `close`, but without a trace of its own, for use inside a call that is already traced. */
  static end(lock: KvLock): Promise<void> {
    return KvLease.end(lock.#lease);
  }

  /** Resolves when the lock has ended: with `undefined` after `close`, and otherwise with KV_LOCK_LOST or KV_CLOSED. */
  get closed(): Promise<GrpError | undefined> {
    return this.#lease.closed;
  }

  /** Iterates over the lock's future events. The iteration finishes when the lock is released or lost. */
  events(options?: IterateOptions): AsyncIterableIterator<KvLostEvent> {
    return this.#lease.events(options);
  }

  /**
   * Aborts when the lock is released or lost. If the lease cannot be renewed, the signal aborts before another process
   * can take the lock.
   */
  get signal(): AbortSignal {
    return this.#lease.signal;
  }

  /** Whether this process still holds the lock. Correct even right after a pause of the process, before timers fire. */
  get isHeld(): boolean {
    return !this.#lease.isLost;
  }

  /**
   * A condition for `kv.txn` that is true only while this holder's key exists. Add it to a transaction to prevent a
   * former holder from changing anything. It is also false once this `Kv` has found itself in a restored store.
   */
  get condition(): { readonly [Name in keyof KvCondition]: Exclude<KvCondition[Name], undefined> } {
    return { key: this.key, createdRevision: this.token };
  }

  /** Throws if this process no longer holds the lock. @throws GrpError KV_LOCK_LOST */
  check(): void {
    if (!this.isHeld) throw kvError('KV_LOCK_LOST', { context: { name: this.name } });
  }

  /** Changes the value of this holder's key, which other processes can read. @throws GrpError KV_LOCK_LOST */
  setValue(value: string | Uint8Array, options?: ReadOptions): Promise<void> {
    return this.#client.calls.run('kv.lock.setValue', options, () => this.#setValue(value, options));
  }

  async #setValue(value: string | Uint8Array, options: ReadOptions | undefined): Promise<void> {
    const { signal: callerSignal, timeoutMs } = checkOptions('lock.setValue', options, waitChecks);
    const signal = callerSignal === undefined ? this.signal : anySignal([callerSignal, this.signal]);
    const put = { put: this.key, value, lease: this.#lease.id };
    const request = buildTxnRequest({ if: [this.condition], do: [put] });
    const { value: response } = await this.#client.backend
      .execute({ case: 'txn', value: request }, { signal, timeoutMs })
      .catch((cause: unknown) => {
        // Losing the lock aborts the request. Report that as KV_LOCK_LOST rather than as an abort.
        if (codeOf(cause) !== 'KV_CLOSED') this.check();
        throw cause;
      });
    if (!response.succeeded) this.#lease.lose();
    this.check();
  }

  /** Releases the lock, so that the next waiter can take it. */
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
 * Joins the queue and waits for a permit. If the wait fails, is aborted, or the `Kv` closes, it leaves the queue again.
 *
 * A waiter for a lock watches only the key directly ahead of its own, so that a release wakes a single waiter. A waiter
 * for a semaphore must watch all the keys, which `queues` does for it.
 *
 * There are two time limits. `waitMs` limits only the wait for the keys ahead, and `timeoutMs` the whole call. `timed`
 * enforces each of them with a signal, and lets the work clean up before it rejects.
 * @param queues required if there is more than one permit
 * @throws GrpError KV_LOCK_TAKEN, KV_LOCK_LOST, and the errors of the store; the reason of `signal`
 */
export async function acquire(
  client: Client,
  { name, permits }: Semaphore,
  options: LockOptions,
  queues?: Queues,
): Promise<KvLock> {
  const { backend, calls, clock } = client;
  const { value: givenValue = '', ttlMs = defaultTtlMs, waitMs = Infinity } = options;
  const value = valueBytes(givenValue);
  // A timeout is reported as KV_LOCK_TAKEN if another holder has been seen, and as KV_UNAVAILABLE otherwise.
  let isTaken = false;
  const onTaken = (): void => void (isTaken = true);
  const timedOut = (): Error => (isTaken ? takenError(name) : lateError(options.timeoutMs));

  return timed(clock, options, timedOut, async (signal) => {
    const lease = await KvLease.open(client, ttlMs, { signal }, name);
    // If the `Kv` closes during the wait, end the lease. That leaves the queue and interrupts the wait.
    const cancelWithdrawal = calls.onClose(() => void KvLease.end(lease));
    try {
      const abortedOrLost = signal === undefined ? lease.signal : anySignal([signal, lease.signal]);
      const until = clock.now() + waitMs;
      const key = `${name}/${leaseText(lease.id)}`;
      const put = create(PutRequest, { key: utf8(key), value, lease: lease.id });
      const { revision: token } = await backend.execute({ case: 'put', value: put }, { signal: abortedOrLost });
      const waiter = { name, permits, lease, key, token };
      const fromRevision = await waitForTurn(client, waiter, { signal: abortedOrLost, until, queues, onTaken });

      const lock = new KvLock(client, lease, { name, key, token });
      signal?.throwIfAborted();
      lock.check();
      detached(() => void loseWhenDeleted(client, lock, lease, fromRevision));
      return lock;
    } catch (cause) {
      // Leave the queue. Look at the lease and the signal first, because `withdraw` ends the lease and takes time.
      const isLost = lease.isLost;
      const isAborted = signal?.aborted === true;
      await withdraw(client, lease, signal);

      // An abort, a close or a lost lease interrupts the pending request, so each of them explains the failure better
      // than `cause` does.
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

/** A process in the queue, whose key was created at revision `token`. */
interface Waiter extends Semaphore {
  readonly lease: KvLease;
  readonly key: string;
  readonly token: number;
}

interface TurnOptions {
  readonly signal: AbortSignal;
  /** The time at which `waitMs` runs out. */
  readonly until: number;
  readonly queues: Queues | undefined;
  /** Called each time that the waiter finds all permits taken. */
  readonly onTaken: () => void;
}

/** Waits until the waiter has a permit. Returns the revision from which to watch its key. */
async function waitForTurn(
  { backend, clock }: Client,
  { name, permits, lease, key, token }: Waiter,
  { signal, until, queues, onTaken }: TurnOptions,
): Promise<number> {
  const taken = (): Error => takenError(name);
  for (;;) {
    const before = await keysBefore(backend, { name, permits }, token, { signal });
    if (before.ownLease !== lease.id) throw kvError('KV_LOCK_LOST', { context: { name } });
    if (before.keys.length < permits) return before.range.fromRevision;
    onTaken();
    const timeoutMs = until - clock.now();
    if (timeoutMs <= 0) throw taken();
    await timed(clock, { signal, timeoutMs }, taken, (waitSignal = signal) =>
      queues === undefined
        ? oneDeleted(backend, before, waitSignal)
        : queues.nextChance({ name, permits }, { key, token }, waitSignal),
    );
  }
}

function takenError(name: string): Error {
  return kvError('KV_LOCK_TAKEN', { context: { name } });
}

/** What is ahead of one key in the queue. */
interface KeysBefore {
  /** The nearest keys ahead, newest first. */
  readonly keys: readonly KeyValue[];
  /** The lease of the waiter's own key, or undefined if somebody has deleted that key. */
  readonly ownLease: bigint | undefined;
  /** The range of the whole queue. A watch from `fromRevision` sees every change after this read. */
  readonly range: WatchedRange & { readonly fromRevision: number };
}

/**
 * Reads the key that was created at revision `token`, and up to `permits` keys directly ahead of it.
 * @param options `local` reads the server's own replica, which may be stale. That is safe once the replica has the
 *   waiter's key, because from then on the keys ahead can only disappear.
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
 * Reads the first `count` keys of a queue, sorted by creation in the direction that `wanted` specifies.
 *
 * Unrelated keys can share the prefix: neither a lock `a/b` nor an entry `a/c` belongs to the lock `a`. They are
 * filtered out here, and the read is repeated with a higher limit if too few keys remain.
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

  // The unrelated keys do not fit into one response. Read the range in pages and without values, sort it here because
  // pages come in key order, and then fetch the values of the chosen keys at the same revision.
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

/**
 * Reads the leader of an election, which is the oldest key in its queue. Also returns the queue's range for a watch.
 */
export async function readLeader(backend: KvBackend, name: string, options?: ReadOptions) {
  const { keys, ...rest } = await readQueue(backend, name, 1, { sortOrder: sortOrders.ascending }, options);
  return { kv: keys[0], ...rest };
}

/**
 * Waits until the key directly ahead of a waiter is deleted. Also returns if the watch may have missed the deletion, so
 * the caller must read the queue again.
 */
export async function oneDeleted(backend: KvBackend, { keys, range }: KeysBefore, signal: AbortSignal): Promise<void> {
  const watched = { ...range, key: (keys[0] as KeyValue).key, rangeEnd: new Uint8Array(0) };
  if (await nextChange(backend, watched, { signal }, isDeletion)) return;
  signal.throwIfAborted();
  // A closed server still serves reads from its replica, but ends every watch immediately. Without this check, the
  // caller would spin between the two and block the event loop.
  backend.closed?.throwIfAborted();
}

function isDeletion({ type }: Event): boolean {
  return type === eventTypes.delete;
}

/**
 * Marks the lock as lost if somebody revokes its lease or deletes its key. Whenever the watch ends or fails, this reads
 * the key to see whether it still exists. If the store refuses the read too, the holder cannot know, and gives up.
 */
async function loseWhenDeleted(client: Client, lock: KvLock, lease: KvLease, from: number): Promise<void> {
  const { backend, clock, watchDelayMs } = client;
  const { signal } = lease;
  const range = { key: utf8(lock.key), rangeEnd: new Uint8Array(0) };
  const pause = (): Promise<void> => sleep(clock, againMs, signal);
  // Resolves with true if the key is deleted. After any other result, the watch may have missed the deletion.
  const watchFrom = (fromRevision: number): Promise<boolean | void> =>
    nextChange(backend, { ...range, fromRevision }, { signal }, isDeletion).catch(pause);

  // Most locks are released soon and need no watch, so with remote servers the watch starts after `watchDelayMs`.
  // If the watch is delayed, begin with a read instead of watching from `from`. The read detects a deletion, and also a
  // store that has been replaced in the meantime.
  if (watchDelayMs > 0) await sleep(clock, watchDelayMs, signal);
  else if ((await watchFrom(from)) === true) return lease.lose();

  while (!signal.aborted) {
    try {
      const { revision, value } = await backend.range(create(RangeRequest, range), { signal });
      const hasKey = Number(value.kvs[0]?.createRevision) === lock.token;
      if (!hasKey || (await watchFrom(revision + 1)) === true) break;
    } catch (cause) {
      // Keep trying during an outage. If it lasts, the renewals fail too, and the lease ends the lock.
      if (codeOf(cause) !== 'KV_UNAVAILABLE' && codeOf(cause) !== 'TLS_REFUSED') return lease.lose(cause);
      await pause();
    }
  }
  return lease.lose();
}
