import {
  causeText,
  Events,
  invariant,
  type Cancel,
  type Closable,
  type Disk,
  type GrpError,
  type IterateOptions,
  type Listenable,
} from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import { callbackError, checkOptions, checkValue, is, type OptionChecks, type Report } from '@grp/core/edge';
import { checkEntries, checkPoint, checkThat, copyOfEntry, limitCheck, wholeCheck } from './checks.ts';
import { hardStateBytesMax } from './config.ts';
import { storageError } from './errors.ts';
import { frameBytes, frameTypes, numbers, type FrameContent } from './frame.ts';
import type { LogImage } from './log-image.ts';
import { LogReader } from './log-reader.ts';
import { LogWriter, openingBytesOf } from './log-writer.ts';
import { isLost } from './lost-files.ts';
import type { RetryingDisk } from './retrying-disk.ts';
import type { SegmentFile } from './segment.ts';
import { SegmentPool, type LogGround, type LogOwner } from './segment-pool.ts';
import type { Snapshots, SnapshotStore } from './snapshots.ts';
import { TailCache } from './tail-cache.ts';
import type { DamageSites, Entry, LogEvent, LogPoint, LostFiles, Recovered, Ticket } from './types.ts';
import { describe, lostEndFile, type RecoveredLog } from './recovery.ts';
import type { StateFile } from './state-file.ts';

export { TailCache };

/** The current entries of a log, including those that are not synced yet. */
export interface LogEntries {
  /** `lastIndex + 1` if there are no entries. */
  readonly firstIndex: number;
  readonly lastIndex: number;
  /**
   * The term of an entry, or of the last compacted one. Undefined: not in the log, or unknown because of corruption.
   */
  term(index: number): number | undefined;
  /** Like `read`, but returns at once; undefined if the first entry is not in memory. It can return fewer entries. */
  peek(from: number, to: number, bytesMax: number): readonly Entry[] | undefined;
  /**
   * Returns the entries from `from` to `to`, inclusive, or fewer: at least one, and at most about `bytesMax` bytes
   * after it. Stops before a corrupt one.
   * @throws GrpError STORAGE_DAMAGED if the first one is corrupt
   */
  read(from: number, to: number, bytesMax: number): Promise<readonly Entry[]>;
  /** Like `read`, but never from memory, so it finds corruption on the disk. Use it only for synced entries. */
  readStored?(from: number, to: number, bytesMax: number): Promise<readonly Entry[]>;
}

/**
 * A log with hard state and snapshots. Changes take effect in memory at once, in the order of the calls. Each returns a
 * ticket. The event `durable` with this ticket or a later one reports that the change is synced. No call waits for the
 * disk.
 */
