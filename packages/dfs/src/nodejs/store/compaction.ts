import { unlessMissing } from '@grp/core';
import { isFull } from './errors.ts';
import type { Borrower, Loan } from './free-space.ts';
import type { KeptBlobs } from './kept-blobs.ts';
import { recordKinds } from './record.ts';
import { readRecords, reportUnreadable, salvage, type FoundRecord } from './recovery.ts';
import type { Segment, StoreState } from './segments.ts';

/** A record that no longer counts: its blob has moved, or was removed or replaced while it was copied. */
interface OutdatedCopy {
  readonly blob: string;
  readonly epoch: number;
  readonly segment: number;
}

/** The share of the reserve that a rewrite may borrow. The rest stays for the metadata's log. */
const loanShare = 15 / 16;
/** While space is short, this share of garbage is enough. Each byte that it frees then costs at most nine that are copied. */
const shortGarbagePercent = 10;
/** After a failure, only a removal or a seal starts another attempt earlier. */
const backoffMs = 60_000;

/** Rewrites segments that are lost or mostly deleted, one at a time. */
export class Compaction implements Borrower {
  readonly #state: StoreState;
  readonly #kept: KeptBlobs;
  readonly #outdated = new Set<OutdatedCopy>();
  #running: Promise<void> | undefined;
  #failedAt = -Infinity;
  /** The number of the oldest segment, as of the last search. Only a rewrite deletes segments, and a search follows it. */
  #oldest = 0;
  isStopped = false;
  /** Why the last attempt has failed. */
  problem: Error | undefined;
  /** How many segments were rewritten so far. */
  doneCount = 0;
  loan: Loan | undefined;

  constructor(state: StoreState, kept: KeptBlobs) {
    this.#state = state;
    this.#kept = kept;
  }

  /** Looks for segments to rewrite, unless it does so already. */
  start(): void {
    if (this.isStopped || this.#running !== undefined) return;
    if (this.#next() === undefined) return;
    this.#running = this.#run().finally(() => {
      this.#running = undefined;
    });
  }

