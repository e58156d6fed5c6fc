// Any holder of a semaphore can make room for the next waiter, so waiters must watch all keys of its name. The waiters
// of one client share that watch, and a release wakes only the one whose turn it is.
import type { Clock } from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import { detached } from '@grp/core/edge';
import { create } from '@grp/core/wire';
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

/** A copy of the keys of one semaphore. */
interface Queue extends Semaphore {
  /** The keys of all holders and waiters at `revision`, in the order of their creation. */
  readonly keys: Set<string>;
  /** 0: the keys have not been read yet. */
  revision: number;
  /** Those of this client, by their keys. */
  readonly waiters: Map<string, Waiter>;
  readonly unused: AbortController;
}

/** Whether a key belongs to a holder or waiter. Other keys can begin with the same name, such as `shard/0`. */
export function isQueued(name: string, { key, lease }: KeyValue): boolean {
  return lease !== 0n && keyOf(key) === keyOf(utf8(`${name}/${leaseText(lease)}`));
}

/** The semaphores for which a client waits. */
export class Queues {
  readonly #client: { readonly backend: KvBackend; readonly clock: Clock };
  readonly #byId = new Map<string, Queue>();

  constructor(backend: KvBackend, clock: Clock) {
    this.#client = { backend, clock };
  }

  /**
   * Resolves when it may be the turn of a key, or when the key may be gone. Only a read of the store decides that.
   * @throws GrpError as the store refuses it; the reason of `signal`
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

  /** Keeps the copy current, until it may be wrong: the store behind a new connection may be another one. */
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
      if (isResumed === true || !events.every((event) => follow(queue, event))) return;
      queue.revision = revision;
      wakeFirst(queue);
    }
  }
}

/** Applies a change to the copy. False: an older key has joined the queue, and its place is not known. */
function follow({ name, keys, waiters }: Queue, { type, kv }: Event): boolean {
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

function wakeFirst({ keys, permits, waiters }: Queue): void {
  let left = permits;
  for (const key of keys) {
    if (left-- === 0) return;
    waiters.get(key)?.resolve();
  }
}
