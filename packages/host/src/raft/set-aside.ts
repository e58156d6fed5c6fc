// Implements `grp node set-aside`, which moves Raft groups out of the way in a stopped node's data directory, without
// deleting anything. The node can then join as a new server, or have a backup restored.
//
// A group's "content" moves with it. That is the data that its role stores outside the log, such as the files of dfs.
// Everything is moved by renames, which are first recorded in a journal (`decideMoves`). If the process crashes, the
// next process that opens the data directory completes them.
//
// Much of this file deals with "volumes", which are directories that are mount points or symbolic links. A volume stays
// where it is, and its entries are moved instead, to a place on the same disk. A volume may also hold files of other
// programs, which should not move.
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
  makeFolder,
} from '@grp/storage/internal/node';
import { groupsIn, openDataDirAsOwner, type DataDir } from '../data/data-dir.ts';
import { keepContent, renewStoreRecord } from '../data/keep-content.ts';
import { contentFoldersOf, listContent, listGroups, setAsideFolder } from '../data/layout.ts';
import { recoveryError } from './backup.ts';
import { logFolder } from './identity.ts';
import { noServer, refuseFolderOfProgram, replicatedFacts, type RecoveredRoles } from './recovery.ts';

/**
 * Moves Raft groups of a stopped node into a new directory under `set-aside`, and returns the groups and that
 * directory. The new directory is itself a data directory, so a node that is started on it has the old data. Either all
 * the data moves, or none.
 * @param options.group the group to move (default: all groups)
 * @throws GrpError RECOVERY_NO_SERVER, RECOVERY_UNMOVABLE, RECOVERY_NO_SPACE, and the errors of `openDataDir`
 */
export async function setAside(
  options: {
    readonly dataDir: string;
    readonly group?: string | undefined;
    /**
     * Keeps the stored files in place as well, for joining a recovered group that still refers to them (default false).
     */
    readonly keepFiles?: boolean | undefined;
  },
  roles: RecoveredRoles,
): Promise<{ readonly groups: readonly string[]; readonly folder: string }> {
  refuseFolderOfProgram(options.dataDir);
  // Check before opening the data directory, because opening a mistyped path would create it.
  await findGroups(options.dataDir, options.group, roles);

  const dataDir = await openDataDirAsOwner(options.dataDir, contentFoldersOf(roles));
  try {
    // Look again, because opening the directory may have completed the moves of an interrupted run.
    const groups = await findGroups(options.dataDir, options.group, roles);
    const contents = groups.flatMap((group) => {
      const { contentFolder: name, contentNames: own } = replicatedFacts(roles, group) ?? {};
      return name === undefined ? [] : [{ name, own }];
    });
    const [kept, moved] = options.keepFiles === true ? [contents, []] : [[], contents];
    // Move the content before the logs, so that it is never left behind without its log. A new group would delete it as
    // garbage.
    const parts: Part[] = [];
    for (const { name, own } of moved) parts.push(...(await partsOf(dataDir.file(name), own)));
    for (const group of groups) parts.push(...(await partsOfGroup(logFolder(dataDir.folder, group))));
    await refuseUnmovable(dataDir, parts);

    const folder = setAsideFolder(dataDir.folder);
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

/**
 * Returns the groups to move: `wanted`, or by default all groups. If `raft` is a volume, it may also hold directories
 * of other programs. The default then includes only those that belong to a known role or contain a server's files.
 */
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
  /** True if `names` lists all entries of the directory, no matter who wrote them. */
  readonly takesAll?: boolean;
}

/** Returns what to move for one directory. In a volume, `own` selects the entries that belong to the role. */
async function partsOf(from: string, own?: RegExp): Promise<readonly Part[]> {
  if (await isVolume(from)) return [{ from, names: await listContent(from, own), takesAll: own === undefined }];
  return (await isFolder(from)) ? [{ from }] : [];
}

/** Like `partsOf`, for a group's directory, whose subdirectory `log` may be a volume of its own. */
async function partsOfGroup(from: string): Promise<readonly Part[]> {
  const log = join(from, 'log');
  if (!(await isVolume(log))) return partsOf(from);

  await finishMoves(from); // Completes the moves of an interrupted recovery.
  const names = (await dataNames(from)).filter((name) => name !== 'log');
  return [
    { from, names, takesAll: true },
    { from: log, names: await logFiles(log) },
  ];
}

/**
 * Throws if the moves would take along a volume or a directory that the node uses for something else. For example, if
 * `dfs` is a link to /disk and `raft` is a link to /disk/raft, moving the entries of `dfs` would also move all groups.
 * @throws GrpError RECOVERY_UNMOVABLE
 */
async function refuseUnmovable({ folder, volumes = [] }: DataDir, parts: readonly Part[]): Promise<void> {
  const groups = (await listGroups(folder)).map((group) => logFolder(folder, group));
  const used = await Promise.all([...new Set([folder, ...volumes, ...groups])].map((path) => realpath(path)));

  // A directory that is emptied completely must not also be in use under a second name.
  for (const { from } of parts.filter(({ takesAll }) => takesAll === true)) {
    const real = await realpath(from);
    if (used.filter((other) => other === real).length > 1) {
      throw recoveryError('RECOVERY_UNMOVABLE', { context: { path: from } });
    }
  }

  // An entry that moves must not be a volume, nor contain a directory that is in use.
  for (const path of parts.flatMap(({ from, names = [] }) => names.map((name) => join(from, name)))) {
    if (!(await lstat(path)).isDirectory()) continue;
    const real = await realpath(path);
    if ((await isVolume(path)) || used.some((other) => isWithin(other, real))) {
      throw recoveryError('RECOVERY_UNMOVABLE', { context: { path } });
    }
  }
}
