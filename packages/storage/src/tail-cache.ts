// Keeps the newest entries of the log in memory. Besides saving disk reads, the cache is the only place from which an
// entry can be read until it has been written. Such an entry is therefore never evicted, even if the cache exceeds
// its size limit.
import type { Entry } from './types.ts';

/** The size limit while `isSmall` is set. */
const smallBytesMax = 131_072;

/** A run of consecutive entries that ends with the last entry of the log. */
export class TailCache {
  readonly #bytesMax: number;
  /**
   * Evicted entries stay at the front as `undefined`, until `trim` shortens the array. This is not a `Map`, because the
   * outdated internal tables of a `Map` would keep evicted entries alive.
   */
  #entries: (Entry | undefined)[] = [];
  /** The log index that corresponds to `#entries[0]`. */
  #first = 0;
  /** The number of evicted slots at the front of `#entries`. */
  #removedCount = 0;
  /** The estimated memory used by `#entries`. */
  bytes = 0;
  /** Whether to keep only a few written entries, because the log's user has its own cache. */
  isSmall = false;
  /** Repaired entries that have not been synced yet, by index. They can be anywhere in the log. */
  readonly #pinned = new Map<number, Entry>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  push(entry: Entry): void {
    if (this.#entries.length === this.#removedCount) {
      this.#entries = [];
      this.#removedCount = 0;
      this.#first = entry.index;
    }
    this.#set(entry.index - this.#first, entry);
  }

  /** Evicts the oldest entries until the cache is within its limit, but no entry after the index `writtenTo`. */
  trim(writtenTo: number): void {
    const bytesMax = this.isSmall ? Math.min(this.#bytesMax, smallBytesMax) : this.#bytesMax;
    while (this.bytes > bytesMax && this.#first + this.#removedCount <= writtenTo) {
      this.#set(this.#removedCount++, undefined);
    }
    if (2 * this.#removedCount <= this.#entries.length) return;
    this.#entries = this.#entries.slice(this.#removedCount);
    this.#first += this.#removedCount;
    this.#removedCount = 0;
  }

  truncate(from: number): void {
    for (const index of this.#pinned.keys()) if (index >= from) this.#pinned.delete(index);
    for (const entry of this.#entries.splice(Math.max(from - this.#first, this.#removedCount))) {
      this.bytes -= cost(entry);
    }
  }

  /** Adds the replacement for an entry that is already in the log, and keeps it until `unpin` is called. */
  pin(entry: Entry): void {
    this.#pinned.set(entry.index, entry);
    if (this.#entries[entry.index - this.#first] !== undefined) this.#set(entry.index - this.#first, entry);
  }

  unpin(): void {
    this.#pinned.clear();
  }

  clear(): void {
    this.#pinned.clear();
    this.#entries = [];
    this.#removedCount = 0;
    this.bytes = 0;
  }

  get(index: number): Entry | undefined {
    return this.#pinned.get(index) ?? this.#entries[index - this.#first];
  }

  #set(at: number, entry: Entry | undefined): void {
    this.bytes += cost(entry) - cost(this.#entries[at]);
    this.#entries[at] = entry;
  }
}

// Estimates the memory that an entry uses: its payload, plus 160 bytes for the objects around it.
function cost(entry: Entry | undefined): number {
  return entry === undefined ? 0 : entry.payload.length + 160;
}
