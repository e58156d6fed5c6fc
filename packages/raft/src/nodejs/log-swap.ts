// Replaces the log and the identity of a stopped server together.
//
// Invariant: a server starts with the old log and the old identity, or with both new ones. One rename decides: that of the
// old log into the finished draft. Before it, only the draft is written. After it, `finishSwap` can repeat each step. In
// between, the directory has no log, so an older release refuses it.
//
// Example: the process is killed after the first identity file. The next start finds the old log in the draft, writes both
// files, and moves the new log into place.
//
// A log that is a link or a mount cannot be renamed. Its files move one by one, and the journal of `decideMoves` decides.
import { dirname, join, relative } from 'node:path';
import { causeText, defineErrors, systemErrorCode, unlessMissing } from '@grp/core';
import { decideMoves, movesOf, volumeDraftName } from '@grp/storage/internal';
import { groupFiles, identityFiles, type Identity, type ServerFolder } from './server-folder.ts';

/** The new log and identity of a server. */
interface Swap {
  readonly identity: Identity;
  /** Writes the new log into the draft. */
  readonly write: (draft: ServerFolder) => Promise<void>;
  /** This new directory gets the old log with its small files; undefined: the log is deleted. */
  readonly keepIn: string | undefined;
}

function pathsOf({ path }: ServerFolder) {
  const draft = join(path, 'log.recovering');
  const old = join(draft, 'old');
  const logs = { log: join(path, 'log'), newLog: join(draft, 'log'), oldLog: join(old, 'log') };
  return { ...logs, draft, old, volumeDraft: join(logs.log, volumeDraftName), keepInFile: join(draft, 'keep-in') };
}

/** @throws GrpError RAFT_RECOVERY_UNFINISHED. After any other error, the server has its old log and identity */
export async function swapLog(folder: ServerFolder, swap: Swap): Promise<void> {
  const { makeFolder, isVolume } = folder.system;
  const { log, old } = pathsOf(folder);
  await finishSwap(folder);

  try {
    await makeFolder(old);
    await ((await isVolume(log)) ? decideByJournal : decideByRename)(folder, swap);
  } catch (cause) {
    await finishSwap(folder).catch(() => {}); // frees the space of the draft, or the next start does
    throw cause;
  }

  await finishSwap(folder);
}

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
    throw unfinished(folder, cause); // a disk that has failed may have kept the journal
  });
}

/** What a server needs to run on its old log. The directory of a program may have other files, such as its database. */
const keptFiles = new Set([...identityFiles, 'group.json', 'first-limits.json']);

/**
 * Completes a swap that is decided, and deletes the draft of one that is not. Call it before the directory is read.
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

async function installDraft(folder: ServerFolder): Promise<void> {
  const { syncFolder, renameFile } = folder.system;
  const { log, newLog, draft, old } = pathsOf(folder);
  for (const path of [old, folder.path]) await syncFolder(path);

  await folder.forgetGroup();
  // A rename needs no free space, which the new log may have used up.
  for (const name of identityFiles) await renameFile(join(draft, name), join(folder.path, name)).catch(unlessMissing);
  await syncFolder(folder.path);

  await renameFile(newLog, log);
}

async function keepOld(folder: ServerFolder): Promise<void> {
  const { readText, keptPlace, renameFile, copyFiles, syncFolder } = folder.system;
  const { old, oldLog, keepInFile } = pathsOf(folder);
  const path = await readText(keepInFile);
  if (path === undefined) return;

  const keepIn = await keptPlace(folder.path, join(folder.path, path));
  await renameFile(old, keepIn).catch(async (cause: unknown) => {
    if (systemErrorCode(cause) !== 'EXDEV') throw cause; // otherwise, the disks are joined, as by mergerfs
    await copyFiles(old, keepIn);
    await copyFiles(oldLog, join(keepIn, 'log'));
  });
  await syncFolder(dirname(keepIn));
}

function unfinished({ path }: ServerFolder, cause: unknown): Error {
  return swapError('RAFT_RECOVERY_UNFINISHED', { context: { folder: path, problem: causeText(cause) }, cause });
}

/** The error of a recovery whose last steps are still to do. */
const swapError = defineErrors({
  RAFT_RECOVERY_UNFINISHED: {
    kind: 'failure',
    message: 'The recovery in $folder is not finished: $problem.',
    hint: 'No data is lost. Keep all files. Check the disk for errors and free space, and run the recovery again.',
  },
});
