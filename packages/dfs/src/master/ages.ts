// Measures the age of versions with this node's monotonic clock. The times in the log cannot tell it: each is one reading of
// one leader's clock, which may have been wrong by years. A restart begins the count again.
import type { Millis } from '@grp/core';

/** Positions are sampled in so many intervals per `ageMs`, so a version counts as old at most one interval too late. */
const intervalCount = 16;

/** Which versions this node has known for at least `ageMs`. */
export class Ages {
  readonly #ageMs: number;
  /** The log had reached `position` at the time `at`. Oldest first; the newest is updated for one interval after `from`. */
  #samples: { readonly from: Millis; position: number; at: Millis }[] = [];
  #oldThrough = 0;

  constructor(ageMs: number) {
    this.#ageMs = ageMs;
  }

  record(position: number, now: Millis): void {
    const last = this.#samples.at(-1);
    const known = last?.position ?? this.#oldThrough;
    if (position < known) {
      // The node has started over with another log.
      [this.#samples, this.#oldThrough] = [[{ from: now, position, at: now }], 0];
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
