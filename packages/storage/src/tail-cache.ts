import type { Entry } from './types.ts';

const smallBytesMax = 131_072;

/** The newest entries without gaps, as many as fit. Unwritten entries are never removed. */
export class TailCache {
  readonly #bytesMax: number;
  readonly #entries = new Map<number, Entry>();
  #oldest = 0;
  bytes = 0;
  /** Whether it keeps only a few written entries, because the log's user has a cache of its own. */
  isSmall = false;
  /** Entries elsewhere in the log that are not written yet. */
  readonly #pinned = new Map<number, Entry>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  push(entry: Entry): void {
    if (this.#entries.size === 0) this.#oldest = entry.index;
    this.#set(entry.index, entry);
  }

  /** Removes the oldest entries up to `writtenTo` until the rest fits. */
  trim(writtenTo: number): void {
    const bytesMax = this.isSmall ? Math.min(this.#bytesMax, smallBytesMax) : this.#bytesMax;
    while (this.bytes > bytesMax && this.#oldest <= writtenTo) this.#set(this.#oldest++, undefined);
  }

  truncate(from: number): void {
    for (const index of this.#pinned.keys()) if (index >= from) this.#pinned.delete(index);
    for (let index = Math.max(from, this.#oldest); this.#entries.has(index); index++) this.#set(index, undefined);
  }

  /** Adds another entry for an index that is already in the log. It is kept until `unpin`. */
  pin(entry: Entry): void {
    this.#pinned.set(entry.index, entry);
    if (this.#entries.has(entry.index)) this.#set(entry.index, entry);
  }

  unpin(): void {
    this.#pinned.clear();
  }

  clear(): void {
    this.#pinned.clear();
    this.#entries.clear();
    this.bytes = 0;
  }

  /** Undefined: the entry is not in the cache. */
  get(index: number): Entry | undefined {
    return this.#pinned.get(index) ?? this.#entries.get(index);
  }

  #set(index: number, entry: Entry | undefined): void {
    this.bytes += cost(entry) - cost(this.#entries.get(index));
    if (entry === undefined) this.#entries.delete(index);
    else this.#entries.set(index, entry);
  }
}

// An entry needs memory for its object in addition to its payload.
function cost(entry: Entry | undefined): number {
  return entry === undefined ? 0 : entry.payload.length + 160;
}
