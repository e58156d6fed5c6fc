// Throttles background work on the whole state, such as writing a snapshot or computing a digest, so that it does not
// starve requests of the event loop (ADR 29). The work runs in a duty cycle, called its `Rhythm`: a short slice of
// work, and then a pause in proportion to it.
import type { Clock, Millis } from '@grp/core';
import { sleep } from '@grp/core/internal';

/** After `workMs` of work, the server pauses for `pauseFactor` times as long as it has worked. */
export interface Rhythm {
  readonly workMs: Millis;
  readonly pauseFactor: number;
}

/** The rhythm while no entries arrive. It still pauses, because heartbeats, reads and the application need to run. */
export const idleRhythm: Rhythm = { workMs: 2, pauseFactor: 1 };

/** The shortest slice of work that is followed by a pause. */
const workMsMin: Millis = 0.5;
/** Limits the pause after work that was slow because the whole process was suspended. */
const pauseMsMax: Millis = 50;

/**
 * Returns the rhythm for a server under load, in which the work takes `share` of the time. Its slices are as short as
 * possible, because a request needs several turns of the event loop and may wait for a slice in each of them.
 */
export function busyRhythm(share: number): Rhythm {
  return { workMs: workMsMin, pauseFactor: 1 / share - 1 };
}

/** Inserts pauses between the steps of one background task. */
export class Pace {
  readonly #clock: Clock;
  readonly #load: () => number;
  readonly #rhythm: (isBusy: boolean) => Rhythm | undefined;
  /** The value of `#load()` at the start of the last pause. If it has changed since, the server is busy. */
  #loadBefore: number;
  /** The time worked since the last pause. */
  #workedMs: Millis = 0;

  /**
   * @param load returns a number that changes whenever entries arrive
   * @param rhythm returns the rhythm to use now, or undefined to run at full speed
   */
  constructor(clock: Clock, load: () => number, rhythm: (isBusy: boolean) => Rhythm | undefined) {
    this.#clock = clock;
    this.#load = load;
    this.#rhythm = rhythm;
    this.#loadBefore = load();
  }

  /** Records a step that took `ms`. If a pause is due, returns a promise to await before the next step. */
  after(ms: Millis): Promise<void> | undefined {
    this.#workedMs += ms;
    if (this.#workedMs < workMsMin) return undefined;
    const load = this.#load();
    const rhythm = this.#rhythm(load !== this.#loadBefore);
    if (rhythm === undefined || this.#workedMs < rhythm.workMs) return undefined;
    const pauseMs = Math.min(this.#workedMs * rhythm.pauseFactor, pauseMsMax);
    this.#workedMs = 0;
    this.#loadBefore = load;
    return sleep(this.#clock, pauseMs);
  }
}
