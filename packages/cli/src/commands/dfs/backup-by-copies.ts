// The backup of nodes up to 0.3.0, which cannot hold an instant: it lists the files, and copies them as a client does.
import { GrpError } from '@grp/core';
import {
  BackupEncoder,
  type FileFacts,
  type MissingVersion,
  type StoreFacts,
  type StoreRecord,
} from '@grp/dfs/internal';
import { linesOf } from '@grp/kv';
import { unreachable } from '../../client/failure.ts';
import type { NodeClient } from '../../client/http-client.ts';
import { fetchFile, objectHeaders, fetchRepair, type FetchOptions } from './files.ts';
import { firstResponse, isUnreachable } from '../../client/group-client.ts';

/** A file of this size or less is in memory, so that several can be read at once. */
const smallBytesMax = 262_144;
const smallAtOnce = 16;
/** How often the files are listed, at most. */
const listsMax = 3;
/** After these errors, only the content of one version is missing. */
const lossCodes: readonly string[] = ['DFS_NOT_FOUND', 'DFS_UNREADABLE', 'DFS_CORRUPT', 'DFS_ALTERED', 'DFS_CUT_SHORT'];

/** Where a backup comes from, and where it goes. */
export interface StoreBackupOptions {
  readonly clients: readonly NodeClient[];
  readonly signal: AbortSignal;
  /** The bytes are valid until it resolves. */
  readonly write: (bytes: Uint8Array) => Promise<void>;
  readonly onHead: (facts: StoreFacts) => void;
}

/**
 * Writes the listed versions. If the newest version of a file was deleted meanwhile, the present one replaces it. If the file
 * is gone, it may have been renamed, so the names that are new by then are copied, too.
 */
export async function backUpByCopies(options: StoreBackupOptions) {
  const { clients, signal, write, onHead } = options;
  const encoder = new BackupEncoder();
  let lines = fetchInventory(clients, signal);
  const { files, bytes, at, position = 0 } = (await lines.next()).value as Omit<StoreFacts, 'kind'>;
  const head: StoreFacts = { kind: 'dfs', files, bytes, at, position };
  onHead(head);
  await write(encoder.begin());
  await write(encoder.facts(head));

  const report: Report = { missing: [], replaced: 0 };
  const names = new Set<string>();
  for (let count = 1; ; count++) {
    const isAnyGone = await copyFiles(options, encoder, withNewNames(lines, names), report);
    if (!isAnyGone || count === listsMax) break;
    lines = fetchInventory(clients, signal);
    await lines.next();
  }

  await write(encoder.end());
  return { ...head, ...report };
}

interface Report {
  readonly missing: MissingVersion[];
  /** Versions that were deleted before their turn. */
  replaced: number;
}

async function* withNewNames(lines: AsyncIterable<object>, names: Set<string>): AsyncGenerator<object> {
  for await (const line of lines as AsyncIterable<Pick<FileFacts, 'name'>>) {
    if (!names.has(line.name)) yield line;
    names.add(line.name);
  }
}

/** True: some of the files were removed before their turn. */
async function copyFiles(
  options: StoreBackupOptions,
  encoder: BackupEncoder,
  lines: AsyncIterable<object>,
  report: Report,
): Promise<boolean> {
  const { write } = options;
  const writeFacts = (part: StoreRecord): Promise<void> => write(encoder.facts(part));
  const writePiece = async (bytes: Uint8Array): Promise<void> => {
    await write(encoder.headOf(bytes));
    await write(bytes);
  };

  let isAnyGone = false;
  /** Returns why a version is lost. Undefined: a client has deleted or replaced it meanwhile. */
  const replace = async (file: FileFacts, isNewest: boolean, problem: GrpError): Promise<GrpError | undefined> => {
    const isDeleted = problem.code === 'DFS_NOT_FOUND' || (isNewest && problem.code === 'DFS_CUT_SHORT');
    if (!isDeleted) return problem;
    report.replaced++;

    const ofNewest = isNewest ? await copyNewest(options, writePiece, file, writeFacts) : undefined;
    const isGone = ofNewest?.code === 'DFS_NOT_FOUND';
    isAnyGone ||= isGone;
    if (ofNewest === undefined || isGone) return undefined;
    await writeFacts({ type: 'discard' });
    return ofNewest;
  };

  for await (const { file, early } of readAhead(lines, options)) {
    await writeFacts(file);
    for (const [index, { version, deleted }] of file.versions.entries()) {
      await writeFacts({ type: 'version', index });
      if (deleted === true) continue;
      const { pieces = [], ...read } =
        early === undefined ? { problem: await copy(options, writePiece, { name: file.name, version }) } : await early;
      for (const piece of pieces) await writePiece(piece);
      if (read.problem === undefined) continue;

      await writeFacts({ type: 'discard' });
      const problem = await replace(file, index === file.versions.length - 1, read.problem);
      if (problem === undefined) continue;
      const lost = { name: file.name, version, problem: problem.message };
      report.missing.push(lost);
      await writeFacts({ type: 'missing', ...lost });
    }
  }
  return isAnyGone;
}

