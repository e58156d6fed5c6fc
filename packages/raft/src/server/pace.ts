// How work on the whole state, such as a snapshot or a digest, shares the thread with requests. See ADR 29.
import { sleep, type Clock, type Millis } from '@grp/core';

/** After `workMs` of work, the server rests `restFactor` times as long as it has worked. */
export interface Rhythm {
  readonly workMs: Millis;
  readonly restFactor: number;
}

/** While no entries arrive. Heartbeats, reads and the program still need the thread. */
export const idleRhythm: Rhythm = { workMs: 2, restFactor: 1 };

/** Less work is never followed by a rest. */
const workMsMin: Millis = 0.5;
/** Limits the rest after work that was slow because the whole process was paused. */
const restMsMax: Millis = 50;

/** While entries arrive: the work takes this share of the time. Each request needs the thread several times. */
export function busyRhythm(share: number): Rhythm {
  return { workMs: workMsMin, restFactor: 1 / share - 1 };
}

/** Puts rests between the steps of one piece of work. */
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

  /** Notes a step that took this long. Returns the rest that is due now, if any. */
  after(ms: Millis): Promise<void> | undefined {
    this.#workedMs += ms;
    if (this.#workedMs < workMsMin) return undefined;
    const load = this.#load();
    const rhythm = this.#rhythm(load !== this.#loadBefore);
    if (rhythm === undefined || this.#workedMs < rhythm.workMs) return undefined;
    const restMs = Math.min(this.#workedMs * rhythm.restFactor, restMsMax);
    this.#workedMs = 0;
    this.#loadBefore = load;
    return sleep(this.#clock, restMs);
  }
}
