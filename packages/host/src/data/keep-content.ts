import { copyFile, link, lstat, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { diskSpace, exists, isFolder, keptPlace, type Move } from '@grp/storage/internal';
import { makeFolder, syncFolder } from '@grp/storage/node';
import { recoveryError } from '../raft/backup.ts';
import { listContent, storeRecordName } from './layout.ts';

/** A copy leaves this share of the free space, for the log that is written next. */
const spareShare = 0.1;

/**
 * Gives all files in a directory a second name below `wanted`, which needs no space. So they stay when metadata that has
 * lost entries takes them for garbage. A disk without hard links gets copies. After an error, nothing is kept.
 * @param own see `listContent`
 * @throws GrpError RECOVERY_NO_SPACE
 */
export async function keepContent(from: string, wanted: string, own?: RegExp): Promise<void> {
  if (!(await isFolder(from))) return;
  const place = await keptPlace(from, wanted);
  const [folders, copies]: [string[], Move[]] = [[], []];
  let bytes = 0;

  async function linkAll(source: string, target: string): Promise<void> {
    const found = await lstat(source);
    if (found.isFile()) {
      return link(source, target).catch(() => {
        copies.push([source, target]);
        bytes += found.size;
      });
    }
    if (!found.isDirectory() && source !== from) return;
    await makeFolder(target);
    folders.push(target);
    for (const name of await listContent(source, source === from ? own : undefined)) {
      await linkAll(join(source, name), join(target, name));
    }
  }

  try {
    await linkAll(from, place);
    const lackingBytes = bytes / (1 - spareShare) - (await diskSpace(place)).freeBytes;
    if (lackingBytes > 0) {
      throw recoveryError('RECOVERY_NO_SPACE', { context: { folder: from, megabytes: Math.ceil(lackingBytes / 1e6) } });
    }
    for (const [source, target] of copies) await copyFile(source, target);
    for (const folder of folders) await syncFolder(folder);
  } catch (cause) {
    for (const path of [wanted, place]) await rm(path, { recursive: true, force: true });
    throw cause;
  }
}

/**
 * Removes the record from a directory of content. The next store then takes the content over, and writes its own record. With
 * the old one, it would keep all content without a name, and warn. The hard link of `keepContent` still has the old record.
 */
export async function renewStoreRecord(folder: string): Promise<void> {
  const file = join(folder, storeRecordName);
  if (!(await exists(file))) return;
  await rm(file);
  await syncFolder(folder);
}
