import fs from 'node:fs';
import { dirname, join, posix, resolve } from 'node:path';
import { promisify } from 'node:util';
import { GrpError, invariant, InvariantError, type Disk, unlessMissing } from '@grp/core';
import { checkOptions, checkValue, is, type Check } from '@grp/core/edge';
import { wholeCheck } from '../checks.ts';
import { diskSpace } from './disk-space.ts';
import { renameFile, whenReleased } from './file-names.ts';
import { translated, isLockFile, lockFolder } from './folder-lock.ts';
import { makeFolder, OpenFiles, syncFolder, type OpenFile } from './open-files.ts';
import { isFolder, isReservedName } from './volumes.ts';

/** The options of `nodeDisk`. */
export interface NodeDiskOptions {
  /**
   * `background` (default): syncs run on another thread. `inline`: this thread waits for the sync. This is about 20 µs
   * faster, but a slow disk blocks the whole process.
   */
  readonly sync?: 'background' | 'inline';
}

/** A `Disk` in a real directory. `close` closes its files, but does not release the lock. */
export interface NodeDisk extends Disk {
  readonly folder: string;
  close(): void;
}

/**
 * With `sync: 'inline'`, smaller writes run on this thread, which is faster. Otherwise none does, because the disk may
 * hang.
 */
const inlineBytesMax = 262_144;
/** Never written to, so it needs no memory. New arrays would make V8 collect the whole heap. */
const zeros = new Uint8Array(1_048_576);
/** Zeros are synced in portions of this size, so that other syncs do not wait too long. */
const zerosSyncBytes = 4_194_304;

// Functions for descriptors are faster than those of `fs.promises`.
const fstat = promisify(fs.fstat);
const ftruncate = promisify(fs.ftruncate);
const fdatasync = promisify(fs.fdatasync);
const readSome = promisify(fs.read);
const writeSome = promisify(fs.write);

/** Creates a `Disk` in a directory. The directory is created at the first write. Only the owner can read its files. */
export function nodeDisk(path: string, options?: NodeDiskOptions): NodeDisk {
  const disk = createDisk(path, checked(path, options));
  const writeDurably = disk.writeDurably?.bind(disk);
  return {
    ...disk,
    read: (file, offset, length) =>
      refusal('read', 'offset', offset, wholeCheck) ??
      refusal('read', 'lengthBytes', length, sizeCheck) ??
      disk.read(file, offset, length),
    write: (file, offset, bytes) => refusalOfWrite(offset, bytes) ?? disk.write(file, offset, bytes),
    ...(writeDurably && {
      writeDurably: (file, offset, bytes) => refusalOfWrite(offset, bytes) ?? writeDurably(file, offset, bytes),
    }),
    append: (file, bytes) => refusal('append', 'bytes', bytes, is.bytes) ?? disk.append(file, bytes),
    preallocate: (file, size) => refusal('preallocate', 'size', size, fileSizeCheck) ?? disk.preallocate(file, size),
    truncate: (file, size) => refusal('truncate', 'size', size, wholeCheck) ?? disk.truncate(file, size),
  };
}

/** A `Disk` for `inspectLog`, which needs no permission to write. */
export function readOnlyDisk(path: string): NodeDisk {
  return createDisk(path, {}, fs.constants.O_RDONLY);
}

function createDisk(path: string, { sync = 'background' }: NodeDiskOptions, access = fs.constants.O_RDWR): NodeDisk {
  const folder = resolve(path);
  const files = new OpenFiles(folder, access);
  const durable = new OpenFiles(folder, access | fs.constants.O_DSYNC);
  // On other systems, the flag is weaker than a sync. On macOS, the bytes may stay in the drive's memory.
  const isOneRequest = sync === 'background' && process.platform === 'linux';
  const does = async <Result>(operation: string, file: string, action: () => Promise<Result>): Promise<Result> => {
    check(file);
    try {
      return await action();
    } catch (cause) {
      throw cause instanceof GrpError || cause instanceof InvariantError ? cause : translated(cause, operation, file);
    }
  };
  const using = <Result>(
    operation: string,
    file: string,
    action: (file: OpenFile) => Promise<Result>,
    create = false,
  ): Promise<Result> => does(operation, file, () => files.use(file, create, action));
  return {
    folder,
    close: () => [files, durable].forEach((opened) => opened.closeAll()),
    read: (file, offset, length) => using('read', file, (opened) => read(opened, offset, length)),
    write(file, offset, bytes) {
      const opened = sync === 'inline' && bytes.length <= inlineBytesMax ? files.peek(file) : undefined;
      if (opened === undefined) return using('write', file, (found) => write(found, offset, bytes), true);
      return does('write', file, async () => writeInline(opened, offset, bytes));
    },
    // The whole operation runs on another thread. If the disk does not respond, this thread continues and can report
    // it.
    ...(isOneRequest && {
      writeDurably: (file: string, offset: number, bytes: Uint8Array) =>
        does('write', file, () => durable.use(file, true, (opened) => write(opened, offset, bytes))),
    }),
    append: (file, bytes) => using('append', file, (opened) => append(opened, bytes), true),
    preallocate: (file, size) => using('preallocate', file, (opened) => preallocate(opened, size), true),
    truncate: (file, size) => using('truncate', file, ({ descriptor }) => ftruncate(descriptor, size)),
    sync: (file) =>
      using('sync', file, async ({ descriptor }) =>
        sync === 'inline' ? fs.fdatasyncSync(descriptor) : fdatasync(descriptor),
      ),
    syncDirectory: (prefix) => does('syncDirectory', prefix, () => syncFolders(join(folder, prefix))),
    rename: (from, to) =>
      does('rename', from, async () => {
        check(to);
        const target = join(folder, to);
        await makeFolder(dirname(target));
        // Windows refuses to replace a file that is open.
        await Promise.all([files.release(to), durable.release(to)]);
        await renameFile(join(folder, from), target);
        for (const opened of [files, durable]) {
          opened.drop(from);
          opened.drop(to);
        }
      }),
    remove: (file) =>
      does('remove', file, async () => {
        const unlink = (): Promise<void> => fs.promises.unlink(join(folder, file));
        await whenReleased(unlink).finally(() => [files, durable].forEach((one) => one.drop(file)));
      }),
    size: (file) => does('size', file, () => size(folder, file, [files, durable])),
    list: (prefix) => does('list', prefix, () => list(folder, prefix)),
    freeBytes: () =>
      does('freeBytes', '', async () => {
        await makeFolder(folder);
        return (await diskSpace(folder)).freeBytes;
      }),
    lock: () => does('lock', '', () => lockFolder(folder)),
  };
}

