// The write-ahead log: its public interface `Log`, and the class `OpenLog`, which `openLog` (open-log.ts) creates after
// recovery. The log stores entries, snapshots and "hard state", a small value such as Raft's term and vote.
//
// Every change is appended as a record ("frame") to a series of preallocated files ("segments"). Frames are written in
// "batches", with one sync each. A separate "state file" holds a second copy of the hard state, and records how far the
// log is synced. PROTOCOL.md describes the format.
//
// `OpenLog` validates calls, applies backpressure, emits events and retires old segments. It delegates the rest:
// - `LogImage` is the state in memory, including the position of each entry on disk.
// - `LogWriter` writes and syncs frames in batches.
// - `SegmentPool` prepares new segments and recycles old ones.
// - `TailCache` and `LogReader` serve reads, from memory and from disk.
// - `SnapshotStore` manages the snapshot files.
//
// A log is `open` until `close` makes it `closed` or a disk error makes it `failed`. Neither can be undone. A full disk
// is not a failure: the log refuses entries until there is space again. It keeps some space for "control frames"
// (hard state, truncate, compact, reset and settle), so that a compaction can still free the disk.
//
// A log that recovery found corrupt still opens, and describes the problem in `recovered.damage`. Its user restores the
// entries from other servers, with `repair`, `truncate` or `reset`, and then calls `settle`.
import {
  invariant,
  type Cancel,
  type Closable,
  type Disk,
  type GrpError,
  type IterateOptions,
  type Listenable,
  type Report,
} from '@grp/core';
import {
  causeText,
  Events,
  withResolvers,
  callbackError,
  checkOptions,
  checkValue,
  is,
  type OptionChecks,
} from '@grp/core/internal';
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
  /** The index of the first entry, or `lastIndex + 1` if there are no entries. */
  readonly firstIndex: number;
  readonly lastIndex: number;
  /**
   * Returns the term of an entry in the log, or of the last compacted entry. Returns undefined for any other index, and
   * if corruption has made the term unknown.
   */
  term(index: number): number | undefined;
  /** Like `read`, but synchronous. Returns only entries that are in memory, or undefined if the first one is not. */
  peek(from: number, to: number, bytesMax: number): readonly Entry[] | undefined;
  /**
   * Returns the entries from `from` to `to`, inclusive, or a prefix of them. The result always contains the first
   * entry, followed by at most about `bytesMax` bytes of further entries. It stops before a corrupt entry.
   * @throws GrpError STORAGE_DAMAGED if the first entry is corrupt
   */
  read(from: number, to: number, bytesMax: number): Promise<readonly Entry[]>;
  /** Like `read`, but bypasses the cache, so that it detects corruption on disk. Use it only for synced entries. */
  readStored?(from: number, to: number, bytesMax: number): Promise<readonly Entry[]>;
}

/**
 * A write-ahead log with hard state and snapshots. Changes take effect in memory immediately, in the order of the
 * calls, and do not wait for the disk. Each change returns a ticket, which is a sequence number. The change is synced
 * when the event `durable` reports that ticket or a higher one.
 */
