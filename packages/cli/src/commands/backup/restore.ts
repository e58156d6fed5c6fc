// Checks a backup of a cluster, and restores it into the data directory of a new cluster's first node.
//
// A backup has one file, called a "part", for each Raft group, and one for the file store (`filesGroup`). `grp restore`
// calls `checkCluster` or `restoreCluster`, and `grp backup` calls `checkCluster` on every backup that it writes.
import { join } from 'node:path';
import { GrpError } from '@grp/core';
import { filesGroup } from '@grp/core/internal';
import { loadOfflineRestore, type RestoredFiles } from '@grp/dfs-server/internal';
import { listGroups } from '@grp/host/internal/raft';
import { restoreGroups } from '@grp/host/internal/recovery';
import { checkBackup, roleDefinitions } from '@grp/node/internal';
import { checkStoreBackup } from '../dfs/read-backup.ts';
import type { GrpCommand } from '../../frame/base.ts';
import { cliError } from '../../frame/errors.ts';
import { transfer } from '../../frame/transfer.ts';
import type { Backup } from './directory.ts';
import { loadState, type SkipReason } from './load.ts';
import { whileRestoring, type RestoreState } from './restore-mark.ts';
import { isSplit, type SavedPart } from './runs.ts';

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
async function withProgress<Result>(
  grp: GrpCommand,
  { group, bytes }: Pick<SavedPart, 'group' | 'bytes'>,
  read: (onProgress: OnProgress, signal: AbortSignal) => Promise<Result>,
  afterInterruption: string,
): Promise<Result> {
  const leftover = () => [afterInterruption, 'Run the command again.'] as const;
  const label = group === filesGroup ? 'files' : group;
  const { result } = await transfer(grp, { label, total: bytes, leftover }, ({ signal, progress }) => {
    let seen = 0;
    const onProgress: OnProgress = (done) => {
      signal.throwIfAborted();
      progress.add(done - seen);
      seen = done;
    };
    return read(onProgress, signal);
  });
  return result;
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
    const check = (onProgress: OnProgress, signal: AbortSignal) =>
      checkPart(join(path, part.file), part, onProgress, signal);
    const reason = await withProgress(grp, part, check, 'nothing was changed');
    if (reason !== undefined) notLoaded.push({ group: part.group, reason });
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

/** The result of `restoreCluster`. */
export interface Restored {
  /** Undefined if the files were not among the restored parts. */
  readonly files: RestoredFiles | undefined;
  /** The directory to which content that was already in the data directory has moved, if there was any. */
  readonly setAside: string | undefined;
}

/**
 * Writes parts of a backup into a data directory, as new groups whose only server is `node`. Either all of these groups
 * are restored, or none. Damage to the files does not fail the restore, but is part of the result.
 * @throws GrpError RESTORE_DIRECTORY_TAKEN if the directory already has a group, and the errors of `restoreGroup`
 */
export async function restoreCluster(
  grp: GrpCommand,
  backup: Backup,
  parts: readonly SavedPart[],
  node: FirstNode,
): Promise<Restored> {
  const { dataDir } = node;
  const found = await listGroups(dataDir);
  if (found.length > 0) throw cliError('RESTORE_DIRECTORY_TAKEN', { context: { dataDir, groups: found.join(', ') } });

  const stateAfter = ({ files }: Restored): RestoreState => {
    if (files === undefined) return backup.parts.some(isFiles) ? 'unfinished' : 'done';
    if (!files.hasContent || files.skippedBuckets.length > 0) return 'lacks-content';
    // If the files had hosts of their own, they may be restored there next.
    return isSplit(backup) && parts.length === backup.parts.length ? 'unfinished' : 'done';
  };
  return whileRestoring(backup.path, () => writeParts(grp, backup.path, parts, node), stateAfter);
}

function isFiles({ group }: SavedPart): boolean {
  return group === filesGroup;
}

/** Restores the parts, with a single progress bar for all of them. */
async function writeParts(grp: GrpCommand, path: string, parts: readonly SavedPart[], node: FirstNode) {
  const groups = parts.filter((part) => !isFiles(part));
  const filesPart = parts.find(isFiles);
  const bytesOf = (some: readonly SavedPart[]): number => some.reduce((sum, { bytes }) => sum + bytes, 0);
  const label = parts.map((part) => (isFiles(part) ? 'files' : part.group)).join(', ');
  const roles = roleDefinitions.map((definition) => ({ definition }));

  // The start of every part is read before the rest of any, so each part has its own count.
  const doneBytes = new Map<SavedPart, number>();
  const write = async (onProgress: OnProgress): Promise<Restored> => {
    const progressOf = (part: SavedPart): OnProgress => {
      return (done) => onProgress([...doneBytes.set(part, done).values()].reduce((sum, bytes) => sum + bytes));
    };
    const backups = groups.map((part) => ({ file: join(path, part.file), onProgress: progressOf(part) }));
    const files = filesPart && (await openFiles(path, filesPart, progressOf(filesPart)));
    const { setAside } = await restoreGroups(node, backups, roles, files && [files.group]);
    return { files: files?.report, setAside };
  };
  return withProgress(grp, { group: label, bytes: bytesOf(parts) }, write, 'the backup is not restored');
}

async function openFiles(path: string, { file, bytes }: SavedPart, onProgress: OnProgress) {
  const { openOfflineRestore } = await loadOfflineRestore();
  return openOfflineRestore(join(path, file), bytes, onProgress).catch((cause: unknown) => {
    if (!(cause instanceof GrpError) || !cause.code.includes('BACKUP')) throw cause;
    const hint = `${cause.hint} To restore this backup without its files, name the other roles in --role.`;
    throw cliError('BACKUP_INVALID', {
      context: { path, problem: `the start of ${file} cannot be read` },
      hint,
      cause,
    });
  });
}