function checked(path: string, options: NodeDiskOptions | undefined): NodeDiskOptions {
  checkValue('nodeDisk', 'path', path, is.string);
  return checkOptions('nodeDisk', options, { sync: is.oneOf('background', 'inline') });
}

const sizeCheck = is.numeric(is.number({ min: -Infinity, max: Infinity }));
const fileSizeCheck = is.numeric(wholeCheck);

/** The rejection for a wrong argument, before a file is created. */
function refusal(operation: string, name: string, value: unknown, wanted: Check): Promise<never> | undefined {
  return wanted.holds(value) ? undefined : new Promise(() => checkValue(`disk.${operation}`, name, value, wanted));
}

function refusalOfWrite(offset: number, bytes: Uint8Array): Promise<never> | undefined {
  return refusal('write', 'offset', offset, wholeCheck) ?? refusal('write', 'bytes', bytes, is.bytes);
}

function check(file: string): void {
  checkValue('disk', 'the name of a file', file, is.string);
  const isInside = !file.startsWith('/') && !file.split('/').includes('..') && !file.includes('\0');
  invariant(isInside && !isLockFile(file), 'a file lies below the directory');
}

async function size(folder: string, file: string, caches: readonly OpenFiles[]): Promise<number> {
  for (const opened of caches) {
    const lost = await opened.lost(file);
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
    if (bytesRead === 0) break; // the file was shortened meanwhile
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

/** Throws if a write has no effect and no error, because further attempts would never end. */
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

function append(opened: OpenFile, bytes: Uint8Array): Promise<void> {
  const next = opened.appending.then(async () => write(opened, (await fstat(opened.descriptor)).size, bytes));
  opened.appending = next.catch(() => {});
  return next;
}

// Writes zeros instead of only reserving space. The first write into reserved blocks changes file system data, so its
// sync takes twice as long.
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

/** Undefined: the directory does not exist. */
async function listEntries(folder: string): Promise<fs.Dirent[] | undefined> {
  return fs.promises.readdir(folder, { withFileTypes: true }).catch(unlessMissing);
}

async function syncFolders(folder: string): Promise<void> {
  const entries = await listEntries(folder);
  for (const entry of entries ?? []) {
    if (entry.isDirectory() && !isReservedName(entry.name)) await syncFolders(join(folder, entry.name));
  }
  if (entries !== undefined) await syncFolder(folder);
}

/** The names begin with the prefix as it is written. Example: `./log/` lists `./log/state`. */
async function list(root: string, prefix: string): Promise<readonly string[]> {
  const written = prefix.slice(0, prefix.lastIndexOf('/') + 1);
  const plain = posix.normalize(`/${written}`).slice(1);
  const names = await listPlain(root, plain + prefix.slice(written.length));
  return written === plain ? names : names.map((name) => written + name.slice(plain.length));
}

async function listPlain(root: string, prefix: string): Promise<readonly string[]> {
  const found: string[] = [];
  const visit = async (below: string): Promise<void> => {
    for (const entry of (await listEntries(join(root, below))) ?? []) {
      const name = below === '' ? entry.name : `${below}/${entry.name}`;
      // Only a link that the prefix names is followed. Others may lead anywhere, also in a circle.
      if (prefix.startsWith(`${name}/`)) {
        if (entry.isDirectory() || (await isFolder(join(root, name)))) await visit(name);
      } else if (entry.isDirectory()) {
        if (name.startsWith(prefix) && !isReservedName(entry.name)) await visit(name);
      } else if (name.startsWith(prefix) && !isLockFile(name)) found.push(name);
    }
  };
  await visit('');
  return found.toSorted();
}
