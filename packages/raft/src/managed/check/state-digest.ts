import { type Clock, type Millis } from '@grp/core';
import { isThenable } from '@grp/core/edge';
import { busyRhythm, idleRhythm, Pace } from '../../server/pace.ts';
import type { LogIndex } from '../../protocol/types.ts';
import type { CheckedState } from './rules.ts';

/** A larger share than that of a snapshot, because `verify` waits for the result. */
const rhythm = busyRhythm(1 / 4);

/** Calculates the digest of a state in the background. */
export class StateDigest {
  /** The last entry in the state. */
  readonly index: LogIndex;
  /** Undefined: it has failed, or was cancelled. */
  value: number | 'pending' | undefined = 'pending';
  /** Why it has failed. */
  cause: unknown;
  tookMs: Millis = 0;

  /** @param applied the last entry that was applied */
  constructor(index: LogIndex, digests: NonNullable<CheckedState['digests']>, clock: Clock, applied: () => LogIndex) {
    this.index = index;
    const pace = new Pace(clock, applied, (isBusy) => (isBusy ? rhythm : idleRhythm));
    this.#calculate(digests, clock, pace).catch((cause: unknown) => {
      this.value = undefined;
      this.cause = cause;
    });
  }

  cancel(): void {
    if (this.value === 'pending') this.value = undefined;
  }

  async #calculate(digests: NonNullable<CheckedState['digests']>, clock: Clock, pace: Pace): Promise<void> {
    const begunAt = clock.now();
    const given = digests();
    const iterator = Symbol.asyncIterator in given ? given[Symbol.asyncIterator]() : given[Symbol.iterator]();
    let [sum, from] = [0, begunAt];
    try {
      while (this.value === 'pending') {
        const coming = iterator.next();
        const next = isThenable(coming) ? await coming : coming;
        if (next.done !== true) sum = (sum + next.value) | 0;
        else if (this.value === 'pending') this.value = sum;
        const now = clock.now();
        this.tookMs = now - begunAt;
        const pause = pace.after(now - from);
        if (pause !== undefined) await pause;
        from = pause === undefined ? now : clock.now();
      }
    } finally {
      await iterator.return?.();
    }
  }
}
