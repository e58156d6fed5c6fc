// Simulates the disk of one host, including what a crash or a power cut does to data that was not synced. A process
// uses it through the `Disk` interface of @grp/core, and a test injects faults through `DiskControl`.
//
// There are three layers:
// - `SimDisk` adds timing and faults. Each operation takes a random time, and takes effect atomically at its end.
// - `DiskImage` maps names to files. Creating, renaming or removing a file becomes durable with `syncDirectory`.
// - `FileImage` holds the bytes of one file. Writes become durable with `sync`.
//
// Both images keep two versions of their state: the visible one, which processes read (the page cache of a real
// system), and the durable one. A process crash loses neither. A power cut makes a random part of the unsynced changes
// durable, and then resets the visible version to the durable one.
//
// Time and random choices come from the world, the simulation that the host belongs to. Its `Engine` holds the virtual
// time and the queue of scheduled events, and its "trace" is the record of what has happened.
import type { Disk, Random, Millis } from '@grp/core';
import { chance, below, checkOptions, is, type OptionChecks, withResolvers } from '@grp/core/internal';
import { drawDelay, type Delay } from './random.ts';
import type { Engine } from './engine.ts';
import { diskError } from './errors.ts';
import type { SimProcess } from './process.ts';
import type { TracedHost } from './trace.ts';

/** A call that a process has made to its disk. */
interface Operation<Result> {
  /** Selects the fault that can fail the operation: `readError`, `writeError` or `syncError`. */
  readonly kind: 'read' | 'change' | 'sync';
  /** The name of the `Disk` method, for errors and the trace. */
  readonly name: string;
  readonly file: string;
  /** Applies the operation to the disk image and returns its result. */
  readonly effect: () => Result;
  /** Returns how many bytes of free space the operation needs. */
  readonly growth?: (() => number) | undefined;
}

interface DiskOptions {
  readonly engine: Engine;
  /** The host that the disk belongs to, for the trace. */
  readonly owner: TracedHost;
  readonly random: Random;
  readonly settings: DiskSettings;
}

const probability = is.number({ min: 0, max: 1 });
const faultChecks: OptionChecks<DiskFaults> = {
  readError: probability,
  writeError: probability,
  syncError: probability,
  lostSync: probability,
  rot: probability,
  slowMs: is.duration,
  hang: is.boolean,
  full: is.boolean,
};

/** The disk of one host. It outlives the host's processes. */
export class SimDisk implements DiskControl {
  readonly #options: DiskOptions;
  readonly #image = new DiskImage();
  #faults: DiskFaults = {};
  #lockHolder: SimProcess | undefined;
  /** When the most recently started sync will end. Syncs run one after another. */
  #lastSyncEndsAt = 0;
  /** The operations in flight, each represented by the function that finishes it. */
  readonly #inFlight = new Set<() => void>();
  /** The operations in flight that are due, but are held up by the `hang` fault. */
  #hanging: (() => void)[] = [];

  constructor(options: DiskOptions) {
    this.#options = options;
  }

