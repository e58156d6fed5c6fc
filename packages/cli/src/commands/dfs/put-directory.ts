// Stores all files below a directory: the counterpart of `export.ts`.
import { lstat, readdir, realpath } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { finished } from 'node:stream/promises';
import { GrpError, plural, problemOf, sanitizeText, systemErrorCode } from '@grp/core';
import type { RepairDocument, StatDocument } from '@grp/dfs-server/api';
import { bytesText } from '@grp/host/api';
import { reworded } from '../../client/failure.ts';
import type { NodeClient } from '../../client/http-client.ts';
import type { TransferProgress } from '../../frame/transfer.ts';
import { checkName, unicodeVariants, openSource, sendFile } from './files.ts';
import { parsePath } from '../../frame/values.ts';

/** How many files are sent at the same time, because small ones mostly wait for the disks. */
const filesAtOnce = 8;

const repeatHint = 'Repeat the command. With --if-absent, it leaves out the names that the store has.';

/** The result of `dfs put -r`. */
export interface PutReport {
  files: number;
  bytes: number;
  /** With `--if-absent`: the number of files whose names the store has. */
  existing: number;
  /** With `--skip-unchanged`: the number of files whose content the store has. */
  unchanged?: number;
  /** Files and directories that could not be read, or whose names the store does not allow. */
  readonly missing: { readonly path: string; readonly problem: string }[];
  /** Everything that a store of files cannot hold, such as links. */
  readonly skipped: { readonly path: string; readonly reason: string }[];
}

interface LocalFile {
  readonly path: string;
  readonly name: string;
  readonly bytes: number;
}

interface PutOptions {
  readonly clients: readonly NodeClient[];
  readonly dir: string;
  /** From `prefixOfPut`. */
  readonly prefix: string;
  /** The directory of the local cluster, which has its keys and the store's own data. */
  readonly clusterDir: string;
  readonly conditions: Pick<Parameters<typeof sendFile>[0], 'ifAbsent' | 'replicas' | 'keep'>;
  /** The form of a name that the store has already: see `unicodeVariants`. */
  readonly storedName: (name: string) => Promise<string>;
  /** With `--skip-unchanged`: describes the newest version of a file. */
  readonly stat?: (name: string) => Promise<StatDocument>;
  readonly signal: AbortSignal;
  readonly progress: TransferProgress;
}

/**
 * What the names in the store begin with. The rules are those of `cp -r`: `photos` alone gives `photos/`, with `old` it
 * gives `old/`, and with `old/` it gives `old/photos/`. `photos/.` means the content, so its own name is left out.
 * @throws GrpError DFS_NAME_INVALID
 */
export async function prefixOfPut(dir: string, given: string | undefined): Promise<string> {
  if (given !== undefined) await checkName(given);
  if (given !== undefined && !given.endsWith('/')) return `${given}/`;

  const own = basename(dir);
  return ['', '.', '..'].includes(own) ? (given ?? '') : checkName(`${given ?? ''}${own}/`);
}

/** What the user reads after Ctrl-C. */
export function leftoverOfPut(): readonly [what: string, hint: string] {
  return ['some files are not stored', `Those in the store are whole. ${repeatHint}`];
}

/**
 * Stores each file below a directory. A file that cannot be read is listed in the result. An error of the store ends the
 * work, because the next file would fail, too.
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

  // Two local files whose names look alike must not become two versions of one file.
  const names = new Set(files.map(({ name }) => name));
  const resolveName = async (name: string): Promise<string> =>
    unicodeVariants(name).some((form) => names.has(form)) ? name : options.storedName(name);

  const clients = [...options.clients];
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

/** Lists the regular files, and adds everything else to the report. It follows no link, which may lead anywhere. */
async function findFiles({ dir, prefix, clusterDir, signal }: PutOptions, report: PutReport): Promise<LocalFile[]> {
  const files: LocalFile[] = [];
  const cluster = await realpath(clusterDir).catch(() => undefined);
  const skip = (path: string, reason: string): void => void report.skipped.push({ path, reason });
  const miss = (path: string, cause: unknown): void => void report.missing.push({ path, problem: problemIn(cause) });

  const visitFolder = async (folder: string, below: string): Promise<void> => {
    const entries = await readdir(folder);
    if (entries.length === 0) skip(folder, 'an empty directory');
    for (const entry of entries.toSorted()) {
      if (signal.aborted) return;
      const path = join(folder, entry);
      await visit(path, below + entry).catch((cause: unknown) => miss(path, cause));
    }
  };
  const visit = async (path: string, name: string): Promise<void> => {
    await checkName(name);
    const found = await lstat(path);
    if (found.isFile()) files.push({ path, name, bytes: found.size });
    else if (found.isSymbolicLink()) skip(path, 'a symbolic link');
    else if (!found.isDirectory()) skip(path, 'a pipe, socket or device');
    else if ((await realpath(path)) === cluster) skip(path, 'the directory of the local cluster');
    else await visitFolder(path, `${name}/`);
  };

  await visitFolder(parsePath(dir), prefix).catch((cause: unknown) => miss(dir, cause));
  return files;
}

