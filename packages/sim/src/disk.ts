import { chance, below, type Disk, type Random, type Millis } from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import { warnOfUnknown } from './warnings.ts';
import { drawDelay, type Delay } from './random.ts';
import type { Engine } from './engine.ts';
import { diskError } from './errors.ts';
import type { SimProcess } from './process.ts';
import type { TracedHost } from './trace.ts';

/** An operation of a process. */
interface Operation<Result> {
  readonly kind: 'read' | 'change' | 'sync';
  /** For messages. */
  readonly name: string;
  readonly file: string;
  /** Executes the operation, at one instant. */
  readonly effect: () => Result;
  /** The additional bytes that it needs. */
  readonly growth?: (() => number) | undefined;
}

interface DiskOptions {
  readonly engine: Engine;
  readonly owner: TracedHost;
  readonly random: Random;
  readonly settings: DiskSettings;
}

const faultNames = ['readError', 'writeError', 'syncError', 'lostSync', 'rot', 'slowMs', 'hang', 'full'] as const;

/** The disk of one host. It keeps all data when a process crashes, but not in a power cut. */
export class SimDisk implements DiskControl {
  readonly #options: DiskOptions;
  readonly #image = new DiskImage();
  #faults: DiskFaults = {};
  #holder: SimProcess | undefined;
  #flushedAt = 0;
  /** Functions that complete the operations that have begun. */
  readonly #running = new Set<() => void>();
  #hanging: (() => void)[] = [];

  constructor(options: DiskOptions) {
    this.#options = options;
  }

