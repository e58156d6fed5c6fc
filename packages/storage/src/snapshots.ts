import { GrpError, type Disk, type Logger } from '@grp/core';
import { checkValue, is } from '@grp/core/edge';
import { checkPoint, checkThat } from './checks.ts';
import { decodeLevelMark, levelMarkName, ContainerWriter, openContainer } from './container.ts';
import { isUnreadable, storageError } from './errors.ts';
import { isLost, unlessGone } from './lost-files.ts';
import type { SnapshotInfo } from './types.ts';

/** A snapshot that is being written, in pieces of any size. Make one call after the other. */
export interface SnapshotWriter {
  /** The size of the content so far, after which an interrupted transfer continues. */
  readonly sizeBytes: number;
  write(bytes: Uint8Array): Promise<void>;
  /** Resolves when the snapshot is synced, or if there is already a later one. It replaces an unreadable one. */
  commit(): Promise<void>;
  abort(): Promise<void>;
}

/** A snapshot that is being read. It stays readable until `close`, even if there is a later one. */
export interface SnapshotReader {
  readonly info: SnapshotInfo;
  /** Content from `offset` on: at least one byte before the end, at most `bytesMax`. @throws GrpError STORAGE_DAMAGED */
  read(offset: number, bytesMax: number): Promise<Uint8Array>;
  close(): void;
}

/** The snapshots of a log. The latest one counts. The previous one stays until the latest is synced. */
export interface Snapshots {
  readonly latest: SnapshotInfo | undefined;
  /** @throws GrpError STORAGE_TOO_LONG for more than 64 KiB of metadata */
  create(label: { readonly index: number; readonly term: number; readonly metadata?: Uint8Array }): SnapshotWriter;
  /** The latest one. @throws GrpError STORAGE_NOT_FOUND, STORAGE_DAMAGED */
  open(): Promise<SnapshotReader>;
}

interface Held {
  readonly file: string;
  readonly info: SnapshotInfo;
  readerCount: number;
  /** `unreadable`: a read has failed. `overwritten`: its file now has another snapshot with the same index. */
  state?: 'unreadable' | 'overwritten';
}

/** Stores the snapshots of a log in its directory. */
export class SnapshotStore implements Snapshots {
  readonly #disk: Disk;
  readonly #folder: string;
  #held: Held | undefined;
  /** The index of the newest corrupt snapshot; 0: none. */
  #lostIndex = 0;
  #damaged: string[] = [];
  #draftCount = 0;
  /** The steps of writers that are under way. */
  readonly #steps = new Set<Promise<void>>();
  /** The newest commit of each index that is under way. */
  readonly #commits = new Map<number, Promise<void>>();
  #isClosed = false;

  constructor(disk: Disk, folder: string) {
    this.#disk = disk;
    this.#folder = folder;
  }

  get latest(): SnapshotInfo | undefined {
    return this.#held?.info;
  }

  /** The index of a snapshot newer than the latest that is corrupt. */
  get lostIndex(): number | undefined {
    return this.#lostIndex > (this.latest?.index ?? 0) ? this.#lostIndex : undefined;
  }

  /** The files that `load` has found corrupt. */
  get damagedFiles(): readonly string[] {
    return this.#damaged;
  }

