// Lists the data in a node's data directory, so that raft/stop-check.ts can tell an operator whether the disk is safe
// to discard. Looking at the running Raft groups is not enough for that. The disk may also hold groups whose role no
// longer runs, and data that was "set aside": moved to a subdirectory of `set-aside` instead of being deleted. Either
// may be the only copy.
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { unlessMissing } from '@grp/core/internal';
import { listGroups, listVolumes } from './layout.ts';

/** A directory below `set-aside`. */
interface SetAsideFolder {
  readonly folder: string;
  /**
   * If this directory holds nothing but older copies of groups that the node still belongs to, these are their names.
   * The list is empty if the directory holds anything else, or could not be inspected.
   */
  readonly copyOf: readonly string[];
}

/** The data in the directory of a node. */
export interface DiskContents {
  /** The Raft groups on the disk, including those whose role is not running. */
  readonly groups: readonly string[];
  readonly setAside: readonly SetAsideFolder[];
}

/**
 * If `set-aside` has more entries than this, none is inspected, and it is reported as a whole with an empty `copyOf`.
 */
export const setAsideFoldersMax = 16;

/** Lists the contents of a data directory. Set-aside data that cannot be read is assumed to be the only copy. */
export async function diskContents(dataDir: string | undefined): Promise<DiskContents> {
  if (dataDir === undefined) return { groups: [], setAside: [] };
  const { groupFolder } = await import('../raft/identity.ts');
  // Two groups of the same name share their history only if they have the same id and the same lineage. The lineage
  // changes when a group is restored, recovered or forked.
  const readGroupIdentity = async (folder: string, group: string): Promise<string | undefined> => {
    const files = await groupFolder(folder, group);
    const [{ groupId }, identity] = await Promise.all([files.readMemory(), files.readIdentity()]);
    return groupId && `${groupId.value} ${identity?.lineage ?? ''}`;
  };
  const scanFolder = async (folder: string): Promise<readonly SetAsideFolder[]> => {
    const [entries, groups] = await Promise.all([readdir(folder), listGroups(folder)]);
    const others = entries.filter((name) => name !== 'raft');
    if (groups.length + others.length === 0) return [];
    // Anything outside `raft`, such as the files of dfs, is not treated as a copy, because we cannot tell here whether
    // it has other replicas.
    let isCopy = others.length === 0;
    for (const group of groups) {
      const [old, own] = await Promise.all([readGroupIdentity(folder, group), readGroupIdentity(dataDir, group)]);
      isCopy &&= old !== undefined && old === own;
    }
    return [{ folder, copyOf: isCopy ? groups : [] }];
  };
  const root = join(dataDir, 'set-aside');
  // `names` is empty if the directory does not exist, and undefined if it cannot be read.
  const names = await readdir(root)
    .catch(unlessMissing)
    .then(
      (found) => found ?? [],
      () => undefined,
    );
  const groups = await listGroups(dataDir).catch(() => []);
  if (names === undefined || names.length > setAsideFoldersMax) {
    return { groups, setAside: [{ folder: root, copyOf: [] }] };
  }
  const folders = names.toSorted().map((name) => join(root, name));
  const found = await Promise.all(folders.map((folder) => scanFolder(folder).catch(() => [{ folder, copyOf: [] }])));
  const left = await leftOnVolumes(dataDir, names).catch(() => [root]);
  return { groups, setAside: [...found.flat(), ...left.map((folder) => ({ folder, copyOf: [] }))] };
}

/**
 * Finds set-aside data that `set-aside` no longer links to. Data that is set aside on a volume (see layout.ts) stays on
 * that volume, and `set-aside` only gets a link to it. Moving or deleting the link leaves the data behind.
 * @param linked the names of the entries in `set-aside`
 */
async function leftOnVolumes(dataDir: string, linked: readonly string[]): Promise<readonly string[]> {
  const { dataNames, keptName } = await import('@grp/storage/internal/node');
  const tops = (await dataNames(dataDir)).map((name) => join(dataDir, name));
  const left: string[] = [];
  for (const folder of new Set([dataDir, ...tops, ...(await listVolumes(dataDir, []))])) {
    // Ignore errors, because `folder` may be a plain file or another user's directory.
    const names = await dataNames(join(folder, keptName)).catch(() => []);
    if (names.some((name) => !linked.includes(name))) left.push(join(folder, keptName));
  }
  return left;
}
