// Writes one blob (the content of a file version) to the blob store. `BlobStore.create` returns a `BlobWriter`. The
// caller passes it the content in frames of 1 MiB, and then calls `finish` or `abort`.
//
// The content takes one of two paths:
// - Up to `logBlobBytesMax`, the frames stay in memory. `finish` appends them to a segment (a log file) as one record.
// - Beyond that size, or after `spill`, a `LargeFileWriter` streams them to a file of their own. `finish` syncs that
//   file, and only then appends a record that refers to it.
//
// On both paths, the blob exists only once its record is on disk, so a crash cannot leave half a blob.
//
// A writer starts as `open`, and is `finishing` while `finish` runs. It is `done` once `finish` has ended or the write
// has been aborted, and then releases its "claim", the disk space that it holds for the rest of its content (see
// free-space.ts).
//
// `StoreState.convertError` converts system errors for the caller. Unless the cause is a full disk or a temporary
// shortage, it also stops the store.
import { crc32 } from 'node:zlib';
import { withResolvers } from '@grp/core/internal';
import { dfsError } from '../../errors.ts';
import type { Location } from './blob-index.ts';
import { frameBytes } from './config.ts';
import { storeError } from './errors.ts';
import type { StoreFile } from './files.ts';
import type { Frame, FrameBuffer } from './frame-buffers.ts';
import type { Claim } from './free-space.ts';
import { encodeCrcs, largeFolder, largeName, recordKinds, type RecordHeader } from './record.ts';
import type { StoreState } from './store-state.ts';

/**
 * What the header of a record says about the content. If the content is in the record, `table` has the CRC of each
 * frame. If it is in a file, `of` is the number of that file, and `table` has one CRC, that of the file's own table.
 */
type RecordContent = Pick<RecordHeader, 'kind' | 'sha256' | 'table'> & { readonly of?: number };

/** The blob that a writer stores, and the disk space that is claimed for it. */
interface NewBlob {
  readonly blob: string;
  readonly epoch: number;
  readonly claim: Claim;
}

/**
 * A write in progress. Call `write` for each frame, and then `finish` or `abort`. A blob of up to `logBlobBytesMax`
 * stays in memory until it is finished. A larger blob is written to its own file as it arrives.
 */
export class BlobWriter {
  readonly blob: string;
  /** The position of the metadata's log at which the put or copy of this blob was ordered. */
  readonly epoch: number;
  readonly #state: StoreState;
  /** The store's generation when the write began. It differs from the current one if the store has been wiped since. */
  readonly #generation: number;
  readonly #claim: Claim;
  readonly #onDone: (writer: BlobWriter) => void;
  /** The frames that are in memory and have not been passed to `#large`. */
  readonly #frames: Frame[] = [];
  #large: LargeFileWriter | undefined;
  /** The number of bytes that `write` has accepted so far. */
  bytes = 0;
  #phase: 'open' | 'finishing' | 'done' = 'open';
  /** Set when a frame did not fit on the disk. It rejects with `DFS_DISK_FULL` once the earlier frames are deleted. */
  #refusal: Promise<never> | undefined;
  readonly #end = withResolvers<boolean>();
  /** Resolves with true when the blob is stored, or with false if the write is aborted or `finish` fails. */
  readonly ended = this.#end.promise;

  constructor(state: StoreState, { blob, epoch, claim }: NewBlob, onDone: (writer: BlobWriter) => void) {
    this.blob = blob;
    this.epoch = epoch;
    this.#state = state;
    this.#generation = state.generation;
    this.#claim = claim;
    this.#onDone = onDone;
  }

  /** Whether the content goes to a file of its own, because the blob is large or `spill` was called. */
  get isInFile(): boolean {
    return this.#large !== undefined;
  }