  /**
   * Call it after a blob was removed from this segment. A removal makes no other segment due, so this checks only that
   * one, and its cost does not depend on the size of the store. It also repeats an attempt that has failed.
   */
  onRemoved(number: number): void {
    const segment = this.#state.segments.get(number);
    const hasFailed = this.#failedAt !== -Infinity;
    this.#failedAt = -Infinity;
    if (hasFailed || (segment !== undefined && this.#isDue(segment))) this.start();
  }

  /** Call it when the free space was measured. */
  poll(): void {
    if (this.#state.folder.now() - this.#failedAt >= backoffMs) this.start();
  }

  /**
   * The free space of the disk. The copies of a rewrite count as free while they fit into the reserve.
   *
   * Invariant: such copies do not make the server look full. Example: 100 MiB are left for puts, and a rewrite copies 150 MiB.
   * The server still reports 100 MiB.
   */
  freeBytesWithout(loan: Loan | undefined, measuredBytes: number): number {
    if (loan === undefined || this.#kept.hasRemoved) return measuredBytes;
    const lentBytes = Math.min(loan.bytes, Math.floor(this.#state.config.reserveBytes * loanShare));
    // The segment may be deleted already.
    return Math.max(measuredBytes, Math.min(measuredBytes + lentBytes, loan.freeBytes));
  }

  /**
   * Records the removal of copies that a crash has left. On a full disk, the store starts without these records, and the next
   * rewrite appends them before it deletes a segment.
   */
  async disownAll(copies: readonly OutdatedCopy[]): Promise<void> {
    for (const copy of copies) this.#outdated.add(copy);
    const disown = (copy: OutdatedCopy): Promise<void> =>
      this.#disown(copy).catch((cause: unknown) => (isFull(cause) ? undefined : Promise.reject(cause)));
    await Promise.all(copies.map(disown));
  }

  /** Resolves when no segment is being rewritten. */
  async idle(): Promise<void> {
    while (this.#running !== undefined) await this.#running;
  }

  /** Stops after the current segment. */
  async stop(): Promise<void> {
    this.isStopped = true;
    await this.idle();
  }

  resume(): void {
    this.isStopped = false;
  }

  /** Searches all segments for a lost one, or else for the one with the least to copy among those that are due. */
  #next(): Segment | undefined {
    const { segments, failure, lanes } = this.#state;
    if (failure !== undefined || lanes === undefined) return undefined;
    const all = segments.all();
    const lost = all.find(({ isSealed, isLost }) => isSealed && isLost);
    if (lost !== undefined) return lost;

    this.#oldest = all.reduce((oldest, { name }) => Math.min(oldest, name.number), Infinity);
    return all.filter((segment) => this.#isDue(segment)).toSorted((a, b) => a.liveBytes - b.liveBytes)[0];
  }

  /**
   * Whether a segment has enough garbage to be rewritten now.
   *
   * Invariant: a rewrite begins only if its copies fit on the disk. Otherwise it would free nothing, and take the last space
   * of the metadata's log. Example: with 50 MiB free, a segment with 100 MiB of blobs waits, and one without blobs goes.
   * While a backup keeps removed blobs, a rewrite may free nothing. It then waits for `garbagePercent`, and does not use
   * the reserve.
   */
  #isDue({ name, isSealed, totalBytes, liveBytes, removalBytes }: Segment): boolean {
    const { config, lanes, index, space } = this.#state;
    const { diskFreeBytes } = space;
    // Records that remove blobs of other segments are needed as long as older segments exist.
    const garbage = totalBytes - liveBytes - (name.number === this.#oldest ? 0 : removalBytes);
    if (garbage <= 0 || lanes === undefined) return false;

    // Space is short a little before the master takes this server for full.
    const { hasRemoved } = this.#kept;
    const isShort = !hasRemoved && diskFreeBytes - config.reserveBytes < config.bulkSegmentBytes + index.bytes / 16;
    const percent = isShort ? Math.min(shortGarbagePercent, config.garbagePercent) : config.garbagePercent;
    // Running writes will take the room that they have claimed, but none of the reserve.
    const claimedBytes = Math.min(space.claimedBytes, Math.max(0, diskFreeBytes - config.reserveBytes));
    const roomBytes = Math.max(
      0,
      diskFreeBytes - claimedBytes - config.reserveBytes * (hasRemoved ? 1 : 1 - loanShare),
    );
    if (garbage * 100 < totalBytes * percent || liveBytes > roomBytes) return false;

    // A new segment costs fsyncs, and its zeros take space.
    const isCurrent = lanes.small.isCurrent(name.number) || lanes.bulk.isCurrent(name.number);
    return isSealed || (isShort && isCurrent && garbage >= config.aheadBytes);
  }

  async #run(): Promise<void> {
    for (let segment = this.#next(); segment !== undefined && !this.isStopped; segment = this.#next()) {
      try {
        if (!segment.isSealed) {
          await this.#seal(segment);
          continue;
        }
        this.loan = { freeBytes: this.#state.space.grossBytes, bytes: 0 };
        await this.#rewrite(segment).finally(() => (this.loan = undefined));
        this.doneCount++;
        await this.#state.space.measure();
      } catch (cause) {
        const error = this.#state.told(cause); // if the disk is full, the next removal starts another attempt
        this.problem = error;
        this.#failedAt = this.#state.folder.now();
        this.#state.logger.log('warn', 'dfs.compaction-failed', { problem: error.message });
        return;
      }
    }
  }

  /** A full disk gets no more blobs, so its current segments would never end by themselves. */
  async #seal(segment: Segment): Promise<void> {
    const { small, bulk } = this.#state.openLanes();
    await Promise.all([small, bulk].map((lane) => lane.leave((one) => one === segment)));
  }

  async #rewrite(segment: Segment): Promise<void> {
    const { segments, folder } = this.#state;
    const { number, salt } = segment.name;
    const moves: Promise<void>[] = [];
    // If the file is missing, its blobs count as corrupt.
    const file = await segments.retain(number).catch(unlessMissing);
    try {
      const salvaged = file && (await salvage(file));
      for await (const found of salvaged === undefined ? [] : readRecords(salvaged, salt)) {
        const move = this.#move(segment, found);
        move.catch(() => {}); // it may fail before it is awaited
        moves.push(move);
        if (moves.length >= 64) await Promise.all(moves.splice(0));
      }
      await Promise.all(moves);
      if (salvaged !== undefined) reportUnreadable(this.#state, salvaged);
    } finally {
      file?.release();
    }
    if (this.isStopped && segments.get(number) === undefined) return;
    if (segment.liveBytes > 0) {
      // Corrupt blobs stay in the old segment. A client that reads them gets an error.
      segment.totalBytes = segment.liveBytes;
      segment.removalBytes = 0; // they were copied
      segments.giveUp(segment);
      return;
    }
    // Invariant: no removal record is deleted while another segment has an unmarked record of its blob. Example: a segment
    // stays for one unreadable blob. Another blob was moved out of it, and is removed later.
    const others = [...this.#outdated].filter((copy) => copy.segment !== number);
    await Promise.all(others.map((copy) => this.#disown(copy)));
    await segments.remove(number);
    for (const copy of this.#outdated) if (copy.segment === number) this.#outdated.delete(copy);
    await folder.sync();
  }

  async #move(segment: Segment, { header, offset, payload }: FoundRecord): Promise<void> {
    const state = this.#state;
    const { number } = segment.name;
    if (header.kind === recordKinds.removed) {
      if (header.of === number || state.segments.get(header.of) === undefined) return;
      const { segment: to, recordBytes: size } = await state.openLanes().small.append(header, []);
      state.segments.account(to, { total: size, removal: size });
      return;
    }
    const isHere = (): boolean => {
      const located = state.index.get(header.blob);
      return located?.segment === number && located.offset === offset;
    };
    if (!isHere()) return;
    const { small, bulk } = state.openLanes();
    const lane = header.payloadBytes <= state.config.smallBlobBytesMax ? small : bulk;
    if (this.loan !== undefined) this.loan.bytes += header.payloadBytes;
    // Copied with its checksums, even if it is corrupt. The corruption is found when a client reads it.
    const content = header.payloadBytes > 0 ? await payload() : Buffer.alloc(0);
    if (content === undefined) return; // it stays, because the disk may read it later
    const location = await lane.append(header, content.length > 0 ? [content] : []);
    state.segments.account(location.segment, { total: location.recordBytes });
    const located = state.index.get(header.blob);
    if (!isHere() || located === undefined) {
      const copy = { blob: header.blob, epoch: header.epoch, segment: location.segment };
      this.#outdated.add(copy);
      return this.#disown(copy);
    }
    state.index.set(header.blob, { ...located, ...location });
    this.#outdated.add({ blob: header.blob, epoch: header.epoch, segment: number });
    state.segments.account(location.segment, { live: location.recordBytes });
    state.segments.account(number, { live: -located.recordBytes });
  }

  /** Without a removal record, the copy would return when the original segment is deleted. */
  async #disown(copy: OutdatedCopy): Promise<void> {
    const state = this.#state;
    await state.inTurn(copy.blob, async () => {
      if (state.index.has(copy.blob)) state.index.shadow(copy.blob, copy.segment);
      else await state.appendRemoval(copy, copy.segment);
    });
    this.#outdated.delete(copy);
  }
}
