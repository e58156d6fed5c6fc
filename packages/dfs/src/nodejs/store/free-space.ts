// Keeps content out of the disk's reserve, which the metadata's log and deletions need.
//
// The store asks the system for the free space only a few times a second, and a fast disk can take hundreds of
// megabytes in between. So it also keeps accounts of its own writes. Each blob that is being written has a `Claim` for
// the bytes that it has announced or received, but that are not on the disk yet. A new write gets only what is left:
//
//   the measured free space - the reserve - the bytes written since that measurement - all claims
//
// A write of known length claims all its bytes at the start, so that later writes cannot take its room. A write of
// unknown length, or one that exceeds its announced length, extends its claim with each frame.
//
// Only content is counted. Record headers, the zeros ahead of a segment's end and the files of other programs show up
// in the next measurement.
import type { Millis } from '@grp/core';
import type { StoreFolder } from './files.ts';

/** A compaction's rewrite in progress. Its copies take space until their segment is deleted. */
export interface Loan {
  /** The value of `FreeSpace.grossBytes` when the rewrite began. */
  readonly freeBytes: number;
  /** The bytes that it has copied so far. */
  bytes: number;
}

/** The compaction, which is the only writer of content that may borrow from the reserve. */
export interface Borrower {
  readonly loan: Loan | undefined;
  /** Adds the borrowed bytes back to a measurement, so that a rewrite does not make the server look full. */
  freeBytesWithout(loan: Loan | undefined, measuredBytes: number): number;
  /** Called after each regular measurement. */
  poll(): void;
}

/** The room that one write holds on the disk. */
export interface Claim {
  /** Asks for room for the next frame. Returns false if the frame would take the reserve, or another write's room. */
  accept(bytes: number): boolean;
  /** Records that accepted bytes have reached the disk, where measurements see them. */
  written(bytes: number): void;
  /** Gives back the room that the write has not used. */
  release(): void;
}

const refreshIntervalMs: Millis = 250;

/** The free space of one store's disk, and the claims on it. */
export class FreeSpace {
  borrower: Borrower | undefined;
  /** The free space of the disk, including the reserve, as last measured. */
  diskFreeBytes = 0;
  /**
   * `diskFreeBytes` plus all content that had been written when that measurement began. Writes do not change this sum,
   * so two measurements can be compared, and subtracting the content written until now gives the current free space.
   */
  grossBytes = 0;
  /** The free space for content, as last measured. Claims are not subtracted, because their writes may be cancelled. */
  freeBytes = 0;
  /** The sum of all claims. */
  claimedBytes = 0;
  readonly #folder: StoreFolder;
  readonly #reserveBytes: number;
  /** All content that has been written since the store was opened. */
  #writtenBytes = 0;
  /** The value of `#writtenBytes` when the last measurement began. */
  #writtenBeforeBytes = 0;
  /** The content that was accepted after the last measurement ended, and so is certainly not part of it. */
  #acceptedSinceBytes = 0;
  #refreshAt: Millis = -Infinity;
  #measuring: Promise<void> | undefined;
  /** A measurement that waits for the running one. Further calls of `measure` share it. */
  #nextMeasuring: Promise<void> | undefined;

  constructor(folder: StoreFolder, reserveBytes: number) {
    this.#folder = folder;
    this.#reserveBytes = reserveBytes;
  }

  /** Claims room for a new write, whose length is 0 if it is not known. Returns undefined if there is no room. */
  claim(announcedBytes: number): Claim | undefined {
    this.refresh();
    if (this.#unclaimedBytes() <= announcedBytes) return undefined;
    this.claimedBytes += announcedBytes;
    // `heldBytes` is this claim's share of `claimedBytes`. `expectedBytes` counts the announced bytes that have not
    // arrived yet.
    let heldBytes = announcedBytes;
    let expectedBytes = announcedBytes;
    return {
      accept: (bytes) => {
        this.refresh();
        const extraBytes = Math.max(0, bytes - expectedBytes);
        if (extraBytes > 0 && extraBytes > this.#unclaimedBytes()) return false;
        // A claim does not bind other programs, which may have filled the disk in the meantime.
        if (bytes > this.freeBytes - this.#acceptedSinceBytes) return false;
        this.#acceptedSinceBytes += bytes;
        this.claimedBytes += extraBytes;
        heldBytes += extraBytes;
        expectedBytes -= bytes - extraBytes;
        return true;
      },
      written: (bytes) => {
        // The claim of an aborted write is released while its last frames are still in flight.
        const settledBytes = Math.min(bytes, heldBytes);
        heldBytes -= settledBytes;
        this.claimedBytes -= settledBytes;
        this.#writtenBytes += bytes;
      },
      release: () => {
        this.claimedBytes -= heldBytes;
        heldBytes = 0;
      },
    };
  }

  /** Starts a regular measurement in the background, if one is due. */
  refresh(): void {
    if (this.#folder.now() <= this.#refreshAt) return;
    this.#refreshAt = Infinity;
    void this.measure().then(() => {
      this.#refreshAt = this.#folder.now() + refreshIntervalMs;
      this.borrower?.poll();
    });
  }

  /** Resolves after a measurement that began after this call. Call it after deleting a file. It never rejects. */
  measure(): Promise<void> {
    if (this.#measuring === undefined) {
      this.#measuring = this.#measureNow().finally(() => (this.#measuring = undefined));
      return this.#measuring;
    }
    this.#nextMeasuring ??= this.#measuring.then(() => {
      this.#nextMeasuring = undefined;
      return this.measure();
    });
    return this.#nextMeasuring;
  }

  /** Resolves when the measurements that were asked for so far have ended. */
  async idle(): Promise<void> {
    await (this.#nextMeasuring ?? this.#measuring);
  }

  /**
   * Returns the space that is left for new claims. A write that was in flight during the measurement may be counted
   * twice, which errs in favour of the reserve.
   */
  #unclaimedBytes(): number {
    return this.freeBytes - (this.#writtenBytes - this.#writtenBeforeBytes) - this.claimedBytes;
  }

  async #measureNow(): Promise<void> {
    const { borrower } = this;
    const loanBefore = borrower?.loan; // the loan can end during the measurement
    const writtenBytes = this.#writtenBytes;
    this.diskFreeBytes = await this.#folder.freeBytes().catch(() => 0);
    this.grossBytes = this.diskFreeBytes + writtenBytes;
    const grossBytes = borrower?.freeBytesWithout(borrower.loan ?? loanBefore, this.grossBytes) ?? this.grossBytes;
    this.freeBytes = Math.max(0, grossBytes - writtenBytes - this.#reserveBytes);
    this.#writtenBeforeBytes = writtenBytes;
    this.#acceptedSinceBytes = 0;
  }
}
