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
import { keepContent } from '../data/keep-content.ts';
import { contentFoldersOf, listGroups } from '../data/layout.ts';
import { recoveryError } from './backup.ts';
import { logFolder } from './identity.ts';
import { refuseFolderOfProgram, replicatedFacts, type RecoveredRoles } from './recovery.ts';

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
  const all = await groupsIn(options.dataDir);
  const groups = all.filter((name) => (options.group ?? name) === name);
  if (groups.length === 0) {
    const group = options.group ?? 'of any role';
    const context = { group, folder: options.dataDir, groups: all.join(', ') || 'none' };
    throw recoveryError('RECOVERY_NO_SERVER', { context });
  }

  const dataDir = await openDataDirAsOwner(options.dataDir, contentFoldersOf(roles));
  try {
    const contents = groups.flatMap((group) => replicatedFacts(roles, group)?.contentFolder ?? []);
    const [kept, moved] = options.keepFiles === true ? [contents, []] : [[], contents];
    // The content goes first. The next group deletes as garbage all content for which it has no name.
    const parts: Part[] = [];
    for (const name of moved) parts.push(...(await partsOf(dataDir.file(name))));
    for (const group of groups) parts.push(...(await partsOfGroup(logFolder(dataDir.folder, group))));
    await refuseUnmovable(dataDir, parts);

    const folder = join(dataDir.folder, 'set-aside', new Date().toISOString().replaceAll(':', '-'));
    for (const name of kept) await keepContent(dataDir.file(name), join(folder, name));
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

/** A directory to move. With `names`, it stays in place, and only these entries move. */
interface Part {
  readonly from: string;
  readonly names?: readonly string[];
}

async function partsOf(from: string): Promise<readonly Part[]> {
  if (await isVolume(from)) return [{ from, names: await dataNames(from) }];
  return (await isFolder(from)) ? [{ from }] : [];
}

async function partsOfGroup(from: string): Promise<readonly Part[]> {
  const log = join(from, 'log');
  if (!(await isVolume(log))) return partsOf(from);

  await finishMoves(from); // of an interrupted recovery
  const names = (await dataNames(from)).filter((name) => name !== 'log');
  return [
    { from, names },
    { from: log, names: await logFiles(log) },
  ];
}

/** Example: `dfs` is a link to /disk, and `raft` one to /disk/raft. All groups would move with the files. */
async function refuseUnmovable({ folder, volumes = [] }: DataDir, parts: readonly Part[]): Promise<void> {
  const groups = (await listGroups(folder)).map((group) => logFolder(folder, group));
  const used = await Promise.all([folder, ...volumes, ...groups].map((path) => realpath(path)));

  for (const path of parts.flatMap(({ from, names = [] }) => names.map((name) => join(from, name)))) {
    if (!(await lstat(path)).isDirectory()) continue;
    const real = await realpath(path);
    if ((await isVolume(path)) || used.some((other) => isWithin(other, real)))
      throw recoveryError('RECOVERY_UNMOVABLE', { context: { path } });
  }
}
