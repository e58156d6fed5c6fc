import { crc32 } from 'node:zlib';
import { invariant, unlessMissing, type Logger } from '@grp/core';
import { dfsError } from '../../errors.ts';
import { BlobIndex, type Location } from './blob-index.ts';
import { frameBytes, type StoreConfig } from './config.ts';
import { isFull, isTransient, storeError } from './errors.ts';
import type { StoreFile, StoreFolder } from './files.ts';
import { blockBytes, type FrameBuffer } from './frame-buffers.ts';
import { FreeSpace } from './free-space.ts';
import {
  align,
  emptyHeader,
  encodeHeader,
  encodeTrailer,
  formatDoubt,
  formatSegmentName,
  recordBytes,
  recordKinds,
  SealTable,
  type RecordHeader,
  type RecordLayout,
  type SegmentName,
} from './record.ts';

/**
 * The two logs of a store. `small` has small content, removals, and the records of large files. `bulk` has larger
 * content.
 */
export interface Lanes {
  readonly small: Lane;
  readonly bulk: Lane;
}

/** The state of one store. */
export class StoreState {
  readonly folder: StoreFolder;
  readonly config: StoreConfig;
  readonly logger: Logger;
  readonly index = new BlobIndex();
  readonly segments: Segments;
  readonly space: FreeSpace;
  /** Replaced when the store is wiped. */
  lanes: Lanes | undefined;
  /** Counts wipes. A write that started before a wipe must not finish after it. */
  generation = 0;
  /** The last sequence of a record. */
  sequence = 0;
  /** The last number of a segment or a large file. */
  number = 0;
  failure: Error | undefined;
  onFailed: (error: Error) => void = () => {};
  /** Called when nothing more is appended to a segment. */
  onSealed: () => void = () => {};
  /** The last change of each blob that has one in progress. */
  readonly #changes = new Map<string, Promise<unknown>>();

  constructor(folder: StoreFolder, config: StoreConfig, logger: Logger) {
    this.folder = folder;
    this.config = config;
    this.logger = logger;
    this.segments = new Segments(folder);
    this.space = new FreeSpace(folder, config.reserveBytes);
  }

  /** @deprecated Use `space.diskFreeBytes`. */
  get diskFreeBytes(): number {
    return this.space.diskFreeBytes;
  }

  /** @throws GrpError DFS_STORE_FAILED, DFS_STORE_CLOSED */
  openLanes(): Lanes {
    if (this.failure !== undefined) throw this.failure;
    if (this.lanes === undefined) throw storeError('DFS_STORE_CLOSED', { context: { folder: this.folder.path } });
    return this.lanes;
  }

  /** The error for the caller. Unless the disk is full or a resource is missing, the store stops. */
  told(cause: unknown): Error {
    if (this.failure !== undefined) return this.failure;
    if (isFull(cause)) return dfsError('DFS_DISK_FULL', { context: { folder: this.folder.path }, cause });
    return isTransient(cause) ? dfsError('DFS_BUSY', { cause }) : this.fail(cause);
  }

  /**
   * The disk has failed, so nothing is written or acknowledged any more. After a failed fsync, the page cache can hold
   * bytes that count as written but are not on disk, and the next start would trust them. So a marker file names the
   * unsealed segments, which the next start writes again.
   */
  fail(cause: unknown): Error {
    if (this.failure !== undefined) return this.failure;
    const { message } = cause as { readonly message?: string };
    const context = { folder: this.folder.path, problem: message ?? String(cause) };
    const error = storeError('DFS_STORE_FAILED', { context, cause });
    this.failure = error;
    const doubtful = this.segments.all().filter(({ isSealed }) => !isSealed);
    const marker = formatDoubt(doubtful.map(({ name }) => name.number));
    this.folder.open(marker, 'new').then(
      (file) => file.release(),
      () => {},
    );
    this.lanes?.small.fail(error);
    this.lanes?.bulk.fail(error);
    this.logger.log('error', 'dfs.store-failed', context);
    this.onFailed(error);
    return error;
  }

