// Stores a file server's blobs, the immutable contents of file versions, in one directory.
//
// The store is log-structured. Each write or removal appends a record to a log file, called a "segment", so that many
// small blobs can share one fsync. There are two logs, called "lanes": `bulk` takes blobs above `smallBlobBytesMax`,
// and `small` takes all other records. A blob above `logBlobBytesMax` gets a file of its own in `large/`, and its
// record only refers to that file. A full segment is "sealed", and is not appended to again. PROTOCOL.md has the
// format.
//
// Each blob has an "epoch", the position of the metadata's log at which its put or copy was ordered. A removal can be
// limited to an epoch, so that a delayed deletion does not remove a replica that was stored later.
//
// This file has the public API, and coordinates these parts:
// - blob-writer.ts and blob-reader.ts transfer one blob, in frames of 1 MiB.
// - store-state.ts has the state that all parts share. lane.ts appends records, and segments.ts tracks their files.
// - blob-index.ts maps ids to records. recovery.ts rebuilds it at startup.
// - compaction.ts frees the space of removed blobs, by copying the needed records out of a segment and deleting it.
// - free-space.ts keeps blobs out of the "reserve", the disk space that is set aside for the metadata and for removals.
// - kept-blobs.ts keeps removed blobs readable while a reader or a backup needs them.
//
// Two secondary jobs are done here: `checkFiles` rescues segments whose file somebody has deleted while it was open,
// and `wipe` erases the whole store.
//
// If the disk fails, the store stops for good: after a failed fsync, it cannot know what has reached the disk. A full
// disk or a temporary shortage fails only the call that meets it. `StoreState.convertError` makes this distinction.
import { access, constants } from 'node:fs/promises';
import { resolve } from 'node:path';
import {
  GrpError,
  type Closable,
  type IterateOptions,
  type Listenable,
  type OpenOptions,
  type Report,
} from '@grp/core';
import {
  Events,
  withResolvers,
  callbackError,
  checkOptions,
  checkValue,
  guarded,
  guardedLogger,
  is,
  openChecks,
  opening,
  reporterOf,
  required,
  warn,
  type OptionChecks,
} from '@grp/core/internal';
import { lockFolder, makeFolder } from '@grp/storage/internal/node';
import { dfsError } from '../../errors.ts';
import { isSettings } from '../../port-checks.ts';
import { BlobReader } from './blob-reader.ts';
import { BlobWriter } from './blob-writer.ts';
import { Compaction } from './compaction.ts';
import { frameBytes, storeConfig, type StoreConfig } from './config.ts';
import { codeOf, storeError } from './errors.ts';
import { systemFolder } from './files.ts';
import { KeptBlobs } from './kept-blobs.ts';
import { Lane } from './lane.ts';
import { formatSegmentName, largeFolder, largeName, largeNumber, parseSegmentName } from './record.ts';
import { recover } from './recovery.ts';
import { StoreState } from './store-state.ts';

/** Options of `openBlobStore`. */
export interface OpenBlobStoreOptions extends OpenOptions {
  /** The directory. It is created if it does not exist. */
  readonly dataDir: string;
  readonly config?: Partial<StoreConfig>;
  /** Whether to lock the directory (default true). Pass false if you already hold the lock of a parent directory. */
  readonly exclusive?: boolean;
}

const storeChecks: OptionChecks<OpenBlobStoreOptions> = {
  ...openChecks,
  dataDir: required(is.name),
  config: isSettings,
  exclusive: is.boolean,
};

const isBlob = is.such('32 hex digits', (value) => typeof value === 'string' && /^[0-9a-f]{32}$/.test(value));
const isEpoch = is.whole();
const isCount = is.whole({ max: Infinity });

/** An event of a blob store. */
export interface BlobStoreEvent {
  /** The disk has failed. The store acknowledges nothing more; close it. */
  readonly type: 'failed';
  readonly error: Error;
}

/** A stored blob, according to its record. */
export interface StoredBlob {
  readonly blob: string;
  /** The position of the metadata's log at which the put or copy of this blob was ordered. */
  readonly epoch: number;
  readonly bytes: number;
}

