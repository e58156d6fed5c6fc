import type { KvConfig } from './config.ts';

/**
 * Remembers the responses to recent requests by request id. `KvMachine` uses it to answer a retried request, for
 * example after a failover, without applying it again. The oldest responses are evicted when the table is full.
 *
 * The table also tracks the log index up to which ids have been evicted, so that the leader can refuse a retry that is
 * too old to be recognized (see positioned-log.ts). Log indexes are not stored in snapshots, and the result of a
 * command never depends on them.
 */
export class CompletedRequests {
  readonly #config: Pick<KvConfig, 'requestsMax' | 'requestBytesMax'>;
  readonly #results = new Map<string, Uint8Array>();
  /**
   * The request ids, oldest first. Those before `#start` have been evicted. This queue exists because repeatedly
   * finding and deleting the first entry of a `Map` is slow.
   */
  #ids: string[] = [];
  /** The log index for each of `#ids`. For an id that was restored from a snapshot, this is an upper bound. */
  #indexes: number[] = [];
  #start = 0;
  #bytes = 0;
  /** The index of the last applied entry. Undefined if no entry has been applied since a snapshot was restored. */
  #index: number | undefined;
  #forgottenThrough = 0;

  constructor(config: Pick<KvConfig, 'requestsMax' | 'requestBytesMax'>, { isFromSnapshot = false } = {}) {
    this.#config = config;
    this.#index = isFromSnapshot ? undefined : 0;
  }

  get(id: string): Uint8Array | undefined {
    return this.#results.get(id);
  }

  /**
   * Returns a log index such that the request ids of all later entries are still remembered.
   *
   * Right after a restore, the index has to be estimated. Each id comes from a different entry, and the oldest are
   * evicted first. So a snapshot at index 100 that holds 30 ids cannot have evicted any id after index 70.
   */
  forgottenThrough(appliedIndex: number): number {
    return this.#index === undefined ? appliedIndex - this.#results.size : this.#forgottenThrough;
  }

  /**
   * Records the log index of the command that is about to be applied. The first call after a restore reveals where the
   * snapshot ended. The restored ids are then assigned the indexes just before `index`.
   */
  beginEntry(index: number = (this.#index ?? this.#results.size) + 1): void {
    if (this.#index === undefined) {
      this.#forgottenThrough = this.forgottenThrough(index - 1);
      this.#indexes = this.#ids.map((_, at) => index - this.#ids.length + at);
    }
    this.#index = index;
  }

  /** Remembers the response to the current command, or a response that is restored from a snapshot. */
  add(id: string, result: Uint8Array): void {
    this.#results.set(id, result);
    this.#ids.push(id);
    this.#indexes.push(this.#index ?? 0);
    this.#bytes += result.length;
    this.trim();
  }

  /** Evicts the oldest responses until the table is within its limits. The newest is kept, however large it is. */
  trim(): void {
    const { requestsMax, requestBytesMax } = this.#config;
    while (this.#results.size > requestsMax || (this.#bytes > requestBytesMax && this.#results.size > 1)) {
      const oldest = this.#ids[this.#start] as string;
      this.#forgottenThrough = this.#indexes[this.#start] as number;
      this.#start++;
      this.#bytes -= this.#results.get(oldest)?.length ?? 0;
      this.#results.delete(oldest);
    }
    // Compact the arrays only occasionally, to amortize the cost of copying them.
    if (this.#start <= requestsMax) return;
    this.#ids = this.#ids.slice(this.#start);
    this.#indexes = this.#indexes.slice(this.#start);
    this.#start = 0;
  }

  all(): readonly (readonly [string, Uint8Array])[] {
    return [...this.#results];
  }
}