  /**
   * Adds a frame, and resolves when the caller may write the next one. If the disk has no room for the frame beside
   * `reserveBytes`, the whole blob is deleted, and this call and all later calls fail with `DFS_DISK_FULL`.
   * @throws GrpError DFS_DISK_FULL, DFS_STORE_FAILED, DFS_BLOB_ABORTED
   */
  async write(frame: Frame): Promise<void> {
    try {
      if (this.#refusal === undefined) {
        this.#assertPhase('open');
        if (!this.#claim.accept(frame.bytes)) this.#refusal = this.#refuse();
      }
      if (this.#refusal !== undefined) await this.#refusal;
    } catch (cause) {
      frame.onFree?.();
      throw cause;
    }
    this.#frames.push(frame);
    this.bytes += frame.bytes;
    if (this.#large !== undefined || this.bytes > this.#state.config.logBlobBytesMax) await this.spill();
  }

  /**
   * Moves the content from memory to a file of its own, even if the blob is short. Later frames go to the same file.
   * Resolves when the memory of the frames is free.
   * @throws GrpError the same errors as `write`
   */
  async spill(): Promise<void> {
    if (this.#phase !== 'open') return;
    this.#large ??= new LargeFileWriter(this.#state);
    const large = this.#large;
    const frames = this.#frames.splice(0);
    try {
      await Promise.all(frames.map((frame) => large.write(frame).finally(frame.onFree)));
    } catch (cause) {
      throw this.#state.convertError(cause);
    }
    this.#claim.written(frames.reduce((sum, { bytes }) => sum + bytes, 0));
  }

  /**
   * Completes the blob, and resolves when it is durable and can be read.
   * @param sha256 the sender's hash of the whole content. It is stored without being verified.
   * @throws GrpError the same errors as `write`
   */
  async finish(sha256: string): Promise<void> {
    if (this.#refusal !== undefined) await this.#refusal;
    this.#assertPhase('open');
    this.#phase = 'finishing';
    try {
      if (this.#large === undefined) await this.#finishInLog(sha256);
      else await this.#finishFile(this.#large, sha256);
      this.#end.resolve(true);
    } catch (cause) {
      // Delete the file, unless the disk has failed. In that case the record may have reached the disk, and would need
      // its file at the next start.
      if (this.#state.failure === undefined) await this.#large?.abort();
      throw cause;
    } finally {
      this.#phase = 'done';
      this.#claim.release();
      this.#freeFrames();
      this.#onDone(this);
      this.#end.resolve(false); // has no effect after a success
    }
  }

  /** Deletes what has been written. Does nothing once `finish` has been called. */
  async abort(): Promise<void> {
    if (this.#phase !== 'open') return;
    this.#phase = 'done';
    this.#claim.release();
    this.#freeFrames();
    this.#onDone(this);
    this.#end.resolve(false);
    await this.#large?.abort();
  }

  /** Deletes the blob before it reports the error, so that the space is free again for the caller's next write. */
  async #refuse(): Promise<never> {
    await this.abort();
    throw dfsError('DFS_DISK_FULL', { context: { folder: this.#state.folder.path } });
  }

  #freeFrames(): void {
    for (const { onFree } of this.#frames.splice(0)) onFree?.();
  }

  async #finishInLog(sha256: string): Promise<void> {
    const content = { kind: recordKinds.blob, sha256, table: this.#frames.map(({ crc }) => crc) };
    const buffers = this.#frames.flatMap(({ buffer }) => buffer ?? []);
    const payload = this.#frames.flatMap(({ parts }) => parts);
    // The record can bypass the page cache only if every frame is in an aligned buffer.
    const alignedBuffers = buffers.length === this.#frames.length ? buffers : undefined;
    await this.#state.inTurn(this.blob, () => this.#appendRecord(content, payload, alignedBuffers));
    this.#claim.written(this.bytes);
  }

  async #finishFile(large: LargeFileWriter, sha256: string): Promise<void> {
    let tableCrc: number;
    try {
      tableCrc = await large.finish();
    } catch (cause) {
      throw this.#state.convertError(cause);
    }
    const content = { kind: recordKinds.large, sha256, table: [tableCrc], of: large.number };
    await this.#state.inTurn(this.blob, () => this.#appendRecord(content, []));
  }

  /** Builds the record's header, with the next sequence number. Of a blob's records, the highest number wins. */
  #nextHeader(content: RecordContent): RecordHeader {
    const { kind } = content;
    const payloadBytes = kind === recordKinds.blob ? this.bytes : 0;
    const sequence = ++this.#state.sequence;
    // If the blob is already stored with a higher epoch, keep that epoch. A removal applies only up to a given epoch.
    // If a delayed put could lower the epoch from 9 to 5, a delayed removal up to 7 would then delete a good replica.
    const epoch = Math.max(this.epoch, this.#state.index.get(this.blob)?.epoch ?? 0);
    return { of: 0, ...content, sequence, epoch, blob: this.blob, bytes: this.bytes, payloadBytes };
  }

  /**
   * Appends the blob's record and updates the index. Must run inside `inTurn`, which serializes the changes of a blob.
   */
  async #appendRecord(
    content: RecordContent,
    payload: readonly Uint8Array[],
    buffers?: readonly FrameBuffer[],
  ): Promise<void> {
    this.#assertPhase('finishing');
    // The store has two series of segments, called lanes: one for small records, and one for bulk content.
    const { small, bulk } = this.#state.requireLanes();
    const header = this.#nextHeader(content);
    const lane = header.payloadBytes <= this.#state.config.smallBlobBytesMax ? small : bulk;

    let location: Location;
    try {
      location = await lane.append(header, payload, buffers);
    } catch (cause) {
      throw this.#state.convertError(cause);
    }
    this.#assertPhase('finishing'); // if the store was wiped meanwhile, the record is gone, too
    const replacedFile = noteStored(this.#state, header, location);
    if (replacedFile !== undefined) await this.#state.folder.remove(largeName(replacedFile)).catch(() => {});
  }

  /** Throws if the writer is in another phase, or if the store has failed or has been wiped since the write began. */
  #assertPhase(phase: 'open' | 'finishing'): void {
    const { failure, generation } = this.#state;
    if (failure !== undefined) throw failure;
    const reason = generation === this.#generation ? 'it is finished' : 'the store was wiped';
    if (this.#phase !== phase || generation !== this.#generation) {
      throw storeError('DFS_BLOB_ABORTED', { context: { blob: this.blob, reason } });
    }
  }
}

/**
 * Adds a durable record to the index, and counts the record that it replaces as garbage. If the replaced record had a
 * file of its own, returns the number of that file, which the caller must delete.
 */
function noteStored({ index, segments }: StoreState, header: RecordHeader, location: Location): number | undefined {
  const { kind, blob, sequence, epoch, bytes, of } = header;
  const file = kind === recordKinds.large ? of : undefined;
  segments.account(location.segment, { total: location.recordBytes, live: location.recordBytes });
  const replaced = index.set(blob, { ...location, sequence, epoch, bytes, file });
  if (replaced === undefined) return undefined;
  segments.account(replaced.segment, { live: -replaced.recordBytes });
  // The old record stays in its segment as a "shadow", which a later removal of the blob has to cover too.
  if (replaced.segment !== location.segment) index.shadow(blob, replaced.segment);
  return replaced.file;
}

/** Writes the file of a large blob: the content, followed by a table with the CRC of each frame. */
class LargeFileWriter {
  /** The number in the file's name. */
  readonly number: number;
  readonly #state: StoreState;
  readonly #opening: Promise<StoreFile>;
  /** The last queued `#flush`. Flushes run one at a time, and after one has failed, all later ones fail too. */
  #chain: Promise<void> = Promise.resolve();
  /** The running background fsync. If it fails, it stays here so that `finish` throws its error. */
  #syncing: Promise<void> | undefined;
  #isAborted = false;
  /** `finish` has closed the file. `abort` can still follow, if the blob's record cannot be written. */
  #isClosed = false;
  #bytes = 0;
  #unsyncedBytes = 0;
  readonly #crcs: number[] = [];
  /** The frames that the next `#flush` will write. */
  readonly #waiting: Frame[] = [];

  constructor(state: StoreState) {
    this.number = ++state.lastFileNumber;
    this.#state = state;
    this.#opening = this.#create();
    this.#opening.catch(() => {});
  }

  /**
   * Queues a frame. Resolves when it is written, though not yet synced, so that its memory can be reused.
   * @throws the system's error, after which the caller must call `abort`
   */
  write(frame: Frame): Promise<void> {
    this.#crcs.push(frame.crc);
    // Frames that arrive during a write are batched into the next write, because each system call takes a turn of the
    // event loop. With one frame per call, a busy process would write to its own disk much more slowly than it sends to
    // other servers.
    if (this.#waiting.push(frame) === 1) {
      this.#chain = this.#chain.then(() => this.#flush());
      this.#chain.catch(() => {});
    }
    return this.#chain;
  }

  async #flush(): Promise<void> {
    const file = await this.#opening;
    const frames = this.#waiting.splice(0);

    // Write the batch directly, bypassing the page cache, up to the first frame that is short or not in an aligned
    // buffer. The rest goes through the cache, as does the whole batch if direct writes are not possible.
    const fullBuffers: Uint8Array[] = [];
    for (const { buffer, bytes } of frames) {
      if (buffer === undefined || bytes < frameBytes) break;
      fullBuffers.push(buffer.content);
    }
    const directCount =
      fullBuffers.length > 0 && (await file.writeDirect(fullBuffers, this.#bytes)) ? fullBuffers.length : 0;
    const rest = frames.slice(directCount).flatMap(({ parts }) => parts);
    if (rest.length > 0) await file.write(rest, this.#bytes + directCount * frameBytes);

    const bytes = frames.reduce((sum, frame) => sum + frame.bytes, 0);
    this.#bytes += bytes;
    this.#unsyncedBytes += bytes;
    if (this.#unsyncedBytes >= this.#state.config.syncBytes && this.#syncing === undefined) {
      this.#syncInBackground(file);
    }
  }

  /** Appends the table of CRCs, and syncs and closes the file. Resolves with the CRC of that table. */
  async finish(): Promise<number> {
    await this.#chain;
    await this.#syncing;
    const file = await this.#opening;
    const table = encodeCrcs(this.#crcs);
    await file.write([table], this.#bytes);
    await file.sync();
    this.#isClosed = true;
    file.release();
    return crc32(table);
  }

  async abort(): Promise<void> {
    if (this.#isAborted) return;
    this.#isAborted = true;
    await this.#chain.catch(() => {});
    await this.#syncing?.catch(() => {});
    const file = await this.#opening.catch(() => undefined);
    if (!this.#isClosed) file?.release();
    await this.#state.folder.remove(largeName(this.number)).catch(() => {});
    await this.#state.space.measure();
  }

  async #create(): Promise<StoreFile> {
    const { folder } = this.#state;
    const file = await folder.open(largeName(this.number), 'direct');
    await folder.sync(largeFolder);
    return file;
  }

  /** Syncs what has been written so far while further frames arrive, so that the final fsync in `finish` is short. */
  #syncInBackground(file: StoreFile): void {
    this.#unsyncedBytes = 0;
    const syncing = file.sync();
    syncing.catch(() => {}); // `finish` reports the error
    this.#syncing = syncing.then(() => {
      this.#syncing = undefined;
    });
    this.#syncing.catch(() => {});
  }
}
