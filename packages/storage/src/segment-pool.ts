import { GrpError, sleep, type Cancel, type Clock, type Disk, type Logger } from '@grp/core';
import type { LogConfig } from './config.ts';
import { isLost, unlessGone } from './lost-files.ts';
import { encodeSegmentHeader, segmentName, type SegmentFile } from './segment.ts';
import type { Ticket } from './types.ts';

/** Where a log is, and how it works. */
export interface LogGround {
  readonly disk: Disk;
  readonly folder: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly config: LogConfig;
}

/** What a log learns from its parts. */
export interface LogOwner {
  onDurable(ticket: Ticket, lastIndex: number): void;
  /** The disk is full, or has space again, for the pool or the writer. */
  onFull(): void;
  /** A segment is ready after there was none. */
  onReady(): void;
  /** The log continues in this segment. */
  onSegment(segment: SegmentFile): void;
  /** The disk has failed. */
  fail(cause: unknown): void;
}

/** Segments that are kept for reuse. More would only use space. */
const rawMax = 1;
const reserveCount = 2;
/**
 * A full disk reuses no segment that was shortened below this. With a next segment, entries may take the reserve of the
 * active one. If the next one had no room either, the log would refuse the compaction that frees the disk.
 */
const reusedBytesMin = 65_536;
/** A large segment is filled with zeros in steps of this size, because the log's own sync waits for each one. */
const stepBytes = 524_288;
/** A segment up to this size is filled at once. */
const unpacedBytesMax = 4_194_304;
/** After a step, the disk is left to the log for so many times as long, up to `pauseMsMax`. */
const pauseFactor = 4;
const pauseMsMax = 20;

/**
 * Prepares the next segment before it is needed: it is filled with zeros, named and synced, so that the log can
 * continue in it with one write. Segments that are no longer needed are reused.
 */
export class SegmentPool {
  readonly #ground: LogGround;
  readonly #owner: LogOwner;
  #idMax: number;
  /** The size of the next segment. It grows with each full segment, so the log of an idle program stays small. */
  #sizeBytes: number;
  /** The prepared segment. */
  next: SegmentFile | undefined;
  /** The size that a refused append needs. */
  #neededBytes = 0;
  readonly #raw: SegmentFile[] = [];
  /**
   * Segments for the next starts of the program, which need a new one even if the disk is full. Two are enough, because
   * each start can reuse the unfinished segment of the one before.
   */
  readonly #reserve: SegmentFile[] = [];
  #making: Promise<void> | undefined;
  /** Whether the next segment is needed soon. */
  #isHurried = false;
  isFull = false;
  #isClosed = false;
  #cancelRetry: Cancel = () => {};

  /** New segments have higher ids than `idMax`. */
  constructor(ground: LogGround, idMax: number, owner: LogOwner) {
    this.#ground = ground;
    this.#owner = owner;
    this.#idMax = idMax;
    this.#sizeBytes = ground.config.firstSegmentBytes;
  }

  /** Returns the prepared segment. Another one, four times as large, is prepared in the background. */
  take(): SegmentFile | undefined {
    const taken = this.next;
    this.next = undefined;
    this.#isHurried = false;
    this.#sizeBytes = Math.min(this.#ground.config.segmentBytes, this.#sizeBytes * 4);
    this.prepare();
    return taken;
  }

  /** Prepares the next segment at full speed. */
  hurry(): void {
    this.#isHurried = true;
  }

