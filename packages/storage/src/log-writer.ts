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

interface Parts extends LogGround {
  readonly image: LogImage;
  readonly pool: SegmentPool;
  readonly state: StateFile;
}

/** Free space in the last segment for hard state, truncations and compactions. */
const reserveBytesMax = 65_536;
/** The largest start frame. */
const startFrameBytesMax = 1_280;
/** Bytes of a segment besides its added frames: header, start frame, seal and terminator. */
const startedBytes = segmentHeaderBytes + startFrameBytesMax + 2 * frameHeaderBytes;
const noPayload = new Uint8Array(0);
/** The state file learns how far the log is synced after this time. So it costs one sync in this time, not one for each batch. */
const noteDelayMs = 1_000;
/** The frames that change entries. The loss of another frame at the end of the log loses no data. */
const entryChanges: ReadonlySet<number> = new Set([
  frameTypes.entry,
  frameTypes.repair,
  frameTypes.truncate,
  frameTypes.reset,
]);

/**
 * Writes frames in batches, one after the other. Each batch is one write and one sync. Frames that arrive meanwhile are
 * encoded into the next batch, which is then written at once.
 */
export class LogWriter {
  readonly #parts: Parts;
  readonly #owner: LogOwner;
  #active: SegmentFile | undefined;
  #offset = segmentHeaderBytes;
  #chain: number;
  #epoch: number;
  #ticket: Ticket = 0;
  /** The batch that is being filled. */
  #open: Batch | undefined;
  readonly #full: Batch[] = [];
  #inFlight: Batch | undefined;
  /** Bytes that were accepted but are not synced yet. */
  queuedBytes = 0;
  readonly #buffers: Uint8Array[] = [];
  /** The segment of the last synced batch. */
  #durableId = 0;
  /** The segment that the state file names. Without this name, a missing newest segment would go unnoticed. */
  #savedId = 0;
  /** The end of the last synced change of entries in that segment; 0: it has none. */
  #syncedEnd = 0;
  /** The end that the state file names. Without it, zeros in place of the newest batches would look like the end of the log. */
  #savedEnd = 0;
  /** The last entry that is synced and still in the log. */
  #syncedIndex = 0;
  #cancelNote: Cancel | undefined;
  #cancelRetry: Cancel = () => {};
  #isStopped = false;
  /** Whether the disk is full, so that a batch waits and is tried again regularly. */
  isStalled = false;
  #onIdle: (() => void) | undefined;

  constructor(parts: Parts, tail: ScanTail, owner: LogOwner) {
    this.#parts = parts;
    this.#owner = owner;
    this.#chain = tail.chain;
    this.#epoch = tail.epoch;
  }

  /** Whether there is certainly enough space for frames with this total size. */
  hasRoom(bytes: number, largestBytes: number, purpose: 'entries' | 'control'): boolean {
    const { pool } = this.#parts;
    const room = this.#room();
    if (pool.next !== undefined) {
      if (bytes <= room) return true;
      const following = pool.next.sizeBytes - startedBytes;
      // The rest of the active segment may be slightly too small for one frame.
      return bytes <= Math.max(0, room - largestBytes) + following - this.#reserve(pool.next);
    }
    const reserve = purpose === 'control' || this.#active === undefined ? 0 : this.#reserve(this.#active);
    return bytes <= room - reserve;
  }

  /** Requests a next segment with enough space for frames of this total size. */
  needRoom(bytes: number): void {
    this.#parts.pool.enlarge(bytes + startedBytes + reserveBytesMax);
  }

  /** Starts the first segment of this process with these frames. Resolves when it is synced. */
  async begin(segment: SegmentFile, previous: PreviousSegment, copies: readonly FrameContent[]): Promise<void> {
    const { disk, image } = this.#parts;
    const base = copies.find(({ type }) => type === frameTypes.entry);
    const last = base === undefined ? image.last : { index: base.index - 1, term: image.term(base.index - 1) ?? 0 };
    const copiedBytes = copies.reduce((sum, { payload }) => sum + frameBytes(payload.length), 0);
    const payload = startOf(image, { ...previous, copiedBytes });
    this.#active = segment;
    this.#offset = segmentHeaderBytes;
    const batch = this.#batch();
    this.#put({ type: frameTypes.start, ...last, payload });
    for (const copy of copies) {
      const position = this.#put(copy);
      if (copy.type === frameTypes.entry || copy.type === frameTypes.repair) {
        image.index.replace(copy.index, copy.term, position);
      }
    }
    this.#open = undefined;
    await disk.write(segment.file, batch.start, batch.finish());
    await disk.sync(segment.file);
    this.#durableId = segment.id;
    this.#syncedEnd = batch.changesEnd;
    this.#syncedIndex = image.index.last;
    this.queuedBytes = 0;
    await this.saveState();
  }

