// Implements `grp dfs put -r`, which stores all files below a local directory. export.ts does the reverse.
//
// It first walks the directory, which gives the total size for the progress bar, and then uploads several files
// concurrently. Each file is a separate put, so an interrupted command leaves some files stored and others not.
//
// A problem with one local file is added to the report, and the command continues. An error from the store ends the
// command, because the next file would fail too.
import { lstat, readdir, realpath } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { finished } from 'node:stream/promises';
import { GrpError, sanitizeText } from '@grp/core';
import { escapeName, plural, problemOf, systemErrorCode } from '@grp/core/internal';
import type { RepairDocument, StatDocument } from '@grp/dfs-server/api';
import { bytesText } from '@grp/host/api';
import { reworded } from '../../client/failure.ts';
import type { NodeClient } from '../../client/http-client.ts';
import type { TransferProgress } from '../../frame/transfer.ts';
import { checkName, unicodeVariants, openSource, sendFile } from './files.ts';
import { parsePath } from '../../frame/paths.ts';

/** How many files are uploaded concurrently. A small file spends most of its time waiting for the disks. */
const filesAtOnce = 8;

const repeatHint = 'Repeat the command. With --if-absent, it leaves out the names that the store has.';

/** The result of `dfs put -r`. */
export interface PutReport {
  files: number;
  bytes: number;
  /** With `--if-absent`: how many files were left out because the store already has their name. */
  existing: number;
  /** With `--skip-unchanged`: how many files were left out because their newest version has the same content. */
  unchanged?: number;
  /** Files and directories that could not be read, or whose names the store does not allow. */
  readonly missing: { readonly path: string; readonly problem: string }[];
  /** What was left out on purpose: links, special files, empty directories and the directory of the local cluster. */
  readonly skipped: { readonly path: string; readonly reason: string }[];
}

/** A file to upload. `path` is its local path, and `name` its name in the store. */
interface LocalFile {
  readonly path: string;
  readonly name: string;
  readonly bytes: number;
}

interface PutOptions {
  readonly clients: readonly NodeClient[];
  readonly dir: string;
  /** What the names in the store begin with. See `prefixOfPut`. */
  readonly prefix: string;
  /** The directory of the local cluster. It is skipped, because it has the cluster's keys and the store's own data. */
  readonly clusterDir: string;
  /** The options that apply to each put. */
  readonly conditions: Pick<Parameters<typeof sendFile>[0], 'ifAbsent' | 'replicas' | 'keep'>;
  /** Returns the Unicode form of a name that the store already uses. See `DfsCommand.storedName`. */
  readonly storedName: (name: string) => Promise<string>;
  /** Set only with `--skip-unchanged`. Fetches the description of the newest version of a file. */
  readonly stat?: (name: string) => Promise<StatDocument>;
  readonly signal: AbortSignal;
  readonly progress: TransferProgress;
}

/**
 * Returns the prefix of the names under which the files of `dir` are stored. The rules follow `cp -r`:
 * - `put -r photos` gives `photos/`.
 * - `put -r photos old` gives `old/`.
 * - `put -r photos old/` gives `old/photos/`.
 * - `put -r photos/. old/` gives `old/`, because `photos/.` stands for the content of the directory.
 * @throws GrpError DFS_NAME_INVALID
 */
export async function prefixOfPut(dir: string, destination: string | undefined): Promise<string> {
  if (destination !== undefined) await checkName(destination);
  if (destination !== undefined && !destination.endsWith('/')) return `${destination}/`;

  const dirName = basename(dir);
  return ['', '.', '..'].includes(dirName) ? (destination ?? '') : checkName(`${destination ?? ''}${dirName}/`);
}

/** What the user is told after Ctrl-C. */
export function leftoverOfPut(): readonly [what: string, hint: string] {
  return ['some files are not stored', `Those in the store are whole. ${repeatHint}`];
}

/**
 * Stores each file below a directory. If the store fails, waits for the uploads in flight and throws the first error.
 */
