// The blob store's interface to the file system, and its implementation for Node.js. The store uses only `StoreFolder`
// and `StoreFile`, so that tests can run it on a simulated disk.
//
// The implementation has two optimizations:
// - A new file can get a second descriptor for faster writes. With `O_DIRECT`, writes bypass the page cache (see
//   docs/adr/0012-direct-writes-of-large-files.md). With `O_DSYNC`, one call both writes and syncs.
// - A read that a client waits for may run synchronously on the main thread. The data is usually in the page cache, and
//   then a trip through the thread pool takes ten times as long as the read. If such a read turns out to be slow, reads
//   go to the thread pool for a while. See `tryReadSync`.
import { randomInt } from 'node:crypto';
import fs from 'node:fs';
import { mkdir, readdir, stat, unlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import type { Millis } from '@grp/core';
import { unlessMissing, nextTurn } from '@grp/core/internal';
import { diskSpace, syncFolder } from '@grp/storage/internal/node';
import { codeOf } from './errors.ts';

/** The store's directory, along with its clock and its source of randomness. `systemFolder` returns a real one. */
export interface StoreFolder {
  /** Used in errors and log messages. */
  readonly path: string;
  /**
   * Opens a file by its name in the directory. Every mode except `existing` creates the file, and fails if it exists.
   * - `new`: for ordinary writes.
   * - `synced`: also offers `writeDurably`, if the system supports it.
   * - `direct`: also allows `writeDirect`.
   * - `direct-synced`: like `direct`, and each direct write is durable without a `sync`.
   */
  open(name: string, how: 'existing' | 'new' | 'synced' | 'direct' | 'direct-synced'): Promise<StoreFile>;
  /** Lists the names in the directory, or in its subdirectory `below`. */
  list(below?: string): Promise<readonly string[]>;
  /** Removes a file. Whoever has it open can still read it. */
  remove(name: string): Promise<void>;
  /** Syncs the directory, or its subdirectory `below`, so that creations and removals survive a power failure. */
  sync(below?: string): Promise<void>;
  freeBytes(): Promise<number>;
  now(): Millis;
  /** Calls back at the end of this turn of the event loop. */
  defer(callback: () => void): void;
  /** A random whole number below 2³². */
  randomU32(): number;
}

/** An open file, which can be read and written at any offset. Its methods throw the system's errors unchanged. */
export interface StoreFile {
  readonly path: string;
  /**
   * Whether somebody has removed or replaced the file. It can then still be read and written, but is gone after a
   * restart.
   * @throws ESTALE if the whole directory was removed or replaced, in which case it may now belong to another process
   */
  isLost?(): Promise<boolean>;
  /** Adds a reference. The file starts with one reference, and is closed when `release` has dropped the last one. */
  retain(): void;
  release(): void;
  /** Writes all parts, one after another, from `offset` on. */
  write(parts: readonly Uint8Array[], offset: number): Promise<void>;
  /** Like `write` followed by a `sync` of these bytes, but with only one trip through the thread pool. */
  writeDurably?(parts: readonly Uint8Array[], offset: number): Promise<void>;
  /**
   * Like `write`, but bypasses the page cache. File offsets, memory addresses and lengths must be multiples of
   * `blockBytes` (4,096). The data still needs a `sync`, unless the file was opened as `direct-synced`. Resolves with
   * false if a direct write is not possible, in which case the caller must use `write` and `sync`.
   */
  writeDirect(parts: readonly Uint8Array[], offset: number): Promise<boolean>;
  /**
   * Closes the file's second descriptor, whether it is for direct or for synced writes. `writeDirect` then returns
   * false, and `writeDurably` falls back to write and sync.
   */
  closeDirect(): void;
  /**
   * Fills `buffer` from `offset` on. Returns the number of bytes read, which is smaller at the end of the file.
   * @param isAwaited a client is waiting for the data, which is probably in the page cache. Only such a read may run on
   * the main thread, where it blocks the process if the disk hangs.
   */
  read(buffer: Uint8Array, offset: number, isAwaited?: boolean): Promise<number>;
  /** Makes the file's content and size survive a power failure. */
  sync(): Promise<void>;
  size(): Promise<number>;
  truncate(bytes: number): Promise<void>;
}

const open = promisify(fs.open);
const read = promisify(fs.read);
const writev = promisify(fs.writev);
const fdatasync = promisify(fs.fdatasync);
const fstat = promisify(fs.fstat);
const ftruncate = promisify(fs.ftruncate);

/** The most buffers that are passed to one `writev` call. */
const vectorsMax = 1_024;
/** Reads of at least this size, such as 1 MiB of a download, are "long". `turnBytesMax` limits them. */
const longReadBytesMin = 131_072;
/** The main thread's budget for long reads in one turn of the event loop. Reading this much takes about 0.5 ms. */
const turnBytesMax = 4_194_304;
/** A synchronous read that takes longer than this has probably waited for the disk. */
const slowReadMs = 1;
/** The limits of `ReadBackoff.pauseMs`. */
const pauseMinMs = 5;
const pauseMaxMs = 1_000;

/** Returns the `StoreFolder` for a directory of the real file system. */
export function systemFolder(path: string): StoreFolder {
  const newBackoff = (): ReadBackoff => ({ pauseMs: pauseMinMs, waitsUntil: 0 });
  const limits: SyncReadLimits = { short: newBackoff(), long: newBackoff(), turnBytes: 0 };
  const { O_RDWR, O_WRONLY, O_CREAT, O_EXCL, O_DIRECT, O_DSYNC } = fs.constants;
  const rootInode = readInode(path).catch(() => undefined);

  // Throws if `path` no longer refers to the directory that the store has opened.
  const checkRoot = async (): Promise<void> => {
    if ((await readInode(path)) !== (await rootInode)) {
      throw Object.assign(new Error(`${path} was removed or replaced`), { code: 'ESTALE' });
    }
  };
  const create = (file: string): Promise<number> =>
    open(file, O_RDWR | O_CREAT | O_EXCL, 0o600).catch(async (cause: unknown) => {
      if (codeOf(cause) !== 'ENOENT') throw cause;
      await checkRoot();
      // The store's directory still exists, so somebody has removed `large/`, its subdirectory for large blobs.
      await mkdir(dirname(file), { recursive: true, mode: 0o700 });
      await syncFolder(path);
      return open(file, O_RDWR | O_CREAT | O_EXCL, 0o600);
    });
  return {
    path,
    async open(name, how) {
      const file = `${path}/${name}`;
      const descriptor = await (how === 'existing' ? open(file, O_RDWR) : create(file));

      const isDirect = how.startsWith('direct') && O_DIRECT !== undefined && O_DSYNC !== undefined;
      const flags = O_WRONLY | O_DIRECT | (how === 'direct-synced' ? O_DSYNC : 0);
      // Some file systems, such as in-memory ones, refuse `O_DIRECT`. All writes then go through the page cache.
      const direct = isDirect ? await open(file, flags).catch(() => undefined) : undefined;
      // Outside Linux, `O_DSYNC` guarantees less than a sync does.
      const isSynced = how === 'synced' && process.platform === 'linux';
      const synced = isSynced ? await open(file, O_WRONLY | O_DSYNC).catch(() => undefined) : undefined;
      const isLost = async (): Promise<boolean> => {
        if ((await fstat(descriptor, { bigint: true })).ino === (await readInode(file))) return false;
        await checkRoot();
        return true;
      };
      return Object.assign(systemFile(file, { descriptor, direct, synced }, limits), { isLost });
    },
    list: (below = '') => readdir(`${path}/${below}`),
    remove: (name) => unlink(`${path}/${name}`),
    sync: (below = '') => syncFolder(`${path}/${below}`),
    freeBytes: async () => (await diskSpace(path)).freeBytes,
    now: () => performance.now(),
    defer: nextTurn,
    randomU32: () => randomInt(0, 2 ** 32),
  };
}

/** Returns undefined if the path does not exist. */
async function readInode(path: string): Promise<bigint | undefined> {
  return (await stat(path, { bigint: true }).catch(unlessMissing))?.ino;
}

/** The exponential backoff that keeps reads off the main thread after a slow read. */
interface ReadBackoff {
  /** The length of the last pause. A slow read doubles it, up to `pauseMaxMs`, and a fast read resets it. */
  pauseMs: Millis;
  /** Until this time, reads go to the thread pool. */
  waitsUntil: Millis;
}

/** Limits the reads on the main thread, for all files of a directory. Short and long reads back off separately. */
interface SyncReadLimits {
  readonly short: ReadBackoff;
  readonly long: ReadBackoff;
  /** The bytes of the long reads that the main thread has done in this turn of the event loop. */
  turnBytes: number;
}

/**
 * Reads on the main thread, and returns the number of bytes read. Returns undefined without reading during a backoff,
 * or if the read would exceed `turnBytesMax`. The caller must then use the thread pool.
 */
function tryReadSync(
  descriptor: number,
  buffer: Uint8Array,
  offset: number,
  limits: SyncReadLimits,
): number | undefined {
  const isLong = buffer.length >= longReadBytesMin;
  const backoff = isLong ? limits.long : limits.short;
  const startedAt = performance.now();
  if (startedAt < backoff.waitsUntil || (isLong && limits.turnBytes + buffer.length > turnBytesMax)) return undefined;
  if (isLong) {
    if (limits.turnBytes === 0) nextTurn(() => (limits.turnBytes = 0));
    limits.turnBytes += buffer.length;
  }
  const syncBytesRead = fs.readSync(descriptor, buffer, 0, buffer.length, offset);
  const endedAt = performance.now();
  backoff.pauseMs = endedAt - startedAt > slowReadMs ? Math.min(pauseMaxMs, 2 * backoff.pauseMs) : pauseMinMs;
  if (backoff.pauseMs > pauseMinMs) backoff.waitsUntil = endedAt + backoff.pauseMs;
  return syncBytesRead;
}

/**
 * Wraps the descriptors of an open file.
 * @param opened `direct` and `synced` are further descriptors of the same file, for `writeDirect` and `writeDurably`
 */
function systemFile(
  path: string,
  opened: { readonly descriptor: number; readonly direct: number | undefined; readonly synced: number | undefined },
  limits: SyncReadLimits,
): StoreFile {
  const { descriptor } = opened;
  let { direct, synced } = opened;
  let users = 1;
  const closeDirect = (): void => {
    for (const other of [direct, synced]) if (other !== undefined) fs.close(other, () => {});
    direct = synced = undefined;
  };
  return {
    path,
    retain: () => void users++,
    release() {
      if (--users > 0) return;
      fs.close(descriptor, () => {});
      closeDirect();
    },
    write: (parts, offset) => writeAll(descriptor, parts, offset),
    ...(synced !== undefined && {
      writeDurably: (parts, offset) =>
        synced === undefined
          ? writeAll(descriptor, parts, offset).then(() => fdatasync(descriptor))
          : writeAll(synced, parts, offset),
    }),
    async writeDirect(parts, offset) {
      if (direct === undefined) return false;
      try {
        await writeAll(direct, parts, offset);
        return true;
      } catch (cause) {
        if (codeOf(cause) !== 'EINVAL') throw cause;
        closeDirect(); // the disk needs a different block size, or the memory does not start at a page boundary
        return false;
      }
    },
    closeDirect,
    async read(buffer, offset, isAwaited = false) {
      const isShort = buffer.length < longReadBytesMin;
      const syncBytesRead = isAwaited ? tryReadSync(descriptor, buffer, offset, limits) : undefined;
      // A short read on the main thread is final: if it returns too few bytes, that is taken for the end of the file.
      // Otherwise, the thread pool reads whatever is missing.
      if (isShort && syncBytesRead !== undefined) return syncBytesRead;
      let done = syncBytesRead ?? 0;
      while (done < buffer.length) {
        const { bytesRead } = await read(descriptor, buffer, done, buffer.length - done, offset + done);
        if (bytesRead === 0) break;
        done += bytesRead;
      }
      return done;
    },
    sync: () => fdatasync(descriptor),
    size: async () => (await fstat(descriptor)).size,
    truncate: (bytes) => ftruncate(descriptor, bytes),
  };
}

/**
 * Writes all parts, continuing after partial writes. Unlike reads, writes never run on the main thread, because even a
 * write to the page cache can block if the disk hangs.
 */
async function writeAll(descriptor: number, parts: readonly Uint8Array[], offset: number): Promise<void> {
  let at = offset;
  for (let left = parts; left.length > 0;) {
    const { bytesWritten: written } = await writev(descriptor, left.slice(0, vectorsMax), at);
    at += written;
    left = dropWritten(left, written);
  }
}

/** Returns what is left of `parts` after their first `written` bytes. */
function dropWritten(parts: readonly Uint8Array[], written: number): readonly Uint8Array[] {
  let skip = written;
  for (const [index, part] of parts.entries()) {
    if (skip < part.length) return [part.subarray(skip), ...parts.slice(index + 1)];
    skip -= part.length;
  }
  return [];
}
