// Implements `grp dfs export`, which copies the newest version of each file into a local directory.
//
// The command also serves to rescue data from a broken store, so it saves as much as it can. A file that cannot be read
// is reported, and the export continues. If the store has no majority, the export switches to "local" reads, for which
// a node uses its own replica of the metadata even though that may be stale.
//
// Several workers take files from one shared listing. export-places.ts chooses the path of each file.
import { dirname, sep } from 'node:path';
import { GrpError } from '@grp/core';
import { problemOf } from '@grp/core/internal';
import { dfsApi, type ListDocument } from '@grp/dfs-server/api';
import type { NodeClient } from '../../client/http-client.ts';
import { openTarget, type Target } from '../../frame/transfer.ts';
import { makeFolder } from '../../client/cluster-state.ts';
import { exportPlaces } from './export-places.ts';
import { fetchFile, mayReadElsewhere, unicodeVariants, type Found } from './files.ts';
import { firstResponse } from '../../client/group-client.ts';

/** How many files are written concurrently. A small file spends most of its time waiting for the disk. */
const filesAtOnce = 8;
const pageFiles = 1_000;

/**
 * The result of an export. `missing` lists the files that could not be read, and `renamed` those whose names could not
 * be used as paths. `local` is true if the store had no majority, so that the list of files may be stale.
 */
export type ExportReport = Awaited<ReturnType<typeof exportFiles>>;

interface ExportOptions {
  readonly clients: readonly NodeClient[];
  readonly prefix: string;
  readonly dir: string;
  readonly signal: AbortSignal;
  readonly onBytes: (bytes: number) => void;
}

/** Writes the newest version of each file whose name starts with `prefix`, and reports those that it cannot read. */
export async function exportFiles(options: ExportOptions) {
  const { prefix, dir, signal } = options;
  const clients = [...options.clients];
  await makeFolder(dir, { isPlain: true });
  const local = await lacksMajority(clients, prefix, signal);
  const done = { files: 0, bytes: 0 };
  const missing: { name: string; version: number; bytes: number; problem: string }[] = [];
  const places = exportPlaces(dir);
  const files = listFiles(clients, prefix, local, signal);
  const work = async (): Promise<void> => {
    for await (const file of files) {
      signal.throwIfAborted();
      const { name, version, bytes } = file;
      const written = await exportFile(
        { ...options, clients: [...clients] },
        file,
        places.pathOf(name, bytes === 0),
        // If no replica is known, use a local read anyway. The node then asks every file server that it can reach.
        local || file.replicas.length === 0,
      );
      if (typeof written === 'string') missing.push({ name, version, bytes, problem: written });
      else if (written !== undefined) {
        done.files++;
        done.bytes += written.bytes;
      }
    }
  };
  // A worker that throws closes the shared generator, so the others stop after their current file. Wait for them before
  // rethrowing, so that no partly written file is left behind.
  const workers = Array.from({ length: filesAtOnce }, work);
  await Promise.allSettled(workers);
  await Promise.all(workers);
  return { ...done, missing: missing.toSorted((a, b) => (a.name < b.name ? -1 : 1)), renamed: places.renamed, local };
}

/**
 * Fetches one page of the list of files. Moves the node that responds to the front of `clients`, so that an
 * unresponsive node delays the export only once.
 */
function listPage(
  clients: NodeClient[],
  query: { prefix: string; limit: number; after?: string; local?: boolean },
  signal: AbortSignal,
) {
  const ask = async (client: NodeClient): Promise<ListDocument> => {
    const page = await client.ask(dfsApi.ls, query, { signal });
    clients.unshift(...clients.splice(clients.indexOf(client), 1));
    return page;
  };
  return firstResponse(clients, ask, mayReadElsewhere);
}

async function lacksMajority(clients: NodeClient[], prefix: string, signal: AbortSignal): Promise<boolean> {
  try {
    await listPage(clients, { prefix, limit: 1 }, signal);
    return false;
  } catch (cause) {
    if (!mayReadElsewhere(cause)) throw cause;
    return true;
  }
}

type ListedFile = ListDocument['files'][number];

/** Yields the files whose names start with `typed`. If there are none, tries its other Unicode forms, like `dfs ls`. */
async function* listFiles(
  clients: NodeClient[],
  typed: string,
  local: boolean,
  signal: AbortSignal,
): AsyncGenerator<ListedFile> {
  for (const prefix of [typed, ...unicodeVariants(typed)]) {
    const query = { prefix, limit: pageFiles, ...(local && { local }) };
    let page = await listPage(clients, query, signal);
    if (page.files.length === 0 && page.next === undefined) continue;

    while (page.next !== undefined) {
      yield* page.files;
      page = await listPage(clients, { ...query, after: page.next }, signal);
    }
    yield* page.files;
    return;
  }
}

/**
 * Writes one file. Returns its description on success, a string with the reason if it could not be saved, or undefined
 * if it has been removed since it was listed.
 */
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
      // Normally ask for the newest version, because a put may have displaced the listed version in the meantime.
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
    // Any other error of the local disk ends the export, because the next file would fail too.
    if (!(cause instanceof GrpError) || cause.code === 'DFS_TARGET_UNWRITABLE') throw cause;
    return cause.code === 'DFS_CUT_SHORT' || cause.kind === 'unreachable'
      ? 'no server provides a replica'
      : cause.message;
  }
}
