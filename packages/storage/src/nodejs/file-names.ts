// Changes of file names that also work on Windows, and on disks without hard links.
import fs from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { systemErrorCode } from '@grp/core';
import { checkValue, is } from '@grp/core/edge';

/** The pauses between the attempts, about 5 s in all. */
const pausesMs = [10, 20, 40, 80, 150, 200, 500, 500, 500, 1_000, 1_000, 1_000];

/** Windows refuses to rename or delete a file while a virus scanner, the search index or a sync client has it open. */
function isHeld(cause: unknown): boolean {
  return process.platform === 'win32' && ['EPERM', 'EBUSY', 'EACCES'].includes(systemErrorCode(cause) ?? '');
}

/** Repeats a change of a file while another program on Windows has the file open. */
export async function whenReleased(change: () => Promise<void>, pauses: readonly number[] = pausesMs): Promise<void> {
  for (const ms of pauses) {
    try {
      return await change();
    } catch (cause) {
      if (!isHeld(cause)) throw cause;
    }
    await sleep(ms);
  }
  return change();
}

/** As `whenReleased`, but it blocks the thread. */
export function whenReleasedSync(change: () => void): void {
  for (const ms of pausesMs) {
    try {
      return change();
    } catch (cause) {
      if (!isHeld(cause)) throw cause;
    }
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
  }
  return change();
}

/** As `rename` of Node.js. On Windows, it waits about 5 s for another program that has the file open. */
export async function renameFile(from: string, to: string): Promise<void> {
  checkValue('renameFile', 'from', from, is.string);
  checkValue('renameFile', 'to', to, is.string);
  await whenReleased(() => fs.promises.rename(from, to));
}

/** How Linux, macOS and Windows refuse a hard link on exFAT, or in the shared directory of a virtual machine. */
const withoutLinks = new Set(['EPERM', 'ENOTSUP', 'ENOSYS', 'EISDIR']);

/**
 * Creates `to` with the content of `from`, for its owner alone. If several processes try at once, one succeeds. Readers
 * see the whole content at once; on a disk without hard links, they may first see an empty file.
 * @returns false: `to` exists
 */
export async function copyIfAbsent(from: string, to: string): Promise<boolean> {
  checkValue('copyIfAbsent', 'from', from, is.string);
  checkValue('copyIfAbsent', 'to', to, is.string);
  try {
    await fs.promises.link(from, to).catch(async (cause: unknown) => {
      if (!withoutLinks.has(systemErrorCode(cause) ?? '')) throw cause;
      await fs.promises.writeFile(to, await fs.promises.readFile(from), { flag: 'wx', mode: 0o600, flush: true });
    });
    return true;
  } catch (cause) {
    if (systemErrorCode(cause) === 'EEXIST') return false;
    throw cause;
  }
}