  /** Replaces the prepared segment if it is smaller than this. The owner learns when the larger one is ready. */
  enlarge(bytesMin: number): void {
    this.hurry();
    const neededBytes = Math.min(this.#ground.config.segmentBytes, bytesMin);
    const isKnown = neededBytes <= this.#neededBytes; // it is being prepared, or waits for a full disk
    if (this.next === undefined || isKnown) return;
    this.#neededBytes = neededBytes;
    this.#sizeBytes = Math.max(this.#sizeBytes, this.#neededBytes);
    this.prepare();
  }

  /** Creates the first segment of this process, with at least `bytesMin` bytes. @throws errors of the disk */
  async makeFirst(bytesMin: number): Promise<SegmentFile> {
    this.hurry();
    const usable = [this.#raw, this.#reserve].find((spares) => (spares.at(-1)?.sizeBytes ?? 0) >= bytesMin);
    this.#sizeBytes = Math.max(this.#sizeBytes, bytesMin);
    return this.#make(usable?.pop());
  }

  async #make(spare: SegmentFile | undefined): Promise<SegmentFile> {
    const { disk, folder } = this.#ground;
    const id = ++this.#idMax;
    const file = segmentName(folder, id);
    const raw = spare && (await this.#dropIfLost(spare)) ? undefined : spare;
    const sizeBytes = raw?.sizeBytes ?? this.#sizeBytes;
    if (raw === undefined) await this.#allocate(file, sizeBytes);
    else await disk.rename(raw.file, file);
    const made = { id, file, sizeBytes };
    await disk.write(file, 0, encodeSegmentHeader(made));
    await disk.sync(file);
    await disk.syncDirectory(folder);
    return made;
  }

  /** Starts to prepare the next segment, unless it is ready or being prepared. */
  prepare(): void {
    if (this.#isClosed || this.#making !== undefined) return;
    const isForNow = this.next === undefined || this.next.sizeBytes < this.#neededBytes;
    if (!isForNow && this.#reserve.length >= reserveCount) return;
    this.#cancelRetry();
    this.#making = (isForNow ? this.#makeNext() : this.#makeReserve()).then(
      () => {
        this.#making = undefined;
        this.#setFull(false);
        this.#owner.onReady();
        this.prepare();
      },
      (cause: unknown) => {
        this.#making = undefined;
        this.#fail(cause);
      },
    );
  }

  /** Reuses or removes a file that is no longer read. */
  async recycle(file: SegmentFile): Promise<void> {
    const { disk, folder, config } = this.#ground;
    const isReserve = this.#reserve.length < reserveCount && file.sizeBytes >= config.firstSegmentBytes;
    const isUsable = file.sizeBytes >= Math.min(reusedBytesMin, config.firstSegmentBytes);
    const isWanted = (this.isFull && isUsable) || (this.#raw.length < rawMax && file.sizeBytes >= this.#sizeBytes);
    if ((isWanted || isReserve) && !(await this.#dropIfLost(file))) {
      const spare = { ...file, file: segmentName(folder, file.id, 'spare') };
      await disk.rename(file.file, spare.file);
      // If entries wait for a segment, they get it first.
      if (isReserve && !(this.isFull && this.next === undefined)) this.#reserve.push(await this.#shortened(spare));
      else this.#raw.push(spare);
    } else await disk.remove(file.file).catch(unlessGone);
    await disk.syncDirectory(folder);
    if (this.isFull) this.prepare();
  }

  /** Replaces prepared files that are lost. Resolves when the next segment is ready, unless the disk is full. */
  async check(): Promise<void> {
    const { disk } = this.#ground;
    for (const file of [this.next, ...this.#reserve]) {
      if (file === undefined || !(await isLost(disk, file.file, file.sizeBytes))) continue;
      if (file === this.next) this.next = undefined;
      else if (this.#reserve.includes(file)) this.#reserve.splice(this.#reserve.indexOf(file), 1);
      else continue; // the log uses it by now
      await disk.remove(file.file).catch(unlessGone);
    }
    if (!this.isFull) this.prepare();
    if (this.next !== undefined) return;
    this.hurry();
    await this.#making;
  }

  async #dropIfLost({ file, sizeBytes }: SegmentFile): Promise<boolean> {
    const { disk } = this.#ground;
    if (!(await isLost(disk, file, sizeBytes))) return false;
    await disk.remove(file).catch(unlessGone);
    return true;
  }

  /** Reuses files of an earlier process. */
  async adopt(spares: readonly SegmentFile[]): Promise<void> {
    for (const spare of spares) {
      const isUsable = spare.sizeBytes >= this.#ground.config.firstSegmentBytes;
      if (isUsable && this.#reserve.length < reserveCount) this.#reserve.push(await this.#shortened(spare));
      else if (isUsable && this.#raw.length < rawMax) this.#raw.push(await this.#shortened(spare));
      else await this.#ground.disk.remove(spare.file);
    }
  }

  async #shortened(spare: SegmentFile): Promise<SegmentFile> {
    const { disk, config } = this.#ground;
    const sizeBytes = config.firstSegmentBytes;
    if (spare.sizeBytes > sizeBytes) await disk.truncate(spare.file, sizeBytes);
    return { ...spare, sizeBytes };
  }

  /** Resolves when no operation is running. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.hurry();
    this.#cancelRetry();
    await this.#making;
  }

  async #makeNext(): Promise<void> {
    const isRawUsable = (this.#raw.at(-1)?.sizeBytes ?? 0) >= this.#neededBytes;
    const made = await this.#make(isRawUsable ? this.#raw.pop() : undefined);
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
      // The unfinished file would only use space.
      await disk.remove(file).catch(() => {});
      throw cause;
    }
  }

  /** Fills the file up to its last step, or until it is needed soon. */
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

  #fail(cause: unknown): void {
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

/** Whether the error means that the disk is full. Then nothing was lost, and there may be space later. */
export function isFullError(cause: unknown): boolean {
  return cause instanceof GrpError && cause.code === 'DISK_FULL';
}
