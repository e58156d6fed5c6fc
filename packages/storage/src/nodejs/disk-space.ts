// The size of a disk, and how much of it is free.
import fs from 'node:fs';

/** The size of the file system that holds `folder`, and the bytes that a user other than root can still write to it. */
export async function diskSpace(folder: string): Promise<{ readonly bytes: number; readonly freeBytes: number }> {
  const stats: fs.StatsFs & { readonly frsize?: number } = await fs.promises.statfs(folder);
  // The counts are in units of `frsize`. `bsize` is the best size of a transfer, which on virtiofs is 256 times as much.
  // Older releases of Node.js report only `bsize`, and some file systems leave `frsize` at 0.
  const blockBytes = stats.frsize || stats.bsize;
  return { bytes: stats.blocks * blockBytes, freeBytes: stats.bavail * blockBytes };
}
