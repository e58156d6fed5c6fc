// The write path of the blob store, and the state that the store's parts share.
//
// The store is log-structured. To store or remove a blob (the content of one file version), it appends a record to a
// file called a "segment". When a segment is full, it is "sealed": it gets a final record that lists all the others,
// and nothing more is appended. A record is "live" while the in-memory index points to it. compaction.ts later copies
// the live records out of a segment that is mostly garbage, and deletes it. record.ts describes the format, and
// recovery.ts reads it at startup. A large blob gets a file of its own, and its record only refers to that file.
//
// - `StoreState` is shared by the store, its readers and writers, and compaction. It also handles disk failures.
// - `Segments` tracks how much of each segment is live, and caches the open files.
// - A `Lane` is a series of segments. It appends to one at a time, and moves on to a new one when that is full.
// - A `SegmentWriter` appends to one segment, and batches records so that they share a write and an fsync.
//
// Each lane has its own record layout. In the `packed` layout, records are padded to multiples of 8 bytes. In the
// `blocks` layout, headers and payloads start at multiples of 4,096, as direct I/O (O_DIRECT) requires.
import { crc32 } from 'node:zlib';
import { invariant, type Logger } from '@grp/core';
import { unlessMissing } from '@grp/core/internal';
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
 * The two lanes of a store. `small` takes blobs of up to `smallBlobBytesMax`, removals, and the records that refer to
 * the files of large blobs. `bulk` takes the remaining blobs, and aligns them for direct I/O.
 */
export interface Lanes {
  readonly small: Lane;
  readonly bulk: Lane;
}

export class StoreState {
  readonly folder: StoreFolder;
  readonly config: StoreConfig;
  readonly logger: Logger;
  readonly index = new BlobIndex();
  readonly segments: Segments;
  readonly space: FreeSpace;
  /** Undefined until recovery has finished, while the store is being wiped, and after it is closed. */
  lanes: Lanes | undefined;
  /** Incremented by each wipe, which erases all blobs, so that a write that started before it cannot finish later. */
  generation = 0;
  /** The latest sequence number given to a record. Of a blob's records, the one with the highest sequence wins. */
  sequence = 0;
  /** The latest number given to a segment or to the file of a large blob. */
  number = 0;
  /** Set once the disk has failed. See `fail`. */
  failure: Error | undefined;
  onFailed: (error: Error) => void = () => {};
  /** Called when nothing more is appended to a segment. */
  onSealed: () => void = () => {};
  /** For each blob that is being changed, the last change in its queue. See `inTurn`. */
  readonly #changes = new Map<string, Promise<unknown>>();

  constructor(folder: StoreFolder, config: StoreConfig, logger: Logger) {
    this.folder = folder;
    this.config = config;
    this.logger = logger;
    this.segments = new Segments(folder);
    this.space = new FreeSpace(folder, config.reserveBytes);
  }

  /**
   * Returns the lanes. It opens nothing, and is also called just to check that the store is usable.
   * @throws GrpError DFS_STORE_FAILED, DFS_STORE_CLOSED
   */
  openLanes(): Lanes {
    if (this.failure !== undefined) throw this.failure;
    if (this.lanes === undefined) throw storeError('DFS_STORE_CLOSED', { context: { folder: this.folder.path } });
    return this.lanes;
  }

  /**
   * Converts a system error into the error that the store's caller gets. A full disk and a temporary shortage, such as
   * of file descriptors, fail only that call. Any other error also stops the store, through `fail`.
   */
  told(cause: unknown): Error {
    if (this.failure !== undefined) return this.failure;
    if (isFull(cause)) return dfsError('DFS_DISK_FULL', { context: { folder: this.folder.path }, cause });
    return isTransient(cause) ? dfsError('DFS_BUSY', { cause }) : this.fail(cause);
  }

