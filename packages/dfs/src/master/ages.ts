import type { Millis } from '@grp/core';

/** A version counts as old at most this share of the time too late. */
const stepsMax = 16;

/**
 * Which versions this node has known for a certain time. The times in the log cannot tell: each is one reading of one
 * leader's clock, which may have been wrong by years. A restart begins the count again.
 */
export class Ages {
  readonly #ageMs: number;
  /** The position that the log had reached at some times, oldest first. A mark moves on for one step after `from`. */
  #marks: { readonly from: Millis; position: number; at: Millis }[] = [];
  #old = 0;

  constructor(ageMs: number) {
    this.#ageMs = ageMs;
  }

  note(position: number, now: Millis): void {
    const last = this.#marks.at(-1);
    const known = last?.position ?? this.#old;
    // With a lower position, the node has started over with another log.
    if (position < known) [this.#marks, this.#old] = [[{ from: now, position, at: now }], 0];
    else if (position > known) {
      if (last !== undefined && now - last.from < this.#ageMs / stepsMax) [last.position, last.at] = [position, now];
      else this.#marks.push({ from: now, position, at: now });
    }
    for (let [first] = this.#marks; first !== undefined && now - first.at >= this.#ageMs; [first] = this.#marks) {
      this.#old = first.position;
      this.#marks.shift();
    }
  }

  isOld(version: number): boolean {
    return version <= this.#old;
  }
}