export interface Log extends Listenable<LogEvent>, Closable {
  /** The state of the log when it was opened. */
  readonly recovered: Recovered;
  /** The files in which the corruption in `recovered.damage` was found. */
  readonly damageSites?: DamageSites;
  /**
   * The last entry that is known to have been synced, if the end of the log is lost or unreadable. The log records this
   * with a delay of about a second, so entries from the last second before a crash may have followed it.
   */
  readonly lostLast?: LogPoint | undefined;
  readonly entries: LogEntries;
  readonly snapshots: Snapshots;
  /** The setting `entryBytesMax`. */
  readonly entryBytesMax?: number;
  /**
   * Stores `hardState`, if given, and then appends `entries`, which may be empty. The entries must have consecutive
   * indexes that continue the log. The call accepts everything or nothing.
   *
   * With `copy: false`, the log keeps the payloads instead of copying them, so never modify them afterwards. With
   * `cache: false`, it keeps only a few entries in memory once they are synced.
   * @throws GrpError STORAGE_FULL (hard state alone is still accepted), STORAGE_BUSY, STORAGE_TOO_LONG, STORAGE_FAILED,
   * STORAGE_CLOSED
   */
  append(entries: readonly Entry[], hardState?: Uint8Array, options?: AppendOptions): Ticket;
  /** Removes the entries from this index on. Never use it for committed entries. @throws as `append` */
  truncate(from: number): Ticket;
  /**
   * Removes the entries up to and including this index, which the latest snapshot must cover. Their files are deleted
   * later.
   * @throws as `append`
   */
  compact(to: number): Ticket;
  /**
   * Removes all entries, so that the log continues after `point`. A committed snapshot must cover that point.
   * @throws as `append`
   */
  reset(point: LogPoint): Ticket;
  /** Replaces corrupt entries with copies fetched from other servers. @throws as `append` */
  repair(entries: readonly Entry[]): Ticket;
  /**
   * Declares the corruption resolved, so that it is not reported again. Call this when no entry is corrupt or uncertain
   * any more.
   */
  settle(): Ticket;
  /**
   * Looks for files of the log that another program has removed, replaced or truncated. If the current segment is among
   * them, the log moves on to a new segment, provided that the disk has space for one. If the whole directory was
   * removed or replaced, the log fails.
   * @throws GrpError STORAGE_FAILED, STORAGE_CLOSED
   */
  checkFiles?(): Promise<LostFiles>;
  /**
   * Records the commit index, to be returned as `recovered.commitHint` after a restart. It is written with the next
   * `append` or at `close`.
   */
  hintCommit(index: number): void;
  /**
   * Waits until all changes are synced, and releases the directory. It stops waiting if the log fails or a write finds
   * the disk full. Further calls do nothing.
   */
  close(): Promise<void>;
  /** The same as `close`. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** How `append` keeps the entries. */
interface AppendOptions {
  /** Whether the log copies the payloads (default true). */
  readonly copy?: boolean;
  /** Whether the log uses its full cache for synced entries (default true). */
  readonly cache?: boolean;
}

const appendChecks: OptionChecks<AppendOptions> = { copy: is.boolean, cache: is.boolean };
const eventNames: readonly LogEvent['type'][] = ['durable', 'failed', 'full', 'room'];
const noPayload = new Uint8Array(0);
/** An upper bound on the size of the two frames that `append` may add to the entries: commit hint and hard state. */
const extraBytesMax = 2 * frameBytes(8 + hardStateBytesMax);

/** The implementation of `Log`; see `openLog`. */
export class OpenLog implements Log, LogOwner {
  readonly recovered: Recovered;
  readonly damageSites: DamageSites;
  readonly lostLast: LogPoint | undefined;
  readonly entries: LogEntries;
  readonly snapshots: SnapshotStore;
  readonly entryBytesMax: number;
  readonly #ended = withResolvers<Error | undefined>();
  /** If the disk fails, this resolves immediately, but `close` must still be called to release the directory. */
  readonly closed = this.#ended.promise;
  /** The disk, directory, clock, logger and settings, which all parts of the log share. */
  readonly #ground: LogGround;
  /** Between its `begin` and `end`, disk calls that fail for lack of a file descriptor are retried. */
  readonly #retrying: RetryingDisk;
  readonly #image: LogImage;
  readonly #cache: TailCache;
  readonly #reader: LogReader;
  readonly #pool: SegmentPool;
  readonly #stateFile: StateFile;
  readonly #writer: LogWriter;
  readonly #unlock: () => Promise<void>;
  /** The segments in use, oldest first. The last one is the "active" segment, to which frames are appended. */
  #segments: SegmentFile[] = [];
  readonly #events: Events<LogEvent>;
  #state: 'open' | 'failed' | 'closed' = 'open';
  #failure: GrpError | undefined;
  /** The highest index passed to `hintCommit`. `#image.commitHint` is the last value that was added to the log. */
  #commitHint: number;
  /** Whether a change has been refused, so that its caller is waiting for the event `room`. */
  #isRefused = false;
  /** The value of `#isFull` that the listeners were last told about. */
  #hasReportedFull = false;
  /** The ticket of a `settle` call that is not durable yet. */
  #settledBy: Ticket | undefined;
  /** The ticket of the latest `repair`. The repaired entries stay pinned in the cache until it is durable. */
  #repairedBy = 0;
  /** Each item says that the segments up to `id` can be dropped once `ticket` is durable. The oldest item is first. */
  readonly #plannedDrops: { readonly ticket: Ticket; readonly id: number }[] = [];
  /** The runs of `#drop` and `checkFiles` that are in progress, and the result of the first `close`. */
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
    this.entries = createEntries(image, this.#cache, this.#reader, () => this.#throwIfEnded());
  }

