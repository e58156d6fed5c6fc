// A lane is a series of segments (segments.ts) with the same record layout. Records go to the current segment. When
// that is nearly full, the lane creates the next one in the background. When it is full, the lane switches over and
// seals the old one, so no record has to wait for a file to be created or sealed.
//
// In the `packed` layout, records are padded to multiples of 8 bytes. In the `blocks` layout, headers and payloads
// start at multiples of 4,096, as direct I/O (O_DIRECT) requires. record.ts describes the format.
import type { Location } from './blob-index.ts';
import { isFull } from './errors.ts';
import type { FrameBuffer } from './frame-buffers.ts';
import { formatDoubt, formatSegmentName, recordBytes, type RecordHeader, type RecordLayout } from './record.ts';
import { SegmentWriter, type WriterHost } from './segment-writer.ts';
import type { Segment, Segments } from './segments.ts';

/** A segment is also full at this many records, because each takes 64 bytes of memory until the segment is sealed. */
const recordsMax = 32_768;
/** The next segment is created when the current one is this full, so that it is ready in time. */
const prepareNextAt = 0.75;

/** What a lane needs from its store. `StoreState` documents the members. */
export interface LaneHost extends WriterHost {
  readonly segments: Segments;
  readonly failure: Error | undefined;
  sequence: number;
  lastFileNumber: number;
  onSealed(): void;
}

interface NextSegment {
  readonly creation: Promise<SegmentWriter>;
  /** The result of `creation`, once it has resolved. */
  ready: SegmentWriter | undefined;
}

export class Lane {
  readonly #store: LaneHost;
  readonly #layout: RecordLayout;
  #current: SegmentWriter | undefined;
  #next: NextSegment | undefined;
  /** The seals that are being written to segments that the lane has left. */
  readonly #sealing = new Set<Promise<void>>();

  constructor(store: LaneHost, layout: RecordLayout) {
    this.#store = store;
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
    if (this.#store.failure !== undefined) throw this.#store.failure;
    writer.entries.add(entry);
    return { segment: writer.number, offset, recordBytes: size };
  }

  /** Seals the lane's segments, after their pending records are on disk. */
  async close(): Promise<void> {
    const next = await this.#next?.creation.catch(() => undefined);
    if (this.#current !== undefined) await this.#seal(this.#current);
    if (next !== undefined && next !== this.#current) await this.#seal(next);
    await Promise.all(this.#sealing);
  }

  isCurrent(segment: number): boolean {
    return this.#current?.number === segment;
  }

  /** Stops appending to segments whose file was deleted or replaced. See `leave`. */
  async leaveLost(): Promise<void> {
    await this.leave(({ isLost }) => isLost);
  }

  /**
   * Switches to new segments until neither the current nor the prepared one matches. Resolves when the old ones are
   * sealed, so that compaction can rewrite them.
   * @throws a system error
   */
  async leave(matches: (segment: Segment) => boolean): Promise<void> {
    const mustLeave = (writer: SegmentWriter | undefined): boolean => {
      const segment = writer && this.#store.segments.get(writer.number);
      return segment !== undefined && matches(segment);
    };
    while (mustLeave(this.#current) || mustLeave(this.#next?.ready)) {
      const next = await this.#prepareNext().creation;
      // An append may have switched to this segment in the meantime.
      if (next === this.#next?.ready) this.#switchTo(next);
    }
    await Promise.all(this.#sealing);
  }

  /** Rejects the records that are waiting in the current segment. */
  fail(error: unknown): void {
    this.#current?.fail(error);
  }

  /** Returns the writer for a record of this size. Prepares or switches to the next segment if that is due. */
  #writerFor(bytes: number): SegmentWriter {
    const { smallSegmentBytes, bulkSegmentBytes } = this.#store.config;
    const segmentBytes = this.#layout === 'packed' ? smallSegmentBytes : bulkSegmentBytes;
    const writer = this.#current as SegmentWriter;
    const fullness = Math.max((writer.tail + bytes) / segmentBytes, writer.entries.count / recordsMax);
    if (fullness > prepareNextAt) this.#prepareNext();
    // If the next segment is not ready, this one grows beyond its size, so that no writer has to wait.
    if (fullness > 1 && this.#next?.ready !== undefined) this.#switchTo(this.#next.ready);
    return this.#current as SegmentWriter;
  }

  #switchTo(next: SegmentWriter): void {
    const sealing = this.#seal(this.#current as SegmentWriter);
    this.#current = next;
    this.#next = undefined;
    this.#sealing.add(sealing);
    void sealing.finally(() => this.#sealing.delete(sealing));
  }

  /** Starts to create the next segment, unless that has already begun. */
  #prepareNext(): NextSegment {
    if (this.#next !== undefined) return this.#next;
    const next: NextSegment = { creation: this.#create(), ready: undefined };
    this.#next = next;
    next.creation.then(
      (writer) => {
        next.ready = writer;
      },
      () => {
        // For example, the disk is full. The current segment keeps growing, and the next append tries again.
        this.#next = undefined;
      },
    );
    return next;
  }

  /**
   * Creates a segment, and a marker file that marks it as "doubtful" until it is sealed.
   *
   * After a failed fsync, the page cache can hold bytes that the kernel considers written but that are not on disk.
   * Recovery would trust them, unless the marker tells it to write the segment again. The marker must exist beforehand,
   * because the process may be killed before it learns of the failure.
   */
  async #create(): Promise<SegmentWriter> {
    const { folder, segments } = this.#store;
    const name = { number: ++this.#store.lastFileNumber, salt: folder.randomU32() };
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
    const writer = new SegmentWriter(this.#store, this.#layout, name, file);
    await writer.prepare();
    segments.add(name, file);
    return writer;
  }

  async #seal(writer: SegmentWriter): Promise<void> {
    try {
      await writer.seal(++this.#store.sequence);
      // The seal is now on disk and lists only durable records, so the marker can go. If removing it fails, the next
      // start merely overwrites the segment without need.
      await this.#store.folder.remove(formatDoubt(writer.number)).catch(() => {});
    } catch (cause) {
      // On a full disk, the file stays without a seal. Compaction and recovery then have to scan all of it.
      if (!isFull(cause)) return this.#store.fail(cause);
    }

    const segment = this.#store.segments.get(writer.number);
    if (segment === undefined) return;
    segment.isSealed = true;
    segment.totalBytes = writer.tail;
    this.#store.onSealed();
  }
}
