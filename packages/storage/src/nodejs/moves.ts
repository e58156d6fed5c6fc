// Several renames that happen all or not at all, also on several file systems.
//
// Invariant: the journal decides. Before it exists, nothing has moved. While it exists, the next process that locks the
// directory does the remaining renames before it reads anything. A rename is done if its target exists, so no target may
// exist before its turn, and none may move again. If the system refuses a rename, the earlier ones are undone.
import { access, constants, lstat, readdir, readFile, rm } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { systemErrorCode, unlessMissing } from '@grp/core';
import { renameFile } from './file-names.ts';
import { syncFolder } from './open-files.ts';
import { replaceFile } from './replace-file.ts';

/** A rename within one file system. If `from` does not exist, it is left out. */
export type Move = readonly [from: string, to: string];

const journalName = 'grp.moves';
/** No repetition helps after these, so the journal would keep the directory from ever opening. */
const refusals: readonly string[] = ['EACCES', 'EPERM', 'EXDEV', 'EBUSY'];

/** The moves of these entries from one directory to another one. */
export function movesOf(names: readonly string[], from: string, to: string): readonly Move[] {
  return names.map((name) => [join(from, name), join(to, name)]);
}

/** Writes the journal into `folder`. Call `finishMoves` next. After an error, nothing moves. */
export async function decideMoves(folder: string, moves: readonly Move[]): Promise<void> {
  for (const parent of new Set(moves.flat().map((path) => dirname(path)))) await access(parent, constants.W_OK);

  // A later move may create a missing source, which a repetition would then take away.
  const needed: string[][] = [];
  for (const move of moves) if (await exists(move[0])) needed.push(move.map((path) => relative(folder, path)));

  const journal = join(folder, journalName);
  try {
    await replaceFile(journal, JSON.stringify(needed));
  } catch (cause) {
    await rm(journal, { force: true });
    throw cause;
  }
}

/** Does the remaining renames of the journal in `folder`, if there is one. */
export async function finishMoves(folder: string): Promise<void> {
  const drafts = (await readdir(folder)).filter((name) => name.startsWith(`${journalName}.`));
  for (const name of drafts) await rm(join(folder, name));

  const journal = join(folder, journalName);
  const text = await readFile(journal, 'utf8').catch(unlessMissing);
  if (text === undefined) return;

  const moves = (JSON.parse(text) as readonly Move[]).map(([from, to]): Move => [join(folder, from), join(folder, to)]);
  for (const [at, [from, to]] of moves.entries()) {
    if (!(await exists(to))) {
      await renameFile(from, to).catch(async (cause: unknown) => {
        if (refusals.includes(systemErrorCode(cause) ?? '')) await undoMoves(folder, moves.slice(0, at));
        throw cause;
      });
    }
    // Moves between the same two directories share their syncs.
    const [nextFrom = '', nextTo = ''] = moves[at + 1] ?? [];
    if (dirname(nextFrom) === dirname(from) && dirname(nextTo) === dirname(to)) continue;
    for (const path of [to, from]) await syncFolder(dirname(path));
  }

  await rm(journal);
  await syncFolder(folder);
}

/** In reverse order, so that the journal stays valid if this is interrupted. */
async function undoMoves(folder: string, done: readonly Move[]): Promise<void> {
  for (const [from, to] of done.toReversed()) {
    await renameFile(to, from);
    for (const path of [from, to]) await syncFolder(dirname(path));
  }

  await rm(join(folder, journalName));
  await syncFolder(folder);
}

/** Unlike `existsSync`, it takes no error of the disk for a missing file. */
export async function exists(path: string): Promise<boolean> {
  return (await lstat(path).catch(unlessMissing)) !== undefined;
}
