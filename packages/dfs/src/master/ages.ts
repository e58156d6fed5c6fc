// Tells the master whether a file version has reached a given age, as measured by this node's monotonic clock.
//
// The timestamps in the log are of no use for this, because each comes from the wall clock of one leader, which may
// have been wrong by years. But a version number is a log position, so it is enough to remember when this node saw the
// log reach each position. After a restart, all versions start again at age zero.
import type { Millis } from '@grp/core';

/**
 * `ageMs` is divided into this many intervals, with one sample each. A version becomes old at most one interval late.
 */
const intervalCount = 16;

/** Tracks which versions this node has known for at least `ageMs`. */
export class Ages {
  readonly #ageMs: number;
  /**
   * Each sample says that the log had reached `position` at the time `at`. The oldest comes first. The newest sample is
   * updated in place until one interval has passed since `from`.
   */
  #samples: { readonly from: Millis; position: number; at: Millis }[] = [];
  /** All versions up to and including this position are old. */
  #oldThrough = 0;

  constructor(ageMs: number) {
    this.#ageMs = ageMs;
  }

  /** Records the log's current position. Versions only age through calls to this method. */
  record(position: number, now: Millis): void {
    const last = this.#samples.at(-1);
    const known = last?.position ?? this.#oldThrough;
    if (position < known) {
      // The position went backwards, so the node has started over with a different log.
      this.#samples = [{ from: now, position, at: now }];
      this.#oldThrough = 0;
    } else if (position > known) {
      const isSameInterval = last !== undefined && now - last.from < this.#ageMs / intervalCount;
      if (isSameInterval) [last.position, last.at] = [position, now];
      else this.#samples.push({ from: now, position, at: now });
    }
    while (this.#samples[0] !== undefined && now - this.#samples[0].at >= this.#ageMs) {
      this.#oldThrough = this.#samples[0].position;
      this.#samples.shift();
    }
  }

  isOld(version: number): boolean {
    return version <= this.#oldThrough;
  }
}
