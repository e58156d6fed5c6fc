// Writes the log to disk, with group commit. Each change, such as a new entry or a truncation, is appended as a "frame"
// to a preallocated "segment" file. A "batch" is a run of frames that are written and synced together.
//
//   segment:  header | start frame | frame | frame | ... | seal frame, once the segment is full | terminator
//
// The start frame links to the previous segment and repeats the log's state apart from its entries. The terminator is
// a frame header's worth of zeros that follows each batch, and that the next batch overwrites.
//
// `OpenLog` (log.ts), the writer's "owner", makes each change in three steps:
//
// 1. `hasRoom` checks that the frames will fit, so that the change cannot run out of space halfway.
// 2. `add` encodes each frame into the open batch, and applies it to the log's in-memory state (`LogImage`).
// 3. `commit` schedules the write and returns a "ticket", a sequence number for the change. The owner's `onDurable`
//    is called with a batch's last ticket once that batch is synced. This has nothing to do with a commit in Raft.
//
// Each batch takes one write and one sync. Only one batch is in flight at a time, and frames that arrive meanwhile
// collect in the next batch. Recovery relies on this order: a frame on disk proves that all earlier batches were
// synced. When the active segment is full, the writer ends it with a seal frame and continues in a segment that
// `SegmentPool` has prepared.
//
// After a restart, the writer always begins a new segment, and copies the entries of the last recovered batch into it.
// That batch was readable, but its sync may have failed, in which case its bytes may exist only in the system's cache.
//
// The writer also maintains the "state file", which holds a second copy of the hard state (such as Raft's term and
// vote), and says how far the log is synced. That lets recovery detect that synced batches have disappeared. The file
// is written together with each batch that has a new hard state, and soon after a change of segment. Otherwise, it is
// updated with a delay, and such an update is called a "note".
//
// If a write fails because the disk is full, the writer is "stalled" and retries the batch periodically. Any other
// error makes the log fail.
import { invariant, type Cancel } from '@grp/core';
import {
  frameBytes,
  frameHeaderBytes,
  frameTypes,
  viewOf,
  writeFrame,
  type FrameContent,
  type FrameFields,
} from './frame.ts';
import type { LogImage } from './log-image.ts';
import { encodeStart, segmentHeaderBytes, startBytes, type SegmentFile } from './segment.ts';
import { isFullError, type LogGround, type LogOwner, type SegmentPool } from './segment-pool.ts';
import type { StateFile } from './state-file.ts';
import type { Position } from './entry-index.ts';
import type { PreviousSegment } from './recovery.ts';
import type { ScanTail } from './scan.ts';
import type { LogPoint, Ticket } from './types.ts';

/** What the writer works with. `LogGround` adds the disk, the clock and the settings. */
interface Parts extends LogGround {
  readonly image: LogImage;
  readonly pool: SegmentPool;
  readonly state: StateFile;
}

/**
 * The most space that entries must leave free at the end of the last available segment. This reserve lets the log store
 * hard state, truncations and compactions when the disk is full.
 */
const reserveBytesMax = 65_536;
/** An upper bound on the size of a start frame. */
const startFrameBytesMax = 1_280;
/** The space that every segment needs for its header, start frame, seal and terminator. */
const overheadBytes = segmentHeaderBytes + startFrameBytesMax + 2 * frameHeaderBytes;
const noPayload = new Uint8Array(0);
/**
 * How long the writer waits before it notes a new synced end in the state file. Thanks to this delay, the notes cost
 * one sync per second instead of one per batch.
 */
const noteDelayMs = 1_000;
/**
 * The types of frames that change entries. Only these advance the synced end that is noted in the state file, because
 * losing any other frame at the end of the log loses no data.
 */
const entryChanges: ReadonlySet<number> = new Set([
  frameTypes.entry,
  frameTypes.repair,
  frameTypes.truncate,
  frameTypes.reset,
]);

