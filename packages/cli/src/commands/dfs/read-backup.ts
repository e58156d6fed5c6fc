// Reads and checks backups of the file store, for `grp dfs restore` and for the restore of a whole cluster (../backup).
// backup-format.ts in @grp/dfs describes the format. Versions are read one at a time, so a backup need not fit into
// memory.
//
// A backup can lack content for two reasons. A version is `missing` if the store could not read it when the backup was
// taken, whereas `corruption` is later damage to the backup itself.
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import type { GrpError } from '@grp/core';
import {
  contentOfParts,
  Discarded,
  savedVersions,
  type Corruption,
  type MissingVersion,
  type SavedVersion,
  type StoreFacts,
} from '@grp/dfs/internal';
import { backupParts, readChunks, recoveryError } from '@grp/host/internal/recovery';
import { salvagedParts } from '@grp/storage/internal/node';

/**
 * Opens a backup and reads its first record, `head`. The path `-` means stdin, unless a file has that name. The
 * returned `missing` and `corruption` start empty, and are filled as the caller iterates over `versions`.
 * @param decode by default, corrupt places are skipped and recorded. Pass `backupParts` to fail at the first of them.
 * @throws GrpError BACKUP_OTHER_KIND, and the errors of `readChunks` and `decode`
 */
export async function openStoreBackup(path: string, decode = salvagedParts) {
  const pieces = decode(path === '-' && !existsSync(path) ? process.stdin : readChunks(path), path);
  const first = await pieces.next();
  const head = first.done !== true && first.value.type === 'facts' ? (first.value.facts as StoreFacts) : undefined;
  if (head?.kind !== 'dfs') {
    const context = { file: path, found: 'a Raft group', wanted: 'a file store', command: `grp raft restore ${path}` };
    throw recoveryError('BACKUP_OTHER_KIND', { context });
  }

  const missing: (MissingVersion & { readonly type: 'missing' })[] = [];
  const corruption: Corruption = { versions: [], gaps: [] };
  const versions = savedVersions(pieces, {
    corruption,
    onMissing: (one) => void missing.push({ ...one, type: 'missing' }),
    invalid: (name) => alteredError(path, name),
  });
  return { head, missing, corruption, versions, close: () => void pieces.return(undefined).catch(() => {}) };
}

function alteredError(file: string, name: string): GrpError {
  return recoveryError('BACKUP_FILE_ALTERED', { context: { file, name } });
}

/** Consumes the content of a version, and returns its SHA-256 in hex. */
export async function computeSha256(content: SavedVersion['content']): Promise<string> {
  const hash = createHash('sha256');
  for await (const bytes of content) hash.update(bytes);
  return hash.digest('hex');
}

/** Passes content through, and calls `onBytes` with the length of each piece. */
export async function* counted(content: SavedVersion['content'], onBytes: (bytes: number) => void) {
  for await (const bytes of content) {
    onBytes(bytes.length);
    yield bytes;
  }
}

/**
 * A handler for `catch` that ignores `Discarded` and rethrows all other errors. Reading a version throws `Discarded` if
 * the backup has only part of its content.
 */
export function unlessDiscarded(cause: unknown): undefined {
  if (cause instanceof Discarded) return undefined;
  throw cause;
}

/**
 * Reads a whole backup, and compares the content of each version with its SHA-256. In the result, `versions` counts
 * only the versions that the backup has completely.
 * @throws GrpError BACKUP_FILE_ALTERED if a hash differs, and the errors of `openStoreBackup`
 */
export async function checkStoreBackup(path: string, onBytes: (bytes: number) => void) {
  const { head, missing, versions } = await openStoreBackup(path, backupParts);
  let completeVersions = 0;
  for await (const saved of versions) {
    const content = counted(saved.content, onBytes);
    const verdict = (await compareHashes({ ...saved, content }).catch(unlessDiscarded)) ?? 'incomplete';
    if (verdict === 'altered') throw alteredError(path, saved.file.name);
    if (verdict === 'intact') completeVersions++;
  }
  return { ...head, versions: completeVersions, missing };
}

/** Consumes the content of a version, and compares it with its SHA-256, or with that of each of its parts. */
async function compareHashes(saved: SavedVersion): Promise<'intact' | 'altered'> {
  if (saved.parts.length > 0) {
    let alteredParts = 0;
    for await (const { part, content } of contentOfParts(saved)) {
      if ((await computeSha256(content)) !== part.sha256) alteredParts++;
    }
    return alteredParts > 0 ? 'altered' : 'intact';
  }

  const actual = await computeSha256(saved.content);
  // The `sha256` of a version that was stored in parts, as by an S3 multipart upload, is not the hash of its content.
  // If the backup does not describe those parts, there is nothing to compare with.
  const { sha256, parts } = saved.facts;
  const hasContentHash = sha256 !== '' && parts !== true;
  return hasContentHash && actual !== sha256 ? 'altered' : 'intact';
}
