// Protects a role's "content" while its Raft group is recovered, forked or set aside. Content is the data that a role
// keeps outside its log, such as the stored files of dfs.
//
// The log holds the metadata that refers to the content. If the group continues from a log that has lost entries, some
// content is no longer referenced, and is deleted as garbage. `keepContent` preserves it beforehand.
import { copyFile, link, lstat, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { parseRecord } from '@grp/core/internal';
import { diskSpace, exists, isFolder, keptPlace, type Move, makeFolder, syncFolder } from '@grp/storage/internal/node';
import { recoveryError } from '../raft/backup.ts';
import { readOwnText, writeAtomically } from './data-dir.ts';
import { listContent, storeRecordName } from './layout.ts';

/** The fraction of the free space that copying must leave unused, for the log that is written afterwards. */
const spareShare = 0.1;

/**
 * Hard-links all files below `from` into the directory `wanted`, so that they survive if the originals are deleted. The
 * links take no extra space. Files that cannot be linked are copied instead. If `from` is a volume (see layout.ts),
 * the links are created on that volume, and `wanted` becomes a symbolic link to their directory. After an error, the
 * partial result is removed.
 * @param own matches the entries of `from` that belong to the role. See `listContent`.
 * @throws GrpError RECOVERY_NO_SPACE
 */
export async function keepContent(from: string, wanted: string, own?: RegExp): Promise<void> {
  if (!(await isFolder(from))) return;
  const place = await keptPlace(from, wanted);
  const folders: string[] = [];
  // The files that could not be linked. They are copied later, once we know that there is room for all of them.
  const copies: Move[] = [];
  let bytesToCopy = 0;

  async function linkAll(source: string, target: string): Promise<void> {
    const found = await lstat(source);
    if (found.isFile()) {
      return link(source, target).catch(() => {
        copies.push([source, target]);
        bytesToCopy += found.size;
      });
    }
    // Skip symbolic links and special files. Only `from` itself may be a link.
    if (!found.isDirectory() && source !== from) return;
    await makeFolder(target);
    folders.push(target);
    for (const name of await listContent(source, source === from ? own : undefined)) {
      await linkAll(join(source, name), join(target, name));
    }
  }

  try {
    await linkAll(from, place);
    const lackingBytes = bytesToCopy / (1 - spareShare) - (await diskSpace(place)).freeBytes;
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
 * Deletes the file that says which file store a content directory belongs to. The next store then adopts the content
 * and writes a new record. If it found the old record, it would treat the content as another store's, so it would show
 * a warning and not collect garbage. The directory that `keepContent` has created keeps the old record.
 */
export async function renewStoreRecord(folder: string): Promise<void> {
  const file = join(folder, storeRecordName);
  if (!(await exists(file))) return;
  await rm(file);
  await syncFolder(folder);
}

/** The value of `markedBy` in a store record that `releaseContent` has changed. */
const releasedMark = 'restore';
const recordBytesMax = 4_096;

/**
 * Allows a new, empty store to be created beside the content in `folder`. Unlike after `renewStoreRecord`, that store
 * does not collect the content as garbage, because the record says that somebody else has marked it.
 */
export async function releaseContent(folder: string): Promise<void> {
  const file = join(folder, storeRecordName);
  const text = await readOwnText(file, recordBytesMax);
  if (text === undefined) return;
  await writeAtomically(file, `${JSON.stringify({ ...parseRecord(text), markedBy: releasedMark })}\n`);
}

/** Whether the content in `folder` belongs to a store, and neither a restore nor `set-aside` has released it. */
export async function belongsToStore(folder: string): Promise<boolean> {
  // A record that cannot be read still shows that there was a store.
  const text = await readOwnText(join(folder, storeRecordName), recordBytesMax).catch(() => '');
  return text !== undefined && parseRecord(text)?.['markedBy'] !== releasedMark;
}
