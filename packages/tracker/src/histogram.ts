/** Buckets per factor of two: neighbours are 9 % apart. */
const perOctave = 8;
/** The first bucket ends at one microsecond, the last one begins at about 17 minutes. */
const smallestMs = 0.001;
const bucketCount = 30 * perOctave;

/** The result of `LatencyHistogram.toJSON`: bucket and count, ascending, without empty buckets. */
export type LatencyBuckets = readonly (readonly [bucket: number, count: number])[];

/**
 * Counts latencies in logarithmic buckets, at most 240. So those of many members can be added up, and percentiles are
 * then correct to 5 %. The mean of the members' percentiles would be wrong.
 */
export class LatencyHistogram {
  readonly #counts = new Map<number, number>();
  #count = 0;

  /** Creates a histogram from the result of `toJSON`, without impossible buckets. */
  static from(buckets: LatencyBuckets): LatencyHistogram {
    const histogram = new LatencyHistogram();
    histogram.merge(buckets);
    return histogram;
  }

  get count(): number {
    return this.#count;
  }

  /** @param ms values that are not numbers of at least 0 are ignored */
  record(ms: number): void {
    if (!(ms >= 0)) return;
    const bucket = Math.ceil(Math.log2(Math.max(ms, smallestMs) / smallestMs) * perOctave);
    this.#add(Math.min(bucket, bucketCount - 1), 1);
  }

  merge(buckets: LatencyBuckets): void {
    for (const [bucket, count] of buckets) {
      if (isBucket(bucket) && Number.isSafeInteger(count) && count > 0) this.#add(bucket, count);
    }
  }

  /**
   * The latency in ms below which the share `quantile` (0 to 1) of all values is; undefined if there are none.
   * @example
   * const slowMs = histogram.quantile(0.99);
   */
  quantile(quantile: number): number | undefined {
    const wanted = Math.max(1, Math.ceil(quantile * this.#count));
    let seen = 0;
    for (const [bucket, count] of this.toJSON()) {
      seen += count;
      if (seen >= wanted) return smallestMs * 2 ** ((bucket - 0.5) / perOctave);
    }
    return undefined;
  }

  toJSON(): LatencyBuckets {
    return [...this.#counts].toSorted(([a], [b]) => a - b);
  }

  #add(bucket: number, count: number): void {
    // Above this, sums would not be exact. No real measurement gets so far.
    this.#counts.set(bucket, Math.min((this.#counts.get(bucket) ?? 0) + count, Number.MAX_SAFE_INTEGER));
    this.#count = Math.min(this.#count + count, Number.MAX_SAFE_INTEGER);
  }
}

/** Whether this is the number of a bucket. */
export function isBucket(bucket: number): boolean {
  return Number.isInteger(bucket) && bucket >= 0 && bucket < bucketCount;
}
