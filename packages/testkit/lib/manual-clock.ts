import { Deadlines, type Cancel, type Clock } from '@grp/core';

/** Time that stands still until it is advanced. Timers of the same instant fire in the order in which they were set. */
export class ManualClock implements Clock {
  #now = 0;
  #setCount = 0;
  readonly #timers = new Deadlines<{ readonly at: number; readonly callback: () => void }>();

  now(): number {
    return this.#now;
  }

  wallMs(): number {
    return Date.UTC(2026, 0, 2, 3, 4, 5) + this.#now;
  }

  wakeAt(at: number, callback: () => void): Cancel {
    const timer = { at, callback };
    this.#setCount++;
    this.#timers.set(timer, at);
    return () => void this.#timers.delete(timer);
  }

  get pendingCount(): number {
    return this.#timers.size;
  }

  /** The number of timers that were ever set. */
  get setCount(): number {
    return this.#setCount;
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
    const due = this.#timers.takeDue(end);
    if (due === undefined) return false;
    this.#now = Math.max(this.#now, due.at);
    due.callback();
    return true;
  }
}

/** Lets everything that waits on settled promises run. */
export function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(() => setImmediate(resolve)));
}
