import { readFile, rm } from 'node:fs/promises';
import { unlessMissing } from '@grp/core/internal';
import type { SmallFile } from '@grp/dfs/internal/node';
import { replaceFile } from '@grp/storage/internal/node';

/** Implements `SmallFile`, a text file that is read and replaced as a whole, on the local file system. */
export function smallFile(path: string): SmallFile {
  return {
    path,
    read: () => readFile(path, 'utf8').catch(unlessMissing),
    write: (text) => replaceFile(path, text),
    remove: () => rm(path, { force: true }),
  };
}