  /**
   * Stops the store because its disk has failed. Nothing is written or acknowledged afterwards. Returns the error to
   * throw.
   */
  fail(cause: unknown): Error {
    if (this.failure !== undefined) return this.failure;
    const { message } = cause as { readonly message?: string };
    const context = { folder: this.folder.path, problem: message ?? String(cause) };
    const error = storeError('DFS_STORE_FAILED', { context, cause });
    this.failure = error;
    this.lanes?.small.fail(error);
    this.lanes?.bulk.fail(error);
    this.logger.log('error', 'dfs.store-failed', context);
    this.onFailed(error);
    return error;
  }

  /**
   * Runs `change` after all earlier changes of the same blob have finished.
   *
   * Invariant: the index reflects all earlier records of a blob when the next one gets its sequence. This matters
   * because recovery keeps the record with the highest sequence. For example, suppose that write 7 is waiting for its
   * fsync, and the index still has write 3. A removal meant for write 3 would get sequence 8, and so remove write 7 as
   * well.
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
   * Appends a removal record for a blob. If the blob may be written concurrently, call this inside `inTurn`. The
   * record repeats the blob's `epoch`, the position of the metadata's log at which its put or copy was ordered.
   * @param of the segment with the blob's record. The removal record is needed for as long as that segment exists.
   * @throws a system error, which the caller converts with `told`
   */
  async appendRemoval({ blob, epoch }: Pick<RecordHeader, 'blob' | 'epoch'>, of: number): Promise<void> {
    const removal = { kind: recordKinds.removed, sequence: ++this.sequence, blob, epoch, of };
    const location = await this.openLanes().small.append({ ...emptyHeader, ...removal }, []);
    this.segments.account(location.segment, { total: location.recordBytes, removal: location.recordBytes });
  }
}

/** How many segment files are kept open. Beyond that, the least recently used ones are closed. */
const openMax = 256;

export interface Segment {
  readonly name: SegmentName;
  /** True once nothing more will be appended. After a crash or on a full disk, the file may still lack its seal. */
  isSealed: boolean;
  /**
   * True if something else deleted or replaced the file while it was open. Its records can then be read only through
   * the open descriptor, so compaction must copy them before a restart.
   */
  isLost?: boolean;
  /** The size of all records. */
  totalBytes: number;
  /** The size of the records that the index points to. */
  liveBytes: number;
  /** The size of the removal records. They are not live, but may be needed as long as older segments exist. */
  removalBytes: number;
}

/** The segments of a store by number, and a cache of their open files. */
class Segments {
  readonly #folder: StoreFolder;
  readonly #known = new Map<number, Segment>();
  /** The open files, least recently used first. */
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

  /** Registers a segment. If its file is already open, the cache takes over the caller's reference to it. */
  add(name: SegmentName, file?: StoreFile): Segment {
    const segment = { name, isSealed: false, totalBytes: 0, liveBytes: 0, removalBytes: 0 };
    this.#known.set(name.number, segment);
    if (file !== undefined) this.#open.set(name.number, Promise.resolve(file));
    return segment;
  }

  /** Adds these amounts, which may be negative, to the sizes of a segment. Does nothing if the segment is gone. */
  account(number: number, { total = 0, live = 0, removal = 0 }): void {
    const segment = this.#known.get(number);
    if (segment === undefined) return;
    segment.totalBytes += total;
    segment.liveBytes += live;
    segment.removalBytes += removal;
    invariant(segment.liveBytes >= 0, 'a record becomes garbage once');
  }

  /**
   * Runs `action` on a segment's file. The file stays open until the action ends, even if the segment is removed.
   * @throws a system error
   */
  async use<Result>(number: number, action: (file: StoreFile) => Promise<Result>): Promise<Result> {
    const file = await this.retain(number);
    try {
      return await action(file);
    } finally {
      file.release();
    }
  }

