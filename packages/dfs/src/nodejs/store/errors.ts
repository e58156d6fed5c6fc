import { defineErrors, GrpError } from '@grp/core';
import { systemErrorCode } from '@grp/core/internal';

/**
 * The errors of the blob store, apart from `DFS_DISK_FULL` and `DFS_STORE_UNUSABLE`, which are in src/errors.ts. Codes
 * never change. The `kind` determines the exit code and the HTTP status.
 */
export const storeError = defineErrors({
  DFS_STORE_FAILED: {
    kind: 'failure',
    message: 'The disk of $folder failed, and the store has stopped: $problem.',
    hint: 'Repair the disk, then restart the node. Acknowledged data is still there.',
  },
  DFS_STORE_NEWER: {
    kind: 'usage',
    message: 'A newer release of grp wrote $file (format version $version).',
    hint: 'Use the newer release, or an empty directory.',
  },
  DFS_STORE_CLOSED: { kind: 'usage', message: 'The blob store of $folder is closed.' },
  DFS_BLOB_NOT_FOUND: { kind: 'not-found', message: 'There is no blob $blob here.' },
  DFS_BLOB_DAMAGED: {
    kind: 'failure',
    message: 'Blob $blob is corrupt here (frame $frame).',
    hint: 'Read the replica on another server. This replica was reported and will be replaced.',
  },
  DFS_BLOB_ABORTED: { kind: 'failure', message: 'The blob $blob is incomplete and was deleted: $reason.' },
});

/** Returns the system's code for an error, such as `ENOSPC`, or the error as text if it has no code. */
export function codeOf(cause: unknown): string {
  return systemErrorCode(cause) ?? String(cause);
}

/** Whether a write failed only because the disk is full. */
export function isFull(cause: unknown): boolean {
  const code = cause instanceof GrpError ? cause.code : codeOf(cause);
  return code === 'ENOSPC' || code === 'EDQUOT' || code === 'DFS_DISK_FULL';
}

/** Whether the system temporarily lacks a resource. Such an error does not mean that the disk has failed. */
export function isTransient(cause: unknown): boolean {
  return ['EMFILE', 'ENFILE', 'ENOMEM', 'EAGAIN'].includes(codeOf(cause));
}

/**
 * Whether a read has failed because that part of the file is damaged, for example by a bad sector or a checksum error
 * in the file system. Other parts of the file may still be readable.
 */
export function isUnreadable(cause: unknown): boolean {
  return ['EIO', 'ENODATA', 'EILSEQ'].includes(codeOf(cause));
}
