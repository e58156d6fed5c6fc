import { EntryIndex, type Position } from './entry-index.ts';
import { frameTypes, getUint53, viewOf, type FrameContent } from './frame.ts';
import { decodeStart, type HardStateCopy, type Unsettled } from './segment.ts';
import type { LogPoint } from './types.ts';

/**
 * A longer run of missing entries never existed: the frame of a reset is lost. Example: a restored Raft group jumps from
 * index 0 to one of 15 digits, and no memory could hold a hole for each.
 */
const holesMax = 100_000_000;

/**
 * The state of a log after its frames. The recovery applies the frames that it reads, and the writer those that it
 * writes. So the log is the same before and after a restart.
 */
export class LogImage {
  readonly index = new EntryIndex();
  compacted: LogPoint = { index: 0, term: 0 };
  /** The entry before the first applied one. */
  #base: LogPoint = { index: 0, term: 0 };
  hardState: HardStateCopy | undefined;
  commitHint = 0;
  unsettled: Unsettled | undefined;
  /** As in `Log`, until the corruption is settled. */
  lostLast: LogPoint | undefined;
  #isBegun = false;

  get last(): LogPoint {
    const { last } = this.index;
    return { index: last, term: this.term(last) ?? 0 };
  }

  /** 0: unknown, because the entry is corrupt. Undefined: neither in the log nor directly before it. */
  term(index: number): number | undefined {
    if (this.index.has(index)) return this.index.term(index);
    if (index === this.compacted.index) return this.compacted.term;
    return index === this.#base.index ? this.#base.term : undefined;
  }

  /**
   * Invariant: each frame except a repair says where the log ends, so one valid frame tells how many entries were lost
   * before it. Example: after entry 7 comes a corrupt part, and then a mark with index 9. So 8 and 9 are corrupt entries.
   */
  apply(frame: FrameContent, position: Position): void {
    const { type, index, term, payload } = frame;
    switch (type) {
      case frameTypes.entry:
        return this.#append(frame, position);
      case frameTypes.repair:
        return this.#repair(frame, position);
      case frameTypes.truncate:
        return this.#endAt({ index: index - 1, term });
      case frameTypes.reset:
        return this.#resetTo({ index, term });
      case frameTypes.start:
        return this.#begin({ index, term }, payload);
      default:
        this.#endAt({ index, term });
        return this.#applyControl(frame);
    }
  }

  /** An entry existed here, but cannot be read. */
  applyLost({ index, term }: LogPoint): void {
    if (index <= this.compacted.index) return;
    this.#endAt({ index: index - 1, term: 0 });
    this.index.pushHole(term);
  }

  /** The replacement of an entry cannot be read. The old entry must not be used again. */
  applyLostRepair({ index, term }: LogPoint): void {
    if (this.index.has(index)) this.index.replace(index, term, { segment: 0, offset: 0, bytes: 0 });
  }

  /** A truncation or repair may be lost, so entries after the commit hint may be outdated. */
  distrustUncommitted(): void {
    const { last, first } = this.index;
    for (let index = Math.max(first, this.commitHint + 1); index <= last; index++) {
      this.index.replace(index, 0, { segment: 0, offset: 0, bytes: 0 });
    }
  }

  /** A hard state may be lost. The next valid one resolves this. */
  distrustHardState(): void {
    const { commitHint } = this;
    const known = this.unsettled ?? { uncertainFrom: 0, certainTo: commitHint, snapshotLost: 0 };
    this.unsettled = { ...known, isHardStateSuspect: true };
  }

  /** The log continues after a snapshot, which replaces all entries before it. */
  startAfter(point: LogPoint): void {
    if (point.index < this.index.first - 1) return this.#compact(point); // the entries in between are corrupt

    const isWithin = point.index < this.index.last;
    // If this entry has another term, the log differs from the snapshot. If it is corrupt, it may be equal; then the
    // comparison with the leader's log decides about later entries.
    const term = isWithin ? (this.term(point.index) ?? 0) : undefined;
    if (term === point.term || term === 0) this.#compact(point);
    else this.#resetTo(point);
  }

