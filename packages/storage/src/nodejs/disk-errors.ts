// The DISK_* errors, and their translation from the errors of the operating system.
import { defineErrors, type GrpError } from '@grp/core';
import { systemErrorCode } from '@grp/core/internal';

/** The errors of a real disk. The simulator's disk uses the same codes. */
export const diskError = defineErrors({
  DISK_NOT_FOUND: { kind: 'not-found', message: 'There is no file $file.' },
  DISK_FULL: { kind: 'failure', message: 'The disk is full ($operation of $file).', hint: 'Free some space.' },
  DISK_IO: {
    kind: 'failure',
    message: 'The disk failed ($operation of $file: $problem).',
    hint: 'The disk may be corrupt: check the system log.',
  },
  DISK_NOT_PERMITTED: {
    kind: 'usage',
    message: 'The permission model of Node.js forbids the $operation of $file.',
    hint: 'Start Node.js without --permission. With it, a program cannot fsync, whatever else it may do.',
  },
  DISK_LOCKED: {
    kind: 'conflict',
    message: '$folder is in use by process $pid on $host.',
    hint: 'Stop that process first, or use another directory. If you are sure that it is not running any more, delete $file.',
  },
});

/** Whether a system error means that the disk is full or the quota is exhausted. */
export function isDiskFull(cause: unknown): boolean {
  return ['ENOSPC', 'EDQUOT'].includes(systemErrorCode(cause) ?? '');
}

/** Converts a system error from `operation` on `file` into the matching DISK_* error. */
export function translated(cause: unknown, operation: string, file: string): GrpError {
  const problem = systemErrorCode(cause) ?? String(cause);
  const context = { operation, file, problem };
  if (problem === 'ENOENT') return diskError('DISK_NOT_FOUND', { context, cause });
  if (problem === 'ERR_ACCESS_DENIED') return diskError('DISK_NOT_PERMITTED', { context, cause });
  // DISK_FULL tells the caller that it can retry once there is space. A failed sync has already lost data, so it is
  // reported as DISK_IO even if the cause is a full disk.
  const isFull = isDiskFull(cause) && !operation.startsWith('sync');
  if (isFull) return diskError('DISK_FULL', { context, cause });
  return diskError('DISK_IO', { context, cause });
}
