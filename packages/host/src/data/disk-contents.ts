// What a data directory has beside the groups that run. A verdict on its disk must account for it.
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { unlessMissing } from '@grp/core';
import { listGroups, listVolumes } from './layout.ts';

/** A directory below `set-aside`. */
interface SetAsideFolder {
  readonly folder: string;
  /** It has only earlier states of these groups, to which the node still belongs. Empty: it has other data. */
  readonly copyOf: readonly string[];
}

/** The data in the directory of a node. */
export interface DiskContents {
  /** Also those of roles that do not run. */
  readonly groups: readonly string[];
  readonly setAside: readonly SetAsideFolder[];
}

/** More directories below `set-aside` are not looked into, and count as one with other data. */
export const setAsideFoldersMax = 16;

/** Reads what a data directory has. Data that cannot be read does not count as a replica. */
export async function diskContents(dataDir: string | undefined): Promise<DiskContents> {
  if (dataDir === undefined) return { groups: [], setAside: [] };
  const { groupFolder } = await import('../raft/identity.ts');
  const readHistory = async (folder: string, group: string): Promise<string | undefined> => {
    const files = await groupFolder(folder, group);
    const [{ groupId }, identity] = await Promise.all([files.readMemory(), files.readIdentity()]);
    return groupId && `${groupId.value} ${identity?.lineage ?? ''}`;
  };
  const scanFolder = async (folder: string): Promise<readonly SetAsideFolder[]> => {
    const [entries, groups] = await Promise.all([readdir(folder), listGroups(folder)]);
    const others = entries.filter((name) => name !== 'raft');
    if (groups.length + others.length === 0) return [];
    // Stored files lie beside the log, and nothing here says whether they have other replicas.
    let isCopy = others.length === 0;
    for (const group of groups) {
      const [old, own] = await Promise.all([readHistory(folder, group), readHistory(dataDir, group)]);
      isCopy &&= old !== undefined && old === own;
    }
    return [{ folder, copyOf: isCopy ? groups : [] }];
  };
  const root = join(dataDir, 'set-aside');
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

/** Data that is set aside on a volume stays there when somebody moves or deletes the links to it. */
async function leftOnVolumes(dataDir: string, linked: readonly string[]): Promise<readonly string[]> {
  const { dataNames, keptName } = await import('@grp/storage/internal');
  const tops = (await dataNames(dataDir)).map((name) => join(dataDir, name));
  const left: string[] = [];
  for (const folder of new Set([dataDir, ...tops, ...(await listVolumes(dataDir, []))])) {
    const names = await dataNames(join(folder, keptName)).catch(() => []); // a file, or a directory of somebody else
    if (names.some((name) => !linked.includes(name))) left.push(join(folder, keptName));
  }
  return left;
}
