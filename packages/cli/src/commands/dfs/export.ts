// Copies the newest versions of files into a directory, also from a store without a majority.
import { dirname, sep } from 'node:path';
import { GrpError, problemOf } from '@grp/core';
import { dfsApi, type ListDocument } from '@grp/node/api';
import type { NodeClient } from '../../client/http-client.ts';
import { openTarget, type Target } from '../../frame/transfer.ts';
import { makeFolder } from '../cluster/state.ts';
import { exportPlaces } from './export-places.ts';
import { fetchFile, type Found } from './files.ts';

/** How many files are written at the same time, because small ones mostly wait for the disk. */
const filesAtOnce = 8;
const pageFiles = 1_000;

/**
 * The result of an export. `missing` files could not be read, and `renamed` ones have names that cannot be paths, such as `a` if
 * there is also `a/b`. `local`: there was no majority, so the names come from one node's own replica of the metadata.
 */
export type ExportReport = Awaited<ReturnType<typeof exportFiles>>;

interface ExportOptions {
  readonly clients: readonly NodeClient[];
  readonly prefix: string;
  readonly dir: string;
  readonly signal: AbortSignal;
  readonly onBytes: (bytes: number) => void;
}

/** Writes the newest version of every file that can still be read. Others are listed in the result. */
export async function exportFiles(options: ExportOptions) {
  const { clients, prefix, dir, signal } = options;
  await makeFolder(dir, { isPlain: true });
  const { client, local } = await findSource(clients, prefix);
  const done = { files: 0, bytes: 0 };
  const missing: { name: string; version: number; bytes: number; problem: string }[] = [];
  const places = exportPlaces(dir);
  const files = listed(client, prefix, local);
  const work = async (): Promise<void> => {
    for await (const file of files) {
      signal.throwIfAborted();
      const { name, version, bytes } = file;
      const written = await exportFile(
        options,
        file,
        places.pathOf(name, bytes === 0),
        local || file.replicas.length === 0,
      );
      if (typeof written === 'string') missing.push({ name, version, bytes, problem: written });
      else if (written !== undefined) {
        done.files++;
        done.bytes += written.bytes;
      }
    }
  };
  // A failure ends the list. The other workers finish their files, so that no half of one stays.
  const workers = Array.from({ length: filesAtOnce }, work);
  await Promise.allSettled(workers);
  await Promise.all(workers);
  return { ...done, missing: missing.toSorted((a, b) => (a.name < b.name ? -1 : 1)), renamed: places.renamed, local };
}

/** The first node that can read from the store. Without a majority, the first that responds from its own replica. */
async function findSource(clients: readonly NodeClient[], prefix: string) {
  let problem: unknown;
  for (const local of [false, true])
    for (const client of clients) {
      try {
        await client.ask(dfsApi.ls, { prefix, limit: 1, local: local || undefined });
        return { client, local };
      } catch (cause) {
        problem = cause;
        const mayWork = cause instanceof GrpError && (cause.kind === 'no-quorum' || cause.kind === 'unreachable');
        if (!mayWork) throw cause;
      }
    }
  throw problem;
}

type ListedFile = ListDocument['files'][number];

/** All workers share this generator, and each one takes the next file. */
async function* listed(client: NodeClient, prefix: string, local: boolean): AsyncGenerator<ListedFile> {
  for (let after: string | undefined; ;) {
    const page = await client.ask(dfsApi.ls, { prefix, after, limit: pageFiles, local: local || undefined });
    yield* page.files;
    if (page.next === undefined) return;
    after = page.next;
  }
}

/** Writes one file. Returns the problem, or what was written. Undefined: the file was removed since it was listed. */
async function exportFile(
  { clients, signal, onBytes }: ExportOptions,
  { name, version }: ListedFile,
  path: string,
  local: boolean,
): Promise<Found | string | undefined> {
  const isFolder = path.endsWith(sep);
  let target: Target | undefined;
  let isCreatingFolder = false;
  try {
    const found = await fetchFile({
      // If there is a newer version meanwhile, the listed one may be deleted.
      version: local ? version : undefined,
      clients,
      name,
      local,
      signal,
      onFound: async () => {
        isCreatingFolder = true;
        await makeFolder(isFolder ? path : dirname(path), { isPlain: true });
        isCreatingFolder = false;
        if (!isFolder) target = await openTarget(path, name, { newMode: 0o600, isNameGiven: false });
      },
      write: async (bytes) => {
        await target?.write(bytes);
        onBytes(bytes.length);
      },
      freesPieces: true,
    });
    await target?.finish();
    return found;
  } catch (cause) {
    await target?.discard();
    signal.throwIfAborted();
    if (!local && cause instanceof GrpError && cause.code === 'DFS_NOT_FOUND') return undefined;
    if (isCreatingFolder) return `its directory cannot be created: ${problemOf(cause)}`;
    // Another error of the local disk ends the export, because the next file would fail, too.
    if (!(cause instanceof GrpError) || cause.code === 'DFS_TARGET_UNWRITABLE') throw cause;
    return cause.code === 'DFS_CUT_SHORT' || cause.kind === 'unreachable'
      ? 'no server provides a replica'
      : cause.message;
  }
}
