import { invariant } from '@grp/core';

/** The location of an entry's frame. */
export interface Position {
  /** The segment's id; 0 if the entry is corrupt. */
  readonly segment: number;
  readonly offset: number;
  /** The size of the whole frame. */
  readonly bytes: number;
}

const growBy = 1_024;

/** The location and term of each entry of the log. Each needs 20 bytes in typed arrays. Corrupt entries have no location. */
export class EntryIndex {
  first = 1;
  /** The index of the first entry in the arrays. */
  #start = 0;
  #count = 0;
  #segments = new Uint32Array(growBy);
  #offsets = new Uint32Array(growBy);
  #bytes = new Uint32Array(growBy);
  /** 0: unknown. */
  #terms = new Float64Array(growBy);
  readonly #live = new Map<number, number>();
  holeCount = 0;

  /** `first - 1` if there are no entries. */
  get last(): number {
    return this.first + this.#count - 1;
  }

  /** The number of log entries in this segment. */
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

  /** 0 if it is unknown, which happens only for corrupt entries. */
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

  /** Sets a new location for an existing entry, corrupt or not. */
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

  /** Removes the entries up to `to`. The log then starts after it, even if it had ended before. */
  dropTo(to: number): void {
    if (to < this.first) return;
    if (to >= this.last) return this.reset(to);
    const dropped = to + 1 - this.first;
    const [segments, end] = [this.#segments, this.#start + dropped];
    for (let from = this.#start, at = from + 1; from < end; at++) {
      if (at < end && segments[at] === segments[from]) continue;
      this.#countLive(segments[from] as number, from - at);
      from = at;
    }
    this.#start += dropped;
    this.#count -= dropped;
    this.first = to + 1;
  }

  /** Removes all entries. The next one is the one after `last`. */
  reset(last: number): void {
    this.first = last + 1;
    this.#start = 0;
    this.#count = 0;
    this.#live.clear();
    this.holeCount = 0;
  }

  /** Runs of corrupt entries, ascending. */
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
    // If at least half of the array is unused at the front, the entries are moved there. Otherwise, the arrays grow by
    // half.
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