  /**
   * Finishes opening the log. Starts a new segment, and copies the entries of the last recovered batch (`tail`) into
   * it, because that batch's sync may have failed. `previous` is the point just before the batch, to which the new
   * segment links. `spares` are unused files that the pool can reuse.
   */
  async begin(found: RecoveredLog): Promise<void> {
    const { tail, previous, spares } = found;
    const pool = this.#pool;
    await pool.adopt(spares);
    const copies = await readLastBatch(found, this.#reader);
    const first = await pool.makeFirst(openingBytesOf(copies));
    await this.#writer.begin(first, previous, copies);

    // If the copied batch was the only one in its segment, that segment is now superseded and can be recycled.
    const isSuperseded = (id: number): boolean => id > previous.id && id === tail.segment;
    const kept = found.segments.filter(({ id }) => !isSuperseded(id));
    // Don't shorten the segments of a damaged log. Its corrupt bytes stay on disk until a compaction removes them.
    const isUndamaged = this.recovered.damage === undefined;
    this.#segments = [...(isUndamaged ? await releaseUnusedSpace(this.#ground.disk, kept, found.ends) : kept), first];
    for (const old of found.segments) if (isSuperseded(old.id)) await pool.recycle(old);
    this.#planDrop(0); // Ticket 0: fully compacted old segments need not wait for any particular change.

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
    this.#throwIfEnded();
    checkEntries('log.append', entries);
    if (hardState !== undefined) checkValue('log.append', 'hardState', hardState, is.bytes);
    const { copy = true, cache = true } = checkOptions('log.append', options, appendChecks);
    const writer = this.#writer;
    let expected = this.#image.index.last + 1;
    for (const { index } of entries) {
      checkThat('log.append', 'index', index, index === expected, 'such that the entries follow the last one');
      expected++;
    }
    if (hardState !== undefined && hardState.length > hardStateBytesMax) {
      throw tooLong('Hard state', hardState.length, hardStateBytesMax);
    }
    // A call with only hard state is never refused, because the hard state can fall back to the state file.
    if (entries.length > 0 || hardState === undefined) this.#admitEntries(entries);

    this.#addCommitMark();
    if (hardState !== undefined) this.#saveHardState(hardState);
    if (entries.length > 0) this.#cache.isSmall = !cache;
    for (const entry of entries) {
      const { index, term, payload } = entry;
      writer.add({ type: frameTypes.entry, index, term, payload });
      this.#cache.push(copy ? copyOfEntry(entry) : entry);
      writer.split(); // ends the batch if it has reached its size limit
    }
    return writer.commit();
  }

  truncate(from: number): Ticket {
    const image = this.#image;
    checkValue('log.truncate', 'from', from, wholeCheck);
    checkThat('log.truncate', 'from', from, from > image.compacted.index, 'after the last compacted entry');
    // Clamp the index. The frame implies that all entries before its index exist, so a higher index would make the
    // entries in between appear corrupt.
    const index = Math.min(from, image.index.last + 1);
    const term = image.term(index - 1) ?? 0;
    const ticket = this.#addControlFrame({ type: frameTypes.truncate, index, term, payload: noPayload });
    this.#cache.truncate(from);
    return ticket;
  }

  compact(to: number): Ticket {
    const image = this.#image;
    checkValue('log.compact', 'to', to, is.whole({ min: -Infinity }));
    checkThat('log.compact', 'to', to, to <= (this.snapshots.latest?.index ?? 0), 'an index that a snapshot covers');
    checkThat('log.compact', 'to', to, to <= image.index.last, 'an index in the log');
    const term = image.term(to);
    // There is nothing to remove, but the caller still needs a ticket.
    if (to <= image.compacted.index || term === undefined) return this.#writer.commit();
    const ticket = this.#addControlFrame({ type: frameTypes.compact, ...image.last, payload: numbers(to, term) });
    this.#planDrop(ticket);
    return ticket;
  }

  reset(point: LogPoint): Ticket {
    checkPoint('log.reset', 'point', point);
    const { index, term } = point;
    checkThat('log.reset', 'index', index, index <= (this.snapshots.latest?.index ?? 0), 'one that a snapshot covers');
    const ticket = this.#addControlFrame({ type: frameTypes.reset, index, term, payload: noPayload });
    this.#cache.clear();
    this.#planDrop(ticket);
    return ticket;
  }

  repair(entries: readonly Entry[]): Ticket {
    this.#throwIfEnded();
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
    this.#settledBy = this.#addControlFrame({ type: frameTypes.settle, ...image.last, payload: noPayload });
    return this.#settledBy;
  }

  async checkFiles(): Promise<LostFiles> {
    this.#throwIfEnded();
    this.#checking ??= this.#handleLostFiles()
      .catch((cause: unknown) => {
        this.fail(cause);
        return undefined;
      })
      .finally(() => (this.#checking = undefined));
    const lost = await this.#checking;
    this.#throwIfEnded();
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

  /** Stops the log for good after a disk error. */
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

  // The writer and the pool call the next four methods (`LogOwner`). This one says that all changes up to `ticket` are
  // synced, and with them the entries up to `lastIndex`.
  onDurable(ticket: Ticket, lastIndex: number): void {
    this.#cache.trim(lastIndex);
    if (ticket >= this.#repairedBy) this.#cache.unpin();

    const [planned] = this.#plannedDrops;
    if (this.#dropping === undefined && planned !== undefined && planned.ticket <= ticket) {
      this.#dropping = this.#drop(ticket).finally(() => (this.#dropping = undefined));
    }

    if (this.#settledBy !== undefined && ticket >= this.#settledBy) {
      this.#settledBy = undefined;
      this.#forgetDamage().catch((cause: unknown) => this.fail(cause));
    }

    this.#events.emit({ type: 'durable', ticket });
    const isHalfEmpty = this.#writer.queuedBytes * 2 <= this.#ground.config.queueBytesMax;
    if (isHalfEmpty && !this.#isFull) this.onReady();
  }

  // The disk has become full, or has space again.
  onFull(): void {
    const isFull = this.#isFull;
    if (this.#state !== 'open' || isFull === this.#hasReportedFull) return;
    this.#hasReportedFull = isFull;
    if (isFull) this.#events.emit({ type: 'full' });
    else this.#emitRoom();
  }

  // A file has been prepared or the write queue is at most half full, so a refused change may now fit.
  onReady(): void {
    if (this.#isRefused && this.#state === 'open') this.#emitRoom();
  }

  // The writer has moved on to a new active segment.
  onSegment(segment: SegmentFile): void {
    this.#segments.push(segment);
  }

  // The pool cannot prepare a file, or the writer is "stalled": it is retrying a write that found the disk full.
  get #isFull(): boolean {
    return this.#pool.isFull || this.#writer.isStalled;
  }

  // Implements `checkFiles`. Moves away from a lost active segment, and has the state file written again.
  async #handleLostFiles(): Promise<LostFiles> {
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
      writer.requestStateWrite();
      this.#planDrop(writer.commit());
    }
    return { segments, snapshot, state };
  }

  // Once a `settle` is durable, deletes the corrupt snapshots and the file that marks a lost end of the log.
  async #forgetDamage(): Promise<void> {
    const { disk, folder } = this.#ground;
    await this.snapshots.forgetDamaged();
    if (!this.damageSites.isEndLost) return;
    await disk.remove(lostEndFile(folder)).catch(() => {}); // an earlier `settle` may have removed it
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

  #throwIfEnded(): void {
    if (this.#state === 'closed') throw storageError('STORAGE_CLOSED', { context: { folder: this.#ground.folder } });
    if (this.#failure !== undefined) throw this.#failure;
  }

  #admitEntries(entries: readonly Entry[]): void {
    const { entryBytesMax: bytesMax } = this.#ground.config;
    let bytes = extraBytesMax;
    let largest = 0;
    for (const { payload } of entries) {
      if (payload.length > bytesMax) throw tooLong('An entry', payload.length, bytesMax);
      const frame = frameBytes(payload.length);
      bytes += frame;
      largest = Math.max(largest, frame);
    }
    this.#admit(bytes, largest, 'entries');
  }

  // Throws unless the writer can accept frames with a total size of `bytes`, the largest of which has `largest` bytes.
  // The queue limit does not apply to control frames. Nor does it apply while the queue is empty, because an append
  // larger than the limit could otherwise never succeed.
  #admit(bytes: number, largest: number, purpose: 'entries' | 'control'): void {
    const { folder, config } = this.#ground;
    const writer = this.#writer;
    const { queuedBytes } = writer;
    const isQueueFull = purpose === 'entries' && queuedBytes > 0 && queuedBytes + bytes > config.queueBytesMax;
    if (!isQueueFull && writer.hasRoom(bytes, largest, purpose)) return;
    this.#isRefused = true;
    // Have a large enough segment prepared, so that a retry can succeed.
    if (!isQueueFull) writer.needRoom(bytes);
    const isFull = writer.isStalled || (this.#pool.isFull && !isQueueFull);
    const code = isFull ? 'STORAGE_FULL' : 'STORAGE_BUSY';
    throw storageError(code, { context: { folder, queuedBytes } });
  }

  // Adds and commits a truncate, compact, reset or settle frame.
  #addControlFrame(content: { type: number; index: number; term: number; payload: Uint8Array }): Ticket {
    this.#throwIfEnded();
    const bytes = frameBytes(content.payload.length);
    this.#admit(bytes, bytes, 'control');
    this.#writer.add(content);
    return this.#writer.commit();
  }

  // Stores the hard state in a frame, or only in the state file if the segments have no space. An 8-byte sequence
  // number precedes it, so that recovery can tell which of the two copies is newer.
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

  // Adds a frame with the commit hint, if the hint has advanced. It is only a hint, so it is skipped if space is short.
  #addCommitMark(): void {
    const writer = this.#writer;
    const image = this.#image;
    const hint = Math.min(this.#commitHint, image.index.last);
    const bytes = frameBytes(8);
    if (hint <= image.commitHint || !writer.hasRoom(bytes, bytes, 'entries')) return;
    writer.add({ type: frameTypes.mark, ...image.last, payload: numbers(hint) });
  }

  // Plans to drop the leading segments that no longer hold any entries, once `ticket` is durable. The active
  // segment always stays. So does a segment without entries that follows one with entries, because it may record a
  // truncation of the older segment's entries.
  #planDrop(ticket: Ticket): void {
    const { index } = this.#image;
    const kept = this.#segments.findIndex(({ id }, at) => index.liveCount(id) > 0 || at === this.#segments.length - 1);
    const last = this.#segments[kept - 1];
    if (last !== undefined) this.#plannedDrops.push({ ticket, id: last.id });
  }

  // Carries out the drops planned for tickets up to `durable`. Each segment is recycled once its reads have finished.
  async #drop(durable: Ticket): Promise<void> {
    let id = 0;
    while ((this.#plannedDrops[0]?.ticket ?? Infinity) <= durable) id = this.#plannedDrops.shift()?.id ?? id;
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
      this.#addCommitMark();
      writer.commit();
      // Don't wait for a full disk. The queued entries were never acknowledged, so it is safe to lose them.
      if (!writer.isStalled) await writer.idle();
    }
    const isCleanClose = this.#state === 'open';
    if (isCleanClose) this.#state = 'closed';
    writer.stop();
    const { folder, logger } = this.#ground;
    // Record in the state file how far the log is synced. A failure only needs a warning, because the previous record
    // is still true, just less recent.
    if (isCleanClose) {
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

/** Creates the `LogEntries` of an open or inspected log. `check` must throw if the log can no longer be read. */
export function createEntries(image: LogImage, cache: TailCache, reader: LogReader, check: () => void): LogEntries {
  const peek = (from: number, to: number, bytesMax: number): readonly Entry[] | undefined => {
    const entries: Entry[] = [];
    let bytes = 0;
    for (let index = from; index <= Math.min(to, image.index.last); index++) {
      const entry = cache.get(index);
      if (entry === undefined) break;
      if (entries.length > 0) bytes += frameBytes(entry.payload.length);
      if (bytes > bytesMax) break;
      entries.push(copyOfEntry(entry));
    }
    return entries.length === 0 ? undefined : entries;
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
      // In the image, term 0 means that corruption has made the term unknown. Only index 0 really has that term.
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

// Truncates the segments of earlier runs to the end of their data. The log never appends to them again, and without
// this, each restart of an idle program would use up a few more MiB.
async function releaseUnusedSpace(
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

/** Everything that was read from the log's directory while opening it. */
export interface Finding {
  readonly found: RecoveredLog;
  readonly snapshots: SnapshotStore;
  readonly state: StateFile;
}

// Reads the entries and repairs of the last batch that recovery found, so that they can be written again. The sync of
// that batch may have failed, in which case its bytes may exist only in the operating system's cache.
async function readLastBatch({ image, tail }: RecoveredLog, reader: LogReader): Promise<readonly FrameContent[]> {
  const { index } = image;
  const isInBatch = (at: number): boolean => {
    const { segment, offset } = index.position(at);
    // Segment 0 stands for a corrupt entry, which has no position on disk.
    return segment === tail.segment && segment !== 0 && offset >= tail.batchStart;
  };
  let from = index.last + 1;
  while (from > index.first && isInBatch(from - 1)) from--;
  const copies: FrameContent[] = [];
  // The batch may also contain repairs, which can have any earlier index.
  for (let at = index.first; index.liveCount(tail.segment) > 0 && at < from; at++) {
    if (isInBatch(at)) copies.push(...(await readAsFrames(reader, frameTypes.repair, at, at)));
  }
  if (from <= index.last) copies.push(...(await readAsFrames(reader, frameTypes.entry, from, index.last)));
  return copies;
}

async function readAsFrames(
  reader: LogReader,
  type: number,
  from: number,
  to: number,
): Promise<readonly FrameContent[]> {
  const contents: FrameContent[] = [];
  for (let at = from; at <= to;) {
    const entries = await reader.read(at, to, Number.MAX_SAFE_INTEGER);
    for (const entry of entries) contents.push({ type, ...entry });
    at += entries.length;
  }
  return contents;
}
