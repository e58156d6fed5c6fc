// Implements the `Disk` interface of @grp/core on a real directory. Logs and snapshots do their I/O through that
// interface, so that the simulator can substitute its own disk.
//
// `createDisk` implements the operations, and `nodeDisk` adds argument checks on top. Files stay open between
// operations (open-files.ts), and system errors are translated into DISK_* errors. By default, reads, writes and syncs
// run on Node's thread pool, so that a hanging disk doesn't block the event loop and the process can still report the
// problem.
import fs from 'node:fs';
import { dirname, join, posix, resolve } from 'node:path';
import { promisify } from 'node:util';
import { GrpError, invariant, type Disk, type Check } from '@grp/core';
import { InvariantError, unlessMissing, checkOptions, checkValue, is } from '@grp/core/internal';
import { wholeCheck } from '../checks.ts';
import { diskSpace } from './disk-space.ts';
import { renameFile, whenReleased } from './file-names.ts';
import { translated } from './disk-errors.ts';
import { isLockFile, lockFolder } from './folder-lock.ts';
import { makeFolder, OpenFiles, syncFolder, type OpenFile } from './open-files.ts';
import { isFolder, isReservedName } from './volumes.ts';

/** The options of `nodeDisk`. */
export interface NodeDiskOptions {
  /**
   * Where syncs run. With `background` (the default), they run on another thread. With `inline`, syncs and small writes
   * run on the calling thread. That is about 20 µs faster, but a slow disk then blocks the event loop.
   */
  readonly sync?: 'background' | 'inline';
}

/** A `Disk` in a real directory. `close` closes its files, but does not release the lock. */
export interface NodeDisk extends Disk {
  readonly folder: string;
  close(): void;
}

/** With `sync: 'inline'`, writes of up to this size to an open file run synchronously, which is faster. */
const inlineBytesMax = 262_144;
/**
 * The buffer from which `preallocate` writes. It is never modified, so it takes no physical memory. It is shared
 * because allocating large arrays repeatedly would trigger full garbage collections.
 */
const zeros = new Uint8Array(1_048_576);
/** `preallocate` syncs each time it has written this much, so that other syncs don't wait behind a large backlog. */
const zerosSyncBytes = 4_194_304;

// The functions that take a file descriptor are faster than their counterparts in `fs.promises`.
const fstat = promisify(fs.fstat);
const ftruncate = promisify(fs.ftruncate);
const fdatasync = promisify(fs.fdatasync);
const readSome = promisify(fs.read);
const writeSome = promisify(fs.write);

/**
 * Returns a `Disk` that stores its files in the directory `path`, which is created when it is first needed. Only their
 * owner can read the files.
 */
export function nodeDisk(path: string, options?: NodeDiskOptions): NodeDisk {
  const disk = createDisk(path, checkArguments(path, options));
  const writeDurably = disk.writeDurably?.bind(disk);
  return {
    ...disk,
    read: (file, offset, length) =>
      rejectIfInvalid('read', 'offset', offset, wholeCheck) ??
      rejectIfInvalid('read', 'lengthBytes', length, readLengthCheck) ??
      disk.read(file, offset, length),
    write: (file, offset, bytes) => rejectInvalidWrite(offset, bytes) ?? disk.write(file, offset, bytes),
    ...(writeDurably && {
      writeDurably: (file, offset, bytes) => rejectInvalidWrite(offset, bytes) ?? writeDurably(file, offset, bytes),
    }),
    append: (file, bytes) => rejectIfInvalid('append', 'bytes', bytes, is.bytes) ?? disk.append(file, bytes),
    preallocate: (file, size) =>
      rejectIfInvalid('preallocate', 'size', size, wholeCheck) ?? disk.preallocate(file, size),
    truncate: (file, size) => rejectIfInvalid('truncate', 'size', size, wholeCheck) ?? disk.truncate(file, size),
  };
}

/** Returns a `Disk` that opens files read-only, so that `inspectLog` works without write permission. */
export function readOnlyDisk(path: string): NodeDisk {
  return createDisk(path, {}, fs.constants.O_RDONLY);
}

