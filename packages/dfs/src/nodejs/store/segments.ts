// Tracks the segments of a blob store, and caches their open files.
//
// A "segment" is a file to which the store appends records (lane.ts). When it is full, it is "sealed": it gets a final
// record that lists all the others, and nothing more is appended. A record is "live" while the in-memory index points
// to it. compaction.ts later copies the live records out of a segment that is mostly garbage, and deletes it.
import { invariant } from '@grp/core';
import { unlessMissing } from '@grp/core/internal';
import type { StoreFile, StoreFolder } from './files.ts';
import { formatSegmentName, type SegmentName } from './record.ts';

/** How many segment files are kept open. Beyond that, the least recently used ones are closed. */
const openMax = 256;

export interface Segment {
  readonly name: SegmentName;
  /** True once nothing more will be appended. After a crash or on a full disk, the file may still lack its seal. */
  isSealed: boolean;
  /**
   * True if something else deleted or replaced the file while it was open. Its records can then be read only through
   * the open descriptor, so compaction must copy them before a restart.
   */
  isLost: boolean;
  /** The size of all records. */
  totalBytes: number;
  /** The size of the records that the index points to. */
  liveBytes: number;
  /** The size of the removal records. They are not live, but may be needed as long as older segments exist. */
  removalBytes: number;
}

/** The segments of a store by number, and a cache of their open files. */
export class Segments {
  readonly #folder: StoreFolder;
  readonly #known = new Map<number, Segment>();
  /** The open files, least recently used first. */
  readonly #open = new Map<number, Promise<StoreFile>>();

  constructor(folder: StoreFolder) {
    this.#folder = folder;
  }

  get(number: number): Segment | undefined {
    return this.#known.get(number);
  }

  all(): readonly Segment[] {
    return [...this.#known.values()];
  }

  /** Registers a segment. If its file is already open, the cache takes over the caller's reference to it. */
  add(name: SegmentName, file?: StoreFile): Segment {
    const segment = { name, isSealed: false, isLost: false, totalBytes: 0, liveBytes: 0, removalBytes: 0 };
    this.#known.set(name.number, segment);
    if (file !== undefined) this.#open.set(name.number, Promise.resolve(file));
    return segment;
  }

  /** Adds these amounts, which may be negative, to the sizes of a segment. Does nothing if the segment is gone. */
  account(number: number, { total = 0, live = 0, removal = 0 }): void {
    const segment = this.#known.get(number);
    if (segment === undefined) return;
    segment.totalBytes += total;
    segment.liveBytes += live;
    segment.removalBytes += removal;
    invariant(segment.liveBytes >= 0, 'a record becomes garbage once');
  }

  /**
   * Runs `action` on a segment's file. The file stays open until the action ends, even if the segment is removed.
   * @throws a system error
   */
  async use<Result>(number: number, action: (file: StoreFile) => Promise<Result>): Promise<Result> {
    const file = await this.retain(number);
    try {
      return await action(file);
    } finally {
      file.release();
    }
  }

  /** Returns a segment's file, which stays open until the caller calls its `release`. */
  retain(number: number): Promise<StoreFile> {
    // Register the callback synchronously, so that it runs before that of any later `#close` of this file.
    return this.#getOrOpen(number).then((file) => {
      file.retain();
      return file;
    });
  }

  /**
   * Sets `isLost` on the segments whose open file was deleted or replaced. Returns those that were not marked before.
   */
  async findLost(): Promise<readonly Segment[]> {
    const newlyLost: Segment[] = [];
    for (const [number, opening] of new Map(this.#open)) {
      const [segment, file] = [this.#known.get(number), await opening.catch(() => undefined)];
      // The file may have been closed, or the segment removed, during any `await` in this loop.
      if (segment === undefined || segment.isLost || file === undefined || !this.#open.has(number)) continue;
      const isLost = await this.use(number, async (used) => used.isLost?.());
      if (isLost !== true || !this.#known.has(number)) continue;
      segment.isLost = true;
      newlyLost.push(segment);
    }
    return newlyLost;
  }

  /**
   * Stops trying to rescue a lost segment, after compaction could not copy all its blobs. Closes the file, so that
   * readers open whichever file has its name now.
   */
  giveUp(segment: Segment): void {
    if (segment.isLost) this.#close(segment.name.number);
    segment.isLost = false;
  }

  /** Deletes the file and forgets the segment. */
  async remove(number: number): Promise<void> {
    const segment = this.#known.get(number);
    if (segment === undefined) return;
    this.#known.delete(number);
    this.#close(number);
    await this.#folder.remove(formatSegmentName(segment.name)).catch(unlessMissing);
  }

  closeAll(): void {
    for (const number of this.#open.keys()) this.#close(number);
  }

  /** Returns a segment's file from the cache, or opens it. */
  #getOrOpen(number: number): Promise<StoreFile> {
    let opening = this.#open.get(number);
    if (opening === undefined) {
      const segment = this.#known.get(number);
      if (segment === undefined) return Promise.reject(Object.assign(new Error('segment gone'), { code: 'ENOENT' }));
      opening = this.#folder.open(formatSegmentName(segment.name), 'existing');
      opening.catch(() => this.#open.delete(number));
    }
    // Inserting it again marks it as the most recently used.
    this.#open.delete(number);
    this.#open.set(number, opening);
    if (this.#open.size > openMax) this.#closeLeastRecentlyUsed();
    return opening;
  }

  #closeLeastRecentlyUsed(): void {
    for (const number of this.#open.keys()) {
      const { isSealed = true, isLost = false } = this.#known.get(number) ?? {};
      // An unsealed file is still being written, and a lost file could not be opened again.
      if (isSealed && !isLost) this.#close(number);
      if (this.#open.size <= openMax) return;
    }
  }

  #close(number: number): void {
    const opening = this.#open.get(number);
    this.#open.delete(number);
    void opening?.then((file) => file.release()).catch(() => {});
  }
}
