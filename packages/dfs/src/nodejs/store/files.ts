import { randomInt } from 'node:crypto';
import fs from 'node:fs';
import { mkdir, readdir, stat, unlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { unlessMissing, type Millis } from '@grp/core';
import { nextTurn } from '@grp/core/edge';
import { diskSpace } from '@grp/storage/internal';
import { syncFolder } from '@grp/storage/node';
import { codeOf } from './errors.ts';

/** What a store needs of its system: `systemFolder` for a real directory. Tests run the same store on a simulated disk. */
export interface StoreFolder {
  /** For messages. */
  readonly path: string;
  /**
   * Opens a file by its name in the directory. `direct` and `direct-synced`: a new one, also for `writeDirect`. `synced`: a new
   * one, with `writeDurably` if the system has that.
   */
  open(name: string, how: 'existing' | 'new' | 'synced' | 'direct' | 'direct-synced'): Promise<StoreFile>;
  /** The names in the directory, or in a subdirectory. */
  list(below?: string): Promise<readonly string[]>;
  /** Removes a file. Those who use it can still read it. */
  remove(name: string): Promise<void>;
  /** Afterwards, created and removed names survive a power failure. */
  sync(below?: string): Promise<void>;
  freeBytes(): Promise<number>;
  now(): Millis;
  /** Calls back at the end of this turn of the event loop. */
  defer(callback: () => void): void;
  /** A random whole number below 2³². */
  randomU32(): number;
}

/** A file of the store, for reading and writing at any offset. Throws the errors of the system. */
export interface StoreFile {
  readonly path: string;
  /**
   * Whether somebody has removed or replaced it. It can still be read and written then, but is gone after a restart.
   * @throws ESTALE if that has happened to the whole directory, which may now belong to another process
   */
  isLost?(): Promise<boolean>;
  /** Adds a user. The file stays open until each user has called `release`. */
  retain(): void;
  release(): void;
  /** Writes all parts, one after another, from `offset` on. */
  write(parts: readonly Uint8Array[], offset: number): Promise<void>;
  /** Like `write` and a `sync` of these bytes, but it waits for another thread only once. */
  writeDurably?(parts: readonly Uint8Array[], offset: number): Promise<void>;
  /**
   * Like `write`, but without the system's cache. A file that is `direct-synced` needs no `sync` for it. Offsets in the
   * file and in memory and all lengths must be multiples of `blockBytes`. False: not possible here, so use `write` and
   * `sync`.
   */
  writeDirect(parts: readonly Uint8Array[], offset: number): Promise<boolean>;
  /** Ends the use of `writeDirect` and `writeDurably`. */
  closeDirect(): void;
  /**
   * Fills `buffer` from `offset` on, and returns the number of bytes.
   * @param isAwaited a client waits for them, and the system probably has them in memory. Only such a read can run on the main
   * thread, and so block the process if the disk hangs
   */
  read(buffer: Uint8Array, offset: number, isAwaited?: boolean): Promise<number>;
  /** After it, content and size survive a power failure. */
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

const vectorsMax = 1_024;
/**
 * For a client, less is read on the main thread, because the system usually has it in memory, and then another thread takes ten times as
 * long. After a read that had to wait for the disk, other threads do it for a while, and longer if the next one waits again.
 */
const threadReadBytesMin = 131_072;
/** The same holds for the frames of gets, up to this much in one turn of the event loop: about half a millisecond. */
const turnBytesMax = 4_194_304;
const slowReadMs = 1;
const pauseMinMs = 5;
const pauseMaxMs = 1_000;

/** A directory of this system. */
export function systemFolder(path: string): StoreFolder {
  const newPace = (): ReadPace => ({ pauseMs: pauseMinMs, waitsUntil: 0 });
  const paces: ReadPaces = { short: newPace(), long: newPace(), turnBytes: 0 };
  const { O_RDWR, O_WRONLY, O_CREAT, O_EXCL, O_DIRECT, O_DSYNC } = fs.constants;
  const rootInode = readInode(path).catch(() => undefined);
  const checkRoot = async (): Promise<void> => {
    if ((await readInode(path)) !== (await rootInode)) {
      throw Object.assign(new Error(`${path} was removed or replaced`), { code: 'ESTALE' });
    }
  };
  const create = (file: string): Promise<number> =>
    open(file, O_RDWR | O_CREAT | O_EXCL, 0o600).catch(async (cause: unknown) => {
      if (codeOf(cause) !== 'ENOENT') throw cause;
      await checkRoot();
      await mkdir(dirname(file), { recursive: true, mode: 0o700 }); // somebody has removed the directory of large blobs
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
      // Some file systems, such as those in memory, refuse direct writes. Then all writes use the cache.
      const direct = isDirect ? await open(file, flags).catch(() => undefined) : undefined;
      // On other systems, the flag is weaker than a sync.
      const isSynced = how === 'synced' && process.platform === 'linux';
      const synced = isSynced ? await open(file, O_WRONLY | O_DSYNC).catch(() => undefined) : undefined;
      const isLost = async (): Promise<boolean> => {
        if ((await fstat(descriptor, { bigint: true })).ino === (await readInode(file))) return false;
        await checkRoot();
        return true;
      };
      return Object.assign(systemFile(file, { descriptor, direct, synced }, paces), { isLost });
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

/** Undefined: nothing has this path. */
async function readInode(path: string): Promise<bigint | undefined> {
  return (await stat(path, { bigint: true }).catch(unlessMissing))?.ino;
}

/** Until when other threads read, and for how long after the next slow read. */
interface ReadPace {
  pauseMs: Millis;
  waitsUntil: Millis;
}

interface ReadPaces {
  readonly short: ReadPace;
  readonly long: ReadPace;
  /** The long reads of the main thread in this turn of the event loop. */
  turnBytes: number;
}

/** Reads on the main thread. Undefined: another thread has to do it. */
function readHere(descriptor: number, buffer: Uint8Array, offset: number, paces: ReadPaces): number | undefined {
  const isLong = buffer.length >= threadReadBytesMin;
  const pace = isLong ? paces.long : paces.short;
  const startedAt = performance.now();
  if (startedAt < pace.waitsUntil || (isLong && paces.turnBytes + buffer.length > turnBytesMax)) return undefined;
  if (isLong) {
    if (paces.turnBytes === 0) nextTurn(() => (paces.turnBytes = 0));
    paces.turnBytes += buffer.length;
  }
  const got = fs.readSync(descriptor, buffer, 0, buffer.length, offset);
  const endedAt = performance.now();
  pace.pauseMs = endedAt - startedAt > slowReadMs ? Math.min(pauseMaxMs, 2 * pace.pauseMs) : pauseMinMs;
  if (pace.pauseMs > pauseMinMs) pace.waitsUntil = endedAt + pace.pauseMs;
  return got;
}

/** @param opened `direct` and `synced`: the same file, for direct and for durable writes */
function systemFile(
  path: string,
  opened: { readonly descriptor: number; readonly direct: number | undefined; readonly synced: number | undefined },
  paces: ReadPaces,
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
        closeDirect(); // the disk needs another block size, or the memory does not start at a page boundary
        return false;
      }
    },
    closeDirect,
    async read(buffer, offset, isAwaited = false) {
      const isShort = buffer.length < threadReadBytesMin;
      const got = isAwaited ? readHere(descriptor, buffer, offset, paces) : undefined;
      if (isShort && got !== undefined) return got;
      let done = got ?? 0;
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

/** No write runs on the main thread. Even one that only copies into the system's memory waits if the disk hangs. */
async function writeAll(descriptor: number, parts: readonly Uint8Array[], offset: number): Promise<void> {
  let at = offset;
  for (let left = parts; left.length > 0;) {
    const { bytesWritten: written } = await writev(descriptor, left.slice(0, vectorsMax), at);
    at += written;
    left = after(left, written);
  }
}

function after(parts: readonly Uint8Array[], written: number): readonly Uint8Array[] {
  let skip = written;
  for (const [index, part] of parts.entries()) {
    if (skip < part.length) return [part.subarray(skip), ...parts.slice(index + 1)];
    skip -= part.length;
  }
  return [];
}
