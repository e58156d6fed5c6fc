// Prepares the log's segment files in the background, and recycles the files that the log no longer needs.
//
// The log is stored in a series of files ("segments"), and its writer appends to the newest, the "active" segment.
//
// A prepared segment already has its full size, its header and a synced directory entry. So the writer can switch to it
// with a single write, and a full disk is noticed while the active segment still has space. The pool holds:
// - `next`: the prepared segment, which the writer takes when the active one is full.
// - `#spares`: old files that can become the next segment by a rename, which avoids filling a new file with zeros.
// - `#reserve`: files set aside for restarts. Opening the log always begins a new segment, and must succeed even if the
//   disk is full.
//
// The pool prepares one file at a time, and `next` comes before the reserve. If the disk is full, it tells its owner
// and retries every `fullRetryMs`. Any other error makes the log fail.
import { GrpError, type Cancel, type Clock, type Disk, type Logger } from '@grp/core';
import { sleep } from '@grp/core/internal';
import type { LogConfig } from './config.ts';
import { isLost, unlessGone } from './lost-files.ts';
import { encodeSegmentHeader, segmentName, type SegmentFile } from './segment.ts';
import type { Ticket } from './types.ts';

/** The dependencies and settings that all parts of a log share. */
export interface LogGround {
  readonly disk: Disk;
  readonly folder: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly config: LogConfig;
}

/** The callbacks through which the writer and the pool report to the log. */
export interface LogOwner {
  /** All changes up to the sequence number `ticket` are synced, and with them the entries up to `lastIndex`. */
  onDurable(ticket: Ticket, lastIndex: number): void;
  /** The pool or the writer has found the disk full, or has found that it has space again. */
  onFull(): void;
  /** The pool has finished preparing a file, so an append that was refused may now fit. */
  onReady(): void;
  /** The writer has switched to this segment. */
  onSegment(segment: SegmentFile): void;
  /** The disk has failed. */
  fail(cause: unknown): void;
}

/** How many spare files are normally kept. More would only take up space. */
const sparesMax = 1;
/**
 * How many files are kept for restarts. Two are enough, because each restart can reuse the unfinished segment of the
 * previous one.
 */
const reserveCount = 2;
/**
 * Even on a full disk, a segment that has been shortened below this size is not reused. The log keeps some space free
 * at the end of its last available segment, so that it can still record a compaction when the disk is full. As soon as
 * a next segment exists, entries may use up that space in the active one. If the next segment were too small to provide
 * the space in turn, the log would refuse the very compaction that would free the disk.
 */
const reusedBytesMin = 65_536;
/** A large segment is filled with zeros in steps of this size, because the log's own syncs have to wait for a step. */
const stepBytes = 524_288;
/** A segment of up to this size is filled in a single step. */
const unpacedBytesMax = 4_194_304;
/**
 * After each step, sleep this many times the step's duration (at most `pauseMsMax`), so that log writes get the disk.
 */
const pauseFactor = 4;
const pauseMsMax = 20;

export class SegmentPool {
  readonly #ground: LogGround;
  readonly #owner: LogOwner;
  #idMax: number;
  /**
   * The size of the next new file. It starts small and grows with each segment, so that an idle log uses little space.
   */
  #sizeBytes: number;
  /** The prepared segment, or undefined while none is ready. */
  next: SegmentFile | undefined;
  /** The size that `next` must have for a refused append to fit, or 0 if no such request is pending. */
  #neededBytes = 0;
  readonly #spares: SegmentFile[] = [];
  readonly #reserve: SegmentFile[] = [];
  /** The preparation in progress, if any. */
  #making: Promise<void> | undefined;
  /** Whether the next segment is needed soon, so that it is filled without pauses. */
  #isHurried = false;
  /** Whether the last attempt to prepare a file failed because the disk is full. */
  isFull = false;
  #isClosed = false;
  #cancelRetry: Cancel = () => {};

  /** `idMax` is the highest id already in use. New segments get higher ids. */
  constructor(ground: LogGround, idMax: number, owner: LogOwner) {
    this.#ground = ground;
    this.#owner = owner;
    this.#idMax = idMax;
    this.#sizeBytes = ground.config.firstSegmentBytes;
  }

  /**
   * Hands over the prepared segment, and starts to prepare another. A new file will be four times as large, up to
   * `segmentBytes`.
   */
  take(): SegmentFile | undefined {
    const taken = this.next;
    this.next = undefined;
    this.#isHurried = false;
    this.#sizeBytes = Math.min(this.#ground.config.segmentBytes, this.#sizeBytes * 4);
    this.prepare();
    return taken;
  }

