// Manages the snapshots in a log's directory. Each snapshot is a checksummed file (container.ts) named
// `INDEX-TERM.snapshot`, which is written under a temporary name and renamed when it is complete.
//
// Only the snapshot with the highest index is needed. Its predecessor is deleted once the new file is synced and the
// last reader of the old one has closed. A new snapshot is discarded unless its index is higher than the latest, with
// one exception: if the latest snapshot has turned out to be unreadable, a snapshot with the same index and term
// repairs it by replacing its file.
//
// If `load` finds a corrupt snapshot when the log is opened, it falls back to an older one, if any. The corrupt file
// stays on disk until a newer snapshot supersedes it, or the log's user declares the damage resolved (`Log.settle`).
import { GrpError, type Disk, type Logger } from '@grp/core';
import { checkValue, is } from '@grp/core/internal';
import { checkPoint, checkThat } from './checks.ts';
import { decodeLevelMark, levelMarkName, ContainerWriter, openContainer } from './container.ts';
import { isUnreadable, storageError } from './errors.ts';
import { isLost, unlessGone } from './lost-files.ts';
import type { SnapshotInfo } from './types.ts';

/** Writes a snapshot in pieces of any size. Await each call before making the next. */
export interface SnapshotWriter {
  /** The number of content bytes written so far. An interrupted transfer can resume at this offset. */
  readonly sizeBytes: number;
  write(bytes: Uint8Array): Promise<void>;
  /**
   * Makes this the latest snapshot, and resolves when it is synced. If a snapshot with the same or a higher index
   * already exists, this one is discarded instead. However, it does replace an unreadable snapshot with the same index
   * and term.
   */
  commit(): Promise<void>;
  /** Discards the unfinished snapshot. */
  abort(): Promise<void>;
}

/** Reads a snapshot. The snapshot stays readable until `close`, even if a newer one is committed meanwhile. */
export interface SnapshotReader {
  readonly info: SnapshotInfo;
  /**
   * Returns up to `bytesMax` bytes of content from `offset` on. It may return fewer, but returns at least one byte
   * unless the end has been reached.
   * @throws GrpError STORAGE_DAMAGED
   */
  read(offset: number, bytesMax: number): Promise<Uint8Array>;
  close(): void;
}

/** The snapshots of a log. Only the latest is kept, but its predecessor stays on disk until the latest is synced. */
export interface Snapshots {
  readonly latest: SnapshotInfo | undefined;
  /**
   * Starts to write a snapshot that covers the log up to the entry with this index and term.
   * @throws GrpError STORAGE_TOO_LONG for more than 64 KiB of metadata
   */
  create(label: { readonly index: number; readonly term: number; readonly metadata?: Uint8Array }): SnapshotWriter;
  /** Opens the latest snapshot for reading. @throws GrpError STORAGE_NOT_FOUND, STORAGE_DAMAGED */
  open(): Promise<SnapshotReader>;
}

/** A committed snapshot that is either the latest or still has readers. */
interface StoredSnapshot {
  readonly file: string;
  readonly info: SnapshotInfo;
  /** How many readers have the file open. A repaired snapshot shares this with the one that it has overwritten. */
  readonly readers: { count: number };
  /**
   * Undefined while the file is thought to be intact.
   * - `unreadable`: a read has failed or the file is lost, so a snapshot with the same name may replace it.
   * - `overwritten`: that replacement has begun. The new bytes may differ, so existing readers must fail.
   */
  state?: 'unreadable' | 'overwritten';
}

/** Stores the snapshots of a log in its directory. */
export class SnapshotStore implements Snapshots {
  readonly #disk: Disk;
  readonly #folder: string;
  /** The latest snapshot. */
  #current: StoredSnapshot | undefined;
  /** The index of the newest corrupt snapshot that `load` found, or 0 if it found none. */
  #lostIndex = 0;
  #damaged: string[] = [];
  /** Numbers the temporary files ("drafts"), so that two writers of the same snapshot don't share one. */
  #draftCount = 0;
  /** The calls to `write`, `commit` and `abort` that are in progress. `close` waits for them. */
  readonly #callsInFlight = new Set<Promise<void>>();
  /** For each snapshot index with commits in progress, the commit that was requested last. */
  readonly #commits = new Map<number, Promise<void>>();
  #isClosed = false;

