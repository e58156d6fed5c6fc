import type { Cancel, Clock, Millis } from '@grp/core';

/** Calls `onSilence` if `limitMs` pass after a `restart` without another one, or a `stop`. */
export class Watchdog {
  readonly #clock: Clock;
  readonly #limitMs: Millis;
  readonly #onSilence: () => void;
  #cancel: Cancel | undefined;
  #isClosed = false;

  constructor(clock: Clock, limitMs: Millis, onSilence: () => void) {
    this.#clock = clock;
    this.#limitMs = limitMs;
    this.#onSilence = onSilence;
  }

  restart(): void {
    this.stop();
    if (this.#isClosed || this.#limitMs === Infinity) return;
    this.#cancel = this.#clock.wakeAt(this.#clock.now() + this.#limitMs, this.#onSilence);
  }

  stop(): void {
    this.#cancel?.();
  }

  /** Stops for good, so that a late sign of progress leaves no timer behind. */
  close(): void {
    this.#isClosed = true;
    this.stop();
  }
}