export interface Log extends Listenable<LogEvent>, Closable {
  /** The state of the log when it was opened. */
  readonly recovered: Recovered;
  /** Where the corruption of `recovered` is. */
  readonly damageSites?: DamageSites;
  /**
   * If the end of the log is lost or unreadable: the last entry that is known to have been synced. Entries of the last
   * second before a crash may have followed it.
   */
  readonly lostLast?: LogPoint | undefined;
  readonly entries: LogEntries;
  readonly snapshots: Snapshots;
  /** The setting `entryBytesMax`. */
  readonly entryBytesMax?: number;
  /**
   * Adds entries after the last one, and stores hard state before them. Both are optional. It accepts everything or
   * nothing. With `copy: false`, the log keeps the payloads themselves, so they must never change. With
   * `cache: false`, it keeps only a few entries in memory after they are synced.
   * @throws GrpError STORAGE_FULL (hard state alone is still accepted), STORAGE_BUSY, STORAGE_TOO_LONG, STORAGE_FAILED,
   * STORAGE_CLOSED
   */
  append(entries: readonly Entry[], hardState?: Uint8Array, options?: AppendOptions): Ticket;
  /** Removes the entries from this index on. Never use it for committed entries. @throws as `append` */
  truncate(from: number): Ticket;
  /**
   * Removes the entries up to this index, because a snapshot replaces them. Their files are removed later.
   * @throws as `append`
   */
  compact(to: number): Ticket;
  /**
   * Removes all entries. The log continues after this point. There must be a synced snapshot up to it.
   * @throws as `append`
   */
  reset(point: LogPoint): Ticket;
  /** Replaces corrupt entries by those of other servers. @throws as `append` */
  repair(entries: readonly Entry[]): Ticket;
  /**
   * Declares the corruption resolved, so that it is not reported again. Call this when no entry is corrupt or uncertain
   * any more.
   */
  settle(): Ticket;
  /**
   * Looks for lost files, and writes nothing more into them. If the whole directory was removed or replaced, the log fails.
   * @throws GrpError STORAGE_FAILED, STORAGE_CLOSED
   */
  checkFiles?(): Promise<LostFiles>;
  /** Stores the commit index with the next batch, as a hint for the next start. */
  hintCommit(index: number): void;
  /** Waits until everything is synced or the log has failed, and releases the directory. Further calls do nothing. */
  close(): Promise<void>;
  /** As `close`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** How `append` keeps the entries. */
interface AppendOptions {
  /** Default true. */
  readonly copy?: boolean;
  /** Default true. */
  readonly cache?: boolean;
}

const appendChecks: OptionChecks<AppendOptions> = { copy: is.boolean, cache: is.boolean };
const eventNames: readonly LogEvent['type'][] = ['durable', 'failed', 'full', 'room'];
const noPayload = new Uint8Array(0);
/** The size of a mark and of hard state. */
const sideBytes = 2 * frameBytes(8 + hardStateBytesMax);

/** The implementation of `Log`; see `openLog`. */
export class OpenLog implements Log, LogOwner {
  readonly recovered: Recovered;
  readonly damageSites: DamageSites;
  readonly lostLast: LogPoint | undefined;
  readonly entries: LogEntries;
  readonly snapshots: SnapshotStore;
  readonly entryBytesMax: number;
  readonly #ended = withResolvers<Error | undefined>();
  /** After a failure of the disk, this resolves at once. `close` still has to release the directory. */
  readonly closed = this.#ended.promise;
  readonly #ground: LogGround;
  readonly #retrying: RetryingDisk;
  readonly #image: LogImage;
  readonly #cache: TailCache;
  readonly #reader: LogReader;
  readonly #pool: SegmentPool;
  readonly #stateFile: StateFile;
  readonly #writer: LogWriter;
  readonly #unlock: () => Promise<void>;
  /** Segments in use, oldest first, the active one last. */
  #segments: SegmentFile[] = [];
  readonly #events: Events<LogEvent>;
  #state: 'open' | 'failed' | 'closed' = 'open';
  #failure: GrpError | undefined;
  #commitHint: number;
  /** Whether an append was refused, so that its caller waits for `room`. */
  #isRefused = false;
  #hasReportedFull = false;
  #settledBy: Ticket | undefined;
  #repairedBy = 0;
  /** Segments up to an id that are not needed after a ticket is synced. Ascending. */
  readonly #superfluous: { readonly ticket: Ticket; readonly id: number }[] = [];
  #dropping: Promise<void> | undefined;
  #checking: Promise<LostFiles | undefined> | undefined;
  #closing: Promise<void> | undefined;

