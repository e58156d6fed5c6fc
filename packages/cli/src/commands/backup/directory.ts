// Manages the directory that `grp backup` writes to and `grp restore` reads from.
//
// Each execution of `grp backup` is a "run". It writes one subdirectory, which holds a file for each saved group and a
// manifest (backup.json). The name of the subdirectory shows the state of the run:
//
//   NAME.partial    is being written, or was left behind by a killed run
//   NAME            is finished, and all its files are on disk
//   NAME.deleting   is being deleted
//
// A run changes state by an atomic rename, so a crash never leaves half a backup under a final name. Several runs may
// use the directory concurrently. Each holds its own lock, NAME.lock, while it writes, which lets the others tell a
// live run from the remains of a killed one.
//
// The manifest has these fields, among others:
// - `parts` lists the saved files. A part holds one Raft group or the file store, and its `origin` is the group's id,
//   which differs between clusters.
// - `missing` lists what the run should have saved but could not. A backup is "complete" if this list is empty.
// - `follows` names the runs that were in the directory when this run started, at the time `at`.
//
// save.ts calls `beginRun`, `Draft.finish` and then `prune`. The rules for which runs to keep are in runs.ts.
import { readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { GrpError } from '@grp/core';
import { isRecord, parseRecord, problemOf, systemErrorCode, unlessMissing, filesGroup } from '@grp/core/internal';
import { lockFolder, makeFolder, renameFile, syncFolder } from '@grp/storage/internal/node';
import { cliError } from '../../frame/errors.ts';
import { jsonText } from '../../frame/output.ts';
import { openBackupTarget } from '../../frame/transfer.ts';
import { isBeingRestored, manifestFile } from './restore-mark.ts';
import {
  differenceOf,
  newestOf,
  reasonToKeep,
  type KeepReason,
  type Manifest,
  type Run,
  type SavedNode,
  type SavedPart,
} from './runs.ts';

const schema = 'grp.backup.manifest/1';
const partial = '.partial';
const deleting = '.deleting';
/** Matches the directory entries of a run. A run's name is its start time in UTC, such as `2026-12-20T180405.123Z`. */
const entryName = /^(\d{4}-\d\d-\d\dT\d{6}\.\d{3}Z)(?:\.partial|\.deleting|\.lock(?:\..+)?)?$/;
/** An unfinished run that has written nothing for a day is treated as killed, even if its lock is still held. */
const idleMsMax = 86_400_000;

/** A finished run whose manifest is readable. */
export interface Backup extends Manifest {
  readonly path: string;
}

/** Another run in the directory. `reason` says why `prune` kept it, or why the user may want to restore it instead. */
export interface OtherRun {
  readonly path: string;
  readonly reason: KeepReason;
}

/** A run that is being written. */
export interface Draft {
  readonly path: string;
  /** Writes the manifest, and gives the subdirectory its final name. */
  finish(content: Omit<Manifest, 'at' | 'follows'>): Promise<Backup>;
  /** Deletes the subdirectory unless it is finished, and releases the lock. */
  close(): Promise<void>;
}

type OnDeleted = (path: string) => void;

/** Returns the file name of a group's part. `filesGroup`, the file store's Raft group, stands for the whole store. */
export function fileOfGroup(group: string): string {
  return group === filesGroup ? 'files.backup' : `raft-${encodeURIComponent(group)}.backup`;
}

/**
 * Returns the name of the run to which a directory entry belongs, or undefined if the entry is not from grp. The result
 * equals `entry` only for a finished run, because all other entries have a suffix.
 */
function runNameOf(entry: string): string | undefined {
  return entryName.exec(entry)?.[1];
}

/** Returns the finished runs in a directory, sorted by name, including those whose manifest is unreadable. */
export async function readRuns(dir: string): Promise<readonly Run[]> {
  const runs: Run[] = [];
  for (const name of (await readdir(dir)).filter((entry) => runNameOf(entry) === entry).toSorted()) {
    const path = join(dir, name);
    runs.push({ name, path, manifest: await readManifest(path).catch(() => undefined) });
  }
  return runs;
}

/**
 * Creates and locks the subdirectory for a new run. First deletes the remains of killed runs, to free their space.
 * @throws GrpError DFS_TARGET_UNWRITABLE
 */
export async function beginRun(dir: string, nowMs: number, onDeleted: OnDeleted): Promise<Draft> {
  try {
    await makeFolder(dir);
    await clearRemains(dir, onDeleted);

    // `follows` orders the runs even if the clock jumps. The new run must not reuse a name from any run's `follows`, or
    // it would seem older than the run that lists it.
    const follows = [...new Set((await readdir(dir)).flatMap((entry) => runNameOf(entry) ?? []))].toSorted();
    const used = new Set([...follows, ...(await readRuns(dir)).flatMap(({ manifest }) => manifest?.follows ?? [])]);

    // If the name is taken, try that of the next millisecond.
    for (let ms = nowMs; ; ms++) {
      const at = new Date(ms).toISOString();
      const name = at.replaceAll(':', '');
      const lock = used.has(name) ? undefined : await lockRun(dir, name);
      if (lock === undefined || lock.state === 'busy') continue;
      await makeFolder(join(dir, `${name}${partial}`));
      return createDraft(dir, name, { at, follows }, lock.release);
    }
  } catch (cause) {
    throw cliError('DFS_TARGET_UNWRITABLE', { context: { file: dir, problem: problemOf(cause) }, cause });
  }
}

function createDraft(
  dir: string,
  name: string,
  start: Pick<Manifest, 'at' | 'follows'>,
  release: () => Promise<void>,
): Draft {
  const path = join(dir, name);
  const draft = `${path}${partial}`;
  return {
    path: draft,
    async finish(content) {
      const manifest = { ...start, ...content };
      const target = await openBackupTarget(join(draft, manifestFile));
      await target.write(Buffer.from(`${jsonText({ schema, ...manifest })}\n`));
      await target.finish();
      await syncFolder(draft);

      await renameFile(draft, path);
      await syncFolder(dir);
      return { ...manifest, path };
    },
    close: () => rm(draft, { recursive: true, force: true }).finally(release),
  };
}

/**
 * Tries to lock a run. The resulting `state` is one of:
 * - `free`: the lock was acquired, or the disk is full (see below).
 * - `busy`: another run holds the lock.
 * - `unknown`: locking failed, for example because the file system has no locks. A backup goes ahead anyway.
 *
 * `release` unlocks the run and deletes its lock files.
 */
async function lockRun(dir: string, name: string) {
  const file = `${name}.lock`;
  let state: 'free' | 'busy' | 'unknown' = 'free';
  let unlock = async (): Promise<void> => {};
  try {
    unlock = await lockFolder(dir, file);
  } catch (cause) {
    if (cause instanceof GrpError && cause.code === 'DISK_LOCKED') state = 'busy';
    // On a full disk, the lock file cannot be written. Treat the lock as free, so that the remains that fill the disk
    // can be deleted. A run that still held the lock would have no space to finish anyway.
    else if (!['ENOSPC', 'EDQUOT'].includes(systemErrorCode(cause) ?? '')) state = 'unknown';
  }

  const release = async (): Promise<void> => {
    await unlock();
    for (const entry of await readdir(dir)) if (entry.startsWith(file)) await rm(join(dir, entry), { force: true });
  };
  return { state, release };
}

/** Deletes what killed runs have left behind: unfinished and half-deleted subdirectories, and lock files. */
async function clearRemains(dir: string, onDeleted: OnDeleted): Promise<void> {
  const clear = async (name: string): Promise<void> => {
    const draft = join(dir, `${name}${partial}`);
    await rm(join(dir, `${name}${deleting}`), { recursive: true, force: true });
    const { state, release } = await lockRun(dir, name);
    if (state === 'free' || (await isIdle(draft))) await deleteRun(draft, join(dir, name), onDeleted).finally(release);
  };

  // The runs that have an entry with a suffix.
  const names = (await readdir(dir)).flatMap((entry) => (runNameOf(entry) === entry ? [] : (runNameOf(entry) ?? [])));
  // Ignore failures, such as remains that belong to another user. `prune` reports the subdirectories that are left.
  for (const name of new Set(names)) await clear(name).catch(() => {});
}

/** Whether neither an unfinished subdirectory nor any file in it has changed for `idleMsMax`. */
async function isIdle(draft: string): Promise<boolean> {
  const files = await Promise.all(['.', ...(await readdir(draft))].map((file) => stat(join(draft, file))));
  return files.every(({ mtimeMs }) => Date.now() - mtimeMs > idleMsMax);
}

/**
 * Deletes the subdirectory at `path`, unless a concurrent run has already done so. Renames it first, so that a
 * half-deleted backup neither keeps its final name nor gets one from a run that is still writing it.
 */
async function deleteRun(path: string, finalPath: string, onDeleted: OnDeleted): Promise<void> {
  const isRenamed = await renameFile(path, `${finalPath}${deleting}`).then(() => true, unlessMissing);
  if (isRenamed !== true) return;
  onDeleted(path);
  await rm(`${finalPath}${deleting}`, { recursive: true, force: true });
}

/**
 * Deletes the earlier runs that `latest` makes unnecessary (see `reasonToKeep`), except those that are being restored.
 * Returns all other runs that remain in the directory, including unfinished ones.
 * @param keep a run is deleted only if at least this many later runs, including `latest`, can replace it
 */
export async function prune(
  dir: string,
  latest: Backup,
  keep: number,
  onDeleted: OnDeleted,
): Promise<readonly OtherRun[]> {
  const runs = await readRuns(dir);
  const kept: OtherRun[] = [];
  for (const run of runs.filter(({ path }) => path !== latest.path)) {
    const { path } = run;
    const reason = reasonToKeep(run, latest, runs, keep) ?? ((await isBeingRestored(path)) ? 'restoring' : undefined);
    if (reason === undefined) await deleteRun(path, path, onDeleted);
    else kept.push({ path, reason });
  }

  const drafts = (await readdir(dir)).filter((entry) =>
    [partial, deleting].some((end) => entry === `${runNameOf(entry)}${end}`),
  );
  return [...kept, ...drafts.map((entry) => ({ path: join(dir, entry), reason: 'unfinished' as const }))];
}

/**
 * Returns the backup to restore: the newest finished run in `dir`, or `dir` itself if it is a run's subdirectory.
 * Checks that all its files exist and have the right size, but does not read them.
 *
 * `others` lists the runs that the user may want instead: those that this backup cannot replace, or all other runs if
 * this backup is incomplete.
 * @throws GrpError BACKUP_NONE, BACKUP_INVALID
 */
export async function findBackup(dir: string): Promise<Backup & { readonly others: readonly OtherRun[] }> {
  const names = await readdir(dir).catch((cause: unknown) => {
    throw cliError('BACKUP_NONE', { context: { dir, problem: problemOf(cause) }, cause });
  });
  const runs = await readRuns(dir);
  const newest = newestOf(runs);
  if (newest === undefined && !names.includes(manifestFile)) {
    const problem = names.some((name) => name.endsWith(partial)) ? 'no run has finished' : `it has no ${manifestFile}`;
    throw cliError('BACKUP_NONE', { context: { dir, problem } });
  }

  const path = newest?.path ?? dir;
  const manifest = await readManifest(path);
  for (const { file, bytes } of manifest.parts) {
    const size = (await stat(join(path, file)).catch(unlessMissing))?.size;
    const problem = size === undefined ? `${file} is missing` : `${file} has ${size} bytes instead of ${bytes}`;
    if (size !== bytes) throw cliError('BACKUP_INVALID', { context: { path, problem } });
  }

  // `differenceOf` says why this backup cannot replace a run, for example because that run is from another cluster.
  // `more-data` means that the run may have data that this backup lacks.
  const others = runs.flatMap((run) => {
    const reason = differenceOf(manifest, run.manifest) ?? (manifest.missing.length > 0 ? 'more-data' : undefined);
    return run === newest || reason === undefined ? [] : { path: run.path, reason };
  });
  return { ...manifest, path, others };
}

/**
 * Reads and validates the manifest in a run's subdirectory. The fields with defaults are absent in older backups.
 * @throws GrpError BACKUP_INVALID
 */
async function readManifest(path: string): Promise<Manifest> {
  const invalid = (problem: string): Error => cliError('BACKUP_INVALID', { context: { path, problem } });
  const text = await readFile(join(path, manifestFile), 'utf8').catch((cause: unknown) => {
    throw invalid(`${manifestFile} cannot be read: ${problemOf(cause)}`);
  });
  const { schema: format, at, roles, parts, missing, notes = [], nodes = [], follows = [] } = parseRecord(text) ?? {};
  if (typeof format === 'string' && format !== schema) throw invalid('a newer release of grp has written it');

  const hasStrings =
    typeof at === 'string' &&
    isStringList(roles) &&
    isStringList(missing) &&
    isStringList(notes) &&
    isStringList(follows);
  if (!hasStrings || !isListOf(parts, isPart) || !isListOf(nodes, isNode)) throw invalid(`${manifestFile} is corrupt`);
  return { at, roles, parts, missing, notes, nodes, follows };
}

function isListOf<Item>(value: unknown, isItem: (item: unknown) => item is Item): value is readonly Item[] {
  return Array.isArray(value) && value.every(isItem);
}

function isStringList(value: unknown): value is readonly string[] {
  return isListOf(value, (one) => typeof one === 'string');
}

function isPart(value: unknown): value is SavedPart {
  const { group, file, bytes, origin = '' } = isRecord(value) ? value : {};
  return (
    typeof group === 'string' &&
    file === fileOfGroup(group) &&
    Number.isSafeInteger(bytes) &&
    typeof origin === 'string'
  );
}

function isNode(value: unknown): value is SavedNode {
  const { name, url = '', groups } = isRecord(value) ? value : {};
  return isStringList([name, url]) && isStringList(groups);
}
