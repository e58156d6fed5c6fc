// Reads backup files, and defines the errors that backups, restores and recoveries share.
//
// A backup is a sequence of parts, in a format that `@grp/storage` defines. The first part holds the "facts", which
// describe the backup, for example the Raft group that it was taken from. restore.ts does the actual restoring.
import { createReadStream } from 'node:fs';
import { defineErrors } from '@grp/core';
import { problemOf, systemErrorCode } from '@grp/core/internal';
import type { BackupPart } from '@grp/storage';
import { backupParts, raftFactsIn, type RaftBackupFacts } from '@grp/storage/internal/node';
import { nodeError } from '../errors.ts';

const readBytes = 262_144;

/**
 * Yields the parts of a backup file, and verifies each one. The last part is yielded only if the file is complete.
 * @throws GrpError NODE_FILE_UNREADABLE, STORAGE_NO_BACKUP, STORAGE_NEWER, STORAGE_BACKUP_INCOMPLETE,
 * STORAGE_BACKUP_DAMAGED
 */
export function readBackup(file: string): AsyncGenerator<BackupPart> {
  return backupParts(readChunks(file), typeof file === 'string' ? file : String(file));
}

/** Reads a file in pieces. @throws GrpError NODE_FILE_UNREADABLE */
export async function* readChunks(file: string): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(file, { highWaterMark: readBytes }) as AsyncIterable<Uint8Array>;
  } catch (cause) {
    const problem = systemErrorCode(cause) === 'ENOENT' ? 'there is no such file' : problemOf(cause);
    throw nodeError('NODE_FILE_UNREADABLE', { context: { file, problem }, cause });
  }
}

/**
 * Returns the facts in the first part of a backup, which must be the backup of a Raft group.
 * @throws GrpError BACKUP_OTHER_KIND, BACKUP_FACTS_INVALID
 */
export function raftFactsOf(file: string, part: BackupPart | undefined): RaftBackupFacts {
  const facts = part?.type === 'facts' ? (part.facts as { readonly kind?: unknown } | null) : undefined;
  // A role that stores content outside its log, such as dfs, has its own kind of backup. Point to its restore command.
  if (typeof facts?.kind === 'string' && facts.kind !== 'raft' && /^[a-z]{2,32}$/.test(facts.kind)) {
    const context = {
      file,
      found: `the role ${facts.kind}`,
      wanted: 'a raft group',
      command: `grp ${facts.kind} restore ${file}`,
    };
    throw recoveryError('BACKUP_OTHER_KIND', { context });
  }
  const found = raftFactsIn(part);
  // The group's name is used as a directory name, so it must not be able to point outside the data directory.
  if (found === undefined || !/^[\w.-]{1,200}$/.test(found.group) || found.group.startsWith('.')) {
    throw recoveryError('BACKUP_FACTS_INVALID', { context: { file } });
  }
  return found;
}

/** The errors of backups, restores and recoveries. */
export const recoveryError = defineErrors({
  BACKUP_OTHER_KIND: { kind: 'usage', message: '$file is a backup of $found, not of $wanted.', hint: 'Use: $command' },
  RECOVERY_NO_SPACE: {
    kind: 'failure',
    message: 'The files in $folder cannot be kept as hard links, and a copy needs $megabytes MB more free space.',
    hint: 'Nothing was changed. Free this space. To keep no copy, move the files out of that directory, run the command again, and move them back.',
  },
  RECOVERY_UNMOVABLE: {
    kind: 'conflict',
    message: '$path cannot be moved, because it is a mount point or contains other data of the node.',
    hint: 'Nothing was changed. Give each link a directory of its own, and mount nothing inside it. Or start the node with a new data directory.',
  },
  RECOVERY_COPY_INCOMPLETE: {
    kind: 'failure',
    message: 'The copy in $folder lacks $entries. It is corrupt, or was made file by file while its node was running.',
    hint: 'Nothing was changed. Copy stopped nodes or snapshots of their disks. Or fork one copy with --single-copy, which gives up these entries, and start the other nodes with empty directories.',
  },
  BACKUP_FACTS_INVALID: {
    kind: 'failure',
    message: 'The backup $file does not name its Raft group.',
    hint: 'Use the release of grp that wrote it, or another backup.',
  },
  BACKUP_FILE_ALTERED: {
    kind: 'failure',
    message: 'In the backup $file, the content of $name is corrupt.',
    hint: 'Use another backup.',
  },
  BACKUP_WITHOUT_FILES: {
    kind: 'usage',
    message: 'A backup of the Raft group $group contains only the names of files, not their content.',
    hint: 'Use: grp dfs backup FILE',
  },
  RESTORE_FOLDER_TAKEN: {
    kind: 'conflict',
    message: '$folder already contains a log of the Raft group $group.',
    hint: 'Use an empty --data-dir, because the backup becomes a new group. If you are repeating an interrupted restore, that one is complete: start the node.',
  },
  RECOVERY_NO_SERVER: {
    kind: 'not-found',
    message: '$folder contains no server of the Raft group $group.',
    hint: 'Raft groups in this directory: $groups. Set --data-dir to the data directory of a stopped server.',
  },
  RECOVERY_ROLE_UNKNOWN: {
    kind: 'usage',
    message: 'The Raft group $group belongs to a role whose state machine this program does not have.',
    hint: 'Restore a backup of the group instead: grp raft restore FILE. Nothing was changed.',
  },
  RECOVERY_FOLDER_OF_PROGRAM: {
    kind: 'usage',
    message: '$folder is the directory of a server of openRaft, not of a node.',
    hint: 'Its program has these functions: server.backup, and restoreRaft and recoverRaft of @grp/raft. To refill the server, move the directory away. Nothing was changed.',
  },
  RECOVERY_GROUP_NEEDED: {
    kind: 'usage',
    message: '$folder contains several Raft groups: $groups.',
    hint: 'Choose one with --group.',
  },
});