function createDisk(path: string, { sync = 'background' }: NodeDiskOptions, access = fs.constants.O_RDWR): NodeDisk {
  const folder = resolve(path);
  const files = new OpenFiles(folder, access);
  // `writeDurably` uses a second set of descriptors. O_DSYNC makes each write sync itself, in a single system call.
  const durableFiles = new OpenFiles(folder, access | fs.constants.O_DSYNC);
  // Outside Linux, O_DSYNC is weaker than a sync. On macOS, for example, the bytes may stay in the drive's cache.
  const canWriteDurably = sync === 'background' && process.platform === 'linux';
  // Validates the file name, runs the action, and translates system errors.
  const perform = async <Result>(operation: string, file: string, action: () => Promise<Result>): Promise<Result> => {
    checkFileName(file);
    try {
      return await action();
    } catch (cause) {
      throw cause instanceof GrpError || cause instanceof InvariantError ? cause : translated(cause, operation, file);
    }
  };
  // Like `perform`, but passes the open file to the action.
  const withFile = <Result>(
    operation: string,
    file: string,
    action: (file: OpenFile) => Promise<Result>,
    { create = false } = {},
  ): Promise<Result> => perform(operation, file, () => files.use(file, { create }, action));
  return {
    folder,
    close: () => [files, durableFiles].forEach((cache) => cache.closeAll()),
    read: (file, offset, length) => withFile('read', file, (opened) => read(opened, offset, length)),
    write(file, offset, bytes) {
      const opened = sync === 'inline' && bytes.length <= inlineBytesMax ? files.peek(file) : undefined;
      if (opened === undefined) {
        return withFile('write', file, (openFile) => write(openFile, offset, bytes), { create: true });
      }
      return perform('write', file, async () => writeInline(opened, offset, bytes));
    },
    ...(canWriteDurably && {
      writeDurably: (file: string, offset: number, bytes: Uint8Array) =>
        perform('write', file, () => durableFiles.use(file, { create: true }, (open) => write(open, offset, bytes))),
    }),
    append: (file, bytes) => withFile('append', file, (opened) => append(opened, bytes), { create: true }),
    preallocate: (file, size) => withFile('preallocate', file, (opened) => preallocate(opened, size), { create: true }),
    truncate: (file, size) => withFile('truncate', file, ({ descriptor }) => ftruncate(descriptor, size)),
    sync: (file) =>
      withFile('sync', file, async ({ descriptor }) =>
        sync === 'inline' ? fs.fdatasyncSync(descriptor) : fdatasync(descriptor),
      ),
    syncDirectory: (prefix) => perform('syncDirectory', prefix, () => syncFolders(join(folder, prefix))),
    rename: (from, to) =>
      perform('rename', from, async () => {
        checkFileName(to);
        const target = join(folder, to);
        await makeFolder(dirname(target));
        // Windows refuses to replace a file that is open.
        await Promise.all([files.release(to), durableFiles.release(to)]);
        await renameFile(join(folder, from), target);
        for (const cache of [files, durableFiles]) {
          cache.drop(from);
          cache.drop(to);
        }
      }),
    remove: (file) =>
      perform('remove', file, async () => {
        const unlink = (): Promise<void> => fs.promises.unlink(join(folder, file));
        // On Windows, `whenReleased` retries while another program, such as a virus scanner, has the file open.
        await whenReleased(unlink).finally(() => [files, durableFiles].forEach((cache) => cache.drop(file)));
      }),
    size: (file) => perform('size', file, () => size(folder, file, [files, durableFiles])),
    list: (prefix) => perform('list', prefix, () => list(folder, prefix)),
    freeBytes: () =>
      perform('freeBytes', '', async () => {
        await makeFolder(folder);
        return (await diskSpace(folder)).freeBytes;
      }),
    lock: () => perform('lock', '', () => lockFolder(folder)),
  };
}

function checkArguments(path: string, options: NodeDiskOptions | undefined): NodeDiskOptions {
  checkValue('nodeDisk', 'path', path, is.string);
  return checkOptions('nodeDisk', options, { sync: is.oneOf('background', 'inline') });
}

// A read may ask for any length, because `read` clamps it to the range from 0 to the rest of the file.
const readLengthCheck = is.number({ min: -Infinity, max: Infinity });

/**
 * Returns a rejected promise if an argument is invalid, and otherwise undefined. Callers put it before the operation
 * with `??`, so that an invalid call doesn't create a file.
 */
function rejectIfInvalid(operation: string, name: string, value: unknown, wanted: Check): Promise<never> | undefined {
  return wanted.holds(value) ? undefined : new Promise(() => checkValue(`disk.${operation}`, name, value, wanted));
}

function rejectInvalidWrite(offset: number, bytes: Uint8Array): Promise<never> | undefined {
  return rejectIfInvalid('write', 'offset', offset, wholeCheck) ?? rejectIfInvalid('write', 'bytes', bytes, is.bytes);
}

function checkFileName(file: string): void {
  checkValue('disk', 'the name of a file', file, is.string);
  const isInside = !file.startsWith('/') && !file.split('/').includes('..') && !file.includes('\0');
  invariant(isInside && !isLockFile(file), 'a file lies below the directory');
}

/**
 * Returns the size of a file. Throws if another program has removed or replaced the file (ENOENT) or the whole
 * directory (ESTALE) while we had the file open. Reads and writes would not notice that.
 */
async function size(folder: string, file: string, caches: readonly OpenFiles[]): Promise<number> {
  for (const cache of caches) {
    const lost = await cache.lost(file);
    if (lost === undefined) continue;
    throw Object.assign(new Error(`${lost === 'file' ? file : folder} was removed or replaced`), {
      code: lost === 'file' ? 'ENOENT' : 'ESTALE',
    });
  }
  return (await fs.promises.stat(join(folder, file))).size;
}

