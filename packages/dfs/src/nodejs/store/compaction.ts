// Frees the disk space of removed blobs. A blob is the content of one file version.
//
// The blob store only appends to its log files, the "segments", so the record of a removed or replaced blob stays
// behind as garbage. When a segment has enough garbage (see `#isDue`), the compaction rewrites it: it appends the
// records that are still needed to the current segments, points the index at the copies, and deletes the old file. It
// also rewrites "lost" segments, whose file somebody has removed or replaced while it was open. Only sealed segments,
// which are no longer appended to, are rewritten. Reads, writes and removals continue meanwhile.
//
// A record is "live" if the index points to it. There are two current segments, one in each "lane" (series of
// segments): `small` takes short records, and `bulk` the others.
//
// Two things make this hard:
// - A rewrite needs space before it frees any. It may therefore borrow from the reserve, the part of the disk that puts
//   cannot use (see free-space.ts).
// - A removed blob must not come back at a restart. The store removes a blob by appending a "removal record", and
//   recovery uses the blob's newest record, so an old record becomes valid again if no removal record is left. A
//   removal record names one segment, and is dropped once that segment is gone. So every segment with a record of the
//   blob needs its own removal record. Seeing to this for an outdated record is called "disowning" it (see `#disown`).
import { unlessMissing } from '@grp/core/internal';
import { isFull } from './errors.ts';
import type { Borrower, Loan } from './free-space.ts';
import type { KeptBlobs } from './kept-blobs.ts';
import { recordKinds } from './record.ts';
import { readRecords, reportUnreadable, salvage, type FoundRecord } from './recovery.ts';
import type { Segment } from './segments.ts';
import type { StoreState } from './store-state.ts';

/**
 * A record of `blob` in `segment` that the index does not point to. It is either the original of a record that was
 * moved, or the new copy of a blob that was removed or replaced while it was being copied.
 */
interface OutdatedCopy {
  readonly blob: string;
  /** The log position at which the blob's put or copy was ordered. A removal record repeats it. */
  readonly epoch: number;
  readonly segment: number;
}

/** The share of the reserve that a rewrite may borrow. The rest stays for the metadata's log. */
const loanShare = 15 / 16;
/**
 * While the disk is nearly full, this percentage of garbage is enough for a rewrite. Freeing one byte then costs at
 * most nine copied bytes.
 */
const shortGarbagePercent = 10;
/** How long `poll` waits after a failed rewrite. Other triggers, such as a removal or a seal, do not wait. */
const backoffMs = 60_000;

/** Rewrites segments that are lost or have enough garbage, one at a time and in the background. */
export class Compaction implements Borrower {
  readonly #state: StoreState;
  /** The removed blobs that stay readable because a get or a backup still needs them. */
  readonly #kept: KeptBlobs;
  /** The outdated records that `#disown` has not handled yet, and whose segment still exists. */
  readonly #outdated = new Set<OutdatedCopy>();
  #running: Promise<void> | undefined;
  /** When a rewrite last failed. It is -Infinity if none has failed, or if a blob has been removed since. */
  #failedAt = -Infinity;
  /**
   * The number of the oldest segment, cached by `#pickSegment`, which runs again after each rewrite has deleted a
   * segment.
   */
  #oldest = 0;
  isStopped = false;
  /** The error of the last rewrite that failed. */
  problem: Error | undefined;
  /** How many segments were rewritten so far. */
  doneCount = 0;
  /**
   * The space that the running rewrite has borrowed: `bytes` is what it has copied so far, and `freeBytes` is the free
   * space when it began. Undefined between rewrites.
   */
  loan: Loan | undefined;

  constructor(state: StoreState, kept: KeptBlobs) {
    this.#state = state;
    this.#kept = kept;
  }

  /** Starts rewriting in the background if a segment needs it, unless the compaction is stopped or already running. */
  start(): void {
    if (this.isStopped || this.#running !== undefined) return;
    if (this.#pickSegment() === undefined) return;
    this.#running = this.#run().finally(() => {
      this.#running = undefined;
    });
  }

