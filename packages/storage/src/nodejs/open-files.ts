import { checkOptions, checkValue, is } from '@grp/core/edge';
import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { systemErrorCode, unlessMissing } from '@grp/core';

const open = promisify(fs.open);
const fstat = promisify(fs.fstat);
/** Most open files. If there are more, the oldest unused ones are closed. */
const openMax = 64;

/** An open file. */
export interface OpenFile {
  readonly descriptor: number;
  /** The inode that the root directory had when this file was opened. */
  readonly rootInode: bigint | undefined;
  users: number;
  isDropped: boolean;
  /** Appends of one file follow each other. */
  appending: Promise<unknown>;
}

/** Opens each file once and keeps it open. */
export class OpenFiles {
  readonly #root: string;
  readonly #flags: number;
  readonly #open = new Map<string, OpenFile>();
  readonly #opening = new Map<string, Promise<OpenFile>>();

  /** `flags`: those of open(2). */
  constructor(root: string, flags: number) {
    this.#root = root;
    this.#flags = flags;
  }

  /** Returns a file if it is open. */
  peek(file: string): OpenFile | undefined {
    return this.#open.get(file);
  }

  /** Calls a function with a file. The file stays open until it ends. */
  async use<Result>(file: string, create: boolean, action: (file: OpenFile) => Promise<Result>): Promise<Result> {
    let opened = this.#open.get(file);
    // It may have been closed again before this continues.
    while (opened === undefined || opened.isDropped) opened = await this.#get(file, create);
    opened.users++;
    try {
      return await action(opened);
    } finally {
      opened.users--;
      if (opened.isDropped && opened.users === 0) close(opened);
      if (this.#open.size > openMax) this.#trim();
    }
  }

  /**
   * What somebody else has removed or replaced since this file was opened. Reads and writes do not notice it, because they
   * still reach the old file.
   */
  async lost(file: string): Promise<'file' | 'root' | undefined> {
    if (!this.#open.has(file)) return undefined;
    return this.use(file, false, async (opened) => {
      const [own, named] = [await fstat(opened.descriptor, { bigint: true }), await readInode(join(this.#root, file))];
      if (own.ino === named || opened.isDropped) return undefined;
      return (await readInode(this.#root)) === opened.rootInode ? 'file' : 'root';
    });
  }

  /** The name now belongs to another file, or to none. */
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

  #trim(): void {
    for (const [name, { users }] of this.#open) {
      if (this.#open.size <= openMax) break;
      if (users === 0) this.drop(name);
    }
  }

  async #get(file: string, create: boolean): Promise<OpenFile> {
    const known = this.#opening.get(file);
    const opened = await known?.catch(() => undefined);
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
    const already = this.#open.get(file);
    if (already !== undefined) {
      fs.close(descriptor, () => {});
      return already;
    }
    const opened = { descriptor, rootInode, users: 0, isDropped: false, appending: Promise.resolve() };
    this.#open.set(file, opened);
    return opened;
  }
}

/** Undefined: nothing has this path. */
async function readInode(path: string): Promise<bigint | undefined> {
  return (await fs.promises.stat(path, { bigint: true }).catch(unlessMissing))?.ino;
}

/** Creates a directory and its parents for their owner alone, and syncs their names. */
export async function makeFolder(
  folder: string,
  options?: {
    /** For directories without data of a server: they get the usual permissions, and no sync (default false). */
    readonly isPlain?: boolean | undefined;
  },
): Promise<void> {
  checkValue('makeFolder', 'folder', folder, is.string);
  const { isPlain = false } = checkOptions('makeFolder', options, { isPlain: is.boolean });
  // The option `recursive` of Node.js never returns if an existing parent returns ENOENT, as /proc does.
  const make = async (path: string, hasParent: boolean): Promise<void> => {
    try {
      await fs.promises.mkdir(path, isPlain ? 0o777 : 0o700);
    } catch (cause) {
      const code = systemErrorCode(cause);
      if (code === 'ENOENT' && !hasParent && dirname(path) !== path) {
        await make(dirname(path), false);
        return make(path, true);
      }
      // A link to a disk that is not mounted exists, and `stat` says that its target does not.
      const found = await fs.promises.stat(path).catch((missing: unknown) => {
        throw code === 'EEXIST' ? missing : cause;
      });
      if (found.isDirectory()) return;
      throw cause;
    }
    if (!isPlain) await syncFolder(dirname(path));
  };
  await make(folder, false);
}

/** Syncs the names in a directory. */
export async function syncFolder(folder: string): Promise<void> {
  checkValue('syncFolder', 'folder', folder, is.string);
  const handle = await fs.promises.open(folder, 'r');
  try {
    await handle.sync();
  } catch (cause) {
    // Windows cannot sync directories. It need not, because it stores names in a journal.
    if (!['EPERM', 'EISDIR', 'EINVAL'].includes(systemErrorCode(cause) ?? '')) throw cause;
  } finally {
    await handle.close();
  }
}

// Errors do not matter, because important data was synced before.
function close({ descriptor }: OpenFile): void {
  fs.close(descriptor, () => {});
}
