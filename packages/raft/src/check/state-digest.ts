import { sleep, type Clock, type Millis } from '@grp/core';
import { isThenable } from '@grp/core/edge';
import type { LogIndex } from '../types.ts';
import type { CheckedState } from './rules.ts';

/** After this much work, the server rests as long, so that requests and heartbeats are not delayed. */
const workMs: Millis = 2;

/** Calculates the digest of a state in the background. */
export class StateDigest {
  /** The last entry in the state. */
  readonly index: LogIndex;
  /** Undefined: it has failed, or was cancelled. */
  value: number | 'pending' | undefined = 'pending';
  /** Why it has failed. */
  cause: unknown;
  tookMs: Millis = 0;

  constructor(index: LogIndex, digests: NonNullable<CheckedState['digests']>, clock: Clock) {
    this.index = index;
    this.#calculate(digests, clock).catch((cause: unknown) => {
      this.value = undefined;
      this.cause = cause;
    });
  }

  cancel(): void {
    if (this.value === 'pending') this.value = undefined;
  }

  async #calculate(digests: NonNullable<CheckedState['digests']>, clock: Clock): Promise<void> {
    const begunAt = clock.now();
    const given = digests();
    const iterator = Symbol.asyncIterator in given ? given[Symbol.asyncIterator]() : given[Symbol.iterator]();
    let [sum, restedAt] = [0, begunAt];
    try {
      while (this.value === 'pending') {
        const coming = iterator.next();
        const next = isThenable(coming) ? await coming : coming;
        if (next.done !== true) sum = (sum + next.value) | 0;
        else if (this.value === 'pending') this.value = sum;
        this.tookMs = clock.now() - begunAt;
        if (clock.now() - restedAt < workMs) continue;
        await sleep(clock, workMs);
        restedAt = clock.now();
      }
    } finally {
      await iterator.return?.();
    }
  }
}