async function read({ descriptor }: OpenFile, offset: number, lengthBytes: number): Promise<Uint8Array> {
  const { size } = await fstat(descriptor);
  const bytes = new Uint8Array(Math.max(0, Math.min(lengthBytes, size - offset)));
  let done = 0;
  while (done < bytes.length) {
    const { bytesRead } = await readSome(descriptor, bytes, done, bytes.length - done, offset + done);
    if (bytesRead === 0) break; // The file was truncated after the `fstat`.
    done += bytesRead;
  }
  return bytes.subarray(0, done);
}

function writeInline({ descriptor }: OpenFile, offset: number, bytes: Uint8Array): void {
  let done = 0;
  while (done < bytes.length) {
    done += requireProgress(fs.writeSync(descriptor, bytes, done, bytes.length - done, offset + done));
  }
}

/** Throws if a write succeeded but wrote no bytes, because the caller's loop could otherwise spin forever. */
function requireProgress(count: number): number {
  if (count > 0) return count;
  throw Object.assign(new Error('nothing was written'), { code: 'EIO' });
}

async function write({ descriptor }: OpenFile, offset: number, bytes: Uint8Array): Promise<void> {
  for (let done = 0; done < bytes.length;) {
    const { bytesWritten } = await writeSome(descriptor, bytes, done, bytes.length - done, offset + done);
    done += requireProgress(bytesWritten);
  }
}

/** Appends to a file. Waits for earlier appends, because concurrent ones would read the same size and overlap. */
function append(opened: OpenFile, bytes: Uint8Array): Promise<void> {
  const next = opened.appending.then(async () => write(opened, (await fstat(opened.descriptor)).size, bytes));
  opened.appending = next.catch(() => {});
  return next;
}

/**
 * Extends a file with zeros, and tries to restore its old size if that fails. Merely reserving the space is not enough:
 * the first write to a reserved block changes file system metadata, so its sync takes twice as long.
 */
async function preallocate(opened: OpenFile, sizeBytes: number): Promise<void> {
  const { descriptor } = opened;
  const { size: before } = await fstat(descriptor);
  try {
    let unsyncedBytes = 0;
    for (let at = before; at < sizeBytes; at += zeros.length) {
      await write(opened, at, zeros.subarray(0, Math.min(zeros.length, sizeBytes - at)));
      unsyncedBytes += zeros.length;
      if (unsyncedBytes < zerosSyncBytes) continue;
      unsyncedBytes = 0;
      await fdatasync(descriptor);
    }
  } catch (cause) {
    await ftruncate(descriptor, before).catch(() => {});
    throw cause;
  }
}

/** Returns undefined if the directory does not exist. */
async function listEntries(folder: string): Promise<fs.Dirent[] | undefined> {
  return fs.promises.readdir(folder, { withFileTypes: true }).catch(unlessMissing);
}

/** Syncs a directory and all its subdirectories, except reserved ones such as `lost+found`. */
async function syncFolders(folder: string): Promise<void> {
  const entries = await listEntries(folder);
  for (const entry of entries ?? []) {
    if (entry.isDirectory() && !isReservedName(entry.name)) await syncFolders(join(folder, entry.name));
  }
  if (entries !== undefined) await syncFolder(folder);
}

/**
 * Lists the files whose names start with `prefix`. The names keep the caller's spelling of the directory: `./log/`
 * yields `./log/state`, not `log/state`.
 */
async function list(root: string, prefix: string): Promise<readonly string[]> {
  const spelledFolder = prefix.slice(0, prefix.lastIndexOf('/') + 1);
  const normalFolder = posix.normalize(`/${spelledFolder}`).slice(1);
  const names = await listNormalized(root, normalFolder + prefix.slice(spelledFolder.length));
  return spelledFolder === normalFolder ? names : names.map((name) => spelledFolder + name.slice(normalFolder.length));
}

/** Like `list`, for a normalized prefix. */
async function listNormalized(root: string, prefix: string): Promise<readonly string[]> {
  const names: string[] = [];
  const visit = async (below: string): Promise<void> => {
    for (const entry of (await listEntries(join(root, below))) ?? []) {
      const name = below === '' ? entry.name : `${below}/${entry.name}`;
      // Follow a symbolic link only if it is part of the prefix. Other links could lead anywhere, or form a cycle.
      if (prefix.startsWith(`${name}/`)) {
        if (entry.isDirectory() || (await isFolder(join(root, name)))) await visit(name);
      } else if (entry.isDirectory()) {
        if (name.startsWith(prefix) && !isReservedName(entry.name)) await visit(name);
      } else if (name.startsWith(prefix) && !isLockFile(name)) names.push(name);
    }
  };
  await visit('');
  return names.toSorted();
}
