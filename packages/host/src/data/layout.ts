// Finds the Raft groups and the volumes in a data directory. Locking, the disk check and the commands that work on a
// stopped node all rely on this file for the layout:
// - `raft/GROUP` holds the files of one Raft group, with its log in `raft/GROUP/log`.
// - A role may also have a "content" directory, such as `dfs`, for data that it keeps outside its log.
//
// Each of these directories, and `raft` itself, may be a "volume": a symbolic link or a mount point, which lets an
// operator put it on a different disk. A volume cannot be renamed like a plain directory, and it may also contain files
// of other programs.
import { mkdtemp, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { systemErrorCode } from '@grp/core/internal';

/** The part of a role that names its content directory. */
interface RoleWithContent {
  readonly definition: { readonly replicated?: boolean | { readonly contentFolder?: string | undefined } };
}

/** The file in a content directory that says which file store the content belongs to. */
export const storeRecordName = 'grp-store.json';

/** Returns the names of the content directories of these roles. */
export function contentFoldersOf(roles: readonly RoleWithContent[]): readonly string[] {
  return roles.flatMap(({ definition: { replicated } }) =>
    typeof replicated === 'object' ? (replicated.contentFolder ?? []) : [],
  );
}

/** Returns the path of a new directory for data that is set aside now. */
export function setAsideFolder(dataDir: string): string {
  return join(dataDir, 'set-aside', new Date().toISOString().replaceAll(':', '-'));
}

/** Returns the paths of the volumes in a data directory. @throws GrpError DISK_LINK_DANGLING */
export async function listVolumes(dataDir: string, contentFolders: readonly string[]): Promise<readonly string[]> {
  const { isVolume } = await import('@grp/storage/internal/node');
  const groups = (await groupFolders(dataDir)).flatMap((group) => [join('raft', group), join('raft', group, 'log')]);
  const paths = ['raft', ...groups, ...contentFolders].map((name) => join(dataDir, name));
  return filterAsync(paths, (path) => isVolume(path).catch(unlessForbidden));
}

/**
 * Returns the volumes that a node must lock and monitor. `raft` is left out if the process may not write to it, because
 * a node needs no write access there as long as the directories of its groups exist.
 */
export async function listOwnVolumes(dataDir: string, contentFolders: readonly string[]): Promise<readonly string[]> {
  const raft = join(dataDir, 'raft');
  // Probe by creating a directory. access(2) would check the real user, but `openDataDirAsOwner` changes only the
  // effective user.
  const mayWrite = (): Promise<boolean> =>
    mkdtemp(join(raft, 'grp.lock.')).then(
      (probe) => rmdir(probe).then(() => true),
      (cause: unknown) => !isForbidden(cause),
    );
  return filterAsync(await listVolumes(dataDir, contentFolders), async (path) => path !== raft || mayWrite());
}

/**
 * Lists the entries of a role's content directory. If the directory is a volume, it may also hold files of other
 * programs, so only the names that match `own` are returned, if that pattern is given.
 */
export async function listContent(folder: string, own: RegExp | undefined): Promise<readonly string[]> {
  const { dataNames, isVolume } = await import('@grp/storage/internal/node');
  const names = await dataNames(folder);
  return own !== undefined && (await isVolume(folder)) ? names.filter((name) => name.search(own) >= 0) : names;
}

function isForbidden(cause: unknown): boolean {
  return ['EACCES', 'EPERM', 'EROFS'].includes(systemErrorCode(cause) ?? '');
}

/**
 * A `catch` handler that turns a permission error into false. A directory that we cannot access may belong to another
 * program. If it does belong to one of this node's groups, that group reports the error when it opens the directory.
 */
function unlessForbidden(cause: unknown): false {
  if (isForbidden(cause)) return false;
  throw cause;
}

/** Returns the Raft groups in a data directory, in alphabetical order. @throws GrpError DISK_LINK_DANGLING */
export async function listGroups(dataDir: string): Promise<readonly string[]> {
  return filterAsync(await groupFolders(dataDir), async (group) => !(await isVacant(join(dataDir, 'raft', group))));
}

/** Whether the directory of a group cannot be renamed, because it or its log is a volume. */
export async function staysInPlace(folder: string): Promise<boolean> {
  const { isVolume } = await import('@grp/storage/internal/node');
  return (await isVolume(folder)) || isVolume(join(folder, 'log'));
}

/** Whether a group's directory has no data, and exists only because it or its log is a volume. */
async function isVacant(folder: string): Promise<boolean> {
  const { dataNames, logFiles } = await import('@grp/storage/internal/node');
  if (!(await staysInPlace(folder).catch(unlessForbidden))) return false;
  return (
    (await dataNames(folder)).every((name) => name === 'log') && (await logFiles(join(folder, 'log'))).length === 0
  );
}

/** Lists the subdirectories of `raft`, except for the `GROUP.restoring` directories of unfinished restores. */
async function groupFolders(dataDir: string): Promise<readonly string[]> {
  const { dataNames, isFolder } = await import('@grp/storage/internal/node');
  const raft = join(dataDir, 'raft');
  const names = (await isFolder(raft)) ? await dataNames(raft) : [];
  return filterAsync(names, async (name) => !name.endsWith('.restoring') && (await isFolder(join(raft, name))));
}

async function filterAsync(
  names: readonly string[],
  holds: (name: string) => Promise<boolean>,
): Promise<readonly string[]> {
  const results = await Promise.all(names.map((name) => holds(name)));
  return names.filter((_, at) => results[at]);
}
