import { crc32 } from 'node:zlib';
import { withResolvers } from '@grp/core/compat';
import { dfsError } from '../../errors.ts';
import type { Location } from './blob-index.ts';
import { frameBytes } from './config.ts';
import { storeError } from './errors.ts';
import type { StoreFile } from './files.ts';
import type { Frame, FrameBuffer } from './frame-buffers.ts';
import type { Claim } from './free-space.ts';
import { encodeCrcs, largeFolder, largeName, recordKinds, type RecordHeader } from './record.ts';
import type { StoreState } from './segments.ts';

/** What the header of a record says about the content. */
type RecordContent = Pick<RecordHeader, 'kind' | 'sha256' | 'table'> & { readonly of?: number };

/** The blob that a writer stores, and the room that it has for it. */
interface NewBlob {
  readonly blob: string;
  readonly epoch: number;
  readonly claim: Claim;
}

/**
 * Writes a blob. Up to `logBlobBytesMax`, it stays in memory until it is finished. A larger one is written to its own
 * file.
 */
export class BlobWriter {
  readonly blob: string;
  readonly epoch: number;
  readonly #state: StoreState;
  readonly #generation: number;
  readonly #claim: Claim;
  readonly #onDone: (writer: BlobWriter) => void;
  readonly #frames: Frame[] = [];
  #large: LargeFileWriter | undefined;
  /** The number of bytes so far. */
  bytes = 0;
  #phase: 'open' | 'finishing' | 'done' = 'open';
  /** Set when a frame has found no room. It rejects as soon as the earlier frames are deleted. */
  #refusal: Promise<never> | undefined;
  readonly #end = withResolvers<boolean>();
  /** Resolves with true when the blob is stored, and with false when it is given up. */
  readonly ended = this.#end.promise;

  constructor(state: StoreState, { blob, epoch, claim }: NewBlob, onDone: (writer: BlobWriter) => void) {
    this.blob = blob;
    this.epoch = epoch;
    this.#state = state;
    this.#generation = state.generation;
    this.#claim = claim;
    this.#onDone = onDone;
  }

  /** The blob is too long for the log, so its content is in a file. */
  get isInFile(): boolean {
    return this.#large !== undefined;
  }

