import { access, constants } from 'node:fs/promises';
import { resolve } from 'node:path';
import { Events, GrpError, type Closable, type IterateOptions, type Listenable, type OpenOptions } from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import {
  callbackError,
  checkOptions,
  checkValue,
  guarded,
  guardedLogger,
  is,
  openChecks,
  opening,
  reporterOf,
  warn,
  type OptionChecks,
  type Report,
} from '@grp/core/edge';
import { lockFolder, makeFolder } from '@grp/storage/node';
import { dfsError } from '../../errors.ts';
import { isSettings } from '../../port-checks.ts';
import { BlobReader } from './blob-reader.ts';
import { BlobWriter } from './blob-writer.ts';
import { Compaction } from './compaction.ts';
import { frameBytes, storeConfig, type StoreConfig } from './config.ts';
import { codeOf, storeError } from './errors.ts';
import { systemFolder } from './files.ts';
import { KeptBlobs } from './kept-blobs.ts';
import { formatSegmentName, largeFolder, largeName, largeNumber, parseSegmentName } from './record.ts';
import { recover } from './recovery.ts';
import { Lane, StoreState } from './segments.ts';

/** Options of `openBlobStore`. */
export interface OpenBlobStoreOptions extends OpenOptions {
  /** The directory. It is created if it does not exist. */
  readonly dataDir?: string;
  /** @deprecated It is called `dataDir`. */
  readonly dir?: string;
  readonly config?: Partial<StoreConfig>;
  /** Locks the directory (default true). False when the caller holds the lock of a directory above. */
  readonly exclusive?: boolean;
}

const storeChecks: OptionChecks<OpenBlobStoreOptions> = {
  ...openChecks,
  dataDir: is.name,
  dir: is.string,
  config: isSettings,
  exclusive: is.flag,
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
  readonly epoch: number;
  readonly bytes: number;
}

/** The contents and the free space of a blob store. */
export interface StoreStatus {
  readonly blobs: number;
  readonly bytes: number;
  /** Free space for blobs: that of the disk without the reserve. */
  readonly freeBytes: number;
  readonly segments: number;
  readonly compactions: number;
  /** Blobs being written. */
  readonly writing: number;
  /** How many corrupt places the last start has found. */
  readonly damagedAtStart: number;
  /** How many files of segments were removed or replaced since the start. */
  readonly lostFiles?: number;
  readonly failure: string | undefined;
}

const wipeMarker = 'wiping';
const openTriesMax = 5;
const latelyMax = 256;
/** Memory that a small blob needs besides its content. */
const recentOverheadBytes = 512;