  constructor(disk: Disk, folder: string) {
    this.#disk = disk;
    this.#folder = folder;
  }

  get latest(): SnapshotInfo | undefined {
    return this.#current?.info;
  }

  /** The index of the newest corrupt snapshot, if it is newer than `latest`. */
  get lostIndex(): number | undefined {
    return this.#lostIndex > (this.latest?.index ?? 0) ? this.#lostIndex : undefined;
  }

  /** The corrupt snapshot files that `load` found. */
  get damagedFiles(): readonly string[] {
    return this.#damaged;
  }

  /**
   * Finds the newest valid snapshot, and verifies its whole content. `files` is the sorted listing of the log's
   * directory. Changes nothing on disk.
   */
  async load(files: readonly string[], logger: Logger): Promise<void> {
    for (const file of files.toReversed()) {
      // The "level mark" is a file that says which format the log's entries use. It is named like the newest possible
      // snapshot, so that every release reads it first. Decoding it throws if the entries need a newer release.
      if (file === `${this.#folder}/${levelMarkName}`) decodeLevelMark(file, await this.#disk.read(file, 0, 4_096));
      const index = parseIndex(this.#folder, file);
      if (index === undefined) continue;
      try {
        const reader = await openContainer(this.#disk, file);
        if (reader.index !== index) throw storageError('STORAGE_DAMAGED', { context: { what: 'The label', file } });
        await reader.verify();
        const { term, metadata, sizeBytes } = reader;
        this.#current = { file, info: { index, term, metadata, sizeBytes }, readers: { count: 0 } };
        return;
      } catch (cause) {
        if (!(cause instanceof GrpError) || cause.code !== 'STORAGE_DAMAGED') throw cause;
        logger.log('error', 'storage.snapshot-damaged', { file });
        this.#damaged.push(file);
        this.#lostIndex = Math.max(this.#lostIndex, index);
      }
    }
  }

  /** Removes the unfinished and outdated snapshots that an earlier process left behind. */
  async tidy(files: readonly string[]): Promise<void> {
    for (const file of files) {
      const isOld = parseIndex(this.#folder, file) !== undefined && file < (this.#current?.file ?? '');
      if (isDraft(this.#folder, file) || isOld) await this.#disk.remove(file);
    }
    this.#damaged = this.#damaged.filter((file) => file > (this.#current?.file ?? ''));
  }

  /** Deletes the corrupt snapshots. Called once the log's damage has been settled. */
  async forgetDamaged(): Promise<void> {
    this.#lostIndex = 0;
    for (const file of this.#damaged.splice(0)) await this.#disk.remove(file).catch(unlessGone);
  }

  /**
   * Returns the latest snapshot's file if another program has removed, replaced or truncated it. A snapshot with the
   * same index and term may then replace it.
   */
  async lostFile(): Promise<string | undefined> {
    const stored = this.#current;
    if (stored === undefined || !(await isLost(this.#disk, stored.file, stored.info.sizeBytes))) return undefined;
    // If the snapshot has been superseded, or its repair has begun, the result of the check is stale.
    if (stored !== this.#current || stored.state === 'overwritten') return undefined;
    stored.state = 'unreadable';
    return stored.file;
  }

  create(label: { readonly index: number; readonly term: number; readonly metadata?: Uint8Array }): SnapshotWriter {
    checkPoint('snapshots.create', 'label', label);
    const { index, term, metadata: givenMetadata = new Uint8Array(0) } = label;
    checkThat('snapshots.create', 'index', index, index > 0, '1 or more');
    checkValue('snapshots.create', 'metadata', givenMetadata, is.bytes);
    const metadata = new Uint8Array(givenMetadata);
    const file = nameOf(this.#folder, index, term);
    const draft = `${file}.${++this.#draftCount}.tmp`;
    const writer = new ContainerWriter(this.#disk, { file, draft }, { index, term, metadata });
    return {
      get sizeBytes() {
        return writer.sizeBytes;
      },
      write: (bytes) => this.#trackCall(() => writer.write(bytes)),
      abort: () => this.#trackCall(() => writer.abort()),
      commit: () =>
        this.#commitInTurn(index, async () => {
          const stored = this.#current;
          // This snapshot repairs the latest one if it has the same file name and that file is no longer intact.
          const isRepairing = stored?.file === file && stored.state !== undefined;
          if (isRepairing) stored.state = 'overwritten';
          else if (index <= (stored?.info.index ?? 0)) return writer.abort();
          await writer.commit();

          const readers = isRepairing ? stored.readers : { count: 0 };
          const next = { file, info: { index, term, metadata, sizeBytes: writer.sizeBytes }, readers };
          if (isRepairing && this.#current === stored) this.#current = next;
          else await this.#replace(next);
        }),
    };
  }

  /**
   * Waits for the writers' calls in progress and rejects all later calls, because another process may own the directory
   * after the log is closed. `tidy` removes the unfinished files when the log is next opened.
   */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled(this.#callsInFlight);
  }

  /**
   * Runs the commits for one index one after the other. Snapshots with the same index and term share a file name. If
   * two were renamed to it concurrently, the loser would then delete the only copy.
   */
  #commitInTurn(index: number, commit: () => Promise<void>): Promise<void> {
    const before = this.#commits.get(index);
    const own = this.#trackCall(() => before?.then(commit, commit) ?? commit());
    this.#commits.set(index, own);
    return own.finally(() => {
      if (this.#commits.get(index) === own) this.#commits.delete(index);
    });
  }

  async #trackCall(work: () => Promise<void>): Promise<void> {
    if (this.#isClosed) throw storageError('STORAGE_CLOSED', { context: { folder: this.#folder } });
    const call = work().finally(() => this.#callsInFlight.delete(call));
    this.#callsInFlight.add(call);
    return call;
  }

  async open(): Promise<SnapshotReader> {
    const stored = this.#current;
    if (stored === undefined) throw storageError('STORAGE_NOT_FOUND', { context: { what: 'snapshot' } });
    stored.readers.count++;
    const close = (): void => {
      stored.readers.count--;
      // The last reader of a superseded snapshot deletes its file.
      if (stored.readers.count === 0 && stored.file !== this.#current?.file) {
        this.#disk.remove(stored.file).catch(() => {});
      }
    };
    try {
      const reader = await guardRead(stored, openContainer(this.#disk, stored.file));
      let isOpen = true;
      return {
        info: stored.info,
        read: (offset, bytesMax) => guardRead(stored, reader.read(offset, bytesMax)),
        close() {
          if (isOpen) close();
          isOpen = false;
        },
      };
    } catch (cause) {
      close();
      throw cause;
    }
  }

  // Makes a newly committed snapshot the latest, and deletes the files that it supersedes.
  async #replace(next: StoredSnapshot): Promise<void> {
    const before = this.#current;
    // Two snapshots were written at the same time, and the newer one was finished first.
    if (before !== undefined && before.info.index >= next.info.index) return this.#disk.remove(next.file);
    this.#current = next;
    if (before !== undefined && before.readers.count === 0) await this.#disk.remove(before.file).catch(unlessGone);
    const outdated = this.#damaged.filter((file) => file < next.file);
    this.#damaged = this.#damaged.filter((file) => file > next.file);
    for (const file of outdated) await this.#disk.remove(file).catch(unlessGone);
  }
}

/**
 * Awaits a read from a snapshot. Marks the snapshot as unreadable if the read shows that it is corrupt or gone. Rejects
 * if the file has been overwritten, because the bytes may then come from the replacement.
 */
async function guardRead<Result>(stored: StoredSnapshot, reading: Promise<Result>): Promise<Result> {
  const result = await reading.catch((cause: unknown) => {
    if (isUnreadable(cause)) stored.state ??= 'unreadable';
    throw cause;
  });
  if (stored.state !== 'overwritten') return result;
  throw storageError('STORAGE_DAMAGED', { context: { what: 'The snapshot', file: stored.file } });
}

/** The index is padded, so that comparing two file names as strings compares their indexes. */
function nameOf(folder: string, index: number, term: number): string {
  return `${folder}/${String(index).padStart(16, '0')}-${term}.snapshot`;
}

/** Returns the index in a snapshot's file name, or undefined if the file is not a snapshot. */
function parseIndex(folder: string, file: string): number | undefined {
  const match = /^(\d{16})-\d+\.snapshot$/.exec(file.slice(folder.length + 1));
  return match === null || match[0] === levelMarkName ? undefined : Number(match[1]);
}

function isDraft(folder: string, file: string): boolean {
  return /^\d{16}-\d+\.snapshot\.\d+\.tmp$/.test(file.slice(folder.length + 1));
}
