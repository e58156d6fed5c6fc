// A file in a run that is being restored, so that no new run deletes it. It is no lock, because a restore takes several
// commands, and an interrupted one is repeated.
import { existsSync } from 'node:fs';
import { rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

export const manifestFile = 'backup.json';
const markFile = 'restoring';
/** Otherwise, drills that leave out the last step would fill the disk. */
const markMs = 7 * 86_400_000;

/** Whether a restore of this run has begun within the last week, and has not finished. */
export async function isBeingRestored(run: string): Promise<boolean> {
  const mark = await stat(join(run, markFile)).catch(() => undefined);
  return mark !== undefined && Date.now() - mark.mtimeMs < markMs;
}

/** Marks a run, if the directory is one. A backup that is read-only can be restored, too, so errors do not count. */
export async function markRestoring(run: string): Promise<void> {
  if (!existsSync(join(run, manifestFile))) return;
  await writeFile(join(run, markFile), '"grp backup" keeps this backup until its restore has finished.\n').catch(
    () => {},
  );
}

/**
 * Marks a run until `restore` has succeeded.
 * @param options isLastStep: the mark of an earlier command ends then, too
 */
export async function whileRestoring<Result>(
  run: string,
  restore: () => Promise<Result>,
  { isLastStep }: { readonly isLastStep: boolean },
): Promise<Result> {
  if (!existsSync(join(run, manifestFile))) return restore();
  const wasMarked = await isBeingRestored(run);
  await markRestoring(run);

  const result = await restore();
  if (isLastStep || !wasMarked) await rm(join(run, markFile), { force: true }).catch(() => {});
  return result;
}
