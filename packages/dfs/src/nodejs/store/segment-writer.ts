// Appends records to one segment file, for a lane (lane.ts). Records that arrive in the same turn of the event loop, or
// during the previous write, are written and synced together (group commit: DeWitt et al. 1984 §2.3).
//
// A record gets its offset immediately, and waits in `#unwritten`. Where the file supports it, one write with O_DSYNC
// makes a batch durable. Otherwise, the batch is written normally, and waits in `#unsynced` for an fsync. The next
// batch can be written during that fsync.
//
// In the packed layout, the writer also fills the file with zeros ahead of the records, because a sync is faster if it
// does not have to store a new file size.
import { crc32 } from 'node:zlib';
import { invariant } from '@grp/core';
import { frameBytes, type StoreConfig } from './config.ts';
import type { StoreFile, StoreFolder } from './files.ts';
import { blockBytes, type FrameBuffer } from './frame-buffers.ts';
import {
  align,
  emptyHeader,
  encodeHeader,
  encodeTrailer,
  recordBytes,
  recordKinds,
  SealTable,
  type RecordHeader,
  type RecordLayout,
  type SegmentName,
} from './record.ts';

const zeros = new Uint8Array(262_144);

/** What a writer needs from its store. */
export interface WriterHost {
  readonly folder: StoreFolder;
  readonly config: StoreConfig;
  /** Stops the store because its disk has failed. */
  fail(cause: unknown): void;
}

/** An encoded record that is waiting to be written or synced. */
interface QueuedRecord {
  readonly parts: readonly Uint8Array[];
  readonly bytes: number;
  readonly offset: number;
  /** Whether the parts start and end at block boundaries, in memory and in the file, as direct I/O requires. */
  readonly isAligned: boolean;
  /** Called without an argument once the record is on disk, or else with the error. */
  readonly done: (error?: unknown) => void;
}

export class SegmentWriter {
  readonly number: number;
  /** The records that are on disk, for the seal. The lane adds them. */
  readonly entries = new SealTable();
  readonly #store: WriterHost;
  readonly #layout: RecordLayout;
  /** Seeds the CRC of each header. See `encodeHeader`. */
  readonly #salt: number;
  readonly #file: StoreFile;
  /** The offset of the next record. */
  tail = 0;
  /** The offset up to which the file has been filled with zeros. */
  #zeroedTo = 0;
  /**
   * The write of zeros that is in flight. A batch that reaches past `from` must wait for it, or the zeros could
   * overwrite the records.
   */
  #zeroWrite: { readonly from: number; readonly done: Promise<void> } | undefined;
  #unwritten: QueuedRecord[] = [];
  #unsynced: QueuedRecord[] = [];
  /** One batch is written at a time. `scheduled` means that it starts at the end of this turn of the event loop. */
  #writePhase: 'idle' | 'scheduled' | 'writing' = 'idle';
  #isSyncing = false;
  /** Whether zeros are being written or synced in the background. */
  #isZeroing = false;
  #whenIdle: (() => void)[] = [];

  constructor(store: WriterHost, layout: RecordLayout, { number, salt }: SegmentName, file: StoreFile) {
    this.#store = store;
    this.#layout = layout;
    this.number = number;
    this.#salt = salt;
    this.#file = file;
  }