  /** Returns a segment's file, which stays open until the caller calls its `release`. */
  retain(number: number): Promise<StoreFile> {
    // Register the callback synchronously, so that it runs before that of any later `#close` of this file.
    return this.#getOrOpen(number).then((file) => {
      file.retain();
      return file;
    });
  }

  /**
   * Sets `isLost` on the segments whose open file was deleted or replaced. Returns those that were not marked before.
   */
  async findLost(): Promise<readonly Segment[]> {
    const newlyLost: Segment[] = [];
    for (const [number, opening] of new Map(this.#open)) {
      const [segment, file] = [this.#known.get(number), await opening.catch(() => undefined)];
      // The file may have been closed, or the segment removed, during any `await` in this loop.
      if (segment === undefined || segment.isLost === true || file === undefined || !this.#open.has(number)) continue;
      const isLost = await this.use(number, async (used) => used.isLost?.());
      if (isLost !== true || !this.#known.has(number)) continue;
      segment.isLost = true;
      newlyLost.push(segment);
    }
    return newlyLost;
  }

  /**
   * Stops trying to rescue a lost segment, after compaction could not copy all its blobs. Closes the file, so that
   * readers open whichever file has its name now.
   */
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

  /** Returns a segment's file from the cache, or opens it. Closes the least recently used files beyond `openMax`. */
  #getOrOpen(number: number): Promise<StoreFile> {
    let opening = this.#open.get(number);
    if (opening === undefined) {
      const segment = this.#known.get(number);
      if (segment === undefined) return Promise.reject(Object.assign(new Error('segment gone'), { code: 'ENOENT' }));
      opening = this.#folder.open(formatSegmentName(segment.name), 'existing');
      opening.catch(() => this.#open.delete(number));
    } else this.#open.delete(number);
    this.#open.set(number, opening); // Inserting it again marks it as the most recently used.

    for (const old of this.#open.size > openMax ? this.#open.keys() : []) {
      if (this.#open.size <= openMax) break;
      const { isSealed = true, isLost = false } = this.#known.get(old) ?? {};
      // An unsealed file is still being written, and a lost file could not be opened again.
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

/** A segment is also full at this many records, because each takes 64 bytes of memory until the segment is sealed. */
const recordsMax = 32_768;
/** The next segment is created when the current one is this full, so that it is ready in time. */
const prepareNextAt = 0.75;

/**
 * A series of segments with the same record layout. Records go to the current segment. When that is nearly full, the
 * lane creates the next one in the background. When it is full, the lane switches over and seals the old one.
 */
export class Lane {
  readonly #state: StoreState;
  readonly #layout: RecordLayout;
  #current: SegmentWriter | undefined;
  /** The creation of the next segment, once it has begun. */
  #next: Promise<SegmentWriter> | undefined;
  /** The result of `#next`, once it has resolved. */
  #ready: SegmentWriter | undefined;
  /** The seals that are being written to segments that the lane has left. */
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
   * Appends a record, and resolves with its location once it is on disk.
   * @param buffers the aligned buffers that contain `payload`, with one frame (1 MiB) in each. They allow direct I/O.
   * @throws a system error, or DFS_STORE_FAILED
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

  /** Seals the lane's segments, after their pending records are on disk. */
  async close(): Promise<void> {
    const next = await this.#next?.catch(() => undefined);
    if (this.#current !== undefined) await this.#seal(this.#current);
    if (next !== undefined && next !== this.#current) await this.#seal(next);
    await Promise.all(this.#sealing);
  }

  isCurrent(segment: number): boolean {
    return this.#current?.number === segment;
  }

  /** Stops appending to segments whose file was deleted or replaced. See `leave`. */
  async leaveLost(): Promise<void> {
    await this.leave(({ isLost }) => isLost === true);
  }

  /**
   * Switches to new segments until neither the current nor the prepared one matches. Resolves when the old ones are
   * sealed, so that compaction can rewrite them.
   * @throws a system error
   */
  async leave(matches: (segment: Segment) => boolean): Promise<void> {
    const mustLeave = (writer: SegmentWriter | undefined): boolean => {
      const segment = writer && this.#state.segments.get(writer.number);
      return segment !== undefined && matches(segment);
    };
    while (mustLeave(this.#current) || mustLeave(this.#ready)) {
      this.#prepareNext();
      const next = await this.#next;
      if (next !== undefined && next === this.#ready) this.#switchTo(next);
    }
    await Promise.all(this.#sealing);
  }

  /** Rejects the records that are waiting in the current segment. */
  fail(error: unknown): void {
    this.#current?.fail(error);
  }

  /** Returns the writer for a record of this size. Prepares or switches to the next segment if that is due. */
  #writerFor(bytes: number): SegmentWriter {
    const { smallSegmentBytes, bulkSegmentBytes } = this.#state.config;
    const segmentBytes = this.#layout === 'packed' ? smallSegmentBytes : bulkSegmentBytes;
    const writer = this.#current as SegmentWriter;
    const fullness = Math.max((writer.tail + bytes) / segmentBytes, writer.entries.count / recordsMax);
    if (fullness > prepareNextAt) this.#prepareNext();
    // If the next segment is not ready, this one grows beyond its size, so that no writer has to wait.
    if (fullness > 1 && this.#ready !== undefined) this.#switchTo(this.#ready);
    return this.#current as SegmentWriter;
  }

  #switchTo(next: SegmentWriter): void {
    const sealing = this.#seal(this.#current as SegmentWriter);
    this.#current = next;
    this.#ready = undefined;
    this.#next = undefined;
    this.#sealing.add(sealing);
    void sealing.finally(() => this.#sealing.delete(sealing));
  }

  /** Starts to create the next segment, unless that has already begun. */
  #prepareNext(): void {
    if (this.#next !== undefined) return;
    const next = this.#create();
    this.#next = next;
    next.then(
      (writer) => {
        this.#ready = writer;
      },
      () => {
        // For example, the disk is full. The current segment keeps growing, and the next append tries again.
        this.#next = undefined;
      },
    );
  }

  /**
   * Creates a segment, and a marker file that marks it as "doubtful" until it is sealed.
   *
   * After a failed fsync, the page cache can hold bytes that the kernel considers written but that are not on disk.
   * Recovery would trust them, unless the marker tells it to write the segment again. The marker must exist beforehand,
   * because the process may be killed before it learns of the failure.
   */
  async #create(): Promise<SegmentWriter> {
    const { folder, segments } = this.#state;
    const name = { number: ++this.#state.number, salt: folder.randomU32() };
    // Both modes ask for a descriptor with O_DSYNC. `direct-synced` also bypasses the page cache.
    const file = await folder.open(formatSegmentName(name), this.#layout === 'blocks' ? 'direct-synced' : 'synced');
    try {
      (await folder.open(formatDoubt(name.number), 'new')).release();
      await folder.sync();
    } catch (cause) {
      file.release();
      await Promise.allSettled([folder.remove(formatSegmentName(name)), folder.remove(formatDoubt(name.number))]);
      throw cause;
    }
    const writer = new SegmentWriter(this.#state, this.#layout, name, file);
    await writer.prepare();
    segments.add(name, file);
    return writer;
  }

  async #seal(writer: SegmentWriter): Promise<void> {
    try {
      await writer.seal(++this.#state.sequence);
      // The seal is now on disk and lists only durable records, so the marker can go. If removing it fails, the next
      // start merely overwrites the segment without need.
      await this.#state.folder.remove(formatDoubt(writer.number)).catch(() => {});
    } catch (cause) {
      // On a full disk, the file stays without a seal. Compaction and recovery then have to scan all of it.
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

/**
 * Appends records to one segment. Records that arrive in the same turn of the event loop, or during the previous write,
 * are written and synced together (group commit: DeWitt et al. 1984 §2.3).
 *
 * A record gets its offset immediately, and waits in `#pending`. Where the file supports it, one write with O_DSYNC
 * makes a batch durable. Otherwise, the batch is written normally, and waits in `#written` for an fsync.
 *
 * In the packed layout, the writer also fills the file with zeros ahead of the records, because a sync is faster if it
 * does not have to store a new file size.
 */
class SegmentWriter {
  readonly number: number;
  /** The records that are on disk, for the seal. The lane adds them. */
  readonly entries = new SealTable();
  readonly #state: StoreState;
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
  #zeroing: { readonly from: number; readonly done: Promise<void> } | undefined;
  #pending: QueuedRecord[] = [];
  #written: QueuedRecord[] = [];
  /** Whether a call of `#write` is scheduled for the end of this turn of the event loop. */
  #isScheduled = false;
  #isWriting = false;
  #isSyncing = false;
  /** Whether `#zeroAhead` is at work. Unlike `#zeroing`, this also covers the fsync of the zeros. */
  #isZeroing = false;
  #whenIdle: (() => void)[] = [];

  constructor(state: StoreState, layout: RecordLayout, { number, salt }: SegmentName, file: StoreFile) {
    this.#state = state;
    this.#layout = layout;
    this.number = number;
    this.#salt = salt;
    this.#file = file;
  }

  /** How far ahead of the records the file is filled with zeros. */
  get #aheadBytes(): number {
    return this.#layout === 'packed' ? this.#state.config.aheadBytes : 0;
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
      this.#pending.push({ parts, bytes, offset, isAligned, done });
    });
    this.#schedule();
    return { offset, durable };
  }

  /** Waits until all records are on disk, and then appends the seal and the trailer that points to it. */
  async seal(sequence: number): Promise<void> {
    await this.idle();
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

  /** Resolves when nothing waits to be written or synced. */
  async idle(): Promise<void> {
    while (this.#pending.length + this.#written.length > 0 || this.#isWriting || this.#isSyncing || this.#isZeroing) {
      await new Promise<void>((resolve) => this.#whenIdle.push(resolve));
    }
  }

  /** Rejects the records that are waiting for a write or an fsync. */
  fail(error: unknown): void {
    const items = [...this.#pending, ...this.#written];
    this.#pending = [];
    this.#written = [];
    for (const { done } of items) done(error);
    this.#wakeIdleWaiters();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#isWriting) return;
    this.#isScheduled = true;
    this.#state.folder.defer(() => {
      this.#isScheduled = false;
      void this.#write();
    });
  }

  /** Writes one batch in the fastest way that the file allows, and then starts the work that follows from it. */
  async #write(): Promise<void> {
    if (this.#isWriting || this.#pending.length === 0) return;
    const batch = this.#takeBatch();
    const first = batch[0] as QueuedRecord;
    const bytes = batch.reduce((sum, item) => sum + item.bytes, 0);
    const last = batch.at(-1) as QueuedRecord;
    invariant(first.offset + bytes === last.offset + last.bytes, 'records follow each other without a gap');
    const parts = batch.flatMap((item) => item.parts);

    this.#isWriting = true;
    try {
      while (this.#zeroing !== undefined && first.offset + bytes > this.#zeroing.from) await this.#zeroing.done;
      // In the first two branches, the records are durable when the call returns. The third needs a separate fsync.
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
      // The pending records fail as well. Their offsets lie after the failed batch, so writing them would leave a gap.
      const failed = [...batch, ...this.#pending];
      this.#pending = [];
      this.tail = first.offset;
      for (const { done } of failed) done(cause);
    }

    this.#isWriting = false;
    if (this.#pending.length > 0) this.#schedule();
    void this.#sync();
    this.#zeroAhead();
    this.#wakeIdleWaiters();
  }

  /** Takes as many pending records as fit into `batchBytesMax`, but at least one. */
  #takeBatch(): QueuedRecord[] {
    let bytes = 0;
    let count = 0;
    for (const item of this.#pending) {
      if (count > 0 && bytes + item.bytes > this.#state.config.batchBytesMax) break;
      bytes += item.bytes;
      count++;
    }
    return this.#pending.splice(0, count);
  }

  /** Syncs the file until `#written` is empty, one fsync at a time. A failed fsync stops the whole store. */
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
        this.#zeroing = { from: at, done: done.catch(() => {}) };
        await done;
        at += count;
      }
      this.#zeroedTo = Math.max(this.#zeroedTo, at);
    } catch {
      // The zeros are only an optimization. If the disk is full, the write of a record will report that.
    }
    this.#zeroing = undefined;
    // Sync the zeros by queueing an empty item, instead of calling fsync here. Of two concurrent fsyncs, only one would
    // report a failure, and the other would seem to have succeeded.
    await new Promise<unknown>((done) => {
      this.#written.push({ parts: [], bytes: 0, offset: 0, isAligned: false, done });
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
