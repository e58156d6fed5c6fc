// Wakes the waiters of a semaphore when it may be their turn. lock.ts explains the queue of keys that they wait in.
//
// A waiter for a lock only has to watch the key ahead of it. With several permits, any holder can make room, so a
// waiter must watch the whole queue. To keep that cheap, all waiters of one client share one watch and one local copy
// of the queue, and a release wakes only the waiter whose turn has come.
//
// The copy is only a hint. A waiter that is woken reads the store to decide whether it has a permit, so waking it
// needlessly is harmless.
import type { Clock } from '@grp/core';
import { withResolvers, detached, create } from '@grp/core/internal';
import type { KvBackend } from '../backend.ts';
import { eventTypes, keyOf, utf8 } from '../bytes.ts';
import { leaseText } from '../leases.ts';
import { RangeRequest, type Event, type KeyValue } from '../messages.ts';
import { codeOf } from './following.ts';
import { readAll } from './pages.ts';
import { rangeOfKeys } from './transactions.ts';

/** A lock is a semaphore with one permit. */
export interface Semaphore {
  readonly name: string;
  /** How many processes can hold it at the same time. */
  readonly permits: number;
}

interface Waiter {
  readonly resolve: () => void;
  readonly reject: (cause: unknown) => void;
}

/** A local copy of one semaphore's queue. It exists while this client has waiters for that semaphore. */
interface Queue extends Semaphore {
  /** The keys of all holders and waiters at `revision`, in the order of their creation. */
  readonly keys: Set<string>;
  /** The revision that `keys` reflects, or 0 before the first read. */
  revision: number;
  /** This client's waiters, by key. */
  readonly waiters: Map<string, Waiter>;
  /** Aborted to stop the watch when the copy is discarded. */
  readonly unused: AbortController;
}

/**
 * Whether an entry belongs to a holder or waiter of `name`, which means that its key is `NAME/LEASE` with the entry's
 * own lease. Unrelated keys can share the prefix, such as `shard/0` for the name `shard`.
 */
export function isQueued(name: string, { key, lease }: KeyValue): boolean {
  return lease !== 0n && keyOf(key) === keyOf(utf8(`${name}/${leaseText(lease)}`));
}

/** The queues of all semaphores that one client is waiting for. */
export class Queues {
  readonly #client: { readonly backend: KvBackend; readonly clock: Clock };
  readonly #byId = new Map<string, Queue>();

  constructor(backend: KvBackend, clock: Clock) {
    this.#client = { backend, clock };
  }

  /**
   * Resolves when the key `own` may have a permit, or may have been deleted. The caller must read the store to find
   * out.
   * @throws GrpError if the store refuses the read or the watch; the reason of `signal`
   */
  async nextChance(semaphore: Semaphore, own: { key: string; token: number }, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    const id = `${semaphore.permits} ${semaphore.name}`;
    const queue = this.#byId.get(id) ?? this.#open(id, semaphore);
    const key = keyOf(utf8(own.key));
    const { promise, resolve, reject } = withResolvers<void>();
    const abort = (): void => reject(signal.reason);

    signal.addEventListener('abort', abort);
    queue.waiters.set(key, { resolve, reject });
    // If the copy has reached the revision that created the key but does not contain it, the key has been deleted.
    if (queue.revision >= own.token && !queue.keys.has(key)) resolve();
    wakeFirst(queue);
    try {
      await promise;
    } finally {
      signal.removeEventListener('abort', abort);
      queue.waiters.delete(key);
      if (queue.waiters.size === 0) this.#close(id, queue);
    }
  }

  #open(id: string, { name, permits }: Semaphore): Queue {
    const unused = new AbortController();
    const queue: Queue = { name, permits, keys: new Set(), revision: 0, waiters: new Map(), unused };
    // If the copy has merely become unreliable, wake all waiters. They read the store, and start a new copy if needed.
    const end = (cause?: unknown): void => {
      this.#close(id, queue);
      const isFailure = cause !== undefined && codeOf(cause) !== 'KV_COMPACTED';
      for (const { resolve, reject } of queue.waiters.values()) {
        if (isFailure) reject(cause);
        else resolve();
      }
    };

    this.#byId.set(id, queue);
    detached(() => void this.#follow(queue).then(end, end));
    return queue;
  }

  #close(id: string, queue: Queue): void {
    if (this.#byId.get(id) === queue) this.#byId.delete(id);
    queue.unused.abort();
  }

  /**
   * Reads the queue and keeps the copy up to date. Returns when the copy can no longer be trusted, for example after a
   * reconnect, because the store behind the new connection may be a different one.
   */
  async #follow(queue: Queue): Promise<void> {
    const { name, keys, waiters } = queue;
    const { signal } = queue.unused;
    const range = rangeOfKeys({ prefix: `${name}/` });
    const first = await readAll(this.#client, create(RangeRequest, { ...range, keysOnly: true }), { signal });

    const queued = first.value.filter((kv) => isQueued(name, kv));
    for (const { key } of queued.toSorted((a, b) => Number(a.createRevision - b.createRevision))) keys.add(keyOf(key));
    queue.revision = first.revision;
    for (const [key, { resolve }] of waiters) if (!keys.has(key)) resolve();
    wakeFirst(queue);

    const changes = this.#client.backend.watch({ ...range, fromRevision: first.revision + 1 }, { signal });
    for await (const { revision, events, isResumed } of changes) {
      if (isResumed === true || !events.every((event) => applyEvent(queue, event))) return;
      queue.revision = revision;
      wakeFirst(queue);
    }
  }
}

/**
 * Applies a change to the copy, and wakes a waiter whose key has left the queue. Returns false if an update has turned
 * an existing key into a member of the queue, because the copy cannot tell where that key belongs in the order.
 */
function applyEvent({ name, keys, waiters }: Queue, { type, kv }: Event): boolean {
  if (kv === undefined) return true;
  const key = keyOf(kv.key);
  if (type === eventTypes.delete || !isQueued(name, kv)) {
    keys.delete(key);
    waiters.get(key)?.resolve();
    return true;
  }

  if (kv.version > 1n && !keys.has(key)) return false;
  keys.add(key);
  return true;
}

/** Wakes this client's waiters among the first `permits` keys. */
function wakeFirst({ keys, permits, waiters }: Queue): void {
  let left = permits;
  for (const key of keys) {
    if (left-- === 0) return;
    waiters.get(key)?.resolve();
  }
}
