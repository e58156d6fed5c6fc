// Resolves a data directory. `raft`, each group, its `log` and the content of a role may each be a volume: a symbolic link
// or a mount point. Listing, locking, the disk check and the offline commands all use this file.
import { mkdtemp, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { systemErrorCode } from '@grp/core';

/** As much of a role as names its directory. */
interface RoleWithContent {
  readonly definition: { readonly replicated?: boolean | { readonly contentFolder?: string | undefined } };
}

/** The file in a directory of content that says which store it has served. */
export const storeRecordName = 'grp-store.json';

/** The directories in which these roles keep content beside their logs. */
export function contentFoldersOf(roles: readonly RoleWithContent[]): readonly string[] {
  return roles.flatMap(({ definition: { replicated } }) =>
    typeof replicated === 'object' ? (replicated.contentFolder ?? []) : [],
  );
}

/** The paths of the volumes in a data directory. @throws GrpError DISK_LINK_DANGLING */
export async function listVolumes(dataDir: string, contentFolders: readonly string[]): Promise<readonly string[]> {
  const { isVolume } = await import('@grp/storage/internal');
  const groups = (await groupFolders(dataDir)).flatMap((group) => [join('raft', group), join('raft', group, 'log')]);
  const paths = ['raft', ...groups, ...contentFolders].map((name) => join(dataDir, name));
  return where(paths, (path) => isVolume(path).catch(unlessForbidden));
}

/** The volumes that a node locks and checks. It needs no right to write in `raft` itself, if its groups exist there. */
export async function listOwnVolumes(dataDir: string, contentFolders: readonly string[]): Promise<readonly string[]> {
  const raft = join(dataDir, 'raft');
  // Unlike access(2), this asks for the user as whom an offline command acts.
  const mayWrite = (): Promise<boolean> =>
    mkdtemp(join(raft, 'grp.lock.')).then(
      (probe) => rmdir(probe).then(() => true),
      (cause: unknown) => !isForbidden(cause),
    );
  return where(await listVolumes(dataDir, contentFolders), async (path) => path !== raft || mayWrite());
}

/** The entries of a role's content directory. A volume may also have files of other programs. */
export async function listContent(folder: string, own: RegExp | undefined): Promise<readonly string[]> {
  const { dataNames, isVolume } = await import('@grp/storage/internal');
  const names = await dataNames(folder);
  return own !== undefined && (await isVolume(folder)) ? names.filter((name) => name.search(own) >= 0) : names;
}

function isForbidden(cause: unknown): boolean {
  return ['EACCES', 'EPERM', 'EROFS'].includes(systemErrorCode(cause) ?? '');
}

/** For `catch`. A closed directory may belong to another program. If it is a group of this node, that group reports it. */
function unlessForbidden(cause: unknown): false {
  if (isForbidden(cause)) return false;
  throw cause;
}

/** The raft groups in a data directory, in alphabetical order. @throws GrpError DISK_LINK_DANGLING */
export async function listGroups(dataDir: string): Promise<readonly string[]> {
  return where(await groupFolders(dataDir), async (group) => !(await isVacant(join(dataDir, 'raft', group))));
}

/** Whether the directory of a group cannot be renamed, because it or its log is a volume. */
export async function staysInPlace(folder: string): Promise<boolean> {
  const { isVolume } = await import('@grp/storage/internal');
  return (await isVolume(folder)) || isVolume(join(folder, 'log'));
}

/** Whether the directory of a group exists only for its volumes, and has no data. */
async function isVacant(folder: string): Promise<boolean> {
  const { dataNames, logFiles } = await import('@grp/storage/internal');
  if (!(await staysInPlace(folder).catch(unlessForbidden))) return false;
  return (
    (await dataNames(folder)).every((name) => name === 'log') && (await logFiles(join(folder, 'log'))).length === 0
  );
}

async function groupFolders(dataDir: string): Promise<readonly string[]> {
  const { dataNames, isFolder } = await import('@grp/storage/internal');
  const raft = join(dataDir, 'raft');
  const names = (await isFolder(raft)) ? await dataNames(raft) : [];
  return where(names, async (name) => !name.endsWith('.restoring') && (await isFolder(join(raft, name))));
}

async function where(names: readonly string[], holds: (name: string) => Promise<boolean>): Promise<readonly string[]> {
  const results = await Promise.all(names.map((name) => holds(name)));
  return names.filter((_, at) => results[at]);
}
