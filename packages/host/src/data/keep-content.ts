import { existsSync } from 'node:fs';
import { copyFile, link, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { makeFolder, syncFolder } from '@grp/storage/node';

/**
 * Gives all files in a directory a second name below `to`, which needs no space. So they stay when metadata that has lost
 * entries takes them for garbage.
 */
export async function keepContent(from: string, to: string): Promise<void> {
  if (!existsSync(from)) return;
  await makeFolder(to);
  for (const entry of await readdir(from, { withFileTypes: true })) {
    const [source, target] = [join(from, entry.name), join(to, entry.name)];
    if (entry.isDirectory()) await keepContent(source, target);
    else if (entry.isFile()) await link(source, target).catch(() => copyFile(source, target)); // no hard links here
  }
  await syncFolder(to);
}
