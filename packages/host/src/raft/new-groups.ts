// Writes new Raft groups into the data directory of a stopped node, for example to restore backups. Either all of the
// groups appear, or none.
//
// Each group is first written to a temporary "draft" directory, and so are the files that its role keeps outside the
// log. When all drafts are complete, `decideMoves` records in a journal the renames that put them in place, and
// `finishMoves` performs them. After a crash, the next process that opens the data directory completes the renames in
// the journal. If there is no journal yet, the drafts keep a node from starting (see data/restore-drafts.ts).
//
// A rename cannot cross file systems. So if a group's directory or its `log` is a "volume" (a mount point or a symbolic
// link), the draft for that part is created inside the volume, and its files are moved one by one.
import { readdir, realpath, rm, rmdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { unlessMissing } from '@grp/core/internal';
import type { SnapshotPieces } from '@grp/raft';
import {
  dataNames,
  decideMoves,
  exists,
  finishMoves,
  isVolume,
  keptPlace,
  movesOf,
  volumeDraftName,
  type Move,
  makeFolder,
} from '@grp/storage/internal/node';
import { openDataDirAsOwner } from '../data/data-dir.ts';
import { releaseContent } from '../data/keep-content.ts';
import { contentFoldersOf, listContent, listGroups, setAsideFolder, staysInPlace } from '../data/layout.ts';
import { draftOfContent, draftsOfGroup, unfinishedDrafts } from '../data/restore-drafts.ts';
import type { ReplicatedFacts, Role } from '../roles/role.ts';
import { recoveryError } from './backup.ts';
import { groupFolder, logFolder } from './identity.ts';

/** The snapshot that a new group starts from, and its position in the log. */
export interface NewGroup {
  readonly group: string;
  readonly position: { readonly index: number; readonly term: number };
  readonly content: SnapshotPieces;
  /** The groups that the backup names as its origin. */
  readonly ancestry?: readonly string[] | undefined;
  /** Returns the format level of `content`, once that has been read. */
  readonly level?: (() => number) | undefined;
  /** Writes the files for the content directory of the group's role into `draft`. It runs before `content` is read. */
  readonly writeFiles?: (draft: string) => Promise<void>;
}

/** The result of `writeNewGroups`. */
interface WrittenGroups {
  /** In the order of the groups. */
  readonly lineages: readonly string[];
  /** Where the old entries of a content directory are now. Undefined if there were none. */
  readonly setAside: string | undefined;
}

/**
 * Creates the groups, each with this node as its only server.
 * @throws GrpError RESTORE_FOLDER_TAKEN if one of the groups already exists, and the errors of `openDataDir`
 */
export async function writeNewGroups(
  node: { readonly dataDir: string; readonly name: string },
  groups: readonly NewGroup[],
  roles: readonly Pick<Role, 'definition'>[] = [],
): Promise<WrittenGroups> {
  const { restoreInto } = await import('@grp/raft/internal/node');
  const dataDir = await openDataDirAsOwner(node.dataDir, contentFoldersOf(roles));
  const root = dataDir.folder;
  const owners = roles.flatMap(({ definition: { replicated } }) => ownerOfContent(replicated) ?? []);
  const contents = owners.flatMap((owner) => {
    const write = groups.find(({ group }) => group === owner.group)?.writeFiles;
    return write === undefined ? [] : { ...owner, write, draft: draftOfContent(root, owner.contentFolder) };
  });
  const drafts = [...contents.map(({ draft }) => draft), ...groups.flatMap(({ group }) => draftsOfGroup(root, group))];

  try {
    const present = await listGroups(root);
    const taken = groups.find(({ group }) => present.includes(group))?.group;
    if (taken !== undefined) {
      throw recoveryError('RESTORE_FOLDER_TAKEN', { context: { folder: logFolder(root, taken), group: taken } });
    }

    const wasInterrupted = (await unfinishedDrafts(root)).length > 0;
    const created: string[] = [];
    for (const name of ['raft', ...contents.map(({ contentFolder }) => contentFolder)]) {
      if (!(await exists(dataDir.file(name)))) created.push(dataDir.file(name));
    }
    const lineages: string[] = [];
    const moves: Move[] = [];
    let setAside: string | undefined;
    try {
      // Earlier drafts are emptied rather than deleted, so that there is no moment at which a node could start.
      await emptyAll(drafts);
      const drafted = [];
      for (const group of groups) drafted.push({ ...group, draft: await makeDraft(logFolder(root, group.group)) });

      for (const { group, draft, position, content, ancestry, level } of drafted) {
        const files = contents.find((one) => one.group === group);
        await files?.write(files.draft);
        const folder = await groupFolder(root, group, draft);
        lineages.push(await restoreInto(folder, { id: node.name, position, content }, ancestry));
        if (level !== undefined) folder.system.levelMark(folder.path).write(level());
        moves.push(...(await movesOfDraft(draft, logFolder(root, group))));
      }

      for (const { contentFolder, contentNames, draft } of contents) {
        const folder = dataDir.file(contentFolder);
        // Old content may be newer than the backup, so it must not be deleted.
        const old = await listContent(folder, contentNames);
        if (old.length > 0) {
          setAside ??= setAsideFolder(root);
          const place = await keptPlace(folder, join(setAside, contentFolder));
          await makeFolder(place);
          moves.push(...movesOf(old, folder, place));
        }
        moves.push(...movesOf(await dataNames(draft), draft, folder));
      }
      await decideMoves(root, moves);
    } catch (cause) {
      await (wasInterrupted ? emptyAll : removeAll)(drafts);
      for (const folder of created) await rmdir(folder).catch(() => {}); // It may not have been created yet.
      throw cause;
    }

    await finishMoves(root);
    await removeAll(drafts);
    // The operator is rebuilding this directory, so a group that is still missing may begin anew beside its content.
    const complete = await listGroups(root);
    for (const { group, contentFolder } of owners) {
      if (!complete.includes(group)) await releaseContent(dataDir.file(contentFolder));
    }
    return { lineages, setAside };
  } finally {
    await dataDir.release();
  }
}

/** Returns the facts of a role if it has a content directory. */
function ownerOfContent(replicated: boolean | ReplicatedFacts | undefined) {
  if (typeof replicated !== 'object' || replicated.contentFolder === undefined) return undefined;
  return { group: replicated.group, contentFolder: replicated.contentFolder, contentNames: replicated.contentNames };
}

async function removeAll(paths: readonly string[]): Promise<void> {
  for (const path of paths) await rm(path, { recursive: true, force: true });
}

async function emptyAll(folders: readonly string[]): Promise<void> {
  for (const folder of folders) {
    await removeAll(((await readdir(folder).catch(unlessMissing)) ?? []).map((name) => join(folder, name)));
  }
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