/** The contents and the free space of a blob store. */
export interface StoreStatus {
  readonly blobs: number;
  readonly bytes: number;
  /** The free space for blobs, which is the free space of the disk minus `reserveBytes`. */
  readonly freeBytes: number;
  readonly segments: number;
  /** How many segments have been rewritten since the store was opened. */
  readonly compactions: number;
  /** How many blobs are being written. */
  readonly writing: number;
  /** How many corrupt places were found in the segments when the store was opened. */
  readonly damagedAtStart: number;
  /** How many segment files `checkFiles` has found removed or replaced since the store was opened. */
  readonly lostFiles?: number;
  /** The error message, if the disk has failed. */
  readonly failure: string | undefined;
}

/** This file exists while the store is being wiped, so that the next start can finish an interrupted wipe. */
const wipeMarker = 'wiping';
/** How many locations `open` tries if compactions keep moving the record. */
const openTriesMax = 5;
/** The most ids that `#justWritten` remembers. */
const justWrittenMax = 256;
/** The memory that an entry of the read cache is assumed to need besides its content. */
const cacheOverheadBytes = 512;

/**
 * Opens the blob store in a directory, and loads the index of the blobs that are already there.
 * @throws GrpError DISK_LOCKED, DFS_STORE_UNUSABLE, DFS_STORE_NEWER, CONFIG_INVALID
 */
export async function openBlobStore(given: OpenBlobStoreOptions): Promise<BlobStore> {
  const options = checkOptions('openBlobStore', given, storeChecks);
  return opening(options.signal, () => openFolder(resolve(options.dataDir), options));
}

async function openFolder(folder: string, options: OpenBlobStoreOptions): Promise<BlobStore> {
  const { exclusive = true, onError } = options;
  const logger = guardedLogger(options.logger);
  const config = storeConfig.resolve(options.config);
  let unlock = async (): Promise<void> => {};
  try {
    await makeFolder(folder);
    await access(folder, constants.W_OK);
    await makeFolder(`${folder}/${largeFolder}`);
    if (exclusive) unlock = await lockFolder(folder);
    const store = new BlobStore(
      new StoreState(systemFolder(folder), config, logger),
      unlock,
      reporterOf({ onError, logger }),
    );
    await store.recover();
    return store;
  } catch (cause) {
    await unlock().catch(() => {});
    if (cause instanceof GrpError) throw cause;
    throw dfsError('DFS_STORE_UNUSABLE', { context: { folder, problem: `${folder}: ${codeOf(cause)}` }, cause });
  }
}

/**
 * Stores blobs on a disk. Each blob is stored completely or not at all. Small blobs share an fsync, and large blobs get
 * their own files. After a failed fsync, the store stops and acknowledges nothing more.
 */
export class BlobStore implements Closable, Listenable<BlobStoreEvent> {
  readonly #ended = withResolvers<Error | undefined>();
  /** Resolves with the error if the disk fails, or with `undefined` after `close`. It never rejects. */
  readonly closed: Promise<Error | undefined> = this.#ended.promise;
  /** Calls the listener for each event with this name, until the returned function is called. */
  readonly on: Listenable<BlobStoreEvent>['on'];
  readonly #events: Events<BlobStoreEvent>;
  /** Receives the errors that the application's listeners throw. */
  readonly #reportError: Report;
  #onFailed: (error: Error) => void = () => {};
  readonly #state: StoreState;
  readonly #unlock: () => Promise<void>;
  readonly #compaction: Compaction;
  readonly #writers = new Set<BlobWriter>();
  /** The blobs that `keep` and `keepAll` protect, and the content of those that have been removed. */
  readonly #kept = new KeptBlobs();
  /** The blobs of at least one full frame whose writes ended most recently, oldest first. See `writing`. */
  readonly #justWritten = new Set<string>();
  #wiping: Promise<void> | undefined;
  #damagedAtStart = 0;
  #lostFiles = 0;
  /** The files of large blobs for which recovery found no record. See `removeUnnamed`. */
  #filesWithoutRecord: readonly string[] = [];
  /** Resolves when the latest call of `checkFiles` has ended. It never rejects. */
  #checking: Promise<void> = Promise.resolve();
  /** A check that has not begun yet. Further calls share it. */
  #nextCheck: Promise<void> | undefined;
  /**
   * The blobs that `readSmall` has cached, in the order in which they were added. Each write of a blob gets a new
   * `sequence` number, so an entry is stale if its number differs from the one in the index.
   */
  readonly #readCache = new Map<string, { readonly sequence: number; readonly content: Uint8Array }>();
  #readCacheBytes = 0;

