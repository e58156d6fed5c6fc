// Finds the "drafts" of a restore: the temporary directories that it fills before it moves the data into place (see
// raft/new-groups.ts). A draft that is left over shows that a restore was killed. The node must not start then, because
// it would serve empty stores in place of the backup.
import { join } from 'node:path';
import { dataNames, exists, isFolder, volumeDraftName } from '@grp/storage/internal/node';
import { nodeError } from '../errors.ts';
import { listGroups } from './layout.ts';

/** The draft of all groups, which occurs only in older directories. */
const commonDraft = 'restoring';
const suffix = '.restoring';

/** The paths at which an interrupted restore may have left drafts of a group. */
export function draftsOfGroup(dataDir: string, group: string): readonly string[] {
  const folder = join(dataDir, 'raft', group);
  const onVolumes = [folder, join(folder, 'log')].map((path) => join(path, volumeDraftName));
  return [join(dataDir, commonDraft), `${folder}${suffix}`, ...onVolumes];
}

/** The draft for a role's content directory. It is inside that directory, which may be on a disk of its own. */
export function draftOfContent(dataDir: string, contentFolder: string): string {
  return join(dataDir, contentFolder, volumeDraftName);
}

/**
 * Returns the drafts of the groups that the directory lacks. A draft beside its group is harmless: the restore was
 * killed only after the group was in place. The caller must hold the directory's lock.
 */
export async function unfinishedDrafts(dataDir: string): Promise<readonly string[]> {
  const raft = join(dataDir, 'raft');
  const groups = await listGroups(dataDir);
  const names = (await isFolder(raft)) ? await dataNames(raft) : [];
  const lacked = names
    .map((name) => (name.endsWith(suffix) ? name.slice(0, -suffix.length) : name))
    .filter((group) => !groups.includes(group));

  const common = join(dataDir, commonDraft);
  const drafts = new Set(lacked.flatMap((group) => draftsOfGroup(dataDir, group)));
  if (groups.length === 0) drafts.add(common);
  else drafts.delete(common);
  return existing([...drafts]);
}

/** @throws GrpError NODE_RESTORE_INTERRUPTED */
export async function refuseInterruptedRestore(dataDir: string, contentFolders: readonly string[]): Promise<void> {
  const ofGroups = await unfinishedDrafts(dataDir);
  if (ofGroups.length === 0) return;
  const ofContent = await existing(contentFolders.map((name) => draftOfContent(dataDir, name)));
  const drafts = [...ofGroups, ...ofContent].join(', ');
  throw nodeError('NODE_RESTORE_INTERRUPTED', { context: { folder: dataDir, drafts } });
}

/** Ignores a path that cannot be examined. If `raft` is a volume, it may hold files of other programs. */
async function existing(paths: readonly string[]): Promise<readonly string[]> {
  const found = await Promise.all(paths.map((path) => exists(path).catch(() => false)));
  return paths.filter((_, at) => found[at]);
}
