// Reads one blob (the content of a file version) from the blob store, frame by frame. A frame is up to 1 MiB of content
// with its own CRC.
//
// `BlobStore.open` creates the reader. It first reads the header of the blob's record from its segment (a log file).
// The header says where the content is: either after the header, or, for a large blob, in a file of its own that ends
// with the CRCs of its frames. The reader holds that file open, so a removal or a compaction does not disturb it.
//
// A get or a backup may have to open a blob after its removal. For this, `outlive` turns a reader into a `RemovedBlob`.
//
// The parameter `isAwaited` means that a client is waiting, which allows a read on the main thread (see files.ts).
import { GrpError } from '@grp/core';
import { dfsError } from '../../errors.ts';
import type { Located } from './blob-index.ts';
import { frameBytes } from './config.ts';
import { isTransient, storeError } from './errors.ts';
import type { StoreFile } from './files.ts';
import { frameCount, frameCrc, frameLength } from './frame-buffers.ts';
import {
  decodeHeader,
  headerBytesMax,
  largeName,
  payloadOffset,
  readCrcs,
  recordKinds,
  type FoundHeader,
} from './record.ts';
import type { StoreState } from './store-state.ts';

/** A frame as it was read from the disk, with its stored CRC. Whoever finally uses the content must verify the CRC. */
export interface StoredFrame {
  readonly crc: number;
  readonly bytes: Buffer;
}

/** A blob up to this size is read together with its header, so that it needs only one read. */
const firstReadBytesMax = 65_536;

/** Reads one blob. It stays readable until `close`, even if it is removed meanwhile. */
export class BlobReader {
  readonly blob: string;
  readonly bytes: number;
  /** The position of the metadata's log at which the put or copy of this blob was ordered. */
  readonly epoch: number;
  readonly sha256: string;
  readonly #header: FoundHeader;
  readonly #content: Content;
  #isClosed = false;

  constructor(header: FoundHeader, content: Content) {
    this.blob = header.blob;
    this.bytes = header.bytes;
    this.epoch = header.epoch;
    this.sha256 = header.sha256;
    this.#header = header;
    this.#content = content;
  }

  /**
   * Opens a blob. `located` is its index entry, which says where its record is.
   * @throws GrpError DFS_BLOB_DAMAGED if its header or its CRCs cannot be read, DFS_BUSY if the system is temporarily
   * short of a resource such as file descriptors
   */
  static async open(state: StoreState, blob: string, located: Located, isAwaited: boolean): Promise<BlobReader> {
    // Frame -1 stands for damage that is not in a particular frame, such as a corrupt header.
    const damaged = (cause?: unknown): GrpError =>
      storeError('DFS_BLOB_DAMAGED', { context: { blob, frame: -1 }, cause });
    let segment: StoreFile | undefined;
    try {
      segment = await state.segments.retain(located.segment);
      const head = await readHead(state, segment, located, isAwaited);
      // The record must be the one that the index describes. Its `sequence` tells it from other writes of the blob.
      if (head?.header.blob !== blob || head.header.sequence !== located.sequence) throw damaged();

      const { header, first } = head;
      // If the blob has no file of its own, its content follows the header, whose `table` has the CRCs of the frames.
      if (located.file === undefined) {
        const from = located.offset + payloadOffset(header.layout, header.table.length);
        return new BlobReader(header, { crcs: header.table, file: segment, from, first });
      }
      segment.release();
      segment = undefined;
      return await openLarge(state, header, located.file, isAwaited);
    } catch (cause) {
      segment?.release();
      if (isTransient(cause)) throw dfsError('DFS_BUSY', { cause });
      throw cause instanceof GrpError ? cause : damaged(cause);
    }
  }

  get frameCount(): number {
    return frameCount(this.bytes);
  }

  /**
   * Reads a frame and its stored CRC, without verifying it. May read into `into`, if that buffer is long enough.
   * @param isAwaited see `StoreFile.read`
   * @throws GrpError DFS_BLOB_DAMAGED if the frame cannot be read, DFS_BUSY
   */
  async stored(index: number, into?: Buffer, isAwaited = false): Promise<StoredFrame> {
    const { crcs, file, from, first } = this.#content;
    const length = frameLength(this.bytes, index);
    const crc = crcs[index];
    if (crc === undefined) throw this.#damaged(index);
    if (first !== undefined) return { crc, bytes: first };
    const bytes = (into !== undefined && into.length >= length ? into : Buffer.allocUnsafe(length)).subarray(0, length);
    let bytesRead = 0;
    try {
      bytesRead = await file.read(bytes, from + index * frameBytes, isAwaited);
    } catch (cause) {
      if (isTransient(cause)) throw dfsError('DFS_BUSY', { cause });
      throw this.#damaged(index, cause);
    }
    if (bytesRead < length) throw this.#damaged(index);
    return { crc, bytes };
  }