/** Stores one file, and adds the result to the report. @param options a node that fails moves to the end of `clients` */
async function putFile(
  { clients, conditions, stat, signal, progress }: PutOptions & { readonly clients: NodeClient[] },
  { path, name, bytes }: LocalFile,
  report: PutReport,
): Promise<void> {
  let countedBytes = 0;
  const count = (more: number): void => {
    countedBytes += more;
    progress.add(more);
  };
  const order = [...clients];
  let attempt = 0;
  const onRestart = (): void => {
    count(-countedBytes);
    clients.push(...clients.splice(clients.indexOf(order[attempt++] as NodeClient), 1));
  };

  try {
    if (stat !== undefined && (await isUnchanged({ path, name, bytes }, stat, signal))) {
      report.unchanged = (report.unchanged ?? 0) + 1;
      return count(bytes);
    }

    const source = await openSource(path);
    const put = sendFile({ clients: order, name, source, ...conditions, signal, onBytes: count, onRestart });
    const stored = await put.finally(() => source.close());
    report.files++;
    report.bytes += stored.bytes;
  } catch (cause) {
    const code = cause instanceof GrpError ? cause.code : undefined;
    const isOfFile = code === undefined ? systemErrorCode(cause) !== undefined : code.startsWith('DFS_SOURCE_');
    if (signal.aborted) throw cause;
    if (code === 'DFS_CONFLICT' && conditions.ifAbsent === true) report.existing++;
    else if (isOfFile) report.missing.push({ path, problem: problemIn(cause) });
    else throw cause;
  }
  count(bytes - countedBytes);
}

/** Whether the replicas of a file must be read, because nodes up to 0.5.0 call a corrupt one `live`. The store names only some losses. */
export function mayBeLost({ lost, gone = [] }: Pick<RepairDocument, 'lost' | 'gone'>, name: string): boolean {
  return lost > gone.length || gone.some((one) => one.name === name);
}

/** Whether the newest version has the content of the file. One that has lost all its replicas does not count. */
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

/** Why a file is not stored, without its path. */
function problemIn(cause: unknown): string {
  if (!(cause instanceof GrpError)) return problemOf(cause);
  const problem = String(cause.context['problem'] ?? cause.message);
  if (cause.code === 'DFS_NAME_INVALID') return `the store does not allow its name: ${problem}`;
  return cause.code === 'DFS_SOURCE_CHANGED' ? `it changed while it was read: ${problem}` : problem;
}

/** Adds to an error of the store how far the command has come. */
function withCount(cause: unknown, stored: number, all: number): unknown {
  if (!(cause instanceof GrpError) || stored === 0) return cause;
  const message = `${cause.message} The store has ${stored} of the ${plural(all, 'file')}.`;
  return reworded(cause, { message, hint: [cause.hint, repeatHint].filter(Boolean).join(' ') });
}

/** The report, for people. */
export function putReportText(
  prefix: string,
  { files, bytes, existing, unchanged = 0, missing, skipped }: PutReport,
): string {
  const shown = (text: string): string => sanitizeText(text, { lengthMax: 4_096 }).replaceAll('\n', '\\n');
  return [
    `Stored ${plural(files, 'file')}, ${bytesText(bytes)}${prefix === '' ? '' : `, in ${shown(prefix)}`}.`,
    ...(existing === 0 ? [] : [`Left out ${plural(existing, 'file')} that the store has.`]),
    ...(unchanged === 0 ? [] : [`Left out ${plural(unchanged, 'unchanged file')}.`]),
    ...skipped.map(({ path, reason }) => `Skipped ${shown(path)}: ${reason}.`),
    ...(missing.length === 0 ? [] : [`NOT STORED: ${plural(missing.length, 'path')}.`]),
    ...missing.map(({ path, problem }) => `  ${shown(path)}: ${shown(problem)}`),
  ].join('\n');
}
