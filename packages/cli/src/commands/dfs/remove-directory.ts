// Removes all files below a directory of the store: the counterpart of `put-directory.ts`.
import { GrpError, plural, sanitizeText } from '@grp/core';
import type { ListDocument } from '@grp/dfs-server/api';
import { bytesText } from '@grp/host/api';
import { reworded } from '../../client/failure.ts';
import type { NodeClient } from '../../client/http-client.ts';
import { checkName, filePath, objectHeaders } from './files.ts';

/** How many files are removed at the same time, because each one mostly waits for the disks. */
const filesAtOnce = 8;
const namesShownMax = 5;

/** A file, as it was when the person confirmed its removal. */
export type ListedFile = Pick<
  ListDocument['files'][number],
  'name' | 'version' | 'bytes' | 'removalIsFinal' | 'removedAs'
>;

/** The result of `dfs rm -r`. */
export interface RemovalReport {
  files: number;
  bytes: number;
  /** The names of files that got a new version after they were listed. They stay. */
  readonly changed: string[];
}

interface RemovalOptions {
  readonly files: readonly ListedFile[];
  readonly erase: boolean;
  /** Sends a request that may be repeated at another node. */
  readonly send: (request: (client: NodeClient) => Promise<object>) => Promise<object>;
  readonly signal: AbortSignal;
  /** Gets each result at once, so that the caller knows them after an interruption. */
  readonly report: RemovalReport;
}

/**
 * Removes the listed versions, one file at a time. An error of the store ends the work, because the next file would fail,
 * too. After `signal`, it starts no further request.
 */
export async function removeFiles(options: RemovalOptions): Promise<void> {
  const { files, signal, report } = options;
  const waiting = files.values();
  const failures: unknown[] = [];
  const work = async (): Promise<void> => {
    for (const file of waiting) {
      if (failures.length > 0 || signal.aborted) return;
      await removeFile(options, file);
    }
  };
  await Promise.all(Array.from({ length: filesAtOnce }, () => work().catch((cause: unknown) => failures.push(cause))));
  report.changed.sort();

  const [failure] = failures;
  if (failures.length === 0) return;
  if (!(failure instanceof GrpError)) throw failure;
  const message = `${failure.message} At least ${report.files} of the ${plural(files.length, 'file')} are removed.`;
  throw reworded(failure, { message, hint: [failure.hint, repeatHint].filter(Boolean).join(' ') });
}

export const removedHint =
  '"dfs ls --removed" lists the files that are already removed. To erase them, add --removed to -r --erase, or name one without -r.';
export const repeatHint = 'Repeat the command for the other files.';

async function removeFile(
  { erase, send, report }: RemovalOptions,
  { name, version, bytes, removedAs }: ListedFile,
): Promise<void> {
  // The same id for every attempt, so that a repeated request does not conflict with itself.
  const path = filePath(name, {
    'if-version': removedAs ?? version,
    erase: erase || undefined,
    'request-id': crypto.randomUUID(),
  });
  const isPath = await checkName(name).then(Boolean, () => false); // S3 clients can store other names

  try {
    await send((client) => client.delete(path, isPath ? {} : objectHeaders));
  } catch (cause) {
    if (!(cause instanceof GrpError) || !['DFS_CONFLICT', 'DFS_NOT_FOUND'].includes(cause.code)) throw cause;
    // Somebody else may have removed the file. Then it is gone, but its versions are not erased.
    const isGone =
      cause.code === 'DFS_NOT_FOUND' || cause.context['deleted'] === true || cause.context['version'] === 0;
    if (!isGone || erase) return void report.changed.push(name);
  }
  report.files++;
  report.bytes += bytes;
}

/** What the command is about to do, such as `remove 2 files (5 B): a/1, a/2`. */
export function removalText(files: readonly ListedFile[], erase: boolean): string {
  const size = `${plural(files.length, 'file')} (${bytesText(files.reduce((sum, { bytes }) => sum + bytes, 0))})`;
  if (erase) return `permanently erase all versions of ${size}: ${namesText(files)}`;
  return [`remove ${size}: ${namesText(files)}`, finalText(files)].filter(Boolean).join('. ');
}

/** The warning before a removal without `--erase`. Undefined: it can be undone. */
export function finalText(files: readonly ListedFile[]): string | undefined {
  const final = files.filter(({ removalIsFinal }) => removalIsFinal);
  if (final.length === 0) return undefined;
  return `There is no undo for ${plural(final.length, 'file')} of which the store keeps only one version: ${namesText(final)}`;
}

function namesText(files: readonly ListedFile[]): string {
  const names = files.slice(0, namesShownMax).map(({ name }) => shown(name));
  return names.join(', ') + (files.length > namesShownMax ? ` and ${files.length - namesShownMax} more` : '');
}

/** The report, for people. */
export function removalReportText(
  { files, bytes, changed }: RemovalReport,
  erase: boolean,
  wereRemoved = false,
): string {
  return [
    `${erase ? 'Erased' : 'Removed'} ${plural(files, 'file')}, ${bytesText(bytes)}${erase ? ', with all versions' : ''}.`,
    ...(erase && !wereRemoved ? [removedHint] : []),
    ...(changed.length === 0
      ? []
      : [`NOT REMOVED: ${plural(changed.length, 'file')} that somebody changed meanwhile.`]),
    ...changed.map((name) => `  ${shown(name)}`),
  ].join('\n');
}

function shown(name: string): string {
  return sanitizeText(name, { lengthMax: 1_100 }).replaceAll('\n', '\\n');
}
