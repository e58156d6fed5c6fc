import { createReadStream } from 'node:fs';
import { defineErrors, problemOf, systemErrorCode } from '@grp/core';
import { checkValue, guarded, is, warn } from '@grp/core/edge';
import { BackupDecoder, BackupEncoder, type BackupPart, type SnapshotReader } from '@grp/storage';
import { nodeError } from '../errors.ts';

/** The facts at the start of a backup of a raft group. */
export interface RaftBackupFacts {
  readonly kind: 'raft';
  readonly group: string;
  /** The last entry in the backup, and its term. */
  readonly index: number;
  readonly term: number;
  /** The size of the content. */
  readonly bytes: number;
  /** When it was taken, ISO 8601. */
  readonly at: string;
  /** The server that wrote it. */
  readonly server: string;
}

const readBytes = 262_144;

const chunksCheck = is.such(
  'a stream or a list of bytes',
  (chunks) => Symbol.asyncIterator in Object(chunks) || Symbol.iterator in Object(chunks),
);

function decoderOf(call: string, chunks: unknown, file: string): BackupDecoder {
  checkValue(call, 'chunks', chunks, chunksCheck);
  checkValue(call, 'file', file ?? '', is.either(is.string, is.objectWith('toJSON')));
  return new BackupDecoder(file);
}

/** Nobody waits for the promise of a callback, so its rejection becomes a warning. */
function watchResult(what: string, result: unknown): void {
  guarded(warn, what, () => result)();
}

/**
 * Returns the bytes of a backup, read piece by piece from a snapshot. Closes the snapshot.
 * @param ending returns what follows the content. `size` is the number of bytes before it
 */
export async function* raftBackup(
  { name: group, nodeName: server }: { readonly name: string; readonly nodeName: string },
  snapshot: SnapshotReader,
  ending: (encoder: BackupEncoder, size: number) => Iterable<Uint8Array> = (encoder) => [encoder.end()],
): AsyncGenerator<Uint8Array> {
  const { index, term, sizeBytes: bytes } = snapshot.info;
  const facts: RaftBackupFacts = { kind: 'raft', group, index, term, bytes, at: new Date().toISOString(), server };
  const encoder = new BackupEncoder();
  const parts = [encoder.begin(), encoder.facts(facts)];
  let size = 0;
  try {
    for (let offset = 0; ;) {
      for (const part of parts) size += part.length;
      yield* parts.splice(0);
      if (offset >= bytes) break;
      const content = await snapshot.read(offset, readBytes);
      parts.push(encoder.headOf(content), content);
      offset += content.length;
    }
    yield* ending(encoder, size);
  } finally {
    snapshot.close();
  }
}

/**
 * The parts of a backup file, each checked; the last one comes only if the file is complete.
 * @throws GrpError NODE_FILE_UNREADABLE, STORAGE_NO_BACKUP, STORAGE_NEWER, STORAGE_BACKUP_INCOMPLETE, STORAGE_BACKUP_DAMAGED
 */
export function readBackup(file: string): AsyncGenerator<BackupPart> {
  return backupParts(chunksOf(file), typeof file === 'string' ? file : String(file));
}

/** Like `readBackup`, for a backup from another source. `file` is its name in errors. */
export async function* backupParts(chunks: AsyncIterable<Uint8Array>, file: string): AsyncGenerator<BackupPart> {
  const decoder = decoderOf('backupParts', chunks, file);
  let held: BackupPart | undefined;
  for await (const bytes of chunks)
    for (const part of decoder.push(bytes)) {
      if (held !== undefined) yield held;
      held = part;
    }
  decoder.finish();
  if (held !== undefined) yield held;
}

/**
 * Passes on the same bytes and checks them. It throws an error at the end if the backup is incomplete.
 * @param onPart receives each part before its bytes are passed on
 * @throws GrpError as `readBackup`
 */
export async function* checkedBackup(
  chunks: AsyncIterable<Uint8Array>,
  file: string,
  onPart: (part: BackupPart) => unknown = () => {},
): AsyncGenerator<Uint8Array> {
  const decoder = decoderOf('checkedBackup', chunks, file);
  checkValue('checkedBackup', 'onPart', onPart, is.function);
  for await (const bytes of chunks) {
    for (const part of decoder.push(bytes)) watchResult('onPart', onPart(part));
    yield bytes;
  }
  decoder.finish();
}

