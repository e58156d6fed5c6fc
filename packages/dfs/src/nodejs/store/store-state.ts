// The state that the blob store shares with its readers, its writers, recovery and compaction, and the handling of disk
// failures.
//
// The store is log-structured. To store or remove a blob (the content of one file version), it appends a record to a
// segment file (segments.ts), through one of its two lanes (lane.ts). The in-memory index points to each blob's current
// record. A large blob gets a file of its own, and its record only refers to that file.
import type { Logger } from '@grp/core';
import { dfsError } from '../../errors.ts';
import { BlobIndex } from './blob-index.ts';
import type { StoreConfig } from './config.ts';
import { isFull, isTransient, storeError } from './errors.ts';
import type { StoreFolder } from './files.ts';
import { FreeSpace } from './free-space.ts';
import type { Lane, LaneHost } from './lane.ts';
import { emptyHeader, recordKinds, type RecordHeader } from './record.ts';
import { Segments } from './segments.ts';

/**
 * The two lanes of a store. `small` takes blobs of up to `smallBlobBytesMax`, removals, and the records that refer to
 * the files of large blobs. `bulk` takes the remaining blobs, and aligns them for direct I/O.
 */
export interface Lanes {
  readonly small: Lane;
  readonly bulk: Lane;
}

export class StoreState implements LaneHost {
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
  /** Segments and the files of large blobs share this counter. */
  lastFileNumber = 0;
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

  /** @throws GrpError DFS_STORE_FAILED, DFS_STORE_CLOSED */
  requireLanes(): Lanes {
    if (this.failure !== undefined) throw this.failure;
    if (this.lanes === undefined) throw storeError('DFS_STORE_CLOSED', { context: { folder: this.folder.path } });
    return this.lanes;
  }

  /**
   * Converts a system error into the error that the store's caller gets. A full disk and a temporary shortage, such as
   * of file descriptors, fail only that call. Any other error also stops the store, through `fail`.
   */
  convertError(cause: unknown): Error {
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
   * @throws a system error, which the caller converts with `convertError`
   */
  async appendRemoval({ blob, epoch }: Pick<RecordHeader, 'blob' | 'epoch'>, of: number): Promise<void> {
    const removal = { kind: recordKinds.removed, sequence: ++this.sequence, blob, epoch, of };
    const location = await this.requireLanes().small.append({ ...emptyHeader, ...removal }, []);
    this.segments.account(location.segment, { total: location.recordBytes, removal: location.recordBytes });
  }
}