  /** Like `stored`, but also verifies the CRC. @throws GrpError DFS_BLOB_DAMAGED, DFS_BUSY */
  async verified(index: number, into?: Buffer, isAwaited = false): Promise<StoredFrame> {
    const frame = await this.stored(index, into, isAwaited);
    if (frameCrc(this.blob, index, [frame.bytes]) !== frame.crc) throw this.#damaged(index);
    return frame;
  }

  /**
   * Turns this reader into a `RemovedBlob`, which keeps the content readable after the blob has left the index. The
   * caller must not use or close the reader afterwards.
   *
   * For a blob in a segment, the segment's file stays open. The file of a large blob is closed and reopened on demand,
   * because one S3 object can consist of 10,000 such blobs.
   * @param onFree called when the content is no longer needed, to delete the file of a large blob
   */
  outlive(state: StoreState, onFree: () => Promise<void>): RemovedBlob {
    const header = this.#header;
    const content = this.#content;
    const isLarge = header.kind === recordKinds.large;
    content.first = undefined; // drop the cached content, because a backup can keep very many short blobs
    if (isLarge) this.close();
    return {
      open: async () => {
        if (!isLarge) {
          content.file.retain();
          return new BlobReader(header, content);
        }
        const isAwaited = false;
        // In the record of a large blob, `of` is the number of its file.
        return openLarge(state, header, header.of, isAwaited).catch((cause: unknown) => {
          throw storeError('DFS_BLOB_NOT_FOUND', { context: { blob: this.blob }, cause });
        });
      },
      free: () => {
        this.close();
        return onFree();
      },
    };
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#content.file.release();
  }

  #damaged(frame: number, cause?: unknown): GrpError {
    return storeError('DFS_BLOB_DAMAGED', { context: { blob: this.blob, frame }, cause });
  }
}

/** The content of a removed blob that a reader or a backup still needs. It does not survive a restart. */
export interface RemovedBlob {
  open(): Promise<BlobReader>;
  /** Gives up the content, so that its disk space can be freed. Readers that are already open can continue. */
  free(): Promise<void>;
}

/** Where a blob's content is, and the CRCs of its frames. */
interface Content {
  readonly crcs: ArrayLike<number>;
  readonly file: StoreFile;
  /** The offset of the first frame in `file`. */
  readonly from: number;
  /** The whole content, if it was short enough to be read together with the header. */
  first: Buffer | undefined;
}

/**
 * Reads the header of a blob's record, together with the content if the blob is short. Returns undefined if the header
 * is invalid or the segment no longer exists.
 */
async function readHead(state: StoreState, segment: StoreFile, located: Located, isAwaited: boolean) {
  const salt = state.segments.get(located.segment)?.name.salt;
  if (salt === undefined) return undefined;
  const isShort = located.file === undefined && located.bytes <= firstReadBytesMax;
  const readLength = isShort ? located.recordBytes : headerBytesMax;
  const bytes = Buffer.allocUnsafe(readLength);
  const bytesRead = await segment.read(bytes, located.offset, isAwaited);
  const header = decodeHeader(bytes.subarray(0, bytesRead), salt);
  if (header === undefined) return undefined;
  const from = payloadOffset(header.layout, header.table.length);
  const hasAllContent = isShort && bytesRead >= from + header.payloadBytes && header.payloadBytes > 0;
  return { header, first: hasAllContent ? bytes.subarray(from, from + header.payloadBytes) : undefined };
}

/** Opens the file of a large blob, and checks its table of CRCs against their checksum, `header.table[0]`. */
async function openLarge(
  state: StoreState,
  header: FoundHeader,
  fileNumber: number,
  isAwaited: boolean,
): Promise<BlobReader> {
  const file = await state.folder.open(largeName(fileNumber), 'existing');
  try {
    const crcs = await readCrcs(file, header.bytes, header.table[0] ?? 0, isAwaited);
    if (crcs === undefined) {
      // The CRCs follow the last frame, so the error names the index after that frame.
      throw storeError('DFS_BLOB_DAMAGED', { context: { blob: header.blob, frame: frameCount(header.bytes) } });
    }
    return new BlobReader(header, { crcs, file, from: 0, first: undefined });
  } catch (cause) {
    file.release();
    throw cause;
  }
}
