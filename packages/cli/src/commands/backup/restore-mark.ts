// Keeps `grp backup` from deleting a backup while it is being restored. The restore puts a marker file into the
// backup's subdirectory (a "run", see directory.ts), and `prune` skips marked runs.
//
// A lock would not do, because it ends with its process. The mark has to last from an interrupted command until the
// user repeats it, and from a `grp restore` that had no room for the files' content until `grp dfs restore` has it.
import { existsSync } from 'node:fs';
import { readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

export const manifestFile = 'backup.json';
const markFile = 'restoring';
/** A mark expires after a week. Otherwise, rehearsals that are never completed would fill the disk with runs. */
const markMs = 7 * 86_400_000;
const expiringText = '"grp backup" keeps this backup until its restore has finished.\n';
/** A mark with this text does not expire, because a store depends on the content that only this run may have. */
const lastingText =
  '"grp backup" keeps this backup until "grp dfs restore" has brought back the content of its files.\n';

/** Whether a restored store still lacks content from this run, or an unfinished restore began within the last week. */
export async function isBeingRestored(run: string): Promise<boolean> {
  const mark = await stat(join(run, markFile)).catch(() => undefined);
  return mark !== undefined && (Date.now() - mark.mtimeMs < markMs || (await hasLastingMark(run)));
}

async function hasLastingMark(run: string): Promise<boolean> {
  return (await readFile(join(run, markFile), 'utf8').catch(() => undefined)) === lastingText;
}

/** Marks the directory if it is a run. Errors are ignored, because a backup on read-only storage must be restorable. */
export async function markRestoring(run: string, text = expiringText): Promise<void> {
  if (!existsSync(join(run, manifestFile)) || (await hasLastingMark(run))) return;
  await writeFile(join(run, markFile), text).catch(() => {});
}

/**
 * What a successful command leaves to do:
 * - `done`: everything is back, so the mark is removed.
 * - `lacks-content`: the restored store still needs content from this run, so the mark stays and no longer expires.
 * - `unfinished`: another host may restore its part next, so the mark stays.
 * - `unrelated`: the command has restored only some files. The mark stays only if it was there before.
 */
export type RestoreState = 'done' | 'lacks-content' | 'unfinished' | 'unrelated';

/** Marks a run and calls `restore`. If that fails, the mark stays. Otherwise, `stateAfter` decides. */
export async function whileRestoring<Result>(
  run: string,
  restore: () => Promise<Result>,
  stateAfter: (result: Result) => RestoreState,
): Promise<Result> {
  if (!existsSync(join(run, manifestFile))) return restore();
  const wasMarked = await isBeingRestored(run);
  await markRestoring(run);

  const result = await restore();
  const state = stateAfter(result);
  if (state === 'lacks-content') await markRestoring(run, lastingText);
  if (state === 'done' || (state === 'unrelated' && !wasMarked)) {
    await rm(join(run, markFile), { force: true }).catch(() => {});
  }
  return result;
}
