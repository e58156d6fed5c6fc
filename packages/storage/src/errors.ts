import { defineErrors, GrpError } from '@grp/core';

/** The errors of `@grp/storage`. The codes are stable, and the kind determines the exit code and HTTP status. */
export const storageError = defineErrors({
  STORAGE_FULL: {
    kind: 'failure',
    message: 'The disk is full, so the log in $folder accepts no more entries.',
    hint: 'Free some space; the log then continues by itself. It still stores hard state.',
  },
  STORAGE_BUSY: {
    kind: 'failure',
    message: 'The log in $folder still has to write $queuedBytes bytes and accepts no more at the moment.',
    hint: 'Try again after the event `room`.',
  },
  STORAGE_TOO_LONG: { kind: 'usage', message: '$what has $bytes bytes; at most $bytesMax are allowed.' },
  STORAGE_FAILED: {
    kind: 'failure',
    message: 'The disk of $folder failed, and the log has stopped: $problem.',
    hint: 'Repair the disk, then restart the node. The log returns all acknowledged data, or reports what is corrupt.',
  },
  STORAGE_CLOSED: { kind: 'usage', message: 'The log of $folder is closed.' },
  STORAGE_DAMAGED: {
    kind: 'failure',
    message: '$what in $file is corrupt.',
    hint: 'Fetch it from another server. The corrupt file was not changed.',
  },
  STORAGE_NEWER: {
    kind: 'usage',
    message: 'A newer release of grp wrote $file (format version $version; this release reads versions up to $known).',
    hint: 'Use the newer release, or an empty directory.',
  },
  STORAGE_NO_BACKUP: {
    kind: 'usage',
    message: '$file is not a backup of grp.',
    hint: 'Use a file that "grp raft backup" or "grp dfs backup" wrote.',
  },
  STORAGE_BACKUP_INCOMPLETE: {
    kind: 'failure',
    message: 'The backup $file is incomplete: it ends after $bytes bytes.',
    hint: 'Copy it again, or use another backup.',
  },
  STORAGE_BACKUP_DAMAGED: {
    kind: 'failure',
    message: 'The backup $file is corrupt at byte $at: $problem.',
    hint: 'Copy it again, or use another backup.',
  },
  STORAGE_NOT_FOUND: { kind: 'not-found', message: 'There is no $what.' },
});

/** Whether a disk call failed because no file descriptor was available. Such a call has had no effect. */
export function lacksDescriptor(cause: unknown): boolean {
  const problem = cause instanceof GrpError && cause.code === 'DISK_IO' ? cause.context['problem'] : undefined;
  return problem === 'EMFILE' || problem === 'ENFILE';
}

/** Whether an error from a read means that the stored bytes are corrupt or gone. */
export function isUnreadable(cause: unknown): cause is GrpError {
  const codes = ['STORAGE_DAMAGED', 'DISK_NOT_FOUND', 'DISK_IO'];
  return cause instanceof GrpError && codes.includes(cause.code) && !lacksDescriptor(cause);
}
