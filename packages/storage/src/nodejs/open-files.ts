// A cache of open file descriptors, which saves node-disk.ts from opening a file for each operation. This file also has
// the helpers that create and sync directories.
//
// Descriptors are reference-counted. When a file is renamed, removed or evicted, its entry is "dropped": it leaves the
// cache immediately, but its descriptor is closed only after the operations in flight have finished.
import { checkOptions, checkValue, is, systemErrorCode, unlessMissing } from '@grp/core/internal';
import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';

const open = promisify(fs.open);
const fstat = promisify(fs.fstat);
/** When more files than this are open, idle ones are closed, starting with the file that was opened first. */
const openMax = 64;

/** An entry in the cache. */
export interface OpenFile {
  readonly descriptor: number;
  /** The inode that the root directory had when this file was opened. */
  readonly rootInode: bigint | undefined;
  /** The number of operations in flight on the descriptor. */
  users: number;
  /** Whether the entry has left the cache. New operations must then open the file again. */
  isDropped: boolean;
  /** Resolves when the latest append has finished. The next append waits for it. */
  appending: Promise<unknown>;
}

/** The open files below one root directory, by their names relative to it. */
export class OpenFiles {
  readonly #root: string;
  readonly #flags: number;
  readonly #open = new Map<string, OpenFile>();
  /** The opens in flight, which concurrent callers share. */
  readonly #opening = new Map<string, Promise<OpenFile>>();

  /** @param flags the open(2) flags for all files */
  constructor(root: string, flags: number) {
    this.#root = root;
    this.#flags = flags;
  }

  /** Returns a file if it is already open. It is not marked as in use, so the caller must use it synchronously. */
  peek(file: string): OpenFile | undefined {
    return this.#open.get(file);
  }

