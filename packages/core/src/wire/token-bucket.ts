import type { Millis } from '../ports.ts';

/** How fast a bucket fills, and how much it holds. */
export interface BucketRate {
  readonly perSecond: number;
  /** The most tokens that the bucket holds. */
  readonly burst: number;
}

/** A token bucket rate limiter that starts full. The caller passes the rate with each call, so the rate can change. */
export class TokenBucket {
  #tokens: number;
  /** When `#tokens` was last brought up to date. */
  #at: Millis | undefined;

  constructor(burst: number) {
    this.#tokens = burst;
  }

  /** Takes `cost` tokens and returns 0. If there are too few, takes none and returns the milliseconds to wait. */
  take(now: Millis, rate: BucketRate, cost = 1): Millis {
    const waitMs = this.wait(now, rate, cost);
    if (waitMs === 0) this.#tokens -= cost;
    return waitMs;
  }

  /**
   * Returns the milliseconds until `take` would succeed. A cost above `burst` only needs a full bucket, and taking it
   * leaves the bucket in debt.
   */
  wait(now: Millis, { perSecond, burst }: BucketRate, cost = 1): Millis {
    const passed = Math.max(0, now - (this.#at ?? now));
    this.#tokens = Math.min(burst, this.#tokens + (passed * perSecond) / 1_000);
    this.#at = now;
    return Math.max(0, Math.ceil(((Math.min(cost, burst) - this.#tokens) * 1_000) / perSecond));
  }
}