  constructor(
    ground: LogGround,
    { found, snapshots, state, retrying }: Finding & { readonly retrying: RetryingDisk },
    unlock: () => Promise<void>,
    report: Report,
  ) {
    const { image, idMax, tail } = found;
    this.#ground = ground;
    this.#retrying = retrying;
    this.damageSites = found.sites;
    this.lostLast = image.lostLast;
    this.#unlock = unlock;
    this.#image = image;
    this.#stateFile = state;
    this.#cache = new TailCache(ground.config.cacheBytesMax);
    this.#reader = new LogReader(ground.disk, ground.folder, image);
    this.#pool = new SegmentPool(ground, idMax, this);
    this.#writer = new LogWriter({ ...ground, image, pool: this.#pool, state }, tail, this);
    this.snapshots = snapshots;
    this.recovered = describe(image, snapshots.latest);
    this.#commitHint = image.commitHint;
    this.#events = new Events((cause) => report(callbackError('A listener of the log', cause)), eventNames);
    this.entryBytesMax = ground.config.entryBytesMax;
    this.entries = createEntries(image, this.#cache, this.#reader, () => this.#check());
  }

  /** Continues after what was found, in a new segment. */
  async begin(found: RecoveredLog): Promise<void> {
    const { tail, previous, spares } = found;
    const pool = this.#pool;
    await pool.adopt(spares);
    const copies = await newest(found, this.#reader);
    const first = await pool.makeFirst(openingBytesOf(copies));
    await this.#writer.begin(first, previous, copies);
    // An unfinished segment of an earlier start can be reused. Corrupt segments stay until a compaction removes them.
    const isVain = (id: number): boolean => id > previous.id && id === tail.segment;
    const kept = found.segments.filter(({ id }) => !isVain(id));
    const isSound = this.recovered.damage === undefined;
    this.#segments = [...(isSound ? await shortened(this.#ground.disk, kept, found.ends) : kept), first];
    for (const vain of found.segments) if (isVain(vain.id)) await pool.recycle(vain);
    this.#planDrop(0); // segments that a snapshot has replaced
    for (const { type, index, term, payload } of copies) {
      if (type === frameTypes.entry) this.#cache.push({ index, term, payload });
    }
    this.#retrying.begin();
    pool.prepare();
  }

  on(...args: [unknown, unknown?]): Cancel {
    return this.#events.on(...(args as Parameters<Events<LogEvent>['on']>));
  }

  events(options?: IterateOptions): AsyncIterableIterator<LogEvent> {
    return this.#events.iterate(options);
  }

  append(entries: readonly Entry[], hardState?: Uint8Array, options?: AppendOptions): Ticket {
    this.#check();
    checkEntries('log.append', entries);
    if (hardState !== undefined) checkValue('log.append', 'hardState', hardState, is.bytes);
    const { copy = true, cache = true } = checkOptions('log.append', options, appendChecks);
    const writer = this.#writer;
    let { last } = this.#image.index;
    for (const { index } of entries) {
      checkThat('log.append', 'index', index, index === ++last, 'such that the entries follow the last one');
    }
    if (hardState !== undefined && hardState.length > hardStateBytesMax) {
      throw tooLong('Hard state', hardState.length, hardStateBytesMax);
    }
    if (entries.length > 0 || hardState === undefined) this.#admitEntries(entries);
    this.#mark();
    if (hardState !== undefined) this.#saveHardState(hardState);
    if (entries.length > 0) this.#cache.isSmall = !cache;
    for (const entry of entries) {
      const { index, term, payload } = entry;
      writer.add({ type: frameTypes.entry, index, term, payload });
      this.#cache.push(copy ? copyOfEntry(entry) : entry);
      writer.split();
    }
    return writer.commit();
  }

  truncate(from: number): Ticket {
    const image = this.#image;
    checkValue('log.truncate', 'from', from, wholeCheck);
    checkThat('log.truncate', 'from', from, from > image.compacted.index, 'after the last compacted entry');
    // With a higher index, the frame would say that the entries before it exist, and they would count as corrupt.
    const index = Math.min(from, image.index.last + 1);
    const term = image.term(index - 1) ?? 0;
    const ticket = this.#control({ type: frameTypes.truncate, index, term, payload: noPayload });
    this.#cache.truncate(from);
    return ticket;
  }

  compact(to: number): Ticket {
    const image = this.#image;
    checkValue('log.compact', 'to', to, is.whole({ min: -Infinity }));
    checkThat('log.compact', 'to', to, to <= (this.snapshots.latest?.index ?? 0), 'an index that a snapshot covers');
    checkThat('log.compact', 'to', to, to <= image.index.last, 'an index in the log');
    const term = image.term(to);
    if (to <= image.compacted.index || term === undefined) return this.#writer.commit();
    const ticket = this.#control({ type: frameTypes.compact, ...image.last, payload: numbers(to, term) });
    this.#planDrop(ticket);
    return ticket;
  }

  reset(point: LogPoint): Ticket {
    checkPoint('log.reset', 'point', point);
    const { index, term } = point;
    checkThat('log.reset', 'index', index, index <= (this.snapshots.latest?.index ?? 0), 'one that a snapshot covers');
    const ticket = this.#control({ type: frameTypes.reset, index, term, payload: noPayload });
    this.#cache.clear();
    this.#planDrop(ticket);
    return ticket;
  }

  repair(entries: readonly Entry[]): Ticket {
    this.#check();
    const writer = this.#writer;
    checkEntries('log.repair', entries);
    for (const { index } of entries) {
      checkThat('log.repair', 'index', index, this.#image.index.has(index), 'in the log');
    }
    this.#admitEntries(entries);
    for (const entry of entries.map(copyOfEntry)) {
      writer.add({ type: frameTypes.repair, ...entry });
      this.#cache.pin(entry);
      writer.split();
    }
    this.#repairedBy = writer.commit();
    return this.#repairedBy;
  }

  settle(): Ticket {
    const image = this.#image;
    invariant(image.index.holeCount === 0, 'every corrupt entry is repaired or gone');
    this.#settledBy = this.#control({ type: frameTypes.settle, ...image.last, payload: noPayload });
    return this.#settledBy;
  }

  async checkFiles(): Promise<LostFiles> {
    this.#check();
    this.#checking ??= this.#leaveLostFiles()
      .catch((cause: unknown) => {
        this.fail(cause);
        return undefined;
      })
      .finally(() => (this.#checking = undefined));
    const lost = await this.#checking;
    this.#check();
    return lost as LostFiles;
  }

  hintCommit(index: number): void {
    checkValue('log.hintCommit', 'index', index, wholeCheck);
    this.#commitHint = Math.max(this.#commitHint, index);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close().finally(() => this.#end());
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** The disk has failed: nothing more is written. */
  fail(cause: unknown): void {
    if (this.#state !== 'open') return;
    const { folder, logger } = this.#ground;
    const problem = causeText(cause);
    this.#state = 'failed';
    this.#failure = storageError('STORAGE_FAILED', { context: { folder, problem }, cause });
    this.#writer.stop();
    logger.log('error', 'storage.failed', { folder, problem });
    this.#events.emit({ type: 'failed', error: this.#failure });
    this.#end();
  }

  onDurable(ticket: Ticket, lastIndex: number): void {
    this.#cache.trim(lastIndex);
    if (ticket >= this.#repairedBy) this.#cache.unpin();
    const [superfluous] = this.#superfluous;
    if (this.#dropping === undefined && superfluous !== undefined && superfluous.ticket <= ticket) {
      this.#dropping = this.#drop(ticket).finally(() => (this.#dropping = undefined));
    }
    if (this.#settledBy !== undefined && ticket >= this.#settledBy) {
      this.#settledBy = undefined;
      this.#forgetDamage().catch((cause: unknown) => this.fail(cause));
    }
    this.#events.emit({ type: 'durable', ticket });
    const isEmptier = this.#writer.queuedBytes * 2 <= this.#ground.config.queueBytesMax;
    if (isEmptier && !this.#isFull) this.onReady();
  }

  onFull(): void {
    const isFull = this.#isFull;
    if (this.#state !== 'open' || isFull === this.#hasReportedFull) return;
    this.#hasReportedFull = isFull;
    if (isFull) this.#events.emit({ type: 'full' });
    else this.#emitRoom();
  }

  onReady(): void {
    if (this.#isRefused && this.#state === 'open') this.#emitRoom();
  }

  onSegment(segment: SegmentFile): void {
    this.#segments.push(segment);
  }

  get #isFull(): boolean {
    return this.#pool.isFull || this.#writer.isStalled;
  }

  async #leaveLostFiles(): Promise<LostFiles> {
    const writer = this.#writer;
    const [state, snapshot] = [await this.#stateFile.lostFile(), await this.snapshots.lostFile()];
    const gone = new Set<SegmentFile>();
    for (const segment of this.#segments.slice()) {
      if (await isLost(this.#ground.disk, segment.file, segment.sizeBytes)) gone.add(segment);
    }
    await this.#pool.check();
    const segments = this.#segments.filter((segment) => gone.has(segment)).map(({ file }) => file);
    if (this.#state === 'open' && (segments.length > 0 || state !== undefined)) {
      if (gone.has(this.#segments.at(-1) as SegmentFile) && this.#pool.next !== undefined) writer.endSegment();
      writer.touchState();
      this.#planDrop(writer.commit());
    }
    return { segments, snapshot, state };
  }

  async #forgetDamage(): Promise<void> {
    const { disk, folder } = this.#ground;
    await this.snapshots.forgetDamaged();
    if (!this.damageSites.isEndLost) return;
    await disk.remove(lostEndFile(folder)).catch(() => {}); // an earlier `settle` has removed it
    await disk.syncDirectory(folder);
  }

  #end(): void {
    this.#retrying.end();
    this.#events.close();
    this.#ended.resolve(this.#failure);
  }

  #emitRoom(): void {
    this.#isRefused = false;
    this.#events.emit({ type: 'room' });
  }

  #check(): void {
    if (this.#state === 'closed') throw storageError('STORAGE_CLOSED', { context: { folder: this.#ground.folder } });
    if (this.#failure !== undefined) throw this.#failure;
  }

  #admitEntries(entries: readonly Entry[]): void {
    const { entryBytesMax: bytesMax } = this.#ground.config;
    let bytes = sideBytes;
    let largest = 0;
    for (const { payload } of entries) {
      if (payload.length > bytesMax) throw tooLong('An entry', payload.length, bytesMax);
      const frame = frameBytes(payload.length);
      bytes += frame;
      largest = Math.max(largest, frame);
    }
    this.#admit(bytes, largest, 'entries');
  }

  #admit(bytes: number, largest: number, purpose: 'entries' | 'control'): void {
    const { folder, config } = this.#ground;
    const writer = this.#writer;
    const { queuedBytes } = writer;
    const isQueueFull = purpose === 'entries' && queuedBytes > 0 && queuedBytes + bytes > config.queueBytesMax;
    if (!isQueueFull && writer.hasRoom(bytes, largest, purpose)) return;
    this.#isRefused = true;
    if (!isQueueFull) writer.needRoom(bytes);
    const isFull = writer.isStalled || (this.#pool.isFull && !isQueueFull);
    const code = isFull ? 'STORAGE_FULL' : 'STORAGE_BUSY';
    throw storageError(code, { context: { folder, queuedBytes } });
  }

  #control(content: { type: number; index: number; term: number; payload: Uint8Array }): Ticket {
    this.#check();
    const bytes = frameBytes(content.payload.length);
    this.#admit(bytes, bytes, 'control');
    this.#writer.add(content);
    return this.#writer.commit();
  }

  #saveHardState(bytes: Uint8Array): void {
    const writer = this.#writer;
    const image = this.#image;
    const sequence = (image.hardState?.sequence ?? 0) + 1;
    const payload = new Uint8Array(8 + bytes.length);
    payload.set(numbers(sequence));
    payload.set(bytes, 8);
    const frame = frameBytes(payload.length);
    if (writer.hasRoom(frame, frame, 'control')) writer.add({ type: frameTypes.hardState, ...image.last, payload });
    else writer.addToState(sequence, new Uint8Array(bytes));
  }

  #mark(): void {
    const writer = this.#writer;
    const image = this.#image;
    const hint = Math.min(this.#commitHint, image.index.last);
    const bytes = frameBytes(8);
    if (hint <= image.commitHint || !writer.hasRoom(bytes, bytes, 'entries')) return;
    writer.add({ type: frameTypes.mark, ...image.last, payload: numbers(hint) });
  }

  // Plans the removal of files without entries of the log, oldest first, because a newer file contains truncations of
  // older ones. They are removed after the ticket is synced.
  #planDrop(ticket: Ticket): void {
    const { index } = this.#image;
    const kept = this.#segments.findIndex(({ id }, at) => index.liveCount(id) > 0 || at === this.#segments.length - 1);
    const last = this.#segments[kept - 1];
    if (last !== undefined) this.#superfluous.push({ ticket, id: last.id });
  }

  async #drop(durable: Ticket): Promise<void> {
    let id = 0;
    while ((this.#superfluous[0]?.ticket ?? Infinity) <= durable) id = this.#superfluous.shift()?.id ?? id;
    try {
      for (let [oldest] = this.#segments; oldest !== undefined && oldest.id <= id; [oldest] = this.#segments) {
        this.#segments.shift();
        await this.#reader.whenFree(oldest.id);
        if (this.#state !== 'open') return;
        await this.#pool.recycle(oldest);
      }
    } catch (cause) {
      this.fail(cause);
    }
  }

  async #close(): Promise<void> {
    const writer = this.#writer;
    this.#retrying.end();
    if (this.#checking !== undefined) await this.#checking;
    if (this.#state === 'open') {
      this.#mark();
      writer.commit();
      // Does not wait for a full disk. The waiting entries were never acknowledged.
      if (!writer.isStalled) await writer.idle();
    }
    const isSound = this.#state === 'open';
    if (isSound) this.#state = 'closed';
    writer.stop();
    const { folder, logger } = this.#ground;
    // All entries are synced, so an older note is still true.
    if (isSound) {
      await writer
        .noteEnd()
        .catch((cause: unknown) => logger.log('warn', 'storage.state-unsaved', { folder, problem: causeText(cause) }));
    }
    await this.#pool.close();
    await this.#dropping;
    await this.snapshots.close();
    await this.#unlock();
  }
}

/** The entries of an open or inspected log. `check` throws if it can no longer be read. */
export function createEntries(image: LogImage, cache: TailCache, reader: LogReader, check: () => void): LogEntries {
  const peek = (from: number, to: number, bytesMax: number): readonly Entry[] | undefined => {
    const found: Entry[] = [];
    let bytes = 0;
    for (let index = from; index <= Math.min(to, image.index.last); index++) {
      const entry = cache.get(index);
      if (entry === undefined) break;
      if (found.length > 0) bytes += frameBytes(entry.payload.length);
      if (bytes > bytesMax) break;
      found.push(copyOfEntry(entry));
    }
    return found.length === 0 ? undefined : found;
  };
  return {
    get firstIndex() {
      return image.index.first;
    },
    get lastIndex() {
      return image.index.last;
    },
    term(index) {
      const term = image.term(index);
      return term === 0 && index > 0 ? undefined : term;
    },
    peek(from, to, bytesMax) {
      checkRange('entries.peek', from, to, bytesMax);
      return peek(from, to, bytesMax);
    },
    async read(from, to, bytesMax) {
      check();
      checkRange('entries.read', from, to, bytesMax);
      checkThat('entries.read', 'from', from, image.index.has(from) && to >= from, 'an index in the log, at most `to`');
      return peek(from, to, bytesMax) ?? (await reader.read(from, Math.min(to, image.index.last), bytesMax));
    },
    async readStored(from, to, bytesMax) {
      check();
      checkRange('entries.readStored', from, to, bytesMax);
      checkThat('entries.readStored', 'from', from, image.index.has(from) && to >= from, 'an index in the log');
      return reader.read(from, Math.min(to, image.index.last), bytesMax);
    },
  };
}

function checkRange(call: string, from: number, to: number, bytesMax = Infinity): void {
  checkValue(call, 'from', from, wholeCheck);
  checkValue(call, 'to', to, limitCheck);
  checkValue(call, 'bytesMax', bytesMax, limitCheck);
}

function tooLong(what: string, bytes: number, bytesMax: number): GrpError {
  return storageError('STORAGE_TOO_LONG', { context: { what, bytes, bytesMax } });
}

/** An old segment is shortened only if it has more unused bytes than this. */
const unusedBytesMax = 65_536;

// Segments of earlier starts are not continued, so their unused bytes are released. Otherwise, each restart of an idle
// program would need some further MiB.
async function shortened(
  disk: Disk,
  segments: readonly SegmentFile[],
  ends: ReadonlyMap<number, number>,
): Promise<readonly SegmentFile[]> {
  return Promise.all(
    segments.map(async (segment) => {
      const sizeBytes = ends.get(segment.id) ?? segment.sizeBytes;
      if (segment.sizeBytes - sizeBytes <= unusedBytesMax) return segment;
      await disk.truncate(segment.file, sizeBytes);
      return { ...segment, sizeBytes };
    }),
  );
}

/** What is on the disk when a log is opened. */
export interface Finding {
  readonly found: RecoveredLog;
  readonly snapshots: SnapshotStore;
  readonly state: StateFile;
}

// Reads the entries of the last batch. Its sync may have failed, so they may be only in memory.
async function newest({ image, tail }: RecoveredLog, reader: LogReader): Promise<readonly FrameContent[]> {
  const { index } = image;
  const isInBatch = (at: number): boolean => {
    const { segment, offset } = index.position(at);
    return segment === tail.segment && segment !== 0 && offset >= tail.batchStart;
  };
  let from = index.last + 1;
  while (from > index.first && isInBatch(from - 1)) from--;
  const copies: FrameContent[] = [];
  // Repaired entries can be anywhere. There are at most as many as fit into a batch.
  for (let at = index.first; index.liveCount(tail.segment) > 0 && at < from; at++) {
    if (isInBatch(at)) copies.push(...(await frames(reader, frameTypes.repair, at, at)));
  }
  if (from <= index.last) copies.push(...(await frames(reader, frameTypes.entry, from, index.last)));
  return copies;
}

async function frames(reader: LogReader, type: number, from: number, to: number): Promise<readonly FrameContent[]> {
  const contents: FrameContent[] = [];
  for (let at = from; at <= to;) {
    const entries = await reader.read(at, to, Number.MAX_SAFE_INTEGER);
    for (const entry of entries) contents.push({ type, ...entry });
    at += entries.length;
  }
  return contents;
}