  /**
   * Runs the changes of one blob one after the other.
   *
   * Invariant: the index has all earlier records of a blob when the next one gets its sequence. This matters because a
   * start takes the record with the highest sequence. Example: write 7 waits for its fsync, and the index still has
   * write 3. A removal of write 3 would now get the sequence 8, and so remove write 7 as well.
   */
  async inTurn<Result>(blob: string, change: () => Promise<Result>): Promise<Result> {
    const changing = this.#changes.get(blob)?.then(change, change) ?? change();
    this.#changes.set(blob, changing);
    try {
      return await changing;
    } finally {
      if (this.#changes.get(blob) === changing) this.#changes.delete(blob);
    }
  }

  /**
   * Appends a removal record for a blob. It names the segment with the blob's record, and is needed as long as that
   * segment exists. While blobs are written, call it `inTurn`.
   * @throws the error of the system
   */
  async appendRemoval({ blob, epoch }: Pick<RecordHeader, 'blob' | 'epoch'>, of: number): Promise<void> {
    const removal = { kind: recordKinds.removed, sequence: ++this.sequence, blob, epoch, of };
    const location = await this.openLanes().small.append({ ...emptyHeader, ...removal }, []);
    this.segments.account(location.segment, { total: location.recordBytes, removal: location.recordBytes });
  }
}

/** The most open files. If there are more, the one that was not used for longest is closed. */
const openMax = 256;

/** The state of one segment. */
export interface Segment {
  readonly name: SegmentName;
  isSealed: boolean;
  /** Its file was deleted or replaced while it was open, so its records must be copied. */
  isLost?: boolean;
  /** The size of all records. */
  totalBytes: number;
  /** The size of the records of existing blobs. */
  liveBytes: number;
  /** The size of removal records for blobs of other segments. */
  removalBytes: number;
}

/** The segments of a store, and their files while they are open. */
class Segments {
  readonly #folder: StoreFolder;
  readonly #known = new Map<number, Segment>();
  readonly #open = new Map<number, Promise<StoreFile>>();

  constructor(folder: StoreFolder) {
    this.#folder = folder;
  }

  get(number: number): Segment | undefined {
    return this.#known.get(number);
  }

  all(): readonly Segment[] {
    return [...this.#known.values()];
  }

  add(name: SegmentName, file?: StoreFile): Segment {
    const segment = { name, isSealed: false, totalBytes: 0, liveBytes: 0, removalBytes: 0 };
    this.#known.set(name.number, segment);
    if (file !== undefined) this.#open.set(name.number, Promise.resolve(file));
    return segment;
  }

  /** Changes the sizes of a segment, if it still exists. */
  account(number: number, { total = 0, live = 0, removal = 0 }): void {
    const segment = this.#known.get(number);
    if (segment === undefined) return;
    segment.totalBytes += total;
    segment.liveBytes += live;
    segment.removalBytes += removal;
    invariant(segment.liveBytes >= 0, 'a record becomes garbage once');
  }

  /** Reads from a segment, which stays readable until then, even if it is removed. @throws what the system says */
  async use<Result>(number: number, action: (file: StoreFile) => Promise<Result>): Promise<Result> {
    const file = await this.retain(number);
    try {
      return await action(file);
    } finally {
      file.release();
    }
  }

  /** The file of a segment, which stays open until it is released. */
  retain(number: number): Promise<StoreFile> {
    // Retained in the same turn as the lookup, so that nothing can close the file in between.
    return this.#file(number).then((file) => {
      file.retain();
      return file;
    });
  }

