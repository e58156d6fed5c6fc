import { type Clock, type Millis } from '@grp/core';
import { isThenable } from '@grp/core/internal';
import { busyRhythm, idleRhythm, Pace } from '../../server/pace.ts';
import type { LogIndex } from '../../protocol/types.ts';
import type { CheckedState } from './rules.ts';

/** Under load, a digest gets a quarter of the thread's time. That is more than a snapshot, because `verify` waits. */
const rhythm = busyRhythm(1 / 4);

/**
 * Calculates the digest of the whole state in the background, by adding up the numbers from `CheckedState.digests`. The
 * constructor reads the first number, so it must be called right after the entry at `index` was applied.
 */
export class StateDigest {
  /** The digest describes the state after this entry. */
  readonly index: LogIndex;
  /** The digest, or undefined if the calculation failed or was cancelled. */
  value: number | 'pending' | undefined = 'pending';
  /** The error, if the calculation failed. */
  cause: unknown;
  /** How long the calculation has taken so far, including its pauses. */
  tookMs: Millis = 0;

  /**
   * @param applied returns the index of the last applied command. While it keeps changing, the server is under load.
   */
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
