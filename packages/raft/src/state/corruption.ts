// Detects that a state machine's database is corrupt, by passing the errors of its functions to the application's
// `isCorruption`. value-machine.ts wraps each function that accesses the state with the guard in this file.
//
// After the first such error, none of these functions is called again, and a snapshot that is in progress fails at its
// next part. Otherwise, a snapshot could carry the corrupt data to other servers under a valid checksum.
import type { GrpError } from '@grp/core';
import { causeText, isThenable } from '@grp/core/internal';
import { raftError } from '../errors.ts';
import { partsOf } from './state-parts.ts';

/** Wraps the functions of one state machine, and makes all of them fail once one has reported corruption. */
export class CorruptionGuard {
  /** The RAFT_STATE_CORRUPT error that every call now throws. Undefined until corruption is found. */
  error: GrpError | undefined;
  readonly #isCorruption: ((error: unknown) => boolean) | undefined;
  readonly #onCorrupt: (error: GrpError) => void;

  constructor(isCorruption: ((error: unknown) => boolean) | undefined, onCorrupt: (error: GrpError) => void) {
    this.#isCorruption = isCorruption;
    this.#onCorrupt = onCorrupt;
  }

  /** Guards a function, and any promise that it returns. Without `isCorruption`, returns the function unchanged. */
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

  /** Like `wrap`, for a function that may return a generator of parts. Each step of the generator is guarded, too. */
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
