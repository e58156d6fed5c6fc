// Reads entries from the segment files and verifies their checksums. The log uses it for entries that are not in its
// cache. Each call makes a single disk read that covers consecutive entries of one segment.
//
// The reader also counts the reads in flight for each segment, so that the log can wait for them before it deletes or
// reuses the file.
import type { Disk } from '@grp/core';
import { freeMemory } from '@grp/core/internal';
import { storageError } from './errors.ts';
import { frameTypes, readFrame, viewOf } from './frame.ts';
import type { LogImage } from './log-image.ts';
import { segmentName } from './segment.ts';
import type { Entry } from './types.ts';

/**
 * The wanted entries can be separated by other frames, which are read too and then skipped. A read is not extended
 * beyond this many bytes in total, or twice the caller's `bytesMax` if that is more.
 */
const spanBytesMax = 4_194_304;

/** One disk read. It covers `count` entries from the index `from` on, which lie in `bytes` bytes at `offset`. */
interface Run {
  readonly segment: number;
  readonly from: number;
  readonly count: number;
  readonly offset: number;
  readonly bytes: number;
}

export class LogReader {
  readonly #disk: Disk;
  readonly #folder: string;
  readonly #image: LogImage;
  /** The number of reads in flight, by segment id. */
  readonly #readCounts = new Map<number, number>();
  /** Resolves the pending `whenFree` call for a segment id. */
  readonly #waiting = new Map<number, () => void>();

  constructor(disk: Disk, folder: string, image: LogImage) {
    this.#disk = disk;
    this.#folder = folder;
    this.#image = image;
  }

  /**
   * Returns the entries from `from` to `to`, or a prefix of them: the first entry, and at most `bytesMax` bytes of
   * further frames. Stops before a corrupt entry and at the end of a segment.
   * @throws GrpError STORAGE_DAMAGED if the first entry is corrupt
   */
  async read(from: number, to: number, bytesMax: number): Promise<readonly Entry[]> {
    const run = this.#planRead(from, to, bytesMax);
    if (run === undefined) throw this.#damaged(from, 0);
    const { segment } = run;
    this.#readCounts.set(segment, (this.#readCounts.get(segment) ?? 0) + 1);
    try {
      // Look up the offsets now, because a truncation could remove or replace these entries during the read.
      const offsets = Array.from(
        { length: run.count },
        (_, at) => this.#image.index.position(from + at).offset - run.offset,
      );
      const bytes = await this.#disk.read(segmentName(this.#folder, segment), run.offset, run.bytes);
      const entries = this.#decode(bytes, run, offsets);
      freeMemory(bytes); // the payloads are copies
      if (entries.length === 0) throw this.#damaged(from, segment);
      return entries;
    } finally {
      this.#endRead(segment);
    }
  }

  /**
   * Resolves when the segment has no reads in flight. Call it only for a segment that no longer holds any entries of
   * the log, so that no new read can start.
   */
  async whenFree(segment: number): Promise<void> {
    if ((this.#readCounts.get(segment) ?? 0) === 0) return;
    await new Promise<void>((resolve) => this.#waiting.set(segment, resolve));
  }

  // Chooses how many entries to fetch with one disk read. Returns undefined if the first entry is known to be corrupt.
  #planRead(from: number, to: number, bytesMax: number): Run | undefined {
    const { index } = this.#image;
    const first = index.position(from);
    if (first.segment === 0) return undefined;
    let end = first.offset + first.bytes;
    let count = 1;
    for (let used = 0; from + count <= to; count++) {
      const next = index.position(from + count);
      used += next.bytes;
      const isNear =
        next.offset >= end && next.offset + next.bytes - first.offset <= Math.max(spanBytesMax, bytesMax * 2);
      if (next.segment !== first.segment || !isNear || used > bytesMax) break;
      end = next.offset + next.bytes;
    }
    return { segment: first.segment, from, count, offset: first.offset, bytes: end - first.offset };
  }

  #decode(bytes: Uint8Array, { segment, from }: Run, offsets: readonly number[]): readonly Entry[] {
    const view = viewOf(bytes);
    const entries: Entry[] = [];
    for (const [position, at] of offsets.entries()) {
      const frame = readFrame(view, bytes, at, segment);
      const isEntry = frame?.type === frameTypes.entry || frame?.type === frameTypes.repair;
      if (!isEntry || frame.index !== from + position) break;
      entries.push({ index: frame.index, term: frame.term, payload: new Uint8Array(frame.payload) });
    }
    return entries;
  }

  #endRead(segment: number): void {
    const left = (this.#readCounts.get(segment) ?? 1) - 1;
    if (left > 0) {
      this.#readCounts.set(segment, left);
      return;
    }
    this.#readCounts.delete(segment);
    this.#waiting.get(segment)?.();
    this.#waiting.delete(segment);
  }

  #damaged(index: number, segment: number): Error {
    const file = segment === 0 ? this.#folder : segmentName(this.#folder, segment);
    return storageError('STORAGE_DAMAGED', { context: { what: `Entry ${index}`, file, index } });
  }
}