  /**
   * Calls `action` with the open file, and keeps the descriptor open until the action has settled. With `create`, a
   * missing file is created along with its directories.
   */
  async use<Result>(
    file: string,
    { create }: { readonly create: boolean },
    action: (file: OpenFile) => Promise<Result>,
  ): Promise<Result> {
    let opened = this.#open.get(file);
    // This is a loop because the file can be dropped again before the `await` resumes.
    while (opened === undefined || opened.isDropped) opened = await this.#openShared(file, create);
    opened.users++;
    try {
      return await action(opened);
    } finally {
      opened.users--;
      if (opened.isDropped && opened.users === 0) close(opened);
      if (this.#open.size > openMax) this.#evictIdle();
    }
  }

  /**
   * Checks whether another program has removed or replaced an open file. Reads and writes don't notice that, because
   * the descriptor still refers to the old file.
   * @returns `root` if the whole root directory is affected, `file` if only this file is, and undefined if the file is
   * still in place or is not open
   */
  async lost(file: string): Promise<'file' | 'root' | undefined> {
    if (!this.#open.has(file)) return undefined;
    return this.use(file, { create: false }, async (opened) => {
      const [openStats, pathInode] = [
        await fstat(opened.descriptor, { bigint: true }),
        await readInode(join(this.#root, file)),
      ];
      if (openStats.ino === pathInode || opened.isDropped) return undefined;
      return (await readInode(this.#root)) === opened.rootInode ? 'file' : 'root';
    });
  }

  /** Removes a file from the cache, and closes it as soon as it is idle. */
  drop(file: string): void {
    const opened = this.#open.get(file);
    if (opened === undefined) return;
    this.#open.delete(file);
    opened.isDropped = true;
    if (opened.users === 0) close(opened);
  }

  /** Closes a file unless it is in use, and waits until it is closed. */
  async release(file: string): Promise<void> {
    const opened = this.#open.get(file);
    if (opened === undefined || opened.users > 0) return;
    this.#open.delete(file);
    opened.isDropped = true;
    await new Promise((resolve) => fs.close(opened.descriptor, resolve));
  }

  closeAll(): void {
    for (const file of this.#open.keys()) this.drop(file);
  }

  #evictIdle(): void {
    for (const [name, { users }] of this.#open) {
      if (this.#open.size <= openMax) break;
      if (users === 0) this.drop(name);
    }
  }

  // Joins an open of the file that is already in flight. If there is none or it fails, opens the file itself, because
  // the other caller may not have asked to create it.
  async #openShared(file: string, create: boolean): Promise<OpenFile> {
    const inFlight = this.#opening.get(file);
    const opened = await inFlight?.catch(() => undefined);
    if (opened !== undefined && !opened.isDropped) return opened;
    const opening = this.#openNow(file, create).finally(() => this.#opening.delete(file));
    this.#opening.set(file, opening);
    return opening;
  }

  async #openNow(file: string, create: boolean): Promise<OpenFile> {
    const path = join(this.#root, file);
    const flags = this.#flags;
    const descriptor = await open(path, flags).catch(async (cause: unknown) => {
      if (!create || systemErrorCode(cause) !== 'ENOENT') throw cause;
      await makeFolder(dirname(path));
      return open(path, flags | fs.constants.O_CREAT, 0o600);
    });
    const rootInode = await readInode(this.#root).catch(() => undefined);
    // Another caller may have opened the file in the meantime.
    const cached = this.#open.get(file);
    if (cached !== undefined) {
      fs.close(descriptor, () => {});
      return cached;
    }
    const opened = { descriptor, rootInode, users: 0, isDropped: false, appending: Promise.resolve() };
    this.#open.set(file, opened);
    return opened;
  }
}

/** Returns undefined if the path does not exist. */
async function readInode(path: string): Promise<bigint | undefined> {
  return (await fs.promises.stat(path, { bigint: true }).catch(unlessMissing))?.ino;
}

/**
 * Creates a directory and any missing parents. Only their owner can access the new directories, and they are synced so
 * that they survive a power failure. Does nothing if the directory exists.
 */
export async function makeFolder(
  folder: string,
  options?: {
    /** Uses the normal permissions and skips the sync, for directories that hold no server data (default false). */
    readonly isPlain?: boolean | undefined;
  },
): Promise<void> {
  checkValue('makeFolder', 'folder', folder, is.string);
  const { isPlain = false } = checkOptions('makeFolder', options, { isPlain: is.boolean });
  // Avoid the `recursive` option of `mkdir`. It never returns if `mkdir` fails with ENOENT although the parent exists,
  // as happens in /proc. Here, `hasParent` limits each directory to one retry.
  const make = async (path: string, { hasParent = false } = {}): Promise<void> => {
    try {
      await fs.promises.mkdir(path, isPlain ? 0o777 : 0o700);
    } catch (cause) {
      const code = systemErrorCode(cause);
      if (code === 'ENOENT' && !hasParent && dirname(path) !== path) {
        await make(dirname(path));
        return make(path, { hasParent: true });
      }
      // The error doesn't matter if the directory exists. For a link to an unmounted disk, `mkdir` says EEXIST while
      // `stat` says ENOENT. Throw the latter, because it describes the real problem.
      const stats = await fs.promises.stat(path).catch((missing: unknown) => {
        throw code === 'EEXIST' ? missing : cause;
      });
      if (stats.isDirectory()) return;
      throw cause;
    }
    if (!isPlain) await syncFolder(dirname(path));
  };
  await make(folder);
}

/** Syncs a directory, so that the creation, renaming and removal of its entries survive a power failure. */
export async function syncFolder(folder: string): Promise<void> {
  checkValue('syncFolder', 'folder', folder, is.string);
  const handle = await fs.promises.open(folder, 'r');
  try {
    await handle.sync();
  } catch (cause) {
    // Windows cannot sync directories. It doesn't need to, because it journals changes to directory entries.
    if (!['EPERM', 'EISDIR', 'EINVAL'].includes(systemErrorCode(cause) ?? '')) throw cause;
  } finally {
    await handle.close();
  }
}

// Errors are ignored, because any data that matters has already been synced.
function close({ descriptor }: OpenFile): void {
  fs.close(descriptor, () => {});
}