/**
 * The newest version was deleted meanwhile, because there are newer ones or the file was removed. Copies the present
 * one, whichever it is by then. Returns the problem like `copy`.
 */
async function copyNewest(
  options: StoreBackupOptions,
  write: FetchOptions['write'],
  { name, keep, versions }: FileFacts,
  writeFacts: (part: StoreRecord) => Promise<void>,
): Promise<GrpError | undefined> {
  const { replicas = 3 } = versions.at(-1) ?? {};
  return copy(options, write, {
    name,
    wantsFacts: true,
    async onFound({ version, bytes, sha256 }, facts) {
      const newest = { version, bytes, sha256, replicas, at: null, ...facts };
      await writeFacts({ type: 'file', name, keep, versions: [newest], continues: true });
      await writeFacts({ type: 'version', index: 0 });
    },
  });
}

/** The files of a list. `early`: the content of a small file with one version is read while earlier files are written. */
async function* readAhead(lines: AsyncIterable<object>, options: StoreBackupOptions) {
  const read = async (name: string, version: number) => {
    const pieces: Uint8Array[] = [];
    const problem = await copy(options, async (piece) => void pieces.push(piece), { name, version });
    return { pieces, problem };
  };
  const ahead: { readonly file: FileFacts; readonly early: ReturnType<typeof read> | undefined }[] = [];
  for await (const line of lines) {
    const file = { ...(line as Omit<FileFacts, 'type'>), type: 'file' as const };
    const [only, ...others] = file.versions;
    const isEarly = only !== undefined && others.length === 0 && only.bytes <= smallBytesMax;
    const early = isEarly ? read(file.name, only.version) : undefined;
    early?.catch(() => {}); // reported when its turn comes
    ahead.push({ file, early });
    if (ahead.length > smallAtOnce) yield ahead.shift() as (typeof ahead)[number];
  }
  yield* ahead;
}

/** Copies the content of a version. Returns the problem, or undefined if the content is complete and right. */
async function copy(
  { clients, signal }: StoreBackupOptions,
  write: FetchOptions['write'],
  {
    onFound = () => {},
    ...file
  }: Pick<FetchOptions, 'name' | 'version' | 'wantsFacts'> & Partial<Pick<FetchOptions, 'onFound'>>,
): Promise<GrpError | undefined> {
  try {
    await fetchFile({
      ...file,
      clients,
      signal,
      onFound,
      write,
    });
    return undefined;
  } catch (cause) {
    signal.throwIfAborted();
    if (!(cause instanceof GrpError) || !lossCodes.includes(cause.code)) throw cause;
    // The content is lost only if the store still responds.
    if (cause.kind === 'unreachable') await fetchRepair(clients);
    return cause;
  }
}

async function* fetchInventory(clients: readonly NodeClient[], signal: AbortSignal): AsyncGenerator<object> {
  const ask = async (client: NodeClient) =>
    [client.url, await client.download('/v1/dfs/inventory', { headers: objectHeaders, signal })] as const;
  const [url, response] = await firstResponse(clients, ask, isUnreachable);
  // The rest of the list waits while the files are copied, so it has no time limit.
  response.socket.setTimeout(0);
  try {
    for await (const line of linesOf(response)) yield JSON.parse(line) as object;
  } catch (cause) {
    throw unreachable(url, cause as Error, true);
  }
}