  /**
   * Resolves when the next frame may be written. If the frame would take the disk's reserve, the whole blob is deleted,
   * and this call and all later ones fail with `DFS_DISK_FULL`.
   * @throws GrpError DFS_DISK_FULL, DFS_STORE_FAILED, DFS_BLOB_ABORTED
   */
  async write(frame: Frame): Promise<void> {
    try {
      if (this.#refusal === undefined) {
        this.#check('open');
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
   * Moves the content from memory to a file, even if the blob is short. Resolves when the memory is free.
   * @throws as `write`
   */
  async spill(): Promise<void> {
    if (this.#phase !== 'open') return;
    this.#large ??= new LargeFileWriter(this.#state);
    const large = this.#large;
    const frames = this.#frames.splice(0);
    try {
      await Promise.all(frames.map((frame) => large.write(frame).finally(frame.onFree)));
    } catch (cause) {
      throw this.#state.told(cause);
    }
    this.#claim.written(frames.reduce((sum, { bytes }) => sum + bytes, 0));
  }

  /**
   * Resolves when the blob is on disk and can be read. `sha256`: the hash of the whole content, from the sender.
   * @throws GrpError as `write`
   */
  async finish(sha256: string): Promise<void> {
    if (this.#refusal !== undefined) await this.#refusal;
    this.#check('open');
    this.#phase = 'finishing';
    try {
      if (this.#large === undefined) await this.#finishInLog(sha256);
      else await this.#finishFile(this.#large, sha256);
      this.#end.resolve(true);
    } catch (cause) {
      // After a disk failure, it is not known whether the record exists. If it does, its file must exist as well.
      if (this.#state.failure === undefined) await this.#large?.abort();
      throw cause;
    } finally {
      this.#phase = 'done';
      this.#claim.release();
      this.#freeFrames();
      this.#onDone(this);
      this.#end.resolve(false);
    }
  }

  /** Deletes what was written. Does nothing after `finish`. */
  async abort(): Promise<void> {
    if (this.#phase !== 'open') return;
    this.#phase = 'done';
    this.#claim.release();
    this.#freeFrames();
    this.#onDone(this);
    this.#end.resolve(false);
    await this.#large?.abort();
  }

  /** Deletes the blob before it reports the error, so that the caller's next write finds the room again. */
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
    const whole = buffers.length === this.#frames.length ? buffers : undefined;
    await this.#state.inTurn(this.blob, () => this.#record(content, payload, whole));
    this.#claim.written(this.bytes);
  }

  async #finishFile(large: LargeFileWriter, sha256: string): Promise<void> {
    let tableCrc: number;
    try {
      tableCrc = await large.finish();
    } catch (cause) {
      throw this.#state.told(cause);
    }
    const content = { kind: recordKinds.large, sha256, table: [tableCrc], of: large.number };
    await this.#state.inTurn(this.blob, () => this.#record(content, []));
  }

  #header(given: RecordContent): RecordHeader {
    const { kind } = given;
    const payloadBytes = kind === recordKinds.blob ? this.bytes : 0;
    const sequence = ++this.#state.sequence;
    // A late put of an earlier order must not lower the epoch; otherwise a late removal could delete a good replica.
    const epoch = Math.max(this.epoch, this.#state.index.get(this.blob)?.epoch ?? 0);
    return { of: 0, ...given, sequence, epoch, blob: this.blob, bytes: this.bytes, payloadBytes };
  }

  async #record(
    content: RecordContent,
    payload: readonly Uint8Array[],
    buffers?: readonly FrameBuffer[],
  ): Promise<void> {
    this.#check('finishing');
    const { small, bulk } = this.#state.openLanes();
    const header = this.#header(content);
    const lane = header.payloadBytes <= this.#state.config.smallBlobBytesMax ? small : bulk;

    let location: Location;
    try {
      location = await lane.append(header, payload, buffers);
    } catch (cause) {
      throw this.#state.told(cause);
    }
    this.#check('finishing'); // if the store was wiped meanwhile, the record is gone, too
    const replaced = noteStored(this.#state, header, location);
    if (replaced !== undefined) await this.#state.folder.remove(largeName(replaced)).catch(() => {});
  }

  #check(phase: 'open' | 'finishing'): void {
    const { failure, generation } = this.#state;
    if (failure !== undefined) throw failure;
    const reason = generation === this.#generation ? 'it is finished' : 'the store was wiped';
    if (this.#phase !== phase || generation !== this.#generation) {
      throw storeError('DFS_BLOB_ABORTED', { context: { blob: this.blob, reason } });
    }
  }
}

/**
 * The record of a blob is on disk. Adds it to the index, and counts the replaced record as garbage. Returns the number of a file
 * that is no longer needed.
 */
function noteStored({ index, segments }: StoreState, header: RecordHeader, location: Location): number | undefined {
  const { kind, blob, sequence, epoch, bytes, of } = header;
  const file = kind === recordKinds.large ? of : undefined;
  segments.account(location.segment, { total: location.recordBytes, live: location.recordBytes });
  const before = index.set(blob, { ...location, sequence, epoch, bytes, file });
  if (before === undefined) return undefined;
  segments.account(before.segment, { live: -before.recordBytes });
  if (before.segment !== location.segment) index.shadow(blob, before.segment);
  return before.file;
}

/** Writes a large blob to its file. The blob exists only when a record names the file. */
class LargeFileWriter {
  readonly number: number;
  readonly #state: StoreState;
  readonly #opening: Promise<StoreFile>;
  #chain: Promise<void> = Promise.resolve();
  #syncing: Promise<void> | undefined;
  #isGone = false;
  #bytes = 0;
  #unsyncedBytes = 0;
  readonly #crcs: number[] = [];
  /** Frames that wait for the write before them. */
  readonly #waiting: Frame[] = [];

  constructor(state: StoreState) {
    this.number = ++state.number;
    this.#state = state;
    this.#opening = this.#create();
    this.#opening.catch(() => {});
  }

  /** Resolves when the memory of the frame is free. @throws the error of the system. Call `abort` then */
  write(frame: Frame): Promise<void> {
    this.#crcs.push(frame.crc);
    // Each call of the system takes a turn of the event loop. With one frame in each, a busy process would write to its own disk
    // much more slowly than it sends to other servers.
    if (this.#waiting.push(frame) === 1) {
      this.#chain = this.#chain.then(() => this.#flush());
      this.#chain.catch(() => {});
    }
    return this.#chain;
  }

  async #flush(): Promise<void> {
    const file = await this.#opening;
    const frames = this.#waiting.splice(0);
    const whole: Uint8Array[] = [];
    for (const { buffer, bytes } of frames) {
      if (buffer === undefined || bytes < frameBytes) break;
      whole.push(buffer.content);
    }
    const count = whole.length > 0 && (await file.writeDirect(whole, this.#bytes)) ? whole.length : 0;
    const rest = frames.slice(count).flatMap(({ parts }) => parts);
    if (rest.length > 0) await file.write(rest, this.#bytes + count * frameBytes);
    const bytes = frames.reduce((sum, frame) => sum + frame.bytes, 0);
    this.#bytes += bytes;
    this.#unsyncedBytes += bytes;
    if (this.#unsyncedBytes >= this.#state.config.syncBytes && this.#syncing === undefined) {
      this.#syncInBackground(file);
    }
  }

  /** Resolves with the CRC of the table when the whole file is on disk. */
  async finish(): Promise<number> {
    await this.#chain;
    await this.#syncing;
    const file = await this.#opening;
    const table = encodeCrcs(this.#crcs);
    await file.write([table], this.#bytes);
    await file.sync();
    file.release();
    return crc32(table);
  }

  async abort(): Promise<void> {
    if (this.#isGone) return;
    this.#isGone = true;
    await this.#chain.catch(() => {});
    await this.#syncing?.catch(() => {});
    const file = await this.#opening.catch(() => undefined);
    file?.release();
    await this.#state.folder.remove(largeName(this.number)).catch(() => {});
    await this.#state.space.measure();
  }

  async #create(): Promise<StoreFile> {
    const { folder } = this.#state;
    const file = await folder.open(largeName(this.number), 'direct');
    await folder.sync(largeFolder);
    return file;
  }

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
