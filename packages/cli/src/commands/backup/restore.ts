// Checks a backup of a cluster, and fills a data directory from it.
import { join } from 'node:path';
import { filesGroup } from '@grp/core/judgement';
import { listGroups } from '@grp/host/raft';
import { restoreGroups } from '@grp/host/recovery';
import { checkBackup } from '@grp/node';
import { roleDefinitions } from '@grp/node/internal';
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

/** Reads files of a backup with progress. After Ctrl-C, the next progress report ends the work. */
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

/** A group of which only the checksums were compared. */
export interface NotLoaded {
  readonly group: string;
  readonly reason: SkipReason;
}

/**
 * Reads every byte, compares all checksums, and loads each state with the code that a restore uses.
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

async function checkPart(
  file: string,
  { group, bytes }: SavedPart,
  onProgress: OnProgress,
  signal: AbortSignal,
): Promise<SkipReason | undefined> {
  if (group === filesGroup) {
    // Files are restored one by one, so their reader needs little memory.
    let done = 0;
    await checkStoreBackup(file, (count) => onProgress((done += count)));
    return undefined;
  }
  await checkBackup(file, onProgress);
  return loadState(file, { bytes, signal });
}

/**
 * Makes the Raft groups of a backup new groups of one node. The directory gets all of them at once, or none.
 * @throws GrpError RESTORE_DIRECTORY_TAKEN, and as `restoreGroup`
 */
export async function restoreCluster(grp: GrpCommand, { path, parts }: Backup, node: FirstNode): Promise<void> {
  const { dataDir } = node;
  const there = await listGroups(dataDir);
  if (there.length > 0) throw cliError('RESTORE_DIRECTORY_TAKEN', { context: { dataDir, groups: there.join(', ') } });

  const groups = parts.filter(({ group }) => group !== filesGroup);
  const isLastStep = groups.length === parts.length;
  if (!isLastStep) await markRestoring(path); // until `grp dfs restore` has read the files
  if (groups.length > 0) await whileRestoring(path, () => writeGroups(grp, path, groups, node), { isLastStep });
}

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
