// Atomically replaces both the log and the identity files of a stopped server. Recoveries use this, and so do some
// forks and restores (see new-group.ts). Wherever the process crashes, the server later starts either with its old log
// and old identity, or with the new log and new identity.
//
// The swap has three steps:
// 1. Write the new log and identity into a "draft", the subdirectory `log.recovering`. Nothing in use changes yet.
// 2. "Decide" the swap with a single rename, which moves the old log into the draft. This is the point of no return.
// 3. `finishSwap` moves the new identity files and the new log into place, and removes the draft. Each of its steps can
//    be repeated, and every start calls it.
//
// For example, if the process is killed after it has moved the first identity file, the next start finds the old log in
// the draft. It therefore moves the second file and the new log. While the directory has no log, between steps 2 and 3,
// an older release that doesn't know about drafts refuses to start on it.
//
// If the log's directory is a "volume", meaning a link or a mount point, it cannot be renamed. Its files then move one
// by one. In that case, step 2 writes a journal of these moves (`decideMoves`), and step 3 carries them out.
import { dirname, join, relative } from 'node:path';
import { defineErrors } from '@grp/core';
import { causeText, systemErrorCode, unlessMissing } from '@grp/core/internal';
import { decideMoves, movesOf, volumeDraftName } from '@grp/storage/internal/node';
import { groupFiles, identityFiles, type Identity, type ServerFolder } from './server-folder.ts';

/** The new log and identity of a server. */
interface Swap {
  readonly identity: Identity;
  /** Writes the new log into the directory `draft`. */
  readonly write: (draft: ServerFolder) => Promise<void>;
  /** A new directory in which to keep the old log and its `keptFiles`. If undefined, the old log is deleted. */
  readonly keepIn: string | undefined;
}

/**
 * Returns the paths that a swap uses. `volumeDraft` takes the new log if `log` is a volume, so that its files stay on
 * the same disk. `keepInFile` records `Swap.keepIn`, so that `finishSwap` knows it after a crash.
 */
function pathsOf({ path }: ServerFolder) {
  const draft = join(path, 'log.recovering');
  const old = join(draft, 'old');
  const logs = { log: join(path, 'log'), newLog: join(draft, 'log'), oldLog: join(old, 'log') };
  return { ...logs, draft, old, volumeDraft: join(logs.log, volumeDraftName), keepInFile: join(draft, 'keep-in') };
}

/**
 * Replaces the log and the identity in `folder`, after cleaning up any earlier swap that was interrupted.
 * @throws GrpError RAFT_RECOVERY_UNFINISHED if the swap may be incomplete. After any other error, the server still has
 * its old log and identity
 */
export async function swapLog(folder: ServerFolder, swap: Swap): Promise<void> {
  const { makeFolder, isVolume } = folder.system;
  const { log, old } = pathsOf(folder);
  await finishSwap(folder);

  try {
    await makeFolder(old);
    await ((await isVolume(log)) ? decideByJournal : decideByRename)(folder, swap);
  } catch (cause) {
    // Free the disk space of the draft. If that fails too, the next start tries again.
    await finishSwap(folder).catch(() => {});
    throw cause;
  }

  await finishSwap(folder);
}

/** Steps 1 and 2 for a log in an ordinary directory. */
async function decideByRename(folder: ServerFolder, { identity, write, keepIn }: Swap): Promise<void> {
  const { makeFolder, copyFiles, replaceFile, renameFile } = folder.system;
  const { log, oldLog, draft, old, keepInFile } = pathsOf(folder);
  await write(folder.at(draft));
  await folder.at(draft).writeIdentity(identity);
  if (keepIn !== undefined) {
    await makeFolder(dirname(keepIn));
    await copyFiles(folder.path, old, (name) => keptFiles.has(name));
    await replaceFile(keepInFile, relative(folder.path, keepIn));
  }
  await renameFile(log, oldLog);
}