  /**
   * Adds the entries that are missing between the compacted index and the first entry, as corrupt ones. After a lost
   * reset, the log begins at the snapshot, or else lacks one.
   */
  completeFront(snapshot: LogPoint = this.#base): void {
    const isFar = (point: LogPoint): boolean => this.index.first - point.index > holesMax;
    if (isFar(this.compacted)) this.#compact(isFar(snapshot) ? this.#base : snapshot);

    const { index, compacted } = this;
    if (index.first <= compacted.index + 1) return;
    const kept: { term: number; position: Position }[] = [];
    for (let at = index.first; at <= index.last; at++) {
      kept.push({ term: index.term(at), position: index.position(at) });
    }
    const missing = index.first - 1 - compacted.index;
    index.reset(compacted.index);
    for (let count = 0; count < missing; count++) {
      index.pushHole(index.last + 1 === this.#base.index ? this.#base.term : 0);
    }
    for (const { term, position } of kept) index.push(term, position.segment, position.offset, position.bytes);
  }

  #append({ index, term }: LogPoint, position: Position): void {
    if (index <= this.compacted.index) return;
    this.#endAt({ index: index - 1, term: 0 });
    this.index.push(term, position.segment, position.offset, position.bytes);
  }

  #repair({ index, term }: LogPoint, position: Position): void {
    // The segment with the corrupt entry may be gone.
    if (index > this.compacted.index && index < this.index.first) this.completeFront();
    if (this.index.has(index)) this.index.replace(index, term, position);
  }

  // No writer makes a payload that is too short for its numbers. It is skipped, so that no bytes can crash the recovery.
  #applyControl({ type, payload }: FrameContent): void {
    switch (type) {
      case frameTypes.hardState:
        if (payload.length >= 8) this.#setHardState(payload);
        break;
      case frameTypes.mark:
        if (payload.length >= 8) this.commitHint = getUint53(viewOf(payload), 0);
        break;
      case frameTypes.compact:
        if (payload.length >= 16) this.#compact(pointAt(payload));
        break;
      case frameTypes.settle:
        this.#settle();
        break;
      default: // a seal concerns only the scan
    }
  }

  #setHardState(payload: Uint8Array): void {
    this.hardState = { sequence: getUint53(viewOf(payload), 0), bytes: payload.slice(8) };
    if (this.unsettled?.isHardStateSuspect === true) this.unsettled = { ...this.unsettled, isHardStateSuspect: false };
  }

  #begin(point: LogPoint, payload: Uint8Array): void {
    const record = decodeStart(payload);
    // This comes before the end is compared, because compacted entries are not missing.
    if (record !== undefined && record.compacted.index > this.compacted.index) this.#compact(record.compacted);
    this.#endAt(point);
    if (record === undefined) return;
    this.commitHint = Math.max(this.commitHint, record.commitHint);
    if ((record.hardState?.sequence ?? 0) >= (this.hardState?.sequence ?? 0)) this.hardState = record.hardState;
    this.unsettled = record.unsettled;
  }

  // A valid frame says that the log ends here. Missing entries before it are corrupt, and later ones were truncated.
  #endAt({ index, term }: LogPoint): void {
    // This is the first existing frame, a truncation went back to before it, or a reset is lost. Older segments are not
    // needed any more.
    if (!this.#isBegun || index < this.index.first - 1 || index - this.index.last > holesMax) {
      this.#isBegun = true;
      const base = index < this.compacted.index ? this.compacted : { index, term };
      this.index.reset(base.index);
      this.#base = base;
      return;
    }
    if (this.index.last > index) this.index.truncate(index + 1);
    while (this.index.last < index) this.index.pushHole(this.index.last + 1 === index ? term : 0);
    if (this.index.holeCount > 0 && this.index.has(index) && this.index.term(index) === 0) {
      this.index.replace(index, term, this.index.position(index));
    }
  }

  #settle(): void {
    this.unsettled = undefined;
    this.lostLast = undefined;
  }

  #resetTo(point: LogPoint): void {
    this.#isBegun = true;
    this.index.reset(point.index);
    this.compacted = point;
    this.#base = point;
  }

  #compact(point: LogPoint): void {
    this.compacted = point;
    this.index.dropTo(point.index);
  }
}

function pointAt(payload: Uint8Array): LogPoint {
  const view = viewOf(payload);
  return { index: getUint53(view, 0), term: getUint53(view, 8) };
}