export class LogWriter {
  readonly #parts: Parts;
  readonly #owner: LogOwner;
  /** The segment to which frames are added. Undefined before `begin`. */
  #active: SegmentFile | undefined;
  /** The offset of the next frame in the active segment. */
  #offset = segmentHeaderBytes;
  /** The header checksum of the last frame, which the next frame repeats, so that recovery notices a missing frame. */
  #chain: number;
  /** The number of truncations, resets and repairs so far, modulo 256. */
  #epoch: number;
  /** The last ticket issued. */
  #ticket: Ticket = 0;
  /** The batch that is being filled. */
  #openBatch: Batch | undefined;
  /** Batches that accept no more frames and are waiting to be written, oldest first. */
  readonly #closedBatches: Batch[] = [];
  #inFlight: Batch | undefined;
  /** Bytes that were accepted but are not synced yet. */
  queuedBytes = 0;
  /** The buffers of finished batches, kept for reuse. */
  readonly #buffers: Uint8Array[] = [];
  /** The segment of the last synced batch. */
  #syncedId = 0;
  /**
   * The segment recorded in the state file. Without this record, recovery would not notice a missing newest segment.
   */
  #savedId = 0;
  /** The offset after the last synced frame in segment `#syncedId` that changes entries, or 0 if there is none. */
  #syncedEnd = 0;
  /**
   * The value of `#syncedEnd` recorded in the state file. Without this record, zeros in place of the newest batches
   * would look like the end of the log.
   */
  #savedEnd = 0;
  /** The last entry that is synced and still in the log. */
  #syncedIndex = 0;
  /** Set while a note is scheduled. */
  #cancelNote: Cancel | undefined;
  #cancelRetry: Cancel = () => {};
  #isStopped = false;
  /** Whether a batch could not be written because the disk is full, and is being retried. */
  isStalled = false;
  /** Resolves the promise of `idle`. */
  #onIdle: (() => void) | undefined;

  /**
   * `tail` describes the end of the recovered log. The writer continues the epoch of its last frame. It continues the
   * checksum chain from the frame before the last batch, because the new segment links to that point.
   */
  constructor(parts: Parts, tail: ScanTail, owner: LogOwner) {
    this.#parts = parts;
    this.#owner = owner;
    this.#chain = tail.chain;
    this.#epoch = tail.epoch;
  }

  /**
   * Whether frames with a total size of `bytes` are certain to fit into the active segment and the prepared one.
   * `largestBytes` is the size of the largest frame. While no next segment is ready, only `control` frames (hard state,
   * truncations and the like) may use the active segment's reserve.
   */
  hasRoom(bytes: number, largestBytes: number, purpose: 'entries' | 'control'): boolean {
    const { pool } = this.#parts;
    const room = this.#freeBytes();
    if (pool.next !== undefined) {
      if (bytes <= room) return true;
      const nextRoom = pool.next.sizeBytes - overheadBytes;
      // A frame cannot span two segments, so up to `largestBytes` may stay unused at the end of the active one.
      return bytes <= Math.max(0, room - largestBytes) + nextRoom - this.#reserveBytes(pool.next);
    }
    const reserve = purpose === 'control' || this.#active === undefined ? 0 : this.#reserveBytes(this.#active);
    return bytes <= room - reserve;
  }

  /** Requests a next segment with enough space for frames of this total size. */
  needRoom(bytes: number): void {
    this.#parts.pool.enlarge(bytes + overheadBytes + reserveBytesMax);
  }