export async function putDirectory(options: PutOptions): Promise<PutReport> {
  const { signal, progress } = options;
  const report: PutReport = {
    files: 0,
    bytes: 0,
    existing: 0,
    ...(options.stat && { unchanged: 0 }),
    missing: [],
    skipped: [],
  };
  const files = await findFiles(options, report);
  progress.total = files.reduce((sum, { bytes }) => sum + bytes, 0);

  // A local directory can have two files whose names differ only in their Unicode form. Those keep their exact names,
  // because `storedName` could turn them into two versions of one file.
  const names = new Set(files.map(({ name }) => name));
  const resolveName = async (name: string): Promise<string> =>
    unicodeVariants(name).some((form) => names.has(form)) ? name : options.storedName(name);

  const clients = [...options.clients];
  // All workers pull from this one iterator, so each file is uploaded by exactly one of them.
  const waiting = files.values();
  const failures: unknown[] = [];
  const work = async (): Promise<void> => {
    for (const file of waiting) {
      if (failures.length > 0 || signal.aborted) return;
      await putFile({ ...options, clients }, { ...file, name: await resolveName(file.name) }, report);
    }
  };
  await Promise.all(Array.from({ length: filesAtOnce }, () => work().catch((cause: unknown) => failures.push(cause))));

  signal.throwIfAborted();
  if (failures.length > 0) {
    throw withCount(failures[0], report.files + report.existing + (report.unchanged ?? 0), files.length);
  }
  report.missing.sort((a, b) => (a.path < b.path ? -1 : 1));
  return report;
}

/**
 * Returns the regular files below `dir`, and adds to the report whatever it skips or cannot read. It does not follow
 * symbolic links, because they may lead anywhere.
 */
async function findFiles({ dir, prefix, clusterDir, signal }: PutOptions, report: PutReport): Promise<LocalFile[]> {
  const files: LocalFile[] = [];
  const cluster = await realpath(clusterDir).catch(() => undefined);
  const skip = (path: string, reason: string): void => void report.skipped.push({ path, reason });
  const miss = (path: string, cause: unknown): void => void report.missing.push({ path, problem: problemIn(cause) });

  const visitFolder = async (folder: string, namePrefix: string): Promise<void> => {
    const entries = await readdir(folder);
    if (entries.length === 0) skip(folder, 'an empty directory');
    for (const entry of entries.toSorted()) {
      if (signal.aborted) return;
      const path = join(folder, entry);
      await visit(path, namePrefix + entry).catch((cause: unknown) => miss(path, cause));
    }
  };
  const visit = async (path: string, name: string): Promise<void> => {
    await checkName(name);
    const stats = await lstat(path);
    if (stats.isFile()) files.push({ path, name, bytes: stats.size });
    else if (stats.isSymbolicLink()) skip(path, 'a symbolic link');
    else if (!stats.isDirectory()) skip(path, 'a pipe, socket or device');
    else if ((await realpath(path)) === cluster) skip(path, 'the directory of the local cluster');
    else await visitFolder(path, `${name}/`);
  };

  await visitFolder(parsePath(dir), prefix).catch((cause: unknown) => miss(dir, cause));
  return files;
}

/**
 * Stores one file, and adds the outcome to the report. A node that fails is moved to the end of `clients`, which all
 * workers share, so that later files try it last.
 */
