import fs from 'node:fs';

/** Returns the size of the file system that holds `folder`, and how many bytes a non-root user can still write. */
export async function diskSpace(folder: string): Promise<{ readonly bytes: number; readonly freeBytes: number }> {
  const stats: fs.StatsFs & { readonly frsize?: number } = await fs.promises.statfs(folder);
  // The block counts are in units of `frsize`. `bsize` is the preferred transfer size, which is 256 times larger on
  // virtiofs. It is only a fallback: older Node.js releases don't report `frsize`, and some file systems leave it at 0.
  const blockBytes = stats.frsize || stats.bsize;
  return { bytes: stats.blocks * blockBytes, freeBytes: stats.bavail * blockBytes };
}