  /** Marks the segments whose open file was deleted or replaced, and returns the newly found ones. */
  async findLost(): Promise<readonly Segment[]> {
    const found: Segment[] = [];
    for (const [number, opening] of new Map(this.#open)) {
      const [segment, file] = [this.#known.get(number), await opening.catch(() => undefined)];
      if (segment === undefined || segment.isLost === true || file === undefined || !this.#open.has(number)) continue;
      const isLost = await this.use(number, async (used) => used.isLost?.());
      if (isLost !== true || !this.#known.has(number)) continue;
      segment.isLost = true;
      found.push(segment);
    }
    return found;
  }

  /** Closes the file of a lost segment, so that readers open whatever has its name now. */
  giveUp(segment: Segment): void {
    if (segment.isLost === true) this.#close(segment.name.number);
    segment.isLost = false;
  }

  /** Deletes the file and forgets the segment. */
  async remove(number: number): Promise<void> {
    const segment = this.#known.get(number);
    if (segment === undefined) return;
    this.#known.delete(number);
    this.#close(number);
    await this.#folder.remove(formatSegmentName(segment.name)).catch(unlessMissing);
  }

  closeAll(): void {
    for (const number of this.#open.keys()) this.#close(number);
  }

  #file(number: number): Promise<StoreFile> {
    let opening = this.#open.get(number);
    if (opening === undefined) {
      const segment = this.#known.get(number);
      if (segment === undefined) return Promise.reject(Object.assign(new Error('segment gone'), { code: 'ENOENT' }));
      opening = this.#folder.open(formatSegmentName(segment.name), 'existing');
      opening.catch(() => this.#open.delete(number));
    } else this.#open.delete(number);
    this.#open.set(number, opening); // the last of the map is the one used last
    for (const old of this.#open.size > openMax ? this.#open.keys() : []) {
      if (this.#open.size <= openMax) break;
      const { isSealed = true, isLost = false } = this.#known.get(old) ?? {};
      if (isSealed && !isLost) this.#close(old);
    }
    return opening;
  }

  #close(number: number): void {
    const opening = this.#open.get(number);
    this.#open.delete(number);
    void opening?.then((file) => file.release()).catch(() => {});
  }
}

/** Until a segment is sealed, 64 bytes of memory are needed for each of its records. */
const recordsMax = 32_768;
/** How full a segment is when the next one is created. */
const prepareNextAt = 0.75;

/** One log of records. It has a current segment, and prepares the next one when that is nearly full. */
export class Lane {
  readonly #state: StoreState;
  readonly #layout: RecordLayout;
  #current: SegmentWriter | undefined;
  #next: Promise<SegmentWriter> | undefined;
  #ready: SegmentWriter | undefined;
  readonly #sealing = new Set<Promise<void>>();

  constructor(state: StoreState, layout: RecordLayout) {
    this.#state = state;
    this.#layout = layout;
  }

  /** Creates the first segment. */
  async open(): Promise<void> {
    this.#current = await this.#create();
  }

  /**
   * Resolves when the record is on disk. `buffers`: the buffers of the payload, with one frame in each.
   * @throws the error of the system
   */
  async append(
    header: RecordHeader,
    payload: readonly Uint8Array[],
    buffers?: readonly FrameBuffer[],
  ): Promise<Location> {
    const size = recordBytes(this.#layout, header.table.length, header.payloadBytes);
    const writer = this.#writerFor(size);
    const { offset, durable } = writer.append(header, payload, buffers);
    const { kind, blob, sequence, epoch, bytes, of } = header;
    const entry = { kind, blob, sequence, epoch, offset, bytes, of, recordBytes: size };
    await durable;
    if (this.#state.failure !== undefined) throw this.#state.failure;
    writer.entries.add(entry);
    return { segment: writer.number, offset, recordBytes: size };
  }

  /** Resolves when all records are on disk and the current segment is sealed. */
  async close(): Promise<void> {
    const next = await this.#next?.catch(() => undefined);
    if (this.#current !== undefined) await this.#seal(this.#current);
    if (next !== undefined && next !== this.#current) await this.#seal(next);
    await Promise.all(this.#sealing);
  }

  isCurrent(segment: number): boolean {
    return this.#current?.number === segment;
  }

  /** Continues in a new segment if its own are lost, and seals these. @throws the error of the system */
  async leaveLost(): Promise<void> {
    await this.leave(({ isLost }) => isLost === true);
  }

  /** Seals those of its segments that match, and continues in a new one. @throws the error of the system */
  async leave(matches: (segment: Segment) => boolean): Promise<void> {
    const isLeft = (writer: SegmentWriter | undefined): boolean => {
      const segment = writer && this.#state.segments.get(writer.number);
      return segment !== undefined && matches(segment);
    };
    // The prepared segment may be lost, too.
    while (isLeft(this.#current) || isLeft(this.#ready)) {
      this.#prepareNext();
      const next = await this.#next;
      if (next !== undefined && next === this.#ready) this.#continueIn(next);
    }
    await Promise.all(this.#sealing);
  }

  /** Rejects all waiting records. */
  fail(error: unknown): void {
    this.#current?.fail(error);
  }

  #writerFor(bytes: number): SegmentWriter {
    const { smallSegmentBytes, bulkSegmentBytes } = this.#state.config;
    const segmentBytes = this.#layout === 'packed' ? smallSegmentBytes : bulkSegmentBytes;
    const writer = this.#current as SegmentWriter;
    const fullness = Math.max((writer.tail + bytes) / segmentBytes, writer.entries.count / recordsMax);
    if (fullness > prepareNextAt) this.#prepareNext();
    // If the next segment is not ready, this one grows beyond its size, so that no writer has to wait.
    if (fullness > 1 && this.#ready !== undefined) this.#continueIn(this.#ready);
    return this.#current as SegmentWriter;
  }

  #continueIn(next: SegmentWriter): void {
    const sealing = this.#seal(this.#current as SegmentWriter);
    this.#current = next;
    this.#ready = undefined;
    this.#next = undefined;
    this.#sealing.add(sealing);
    void sealing.finally(() => this.#sealing.delete(sealing));
  }

  #prepareNext(): void {
    if (this.#next !== undefined) return;
    const next = this.#create();
    this.#next = next;
    next.then(
      (writer) => (this.#ready = writer),
      () => (this.#next = undefined), // the disk is full, so the current segment grows
    );
  }

  async #create(): Promise<SegmentWriter> {
    const { folder, segments } = this.#state;
    const name = { number: ++this.#state.number, salt: folder.randomU32() };
    const file = await folder.open(formatSegmentName(name), this.#layout === 'blocks' ? 'direct-synced' : 'synced');
    await folder.sync();
    const writer = new SegmentWriter(this.#state, this.#layout, name, file);
    await writer.prepare();
    segments.add(name, file);
    return writer;
  }

  async #seal(writer: SegmentWriter): Promise<void> {
    try {
      await writer.seal(++this.#state.sequence);
    } catch (cause) {
      // If the disk is full, the file gets no seal. A compaction or the next start then reads all of it.
      if (!isFull(cause)) return void this.#state.fail(cause);
    }

    const segment = this.#state.segments.get(writer.number);
    if (segment === undefined) return;
    segment.isSealed = true;
    segment.totalBytes = writer.tail;
    this.#state.onSealed();
  }
}

const zeros = new Uint8Array(262_144);

interface Item {
  readonly parts: readonly Uint8Array[];
  readonly bytes: number;
  readonly offset: number;
  /** The parts start and end at block boundaries, in memory and in the file. */
  readonly isAligned: boolean;
  readonly done: (error?: unknown) => void;
}

/**
 * Appends records to one file. Records that arrive in one turn of the event loop, or during the previous sync, are
 * written and synced together (group commit: DeWitt et al. 1984 §2.3).
 */
class SegmentWriter {
  readonly number: number;
  readonly entries = new SealTable();
  readonly #state: StoreState;
  readonly #layout: RecordLayout;
  /** Starts the CRC of each header. */
  readonly #salt: number;
  readonly #file: StoreFile;
  /** The offset of the next record. */
  tail = 0;
  #zeroedTo = 0;
  /** Zeros that are being written, from this offset on. Records must not be written there before this has ended. */
  #zeroing: { readonly from: number; readonly done: Promise<void> } | undefined;
  #pending: Item[] = [];
  #written: Item[] = [];
  #isScheduled = false;
  #isWriting = false;
  #isSyncing = false;
  #isZeroing = false;
  #whenIdle: (() => void)[] = [];

  constructor(state: StoreState, layout: RecordLayout, { number, salt }: SegmentName, file: StoreFile) {
    this.#state = state;
    this.#layout = layout;
    this.number = number;
    this.#salt = salt;
    this.#file = file;
  }

  /** Only segments for small records are filled with zeros in advance. */
  get #aheadBytes(): number {
    return this.#layout === 'packed' ? this.#state.config.aheadBytes : 0;
  }

  /** Writes the first zeros in advance. */
  async prepare(): Promise<void> {
    if (this.#aheadBytes > 0) await this.#zero(this.#aheadBytes);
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
      this.#pending.push({ parts, bytes, offset, isAligned, done });
    });
    this.#schedule();
    return { offset, durable };
  }

  /** Writes the seal as the last record, after all others are on disk. */
  async seal(sequence: number): Promise<void> {
    await this.idle();
    this.#file.closeDirect();
    const index = this.entries.bytes;
    const seal = { kind: recordKinds.seal, sequence, payloadBytes: index.length, table: [crc32(index)] };
    const header = encodeHeader({ ...emptyHeader, ...seal }, 'packed', this.#salt);
    const offset = this.tail;
    const exact = header.length + index.length;
    const end = align(exact, 8);
    const trailer = encodeTrailer(offset);
    await this.#file.write([header, index, zeros.subarray(0, end - exact), trailer], offset);
    await this.#file.truncate(offset + end + trailer.length);
    await this.#file.sync();
  }

  /** Resolves when nothing waits to be written or synced. */
  async idle(): Promise<void> {
    while (this.#pending.length + this.#written.length > 0 || this.#isWriting || this.#isSyncing || this.#isZeroing) {
      await new Promise<void>((resolve) => this.#whenIdle.push(resolve));
    }
  }

  /** Rejects all waiting records. Nothing more is written. */
  fail(error: unknown): void {
    const items = [...this.#pending, ...this.#written];
    this.#pending = [];
    this.#written = [];
    for (const { done } of items) done(error);
    this.#settle();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#isWriting) return;
    this.#isScheduled = true;
    this.#state.folder.defer(() => {
      this.#isScheduled = false;
      void this.#write();
    });
  }

  async #write(): Promise<void> {
    if (this.#isWriting || this.#pending.length === 0) return;
    const batch = this.#takeBatch();
    const first = batch[0] as Item;
    const bytes = batch.reduce((sum, item) => sum + item.bytes, 0);
    const last = batch.at(-1) as Item;
    invariant(first.offset + bytes === last.offset + last.bytes, 'records follow each other without a gap');
    const parts = batch.flatMap((item) => item.parts);
    this.#isWriting = true;
    try {
      while (this.#zeroing !== undefined && first.offset + bytes > this.#zeroing.from) await this.#zeroing.done;
      if (batch.every(({ isAligned }) => isAligned) && (await this.#file.writeDirect(parts, first.offset))) {
        for (const { done } of batch) done();
      } else if (this.#file.writeDurably !== undefined) {
        await this.#file.writeDurably(parts, first.offset);
        for (const { done } of batch) done();
      } else {
        await this.#file.write(parts, first.offset);
        this.#written.push(...batch);
      }
    } catch (cause) {
      // The records after it fail as well, because a gap would look like the end of the segment.
      const lost = [...batch, ...this.#pending];
      this.#pending = [];
      this.tail = first.offset;
      for (const { done } of lost) done(cause);
    }
    this.#isWriting = false;
    if (this.#pending.length > 0) this.#schedule();
    void this.#sync();
    this.#writeAhead();
    this.#settle();
  }

  #takeBatch(): Item[] {
    let bytes = 0;
    let count = 0;
    for (const item of this.#pending) {
      if (count > 0 && bytes + item.bytes > this.#state.config.batchBytesMax) break;
      bytes += item.bytes;
      count++;
    }
    return this.#pending.splice(0, count);
  }

  async #sync(): Promise<void> {
    if (this.#isSyncing) return;
    this.#isSyncing = true;
    while (this.#written.length > 0) {
      const batch = this.#written;
      this.#written = [];
      try {
        await this.#file.sync();
      } catch (cause) {
        for (const { done } of batch) done(cause);
        this.#state.fail(cause);
        break;
      }
      for (const { done } of batch) done();
    }
    this.#isSyncing = false;
    this.#settle();
  }

  /** Writes zeros after the last record, because a sync is faster if the file does not grow. */
  #writeAhead(): void {
    const aheadBytes = this.#aheadBytes;
    if (aheadBytes === 0 || this.#isZeroing || this.tail + aheadBytes / 2 < this.#zeroedTo) return;
    this.#isZeroing = true;
    void this.#zero(this.tail + aheadBytes).finally(() => {
      this.#isZeroing = false;
      this.#settle();
    });
  }

  async #zero(to: number): Promise<void> {
    try {
      let at = Math.max(this.#zeroedTo, this.tail);
      while (at < to) {
        // Records may have been written meanwhile. They must not be overwritten with zeros.
        at = Math.max(at, this.tail);
        const count = Math.min(zeros.length, to - at);
        if (count <= 0) break;
        const done = this.#file.write([zeros.subarray(0, count)], at);
        this.#zeroing = { from: at, done: done.catch(() => {}) };
        await done;
        at += count;
      }
      this.#zeroedTo = Math.max(this.#zeroedTo, at);
    } catch {
      // The disk is full. The next record reports it.
    }
    this.#zeroing = undefined;
    // Uses the queue of the records' syncs. Of two concurrent fsyncs, only one would report a failure, and the other
    // would seem to have succeeded.
    await new Promise<unknown>((done) => {
      this.#written.push({ parts: [], bytes: 0, offset: 0, isAligned: false, done });
      void this.#sync();
    });
  }

  #settle(): void {
    const waiting = this.#whenIdle;
    this.#whenIdle = [];
    for (const resolve of waiting) resolve();
  }
}

/** A record with the padding of its layout. */
function padded(header: Buffer, payload: readonly Uint8Array[], layout: RecordLayout, bytes: number): Uint8Array[] {
  const gap = layout === 'packed' ? 0 : align(header.length, blockBytes) - header.length;
  const rest = bytes - gap - header.length - payload.reduce((sum, part) => sum + part.length, 0);
  const parts = [header, zeros.subarray(0, gap), ...payload, zeros.subarray(0, rest)];
  return parts.filter(({ length }) => length > 0);
}

/** A record whose content is in buffers, one frame in each. The padding is written into the buffers. */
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
