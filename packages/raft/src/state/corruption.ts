// Notices in any function of a state machine that its database is corrupt.
//
// Invariant: after the first such error, no function of the machine runs again, and no begun snapshot ends. Otherwise, a
// snapshot would carry the bad page to other servers, under a good checksum.
import { causeText, type GrpError } from '@grp/core';
import { isThenable } from '@grp/core/edge';
import { raftError } from '../errors.ts';
import { partsOf } from './state-parts.ts';

/** Stands between a server and the functions of its database. */
export class CorruptionGuard {
  /** RAFT_STATE_CORRUPT; undefined: no corruption was found. */
  error: GrpError | undefined;
  readonly #isCorruption: ((error: unknown) => boolean) | undefined;
  readonly #onCorrupt: (error: GrpError) => void;

  constructor(isCorruption: ((error: unknown) => boolean) | undefined, onCorrupt: (error: GrpError) => void) {
    this.#isCorruption = isCorruption;
    this.#onCorrupt = onCorrupt;
  }

  /** Guards a function, and the promise that it may return. Without `isCorruption`, that costs nothing. */
  wrap<Args extends unknown[], Result>(call: (...args: Args) => Result): (...args: Args) => Result {
    if (this.#isCorruption === undefined) return call;
    return (...args) => {
      if (this.error !== undefined) throw this.error;
      try {
        const result = call(...args);
        return isThenable(result) ? (result.then(undefined, (cause) => this.#rethrow(cause)) as Result) : result;
      } catch (cause) {
        return this.#rethrow(cause);
      }
    };
  }

  /** Like `wrap`, for a function that may also yield its result in parts. */
  wrapParts(call: () => unknown): () => unknown {
    if (this.#isCorruption === undefined) return call;
    return this.wrap(() => {
      const result = call();
      return isThenable(result) ? result.then((value) => this.#guardParts(value)) : this.#guardParts(result);
    });
  }

  #guardParts(value: unknown): unknown {
    const parts = partsOf(value);
    if (parts === undefined) return value;
    const iterator = { next: this.wrap(() => parts.next()), return: () => parts.end() };
    return { [Symbol.asyncIterator]: () => iterator };
  }

  #rethrow(cause: unknown): never {
    if (this.error === undefined && this.#isCorruption?.(cause) === true) {
      this.error = raftError('RAFT_STATE_CORRUPT', { context: { reason: causeText(cause) }, cause });
      this.#onCorrupt(this.error);
    }
    throw this.error ?? cause;
  }
}