  setFaults(given: DiskFaults): void {
    const faults = checkOptions('disk.setFaults', given, faultChecks);
    const { engine, owner } = this.#options;
    this.#faults = faults;
    if (Object.keys(faults).length > 0) engine.trace.text('disk-fault', engine.now, owner, JSON.stringify(faults));
    if (faults.hang === true) return;
    const released = this.#hanging;
    this.#hanging = [];
    for (const finish of released) engine.schedule(engine.now, { run: () => this.#finishOrHang(finish) });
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

  /** Removes all files, as if the disk had been replaced. */
  wipe(): void {
    this.#image.clear();
  }

  /** Simulates a power cut, which may lose the operations in flight and any change that was not synced. */
  losePower(): void {
    const { engine, owner, random } = this.#options;
    this.#abandon();
    const lostCount = this.#image.losePower(random);
    if (lostCount > 0) engine.trace.event('disk.torn', engine.now, owner, lostCount);
  }

  /** Creates the `Disk` through which one process uses this disk. */
  port(proc: SimProcess): Disk {
    const image = this.#image;
    const starterFor =
      (kind: Operation<unknown>['kind']) =>
      <Result>(name: string, file: string, effect: () => Result, growth?: () => number): Promise<Result> =>
        this.#begin(proc, { kind, name, file, effect, growth });
    const read = starterFor('read');
    const change = starterFor('change');
    const sync = starterFor('sync');
    proc.atEnd(() => {
      this.#abandon();
      if (this.#lockHolder === proc) this.#lockHolder = undefined;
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

  /** Starts an operation, and schedules its completion after a random delay. */
  #begin<Result>(proc: SimProcess, operation: Operation<Result>): Promise<Result> {
    // Code of a dead process must not continue, so its operations never settle.
    if (!proc.alive) return new Promise(() => {});
    const { engine, random, settings } = this.#options;
    let at = engine.now + drawDelay(random, settings.operation) + (this.#faults.slowMs ?? 0);
    if (operation.kind === 'sync') {
      at = Math.max(at, this.#lastSyncEndsAt) + drawDelay(random, settings.sync);
      this.#lastSyncEndsAt = at;
    }

    const { promise, resolve, reject } = withResolvers<Result>();
    // Deliver the result through the process, so that it is held back while the process is paused or busy.
    const notify = (settle: () => void): void => {
      const perform = (): void => {
        // Tell the loop that runs the world to yield, so that the code that awaits this promise can continue. A
        // synchronous run cannot yield, so it fails when it sees `diskSettled`.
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

    this.#inFlight.add(finish);
    engine.schedule(at, { run: () => this.#finishOrHang(finish) });
    return promise;
  }

  /** Called when an operation is due. Finishes it, unless the `hang` fault is active. */
  #finishOrHang(finish: () => void): void {
    if (!this.#inFlight.has(finish)) return; // The operation was abandoned in a crash.
    if (this.#faults.hang === true) {
      this.#hanging.push(finish);
      return;
    }
    this.#inFlight.delete(finish);
    finish();
  }

  /** Handles a crash: each operation in flight either takes effect or is dropped, with equal probability. */
  #abandon(): void {
    const { random } = this.#options;
    for (const finish of this.#inFlight) if (chance(random, 0.5)) finish();
    this.#inFlight.clear();
    this.#hanging = [];
  }

  /** Executes the operation and returns its result, or throws if a fault or a lack of space makes it fail. */
  #complete<Result>({ kind, name, file, effect, growth }: Operation<Result>): Result {
    const { engine, owner, random } = this.#options;
    const { readError = 0, writeError = 0 } = this.#faults;
    const context = { operation: name, file };
    if (chance(random, kind === 'read' ? readError : kind === 'change' ? writeError : 0)) {
      throw this.#error('DISK_IO', context);
    }
    if (growth !== undefined) {
      const neededBytes = growth();
      if (neededBytes > 0 && neededBytes > this.#freeBytes()) throw this.#error('DISK_FULL', context);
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

  /** Reads from a file. The `rot` fault (bit rot) may first flip a bit at a random place in the range. */
  #read(file: string, offset: number, lengthBytes: number): Uint8Array {
    const { random } = this.#options;
    const readBytes = Math.min(this.#image.size(file) - offset, lengthBytes);
    if (readBytes > 0 && chance(random, this.#faults.rot ?? 0)) this.rot(file, offset + below(random, readBytes));
    return this.#image.read(file, offset, lengthBytes);
  }

  #sync(file: string): void {
    const image = this.#image;
    image.size(file); // Throws if the file does not exist.
    if (this.#drawSyncError()) {
      image.forget(file);
      throw this.#error('DISK_IO', { operation: 'sync', file });
    }
    if (!this.#drawLostSync()) image.sync(file);
  }

  #syncDirectory(prefix: string): void {
    if (this.#drawSyncError()) throw this.#error('DISK_IO', { operation: 'syncDirectory', file: prefix });
    if (!this.#drawLostSync()) this.#image.syncDirectory(prefix);
  }

  #drawSyncError(): boolean {
    return chance(this.#options.random, this.#faults.syncError ?? 0);
  }

  /** Decides whether a sync reports success without making anything durable, and if so records that in the trace. */
  #drawLostSync(): boolean {
    const { engine, owner, random } = this.#options;
    if (!chance(random, this.#faults.lostSync ?? 0)) return false;
    engine.trace.event('disk.lost-sync', engine.now, owner);
    return true;
  }

  #freeBytes(): number {
    return this.#faults.full === true ? 0 : Math.max(0, this.#options.settings.capacityBytes - this.#image.usedBytes);
  }

  /** Takes the lock that keeps other processes off the disk, and returns the function that releases it. */
  #lock(proc: SimProcess): () => Promise<void> {
    if (this.#lockHolder?.alive === true) throw diskError('DISK_LOCKED');
    this.#lockHolder = proc;
    return async () => {
      if (this.#lockHolder === proc) this.#lockHolder = undefined;
    };
  }
}

/** The size of a sector, which a disk writes completely or not at all. */
const sectorBytes = 512;

/** One file: its visible content, its durable content, and the sectors that are waiting to be synced. */
class FileImage {
  /** The visible content. The buffer may be longer than `size`. */
  bytes = new Uint8Array(0);
  size = 0;
  durable = new Uint8Array(0);
  durableSize = 0;
  /** The sectors that the next sync will write, in the order in which they were first changed. */
  readonly dirty = new Set<number>();
  isSizeDirty = false;
  /**
   * From this offset on, both `bytes` and `durable` contain only zeros. Copies skip that part, which saves time because
   * a preallocated log segment consists mostly of zeros.
   */
  #zerosFrom = 0;

  write(offset: number, bytes: Uint8Array): void {
    this.setSize(Math.max(this.size, offset + bytes.length));
    this.#zerosFrom = Math.max(this.#zerosFrom, offset + bytes.length);
    this.bytes.set(bytes, offset);
    this.#markDirty(offset, offset + bytes.length);
  }

  setSize(size: number): void {
    if (size === this.size) return;
    if (size > this.bytes.length) this.bytes = this.#copy(this.bytes, Math.max(size, this.bytes.length * 2, 4_096));
    if (size < this.size) this.bytes.fill(0, size, Math.min(this.size, this.#zerosFrom));
    this.#markDirty(Math.min(size, this.size), Math.max(size, this.size));
    this.size = size;
    this.isSizeDirty = true;
  }

  /** Makes these sectors durable, and with `withSize` also the file's size. */
  flush(sectors: Iterable<number>, { withSize }: { readonly withSize: boolean }): void {
    if (withSize) this.durableSize = this.size;
    if (this.durable.length < this.bytes.length) this.durable = this.#copy(this.durable, this.bytes.length);
    for (const sector of sectors) {
      const from = sector * sectorBytes;
      if (from < this.#zerosFrom) this.durable.set(this.bytes.subarray(from, from + sectorBytes), from);
    }
  }

  /** Marks all changes as synced, whether or not they have become durable. */
  clean(): void {
    this.dirty.clear();
    this.isSizeDirty = false;
  }

  /** Resets the visible content to the durable content, as a power cut does. */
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

  /** Returns a copy that is truncated or padded with zeros to this length. */
  #copy(bytes: Uint8Array, length: number): Uint8Array<ArrayBuffer> {
    const copy = new Uint8Array(length);
    copy.set(bytes.subarray(0, Math.min(length, this.#zerosFrom)));
    return copy;
  }

  #markDirty(from: number, to: number): void {
    for (let sector = Math.floor(from / sectorBytes); sector * sectorBytes < to; sector++) this.dirty.add(sector);
  }
}

/** A change of a directory entry: a file was created (`link`), removed (`unlink`) or renamed. */
type EntryChange =
  | { readonly type: 'link'; readonly name: string; readonly file: FileImage }
  | { readonly type: 'unlink'; readonly name: string }
  | { readonly type: 'rename'; readonly from: string; readonly to: string; readonly file: FileImage };

/** The files of one disk. Directories exist only as prefixes of file names. */
class DiskImage {
  /** The directory entries that processes see. */
  readonly #files = new Map<string, FileImage>();
  /** The directory entries that are certain to survive a power cut. */
  readonly #durable = new Map<string, FileImage>();
  /** The changes that have been applied to `#files` but not yet to `#durable`, oldest first. */
  #pending: EntryChange[] = [];

  /** The total visible size of all files. */
  get usedBytes(): number {
    let bytes = 0;
    for (const { size } of this.#files.values()) bytes += size;
    return bytes;
  }

  /** Returns how many additional bytes the file needs in order to reach this size. */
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
    file.flush(file.dirty, { withSize: true });
    file.clean();
  }

  /**
   * Models a failed fsync on Linux, which marks the dirty pages as clean without writing them. The data remains
   * readable, but a later sync does not write it and a power cut loses it.
   */
  forget(name: string): void {
    this.#file(name).clean();
  }

  /**
   * Makes the pending changes of entries in this directory durable, including those in its subdirectories.
   *
   * A rename between two directories builds on earlier changes in the other directory, such as the creation of its
   * file. So an earlier change of the same name becomes durable too, which keeps the changes of each name in order.
   */
  syncDirectory(prefix: string): void {
    const folder = prefix === '' || prefix.endsWith('/') ? prefix : `${prefix}/`;
    const synced = new Set<EntryChange>();
    const syncedNames = new Set<string>();
    for (const change of this.#pending.toReversed()) {
      const names = change.type === 'rename' ? [change.from, change.to] : [change.name];
      if (!names.some((name) => name.startsWith(folder) || syncedNames.has(name))) continue;
      synced.add(change);
      for (const name of names) syncedNames.add(name);
    }
    for (const change of this.#pending) if (synced.has(change)) apply(this.#durable, change);
    this.#pending = this.#pending.filter((change) => !synced.has(change));
  }

  rename(from: string, to: string): void {
    const file = this.#file(from);
    if (from !== to) this.#change({ type: 'rename', from, to, file });
  }

  remove(name: string): void {
    this.#file(name); // Throws if the file does not exist.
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
   * Simulates a power cut. Of the unsynced changes of directory entries, a random prefix survives, because a journaling
   * file system keeps them in order. `tear` decides what survives of each file's content. Returns the number of lost
   * changes and sectors.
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

  /** Returns the file, after creating it if it does not exist. */
  #create(name: string): FileImage {
    const existing = this.#files.get(name);
    if (existing !== undefined) return existing;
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
    entries.set(change.to, change.file);
    entries.delete(change.from);
  }
}

/**
 * Applies a power cut to one file, and returns how many dirty sectors were lost. The sectors that survive are either a
 * prefix, as if the disk had written them in order, or a random subset. A new size survives half of the time.
 */
function tear(file: FileImage, random: Random): number {
  if (file.dirty.size > 0 || file.isSizeDirty) {
    const sectors = [...file.dirty];
    const survivors = chance(random, 0.5)
      ? sectors.slice(0, below(random, sectors.length + 1))
      : sectors.filter(() => chance(random, 0.5));
    file.flush(survivors, { withSize: chance(random, 0.5) });
    const lost = sectors.length - survivors.length;
    file.reload();
    return lost;
  }
  // Even a file without dirty sectors can differ from its durable content, because a failed sync clears `dirty`.
  file.reload();
  return 0;
}

/** The capacity and speed of every disk in a world, in the absence of faults. */
export interface DiskSettings {
  /** The maximum total size of the files on one disk (default 1 GiB). */
  readonly capacityBytes: number;
  /** How long an operation takes (default 0.05 to 0.2 ms). Concurrent operations may finish in any order. */
  readonly operation: Delay;
  /** How much longer a sync takes (default 1 to 4 ms). The syncs of one disk run one after another. */
  readonly sync: Delay;
}

export const defaultDiskSettings: DiskSettings = {
  capacityBytes: 1_073_741_824,
  operation: { minMs: 0.05, maxMs: 0.2 },
  sync: { minMs: 1, maxMs: 4 },
};

/** The faults of one disk. Probabilities range from 0 to 1, and apply to each operation separately. */
export interface DiskFaults {
  /** The probability that a read fails with DISK_IO. Also applies to `size`, `list`, `freeBytes` and `lock`. */
  readonly readError?: number;
  /** The probability that a write or another change fails with DISK_IO, without changing anything. */
  readonly writeError?: number;
  /**
   * The probability that a sync fails with DISK_IO. As on Linux, the file's data is then marked as written, so a second
   * sync succeeds without writing it.
   */
  readonly syncError?: number;
  /** The probability that a sync reports success without making anything durable. */
  readonly lostSync?: number;
  /** The probability that a read finds one of its bits flipped. The damage is permanent. */
  readonly rot?: number;
  /** Extra time that each operation takes. */
  readonly slowMs?: Millis;
  /** While this is true, no operation finishes. */
  readonly hang?: boolean;
  /** While this is true, the disk has no free space: operations that need more fail with DISK_FULL. */
  readonly full?: boolean;
}

/** Lets a test inspect one disk and inject faults into it. */
export interface DiskControl {
  /** Replaces all faults; `{}` ends them. */
  setFaults(faults: DiskFaults): void;
  /** Flips the lowest bit of one byte of a file, on disk and in memory. @throws GrpError DISK_NOT_FOUND */
  rot(file: string, offset: number): void;
  /** Returns the bytes that a process would read from the file now. @throws GrpError DISK_NOT_FOUND */
  peek(file: string): Uint8Array;
  /** Returns the names of all files, sorted. */
  files(): readonly string[];
}
