import { invariant, type Millis } from '@grp/core';
import type { Effect } from './effects.ts';
import type { Message } from './messages.ts';
import {
  entryBytes,
  type Entry,
  type HardState,
  type LogIndex,
  type LogPosition,
  type ServerId,
  type Term,
} from './types.ts';
import type { OpenWrite, Rules } from './rules.ts';

/** Consecutive entries of one term: from `from` up to the next run. */
export interface TermRun {
  readonly from: LogIndex;
  readonly term: Term;
}

/** The contents of a log when the server starts. */
export interface LogContents {
  /** The position before the first entry. */
  readonly base: LogPosition;
  readonly runs: readonly TermRun[];
  readonly last: LogIndex;
  /** Some of the newest entries, up to `last`. The others are read from disk when they are needed. */
  readonly tail?: readonly Entry[];
}

/**
 * The part of the log that is in memory: the terms of all entries (a few bytes per election), the newest entries, and
 * the index up to which the disk has them. Other entries are only on disk.
 */
export class LogView {
  readonly #rules: Pick<Rules, 'durableThrough'>;
  // The position before the first entry.
  base: LogPosition;
  runs: TermRun[];
  lastIndex: LogIndex;
  #cache: Entry[] = [];
  cacheBytes = 0;
  #writes: OpenWrite[] = [];
  /** The last entry that is on disk and still in the log. */
  durable: LogIndex;
  // Followers that are up to date get the same entries, so these are selected and encoded only once.
  #sliced: { readonly from: LogIndex; readonly bytesMax: number; readonly entries: readonly Entry[] } | undefined;

  constructor({ base, runs, last, tail = [] }: LogContents, rules: Pick<Rules, 'durableThrough'>) {
    this.base = base;
    this.runs = [...runs];
    this.lastIndex = last;
    this.durable = last;
    this.#rules = rules;
    this.#cache = [...tail];
    for (const entry of tail) this.cacheBytes += entryBytes(entry);
    invariant(tail.length === 0 || tail.at(-1)?.index === last, 'the tail of the log ends where the log ends');
  }

  get last(): LogPosition {
    return { index: this.lastIndex, term: this.lastTerm };
  }

  get lastTerm(): Term {
    return this.runs.at(-1)?.term ?? this.base.term;
  }

  get cacheFrom(): LogIndex {
    return this.lastIndex - this.#cache.length + 1;
  }

