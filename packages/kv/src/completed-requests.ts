import type { KvConfig } from './config.ts';

/**
 * The responses to the last requests, so that a request that is sent again after a failover changes nothing. The table also
 * knows up to which log entry it has forgotten ids. That is no part of snapshots, and no command depends on it.
 */
export class CompletedRequests {
  readonly #config: Pick<KvConfig, 'requestsMax' | 'requestBytesMax'>;
  readonly #results = new Map<string, Uint8Array>();
  /**
   * The ids, oldest first. Those before `#start` are removed. An array is used, because finding the first entry of a
   * map is slow.
   */
  #ids: string[] = [];
  /** For each of `#ids`, the index of its entry. For an id from a snapshot, the highest index that it can have. */
  #indexes: number[] = [];
  #start = 0;
  #bytes = 0;
  /** The last entry that was applied. Undefined: none since the snapshot. */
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
   * No id of an entry after the returned index is forgotten.
   *
   * A snapshot has no indexes, but each of its ids comes from an entry of its own. For example, a snapshot at index 100 with
   * 30 ids has forgotten nothing after index 70.
   */
  forgottenThrough(appliedIndex: number): number {
    return this.#index === undefined ? appliedIndex - this.#results.size : this.#forgottenThrough;
  }

  /** Call it before each command. The first one tells where a snapshot has ended. */
  beginEntry(index: number = (this.#index ?? this.#results.size) + 1): void {
    if (this.#index === undefined) {
      this.#forgottenThrough = this.forgottenThrough(index - 1);
      this.#indexes = this.#ids.map((_, at) => index - this.#ids.length + at);
    }
    this.#index = index;
  }

  /** Remembers the response to the present command, or one from a snapshot. */
  add(id: string, result: Uint8Array): void {
    this.#results.set(id, result);
    this.#ids.push(id);
    this.#indexes.push(this.#index ?? 0);
    this.#bytes += result.length;
    this.trim();
  }

  /** Drops the oldest responses above the limits. */
  trim(): void {
    const { requestsMax, requestBytesMax } = this.#config;
    while (this.#results.size > requestsMax || (this.#bytes > requestBytesMax && this.#results.size > 1)) {
      const oldest = this.#ids[this.#start] as string;
      this.#forgottenThrough = this.#indexes[this.#start] as number;
      this.#start++;
      this.#bytes -= this.#results.get(oldest)?.length ?? 0;
      this.#results.delete(oldest);
    }
    if (this.#start <= requestsMax) return;
    this.#ids = this.#ids.slice(this.#start);
    this.#indexes = this.#indexes.slice(this.#start);
    this.#start = 0;
  }

  all(): readonly (readonly [string, Uint8Array])[] {
    return [...this.#results];
  }
}
