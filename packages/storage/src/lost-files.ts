// Files of an open log that somebody else has removed, replaced or cut short.
import { GrpError, type Disk } from '@grp/core';

/**
 * Whether a file is no longer the one that the log has written.
 * @throws GrpError DISK_IO if this is true of the whole folder, which may now belong to another process
 */
export async function isLost(disk: Disk, file: string, bytesMin: number): Promise<boolean> {
  try {
    return (await disk.size(file)) < bytesMin;
  } catch (cause) {
    if (!(cause instanceof GrpError) || cause.context['problem'] === 'ESTALE') throw cause;
    return cause.code === 'DISK_NOT_FOUND'; // the next read or write meets any other error, too
  }
}

/** For `catch`: a file that is gone already needs no removal. */
export function unlessGone(cause: unknown): void {
  if (!(cause instanceof GrpError) || cause.code !== 'DISK_NOT_FOUND') throw cause;
}
