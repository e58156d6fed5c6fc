// The directory of `grp backup`. Each run writes a subdirectory, which gets its final name when everything is on disk.
import { readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isRecord, parseRecord, problemOf, unlessMissing } from '@grp/core';
import { filesGroup } from '@grp/core/judgement';
import { makeFolder, renameFile, syncFolder } from '@grp/storage/node';
import { cliError } from '../../frame/errors.ts';
import { jsonText } from '../../frame/output.ts';
import { openBackupTarget } from '../../frame/transfer.ts';

const schema = 'grp.backup.manifest/1';
const manifestFile = 'backup.json';
const partial = '.partial';
/** The name of a run: its start in UTC, such as `2026-12-20T180405.123Z`. */
const runName = /^\d{4}-\d\d-\d\dT\d{6}\.\d{3}Z$/;

/** One file of a backup. */
export interface SavedPart {
  readonly group: string;
  readonly file: string;
  /** The size of the file. */
  readonly bytes: number;
}

/** The content of `backup.json`. */
export interface Manifest {
  /** The start of the run, ISO 8601. */
  readonly at: string;
  /** The roles of the nodes that were asked. */
  readonly roles: readonly string[];
  readonly parts: readonly SavedPart[];
  /** What the run should have saved but could not, for people. Empty: the backup is complete. */
  readonly missing: readonly string[];
}

/** A finished run. */
export interface Backup extends Manifest {
  readonly path: string;
}

export function fileOfGroup(group: string): string {
  return group === filesGroup ? 'files.backup' : `raft-${encodeURIComponent(group)}.backup`;
}

/** Creates the subdirectory for a new run, and returns its path. @throws GrpError DFS_TARGET_UNWRITABLE */
export async function beginRun(dir: string, at: string): Promise<string> {
  const draft = join(dir, `${at.replaceAll(':', '')}${partial}`);
  await makeFolder(draft).catch((cause: unknown) => {
    throw cliError('DFS_TARGET_UNWRITABLE', { context: { file: dir, problem: problemOf(cause) }, cause });
  });
  return draft;
}

/** Writes the manifest, and gives the subdirectory its final name. */
export async function finishRun(dir: string, draft: string, manifest: Manifest): Promise<Backup> {
  const target = await openBackupTarget(join(draft, manifestFile));
  await target.write(Buffer.from(`${jsonText({ schema, ...manifest })}\n`));
  await target.finish();
  await syncFolder(draft);
  const path = draft.slice(0, -partial.length);
  await renameFile(draft, path);
  await syncFolder(dir);
  return { ...manifest, path };
}

/**
 * Whether a new backup makes an older one unnecessary: it has all its groups, and is complete if that one is. A group that has
 * shrunk to less than half may have lost its data, or may be in the middle of a restore.
 */
export function replaces(newer: Manifest, older: Manifest): boolean {
  const hasAll = older.parts.every(({ group, bytes }) =>
    newer.parts.some((part) => part.group === group && part.bytes * 2 >= bytes),
  );
  return hasAll && (newer.missing.length === 0 || older.missing.length > 0);
}

/** Deletes the earlier runs that `newest` replaces, and the remains of killed ones. Returns the paths of the others. */
export async function prune(dir: string, newest: Backup): Promise<readonly string[]> {
  const kept: string[] = [];
  for (const name of await readdir(dir)) {
    const path = join(dir, name);
    if (path >= newest.path || !runName.test(name.replace(partial, ''))) continue;
    if (name.endsWith(partial)) {
      await rm(path, { recursive: true, force: true });
      continue;
    }
    const older = await readManifest(path).catch(() => undefined);
    if (older === undefined || !replaces(newest, older)) kept.push(path);
    else {
      // If the process ends in between, no half of a backup has a final name.
      await renameFile(path, `${path}${partial}`);
      await rm(`${path}${partial}`, { recursive: true, force: true });
    }
  }
  return kept;
}

/** The paths of the runs in a directory that may have data that this backup lacks. */
export async function runsWithMore(dir: string, backup: Backup): Promise<readonly string[]> {
  const paths = (await readdir(dir)).filter((name) => runName.test(name)).map((name) => join(dir, name));
  // An unreadable run is no alternative.
  const runs = await Promise.all(paths.map((path) => readManifest(path).catch(() => undefined)));
  return paths.filter((_, at) => runs[at] !== undefined && !replaces(backup, runs[at]));
}

/**
 * The newest finished run in a directory, or the run that the directory is itself. Checks that its files are there.
 * @throws GrpError BACKUP_NONE, BACKUP_INVALID
 */
export async function findBackup(dir: string): Promise<Backup> {
  const names = await readdir(dir).catch((cause: unknown) => {
    throw cliError('BACKUP_NONE', { context: { dir, problem: problemOf(cause) }, cause });
  });
  const newest = names
    .filter((name) => runName.test(name))
    .toSorted()
    .at(-1);
  if (newest === undefined && !names.includes(manifestFile)) {
    const problem = names.some((name) => name.endsWith(partial)) ? 'no run has finished' : `it has no ${manifestFile}`;
    throw cliError('BACKUP_NONE', { context: { dir, problem } });
  }
  const path = newest === undefined ? dir : join(dir, newest);
  const manifest = await readManifest(path);
  for (const { file, bytes } of manifest.parts) {
    const size = (await stat(join(path, file)).catch(unlessMissing))?.size;
    const problem = size === undefined ? `${file} is missing` : `${file} has ${size} bytes instead of ${bytes}`;
    if (size !== bytes) throw cliError('BACKUP_INVALID', { context: { path, problem } });
  }
  return { ...manifest, path };
}

async function readManifest(path: string): Promise<Manifest> {
  const invalid = (problem: string): Error => cliError('BACKUP_INVALID', { context: { path, problem } });
  const text = await readFile(join(path, manifestFile), 'utf8').catch((cause: unknown) => {
    throw invalid(`${manifestFile} cannot be read: ${problemOf(cause)}`);
  });
  const { schema: found, at, roles, parts, missing } = parseRecord(text) ?? {};
  if (typeof found === 'string' && found !== schema) throw invalid('a newer release of grp has written it');
  if (typeof at !== 'string' || !isTexts(roles) || !isTexts(missing) || !Array.isArray(parts) || !parts.every(isPart))
    throw invalid(`${manifestFile} is corrupt`);
  return { at, roles, parts, missing };
}

function isTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((one) => typeof one === 'string');
}

function isPart(value: unknown): value is SavedPart {
  const { group, file, bytes } = isRecord(value) ? value : {};
  return typeof group === 'string' && file === fileOfGroup(group) && Number.isSafeInteger(bytes);
}