  /** How far ahead of the records the file is filled with zeros. */
  get #aheadBytes(): number {
    return this.#layout === 'packed' ? this.#store.config.aheadBytes : 0;
  }

  /** Writes the first zeros, before the segment takes records. */
  async prepare(): Promise<void> {
    if (this.#aheadBytes > 0) await this.#writeZeros(this.#aheadBytes);
  }

  /** Adds a record. Returns its offset, and a promise that resolves when it is on disk. */
  append(
    record: RecordHeader,
    payload: readonly Uint8Array[],
    buffers?: readonly FrameBuffer[],
  ): { readonly offset: number; readonly durable: Promise<void> } {
    const layout = this.#layout;
    const header = encodeHeader(record, layout, this.#salt);
    const bytes = recordBytes(layout, record.table.length, record.payloadBytes);
    const isAligned = layout === 'blocks' && buffers !== undefined;
    const parts = isAligned ? inBlocks(header, buffers, record.payloadBytes) : padded(header, payload, layout, bytes);
    const offset = this.tail;
    this.tail += bytes;
    const durable = new Promise<void>((resolve, reject) => {
      const done = (error?: unknown): void => (error === undefined ? resolve() : reject(error));
      this.#unwritten.push({ parts, bytes, offset, isAligned, done });
    });
    this.#schedule();
    return { offset, durable };
  }

  /** Waits until all records are on disk, and then appends the seal and the trailer that points to it. */
  async seal(sequence: number): Promise<void> {
    await this.#untilIdle();
    this.#file.closeDirect();
    const entries = this.entries.bytes;
    const seal = { kind: recordKinds.seal, sequence, payloadBytes: entries.length, table: [crc32(entries)] };
    const header = encodeHeader({ ...emptyHeader, ...seal }, 'packed', this.#salt);
    const offset = this.tail;
    const unpaddedBytes = header.length + entries.length;
    const paddedBytes = align(unpaddedBytes, 8);
    const trailer = encodeTrailer(offset);
    await this.#file.write([header, entries, zeros.subarray(0, paddedBytes - unpaddedBytes), trailer], offset);
    // Cut off the unused zeros, because recovery looks for the trailer at the very end of the file.
    await this.#file.truncate(offset + paddedBytes + trailer.length);
    await this.#file.sync();
  }

  async #untilIdle(): Promise<void> {
    while (this.#isBusy) await new Promise<void>((resolve) => this.#whenIdle.push(resolve));
  }

  get #isBusy(): boolean {
    const hasRecords = this.#unwritten.length + this.#unsynced.length > 0;
    return hasRecords || this.#writePhase === 'writing' || this.#isSyncing || this.#isZeroing;
  }

  /** Rejects the records that are waiting for a write or an fsync. */
  fail(error: unknown): void {
    const items = [...this.#unwritten, ...this.#unsynced];
    this.#unwritten = [];
    this.#unsynced = [];
    for (const { done } of items) done(error);
    this.#wakeIdleWaiters();
  }

  #schedule(): void {
    if (this.#writePhase !== 'idle') return;
    this.#writePhase = 'scheduled';
    this.#store.folder.defer(() => {
      this.#writePhase = 'idle';
      if (this.#unwritten.length > 0) void this.#write();
    });
  }

  /** Writes one batch in the fastest way that the file allows, and then starts the work that follows from it. */
  async #write(): Promise<void> {
    const batch = this.#takeBatch();
    const first = batch[0] as QueuedRecord;
    const bytes = batch.reduce((sum, item) => sum + item.bytes, 0);
    const last = batch.at(-1) as QueuedRecord;
    invariant(first.offset + bytes === last.offset + last.bytes, 'records follow each other without a gap');
    const parts = batch.flatMap((item) => item.parts);

    this.#writePhase = 'writing';
    try {
      while (this.#zeroWrite !== undefined && first.offset + bytes > this.#zeroWrite.from) await this.#zeroWrite.done;
      // In the first two branches, the records are durable when the call returns. The third needs a separate fsync.
      if (batch.every(({ isAligned }) => isAligned) && (await this.#file.writeDirect(parts, first.offset))) {
        for (const { done } of batch) done();
      } else if (this.#file.writeDurably !== undefined) {
        await this.#file.writeDurably(parts, first.offset);
        for (const { done } of batch) done();
      } else {
        await this.#file.write(parts, first.offset);
        this.#unsynced.push(...batch);
      }
    } catch (cause) {
      // The later records fail as well. Their offsets lie after the failed batch, so writing them would leave a gap.
      const failed = [...batch, ...this.#unwritten];
      this.#unwritten = [];
      this.tail = first.offset;
      for (const { done } of failed) done(cause);
    }

    this.#writePhase = 'idle';
    if (this.#unwritten.length > 0) this.#schedule();
    void this.#sync();
    this.#zeroAhead();
    this.#wakeIdleWaiters();
  }

  /** Takes as many unwritten records as fit into `batchBytesMax`, but at least one. */
  #takeBatch(): QueuedRecord[] {
    let bytes = 0;
    let count = 0;
    for (const item of this.#unwritten) {
      if (count > 0 && bytes + item.bytes > this.#store.config.batchBytesMax) break;
      bytes += item.bytes;
      count++;
    }
    return this.#unwritten.splice(0, count);
  }

  /** Syncs the file until `#unsynced` is empty, one fsync at a time. A failed fsync stops the whole store. */
  async #sync(): Promise<void> {
    if (this.#isSyncing) return;
    this.#isSyncing = true;
    while (this.#unsynced.length > 0) {
      const batch = this.#unsynced;
      this.#unsynced = [];
      try {
        await this.#file.sync();
      } catch (cause) {
        for (const { done } of batch) done(cause);
        this.#store.fail(cause);
        break;
      }
      for (const { done } of batch) done();
    }
    this.#isSyncing = false;
    this.#wakeIdleWaiters();
  }

  /** Writes more zeros in the background when the zeros after the last record are down to half of `#aheadBytes`. */
  #zeroAhead(): void {
    const aheadBytes = this.#aheadBytes;
    if (aheadBytes === 0 || this.#isZeroing || this.tail + aheadBytes / 2 < this.#zeroedTo) return;
    this.#isZeroing = true;
    void this.#writeZeros(this.tail + aheadBytes).finally(() => {
      this.#isZeroing = false;
      this.#wakeIdleWaiters();
    });
  }

  /** Fills the file with zeros up to the offset `to`, and syncs them. Never rejects. */
  async #writeZeros(to: number): Promise<void> {
    try {
      let at = Math.max(this.#zeroedTo, this.tail);
      while (at < to) {
        // Skip the space that records have taken in the meantime, so that they are not overwritten.
        at = Math.max(at, this.tail);
        const count = Math.min(zeros.length, to - at);
        if (count <= 0) break;
        const done = this.#file.write([zeros.subarray(0, count)], at);
        this.#zeroWrite = { from: at, done: done.catch(() => {}) };
        await done;
        at += count;
      }
      this.#zeroedTo = Math.max(this.#zeroedTo, at);
    } catch {
      // The zeros are only an optimization. If the disk is full, the write of a record will report that.
    }
    this.#zeroWrite = undefined;
    // Sync the zeros by queueing an empty item, instead of calling fsync here. Of two concurrent fsyncs, only one would
    // report a failure, and the other would seem to have succeeded.
    await new Promise<unknown>((done) => {
      this.#unsynced.push({ parts: [], bytes: 0, offset: 0, isAligned: false, done });
      void this.#sync();
    });
  }

  #wakeIdleWaiters(): void {
    const waiting = this.#whenIdle;
    this.#whenIdle = [];
    for (const resolve of waiting) resolve();
  }
}

/**
 * Returns the parts of a record to write, with the padding that its layout needs. `bytes` is the record's total size.
 */
function padded(header: Buffer, payload: readonly Uint8Array[], layout: RecordLayout, bytes: number): Uint8Array[] {
  const gap = layout === 'packed' ? 0 : align(header.length, blockBytes) - header.length;
  const rest = bytes - gap - header.length - payload.reduce((sum, part) => sum + part.length, 0);
  const parts = [header, zeros.subarray(0, gap), ...payload, zeros.subarray(0, rest)];
  return parts.filter(({ length }) => length > 0);
}

/**
 * Like `padded`, for direct I/O. To avoid copying the content, it writes the header into the spare block at the start
 * of the first buffer, and the padding after the content of the last buffer.
 */
function inBlocks(header: Buffer, buffers: readonly FrameBuffer[], payloadBytes: number): readonly Uint8Array[] {
  return buffers.map(({ head, content, all }, index) => {
    const bytes = Math.min(frameBytes, payloadBytes - index * frameBytes);
    const end = align(bytes, blockBytes);
    content.fill(0, bytes, end);
    if (index > 0) return content.subarray(0, end);
    header.copy(head);
    head.fill(0, header.length);
    return all.subarray(0, blockBytes + end);
  });
}
