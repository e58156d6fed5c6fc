// Renames, deletes and links files portably. These helpers work around two problems: Windows refuses to change a file
// that another program has open, and some file systems have no hard links.
import fs from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { systemErrorCode, checkValue, is } from '@grp/core/internal';

/** The pauses between retries, about 5 s in total. */
const pausesMs = [10, 20, 40, 80, 150, 200, 500, 500, 500, 1_000, 1_000, 1_000];

/** Windows refuses to rename or delete a file while a virus scanner, the search index or a sync client has it open. */
function isHeld(cause: unknown): boolean {
  return process.platform === 'win32' && ['EPERM', 'EBUSY', 'EACCES'].includes(systemErrorCode(cause) ?? '');
}

/** Runs `change`. On Windows, retries for about 5 s if it fails because another program has the file open. */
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

/** Like `whenReleased`, but blocks the thread while it waits. */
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

/** Like `fs.promises.rename`. On Windows, it retries for about 5 s while another program has the file open. */
export async function renameFile(from: string, to: string): Promise<void> {
  checkValue('renameFile', 'from', from, is.string);
  checkValue('renameFile', 'to', to, is.string);
  await whenReleased(() => fs.promises.rename(from, to));
}

/**
 * The errors with which Linux, macOS and Windows refuse a hard link on a file system that doesn't support them, such as
 * exFAT or a virtual machine's shared directory.
 */
const noHardLinkCodes = new Set(['EPERM', 'ENOTSUP', 'ENOSYS', 'EISDIR']);

/**
 * Creates `to` with the content of `from`, unless `to` exists. If several processes try concurrently, only one
 * succeeds.
 *
 * `to` is normally a hard link, so its whole content appears atomically. On a file system without hard links, it is a
 * copy that only its owner can access, and readers may briefly see an empty file.
 * @returns false if `to` already exists
 */
export async function copyIfAbsent(from: string, to: string): Promise<boolean> {
  checkValue('copyIfAbsent', 'from', from, is.string);
  checkValue('copyIfAbsent', 'to', to, is.string);
  try {
    await fs.promises.link(from, to).catch(async (cause: unknown) => {
      if (!noHardLinkCodes.has(systemErrorCode(cause) ?? '')) throw cause;
      await fs.promises.writeFile(to, await fs.promises.readFile(from), { flag: 'wx', mode: 0o600, flush: true });
    });
    return true;
  } catch (cause) {
    if (systemErrorCode(cause) === 'EEXIST') return false;
    throw cause;
  }
}
