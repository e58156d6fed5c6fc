// The pauses of a client between its attempts to reach a server.
import type { Millis, Random } from './ports.ts';
import { fraction } from './random.ts';

/** The shortest and longest pause between attempts. */
export interface FailoverBackoffOptions {
  /** The first pause. Each further one is twice as long. */
  readonly firstMs: Millis;
  /** The longest pause. */
  readonly maxMs: Millis;
  /** Adds jitter: each pause is shortened by up to half, so that clients do not all retry at the same time. */
  readonly random?: Random;
}

/** Exponential backoff: each call of `next` returns a pause twice as long as the last, up to a limit. */
export class FailoverBackoff {
  readonly #options: FailoverBackoffOptions;
  #pauseMs: Millis;

  constructor(options: FailoverBackoffOptions) {
    this.#options = options;
    this.#pauseMs = options.firstMs;
  }

  next(): Millis {
    const { maxMs, random } = this.#options;
    const pauseMs = Math.min(this.#pauseMs, maxMs);
    this.#pauseMs = Math.min(2 * pauseMs, maxMs);
    return random === undefined ? pauseMs : pauseMs * (0.5 + fraction(random) / 2);
  }

  /** Starts again with the shortest pause, after a success. */
  reset(): void {
    this.#pauseMs = this.#options.firstMs;
  }
}
