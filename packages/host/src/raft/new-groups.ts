// Writes new Raft groups into the data directory of a stopped node: all of them, or none. Each is first a draft on the disk
// on which it will lie.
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
} from '@grp/storage/internal';
import { makeFolder } from '@grp/storage/node';
import { openDataDirAsOwner } from '../data/data-dir.ts';
import { listGroups, staysInPlace } from '../data/layout.ts';
import { recoveryError } from './backup.ts';
import { groupFolder, logFolder } from './identity.ts';

/** The first state of a new group. */
export interface NewGroup {
  readonly group: string;
  readonly position: { readonly index: number; readonly term: number };
  readonly content: SnapshotPieces;
}

/** Returns the lineages of the groups. @throws GrpError RESTORE_FOLDER_TAKEN, and as `openDataDir` */
export async function writeNewGroups(
  node: { readonly dataDir: string; readonly name: string },
  groups: readonly NewGroup[],
  contentFolders: readonly string[] = [],
): Promise<readonly string[]> {
  const { restoreInto } = await import('@grp/raft/internal');
  const dataDir = await openDataDirAsOwner(node.dataDir, contentFolders);
  const [lineages, moves]: [string[], Move[]] = [[], []];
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
      if (!hadRaft) await rmdir(dataDir.file('raft')).catch(() => {}); // it may not have been created
      throw cause;
    }

    await finishMoves(dataDir.folder);
    await removeDrafts();
    return lineages;
  } finally {
    await dataDir.release();
  }
}

/** Where an interrupted restore of a group may have left its drafts. The first one is that of earlier releases. */
export function restoreDrafts(dataDir: string, group: string): readonly string[] {
  const folder = logFolder(dataDir, group);
  const onVolumes = [folder, join(folder, 'log')].map((path) => join(path, volumeDraftName));
  return [join(dataDir, 'restoring'), `${folder}.restoring`, ...onVolumes];
}

async function makeDraft(folder: string): Promise<string> {
  const draft = (await staysInPlace(folder)) ? join(folder, volumeDraftName) : `${folder}.restoring`;
  await makeFolder(draft);
  if (!(await isVolume(join(folder, 'log')))) return draft;

  const logDraft = join(folder, 'log', volumeDraftName);
  await makeFolder(logDraft);
  await symlink(await realpath(logDraft), join(draft, 'log'), 'junction');
  return draft;
}

async function movesOfDraft(draft: string, folder: string): Promise<readonly Move[]> {
  if (!(await staysInPlace(folder))) return [[draft, folder]];

  const log = join(folder, 'log');
  const logDraft = (await isVolume(log)) ? join(log, volumeDraftName) : join(draft, 'log');
  const smallFiles = (await dataNames(draft)).filter((name) => name !== 'log');
  await makeFolder(log);
  return [...movesOf(await dataNames(logDraft), logDraft, log), ...movesOf(smallFiles, draft, folder)];
}
