import { existsSync } from 'node:fs';
import { lstat, realpath } from 'node:fs/promises';
import { join, relative } from 'node:path';
import {
  dataNames,
  decideMoves,
  finishMoves,
  isFolder,
  isVolume,
  isWithin,
  keptPlace,
  logFiles,
  movesOf,
  type Move,
} from '@grp/storage/internal';
import { makeFolder } from '@grp/storage/node';
import { groupsIn, openDataDirAsOwner, type DataDir } from '../data/data-dir.ts';
import { keepContent, renewStoreRecord } from '../data/keep-content.ts';
import { contentFoldersOf, listContent, listGroups } from '../data/layout.ts';
import { recoveryError } from './backup.ts';
import { logFolder } from './identity.ts';
import { noServer, refuseFolderOfProgram, replicatedFacts, type RecoveredRoles } from './recovery.ts';

/**
 * Moves raft groups of a stopped node into a new directory below `set-aside`, so that the node joins as a new server. The
 * new directory is a data directory itself: a node that is started on it has the old data. All data moves, or none.
 * @param options.group default: all groups
 * @throws GrpError RECOVERY_NO_SERVER, RECOVERY_UNMOVABLE, RECOVERY_NO_SPACE, and as `openDataDir`
 */
export async function setAside(
  options: {
    readonly dataDir: string;
    readonly group?: string | undefined;
    /** The stored files also stay in place, for a recovered group that still has their names (default false). */
    readonly keepFiles?: boolean | undefined;
  },
  roles: RecoveredRoles,
): Promise<{ readonly groups: readonly string[]; readonly folder: string }> {
  refuseFolderOfProgram(options.dataDir);
  await findGroups(options.dataDir, options.group, roles); // a wrong path must create no directory

  const dataDir = await openDataDirAsOwner(options.dataDir, contentFoldersOf(roles));
  try {
    const groups = await findGroups(options.dataDir, options.group, roles); // the opening may have completed an earlier run
    const contents = groups.flatMap((group) => {
      const { contentFolder: name, contentNames: own } = replicatedFacts(roles, group) ?? {};
      return name === undefined ? [] : [{ name, own }];
    });
    const [kept, moved] = options.keepFiles === true ? [contents, []] : [[], contents];
    // The content goes first. The next group deletes as garbage all content for which it has no name.
    const parts: Part[] = [];
    for (const { name, own } of moved) parts.push(...(await partsOf(dataDir.file(name), own)));
    for (const group of groups) parts.push(...(await partsOfGroup(logFolder(dataDir.folder, group))));
    await refuseUnmovable(dataDir, parts);

    const folder = join(dataDir.folder, 'set-aside', new Date().toISOString().replaceAll(':', '-'));
    for (const { name, own } of kept) await keepContent(dataDir.file(name), join(folder, name), own);
    for (const { name } of kept) await renewStoreRecord(dataDir.file(name));
    const moves: (readonly Move[])[] = [];
    for (const { from, names } of parts) {
      const to = await keptPlace(from, join(folder, relative(dataDir.folder, from)));
      if (names !== undefined) await makeFolder(to);
      moves.push(names === undefined ? [[from, to]] : movesOf(names, from, to));
    }

    await decideMoves(dataDir.folder, moves.flat());
    await finishMoves(dataDir.folder);
    return { groups, folder };
  } finally {
    await dataDir.release();
  }
}

/** If `raft` is a volume, it may have directories of other programs. They stay. */
async function findGroups(
  folder: string,
  wanted: string | undefined,
  roles: RecoveredRoles,
): Promise<readonly string[]> {
  const all = await groupsIn(folder);
  const isShared = await isVolume(join(folder, 'raft'));
  const isOwn = (group: string): boolean =>
    !isShared ||
    replicatedFacts(roles, group) !== undefined ||
    ['server.json', 'log/state'].some((file) => existsSync(join(logFolder(folder, group), file)));

  const groups = all.filter((name) => (wanted === undefined ? isOwn(name) : name === wanted));
  if (groups.length === 0) throw noServer(folder, wanted, all);
  return groups;
}

/** A directory to move. With `names`, it stays in place, and only these entries move. */
interface Part {
  readonly from: string;
  readonly names?: readonly string[];
  /** The names are all its entries, whoever has written them. */
  readonly takesAll?: boolean;
}

async function partsOf(from: string, own?: RegExp): Promise<readonly Part[]> {
  if (await isVolume(from)) return [{ from, names: await listContent(from, own), takesAll: own === undefined }];
  return (await isFolder(from)) ? [{ from }] : [];
}

async function partsOfGroup(from: string): Promise<readonly Part[]> {
  const log = join(from, 'log');
  if (!(await isVolume(log))) return partsOf(from);

  await finishMoves(from); // of an interrupted recovery
  const names = (await dataNames(from)).filter((name) => name !== 'log');
  return [
    { from, names, takesAll: true },
    { from: log, names: await logFiles(log) },
  ];
}

/** Example: `dfs` is a link to /disk, and `raft` one to /disk/raft. All groups would move with the files. */
async function refuseUnmovable({ folder, volumes = [] }: DataDir, parts: readonly Part[]): Promise<void> {
  const groups = (await listGroups(folder)).map((group) => logFolder(folder, group));
  const used = await Promise.all([...new Set([folder, ...volumes, ...groups])].map((path) => realpath(path)));

  for (const { from } of parts.filter(({ takesAll }) => takesAll === true)) {
    const real = await realpath(from);
    if (used.filter((other) => other === real).length > 1) {
      throw recoveryError('RECOVERY_UNMOVABLE', { context: { path: from } });
    }
  }

  for (const path of parts.flatMap(({ from, names = [] }) => names.map((name) => join(from, name)))) {
    if (!(await lstat(path)).isDirectory()) continue;
    const real = await realpath(path);
    if ((await isVolume(path)) || used.some((other) => isWithin(other, real))) {
      throw recoveryError('RECOVERY_UNMOVABLE', { context: { path } });
    }
  }
}