/** Reads a file in pieces. @throws GrpError NODE_FILE_UNREADABLE */
export async function* chunksOf(file: string): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(file, { highWaterMark: readBytes }) as AsyncIterable<Uint8Array>;
  } catch (cause) {
    const problem = systemErrorCode(cause) === 'ENOENT' ? 'there is no such file' : problemOf(cause);
    throw nodeError('NODE_FILE_UNREADABLE', { context: { file, problem }, cause });
  }
}

type Said = Partial<Omit<RaftBackupFacts, 'kind'> & { readonly kind: string }>;

/** The first part of a backup, with its facts. */
export async function firstPart(parts: AsyncGenerator<BackupPart>): Promise<BackupPart | undefined> {
  const { value, done } = await parts.next();
  return done === true ? undefined : value;
}

/** The content after the facts. `onProgress` gets the number of bytes that were passed on. */
export async function* contentOf(
  parts: AsyncGenerator<BackupPart>,
  onProgress: (doneBytes: number) => unknown = () => {},
): AsyncGenerator<Uint8Array> {
  let done = 0;
  for await (const part of parts) {
    if (part.type !== 'bytes') continue;
    yield part.bytes;
    watchResult('onProgress', onProgress((done += part.bytes.length)));
  }
}

/** Reads the facts of a backup of a raft group. @throws GrpError BACKUP_OTHER_KIND, BACKUP_FACTS_INVALID */
export function raftFactsOf(file: string, part: BackupPart | undefined): RaftBackupFacts {
  const facts = part?.type === 'facts' ? (part.facts as Said) : undefined;
  // Roles with content outside their log have backups and commands of their own.
  if (typeof facts?.kind === 'string' && facts.kind !== 'raft' && /^[a-z]{2,32}$/.test(facts.kind)) {
    const context = {
      file,
      found: `the role ${facts.kind}`,
      wanted: 'a raft group',
      command: `grp ${facts.kind} restore ${file}`,
    };
    throw recoveryError('BACKUP_OTHER_KIND', { context });
  }
  const { kind, group, index, term, bytes, at, server } = facts ?? {};
  const isWhole = [index, term, bytes].every((value) => Number.isSafeInteger(value) && (value as number) >= 0);
  const isNamed = typeof group === 'string' && /^[\w.-]{1,200}$/.test(group) && !group.startsWith('.');
  if (kind !== 'raft' || !isWhole || !isNamed || typeof at !== 'string' || typeof server !== 'string')
    throw recoveryError('BACKUP_FACTS_INVALID', { context: { file } });
  return facts as RaftBackupFacts;
}

/** The errors of backups, restores and recoveries. */
export const recoveryError = defineErrors({
  BACKUP_OTHER_KIND: { kind: 'usage', message: '$file is a backup of $found, not of $wanted.', hint: 'Use: $command' },
  BACKUP_FACTS_INVALID: {
    kind: 'failure',
    message: 'The backup $file does not name its group.',
    hint: 'Use the release of grp that wrote it, or another backup.',
  },
  BACKUP_FILE_ALTERED: {
    kind: 'failure',
    message: 'In the backup $file, the content of $name is damaged.',
    hint: 'Use another backup.',
  },
  BACKUP_WITHOUT_FILES: {
    kind: 'usage',
    message: 'A backup of the group $group contains only the names of files, not their content.',
    hint: 'Use: grp dfs backup FILE',
  },
  RESTORE_FOLDER_TAKEN: {
    kind: 'conflict',
    message: '$folder already contains a log of the group $group.',
    hint: 'Use an empty --data-dir, because the backup becomes a new group. Nothing was changed.',
  },
  RECOVERY_NO_SERVER: {
    kind: 'not-found',
    message: '$folder contains no server of the group $group.',
    hint: 'Groups in this folder: $groups. Set --data-dir to the data folder of a stopped server.',
  },
  RECOVERY_ROLE_UNKNOWN: {
    kind: 'usage',
    message: 'The group $group belongs to a role whose state machine this program does not have.',
    hint: 'Restore a backup of the group instead: grp raft restore FILE. Nothing was changed.',
  },
  RECOVERY_GROUP_NEEDED: {
    kind: 'usage',
    message: '$folder contains several groups: $groups.',
    hint: 'Choose one with --group.',
  },
});
