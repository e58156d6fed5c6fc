import type { Clock, Millis } from '@grp/core';
import { shareSignal, withResolvers } from '@grp/core/compat';
import { kvError } from '../errors.ts';

interface Wait {
  readonly signal: AbortSignal | undefined;
  readonly timeoutMs: Millis;
  /** False: time in the queue counts only since the last response, so a long queue that moves fails nothing. */
  readonly isStrict: boolean;
}

/**
 * Limits the concurrent requests of a client, because each takes a connection. After a failover, 10,000 calls of
 * `observe` all read their keys again. The queue holds only calls for which the program waits.
 */
export class RequestQueue {
  readonly #clock: Clock;
  readonly #waiting = new Set<() => void>();
  #freeCount: number;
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
   * Sends a request when it is its turn.
   * @throws GrpError KV_UNAVAILABLE; the reason of the signal; what `send` throws
   */
  async run<Result>(wait: Wait, send: (leftMs: Millis) => Promise<Result>): Promise<Result> {
    let leftMs = wait.timeoutMs;
    if (this.isBusy) leftMs = await this.#turn(wait);
    else this.#freeCount--;

    try {
      const response = await send(leftMs);
      this.#respondedAt = this.#clock.now();
      return response;
    } finally {
      const [next] = this.#waiting;
      if (next === undefined) this.#freeCount++;
      else next();
    }
  }

  /** Resolves with the time that is left. */
  #turn({ signal, timeoutMs, isStrict }: Wait): Promise<Millis> {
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
