import type { Entry } from './types.ts';

const smallBytesMax = 131_072;

/** The newest entries without gaps, as many as fit. Unwritten entries are never removed. */
export class TailCache {
  readonly #bytesMax: number;
  /** Removed entries at the front are undefined. A `Map` would keep them alive in its outdated tables. */
  #entries: (Entry | undefined)[] = [];
  /** The index of the entry at the front. */
  #first = 0;
  #removedCount = 0;
  bytes = 0;
  /** Whether it keeps only a few written entries, because the log's user has a cache of its own. */
  isSmall = false;
  /** Entries elsewhere in the log that are not written yet. */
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

  /** Removes the oldest entries up to `writtenTo` until the rest fits. */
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

  /** Adds another entry for an index that is already in the log. It is kept until `unpin`. */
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

  /** Undefined: the entry is not in the cache. */
  get(index: number): Entry | undefined {
    return this.#pinned.get(index) ?? this.#entries[index - this.#first];
  }

  #set(at: number, entry: Entry | undefined): void {
    this.bytes += cost(entry) - cost(this.#entries[at]);
    this.#entries[at] = entry;
  }
}

// An entry needs memory for its object in addition to its payload.
function cost(entry: Entry | undefined): number {
  return entry === undefined ? 0 : entry.payload.length + 160;
}