/** Steps 1 and 2 for a log on a volume. */
async function decideByJournal(folder: ServerFolder, { identity, write, keepIn }: Swap): Promise<void> {
  const { removeFolder, makeFolder, copyFiles, keptPlace, logFiles } = folder.system;
  const { log, draft, old, volumeDraft } = pathsOf(folder);
  await removeFolder(volumeDraft); // an interrupted restore may have left it
  await write(folder.at(volumeDraft));
  await folder.at(draft).writeIdentity(identity);

  if (keepIn !== undefined) await copyFiles(folder.path, keepIn, (name) => keptFiles.has(name));
  const oldLog = keepIn === undefined ? join(volumeDraft, 'old') : await keptPlace(log, join(keepIn, 'log'));
  const newLog = join(volumeDraft, 'log');
  await makeFolder(oldLog);

  await decideMoves(folder.path, [
    ...movesOf(await logFiles(log), log, oldLog),
    ...movesOf([...identityFiles, ...groupFiles], folder.path, old),
    ...movesOf(identityFiles, draft, folder.path),
    ...movesOf(await logFiles(newLog), newLog, log),
  ]).catch((cause: unknown) => {
    // A failing disk may have stored the journal despite the error, in which case the swap is decided.
    throw unfinished(folder, cause);
  });
}

/**
 * The files besides the log that a server needs in order to run on its old log again. They are listed by name, because
 * the directory may also contain a program's own files, such as its database.
 */
const keptFiles = new Set([...identityFiles, 'group.json', 'first-limits.json']);

/**
 * Completes a swap that was decided, or deletes the draft of a swap that was not. Does nothing if there is no draft.
 * Call this before reading anything else in the directory.
 * @throws GrpError RAFT_RECOVERY_UNFINISHED
 */
export async function finishSwap(folder: ServerFolder): Promise<void> {
  const { exists, finishMoves, syncFolder, removeFolder } = folder.system;
  const { newLog, oldLog, draft, volumeDraft } = pathsOf(folder);
  try {
    if (!(await exists(draft))) return;
    await finishMoves(folder.path);
    if (await exists(oldLog)) {
      if (await exists(newLog)) await installDraft(folder);
      await syncFolder(folder.path);
      await keepOld(folder);
    }
    for (const path of [volumeDraft, draft]) await removeFolder(path);
  } catch (cause) {
    throw unfinished(folder, cause);
  }
}

/**
 * Moves the new identity files and the new log into place. The log moves last, because `finishSwap` calls this again
 * for as long as the new log is still in the draft.
 */
async function installDraft(folder: ServerFolder): Promise<void> {
  const { syncFolder, renameFile } = folder.system;
  const { log, newLog, draft, old } = pathsOf(folder);
  // Make the deciding rename durable before changing anything else.
  for (const path of [old, folder.path]) await syncFolder(path);

  await folder.forgetGroup();
  // Rename the files instead of writing them, because the new log may have filled the disk. A file is missing from the
  // draft if an interrupted attempt has already moved it.
  for (const name of identityFiles) await renameFile(join(draft, name), join(folder.path, name)).catch(unlessMissing);
  await syncFolder(folder.path);

  await renameFile(newLog, log);
}

/** Moves the old log from the draft to `Swap.keepIn`, if the swap has asked for that. */
async function keepOld(folder: ServerFolder): Promise<void> {
  const { readText, keptPlace, renameFile, copyFiles, syncFolder } = folder.system;
  const { old, oldLog, keepInFile } = pathsOf(folder);
  const path = await readText(keepInFile);
  if (path === undefined) return;

  const keepIn = await keptPlace(folder.path, join(folder.path, path));
  await renameFile(old, keepIn).catch(async (cause: unknown) => {
    if (systemErrorCode(cause) !== 'EXDEV') throw cause;
    // A file system that joins several disks, such as mergerfs, can refuse a rename within one mount. Copy instead.
    await copyFiles(old, keepIn);
    await copyFiles(oldLog, join(keepIn, 'log'));
  });
  await syncFolder(dirname(keepIn));
}

function unfinished({ path }: ServerFolder, cause: unknown): Error {
  return swapError('RAFT_RECOVERY_UNFINISHED', { context: { folder: path, problem: causeText(cause) }, cause });
}

const swapError = defineErrors({
  RAFT_RECOVERY_UNFINISHED: {
    kind: 'failure',
    message: 'The recovery in $folder is not finished: $problem.',
    hint: 'No data is lost. Keep all files. Check the disk for errors and free space, and run the recovery again.',
  },
});