  /** Writes the state file. Only one call at a time. */
  async saveState(): Promise<void> {
    const { image, state } = this.#parts;
    const { compacted, hardState } = image;
    const [activeId, syncedEnd] = [this.#durableId, this.#syncedEnd];
    await state.write({ activeId, syncedEnd, syncedLast: this.#syncedLast(), compacted, hardState });
    this.#savedId = activeId;
    this.#savedEnd = syncedEnd;
  }

  /** After `stop`: notes in the state file how far the log is synced, unless a write has not ended. */
  async noteEnd(): Promise<void> {
    if (this.#inFlight === undefined && (await this.#needsNote())) await this.saveState();
  }

  /** Adds a frame to the log, which must have enough space. `commit` writes it. */
  add(content: FrameContent): void {
    const { image } = this.#parts;
    const { type, index } = content;
    if (type === frameTypes.truncate) this.#cutBack(index - 1);
    if (type === frameTypes.reset) this.#cutBack(0);
    // Changes of earlier entries are counted, so that the recovery knows whether a corrupt part contained one.
    const isRewriting = type === frameTypes.truncate || type === frameTypes.reset || type === frameTypes.repair;
    if (isRewriting) this.#epoch = (this.#epoch + 1) & 255;
    this.#makeRoom(frameBytes(content.payload.length));
    const position = this.#put(content);
    image.apply(content, position);
    if (content.type === frameTypes.hardState) this.#batch().hasHardState = true;
  }

  /** Ends a batch that is large enough, even in the middle of a change. */
  split(): void {
    if ((this.#open?.usedBytes ?? 0) >= this.#parts.config.batchBytesMax) this.#closeBatch();
  }

  /** If the log has no space for hard state, writes it only to the state file. */
  addToState(sequence: number, bytes: Uint8Array): void {
    this.#parts.image.hardState = { sequence, bytes };
    this.#batch().hasHardState = true;
  }

  /** The next batch writes the state file, too. */
  touchState(): void {
    this.#batch().hasHardState = true;
  }

  /** Returns a ticket for all frames since the last commit. They are written when the last write has ended. */
  commit(): Ticket {
    const batch = this.#batch();
    batch.ticket = ++this.#ticket;
    batch.lastIndex = this.#parts.image.index.last;
    this.split();
    // Not at once, so that messages of this turn are sent first. Starting a write takes some time.
    if (this.#inFlight === undefined) void Promise.resolve().then(() => this.#kick());
    return this.#ticket;
  }

  /** Resolves when no write is running or waiting, or the disk turns out to be full. */
  async idle(): Promise<void> {
    if (this.#isStopped || (this.#inFlight ?? this.#full[0] ?? this.#open) === undefined) return;
    await new Promise<void>((resolve) => (this.#onIdle = resolve));
  }

  /** Stops writing. The current write may or may not succeed. */
  stop(): void {
    this.#isStopped = true;
    this.#cancelRetry();
    this.#cancelNote?.();
    this.#onIdle?.();
  }

  // After a lost end, the state file alone knows how far the log went. So that entry stays until a later one is synced.
  #syncedLast(): LogPoint {
    const { image } = this.#parts;
    const index = Math.max(this.#syncedIndex, image.compacted.index);
    const term = image.term(index) ?? 0;
    const { lostLast = { index: 0, term: 0 } } = image;
    return term > 0 && (term - lostLast.term || index - lostLast.index) > 0 ? { index, term } : lostLast;
  }

  get #isNoted(): boolean {
    return this.#savedId === this.#durableId && this.#savedEnd === this.#syncedEnd;
  }

  // A write would hide that the state file is lost. `checkFiles` reports that, and a replaced directory, too.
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

  async #note(): Promise<void> {
    const isNeeded = await this.#needsNote();
    this.#cancelNote = undefined;
    if (!isNeeded) return;
    this.touchState();
    this.#kick();
  }

  // Entries above this index are replaced, so those in unfinished batches no longer count.
  #cutBack(last: number): void {
    this.#syncedIndex = Math.min(this.#syncedIndex, last);
    for (const batch of [this.#inFlight, ...this.#full, this.#open]) {
      if (batch !== undefined) batch.lastIndex = Math.min(batch.lastIndex, last);
    }
  }

  // Space for the terminator and a seal always stays free.
  #room(): number {
    return (this.#active?.sizeBytes ?? 0) - this.#offset - 2 * frameHeaderBytes;
  }

  // Space for hard state, truncations and compactions, if there is no next segment.
  #reserve({ sizeBytes }: SegmentFile): number {
    return Math.min(reserveBytesMax, sizeBytes >> 3);
  }

  #makeRoom(bytes: number): void {
    if (bytes > this.#room()) this.endSegment();
    else if (this.#offset > this.#room()) this.#parts.pool.hurry(); // half of the active segment is used
  }

  /** Continues in the next segment, which must be ready. */
  endSegment(): void {
    const { image, pool } = this.#parts;
    const full = this.#active as SegmentFile;
    this.#put({ type: frameTypes.seal, ...image.last, payload: noPayload });
    this.#closeBatch();
    const end = this.#offset;
    const next = pool.take();
    invariant(next !== undefined, 'what was accepted has room');
    this.#active = next;
    this.#owner.onSegment(next);
    this.#offset = segmentHeaderBytes;
    const payload = startOf(image, { id: full.id, end, copiedBytes: 0 });
    this.#put({ type: frameTypes.start, ...image.last, payload });
  }

  #put({ type, index, term, payload }: FrameContent): Position {
    const batch = this.#batch();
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

  #batch(): Batch {
    const buffer = this.#open === undefined ? (this.#buffers.pop() ?? new Uint8Array(65_536)) : undefined;
    if (buffer !== undefined) this.#open = new Batch(this.#active as SegmentFile, this.#offset, buffer);
    return this.#open as Batch;
  }

  // Frames without a commit belong to the ticket of the next batch.
  #closeBatch(): void {
    const batch = this.#open as Batch;
    batch.lastIndex = this.#parts.image.index.last;
    this.#full.push(batch);
    this.#open = undefined;
  }

  #kick(): void {
    if (this.#inFlight !== undefined || this.#isStopped) return;
    const batch = this.#full.shift() ?? this.#open;
    if (batch === undefined) {
      this.#onIdle?.();
      return;
    }
    if (batch === this.#open) this.#open = undefined;
    this.#inFlight = batch;
    void this.#flush(batch);
  }

  async #flush(batch: Batch): Promise<void> {
    const hasNews = batch.hasHardState || this.#savedId !== this.#durableId;
    const problems: unknown[] = [];
    // Waits for both writes before another attempt, because they must not overlap. The batch's error is reported first.
    const writing = this.#write(batch).catch((cause: unknown) => problems.unshift(cause));
    if (hasNews) await this.saveState().catch((cause: unknown) => problems.push(cause));
    await writing;
    if (this.#isStopped) return;
    // If one of them has lost data, waiting for free space does not help.
    const lost = problems.find((cause) => !isFullError(cause));
    if (problems.length === 0) this.#finish(batch);
    else if (lost === undefined) this.#retry(batch);
    else this.#owner.fail(lost);
  }

  async #write(batch: Batch): Promise<void> {
    const { disk } = this.#parts;
    const { file } = batch.segment;
    if (batch.usedBytes === 0) return;
    if (disk.writeDurably !== undefined) return disk.writeDurably(file, batch.start, batch.finish());
    await disk.write(file, batch.start, batch.finish());
    if (!this.#isStopped) await disk.sync(file);
  }

  // A copy-on-write file system can be full even for allocated bytes. No acknowledged data is lost, because only this
  // batch was being written. The same bytes are written again at the same place, which completes the first attempt.
  #retry(batch: Batch): void {
    const { clock, config } = this.#parts;
    this.#cancelRetry = clock.wakeAt(clock.now() + config.fullRetryMs, () => void this.#flush(batch));
    this.#setStalled(true);
    this.#onIdle?.();
  }

  #setStalled(isStalled: boolean): void {
    if (isStalled === this.isStalled) return;
    this.isStalled = isStalled;
    this.#owner.onFull();
  }

  #finish(batch: Batch): void {
    this.#inFlight = undefined;
    if (batch.changesEnd > 0 || batch.segment.id !== this.#durableId) this.#syncedEnd = batch.changesEnd;
    if (batch.changesEnd > 0) this.#syncedIndex = batch.lastIndex;
    this.#durableId = batch.segment.id;
    this.#noteLater();
    this.queuedBytes -= batch.usedBytes;
    const { ticket, lastIndex, buffer } = batch;
    // The next write starts before listeners are called.
    this.#kick();
    if (ticket > 0) this.#owner.onDurable(ticket, lastIndex);
    this.#setStalled(false);
    if (this.#buffers.length < 2) this.#buffers.push(buffer);
  }
}

/** The size of a segment with space for twice these frames. */
export function openingBytesOf(copies: readonly FrameContent[]): number {
  const bytes = copies.reduce((sum, { payload }) => sum + frameBytes(payload.length), 0);
  return 2 * (segmentHeaderBytes + startFrameBytesMax + bytes);
}

function startOf(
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
  /** Its offset in the segment. */
  readonly start: number;
  /** The buffer, for the next batch after this one. */
  buffer: Uint8Array;
  #view: DataView;
  usedBytes = 0;
  /** The offset in the segment after its last change of entries; 0: it has none. */
  changesEnd = 0;
  /** The newest change in it. */
  ticket: Ticket = 0;
  /** The last entry in the log after this batch. */
  lastIndex = 0;
  /** Whether the state file must be written, too. */
  hasHardState = false;

  constructor(segment: SegmentFile, start: number, buffer: Uint8Array) {
    this.segment = segment;
    this.start = start;
    this.buffer = buffer;
    this.#view = viewOf(buffer);
  }

  /** Adds a frame, and returns its checksum. */
  add(fields: FrameFields): number {
    const bytes = frameBytes(fields.payload.length);
    // A terminator follows the last frame.
    if (this.usedBytes + bytes + frameHeaderBytes > this.buffer.length) {
      this.#grow(this.usedBytes + bytes + frameHeaderBytes);
    }
    const at = this.usedBytes;
    this.usedBytes += bytes;
    return writeFrame(this.#view, this.buffer, at, this.segment.id, fields);
  }

  /** Returns the frames and the terminator, which is zeros. */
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
