// Detects "lost" files: files of an open log that another program has removed, replaced or truncated.
import { GrpError, type Disk } from '@grp/core';
import { lacksDescriptor } from './errors.ts';

/**
 * Whether the file has been removed or replaced, or has become shorter than `bytesMin`.
 * @throws GrpError DISK_IO if the disk cannot tell, or if the whole directory was removed or replaced. In that case,
 * the directory may now belong to another process.
 */
export async function isLost(disk: Disk, file: string, bytesMin: number): Promise<boolean> {
  try {
    return (await disk.size(file)) < bytesMin;
  } catch (cause) {
    // Running out of file descriptors says nothing about the file. The next check will try again.
    if (lacksDescriptor(cause)) return false;
    unlessGone(cause);
    return true;
  }
}

/** Rethrows every error except DISK_NOT_FOUND. Pass it to `catch` when removing a file that may already be gone. */
export function unlessGone(cause: unknown): void {
  if (!(cause instanceof GrpError) || cause.code !== 'DISK_NOT_FOUND') throw cause;
}
