import type { Millis } from '@grp/core';

/** A version counts as old at most this share of the time too late. */
const stepsMax = 16;

/**
 * Which versions this node has known for a certain time. The times in the log cannot tell: each is one reading of one
 * leader's clock, which may have been wrong by years. A restart begins the count again.
 */
export class Ages {
  readonly #ageMs: number;
  /** The position of the log at some times, oldest first. At most `stepsMax` + 1 of them are younger than the age. */
  #marks: { readonly position: number; readonly at: Millis }[] = [];
  #old = 0;

  constructor(ageMs: number) {
    this.#ageMs = ageMs;
  }

  note(position: number, now: Millis): void {
    const last = this.#marks.at(-1);
    // The node has started over with another log.
    if (position < (last?.position ?? this.#old)) [this.#marks, this.#old] = [[], 0];
    if (last === undefined || now - last.at >= this.#ageMs / stepsMax) this.#marks.push({ position, at: now });
    for (let [first] = this.#marks; first !== undefined && now - first.at >= this.#ageMs; [first] = this.#marks) {
      this.#old = first.position;
      this.#marks.shift();
    }
  }

  isOld(version: number): boolean {
    return version <= this.#old;
  }
}