  /** The term of an entry, or of the position before the first one; undefined outside the log. */
  term(index: LogIndex): Term | undefined {
    if (index > this.lastIndex || index < this.base.index) return undefined;
    return index === this.base.index ? this.base.term : this.runs[this.#runOf(index)]?.term;
  }

  /**
   * The last position at which this log may agree with another one, which has `term` at `index`. Terms in a log never
   * fall, so the other log has no greater term up to there, and each entry of this log with a greater term differs.
   * The result is only an upper bound. It is the base if no entry is left. `onMismatch` in `leader.ts` has an example.
   */
  lastPlace({ index, term }: LogPosition): LogPosition {
    const at = Math.min(index, this.lastIndex);
    for (let run = this.#runOf(at), through = at; run >= 0; run--) {
      const { from, term: own } = this.runs[run] as TermRun;
      if (own <= term) return { index: through, term: own };
      through = from - 1;
    }
    return this.base;
  }

  append(entries: readonly Entry[]): void {
    this.#sliced = undefined;
    for (const entry of entries) {
      invariant(entry.index === this.lastIndex + 1, 'entries follow each other without a gap');
      invariant(entry.term >= this.lastTerm, 'terms in a log never fall');
      if (entry.term !== this.lastTerm || this.runs.length === 0) {
        this.runs.push({ from: entry.index, term: entry.term });
      }
      this.lastIndex = entry.index;
      this.#cache.push(entry);
      this.cacheBytes += entryBytes(entry);
    }
  }

  /** Removes all entries from here on. */
  truncateFrom(index: LogIndex): void {
    invariant(index > this.base.index && index <= this.lastIndex, 'only entries of the log are removed');
    this.#sliced = undefined;
    const keep = Math.max(0, index - this.cacheFrom);
    for (const entry of this.#cache.splice(keep)) this.cacheBytes -= entryBytes(entry);
    while ((this.runs.at(-1)?.from ?? 0) >= index) this.runs.pop();
    this.lastIndex = index - 1;
    this.durable = Math.min(this.durable, this.lastIndex);
    for (const write of this.#writes) write.last = Math.min(write.last, this.lastIndex);
  }

  /** Entries from `from` on, at least one; undefined when they are on disk only. */
  slice(from: LogIndex, bytesMax: number): readonly Entry[] | undefined {
    const start = from - this.cacheFrom;
    if (start < 0) return undefined;
    const known = this.#sliced;
    if (known?.from === from && known.bytesMax === bytesMax) return known.entries;
    let end = start;
    let bytes = 0;
    while (end < this.#cache.length) {
      bytes += entryBytes(this.#cache[end] as Entry);
      if (bytes > bytesMax && end > start) break;
      end++;
    }
    const entries = this.#cache.slice(start, end);
    this.#sliced = { from, bytesMax, entries };
    return entries;
  }

  /** A write of these entries has been handed to the disk. */
  wrote(write: OpenWrite): void {
    this.#writes.push({ ...write });
  }

  /** The disk has everything up to this write. */
  confirm(number: number): void {
    const count = this.#writes.findIndex((write) => write.number > number);
    const confirmed = this.#writes.splice(0, count < 0 ? this.#writes.length : count);
    this.durable = this.#rules.durableThrough(confirmed, this.durable);
    invariant(this.durable <= this.lastIndex, 'what is durable is in the log');
  }

  /** Forgets the entries up to here, because a snapshot replaces them. */
  compact(through: LogIndex): void {
    const term = this.term(through);
    invariant(term !== undefined && through <= this.durable, 'what is compacted is in the log and durable');
    const rest = this.runs.slice(Math.max(0, this.#runOf(through + 1)));
    const [first, ...later] = rest;
    this.runs = first === undefined || through === this.lastIndex ? [] : [{ ...first, from: through + 1 }, ...later];
    this.base = { index: through, term };
    this.#dropCache(through);
  }

  /** The log is empty and begins after this position. */
  reset(base: LogPosition): void {
    this.#sliced = undefined;
    this.base = base;
    this.runs = [];
    this.lastIndex = base.index;
    this.durable = base.index;
    this.#cache = [];
    this.cacheBytes = 0;
    this.#writes = [];
  }

  /** If the entries use too much memory, forgets those that are on disk and not needed soon. */
  evict(through: LogIndex, bytesMax: number): void {
    if (this.cacheBytes <= bytesMax * 1.25) return; // removing a few at a time would move the others each time
    let count = 0;
    let bytes = this.cacheBytes;
    const countMax = Math.min(through, this.durable) - this.cacheFrom + 1;
    while (count < countMax && bytes > bytesMax) bytes -= entryBytes(this.#cache[count++] as Entry);
    if (count > 0) this.#dropCache(this.cacheFrom + count - 1);
  }

  #dropCache(through: LogIndex): void {
    const count = through - this.cacheFrom + 1;
    if (count <= 0) return;
    this.#sliced = undefined;
    for (const entry of this.#cache.splice(0, count)) this.cacheBytes -= entryBytes(entry);
  }

  #runOf(index: LogIndex): number {
    let low = 0;
    let high = this.runs.length - 1;
    while (low <= high) {
      const middle = (low + high) >> 1;
      if ((this.runs[middle] as TermRun).from <= index) low = middle + 1;
      else high = middle - 1;
    }
    return high;
  }
}

/** The part of `writeMs` that remains after a fast write. */
const slownessKept = 0.8;

/**
 * Writes that the disk has not confirmed, and messages that must wait for them. Each step makes at most one write. The
 * disk confirms the numbers of writes, not indices of entries, because an entry can be replaced by another one with the
 * same index.
 */
export class DiskQueue {
  readonly #log: LogView;
  #issued = 0;
  #confirmed = 0;
  readonly #open: { readonly number: number; readonly at: Millis }[] = [];
  // Entries up to here have been handed to the disk.
  #written: LogIndex;
  /** The longest time of recent writes. */
  #slowestMs: Millis = 0;
  #isHardStateDirty = false;
  #hardStateNumber = 0;
  #truncateFrom: LogIndex | undefined;
  #reset: LogPosition | undefined;
  #repairThrough: LogIndex | undefined;
  // Only the newest message for each peer. An older one may be lost, like any message.
  readonly #held = new Map<ServerId, { readonly number: number; readonly message: Message }>();

  constructor(log: LogView) {
    this.#log = log;
    this.#written = log.lastIndex;
  }

  touchHardState(): void {
    this.#isHardStateDirty = true;
  }

  /** As `repairThrough` of the next write. It never covers entries that are appended after this call. */
  repaired(through: LogIndex): void {
    this.#repairThrough = Math.min(through, this.#log.lastIndex);
  }

  truncated(from: LogIndex): void {
    this.#repairThrough = undefined;
    if (from > this.#written) return; // these entries were never written
    this.#truncateFrom = Math.min(this.#truncateFrom ?? from, from);
    this.#written = from - 1;
  }

  /**
   * The log was emptied by a snapshot. `isOnDisk`: the log on disk is already empty; otherwise, the next write empties
   * it.
   */
  emptied(base: LogPosition, isOnDisk: boolean): void {
    this.#truncateFrom = undefined;
    this.#written = base.index;
    if (!isOnDisk) this.#reset = base;
  }

  /** The number of the write after which everything decided so far is on disk. */
  get number(): number {
    return this.#isDirty() ? this.#issued + 1 : this.#issued;
  }

  get isHardStateDurable(): boolean {
    return !this.#isHardStateDirty && this.#hardStateNumber <= this.#confirmed;
  }

  isConfirmed(number: number): boolean {
    return number <= this.#confirmed;
  }

  /** The start of the oldest write that the disk has not confirmed. */
  get waitingSince(): Millis | undefined {
    return this.#open[0]?.at;
  }

  /** How long a write may take now, judged by recent writes and by the one that is under way. */
  writeMs(now: Millis): Millis {
    return Math.max(this.#slowestMs, now - (this.waitingSince ?? now));
  }

  /** Keeps a message until everything decided so far is on disk. */
  hold(to: ServerId, message: Message): void {
    this.#held.set(to, { number: this.number, message });
  }

  confirm(number: number, now: Millis): void {
    if (number <= this.#confirmed) return;
    this.#confirmed = number;
    this.#slowestMs = Math.max(now - (this.waitingSince ?? now), this.#slowestMs * slownessKept);
    while ((this.#open[0]?.number ?? Infinity) <= number) this.#open.shift();
    this.#log.confirm(number);
  }

  /** Messages that may be sent now. */
  release(): readonly { readonly to: ServerId; readonly message: Message }[] {
    const released: { readonly to: ServerId; readonly message: Message }[] = [];
    if (this.#held.size === 0 || this.#isDirty()) return released;
    for (const [to, { number, message }] of this.#held) {
      if (number > this.#confirmed) continue;
      this.#held.delete(to);
      released.push({ to, message });
    }
    return released;
  }

  /** One write for everything that changed in this step. */
  flush(hardState: HardState, commit: LogIndex, now: Millis): Extract<Effect, { type: 'persist' }> | undefined {
    if (!this.#isDirty()) return undefined;
    const number = ++this.#issued;
    const log = this.#log;
    const entries = log.lastIndex > this.#written ? (log.slice(this.#written + 1, Infinity) ?? []) : [];
    const isHardState = this.#isHardStateDirty;
    const truncateFrom = this.#truncateFrom;
    const reset = this.#reset;
    if (isHardState) this.#hardStateNumber = number;
    if (entries.length > 0) log.wrote({ number, written: log.lastIndex, last: log.lastIndex });
    this.#written = log.lastIndex;
    this.#isHardStateDirty = false;
    this.#truncateFrom = undefined;
    this.#reset = undefined;
    this.#open.push({ number, at: now });
    const write = {
      type: 'persist',
      number,
      ...(truncateFrom !== undefined && { truncateFrom }),
      ...(reset !== undefined && { reset }),
      entries,
      ...(isHardState && { hardState }),
      commit,
    } as const;

    const repairThrough = this.#repairThrough;
    this.#repairThrough = undefined;
    return repairThrough === undefined ? write : { ...write, repairThrough };
  }

  #isDirty(): boolean {
    return (
      this.#isHardStateDirty ||
      this.#truncateFrom !== undefined ||
      this.#reset !== undefined ||
      this.#log.lastIndex > this.#written
    );
  }
}