  /** Finds the newest valid snapshot by reading all of it. Changes nothing. */
  async load(files: readonly string[], logger: Logger): Promise<void> {
    for (const file of files.toReversed()) {
      if (file === `${this.#folder}/${levelMarkName}`) decodeLevelMark(file, await this.#disk.read(file, 0, 4_096));
      const index = parseIndex(this.#folder, file);
      if (index === undefined) continue;
      try {
        const reader = await openContainer(this.#disk, file);
        if (reader.index !== index) throw storageError('STORAGE_DAMAGED', { context: { what: 'The label', file } });
        await reader.verify();
        const { term, metadata, sizeBytes } = reader;
        this.#held = { file, info: { index, term, metadata, sizeBytes }, readerCount: 0 };
        return;
      } catch (cause) {
        if (!(cause instanceof GrpError) || cause.code !== 'STORAGE_DAMAGED') throw cause;
        logger.log('error', 'storage.snapshot-damaged', { file });
        this.#damaged.push(file);
        this.#lostIndex = Math.max(this.#lostIndex, index);
      }
    }
  }

  /** Removes unfinished and outdated snapshots of an earlier process. */
  async tidy(files: readonly string[]): Promise<void> {
    for (const file of files) {
      const isOld = parseIndex(this.#folder, file) !== undefined && file < (this.#held?.file ?? '');
      if (isDraft(this.#folder, file) || isOld) await this.#disk.remove(file);
    }
    this.#damaged = this.#damaged.filter((file) => file > (this.#held?.file ?? ''));
  }

  /** Corrupt snapshots no longer matter. */
  async forgetDamaged(): Promise<void> {
    this.#lostIndex = 0;
    for (const file of this.#damaged.splice(0)) await this.#disk.remove(file).catch(unlessGone);
  }

  /** Returns the file of the latest snapshot if it is lost. A snapshot with the same index then replaces it. */
  async lostFile(): Promise<string | undefined> {
    const held = this.#held;
    if (held === undefined || !(await isLost(this.#disk, held.file, held.info.sizeBytes))) return undefined;
    if (held !== this.#held || held.state === 'overwritten') return undefined;
    held.state = 'unreadable';
    return held.file;
  }

  create(label: { readonly index: number; readonly term: number; readonly metadata?: Uint8Array }): SnapshotWriter {
    checkPoint('snapshots.create', 'label', label);
    const { index, term, metadata: given = new Uint8Array(0) } = label;
    checkThat('snapshots.create', 'index', index, index > 0, '1 or more');
    checkValue('snapshots.create', 'metadata', given, is.bytes);
    const metadata = new Uint8Array(given);
    const file = nameOf(this.#folder, index, term);
    const draft = `${file}.${++this.#draftCount}.tmp`;
    const writer = new ContainerWriter(this.#disk, { file, draft }, { index, term, metadata });
    return {
      get sizeBytes() {
        return writer.sizeBytes;
      },
      write: (bytes) => this.#step(() => writer.write(bytes)),
      abort: () => this.#step(() => writer.abort()),
      commit: () =>
        this.#commitInTurn(index, async () => {
          const held = this.#held;
          const isRepairing = held?.file === file && held.state !== undefined;
          if (isRepairing) held.state = 'overwritten';
          else if (index <= (held?.info.index ?? 0)) return writer.abort();
          await writer.commit();
          const next = { file, info: { index, term, metadata, sizeBytes: writer.sizeBytes }, readerCount: 0 };
          if (isRepairing && this.#held === held) this.#held = next;
          else await this.#replace(next);
        }),
    };
  }

  /** Ends all writers, because the directory may then belong to another process. The next start removes their files. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled(this.#steps);
  }

  /** Snapshots of one index share a file name. If both were renamed to it, the loser would remove the only file. */
  #commitInTurn(index: number, commit: () => Promise<void>): Promise<void> {
    const before = this.#commits.get(index);
    const own = this.#step(() => before?.then(commit, commit) ?? commit());
    this.#commits.set(index, own);
    return own.finally(() => {
      if (this.#commits.get(index) === own) this.#commits.delete(index);
    });
  }

  async #step(work: () => Promise<void>): Promise<void> {
    if (this.#isClosed) throw storageError('STORAGE_CLOSED', { context: { folder: this.#folder } });
    const step = work().finally(() => this.#steps.delete(step));
    this.#steps.add(step);
    return step;
  }

  async open(): Promise<SnapshotReader> {
    const held = this.#held;
    if (held === undefined) throw storageError('STORAGE_NOT_FOUND', { context: { what: 'snapshot' } });
    held.readerCount++;
    const close = (): void => {
      held.readerCount--;
      if (held.readerCount === 0 && held.file !== this.#held?.file) this.#disk.remove(held.file).catch(() => {});
    };
    try {
      const reader = await watched(held, openContainer(this.#disk, held.file));
      let isOpen = true;
      return {
        info: held.info,
        read: (offset, bytesMax) => watched(held, reader.read(offset, bytesMax)),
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

  async #replace(next: Held): Promise<void> {
    const before = this.#held;
    // Two snapshots were written at the same time, and the newer one was finished first.
    if (before !== undefined && before.info.index >= next.info.index) return this.#disk.remove(next.file);
    this.#held = next;
    if (before !== undefined && before.readerCount === 0) await this.#disk.remove(before.file).catch(unlessGone);
    const passed = this.#damaged.filter((file) => file < next.file);
    this.#damaged = this.#damaged.filter((file) => file > next.file);
    for (const file of passed) await this.#disk.remove(file).catch(unlessGone);
  }
}

/** Notes a read that fails, and refuses bytes that may belong to another snapshot. */
async function watched<Result>(held: Held, reading: Promise<Result>): Promise<Result> {
  const result = await reading.catch((cause: unknown) => {
    if (isUnreadable(cause)) held.state ??= 'unreadable';
    throw cause;
  });
  if (held.state !== 'overwritten') return result;
  throw storageError('STORAGE_DAMAGED', { context: { what: 'The snapshot', file: held.file } });
}

function nameOf(folder: string, index: number, term: number): string {
  return `${folder}/${String(index).padStart(16, '0')}-${term}.snapshot`;
}

/** Undefined: the file is no snapshot. */
function parseIndex(folder: string, file: string): number | undefined {
  const match = /^(\d{16})-\d+\.snapshot$/.exec(file.slice(folder.length + 1));
  return match === null || match[0] === levelMarkName ? undefined : Number(match[1]);
}

function isDraft(folder: string, file: string): boolean {
  return /^\d{16}-\d+\.snapshot\.\d+\.tmp$/.test(file.slice(folder.length + 1));
}
