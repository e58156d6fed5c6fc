// Maps each index of the log to the entry's term and its position on disk. The log keeps this table in memory for all
// of its entries, so it is stored in four parallel typed arrays, at 20 bytes per entry.
//
// A "hole" is an entry that is known to exist but is corrupt. It has no position, which is expressed as segment 0, and
// its term is 0 if that is unknown too. The index also counts the entries in each segment, so that the log can tell
// when a segment is no longer needed.
import { invariant } from '@grp/core';

/** The location of an entry's frame. */
export interface Position {
  /** The segment's id, or 0 if the entry is corrupt. */
  readonly segment: number;
  readonly offset: number;
  /** The size of the whole frame. */
  readonly bytes: number;
}

const growBy = 1_024;

export class EntryIndex {
  /** The log index of the first entry. */
  first = 1;
  /** The array slot that holds the entry `first`. The slots before it belong to compacted entries. */
  #start = 0;
  #count = 0;
  #segments = new Uint32Array(growBy);
  #offsets = new Uint32Array(growBy);
  #bytes = new Uint32Array(growBy);
  #terms = new Float64Array(growBy);
  /** The number of entries in each segment, by segment id. */
  readonly #live = new Map<number, number>();
  holeCount = 0;

  /** `first - 1` if there are no entries. */
  get last(): number {
    return this.first + this.#count - 1;
  }

  /** Returns how many of the log's current entries are stored in this segment. */
  liveCount(segment: number): number {
    return this.#live.get(segment) ?? 0;
  }

  has(index: number): boolean {
    return index >= this.first && index <= this.last;
  }

  position(index: number): Position {
    invariant(this.has(index), 'the entry is in the log');
    const at = this.#start + index - this.first;
    return {
      segment: this.#segments[at] as number,
      offset: this.#offsets[at] as number,
      bytes: this.#bytes[at] as number,
    };
  }

  /** Returns the entry's term, or 0 for a hole whose term is unknown. */
  term(index: number): number {
    invariant(this.has(index), 'the entry is in the log');
    return this.#terms[this.#start + index - this.first] as number;
  }

  push(term: number, segment: number, offset: number, bytes: number): void {
    this.#makeRoom();
    this.#count++;
    this.#set(this.last, term, { segment, offset, bytes });
  }

  pushHole(term = 0): void {
    this.push(term, 0, 0, 0);
  }

  /** Changes the term and position of an existing entry. This can fill a hole or create one. */
  replace(index: number, term: number, position: Position): void {
    this.#countLive(this.position(index).segment, -1);
    this.#set(index, term, position);
  }

  /** Removes the entries from `from` on. */
  truncate(from: number): void {
    for (let index = Math.max(from, this.first); index <= this.last; index++) {
      this.#countLive(this.position(index).segment, -1);
    }
    this.#count = Math.max(0, Math.min(this.#count, from - this.first));
  }

  /** Removes the entries up to and including `to`. The log then starts at `to + 1`, even if it ended before `to`. */
  dropTo(to: number): void {
    if (to < this.first) return;
    if (to >= this.last) return this.reset(to);
    const dropped = to + 1 - this.first;
    const [segments, end] = [this.#segments, this.#start + dropped];
    // Update the counts once for each run of entries in the same segment, instead of once for each entry.
    for (let from = this.#start, at = from + 1; from < end; at++) {
      if (at < end && segments[at] === segments[from]) continue;
      this.#countLive(segments[from] as number, from - at);
      from = at;
    }
    this.#start += dropped;
    this.#count -= dropped;
    this.first = to + 1;
  }

  /** Removes all entries. The next entry to be pushed gets the index `last + 1`. */
  reset(last: number): void {
    this.first = last + 1;
    this.#start = 0;
    this.#count = 0;
    this.#live.clear();
    this.holeCount = 0;
  }

  /** Returns the ranges of corrupt entries, in ascending order. */
  holes(): readonly { readonly from: number; readonly to: number }[] {
    const found: { from: number; to: number }[] = [];
    if (this.holeCount === 0) return found;
    for (let index = this.first; index <= this.last; index++) {
      if (this.position(index).segment !== 0) continue;
      const run = found.at(-1);
      if (run !== undefined && run.to === index - 1) run.to = index;
      else found.push({ from: index, to: index });
    }
    return found;
  }

  #set(index: number, term: number, { segment, offset, bytes }: Position): void {
    const at = this.#start + index - this.first;
    this.#segments[at] = segment;
    this.#offsets[at] = offset;
    this.#bytes[at] = bytes;
    this.#terms[at] = term;
    this.#countLive(segment, 1);
  }

  #countLive(segment: number, change: number): void {
    if (segment === 0) this.holeCount += change;
    else this.#live.set(segment, (this.#live.get(segment) ?? 0) + change);
  }

  #makeRoom(): void {
    const end = this.#start + this.#count;
    if (end < this.#segments.length) return;
    // If compacted entries take up at least half of the slots, moving the rest to the front frees enough space.
    // Otherwise, grow the arrays by half.
    const capacity = this.#start >= this.#count ? this.#segments.length : Math.ceil(end * 1.5) + growBy;
    const moved = <Numbers extends Uint32Array | Float64Array>(next: Numbers, numbers: Numbers): Numbers => {
      next.set(numbers.subarray(this.#start, end));
      return next;
    };
    this.#segments = moved(new Uint32Array(capacity), this.#segments);
    this.#offsets = moved(new Uint32Array(capacity), this.#offsets);
    this.#bytes = moved(new Uint32Array(capacity), this.#bytes);
    this.#terms = moved(new Float64Array(capacity), this.#terms);
    this.#start = 0;
  }
}
