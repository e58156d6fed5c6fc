import type { Clock, Millis } from '@grp/core';
import { shareSignal, withResolvers } from '@grp/core/internal';
import { kvError } from '../errors.ts';

interface Wait {
  readonly signal: AbortSignal | undefined;
  readonly timeoutMs: Millis;
  /**
   * If true, the timeout runs from when the request was queued. If false, it restarts whenever another request
   * succeeds, so that a request does not time out in a long queue that is still moving.
   */
  readonly isStrict: boolean;
}

/**
 * Limits the number of concurrent requests of a client, because each needs its own connection. For example, after a
 * failover, 10,000 calls of `observe` may all reread their keys at the same time.
 *
 * The queue itself has no size limit, because it holds only calls that the application is waiting for.
 */
export class RequestQueue {
  readonly #clock: Clock;
  /** For each waiting request, oldest first, the function that lets it start. */
  readonly #waiting = new Set<() => void>();
  #freeCount: number;
  /** When a request last succeeded. */
  #respondedAt: Millis = -Infinity;

  constructor(clock: Clock, runningMax: number) {
    this.#clock = clock;
    this.#freeCount = runningMax;
  }

  /** Whether a further request would wait. */
  get isBusy(): boolean {
    return this.#freeCount === 0;
  }

  /**
   * Waits for a free slot, and then calls `send` with the time that remains of the timeout.
   * @throws GrpError KV_UNAVAILABLE if the timeout expires in the queue; the signal's reason; or the error of `send`
   */
  async run<Result>(wait: Wait, send: (leftMs: Millis) => Promise<Result>): Promise<Result> {
    let leftMs = wait.timeoutMs;
    if (this.isBusy) leftMs = await this.#waitForTurn(wait);
    else this.#freeCount--;

    try {
      const response = await send(leftMs);
      this.#respondedAt = this.#clock.now();
      return response;
    } finally {
      // Hand the slot directly to the oldest waiting request, so that a new request cannot overtake it.
      const [next] = this.#waiting;
      if (next === undefined) this.#freeCount++;
      else next();
    }
  }

  /** Resolves with the remaining time when a finished request hands over its slot. */
  #waitForTurn({ signal, timeoutMs, isStrict }: Wait): Promise<Millis> {
    signal?.throwIfAborted();
    const clock = this.#clock;
    const { promise, resolve, reject } = withResolvers<Millis>();
    const queuedAt = clock.now();
    const deadline = (): Millis => (isStrict ? queuedAt : Math.max(queuedAt, this.#respondedAt)) + timeoutMs;

    const leave = (): void => {
      this.#waiting.delete(begin);
      signal?.removeEventListener('abort', giveUp);
      cancel?.();
    };
    const begin = (): void => {
      leave();
      resolve(Math.max(1, deadline() - clock.now()));
    };
    const giveUp = (): void => {
      leave();
      const problem = 'this client still waits for the responses to its earlier requests';
      reject(signal?.aborted === true ? signal.reason : kvError('KV_UNAVAILABLE', { context: { problem } }));
    };
    // The deadline may have moved since the timer was set.
    const check = (): void => {
      if (clock.now() >= deadline()) giveUp();
      else cancel = clock.wakeAt(deadline(), check);
    };

    let cancel = timeoutMs === Infinity ? undefined : clock.wakeAt(deadline(), check);
    if (signal !== undefined) shareSignal(signal).addEventListener('abort', giveUp);
    this.#waiting.add(begin);
    return promise;
  }
}