  /**
   * Call this after a blob was removed from the segment `number`. It checks only that segment, so that the cost of a
   * removal does not grow with the size of the store. If the last rewrite failed, it also retries, because the removal
   * may have made room.
   */
  onRemoved(number: number): void {
    const segment = this.#state.segments.get(number);
    const hasFailed = this.#failedAt !== -Infinity;
    this.#failedAt = -Infinity;
    if (hasFailed || (segment !== undefined && this.#isDue(segment))) this.start();
  }

  /** Called after each regular measurement of the free space, which can make a segment due. */
  poll(): void {
    if (this.#state.folder.now() - this.#failedAt >= backoffMs) this.start();
  }

  /**
   * Corrects a measurement of the free space by adding back what the running rewrite has copied, up to the share of the
   * reserve that it may borrow.
   *
   * Invariant: such copies do not make the server look full. For example, if 100 MiB are left for puts and a rewrite
   * copies 150 MiB, the server still reports 100 MiB. This does not apply while removed blobs are kept, because the
   * rewrite may then not give the space back (see `#isDue`).
   */
  freeBytesWithout(loan: Loan | undefined, measuredBytes: number): number {
    if (loan === undefined || this.#kept.hasRemoved) return measuredBytes;
    const lentBytes = Math.min(loan.bytes, Math.floor(this.#state.config.reserveBytes * loanShare));
    // If the old segment has already been deleted, the measurement includes the freed space. So add the loan back only
    // up to the free space at the start of the rewrite.
    return Math.max(measuredBytes, Math.min(measuredBytes + lentBytes, loan.freeBytes));
  }

  /**
   * Appends the removal records that recovery found missing after a crash. If the disk is full, the store starts
   * without them, and the next rewrite appends them before it deletes a segment.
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

  /**
   * Returns the next segment to rewrite: a lost one if there is any, or else the due segment with the least to copy.
   */
  #pickSegment(): Segment | undefined {
    const { segments, failure, lanes } = this.#state;
    if (failure !== undefined || lanes === undefined) return undefined;
    const all = segments.all();
    const lost = all.find(({ isSealed, isLost }) => isSealed && isLost);
    if (lost !== undefined) return lost;

    this.#oldest = all.reduce((oldest, { name }) => Math.min(oldest, name.number), Infinity);
    return all.filter((segment) => this.#isDue(segment)).toSorted((a, b) => a.liveBytes - b.liveBytes)[0];
  }

  /**
   * Whether a segment should be rewritten now.
   *
   * Invariant: a rewrite begins only if its copies fit on the disk. Otherwise, it would free nothing, and would take
   * the last space from the metadata's log. For example, with 50 MiB free, a segment with 100 MiB of live blobs has to
   * wait, but a segment without live blobs is deleted.
   *
   * While a backup keeps removed blobs (`hasRemoved`), their segment files stay open, so deleting a segment may free
   * nothing. A rewrite then waits for the full `garbagePercent`, and does not use the reserve.
   */
  #isDue({ name, isSealed, totalBytes, liveBytes, removalBytes }: Segment): boolean {
    const { config, lanes, index, space } = this.#state;
    const { diskFreeBytes } = space;
    // Removal records may be needed while older segments exist, so they count as garbage only in the oldest segment.
    const garbage = totalBytes - liveBytes - (name.number === this.#oldest ? 0 : removalBytes);
    if (garbage <= 0 || lanes === undefined) return false;

    // Is there enough garbage? Less is needed if space is short. The margin of one segment plus 1/16 of the content
    // makes space count as short a little before the master considers this server full, and moves replicas away from
    // it. See `fullShare` in master/balance.ts.
    const { hasRemoved } = this.#kept;
    const isShort = !hasRemoved && diskFreeBytes - config.reserveBytes < config.bulkSegmentBytes + index.bytes / 16;
    const percent = isShort ? Math.min(shortGarbagePercent, config.garbagePercent) : config.garbagePercent;

    // Do the copies fit? Running writes will use the space that they have claimed, but never the reserve.
    const claimedBytes = Math.min(space.claimedBytes, Math.max(0, diskFreeBytes - config.reserveBytes));
    const roomBytes = Math.max(
      0,
      diskFreeBytes - claimedBytes - config.reserveBytes * (hasRemoved ? 1 : 1 - loanShare),
    );
    if (garbage * 100 < totalBytes * percent || liveBytes > roomBytes) return false;

    // A segment that is still being filled is sealed early only if space is short and the gain is worth it. Its
    // successor costs fsyncs, and may be preallocated with `aheadBytes` of zeros.
    const isCurrent = lanes.small.isCurrent(name.number) || lanes.bulk.isCurrent(name.number);
    return isSealed || (isShort && isCurrent && garbage >= config.aheadBytes);
  }

  /** Rewrites segments until none is due, the compaction is stopped, or a rewrite fails. */
  async #run(): Promise<void> {
    for (let segment = this.#pickSegment(); segment !== undefined && !this.isStopped; segment = this.#pickSegment()) {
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
        // This stops the store if the disk has failed. If it is merely full, the next removal starts another attempt.
        const error = this.#state.convertError(cause);
        this.problem = error;
        this.#failedAt = this.#state.folder.now();
        this.#state.logger.log('warn', 'dfs.compaction-failed', { problem: error.message });
        return;
      }
    }
  }

  /** Seals a segment early. A full disk receives no more blobs, so its current segments would never fill up. */
  async #seal(segment: Segment): Promise<void> {
    const { small, bulk } = this.#state.requireLanes();
    await Promise.all([small, bulk].map((lane) => lane.leave((one) => one === segment)));
  }

  /** Copies the needed records out of a segment, and deletes the segment unless some blob could not be copied. */
  async #rewrite(segment: Segment): Promise<void> {
    const { segments, folder } = this.#state;
    const { number, salt } = segment.name;
    const moves: Promise<void>[] = [];

    // Copy the records, up to 64 at a time. `salvage` makes unreadable blocks read as zeros, to save the other records.
    // If the file is missing, nothing is copied. Its blobs stay in the index, and readers find them corrupt.
    const file = await segments.retain(number).catch(unlessMissing);
    try {
      const salvaged = file && (await salvage(file));
      for await (const record of salvaged === undefined ? [] : readRecords(salvaged, salt)) {
        const move = this.#move(segment, record);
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
      // Some blobs were unreadable, so the segment stays, and a client that reads them gets an error. Reset its garbage
      // to zero, so that it is not picked again immediately.
      segment.totalBytes = segment.liveBytes;
      segment.removalBytes = 0; // the removal records that are still needed have been copied
      segments.giveUp(segment); // clears `isLost`, which would also have it picked again
      return;
    }

    // Deleting this segment may delete removal records, so first disown the outdated records in all other segments.
    // For example, a rewrite moves blob B from segment 1 to segment 2, but segment 1 stays because another blob is
    // unreadable. Later, B is removed. Once segment 2 and the removal record are gone, the original in segment 1 would
    // bring B back.
    const others = [...this.#outdated].filter((copy) => copy.segment !== number);
    await Promise.all(others.map((copy) => this.#disown(copy)));
    await segments.remove(number);
    for (const copy of this.#outdated) if (copy.segment === number) this.#outdated.delete(copy);
    await folder.sync();
  }

  /**
   * Copies one record to a current segment, if it is still needed. The copy keeps the original's sequence number, by
   * which recovery orders a blob's records, so it cannot override a later write or removal.
   */
  async #move(segment: Segment, { header, offset, payload }: FoundRecord): Promise<void> {
    const state = this.#state;
    const { number } = segment.name;
    if (header.kind === recordKinds.removed) {
      // A removal record is needed only while the segment that it names (`of`) exists.
      if (header.of === number || state.segments.get(header.of) === undefined) return;
      const { segment: to, recordBytes: size } = await state.requireLanes().small.append(header, []);
      state.segments.account(to, { total: size, removal: size });
      return;
    }

    // Copy a blob's record only if the index points to it.
    const isHere = (): boolean => {
      const located = state.index.get(header.blob);
      return located?.segment === number && located.offset === offset;
    };
    if (!isHere()) return;
    const { small, bulk } = state.requireLanes();
    const lane = header.payloadBytes <= state.config.smallBlobBytesMax ? small : bulk;
    if (this.loan !== undefined) this.loan.bytes += header.payloadBytes;
    // The content is copied with its CRCs and is not verified. If it is corrupt, a later read detects that.
    const content = header.payloadBytes > 0 ? await payload() : Buffer.alloc(0);
    if (content === undefined) return; // leave an unreadable blob in place, because a later read may succeed
    const location = await lane.append(header, content.length > 0 ? [content] : []);
    state.segments.account(location.segment, { total: location.recordBytes });

    const located = state.index.get(header.blob);
    // If the blob was removed or replaced during the append, the new copy is already outdated.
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

  /**
   * Makes sure that an outdated record cannot bring its blob back at a restart. If the blob has been removed, this
   * appends a removal record for the copy's segment. If the blob still exists, the index notes that segment, so that a
   * later removal covers it too.
   */
  async #disown(copy: OutdatedCopy): Promise<void> {
    const state = this.#state;
    await state.inTurn(copy.blob, async () => {
      if (state.index.has(copy.blob)) state.index.shadow(copy.blob, copy.segment);
      else await state.appendRemoval(copy, copy.segment);
    });
    this.#outdated.delete(copy);
  }
}