  /** Makes the preparation of the next segment run without pauses. */
  hurry(): void {
    this.#isHurried = true;
  }

  /**
   * Starts to replace the prepared segment if it is smaller than `bytesMin`. `onReady` is called when the larger
   * segment is ready. If no segment is prepared yet, this only speeds up its preparation.
   */
  enlarge(bytesMin: number): void {
    this.hurry();
    const neededBytes = Math.min(this.#ground.config.segmentBytes, bytesMin);
    const isAlreadyRequested = neededBytes <= this.#neededBytes;
    if (this.next === undefined || isAlreadyRequested) return;
    this.#neededBytes = neededBytes;
    this.#sizeBytes = Math.max(this.#sizeBytes, this.#neededBytes);
    this.prepare();
  }

  /**
   * Creates the first segment after the log is opened, with at least `bytesMin` bytes. Only this call may use a file
   * from the reserve.
   * @throws errors of the disk
   */
  async makeFirst(bytesMin: number): Promise<SegmentFile> {
    this.hurry();
    const usable = [this.#spares, this.#reserve].find((spares) => (spares.at(-1)?.sizeBytes ?? 0) >= bytesMin);
    this.#sizeBytes = Math.max(this.#sizeBytes, bytesMin);
    return this.#make(usable?.pop());
  }

  // Creates a segment with a new id, by renaming `spare` if that file is still intact, and otherwise from a new file.
  async #make(spare: SegmentFile | undefined): Promise<SegmentFile> {
    const { disk, folder } = this.#ground;
    const id = ++this.#idMax;
    const file = segmentName(folder, id);
    const reused = spare && (await this.#dropIfLost(spare)) ? undefined : spare;
    const sizeBytes = reused?.sizeBytes ?? this.#sizeBytes;
    if (reused === undefined) await this.#allocate(file, sizeBytes);
    else await disk.rename(reused.file, file);
    const made = { id, file, sizeBytes };
    await disk.write(file, 0, encodeSegmentHeader(made));
    await disk.sync(file);
    await disk.syncDirectory(folder);
    return made;
  }

  /**
   * Starts to prepare the next segment or, if that is ready, a missing reserve file. Does nothing if a file is already
   * being prepared.
   */
  prepare(): void {
    if (this.#isClosed || this.#making !== undefined) return;
    const needsNext = this.next === undefined || this.next.sizeBytes < this.#neededBytes;
    if (!needsNext && this.#reserve.length >= reserveCount) return;
    this.#cancelRetry();
    this.#making = (needsNext ? this.#makeNext() : this.#makeReserve()).then(
      () => {
        this.#making = undefined;
        this.#setFull(false);
        this.#owner.onReady();
        this.prepare();
      },
      (cause: unknown) => {
        this.#making = undefined;
        this.#onPrepareError(cause);
      },
    );
  }

  /** Keeps a segment that the log no longer needs as a spare or reserve file, or else deletes it. */
  async recycle(file: SegmentFile): Promise<void> {
    const { disk, folder, config } = this.#ground;
    const fitsReserve = this.#reserve.length < reserveCount && file.sizeBytes >= config.firstSegmentBytes;
    const isUsable = file.sizeBytes >= Math.min(reusedBytesMin, config.firstSegmentBytes);
    // Normally, a spare must be as large as a new file would be. On a full disk, a smaller one is better than none.
    const isWantedAsSpare =
      (this.isFull && isUsable) || (this.#spares.length < sparesMax && file.sizeBytes >= this.#sizeBytes);
    if ((isWantedAsSpare || fitsReserve) && !(await this.#dropIfLost(file))) {
      const spare = { ...file, file: segmentName(folder, file.id, 'spare') };
      await disk.rename(file.file, spare.file);
      // Refill the reserve first, unless the disk is full and the log is waiting for its next segment.
      if (fitsReserve && !(this.isFull && this.next === undefined)) this.#reserve.push(await this.#shorten(spare));
      else this.#spares.push(spare);
    } else await disk.remove(file.file).catch(unlessGone);
    await disk.syncDirectory(folder);
    if (this.isFull) this.prepare();
  }

  /**
   * Replaces the prepared segment and the reserve files if another program has removed, replaced or truncated them.
   * Then waits for the preparation in progress if no next segment is ready.
   */
  async check(): Promise<void> {
    const { disk } = this.#ground;
    for (const file of [this.next, ...this.#reserve]) {
      if (file === undefined || !(await isLost(disk, file.file, file.sizeBytes))) continue;
      if (file === this.next) this.next = undefined;
      else if (this.#reserve.includes(file)) this.#reserve.splice(this.#reserve.indexOf(file), 1);
      else continue; // the writer took this segment during the check
      await disk.remove(file.file).catch(unlessGone);
    }
    if (!this.isFull) this.prepare();
    if (this.next !== undefined) return;
    this.hurry();
    await this.#making;
  }

  // Returns whether another program has removed, replaced or truncated the file, and if so deletes what is left of it.
  async #dropIfLost({ file, sizeBytes }: SegmentFile): Promise<boolean> {
    const { disk } = this.#ground;
    if (!(await isLost(disk, file, sizeBytes))) return false;
    await disk.remove(file).catch(unlessGone);
    return true;
  }

  /** Takes over the unused files that recovery found, and deletes those that are too small or not needed. */
  async adopt(spares: readonly SegmentFile[]): Promise<void> {
    for (const spare of spares) {
      const isUsable = spare.sizeBytes >= this.#ground.config.firstSegmentBytes;
      if (isUsable && this.#reserve.length < reserveCount) this.#reserve.push(await this.#shorten(spare));
      else if (isUsable && this.#spares.length < sparesMax) this.#spares.push(await this.#shorten(spare));
      else await this.#ground.disk.remove(spare.file);
    }
  }

  // Truncates a file to `firstSegmentBytes`, the size with which the log starts after a restart.
  async #shorten(spare: SegmentFile): Promise<SegmentFile> {
    const { disk, config } = this.#ground;
    const sizeBytes = config.firstSegmentBytes;
    if (spare.sizeBytes > sizeBytes) await disk.truncate(spare.file, sizeBytes);
    return { ...spare, sizeBytes };
  }

  /** Stops preparing files, and waits for the preparation in progress. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.hurry();
    this.#cancelRetry();
    await this.#making;
  }

  async #makeNext(): Promise<void> {
    const isSpareUsable = (this.#spares.at(-1)?.sizeBytes ?? 0) >= this.#neededBytes;
    const made = await this.#make(isSpareUsable ? this.#spares.pop() : undefined);
    // A segment is already prepared only if `enlarge` has asked for a larger one.
    const tooSmall = this.next;
    this.next = made;
    this.#neededBytes = 0;
    if (tooSmall !== undefined) await this.recycle(tooSmall);
  }

  async #makeReserve(): Promise<void> {
    const { disk, folder, config } = this.#ground;
    const id = ++this.#idMax;
    const made = { id, file: segmentName(folder, id, 'spare'), sizeBytes: config.firstSegmentBytes };
    await this.#allocate(made.file, made.sizeBytes);
    await disk.sync(made.file);
    await disk.syncDirectory(folder);
    this.#reserve.push(made);
  }

  async #allocate(file: string, sizeBytes: number): Promise<void> {
    const { disk } = this.#ground;
    try {
      if (sizeBytes > unpacedBytesMax) await this.#fillSlowly(file, sizeBytes);
      await disk.preallocate(file, sizeBytes);
    } catch (cause) {
      // Don't let the partly filled file take up space.
      await disk.remove(file).catch(() => {});
      throw cause;
    }
  }

  /**
   * Grows the file in steps, with pauses in between. Returns before the last step, or early after `hurry`. The caller
   * allocates the rest.
   */
  async #fillSlowly(file: string, sizeBytes: number): Promise<void> {
    const { disk, clock } = this.#ground;
    for (let size = stepBytes; size < sizeBytes && !this.#isHurried; size += stepBytes) {
      const from = clock.now();
      await disk.preallocate(file, size);
      await disk.sync(file);
      const pauseMs = Math.min(pauseFactor * (clock.now() - from), pauseMsMax);
      if (pauseMs > 0 && !this.#isHurried) await sleep(clock, pauseMs);
    }
  }

  #onPrepareError(cause: unknown): void {
    const { clock, config, logger, folder } = this.#ground;
    if (this.#isClosed) return;
    if (!isFullError(cause)) return this.#owner.fail(cause);
    if (!this.isFull) logger.log('warn', 'storage.full', { folder });
    this.#setFull(true);
    this.#cancelRetry = clock.wakeAt(clock.now() + config.fullRetryMs, () => this.prepare());
  }

  #setFull(isFull: boolean): void {
    if (isFull === this.isFull) return;
    this.isFull = isFull;
    this.#owner.onFull();
  }
}

/** Whether the error means that the disk is full. No data has been lost in that case, and a retry may succeed. */
export function isFullError(cause: unknown): boolean {
  return cause instanceof GrpError && cause.code === 'DISK_FULL';
}
