// Files of an open log that somebody else has removed, replaced or cut short.
import { GrpError, type Disk } from '@grp/core';
import { lacksDescriptor } from './errors.ts';

/**
 * Whether a file is no longer the one that the log has written.
 * @throws GrpError DISK_IO if the disk cannot tell, or if the whole directory is lost, which may now belong to another process
 */
export async function isLost(disk: Disk, file: string, bytesMin: number): Promise<boolean> {
  try {
    return (await disk.size(file)) < bytesMin;
  } catch (cause) {
    if (lacksDescriptor(cause)) return false; // this says nothing about the disk, and the next check asks again
    unlessGone(cause);
    return true;
  }
}

/** For `catch`: a file that is gone already needs no removal. */
export function unlessGone(cause: unknown): void {
  if (!(cause instanceof GrpError) || cause.code !== 'DISK_NOT_FOUND') throw cause;
}
