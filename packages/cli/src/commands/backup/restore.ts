// Checks a backup of a cluster, and restores it into the data directory of a new cluster's first node.
//
// A backup has one file, called a "part", for each Raft group, and one for the file store (`filesGroup`). `grp restore`
// calls `checkCluster` or `restoreCluster`, and `grp backup` calls `checkCluster` on every backup that it writes. Only
// the Raft groups are restored here. The stored files need a running cluster, so the user restores them afterwards with
// `grp dfs restore`.
import { join } from 'node:path';
import { filesGroup } from '@grp/core/internal';
import { listGroups } from '@grp/host/internal/raft';
import { restoreGroups } from '@grp/host/internal/recovery';
import { checkBackup, roleDefinitions } from '@grp/node/internal';
import { checkStoreBackup } from '../dfs/backup.ts';
import type { GrpCommand } from '../../frame/base.ts';
import { cliError } from '../../frame/errors.ts';
import { transfer } from '../../frame/transfer.ts';
import type { Backup } from './directory.ts';
import { loadState, type SkipReason } from './load.ts';
import { markRestoring, whileRestoring } from './restore-mark.ts';
import { type SavedPart } from './runs.ts';

type OnProgress = (doneBytes: number) => void;

/** The first node of the new cluster. */
interface FirstNode {
  readonly dataDir: string;
  readonly name: string;
}

/**
 * Runs `read` with a progress bar. `read` reports the total number of bytes that it has read so far. After Ctrl-C, the
 * next report throws, which stops even a reader that takes no signal.
 */
async function withProgress(
  grp: GrpCommand,
  { group, bytes }: Pick<SavedPart, 'group' | 'bytes'>,
  read: (onProgress: OnProgress, signal: AbortSignal) => Promise<unknown>,
): Promise<void> {
  const leftover = () => ['nothing was changed', 'Run the command again.'] as const;
  const label = group === filesGroup ? 'files' : group;
  await transfer(grp, { label, total: bytes, leftover }, async ({ signal, progress }) => {
    let seen = 0;
    const onProgress: OnProgress = (done) => {
      signal.throwIfAborted();
      progress.add(done - seen);
      seen = done;
    };
    await read(onProgress, signal);
  });
}

/** A group whose checksums are correct, but whose state could not be test-loaded on this host. */
export interface NotLoaded {
  readonly group: string;
  readonly reason: SkipReason;
}

/**
 * Verifies the checksums of every part, and test-loads the state of each Raft group with the code that a restore uses.
 * Returns the groups for which the test load had to be skipped.
 * @throws GrpError for the first file that is corrupt or does not load
 */
export async function checkCluster(
  grp: GrpCommand,
  { path, parts }: Pick<Backup, 'path' | 'parts'>,
): Promise<readonly NotLoaded[]> {
  const notLoaded: NotLoaded[] = [];
  for (const part of parts) {
    await withProgress(grp, part, async (onProgress, signal) => {
      const reason = await checkPart(join(path, part.file), part, onProgress, signal);
      if (reason !== undefined) notLoaded.push({ group: part.group, reason });
    });
  }
  return notLoaded;
}

/** Checks one part. Returns the reason if its test load was skipped. */
async function checkPart(
  file: string,
  { group, bytes }: SavedPart,
  onProgress: OnProgress,
  signal: AbortSignal,
): Promise<SkipReason | undefined> {
  if (group === filesGroup) {
    // The file store is restored one file at a time, so there is no large state to test-load in a child process.
    let done = 0;
    await checkStoreBackup(file, (count) => {
      done += count;
      onProgress(done);
    });
    return undefined;
  }
  await checkBackup(file, onProgress);
  return loadState(file, { bytes, signal });
}

/**
 * Writes the Raft groups of a backup into a data directory, as new groups whose only server is `node`. Either all
 * groups are restored, or none.
 * @throws GrpError RESTORE_DIRECTORY_TAKEN if the directory already has a group, and the errors of `restoreGroup`
 */
export async function restoreCluster(grp: GrpCommand, { path, parts }: Backup, node: FirstNode): Promise<void> {
  const { dataDir } = node;
  const found = await listGroups(dataDir);
  if (found.length > 0) throw cliError('RESTORE_DIRECTORY_TAKEN', { context: { dataDir, groups: found.join(', ') } });

  const groups = parts.filter(({ group }) => group !== filesGroup);
  // The "restoring" mark prevents a later `grp backup` from deleting this backup. If the backup includes the file
  // store, the mark must outlast this command, until `grp dfs restore` has read the files.
  const isLastStep = groups.length === parts.length;
  if (!isLastStep) await markRestoring(path);
  if (groups.length > 0) await whileRestoring(path, () => writeGroups(grp, path, groups, node), { isLastStep });
}

/** Restores the groups, with a single progress bar for all of them. */
async function writeGroups(grp: GrpCommand, path: string, groups: readonly SavedPart[], node: FirstNode) {
  const bytesOf = (parts: readonly SavedPart[]): number => parts.reduce((sum, { bytes }) => sum + bytes, 0);
  const all = { group: groups.map(({ group }) => group).join(', '), bytes: bytesOf(groups) };
  const roles = roleDefinitions.map((definition) => ({ definition }));

  await withProgress(grp, all, (onProgress) => {
    const backups = groups.map(({ file }, at) => ({
      file: join(path, file),
      onProgress: (done: number) => onProgress(bytesOf(groups.slice(0, at)) + done),
    }));
    return restoreGroups(node, backups, roles);
  });
}
