// Limits the memory that a server spends on the requests and responses of its clients. Each connection charges what it
// holds to its own share of one pool, so that a single client cannot take all of it.

/** The budget in bytes for the requests and responses of all clients of a server. */
export interface MemoryPool {
  used: number;
  readonly max: number;
}

/**
 * One connection's share of the pool. A request for memory is granted only if the resulting share is no larger than
 * what is currently free, which leaves room for others. With a pool of 100 MB, a share that grows in small steps stops
 * at about 50 MB, and a second share then stops at about 25 MB.
 */
export class MemoryShare {
  readonly #pool: MemoryPool;
  #usedBytes = 0;

  constructor(pool: MemoryPool) {
    this.#pool = pool;
  }

  /** Whether `take(bytes)` would succeed. */
  has(bytes: number): boolean {
    const { used, max } = this.#pool;
    return this.#usedBytes + bytes <= max - used;
  }

  /** Charges `bytes` to the share. Returns false, and charges nothing, if the share would become too large. */
  take(bytes: number): boolean {
    if (!this.has(bytes)) return false;
    this.#usedBytes += bytes;
    this.#pool.used += bytes;
    return true;
  }

  free(bytes: number): void {
    this.#usedBytes -= bytes;
    this.#pool.used -= bytes;
  }
}