async function putFile(
  { clients, conditions, stat, signal, progress }: PutOptions & { readonly clients: NodeClient[] },
  { path, name, bytes }: LocalFile,
  report: PutReport,
): Promise<void> {
  let countedBytes = 0;
  const addProgress = (more: number): void => {
    countedBytes += more;
    progress.add(more);
  };
  // Work on a copy, because other workers may reorder `clients` during this upload.
  const order = [...clients];
  let attempt = 0;
  // Take back the progress of the failed attempt, and move its node to the end of the shared list.
  const onRestart = (): void => {
    addProgress(-countedBytes);
    clients.push(...clients.splice(clients.indexOf(order[attempt++] as NodeClient), 1));
  };

  try {
    if (stat !== undefined && (await isUnchanged({ path, name, bytes }, stat, signal))) {
      report.unchanged = (report.unchanged ?? 0) + 1;
      return addProgress(bytes);
    }

    const source = await openSource(path);
    const put = sendFile({ clients: order, name, source, ...conditions, signal, onBytes: addProgress, onRestart });
    const stored = await put.finally(() => source.close());
    report.files++;
    report.bytes += stored.bytes;
  } catch (cause) {
    const code = cause instanceof GrpError ? cause.code : undefined;
    const isLocalProblem = code === undefined ? systemErrorCode(cause) !== undefined : code.startsWith('DFS_SOURCE_');
    if (signal.aborted) throw cause;
    if (code === 'DFS_CONFLICT' && conditions.ifAbsent === true) report.existing++;
    else if (isLocalProblem) report.missing.push({ path, problem: problemIn(cause) });
    else throw cause;
  }
  // Count the file's full size as progress, even if it was not sent completely.
  addProgress(bytes - countedBytes);
}

/**
 * Whether a file may have a version without a good replica. In the store's repair status, `lost` counts such versions,
 * and `gone` names some of them. If it does not name them all, any file may be affected. `--skip-unchanged` has the
 * replicas of these files verified before it skips them.
 */
export function mayBeLost({ lost, gone = [] }: Pick<RepairDocument, 'lost' | 'gone'>, name: string): boolean {
  return lost > gone.length || gone.some((one) => one.name === name);
}

/**
 * Whether the newest version in the store has the same content as the local file. Returns false if that version has no
 * live replica, so that the file is stored again.
 */
async function isUnchanged(
  file: LocalFile,
  stat: NonNullable<PutOptions['stat']>,
  signal: AbortSignal,
): Promise<boolean> {
  const stored = await stat(file.name).catch((cause: unknown) => {
    if (!(cause instanceof GrpError) || cause.code !== 'DFS_NOT_FOUND') throw cause;
  });
  if (stored?.bytes !== file.bytes || !stored.replicas.some(({ state }) => state === 'live')) return false;

  const source = await openSource(file.path);
  const { stream, sha256 } = source.read(() => signal.throwIfAborted());
  await finished(stream.resume()).finally(() => source.close());
  return sha256() === stored.sha256;
}

/** Describes why a file was not stored. The text omits the path, which the report shows next to it. */
function problemIn(cause: unknown): string {
  if (!(cause instanceof GrpError)) return problemOf(cause);
  const problem = String(cause.context['problem'] ?? cause.message);
  if (cause.code === 'DFS_NAME_INVALID') return `the store does not allow its name: ${problem}`;
  return cause.code === 'DFS_SOURCE_CHANGED' ? `it changed while it was read: ${problem}` : problem;
}

/** Extends an error from the store with the number of files that are already stored, and a hint on how to resume. */
function withCount(cause: unknown, stored: number, all: number): unknown {
  if (!(cause instanceof GrpError) || stored === 0) return cause;
  const message = `${cause.message} The store has ${stored} of the ${plural(all, 'file')}.`;
  return reworded(cause, { message, hint: [cause.hint, repeatHint].filter(Boolean).join(' ') });
}

export function putReportText(
  prefix: string,
  { files, bytes, existing, unchanged = 0, missing, skipped }: PutReport,
): string {
  return [
    `Stored ${plural(files, 'file')}, ${bytesText(bytes)}${prefix === '' ? '' : `, in ${escapeName(prefix)}`}.`,
    ...(existing === 0 ? [] : [`Left out ${plural(existing, 'file')} that the store has.`]),
    ...(unchanged === 0 ? [] : [`Left out ${plural(unchanged, 'unchanged file')}.`]),
    ...skipped.map(({ path, reason }) => `Skipped ${escapeName(path)}: ${reason}.`),
    ...(missing.length === 0 ? [] : [`NOT STORED: ${plural(missing.length, 'path')}.`]),
    ...missing.map(({ path, problem }) => `  ${escapeName(path)}: ${sanitizeText(problem)}`),
  ].join('\n');
}