  setFaults(faults: DiskFaults): void {
    warnOfUnknown('disk.setFaults', faults, faultNames);
    const { engine, owner } = this.#options;
    this.#faults = faults;
    if (Object.keys(faults).length > 0) engine.trace.text('disk-fault', engine.now, owner, JSON.stringify(faults));
    if (faults.hang === true) return;
    const released = this.#hanging;
    this.#hanging = [];
    for (const finish of released) engine.schedule(engine.now, { run: () => this.#arrive(finish) });
  }

  rot(file: string, offset: number): void {
    this.#image.rot(file, offset);
    const { engine, owner } = this.#options;
    engine.trace.event('disk.rot', engine.now, owner, offset);
  }

  peek(file: string): Uint8Array {
    return this.#image.read(file, 0, this.#image.size(file));
  }

  files(): readonly string[] {
    return this.#image.names();
  }

  wipe(): void {
    this.#image.clear();
  }

  losePower(): void {
    const { engine, owner, random } = this.#options;
    this.#abandon();
    const lostCount = this.#image.losePower(random);
    if (lostCount > 0) engine.trace.event('disk.torn', engine.now, owner, lostCount);
  }

  /** The disk for one process. */
  port(proc: SimProcess): Disk {
    const image = this.#image;
    const does =
      (kind: Operation<unknown>['kind']) =>
      <Result>(name: string, file: string, effect: () => Result, growth?: () => number): Promise<Result> =>
        this.#begin(proc, { kind, name, file, effect, growth });
    const read = does('read');
    const change = does('change');
    const sync = does('sync');
    proc.atEnd(() => {
      this.#abandon();
      if (this.#holder === proc) this.#holder = undefined;
    });
    return {
      read: (file, offset, lengthBytes) => read('read', file, () => this.#read(file, offset, lengthBytes)),
      write: (file, offset, bytes) => {
        const copy = new Uint8Array(bytes);
        const growth = (): number => image.growth(file, offset + copy.length);
        return change('write', file, () => image.write(file, offset, copy), growth);
      },
      append: (file, bytes) => {
        const copy = new Uint8Array(bytes);
        const growth = (): number => copy.length;
        return change('append', file, () => image.append(file, copy), growth);
      },
      preallocate(file, size) {
        const growth = (): number => image.growth(file, size);
        return change('preallocate', file, () => image.preallocate(file, size), growth);
      },
      truncate(file, size) {
        const growth = (): number => (image.has(file) ? image.growth(file, size) : 0);
        return change('truncate', file, () => image.truncate(file, size), growth);
      },
      sync: (file) => sync('sync', file, () => this.#sync(file)),
      syncDirectory: (prefix) => sync('syncDirectory', prefix, () => this.#syncDirectory(prefix)),
      rename: (from, to) => change('rename', from, () => image.rename(from, to)),
      remove: (file) => change('remove', file, () => image.remove(file)),
      size: (file) => read('size', file, () => image.size(file)),
      list: (prefix) => read('list', prefix, () => image.names().filter((name) => name.startsWith(prefix))),
      freeBytes: () => read('freeBytes', '', () => this.#freeBytes()),
      lock: () => read('lock', '', () => this.#lock(proc)),
    };
  }

  #begin<Result>(proc: SimProcess, operation: Operation<Result>): Promise<Result> {
    // The promise of an ended process never resolves.
    if (!proc.alive) return new Promise(() => {});
    const { engine, random, settings } = this.#options;
    let at = engine.now + drawDelay(random, settings.operation) + (this.#faults.slowMs ?? 0);
    if (operation.kind === 'sync') {
      at = Math.max(at, this.#flushedAt) + drawDelay(random, settings.sync);
      this.#flushedAt = at;
    }
    const { promise, resolve, reject } = withResolvers<Result>();
    // The process learns the result when it is not paused or busy.
    const notify = (settle: () => void): void => {
      const perform = (): void => {
        engine.settled = true;
        engine.diskSettled = true;
        settle();
      };
      proc.post({ perform });
    };
    const finish = (): void => {
      try {
        const result = this.#complete(operation);
        notify(() => resolve(result));
      } catch (cause) {
        notify(() => reject(cause));
      }
    };
    this.#running.add(finish);
    engine.schedule(at, { run: () => this.#arrive(finish) });
    return promise;
  }

  #arrive(finish: () => void): void {
    if (!this.#running.has(finish)) return; // the process has ended
    if (this.#faults.hang === true) {
      this.#hanging.push(finish);
      return;
    }
    this.#running.delete(finish);
    finish();
  }

  // Operations that a crashed process had started may have been executed or not.
  #abandon(): void {
    const { random } = this.#options;
    for (const finish of this.#running) if (chance(random, 0.5)) finish();
    this.#running.clear();
    this.#hanging = [];
  }

  #complete<Result>({ kind, name, file, effect, growth }: Operation<Result>): Result {
    const { engine, owner, random } = this.#options;
    const { readError = 0, writeError = 0 } = this.#faults;
    const context = { operation: name, file };
    if (chance(random, kind === 'read' ? readError : kind === 'change' ? writeError : 0)) {
      throw this.#error('DISK_IO', context);
    }
    if (growth !== undefined) {
      const more = growth();
      if (more > 0 && more > this.#freeBytes()) throw this.#error('DISK_FULL', context);
    }
    const result = effect();
    engine.trace.text('disk.done', engine.now, owner, name, { file });
    return result;
  }

  #error(code: 'DISK_IO' | 'DISK_FULL', context: { readonly operation: string; readonly file: string }): Error {
    const { engine, owner } = this.#options;
    engine.trace.text('disk.error', engine.now, owner, code, context);
    return diskError(code, { context });
  }

  #read(file: string, offset: number, lengthBytes: number): Uint8Array {
    const { random } = this.#options;
    const room = Math.min(this.#image.size(file) - offset, lengthBytes);
    if (room > 0 && chance(random, this.#faults.rot ?? 0)) this.rot(file, offset + below(random, room));
    return this.#image.read(file, offset, lengthBytes);
  }

  #sync(file: string): void {
    const image = this.#image;
    image.size(file); // throws when there is no such file
    if (this.#flushFails()) {
      image.forget(file);
      throw this.#error('DISK_IO', { operation: 'sync', file });
    }
    if (!this.#flushIsLost()) image.sync(file);
  }

  #syncDirectory(prefix: string): void {
    if (this.#flushFails()) throw this.#error('DISK_IO', { operation: 'syncDirectory', file: prefix });
    if (!this.#flushIsLost()) this.#image.syncDirectory(prefix);
  }

  #flushFails(): boolean {
    return chance(this.#options.random, this.#faults.syncError ?? 0);
  }

  #flushIsLost(): boolean {
    const { engine, owner, random } = this.#options;
    if (!chance(random, this.#faults.lostSync ?? 0)) return false;
    engine.trace.event('disk.lost-sync', engine.now, owner);
    return true;
  }

  #freeBytes(): number {
    return this.#faults.full === true ? 0 : Math.max(0, this.#options.settings.capacityBytes - this.#image.usedBytes);
  }

  #lock(proc: SimProcess): () => Promise<void> {
    if (this.#holder?.alive === true) throw diskError('DISK_LOCKED');
    this.#holder = proc;
    return async () => {
      if (this.#holder === proc) this.#holder = undefined;
    };
  }
}

/** The size of a sector, which a disk writes completely or not at all. */
const sectorBytes = 512;

/** One file: its content as processes see it, the content on the disk, and the sectors that differ. */
class FileImage {
  bytes = new Uint8Array(0);
  size = 0;
  durable = new Uint8Array(0);
  durableSize = 0;
  /** Sectors that are not on disk yet, in the order in which they were first changed. */
  readonly dirty = new Set<number>();
  isSizeDirty = false;
  /** From here on, both contents have only zeros. They are never copied, because most of a log's segment is zeros. */
  #zerosFrom = 0;

  write(offset: number, bytes: Uint8Array): void {
    this.setSize(Math.max(this.size, offset + bytes.length));
    this.#zerosFrom = Math.max(this.#zerosFrom, offset + bytes.length);
    this.bytes.set(bytes, offset);
    this.#touch(offset, offset + bytes.length);
  }

  setSize(size: number): void {
    if (size === this.size) return;
    if (size > this.bytes.length) this.bytes = this.#copy(this.bytes, Math.max(size, this.bytes.length * 2, 4_096));
    if (size < this.size) this.bytes.fill(0, size, Math.min(this.size, this.#zerosFrom));
    this.#touch(Math.min(size, this.size), Math.max(size, this.size));
    this.size = size;
    this.isSizeDirty = true;
  }

  /** Writes these sectors to disk, and optionally the size. */
  flush(sectors: Iterable<number>, withSize: boolean): void {
    if (withSize) this.durableSize = this.size;
    if (this.durable.length < this.bytes.length) this.durable = this.#copy(this.durable, this.bytes.length);
    for (const sector of sectors) {
      const from = sector * sectorBytes;
      if (from < this.#zerosFrom) this.durable.set(this.bytes.subarray(from, from + sectorBytes), from);
    }
  }

  /** Marks all data as written, whether it is on the disk or not. */
  clean(): void {
    this.dirty.clear();
    this.isSizeDirty = false;
  }

  /** After a power cut, all data that is not on the disk is lost. */
  reload(): void {
    this.clean();
    this.size = this.durableSize;
    this.bytes = this.#copy(this.durable, this.size);
    this.durable = this.#copy(this.durable, this.size);
  }

  rot(offset: number): void {
    for (const bytes of [this.bytes, this.durable]) {
      if (offset < bytes.length) bytes[offset] = (bytes[offset] as number) ^ 1;
    }
    this.#zerosFrom = Math.max(this.#zerosFrom, offset + 1);
  }

  /** A copy that is cut to this length, or filled up with zeros. */
  #copy(bytes: Uint8Array, length: number): Uint8Array<ArrayBuffer> {
    const copy = new Uint8Array(length);
    copy.set(bytes.subarray(0, Math.min(length, this.#zerosFrom)));
    return copy;
  }

  #touch(from: number, to: number): void {
    for (let sector = Math.floor(from / sectorBytes); sector * sectorBytes < to; sector++) this.dirty.add(sector);
  }
}

type EntryChange =
  | { readonly type: 'link'; readonly name: string; readonly file: FileImage }
  | { readonly type: 'unlink'; readonly name: string }
  | { readonly type: 'rename'; readonly from: string; readonly to: string };

/** The contents of one disk, as processes see them and as they are after a power cut. */
class DiskImage {
  readonly #files = new Map<string, FileImage>();
  readonly #durable = new Map<string, FileImage>();
  /** Changes of names that are not on disk yet, oldest first. */
  #pending: EntryChange[] = [];

  /** Bytes of all files together, as processes see them. */
  get usedBytes(): number {
    let bytes = 0;
    for (const { size } of this.#files.values()) bytes += size;
    return bytes;
  }

  /** How many bytes more the disk would hold if the file had this size. */
  growth(name: string, size: number): number {
    return Math.max(0, size - (this.#files.get(name)?.size ?? 0));
  }

  has(name: string): boolean {
    return this.#files.has(name);
  }

  size(name: string): number {
    return this.#file(name).size;
  }

  read(name: string, offset: number, lengthBytes: number): Uint8Array {
    const file = this.#file(name);
    return file.bytes.slice(Math.min(offset, file.size), Math.min(offset + lengthBytes, file.size));
  }

  write(name: string, offset: number, bytes: Uint8Array): void {
    this.#create(name).write(offset, bytes);
  }

  append(name: string, bytes: Uint8Array): void {
    const file = this.#create(name);
    file.write(file.size, bytes);
  }

  preallocate(name: string, size: number): void {
    const file = this.#create(name);
    file.setSize(Math.max(file.size, size));
  }

  truncate(name: string, size: number): void {
    this.#file(name).setSize(size);
  }

  sync(name: string): void {
    const file = this.#file(name);
    file.flush(file.dirty, true);
    file.clean();
  }

  /** A failed flush: the kernel forgets which pages it had to write. */
  forget(name: string): void {
    this.#file(name).clean();
  }

  syncDirectory(prefix: string): void {
    const folder = prefix === '' || prefix.endsWith('/') ? prefix : `${prefix}/`;
    const isBelow = (change: EntryChange): boolean =>
      change.type === 'rename'
        ? change.from.startsWith(folder) || change.to.startsWith(folder)
        : change.name.startsWith(folder);
    for (const change of this.#pending) if (isBelow(change)) apply(this.#durable, change);
    this.#pending = this.#pending.filter((change) => !isBelow(change));
  }

  rename(from: string, to: string): void {
    this.#file(from);
    if (from !== to) this.#change({ type: 'rename', from, to });
  }

  remove(name: string): void {
    this.#file(name);
    this.#change({ type: 'unlink', name });
  }

  names(): readonly string[] {
    return [...this.#files.keys()].toSorted();
  }

  rot(name: string, offset: number): void {
    this.#file(name).rot(offset);
  }

  clear(): void {
    this.#files.clear();
    this.#durable.clear();
    this.#pending = [];
  }

  /**
   * Cuts the power. Some sectors that were not synced survive: the first ones, or random ones. Of the changes of names
   * that were not synced, some of the first survive, because file systems keep their order. Returns how many sectors and
   * changes are lost.
   */
  losePower(random: Random): number {
    const kept = this.#pending.length === 0 ? 0 : below(random, this.#pending.length + 1);
    let lostCount = this.#pending.length - kept;
    for (const change of this.#pending.slice(0, kept)) apply(this.#durable, change);
    this.#pending = [];
    this.#files.clear();
    for (const [name, file] of this.#durable) {
      lostCount += tear(file, random);
      this.#files.set(name, file);
    }
    return lostCount;
  }

  #file(name: string): FileImage {
    const file = this.#files.get(name);
    if (file === undefined) throw diskError('DISK_NOT_FOUND', { context: { file: name } });
    return file;
  }

  #create(name: string): FileImage {
    const found = this.#files.get(name);
    if (found !== undefined) return found;
    const file = new FileImage();
    this.#change({ type: 'link', name, file });
    return file;
  }

  #change(change: EntryChange): void {
    apply(this.#files, change);
    this.#pending.push(change);
  }
}

function apply(entries: Map<string, FileImage>, change: EntryChange): void {
  if (change.type === 'link') entries.set(change.name, change.file);
  else if (change.type === 'unlink') entries.delete(change.name);
  else {
    const file = entries.get(change.from);
    // The creation may be unsaved in another directory: then there is nothing to rename yet.
    if (file !== undefined) entries.set(change.to, file);
    entries.delete(change.from);
  }
}

// How many sectors the cut took.
function tear(file: FileImage, random: Random): number {
  if (file.dirty.size > 0 || file.isSizeDirty) {
    const sectors = [...file.dirty];
    const survivors = chance(random, 0.5)
      ? sectors.slice(0, below(random, sectors.length + 1))
      : sectors.filter(() => chance(random, 0.5));
    file.flush(survivors, chance(random, 0.5));
    const lost = sectors.length - survivors.length;
    file.reload();
    return lost;
  }
  // Failed or lost syncs are not in `dirty`, so the content on disk counts here, too.
  file.reload();
  return 0;
}

/** The disks of a world without faults. */
export interface DiskSettings {
  /** Bytes of all files together (default 1 GiB). */
  readonly capacityBytes: number;
  /** How long an operation takes that needs no flush (default 0.05 … 0.2 ms). Operations side by side may overtake. */
  readonly operation: Delay;
  /** How long a flush takes (default 1 … 4 ms). Flushes of one disk queue up. */
  readonly sync: Delay;
}

export const defaultDiskSettings: DiskSettings = {
  capacityBytes: 1_073_741_824,
  operation: { minMs: 0.05, maxMs: 0.2 },
  sync: { minMs: 1, maxMs: 4 },
};

/** The faults of one disk. Probabilities are 0 … 1 for each operation. */
export interface DiskFaults {
  /** Reads that fail with DISK_IO. */
  readonly readError?: number;
  /** Writes, and other changes, that fail with DISK_IO and change nothing. */
  readonly writeError?: number;
  /**
   * Syncs that fail with DISK_IO. The kernel then considers the data as written, so a second sync succeeds without
   * writing it.
   */
  readonly syncError?: number;
  /** Syncs that succeed although the data is only in the disk's cache. */
  readonly lostSync?: number;
  /** Reads that find one bit flipped, permanently. */
  readonly rot?: number;
  /** More time for each operation. */
  readonly slowMs?: Millis;
  /** No operation ends until this is false again. */
  readonly hang?: boolean;
  /** There is no room left. */
  readonly full?: boolean;
}

/** One disk as a test sees it. */
export interface DiskControl {
  /** Replaces all faults; `{}` ends them. */
  setFaults(faults: DiskFaults): void;
  /** Flips the lowest bit of one byte of a file, on disk and in memory. @throws GrpError DISK_NOT_FOUND */
  rot(file: string, offset: number): void;
  /** The bytes a process would read now. @throws GrpError DISK_NOT_FOUND */
  peek(file: string): Uint8Array;
  /** File names, sorted. */
  files(): readonly string[];
}