  /**
   * Writes and syncs the first batch after the log is opened, into a new segment. The batch consists of a start frame
   * that links to `previous`, and of `copies`, the entries of the last batch that recovery found.
   */
  async begin(segment: SegmentFile, previous: PreviousSegment, copies: readonly FrameContent[]): Promise<void> {
    const { disk, image } = this.#parts;
    // The start frame states where the log ends before the copied entries are appended again.
    const firstEntry = copies.find(({ type }) => type === frameTypes.entry);
    const last =
      firstEntry === undefined
        ? image.last
        : { index: firstEntry.index - 1, term: image.term(firstEntry.index - 1) ?? 0 };
    const copiedBytes = copies.reduce((sum, { payload }) => sum + frameBytes(payload.length), 0);
    const payload = encodeStartOf(image, { ...previous, copiedBytes });

    this.#active = segment;
    this.#offset = segmentHeaderBytes;
    const batch = this.#ensureBatch();
    this.#put({ type: frameTypes.start, ...last, payload });
    for (const copy of copies) {
      const position = this.#put(copy);
      // The image already has this entry. Point it at the new copy.
      if (copy.type === frameTypes.entry || copy.type === frameTypes.repair) {
        image.index.replace(copy.index, copy.term, position);
      }
    }

    this.#openBatch = undefined;
    await disk.write(segment.file, batch.start, batch.finish());
    await disk.sync(segment.file);
    this.#syncedId = segment.id;
    this.#syncedEnd = batch.changesEnd;
    this.#syncedIndex = image.index.last;
    this.queuedBytes = 0;
    await this.saveState();
  }