/** Opens a store and reads what is in it. @throws GrpError DISK_LOCKED, DFS_STORE_UNUSABLE, DFS_STORE_NEWER, CONFIG_INVALID */
export async function openBlobStore(given: OpenBlobStoreOptions): Promise<BlobStore> {
  const options = checkOptions('openBlobStore', given, storeChecks);
  const dataDir = options.dataDir ?? options.dir;
  checkValue('openBlobStore', 'dataDir', dataDir, is.string);
  return opening(options.signal, () => openFolder(resolve(dataDir as string), options));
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
 * Stores blobs on a disk, each completely or not at all. Many small ones share a sync, and large ones have their own
 * files. After a failed sync, the store stops and acknowledges nothing more.
 */
export class BlobStore implements Closable, Listenable<BlobStoreEvent> {
  readonly #ended = withResolvers<Error | undefined>();
  /** Resolves with the error if the disk fails, or with `undefined` after `close`. It never rejects. */
  readonly closed: Promise<Error | undefined> = this.#ended.promise;
  /** Calls the listener for each event with this name, until the returned function is called. */
  readonly on: Listenable<BlobStoreEvent>['on'];
  readonly #events: Events<BlobStoreEvent>;
  readonly #report: Report;
  #onFailed: (error: Error) => void = () => {};
  readonly #state: StoreState;
  readonly #unlock: () => Promise<void>;
  readonly #compaction: Compaction;
  readonly #writers = new Set<BlobWriter>();
  readonly #kept = new KeptBlobs();
  /** The blobs of at least one frame that were written last, the oldest first: see `writing`. */
  readonly #lately = new Set<string>();
  #wiping: Promise<void> | undefined;
  #damagedAtStart = 0;
  #lostFiles = 0;
  #unnamed: readonly string[] = [];
  /** The last call of `checkFiles`. */
  #checking: Promise<void> = Promise.resolve();
  /** A check that has not begun yet. Further calls share it. */
  #nextCheck: Promise<void> | undefined;
  /** Small blobs that were read last, the oldest first. */
  readonly #recent = new Map<string, { readonly sequence: number; readonly content: Uint8Array }>();
  #recentBytes = 0;

  /** Use `openBlobStore`. */
  constructor(state: StoreState, unlock: () => Promise<void>, report: Report = warn) {
    this.#report = report;
    this.#events = new Events((cause) => report(callbackError('A listener', cause)), ['failed']);
    this.on = this.#events.on.bind(this.#events);
    this.#state = state;
    this.#unlock = unlock;
    this.#compaction = new Compaction(state, this.#kept);
    state.space.borrower = this.#compaction;
    state.onSealed = () => this.#compaction.start();
    state.onFailed = (error) => {
      this.#onFailed(error);
      this.#events.emit({ type: 'failed', error });
      this.#end(error);
    };
  }

  /** The events from now on. The iteration ends when the store does. */
  events(options?: IterateOptions): AsyncIterableIterator<BlobStoreEvent> {
    return this.#events.iterate(options);
  }

  get folder(): string {
    return this.#state.folder.path;
  }

  /** Called once if the disk has failed. */
  set onFailed(listener: (error: Error) => void) {
    checkValue('store.onFailed', 'the listener', listener, is.function);
    this.#onFailed = guarded(this.#report, 'onFailed', listener);
    if (this.#state.failure !== undefined) this.#onFailed(this.#state.failure);
  }

  /** Reads the directory. Called once, by `openBlobStore`. */
  async recover(): Promise<void> {
    const state = this.#state;
    if ((await state.folder.list()).includes(wipeMarker)) await this.#removeAll();
    const { removals, damagedCount, unnamed } = await recover(state);
    this.#unnamed = unnamed;
    if (unnamed.length > 0) {
      const hint = 'A file *.log may be corrupt or missing. These files stay until every stored file has its replicas.';
      const files = unnamed.slice(0, 10).join(' ');
      state.logger.log('warn', 'dfs.content-unnamed', { folder: this.folder, count: unnamed.length, files, hint });
    }
    this.#damagedAtStart = damagedCount;
    state.space.refresh();
    await state.space.idle();
    await this.#openLanes();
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
    this.#state.openLanes();
    const claim = this.#state.space.claim(bytesHint);
    if (claim === undefined) throw dfsError('DFS_DISK_FULL', { context: { folder: this.folder } });
    const writer = new BlobWriter(this.#state, { blob, epoch, claim }, (done) => this.#onWritten(done));
    this.#writers.add(writer);
    return writer;
  }

  /**
   * Resolves when the writing of this blob has ended: with true if it is stored. Undefined: nobody writes it. The first call
   * also finds a long blob that was written shortly before.
   */
  writing(blob: string): Promise<boolean> | undefined {
    const stored = (): boolean => {
      this.#lately.delete(blob);
      return this.has(blob);
    };
    for (const writer of this.#writers) {
      if (writer.blob === blob) return writer.ended.then((isDone) => stored() && isDone);
    }
    return this.#lately.has(blob) ? Promise.resolve(stored()) : undefined;
  }

  /**
   * If these blobs are removed, `open` still finds them, and their space stays in use, until the returned function is called or
   * the store is closed. Call it once.
   */
  keep(blobs: readonly string[]): () => void {
    checkValue('store.keep', 'blobs', blobs, is.listOf(is.string));
    return this.#kept.keep([...blobs]);
  }

  /** As `keep`, for all blobs that were stored in `epoch` or before, until `countMax` removed ones are kept. */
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
   * @param isAwaited a client waits for it, so it is read on the main thread. That is faster, but blocks the thread if
   * the disk hangs.
   * @throws GrpError DFS_BLOB_NOT_FOUND, DFS_BLOB_DAMAGED, DFS_STORE_FAILED
   */
  async open(blob: string, isAwaited = false): Promise<BlobReader> {
    for (let tries = 1; ; tries++) {
      this.#state.openLanes();
      const located = this.#state.index.get(blob);
      const removed = located === undefined ? this.#kept.removed(blob) : undefined;
      if (removed !== undefined) return removed.open();
      if (located === undefined) throw storeError('DFS_BLOB_NOT_FOUND', { context: { blob } });
      try {
        return await BlobReader.open(this.#state, blob, located, isAwaited);
      } catch (cause) {
        // A compaction may have moved it meanwhile.
        const now = this.#state.index.get(blob);
        const isMoved = now?.segment !== located.segment || now.offset !== located.offset;
        if (tries === openTriesMax || !isMoved) throw cause;
      }
    }
  }

  /** Reads a blob of one frame, from memory if it was read shortly before. @throws GrpError as `open` */
  async readSmall(blob: string): Promise<Uint8Array> {
    const sequence = this.#state.index.get(blob)?.sequence;
    const known = this.#recent.get(blob);
    if (known !== undefined && known.sequence === sequence) return known.content;
    const reader = await this.open(blob, true);
    try {
      const { bytes: content } = await reader.verified(0, undefined, true);
      if (sequence !== undefined) this.#remember(blob, { sequence, content });
      return content;
    } finally {
      reader.close();
    }
  }

  /**
   * Removes a blob that was stored in the epoch `upToEpoch` or before. False: there is none. It disappears for readers
   * at once, unless a write of it has to finish first. Resolves when the removal is durable.
   * @throws GrpError DFS_DISK_FULL, DFS_STORE_FAILED
   */
  async remove(blob: string, upToEpoch: number = Number.MAX_SAFE_INTEGER): Promise<boolean> {
    checkValue('store.remove', 'upToEpoch', upToEpoch, isCount);
    return this.#state.inTurn(blob, () => this.#remove(blob, upToEpoch));
  }

  async #remove(blob: string, upToEpoch: number): Promise<boolean> {
    const state = this.#state;
    state.openLanes();
    const stored = this.find(blob);
    const reader = stored && this.#kept.wants(stored) ? await this.open(blob).catch(() => undefined) : undefined;
    const located = state.index.get(blob);
    if (located === undefined || located.epoch > upToEpoch) {
      reader?.close();
      return false;
    }
    // The file of a large blob is deleted when its removal is on disk, and no reader needs it.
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
    state.index.delete(blob);
    state.segments.account(located.segment, { live: -located.recordBytes });
    const others = state.index.takeShadows(blob).filter((segment) => state.segments.get(segment) !== undefined);
    const { epoch } = located;
    const holding = [located.segment, ...others];
    try {
      await Promise.all(holding.map((segment) => state.appendRemoval({ blob, epoch }, segment)));
    } catch (cause) {
      // Without the removal record, the blob would return at the next start. So it stays, unless a compaction has deleted it.
      if (state.segments.get(located.segment) !== undefined) {
        state.index.set(blob, located);
        state.segments.account(located.segment, { live: located.recordBytes });
        for (const segment of others) state.index.shadow(blob, segment);
      }
      throw state.told(cause);
    }
    await freeFile();
    state.space.refresh();
    this.#compaction.onRemoved(located.segment);
    return true;
  }

  /** Lists blobs in the order of their ids, after `after` (default: from the first). */
  list(limit: number, after = ''): readonly StoredBlob[] {
    checkValue('store.list', 'limit', limit, isCount);
    checkValue('store.list', 'after', after, is.string);
    const { index } = this.#state;
    return index.page(after, limit).flatMap((blob) => this.find(blob) ?? []);
  }

  /**
   * Looks for open files that somebody has removed or replaced, and copies their records into new ones. Afterwards, everything
   * that can be read survives a restart. If the whole directory was removed or replaced, the store fails.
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

  /** Deletes the files of large blobs whose record the start has not found. Call it when no content is missing. */
  async removeUnnamed(): Promise<void> {
    const files = this.#unnamed;
    this.#unnamed = [];
    for (const file of files) await this.#state.folder.remove(file).catch(() => {}); // the next start finds it again
  }

  /** Removes all blobs, also unfinished ones. Resolves when none of them can return, even after a restart. */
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

  async #copyLost(): Promise<void> {
    const state = this.#state;
    const { small, bulk } = state.openLanes();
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
      throw state.told(cause);
    }
    this.#compaction.start();
    await this.#compaction.idle();
    state.openLanes();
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

  #onWritten(writer: BlobWriter): void {
    this.#writers.delete(writer);
    if (writer.bytes < frameBytes) return;
    this.#lately.add(writer.blob);
    if (this.#lately.size > latelyMax) this.#lately.delete(this.#lately.values().next().value as string);
  }

  #remember(blob: string, read: { readonly sequence: number; readonly content: Uint8Array }): void {
    const forget = (one: string): void => {
      const content = this.#recent.get(one)?.content;
      if (this.#recent.delete(one)) this.#recentBytes -= recentOverheadBytes + (content?.length ?? 0);
    };
    forget(blob);
    this.#recent.set(blob, read);
    this.#recentBytes += recentOverheadBytes + read.content.length;
    for (const oldest of this.#recent.keys()) {
      if (this.#recentBytes <= this.#state.config.recentBytesMax) return;
      forget(oldest);
    }
  }

  async #wipe(): Promise<void> {
    const state = this.#state;
    const lanes = state.openLanes();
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
      await this.#openLanes();
    } catch (cause) {
      throw state.fail(cause);
    }
    this.#compaction.resume();
    this.#state.logger.log('info', 'dfs.store-wiped', { folder: state.folder.path });
  }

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

  async #openLanes(): Promise<void> {
    const lanes = { small: new Lane(this.#state, 'packed'), bulk: new Lane(this.#state, 'blocks') };
    await Promise.all([lanes.small.open(), lanes.bulk.open()]);
    this.#state.lanes = lanes;
  }
}
