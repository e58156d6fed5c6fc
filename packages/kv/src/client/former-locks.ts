// Keeps the `condition` of a lock false once the client has found itself in a restored store.
//
// The backup may contain the lock's key, which then stays until its lease expires. The servers would therefore still
// accept the condition, and the former holder could write on top of data that has gone back.
import { compareResults, keyOf } from '../bytes.ts';
import type { Compare, TxnRequest } from '../messages.ts';

/** The most keys that are remembered. Beyond this number, the oldest are dropped. */
export const formerLocksMax = 100_000;
/** No key is ever created at this revision. */
const noRevision = 2n ** 63n - 1n;

/** The keys of the locks that a change of store has ended. */
export class FormerLocks {
  readonly #keys = new Set<string>();

  add(key: Uint8Array): void {
    this.#keys.add(keyOf(key));
    if (this.#keys.size > formerLocksMax) this.#keys.delete(this.#keys.values().next().value as string);
  }

  /** Returns the transaction, in which each condition of a former lock is replaced with one that is never true. */
  fence(request: TxnRequest): TxnRequest {
    if (this.#keys.size === 0) return request;
    return { ...request, compare: request.compare.map((compare) => this.#fenced(compare)) };
  }

  #fenced(compare: Compare): Compare {
    const { key, result, targetUnion: target } = compare;
    const isOfLock = result === compareResults.equal && target.case === 'createRevision' && target.value > 0n;
    if (!isOfLock || !this.#keys.has(keyOf(key))) return compare;
    return { ...compare, targetUnion: { case: 'createRevision', value: noRevision } };
  }
}
