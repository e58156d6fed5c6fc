/** The number of buckets per doubling of the latency. Each bucket's bound is 9% above that of the previous bucket. */
const perOctave = 8;
/** The upper bound of bucket 0. The last bucket takes all latencies above about 15 minutes. */
const smallestMs = 0.001;
const bucketCount = 30 * perOctave;

/** The result of `LatencyHistogram.toJSON`: each non-empty bucket with its count, in ascending order of buckets. */
export type LatencyBuckets = readonly (readonly [bucket: number, count: number])[];

/**
 * Counts latencies in up to 240 logarithmic buckets. Bucket b holds latencies of up to 0.001 ms × 2^(b/8).
 *
 * Members report histograms because percentiles cannot be combined by averaging them. Histograms can be added up, and
 * the percentiles of the sum are accurate to 5%.
 */
export class LatencyHistogram {
  readonly #counts = new Map<number, number>();
  #count = 0;

  /** Creates a histogram from the result of `toJSON`. Invalid entries are ignored. */
  static from(buckets: LatencyBuckets): LatencyHistogram {
    const histogram = new LatencyHistogram();
    histogram.merge(buckets);
    return histogram;
  }

  get count(): number {
    return this.#count;
  }

  /** Counts one latency. Negative values and NaN are ignored. */
  record(ms: number): void {
    if (!(ms >= 0)) return;
    const bucket = Math.ceil(Math.log2(Math.max(ms, smallestMs) / smallestMs) * perOctave);
    this.#add(Math.min(bucket, bucketCount - 1), 1);
  }

  /** Adds the counts of another histogram, given as the result of its `toJSON`. Invalid entries are ignored. */
  merge(buckets: LatencyBuckets): void {
    for (const [bucket, count] of buckets) {
      if (isBucket(bucket) && Number.isSafeInteger(count) && count > 0) this.#add(bucket, count);
    }
  }

  /**
   * Estimates the latency, in ms, below which the fraction `quantile` (0 to 1) of the values lie. Returns undefined if
   * the histogram is empty.
   * @example
   * const slowMs = histogram.quantile(0.99);
   */
  quantile(quantile: number): number | undefined {
    const wanted = Math.max(1, Math.ceil(quantile * this.#count));
    let seen = 0;
    for (const [bucket, count] of this.toJSON()) {
      seen += count;
      // Use the geometric middle of the bucket as the estimate.
      if (seen >= wanted) return smallestMs * 2 ** ((bucket - 0.5) / perOctave);
    }
    return undefined;
  }

  toJSON(): LatencyBuckets {
    return [...this.#counts].toSorted(([a], [b]) => a - b);
  }

  #add(bucket: number, count: number): void {
    // Cap the sums at the largest exact integer. Real measurements never get that high.
    this.#counts.set(bucket, Math.min((this.#counts.get(bucket) ?? 0) + count, Number.MAX_SAFE_INTEGER));
    this.#count = Math.min(this.#count + count, Number.MAX_SAFE_INTEGER);
  }
}

/** Whether `bucket` is a valid bucket index. */
export function isBucket(bucket: number): boolean {
  return Number.isInteger(bucket) && bucket >= 0 && bucket < bucketCount;
}