  /** Use `openBlobStore`. */
  constructor(state: StoreState, unlock: () => Promise<void>, report: Report = warn) {
    this.#reportError = report;
    this.#events = new Events((cause) => report(callbackError('A listener', cause)), ['failed']);
    this.on = this.#events.on.bind(this.#events);
    this.#state = state;
    this.#unlock = unlock;
    this.#compaction = new Compaction(state, this.#kept);
    // Only the compaction may write blobs into the reserve, because it frees space afterwards.
    state.space.borrower = this.#compaction;
    state.onSealed = () => this.#compaction.start();
    state.onFailed = (error) => {
      this.#onFailed(error);
      this.#events.emit({ type: 'failed', error });
      this.#end(error);
    };
  }

  /** Iterates over the events from now on. The iteration ends when the store is closed or fails. */
  events(options?: IterateOptions): AsyncIterableIterator<BlobStoreEvent> {
    return this.#events.iterate(options);
  }

  get folder(): string {
    return this.#state.folder.path;
  }

  /** Sets a listener that is called once if the disk fails, or immediately if it has already failed. */
  set onFailed(listener: (error: Error) => void) {
    checkValue('store.onFailed', 'the listener', listener, is.function);
    this.#onFailed = guarded(this.#reportError, 'onFailed', listener);
    if (this.#state.failure !== undefined) this.#onFailed(this.#state.failure);
  }

  /** Rebuilds the index from the directory, and prepares the store for writing. Only `openBlobStore` calls this. */
  async recover(): Promise<void> {
    const state = this.#state;
    if ((await state.folder.list()).includes(wipeMarker)) await this.#removeAll();
    const { removals, damagedCount, unnamed } = await recover(state);
    this.#filesWithoutRecord = unnamed;
    if (unnamed.length > 0) {
      const hint = 'A file *.log may be corrupt or missing. These files stay until every stored file has its replicas.';
      const files = unnamed.slice(0, 10).join(' ');
      state.logger.log('warn', 'dfs.content-unnamed', { folder: this.folder, count: unnamed.length, files, hint });
    }
    this.#damagedAtStart = damagedCount;

    state.space.refresh();
    await state.space.idle();
    await this.#createLanes();
    // Append the removal records that recovery found missing, so that no removed blob can come back.
    await this.#compaction.disownAll(removals);
    this.#compaction.start();
  }

  status(): StoreStatus {
    const { index, segments, failure, space } = this.#state;
    space.refresh();
    return {
      blobs: index.count,
      bytes: index.bytes,
      freeBytes: space.freeBytes,
      segments: segments.all().length,
      compactions: this.#compaction.doneCount,
      writing: this.#writers.size,
      damagedAtStart: this.#damagedAtStart,
      lostFiles: this.#lostFiles,
      failure: failure?.message,
    };
  }

  /**
   * Starts to write a blob. An existing blob with this id stays until the new one is finished.
   *
   * The writer holds room for `bytesHint` bytes until it is finished or aborted, so that other writes cannot take it.
   * It may write more than that, as long as the disk has room.
   * @throws GrpError DFS_DISK_FULL if the disk has no room for `bytesHint` beside the reserve and the other writes,
   * DFS_STORE_FAILED, DFS_STORE_CLOSED
   */
  create(blob: string, epoch: number, bytesHint = 0): BlobWriter {
    checkValue('store.create', 'blob', blob, isBlob);
    checkValue('store.create', 'epoch', epoch, isEpoch);
    checkValue('store.create', 'bytesHint', bytesHint, isCount);
    this.#state.requireLanes();
    const claim = this.#state.space.claim(bytesHint);
    if (claim === undefined) throw dfsError('DFS_DISK_FULL', { context: { folder: this.folder } });
    const writer = new BlobWriter(this.#state, { blob, epoch, claim }, (done) => this.#onWritten(done));
    this.#writers.add(writer);
    return writer;
  }

  /**
   * Waits for a running write of this blob, and resolves with whether it has stored the blob. Returns undefined if
   * there is no such write. A file server uses this to avoid fetching a blob that a client is already sending.
   *
   * If a write of at least 1 MiB has ended recently, and no call has reported it yet, this resolves with whether the
   * blob is stored.
   */
  writing(blob: string): Promise<boolean> | undefined {
    const consumeResult = (): boolean => {
      this.#justWritten.delete(blob);
      return this.has(blob);
    };
    for (const writer of this.#writers) {
      if (writer.blob === blob) return writer.ended.then((isDone) => consumeResult() && isDone);
    }
    return this.#justWritten.has(blob) ? Promise.resolve(consumeResult()) : undefined;
  }

  /**
   * Keeps these blobs readable even if they are removed: `open` still finds them, and their space stays in use. Returns
   * a function that releases them, which must be called only once. Closing the store also releases them.
   */
  keep(blobs: readonly string[]): () => void {
    checkValue('store.keep', 'blobs', blobs, is.listOf(is.string));
    return this.#kept.keep([...blobs]);
  }

  /**
   * Like `keep`, but for all blobs that were stored in `epoch` or before. Once `countMax` removed blobs are being kept,
   * this call protects no further ones.
   */
  keepAll(epoch: number, countMax: number): () => void {
    checkValue('store.keepAll', 'epoch', epoch, isEpoch);
    checkValue('store.keepAll', 'countMax', countMax, isCount);
    return this.#kept.keepAll({ epoch, countMax });
  }

  has(blob: string): boolean {
    return this.#state.index.has(blob);
  }

  find(blob: string): StoredBlob | undefined {
    const located = this.#state.index.get(blob);
    return located === undefined ? undefined : { blob, epoch: located.epoch, bytes: located.bytes };
  }

  /**
   * Opens a blob for reading. Call `close` on the result.
   * @param isAwaited pass true if a client is waiting for the blob. It may then be read on the main thread, which is
   * faster, but blocks the event loop if the disk hangs.
   * @throws GrpError DFS_BLOB_NOT_FOUND, DFS_BLOB_DAMAGED, DFS_STORE_FAILED
   */
  async open(blob: string, isAwaited = false): Promise<BlobReader> {
    for (let tries = 1; ; tries++) {
      this.#state.requireLanes();
      const located = this.#state.index.get(blob);
      const removed = located === undefined ? this.#kept.removed(blob) : undefined;
      if (removed !== undefined) return removed.open();
      if (located === undefined) throw storeError('DFS_BLOB_NOT_FOUND', { context: { blob } });
      try {
        return await BlobReader.open(this.#state, blob, located, isAwaited);
      } catch (cause) {
        // A compaction may have moved the record during the read. If so, try again at the new location.
        const current = this.#state.index.get(blob);
        const isMoved = current?.segment !== located.segment || current.offset !== located.offset;
        if (tries === openTriesMax || !isMoved) throw cause;
      }
    }
  }

  /**
   * Returns the verified content of a blob that fits into one frame (1 MiB). Recently read blobs come from a cache.
   * @throws GrpError the same errors as `open`
   */
  async readSmall(blob: string): Promise<Uint8Array> {
    const sequence = this.#state.index.get(blob)?.sequence;
    const cached = this.#readCache.get(blob);
    if (cached !== undefined && cached.sequence === sequence) return cached.content;
    const isAwaited = true;
    const reader = await this.open(blob, isAwaited);
    try {
      const { bytes: content } = await reader.verified(0, undefined, isAwaited);
      if (sequence !== undefined) this.#addToCache(blob, { sequence, content });
      return content;
    } finally {
      reader.close();
    }
  }

  /**
   * Removes a blob if it was stored in the epoch `upToEpoch` or before. Resolves with true once the removal is durable,
   * or with false if there is no such blob. The blob disappears for new readers before the removal is durable, but a
   * write of the same blob that is already appending its record finishes first.
   * @throws GrpError DFS_DISK_FULL, DFS_STORE_FAILED
   */
  async remove(blob: string, upToEpoch: number = Number.MAX_SAFE_INTEGER): Promise<boolean> {
    checkValue('store.remove', 'upToEpoch', upToEpoch, isCount);
    return this.#state.inTurn(blob, () => this.#remove(blob, upToEpoch));
  }

  /** Implements `remove`. It runs inside `inTurn`, which serializes the changes of one blob. */
  async #remove(blob: string, upToEpoch: number): Promise<boolean> {
    const state = this.#state;
    state.requireLanes();
    const stored = this.find(blob);
    // If the content must stay readable (see `keep`), open it while the index still has it.
    const reader = stored && this.#kept.wants(stored) ? await this.open(blob).catch(() => undefined) : undefined;
    const located = state.index.get(blob);
    if (located === undefined || located.epoch > upToEpoch) {
      reader?.close();
      return false;
    }

    // The file of a large blob is deleted when both of its users are done: this removal, once it is durable, and
    // `#kept`, if it keeps the content.
    let users = 1;
    const freeFile = async (): Promise<void> => {
      if (--users === 0 && located.file !== undefined) {
        await state.folder.remove(largeName(located.file)).catch(() => {});
        await state.space.measure();
      }
    };
    if (reader !== undefined) {
      users++;
      this.#kept.add({ blob, epoch: located.epoch }, reader.outlive(state, freeFile));
    }

    // Hide the blob from new readers, and count its record as garbage.
    state.index.delete(blob);
    state.segments.account(located.segment, { live: -located.recordBytes });

    // Make the removal durable. A removal record names one segment, and is dropped once that segment is gone. An
    // outdated record ("shadow") in another segment would then bring the blob back at a restart. So append a removal
    // record for each segment that has a record of the blob.
    const shadows = state.index.takeShadows(blob).filter((segment) => state.segments.get(segment) !== undefined);
    const { epoch } = located;
    const segmentNumbers = [located.segment, ...shadows];
    try {
      await Promise.all(segmentNumbers.map((segment) => state.appendRemoval({ blob, epoch }, segment)));
    } catch (cause) {
      // Without the removal record, the blob would come back at the next start. So put it back into the index, unless a
      // compaction has deleted its segment in the meantime.
      if (state.segments.get(located.segment) !== undefined) {
        state.index.set(blob, located);
        state.segments.account(located.segment, { live: located.recordBytes });
        for (const segment of shadows) state.index.shadow(blob, segment);
      }
      throw state.convertError(cause);
    }

    await freeFile();
    state.space.refresh();
    this.#compaction.onRemoved(located.segment);
    return true;
  }

  /**
   * Lists up to `limit` blobs in the order of their ids, starting after the id `after` (default: at the first blob).
   */
  list(limit: number, after = ''): readonly StoredBlob[] {
    checkValue('store.list', 'limit', limit, isCount);
    checkValue('store.list', 'after', after, is.string);
    const { index } = this.#state;
    return index.page(after, limit).flatMap((blob) => this.find(blob) ?? []);
  }

  /**
   * Checks whether somebody has removed or replaced segment files that the store has open. Such a file can still be
   * read, but would be gone after a restart, so its records are copied to new segments. If the whole directory was
   * removed or replaced, the store fails.
   * @throws GrpError DFS_DISK_FULL, DFS_BUSY, DFS_STORE_FAILED, DFS_STORE_CLOSED
   */
  checkFiles(): Promise<void> {
    if (this.#nextCheck !== undefined) return this.#nextCheck;
    const check = this.#checking.then(() => {
      this.#nextCheck = undefined;
      return this.#copyLost();
    });
    this.#nextCheck = check;
    this.#checking = check.catch(() => {});
    return check;
  }

  /**
   * Deletes the files of large blobs for which no record was found when the store was opened. Their records may have
   * been lost with a corrupt segment, so call this only when you know that no content is missing.
   */
  async removeUnnamed(): Promise<void> {
    const files = this.#filesWithoutRecord;
    this.#filesWithoutRecord = [];
    for (const file of files) await this.#state.folder.remove(file).catch(() => {}); // the next start finds it again
  }

  /** Removes all blobs, including unfinished ones. Resolves when none of them can come back, even after a restart. */
  wipe(): Promise<void> {
    this.#wiping ??= this.#wipe().finally(() => {
      this.#wiping = undefined;
    });
    return this.#wiping;
  }

  /** Resolves when no segment is being rewritten. */
  async settled(): Promise<void> {
    await this.#compaction.idle();
  }

  /** Closes the store. Unfinished blobs are dropped. Idempotent. */
  close(): Promise<void> {
    return this.#close().finally(() => this.#end(undefined));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #end(error: Error | undefined): void {
    this.#events.close();
    this.#ended.resolve(error);
  }

  /** Implements `checkFiles`. The lanes stop appending to lost segments, and the compaction then rewrites them. */
  async #copyLost(): Promise<void> {
    const state = this.#state;
    const { small, bulk } = state.requireLanes();
    const { segments, logger, folder } = state;
    if (this.#compaction.isStopped) return; // the store is being closed or wiped
    try {
      const files = (await segments.findLost()).map(({ name }) => formatSegmentName(name));
      this.#lostFiles += files.length;
      const hint = 'They were removed or replaced while they were open. The store writes their content again.';
      if (files.length > 0) {
        logger.log('error', 'dfs.files-lost', { folder: folder.path, files: files.join(' '), hint });
      }
      if (!segments.all().some(({ isLost }) => isLost)) return;
      await Promise.all([small.leaveLost(), bulk.leaveLost()]);
    } catch (cause) {
      throw state.convertError(cause);
    }

    this.#compaction.start();
    await this.#compaction.idle();
    state.requireLanes();
    if (segments.all().some(({ isLost }) => isLost)) throw this.#compaction.problem ?? dfsError('DFS_BUSY');
  }

  async #close(): Promise<void> {
    const { lanes } = this.#state;
    if (lanes === undefined) return;
    await Promise.all([...this.#writers].map((writer) => writer.abort()));
    await this.#kept.clear();
    await this.#compaction.stop();
    await this.#checking;
    this.#state.lanes = undefined;
    if (this.#state.failure === undefined) await Promise.all([lanes.small.close(), lanes.bulk.close()]);
    await this.#state.space.idle();
    this.#state.segments.closeAll();
    await this.#unlock();
  }

  /** Called when a write has ended, whether or not it has stored its blob. */
  #onWritten(writer: BlobWriter): void {
    this.#writers.delete(writer);
    if (writer.bytes < frameBytes) return;
    this.#justWritten.add(writer.blob);
    if (this.#justWritten.size > justWrittenMax) {
      this.#justWritten.delete(this.#justWritten.values().next().value as string);
    }
  }

  /** Adds a blob to the read cache, and evicts the oldest entries until the cache fits into `recentBytesMax`. */
  #addToCache(blob: string, read: { readonly sequence: number; readonly content: Uint8Array }): void {
    const forget = (id: string): void => {
      const content = this.#readCache.get(id)?.content;
      if (this.#readCache.delete(id)) this.#readCacheBytes -= cacheOverheadBytes + (content?.length ?? 0);
    };
    forget(blob);
    this.#readCache.set(blob, read);
    this.#readCacheBytes += cacheOverheadBytes + read.content.length;
    for (const oldest of this.#readCache.keys()) {
      if (this.#readCacheBytes <= this.#state.config.recentBytesMax) return;
      forget(oldest);
    }
  }

  async #wipe(): Promise<void> {
    const state = this.#state;
    const lanes = state.requireLanes();
    // A writer that is already finishing cannot be aborted. It fails when it sees the new generation.
    state.generation++;
    await Promise.all([...this.#writers].map((writer) => writer.abort()));
    await this.#kept.clear();
    await this.#compaction.stop();
    await this.#checking;
    state.lanes = undefined;

    try {
      (await state.folder.open(wipeMarker, 'new')).release();
      await state.folder.sync();
      await Promise.all([lanes.small.close(), lanes.bulk.close()]);
      await this.#removeAll();
      await this.#createLanes();
    } catch (cause) {
      throw state.fail(cause);
    }
    this.#compaction.resume();
    this.#state.logger.log('info', 'dfs.store-wiped', { folder: state.folder.path });
  }

  /** Deletes all segments and large blobs. The wipe marker goes last, once the other deletions are durable. */
  async #removeAll(): Promise<void> {
    const { folder, index, segments } = this.#state;
    index.clear();
    for (const { name } of segments.all()) await segments.remove(name.number);
    for (const name of await folder.list()) if (parseSegmentName(name) !== undefined) await folder.remove(name);
    for (const name of await folder.list(largeFolder)) {
      if (largeNumber(name) !== undefined) await folder.remove(`${largeFolder}/${name}`);
    }
    await folder.sync(largeFolder);
    await folder.sync();
    await folder.remove(wipeMarker).catch(() => {});
    await folder.sync();
  }

  /** Creates the lanes, each with a new segment. The layout `blocks` aligns records for direct I/O. */
  async #createLanes(): Promise<void> {
    const lanes = { small: new Lane(this.#state, 'packed'), bulk: new Lane(this.#state, 'blocks') };
    await Promise.all([lanes.small.open(), lanes.bulk.open()]);
    this.#state.lanes = lanes;
  }
}
