// Writes new Raft groups into the data directory of a stopped node, for example to restore backups. Either all of the
// groups appear, or none.
//
// Each group is first written to a temporary "draft" directory. When all drafts are complete, `decideMoves` records in
// a journal the renames that put them in place, and `finishMoves` performs them. After a crash, the next process that
// opens the data directory completes the renames in the journal.
//
// A rename cannot cross file systems. So if a group's directory or its `log` is a "volume" (a mount point or a symbolic
// link), the draft for that part is created inside the volume, and its files are moved one by one.
import { realpath, rm, rmdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { SnapshotPieces } from '@grp/raft';
import {
  dataNames,
  decideMoves,
  exists,
  finishMoves,
  isVolume,
  movesOf,
  volumeDraftName,
  type Move,
  makeFolder,
} from '@grp/storage/internal/node';
import { openDataDirAsOwner } from '../data/data-dir.ts';
import { listGroups, staysInPlace } from '../data/layout.ts';
import { recoveryError } from './backup.ts';
import { groupFolder, logFolder } from './identity.ts';

/** The snapshot that a new group starts from, and its position in the log. */
export interface NewGroup {
  readonly group: string;
  readonly position: { readonly index: number; readonly term: number };
  readonly content: SnapshotPieces;
}

/**
 * Creates the groups, each with this node as its only server, and returns their lineages in the same order.
 * @throws GrpError RESTORE_FOLDER_TAKEN if one of the groups already exists, and the errors of `openDataDir`
 */
export async function writeNewGroups(
  node: { readonly dataDir: string; readonly name: string },
  groups: readonly NewGroup[],
  contentFolders: readonly string[] = [],
): Promise<readonly string[]> {
  const { restoreInto } = await import('@grp/raft/internal/node');
  const dataDir = await openDataDirAsOwner(node.dataDir, contentFolders);
  const lineages: string[] = [];
  const moves: Move[] = [];
  const removeDrafts = async (): Promise<void> => {
    for (const { group } of groups) {
      for (const draft of restoreDrafts(dataDir.folder, group)) await rm(draft, { recursive: true, force: true });
    }
  };

  try {
    const taken = (await listGroups(dataDir.folder)).find((name) => groups.some(({ group }) => group === name));
    if (taken !== undefined) {
      throw recoveryError('RESTORE_FOLDER_TAKEN', {
        context: { folder: logFolder(dataDir.folder, taken), group: taken },
      });
    }

    const hadRaft = await exists(dataDir.file('raft'));
    try {
      await removeDrafts();
      for (const { group, ...state } of groups) {
        const folder = logFolder(dataDir.folder, group);
        const draft = await makeDraft(folder);
        lineages.push(await restoreInto(await groupFolder(dataDir.folder, group, draft), { id: node.name, ...state }));
        moves.push(...(await movesOfDraft(draft, folder)));
      }
      await decideMoves(dataDir.folder, moves);
    } catch (cause) {
      await removeDrafts();
      if (!hadRaft) await rmdir(dataDir.file('raft')).catch(() => {}); // It may not have been created yet.
      throw cause;
    }

    await finishMoves(dataDir.folder);
    await removeDrafts();
    return lineages;
  } finally {
    await dataDir.release();
  }
}

/**
 * The paths at which an interrupted restore may have left drafts of a group. The first occurs only in older directories.
 */
export function restoreDrafts(dataDir: string, group: string): readonly string[] {
  const folder = logFolder(dataDir, group);
  const onVolumes = [folder, join(folder, 'log')].map((path) => join(path, volumeDraftName));
  return [join(dataDir, 'restoring'), `${folder}.restoring`, ...onVolumes];
}

/**
 * Creates an empty draft for the group in `folder`, and returns its path. If the group's `log` is a volume, the draft's
 * `log` is a link into that volume.
 */
async function makeDraft(folder: string): Promise<string> {
  const draft = (await staysInPlace(folder)) ? join(folder, volumeDraftName) : `${folder}.restoring`;
  await makeFolder(draft);
  if (!(await isVolume(join(folder, 'log')))) return draft;

  const logDraft = join(folder, 'log', volumeDraftName);
  await makeFolder(logDraft);
  await symlink(await realpath(logDraft), join(draft, 'log'), 'junction');
  return draft;
}

/** Returns the renames that turn a complete draft into the group's directory. */
async function movesOfDraft(draft: string, folder: string): Promise<readonly Move[]> {
  if (!(await staysInPlace(folder))) return [[draft, folder]];

  const log = join(folder, 'log');
  const logDraft = (await isVolume(log)) ? join(log, volumeDraftName) : join(draft, 'log');
  const smallFiles = (await dataNames(draft)).filter((name) => name !== 'log');
  await makeFolder(log);
  return [...movesOf(await dataNames(logDraft), logDraft, log), ...movesOf(smallFiles, draft, folder)];
}
