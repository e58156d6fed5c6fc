// Lets a client's `close` wait for the calls that are still in flight.
import { withResolvers, type Resolvers } from '../compat.ts';
import type { Clock, Millis } from '../ports.ts';
import { settlesWithin } from './handle.ts';

/**
 * How long `close` waits for calls in flight. This is long enough to try a second server and to elect a leader, and far
 * shorter than the grace period that platforms give a process to exit.
 */
const finishMs: Millis = 3_000;

/** Counts the calls in flight, so that `close` can let them finish. */
export class RunningCalls {
  #count = 0;
  /** Resolved when `#count` drops to 0. It is created by `finished`. */
  #idle: Resolvers<void> | undefined;

  get count(): number {
    return this.#count;
  }

  async run<Result>(work: () => Result | PromiseLike<Result>): Promise<Result> {
    this.#count++;
    try {
      return await work();
    } finally {
      if (--this.#count === 0) {
        this.#idle?.resolve();
        this.#idle = undefined;
      }
    }
  }

  /** Resolves when no call is in flight, or after 3 seconds, whichever comes first. */
  async finished(clock: Clock): Promise<void> {
    if (this.#count === 0) return;
    this.#idle ??= withResolvers();
    await settlesWithin(clock, this.#idle.promise, { ms: finishMs });
  }
}