  /** Writes the state file. Calls must not overlap. */
  async saveState(): Promise<void> {
    const { image, state } = this.#parts;
    const { compacted, hardState } = image;
    const [activeId, syncedEnd] = [this.#syncedId, this.#syncedEnd];
    await state.write({ activeId, syncedEnd, syncedLast: this.#syncedLast(), compacted, hardState });
    this.#savedId = activeId;
    this.#savedEnd = syncedEnd;
  }

  /** Writes a final note of how far the log is synced, unless a batch is still in flight. Call it after `stop`. */
  async noteEnd(): Promise<void> {
    if (this.#inFlight === undefined && (await this.#needsNote())) await this.saveState();
  }

  /**
   * Adds a frame to the open batch and applies it to the image. Check `hasRoom` before, and call `commit` afterwards.
   */
  add(content: FrameContent): void {
    const { image } = this.#parts;
    const { type, index } = content;
    if (type === frameTypes.truncate) this.#lowerLastIndexes(index - 1);
    if (type === frameTypes.reset) this.#lowerLastIndexes(0);
    // The epoch counts the frames that change earlier entries, so that recovery can tell whether a corrupt region
    // contained such a frame.
    const isRewriting = type === frameTypes.truncate || type === frameTypes.reset || type === frameTypes.repair;
    if (isRewriting) this.#epoch = (this.#epoch + 1) & 255;
    this.#makeRoom(frameBytes(content.payload.length));
    const position = this.#put(content);
    image.apply(content, position);
    if (content.type === frameTypes.hardState) this.requestStateWrite();
  }

  /** Closes the open batch if it has reached `batchBytesMax`. This may spread one change over several batches. */
  split(): void {
    if ((this.#openBatch?.usedBytes ?? 0) >= this.#parts.config.batchBytesMax) this.#closeBatch();
  }

  /** Stores a hard state in the state file only. This is the fallback when the segments have no space for its frame. */
  addToState(sequence: number, bytes: Uint8Array): void {
    this.#parts.image.hardState = { sequence, bytes };
    this.requestStateWrite();
  }

  /** Makes the open batch write the state file too. */
  requestStateWrite(): void {
    this.#ensureBatch().needsStateWrite = true;
  }

  /** Returns a ticket for the frames added since the last commit, and schedules their write. */
  commit(): Ticket {
    const batch = this.#ensureBatch();
    batch.ticket = ++this.#ticket;
    batch.lastIndex = this.#parts.image.index.last;
    this.split();
    // Starting a write takes some time. Defer it to a microtask, so that the caller can send its messages first.
    if (this.#inFlight === undefined) void Promise.resolve().then(() => this.#startNextWrite());
    return this.#ticket;
  }

  /** Resolves when all batches are written, when a write finds the disk full, or when the writer is stopped. */
  async idle(): Promise<void> {
    if (this.#isStopped || (this.#inFlight ?? this.#closedBatches[0] ?? this.#openBatch) === undefined) return;
    await new Promise<void>((resolve) => (this.#onIdle = resolve));
  }

  /** Stops writing. A write that is in flight may or may not reach the disk. */
  stop(): void {
    this.#isStopped = true;
    this.#cancelRetry();
    this.#cancelNote?.();
    this.#onIdle?.();
  }

  // Returns the entry to record in the state file as the last synced one. Suppose that the state file named entry 100,
  // but recovery found the log's end lost after entry 90. Entry 100 is then `lostLast`, and the state file is the only
  // evidence that the log once reached it. So keep recording `lostLast` until a synced entry has a higher term, or the
  // same term and a higher index.
  #syncedLast(): LogPoint {
    const { image } = this.#parts;
    const index = Math.max(this.#syncedIndex, image.compacted.index);
    const term = image.term(index) ?? 0;
    const { lostLast = { index: 0, term: 0 } } = image;
    return term > 0 && (term - lostLast.term || index - lostLast.index) > 0 ? { index, term } : lostLast;
  }

  // Whether the state file already says how far the log is synced.
  get #isNoted(): boolean {
    return this.#savedId === this.#syncedId && this.#savedEnd === this.#syncedEnd;
  }

  // Skips the note if the state file is lost or cannot be checked. Writing would recreate the file and hide its loss
  // from `checkFiles`, which is responsible for reporting a lost file or a replaced directory.
  async #needsNote(): Promise<boolean> {
    if (this.#isNoted) return false;
    return this.#parts.state.lostFile().then(
      (lost) => lost === undefined,
      () => false,
    );
  }

  #noteLater(): void {
    if (this.#cancelNote !== undefined || this.#isNoted) return;
    const { clock } = this.#parts;
    this.#cancelNote = clock.wakeAt(clock.now() + noteDelayMs, () => void this.#note());
  }

  // Writes the note as part of a batch, which may be empty, so that two writes of the state file cannot overlap.
  async #note(): Promise<void> {
    const isNeeded = await this.#needsNote();
    this.#cancelNote = undefined;
    if (!isNeeded) return;
    this.requestStateWrite();
    this.#startNextWrite();
  }

  // Called when the entries after `last` are removed. New entries will reuse their indexes, and must not be taken for
  // synced when an earlier batch completes.
  #lowerLastIndexes(last: number): void {
    this.#syncedIndex = Math.min(this.#syncedIndex, last);
    for (const batch of [this.#inFlight, ...this.#closedBatches, this.#openBatch]) {
      if (batch !== undefined) batch.lastIndex = Math.min(batch.lastIndex, last);
    }
  }

  // Returns the space left in the active segment, less the space needed for a seal and the terminator.
  #freeBytes(): number {
    return (this.#active?.sizeBytes ?? 0) - this.#offset - 2 * frameHeaderBytes;
  }

  // Returns how much of a segment (at most an eighth) is reserved for control frames, in case no further segment can be
  // prepared.
  #reserveBytes({ sizeBytes }: SegmentFile): number {
    return Math.min(reserveBytesMax, sizeBytes >> 3);
  }

  // Switches segments if a frame of this size doesn't fit. Otherwise, once half of the active segment is used, tells
  // the pool to prepare the next one without pauses.
  #makeRoom(bytes: number): void {
    if (bytes > this.#freeBytes()) this.endSegment();
    else if (this.#offset > this.#freeBytes()) this.#parts.pool.hurry();
  }

  /** Seals the active segment and continues in the next one, which the pool must have ready. */
  endSegment(): void {
    const { image, pool } = this.#parts;
    const sealed = this.#active as SegmentFile;
    this.#put({ type: frameTypes.seal, ...image.last, payload: noPayload });
    this.#closeBatch();
    const end = this.#offset;
    const next = pool.take();
    invariant(next !== undefined, 'what was accepted has room');
    this.#active = next;
    this.#owner.onSegment(next);
    this.#offset = segmentHeaderBytes;
    const payload = encodeStartOf(image, { id: sealed.id, end, copiedBytes: 0 });
    this.#put({ type: frameTypes.start, ...image.last, payload });
  }

  // Encodes a frame into the open batch and returns its position. Unlike `add`, this doesn't touch the image.
  #put({ type, index, term, payload }: FrameContent): Position {
    const batch = this.#ensureBatch();
    const segment = this.#active as SegmentFile;
    const bytes = frameBytes(payload.length);
    const batchStart = batch.start;
    this.#chain = batch.add({ type, epoch: this.#epoch, index, term, previous: this.#chain, batchStart, payload });
    const position = { segment: segment.id, offset: this.#offset, bytes };
    this.#offset += bytes;
    if (entryChanges.has(type)) batch.changesEnd = this.#offset;
    this.queuedBytes += bytes;
    return position;
  }

  #ensureBatch(): Batch {
    this.#openBatch ??= new Batch(
      this.#active as SegmentFile,
      this.#offset,
      this.#buffers.pop() ?? new Uint8Array(65_536),
    );
    return this.#openBatch;
  }

  // Queues the open batch for writing. If it has frames that `commit` has not covered yet, a later batch will carry
  // their ticket.
  #closeBatch(): void {
    const batch = this.#openBatch as Batch;
    batch.lastIndex = this.#parts.image.index.last;
    this.#closedBatches.push(batch);
    this.#openBatch = undefined;
  }

  #startNextWrite(): void {
    if (this.#inFlight !== undefined || this.#isStopped) return;
    const batch = this.#closedBatches.shift() ?? this.#openBatch;
    if (batch === undefined) {
      this.#onIdle?.();
      return;
    }
    if (batch === this.#openBatch) this.#openBatch = undefined;
    this.#inFlight = batch;
    void this.#flush(batch);
  }

  // Makes one attempt to write the batch, and then finishes it, schedules a retry, or fails the log.
  async #flush(batch: Batch): Promise<void> {
    const needsStateWrite = batch.needsStateWrite || this.#savedId !== this.#syncedId;
    const problems: unknown[] = [];
    // Write the batch and the state file concurrently. Wait for both even if one fails, so that a retry cannot overlap
    // with this attempt. If both fail, the batch's error takes precedence.
    const writing = this.#write(batch).catch((cause: unknown) => problems.unshift(cause));
    if (needsStateWrite) await this.saveState().catch((cause: unknown) => problems.push(cause));
    await writing;
    if (this.#isStopped) return;
    // Any error other than a full disk may have lost data, so a retry would not be safe.
    const fatal = problems.find((cause) => !isFullError(cause));
    if (problems.length === 0) this.#finish(batch);
    else if (fatal === undefined) this.#retry(batch);
    else this.#owner.fail(fatal);
  }

  async #write(batch: Batch): Promise<void> {
    const { disk } = this.#parts;
    const { file } = batch.segment;
    if (batch.usedBytes === 0) return;
    if (disk.writeDurably !== undefined) return disk.writeDurably(file, batch.start, batch.finish());
    await disk.write(file, batch.start, batch.finish());
    if (!this.#isStopped) await disk.sync(file);
  }

  // On a copy-on-write file system, even a write to preallocated space can fail because the disk is full. This
  // endangers no acknowledged data, because only this batch was being written. The retry writes the same bytes to the
  // same offset, and so completes whatever the first attempt wrote.
  #retry(batch: Batch): void {
    const { clock, config } = this.#parts;
    this.#cancelRetry = clock.wakeAt(clock.now() + config.fullRetryMs, () => void this.#flush(batch));
    this.#setStalled(true);
    this.#onIdle?.();
  }

  #setStalled(isStalled: boolean): void {
    if (isStalled === this.isStalled) return;
    this.isStalled = isStalled;
    this.#owner.onFull(); // reports the end of a stall too
  }

  // Records that the batch is synced, and reports it to the owner.
  #finish(batch: Batch): void {
    this.#inFlight = undefined;
    // `#syncedEnd` is an offset in one segment, so a new segment resets it, even if this batch changes no entries.
    if (batch.changesEnd > 0 || batch.segment.id !== this.#syncedId) this.#syncedEnd = batch.changesEnd;
    if (batch.changesEnd > 0) this.#syncedIndex = batch.lastIndex;
    this.#syncedId = batch.segment.id;
    this.#noteLater();
    this.queuedBytes -= batch.usedBytes;
    const { ticket, lastIndex, buffer } = batch;
    // Start the next write before calling the listeners, so that the disk works while they run.
    this.#startNextWrite();
    if (ticket > 0) this.#owner.onDurable(ticket, lastIndex);
    this.#setStalled(false);
    // Two buffers are usually enough: one for the batch in flight, and one for the open batch.
    if (this.#buffers.length < 2) this.#buffers.push(buffer);
  }
}

/** Returns the minimum size of the first segment after a restart: twice what its header and first batch need. */
export function openingBytesOf(copies: readonly FrameContent[]): number {
  const bytes = copies.reduce((sum, { payload }) => sum + frameBytes(payload.length), 0);
  return 2 * (segmentHeaderBytes + startFrameBytesMax + bytes);
}

// Encodes the payload of a start frame that links to the offset `end` in the segment `id`. `copiedBytes` is the size of
// the copied frames that will follow the start frame. The start frame and these copies are the segment's "opening".
// `openingEnd` lets recovery recognize an opening that was not written completely.
function encodeStartOf(
  { compacted, commitHint, hardState, unsettled }: LogImage,
  { id, end, copiedBytes }: { readonly id: number; readonly end: number; readonly copiedBytes: number },
): Uint8Array {
  const record = { previousId: id, previousEnd: end, compacted, commitHint, hardState, unsettled };
  const bytes = frameBytes(startBytes + (hardState?.bytes.length ?? 0));
  return encodeStart({ ...record, openingEnd: segmentHeaderBytes + bytes + copiedBytes });
}

/** Frames of one segment that are written and synced together. */
class Batch {
  readonly segment: SegmentFile;
  /** The offset of the batch in its segment. */
  readonly start: number;
  /** Holds the encoded frames. A later batch reuses it once this batch is synced. */
  buffer: Uint8Array;
  #view: DataView;
  usedBytes = 0;
  /** The offset in the segment after the batch's last frame that changes entries, or 0 if there is no such frame. */
  changesEnd = 0;
  /** The last ticket that was issued while this batch was open, or 0 if there is none. */
  ticket: Ticket = 0;
  /** The last entry in the log after this batch. */
  lastIndex = 0;
  /** Whether the state file must be written with this batch, as it must after a new hard state. */
  needsStateWrite = false;

  constructor(segment: SegmentFile, start: number, buffer: Uint8Array) {
    this.segment = segment;
    this.start = start;
    this.buffer = buffer;
    this.#view = viewOf(buffer);
  }

  /** Adds a frame, and returns its header checksum. */
  add(fields: FrameFields): number {
    const bytes = frameBytes(fields.payload.length);
    // Leave space for the terminator that `finish` appends.
    if (this.usedBytes + bytes + frameHeaderBytes > this.buffer.length) {
      this.#grow(this.usedBytes + bytes + frameHeaderBytes);
    }
    const at = this.usedBytes;
    this.usedBytes += bytes;
    return writeFrame(this.#view, this.buffer, at, this.segment.id, fields);
  }

  /** Returns the bytes to write: the frames, followed by the zeros (the "terminator") that mark the end of the log. */
  finish(): Uint8Array {
    const end = this.usedBytes + frameHeaderBytes;
    this.buffer.fill(0, this.usedBytes, end);
    return this.buffer.subarray(0, end);
  }

  #grow(wanted: number): void {
    const larger = new Uint8Array(Math.max(wanted, this.buffer.length * 2));
    larger.set(this.buffer.subarray(0, this.usedBytes));
    this.buffer = larger;
    this.#view = viewOf(larger);
  }
}
