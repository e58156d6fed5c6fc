import type { Cancel, Clock } from '@grp/core';

/** Time that stands still until it is advanced. Timers of the same instant fire in the order in which they were set. */
export class ManualClock implements Clock {
  #now = 0;
  #order = 0;
  readonly #timers = new Map<number, { readonly at: number; readonly callback: () => void }>();

  now(): number {
    return this.#now;
  }

  wallMs(): number {
    return Date.UTC(2026, 0, 2, 3, 4, 5) + this.#now;
  }

  wakeAt(at: number, callback: () => void): Cancel {
    const key = this.#order++;
    this.#timers.set(key, { at, callback });
    return () => void this.#timers.delete(key);
  }

  get pendingCount(): number {
    return this.#timers.size;
  }

  /** The number of timers that were ever set. */
  get setCount(): number {
    return this.#order;
  }

  /** Runs everything that is due in the next `ms`, in order, and lets promises settle after each step. */
  async advance(ms: number): Promise<void> {
    const end = this.#now + ms;
    do await settle();
    while (this.#fireNext(end));
    this.#now = end;
    await settle();
  }

  /** The same for code that does not wait for promises. */
  advanceSync(ms: number): void {
    const end = this.#now + ms;
    while (this.#fireNext(end));
    this.#now = end;
  }

  #fireNext(end: number): boolean {
    const [due] = [...this.#timers]
      .filter(([, { at }]) => at <= end)
      .toSorted(([a, x], [b, y]) => x.at - y.at || a - b);
    if (due === undefined) return false;
    const [key, { at, callback }] = due;
    this.#timers.delete(key);
    this.#now = Math.max(this.#now, at);
    callback();
    return true;
  }
}

/** Lets everything that waits on settled promises run. */
export function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(() => setImmediate(resolve)));
}
