// The directory of `grp backup`. Each run writes a subdirectory, which gets its final name when everything is on disk.
// Until then, the run holds a lock of its own, by which other runs tell it from the remains of a killed one.
import { readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { GrpError, isRecord, parseRecord, problemOf, systemErrorCode, unlessMissing } from '@grp/core';
import { filesGroup } from '@grp/core/judgement';
import { lockFolder, makeFolder, renameFile, syncFolder } from '@grp/storage/node';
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
/** The name of a run is its start in UTC, such as `2026-12-20T180405.123Z`. */
const entryName = /^(\d{4}-\d\d-\d\dT\d{6}\.\d{3}Z)(?:\.partial|\.deleting|\.lock(?:\..+)?)?$/;
/** An unfinished run that has written nothing for a day counts as killed, whatever its lock says. */
const idleMsMax = 86_400_000;

/** A finished run that can be read. */
export interface Backup extends Manifest {
  readonly path: string;
}

/** Another run in the directory, and why it matters. */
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

export function fileOfGroup(group: string): string {
  return group === filesGroup ? 'files.backup' : `raft-${encodeURIComponent(group)}.backup`;
}

/** The run to which an entry of the directory belongs; undefined: grp has not written it. */
function parseRun(entry: string): string | undefined {
  return entryName.exec(entry)?.[1];
}

/** The finished runs in a directory. */
export async function readRuns(dir: string): Promise<readonly Run[]> {
  const runs: Run[] = [];
  for (const name of (await readdir(dir)).filter((entry) => parseRun(entry) === entry).toSorted()) {
    const path = join(dir, name);
    runs.push({ name, path, manifest: await readManifest(path).catch(() => undefined) });
  }
  return runs;
}

/**
 * Deletes the remains of killed runs, whose space it may need, and creates the subdirectory for a new run.
 * @throws GrpError DFS_TARGET_UNWRITABLE
 */
export async function beginRun(dir: string, nowMs: number, onDeleted: OnDeleted): Promise<Draft> {
  try {
    await makeFolder(dir);
    await clearRemains(dir, onDeleted);
    const follows = [...new Set((await readdir(dir)).flatMap((entry) => parseRun(entry) ?? []))].toSorted();
    const used = new Set([...follows, ...(await readRuns(dir)).flatMap(({ manifest }) => manifest?.follows ?? [])]);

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
 * Tries to lock a run. `unknown`: the file system has no locks, which is no reason to take no backup. `release` also
 * deletes the files of the lock.
 */
async function lockRun(dir: string, name: string) {
  const file = `${name}.lock`;
  let state: 'free' | 'busy' | 'unknown' = 'free';
  let unlock = async (): Promise<void> => {};
  try {
    unlock = await lockFolder(dir, file);
  } catch (cause) {
    if (cause instanceof GrpError && cause.code === 'DISK_LOCKED') state = 'busy';
    // A full disk has no space for the record of the lock, and none for a run that might still hold it.
    else if (!['ENOSPC', 'EDQUOT'].includes(systemErrorCode(cause) ?? '')) state = 'unknown';
  }

  const release = async (): Promise<void> => {
    await unlock();
    for (const entry of await readdir(dir)) if (entry.startsWith(file)) await rm(join(dir, entry), { force: true });
  };
  return { state, release };
}

async function clearRemains(dir: string, onDeleted: OnDeleted): Promise<void> {
  const clear = async (name: string): Promise<void> => {
    const draft = join(dir, `${name}${partial}`);
    await rm(join(dir, `${name}${deleting}`), { recursive: true, force: true });
    const { state, release } = await lockRun(dir, name);
    if (state === 'free' || (await isIdle(draft))) await deleteRun(draft, join(dir, name), onDeleted).finally(release);
  };
  const names = (await readdir(dir)).flatMap((entry) => (parseRun(entry) === entry ? [] : (parseRun(entry) ?? [])));
  // For example, the remains belong to another user. `prune` names them.
  for (const name of new Set(names)) await clear(name).catch(() => {});
}

async function isIdle(draft: string): Promise<boolean> {
  const files = await Promise.all(['.', ...(await readdir(draft))].map((file) => stat(join(draft, file))));
  return files.every(({ mtimeMs }) => Date.now() - mtimeMs > idleMsMax);
}

/** Renames first, so that no half of a backup has or gets a final name. Another run may have deleted it already. */
async function deleteRun(path: string, finalPath: string, onDeleted: OnDeleted): Promise<void> {
  const isOwn = await renameFile(path, `${finalPath}${deleting}`).then(() => true, unlessMissing);
  if (isOwn !== true) return;
  onDeleted(path);
  await rm(`${finalPath}${deleting}`, { recursive: true, force: true });
}

/** Deletes the earlier runs that are no longer needed after `latest`. Returns the others. */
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
    [partial, deleting].some((end) => entry === `${parseRun(entry)}${end}`),
  );
  return [...kept, ...drafts.map((entry) => ({ path: join(dir, entry), reason: 'unfinished' as const }))];
}

/**
 * The newest finished run in a directory, or the run that the directory is itself. Checks that its files are there.
 * `others` are the runs that the user may want instead.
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

  const others = runs.flatMap((run) => {
    const reason = differenceOf(manifest, run.manifest) ?? (manifest.missing.length > 0 ? 'more-data' : undefined);
    return run === newest || reason === undefined ? [] : { path: run.path, reason };
  });
  return { ...manifest, path, others };
}

async function readManifest(path: string): Promise<Manifest> {
  const invalid = (problem: string): Error => cliError('BACKUP_INVALID', { context: { path, problem } });
  const text = await readFile(join(path, manifestFile), 'utf8').catch((cause: unknown) => {
    throw invalid(`${manifestFile} cannot be read: ${problemOf(cause)}`);
  });
  const { schema: found, at, roles, parts, missing, notes = [], nodes = [], follows = [] } = parseRecord(text) ?? {};
  if (typeof found === 'string' && found !== schema) throw invalid('a newer release of grp has written it');

  const hasTexts = typeof at === 'string' && isTexts(roles) && isTexts(missing) && isTexts(notes) && isTexts(follows);
  if (!hasTexts || !isListOf(parts, isPart) || !isListOf(nodes, isNode)) throw invalid(`${manifestFile} is corrupt`);
  return { at, roles, parts, missing, notes, nodes, follows };
}

function isListOf<Item>(value: unknown, isItem: (item: unknown) => item is Item): value is readonly Item[] {
  return Array.isArray(value) && value.every(isItem);
}

function isTexts(value: unknown): value is readonly string[] {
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
  return isTexts([name, url]) && isTexts(groups);
}
