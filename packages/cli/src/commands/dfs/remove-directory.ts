// Removes a list of files for `grp dfs rm -r`, and formats the messages about it. remove.ts lists the files and asks
// the user for confirmation.
//
// Each file is removed by a request of its own, on the condition that it still has the version that was listed. A file
// that somebody has changed since then therefore stays, and is reported.
//
// A plain removal adds a deletion marker, and can be undone while the store keeps the older versions. It is "final" if
// the file keeps only one version, because the marker then replaces the content. `--erase` deletes all versions.
import { GrpError } from '@grp/core';
import { escapeName, plural } from '@grp/core/internal';
import type { ListDocument } from '@grp/dfs-server/api';
import { bytesText } from '@grp/host/api';
import { reworded } from '../../client/failure.ts';
import type { NodeClient } from '../../client/http-client.ts';
import { filePath, headersForName } from './files.ts';

/** How many files are removed concurrently. A removal spends most of its time waiting for the disks. */
const filesAtOnce = 8;
const namesShownMax = 5;

/**
 * A file as it was listed before the user confirmed the removal. `removedAs` is set if the file is already removed
 * (`--removed`), and is the version number of its deletion marker.
 */
export type ListedFile = Pick<
  ListDocument['files'][number],
  'name' | 'version' | 'bytes' | 'removalIsFinal' | 'removedAs'
>;

/** The result of `dfs rm -r`. */
export interface RemovalReport {
  files: number;
  bytes: number;
  /** The names of the files that were left alone, because somebody changed them after they were listed. */
  readonly changed: string[];
}

interface RemovalOptions {
  readonly files: readonly ListedFile[];
  readonly erase: boolean;
  /** Sends a request, and may repeat it at another node. */
  readonly send: (request: (client: NodeClient) => Promise<object>) => Promise<object>;
  readonly signal: AbortSignal;
  /** Updated after each file, so that the caller knows how far the removal got if it is interrupted. */
  readonly report: RemovalReport;
}

/**
 * Removes the listed files, several at a time. An error from the store ends the work, because the next file would fail
 * too. If `signal` is aborted, this finishes the requests in flight and returns without an error.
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
  // All attempts use the same request id. Otherwise, a retry of a removal that has succeeded would be a conflict.
  const path = filePath(name, {
    'if-version': removedAs ?? version,
    erase: erase || undefined,
    'request-id': crypto.randomUUID(),
  });
  const headers = await headersForName(name);

  try {
    await send((client) => client.delete(path, headers));
  } catch (cause) {
    if (!(cause instanceof GrpError) || !['DFS_CONFLICT', 'DFS_NOT_FOUND'].includes(cause.code)) throw cause;
    // If somebody else has removed the file, treat that as success. With `--erase`, report the file as changed instead,
    // because its versions may not have been erased.
    const isGone =
      cause.code === 'DFS_NOT_FOUND' || cause.context['deleted'] === true || cause.context['version'] === 0;
    if (!isGone || erase) return void report.changed.push(name);
  }
  report.files++;
  report.bytes += bytes;
}

/** Describes what the command is about to do, such as `remove 2 files (5 B): a/1, a/2`. */
export function removalText(files: readonly ListedFile[], erase: boolean): string {
  const size = `${plural(files.length, 'file')} (${bytesText(files.reduce((sum, { bytes }) => sum + bytes, 0))})`;
  if (erase) return `permanently erase all versions of ${size}: ${namesText(files)}`;
  return [`remove ${size}: ${namesText(files)}`, finalText(files)].filter(Boolean).join('. ');
}

/** Returns a warning about the files whose plain removal cannot be undone, or undefined if there are none. */
export function finalText(files: readonly ListedFile[]): string | undefined {
  const final = files.filter(({ removalIsFinal }) => removalIsFinal);
  if (final.length === 0) return undefined;
  return `There is no undo for ${plural(final.length, 'file')} of which the store keeps only one version: ${namesText(final)}`;
}

function namesText(files: readonly ListedFile[]): string {
  const names = files.slice(0, namesShownMax).map(({ name }) => escapeName(name));
  return names.join(', ') + (files.length > namesShownMax ? ` and ${files.length - namesShownMax} more` : '');
}

/**
 * Formats the report for the terminal.
 * @param wereRemoved whether the command ran with `--removed`, which makes the hint about that flag unnecessary
 */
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
    ...changed.map((name) => `  ${escapeName(name)}`),
  ].join('\n');
}
