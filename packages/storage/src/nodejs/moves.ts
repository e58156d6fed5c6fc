// Performs several renames as one all-or-nothing step, even if the process crashes. Each rename stays within one file
// system, but different renames may use different file systems. Restores and recoveries use this to swap the files of a
// data directory.
//
// 1. `decideMoves` writes the list of renames to a journal file. This is the commit point, and nothing moves before it.
// 2. `finishMoves` performs the renames and deletes the journal. After a crash, the next process that locks the
//    directory calls it again before reading any data.
//
// The journal doesn't record progress. Instead, a rename is considered done if its target exists. Callers must
// therefore ensure that a target doesn't exist when its turn comes, and that no later move takes it away again.
//
// If a rename fails permanently, for example for lack of permission, the earlier renames are rolled back.
import { access, constants, lstat, readdir, readFile, rm } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { systemErrorCode, unlessMissing } from '@grp/core/internal';
import { renameFile } from './file-names.ts';
import { syncFolder } from './open-files.ts';
import { replaceFile } from './replace-file.ts';

/** A rename within one file system. It is skipped if `from` does not exist when the journal is written. */
export type Move = readonly [from: string, to: string];

const journalName = 'grp.moves';
/** Errors that a retry won't fix. Without a rollback after these, the journal would block every later start. */
const permanentErrors: readonly string[] = ['EACCES', 'EPERM', 'EXDEV', 'EBUSY'];

/** Returns the moves that take the entries `names` from the directory `from` to the directory `to`. */
export function movesOf(names: readonly string[], from: string, to: string): readonly Move[] {
  return names.map((name) => [join(from, name), join(to, name)]);
}

/**
 * Commits to the moves by writing the journal into `folder`. Call `finishMoves` next. If the write fails, the journal
 * is removed, so that nothing moves.
 */
export async function decideMoves(folder: string, moves: readonly Move[]): Promise<void> {
  for (const parent of new Set(moves.flat().map((path) => dirname(path)))) await access(parent, constants.W_OK);

  // Leave out missing sources now, instead of skipping them later. Suppose the moves are `a` to `old/a` and `new/a` to
  // `a`, and there is no `a` yet. A replay after a crash would find the new `a` and move it to `old/a`.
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

/** Performs the remaining renames of the journal in `folder`, if there is one, and then deletes the journal. */
export async function finishMoves(folder: string): Promise<void> {
  // Remove the temporary files of a `decideMoves` that was interrupted.
  const drafts = (await readdir(folder)).filter((name) => name.startsWith(`${journalName}.`));
  for (const name of drafts) await rm(join(folder, name));

  const journal = join(folder, journalName);
  const text = await readFile(journal, 'utf8').catch(unlessMissing);
  if (text === undefined) return;

  const moves = (JSON.parse(text) as readonly Move[]).map(([from, to]): Move => [join(folder, from), join(folder, to)]);
  for (const [at, [from, to]] of moves.entries()) {
    if (!(await exists(to))) {
      await renameFile(from, to).catch(async (cause: unknown) => {
        if (permanentErrors.includes(systemErrorCode(cause) ?? '')) await undoMoves(folder, moves.slice(0, at));
        throw cause;
      });
    }
    // Sync only once for consecutive moves between the same two directories.
    const [nextFrom = '', nextTo = ''] = moves[at + 1] ?? [];
    if (dirname(nextFrom) === dirname(from) && dirname(nextTo) === dirname(to)) continue;
    for (const path of [to, from]) await syncFolder(dirname(path));
  }

  await rm(journal);
  await syncFolder(folder);
}

/** Rolls back completed moves. Goes in reverse order, so that the journal can still be replayed after a crash. */
async function undoMoves(folder: string, done: readonly Move[]): Promise<void> {
  for (const [from, to] of done.toReversed()) {
    await renameFile(to, from);
    for (const path of [from, to]) await syncFolder(dirname(path));
  }

  await rm(join(folder, journalName));
  await syncFolder(folder);
}

/** Whether a path exists. Unlike `existsSync`, it throws on a disk error instead of reporting the path as missing. */
export async function exists(path: string): Promise<boolean> {
  return (await lstat(path).catch(unlessMissing)) !== undefined;
}
