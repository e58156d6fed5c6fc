// Ways to wait that the user can cancel. file-store.ts uses them for its uploads.
import { withResolvers } from '@grp/core/internal';

/** Waits for `promise`, but returns undefined as soon as `signal` aborts. */
export function orAbort<Result>(promise: Promise<Result>, signal: AbortSignal): Promise<Result | undefined> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => resolve(undefined);
    if (signal.aborted) onAbort();
    signal.addEventListener('abort', onAbort);
    void promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort));
  });
}

/** Limits how many activities run at a time. */
export class Slots {
  #freeCount: number;
  /** The callbacks that resume the waiting calls of `acquire`. */
  readonly #waiting = new Set<() => void>();

  constructor(count: number) {
    this.#freeCount = count;
  }

  /** Waits for a free slot, and takes it. If `signal` aborts, takes none and returns false. */
  async acquire(signal: AbortSignal): Promise<boolean> {
    while (this.#freeCount === 0 && !signal.aborted) {
      const { promise, resolve } = withResolvers<void>();
      this.#waiting.add(resolve);
      await orAbort(promise, signal);
      this.#waiting.delete(resolve);
    }
    if (signal.aborted) return false;
    this.#freeCount--;
    return true;
  }

  release(): void {
    this.#freeCount++;
    for (const resume of this.#waiting) resume();
  }
}
