// Throttles background work on the whole state, such as a snapshot or a digest, so that requests get the thread (ADR 29).
// The work runs in a duty cycle, its `Rhythm`: a short slice of work, and then a pause in proportion to it.
import { sleep, type Clock, type Millis } from '@grp/core';

/** After `workMs` of work, the server pauses for `pauseFactor` times as long as it has worked. */
export interface Rhythm {
  readonly workMs: Millis;
  readonly pauseFactor: number;
}

/** While no entries arrive. Heartbeats, reads and the program still need the thread. */
export const idleRhythm: Rhythm = { workMs: 2, pauseFactor: 1 };

/** Less work is never followed by a pause. */
const workMsMin: Millis = 0.5;
/** Limits the pause after work that was slow because the whole process was suspended. */
const pauseMsMax: Millis = 50;

/** While entries arrive: the work takes this share of the time. Each request needs the thread several times. */
export function busyRhythm(share: number): Rhythm {
  return { workMs: workMsMin, pauseFactor: 1 / share - 1 };
}

/** Puts pauses between the steps of one piece of work. */
export class Pace {
  readonly #clock: Clock;
  readonly #load: () => number;
  readonly #rhythm: (isBusy: boolean) => Rhythm | undefined;
  #loadBefore: number;
  #workedMs: Millis = 0;

  /**
   * @param load a number that changes when entries arrive
   * @param rhythm undefined: full speed
   */
  constructor(clock: Clock, load: () => number, rhythm: (isBusy: boolean) => Rhythm | undefined) {
    this.#clock = clock;
    this.#load = load;
    this.#rhythm = rhythm;
    this.#loadBefore = load();
  }

  /** Records a step that took this long. Returns the pause that is due now, if any. */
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
