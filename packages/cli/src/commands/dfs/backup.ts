import { createHash } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { join, dirname } from 'node:path';
import { GrpError } from '@grp/core';
import { linesOf } from '@grp/kv';
import { BackupEncoder, readBackup, recoveryError } from '@grp/node';
import { dfsApi, type ListDocument } from '@grp/node/api';
import type { NodeClient } from '../../client/http-client.ts';
import { makeFolder } from '../cluster/state.ts';
import { fetchFile, type FetchOptions, filePath, hashed, objectHeaders, sendFile, type Found } from './files.ts';
import { openTarget, type Target } from '../../frame/transfer.ts';

/** A version in the list of a store. A restore hands all its fields back to the node, also those that are not named here. */
interface VersionFacts {
  readonly version: number;
  readonly bytes: number;
  readonly sha256: string;
  readonly replicas: number;
  readonly at: string | null;
  readonly deleted?: boolean;
  /** Of an object of S3. */
  readonly attributes?: string;
  /** It was stored in parts, so `sha256` is not that of its content. */
  readonly parts?: true;
}

/** A file and its versions in a backup, oldest first. */
interface FileFacts {
  readonly type: 'file';
  readonly name: string;
  readonly keep: number;
  readonly versions: readonly VersionFacts[];
  /** The version was put during the backup, and replaces the newest one before it. */
  readonly continues?: boolean;
}

/** The summary in a backup of the file store. */
interface StoreFacts {
  readonly kind: 'dfs';
  readonly files: number;
  readonly bytes: number;
  readonly at: string;
}

/**
 * The parts of a backup after its head. The content follows each `version`. `discard`: the content before it is not
 * complete.
 */
type StorePart =
  | FileFacts
  | { readonly type: 'version'; readonly index: number }
  | { readonly type: 'discard' }
  | { readonly type: 'missing'; readonly name: string; readonly version: number; readonly problem: string };

/** A file of this size or less is in memory, so that several can be read or stored at once. */
const smallBytesMax = 262_144;
const smallAtOnce = 16;

interface StoreBackupOptions {
  readonly clients: readonly NodeClient[];
  readonly signal: AbortSignal;
  readonly write: (bytes: Uint8Array) => Promise<void>;
  readonly onHead: (facts: StoreFacts) => void;
}

/**
 * Writes all versions of all files at one time. If a version was deleted meanwhile because of newer ones, it is left
 * out. If it was the newest one, the present newest one replaces it. The report names the versions that could not be read.
 */
export async function backUpStore(options: StoreBackupOptions) {
  const { clients, signal, write, onHead } = options;
  const encoder = new BackupEncoder();
  const lines = inventoryOf(clients, signal);
  const { files, bytes, at } = (await lines.next()).value as Omit<StoreFacts, 'kind'>;
  const head: StoreFacts = { kind: 'dfs', files, bytes, at };
  onHead(head);
  await write(encoder.begin());
  await write(encoder.facts(head));
  const missing: { name: string; version: number; problem: string }[] = [];
  let replaced = 0;
  const tell = (part: StorePart): Promise<void> => write(encoder.facts(part));
  const writePiece = async (bytes: Uint8Array): Promise<void> => {
    await write(encoder.headOf(bytes));
    await write(bytes);
  };
  for await (const { file, early } of readAhead(lines, options)) {
    await tell(file);
    for (const [index, { version, deleted }] of file.versions.entries()) {
      await tell({ type: 'version', index });
      if (deleted === true) continue;
      const { pieces = [], ...read } =
        early === undefined ? { problem: await copy(options, writePiece, { name: file.name, version }) } : await early;
      for (const piece of pieces) await writePiece(piece);
      let { problem } = read;
      if (problem === undefined) continue;
      await tell({ type: 'discard' });
      const isNewest = index === file.versions.length - 1;
      if (problem.code === 'DFS_NOT_FOUND' || (isNewest && problem.code === 'DFS_CUT_SHORT')) {
        replaced++;
        if (isNewest) problem = await copyNewest(options, writePiece, file, tell);
        // The file was removed meanwhile.
        if (problem === undefined || problem.code === 'DFS_NOT_FOUND') continue;
        await tell({ type: 'discard' });
      }
      const lost = { name: file.name, version, problem: problem.message };
      missing.push(lost);
      await tell({ type: 'missing', ...lost });
    }
  }
  await write(encoder.end());
  return { ...head, missing, replaced };
}

/**
 * The newest version was deleted meanwhile, because there are newer ones or the file was removed. Copies the present
 * one, whichever it is by then. Returns the problem like `copy`.
 */
async function copyNewest(
  options: StoreBackupOptions,
  write: FetchOptions['write'],
  { name, keep, versions }: FileFacts,
  tell: (part: StorePart) => Promise<void>,
): Promise<GrpError | undefined> {
  const { replicas = 3 } = versions.at(-1) ?? {};
  return copy(options, write, {
    name,
    wantsFacts: true,
    async onFound({ version, bytes, sha256 }, facts) {
      const newest = { version, bytes, sha256, replicas, at: null, ...facts };
      await tell({ type: 'file', name, keep, versions: [newest], continues: true });
      await tell({ type: 'version', index: 0 });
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
    if (cause instanceof GrpError && cause.code !== 'DFS_TARGET_UNWRITABLE') return cause;
    throw cause;
  }
}

async function* inventoryOf(clients: readonly NodeClient[], signal: AbortSignal): AsyncGenerator<object> {
  let problem: unknown;
  for (const client of clients) {
    let answer;
    try {
      answer = await client.download('/v1/dfs/inventory', { headers: objectHeaders, signal });
    } catch (cause) {
      problem = cause;
      if (cause instanceof GrpError && cause.kind === 'unreachable') continue;
      throw cause;
    }
    // The rest of the list waits while the files are copied, so it has no time limit.
    answer.socket.setTimeout(0);
    for await (const line of linesOf(answer)) yield JSON.parse(line) as object;
    return;
  }
  throw problem;
}

/** Functions for the parts of a backup. */
interface Visitor {
  readonly head?: (facts: StoreFacts) => void;
  readonly file?: (file: FileFacts) => Promise<void>;
  /** May read `content` only in part. */
  readonly version: (file: FileFacts, facts: VersionFacts, content: AsyncIterable<Uint8Array>) => Promise<void>;
}

class Discarded extends Error {}

/** Reads a whole backup of a store. @throws GrpError BACKUP_OTHER_KIND, and as `readBackup` */
async function visit(path: string, visitor: Visitor) {
  const parts = readBackup(path);
  const first = await parts.next();
  const head = first.done !== true && first.value.type === 'facts' ? (first.value.facts as StoreFacts) : undefined;
  if (head?.kind !== 'dfs') {
    const context = { file: path, found: 'a Raft group', wanted: 'a file store', command: `grp raft restore ${path}` };
    throw recoveryError('BACKUP_OTHER_KIND', { context });
  }
  visitor.head?.(head);
  const missing: Extract<StorePart, { type: 'missing' }>[] = [];
  let held = await parts.next();
  const content = async function* (): AsyncGenerator<Uint8Array> {
    for (; held.done !== true; held = await parts.next()) {
      if (held.value.type === 'bytes') yield held.value.bytes;
      else if ((held.value.facts as StorePart).type === 'discard') throw new Discarded();
      else return;
    }
  };
  let file: FileFacts | undefined;
  while (held.done !== true) {
    const part = held.value.type === 'facts' ? (held.value.facts as StorePart) : undefined;
    held = await parts.next();
    if (part?.type === 'missing') missing.push(part);
    if (part?.type === 'file') {
      file = part;
      await visitor.file?.(file);
    }
    const facts = part?.type === 'version' ? file?.versions[part.index] : undefined;
    if (file === undefined || facts === undefined) continue;
    try {
      await visitor.version(file, facts, content());
    } catch (cause) {
      if (!(cause instanceof Discarded)) throw cause;
    }
  }
  return { head, missing };
}

/** Reads a whole backup and compares every file with its SHA-256. Changes nothing. */
export async function checkStoreBackup(path: string, onBytes: (bytes: number) => void) {
  let versions = 0;
  const { head, missing } = await visit(path, {
    version: async ({ name }, { sha256: expected, deleted, parts }, content) => {
      const hash = createHash('sha256');
      for await (const bytes of content) {
        hash.update(bytes);
        onBytes(bytes.length);
      }
      if (deleted !== true && parts !== true && hash.digest('hex') !== expected)
        throw recoveryError('BACKUP_FILE_ALTERED', { context: { file: path, name } });
      versions++;
    },
  });
  return { ...head, versions, missing };
}

interface StoreRestoreOptions {
  readonly path: string;
  readonly clients: readonly NodeClient[];
  readonly signal: AbortSignal;
  readonly onHead: (facts: StoreFacts) => void;
  readonly onBytes: (bytes: number) => void;
}

/**
 * Stores all versions in a running store, in order. `present` versions are there from an interrupted restore. Names in
 * `conflicts` have other content in the store, and are not changed. The backup itself lacks the `missing` files.
 */
export async function restoreStore(options: StoreRestoreOptions) {
  const { path, clients, signal, onHead, onBytes } = options;
  const conflicts: string[] = [];
  let put = 0;
  let present = 0;
  const [first] = clients;
  /** How many versions of the present file are there. Infinity: other content is there. */
  let there = Promise.resolve(0);
  const running: Promise<number>[] = [];
  const follow = (next: (count: number) => Promise<number>): void => {
    there = there.then(next);
    there.catch(() => {}); // reported when its turn comes
    running.push(there);
  };
  const { missing } = await visit(path, {
    head: onHead,
    file: async ({ name, versions, continues = false }) => {
      signal.throwIfAborted();
      if (!continues) there = Promise.resolve(0);
      follow(async (before) => {
        if (before === Infinity) return before;
        const stored = await digestsOf(first as NodeClient, name);
        const done = restoredCount(continues ? stored.slice(-1) : stored, versions);
        if (done === undefined && !continues) conflicts.push(name);
        return done ?? (continues ? 0 : Infinity);
      });
    },
    version: async ({ name, keep, versions }, facts, content) => {
      const restore = async (count: number, source: typeof content | readonly Buffer[]): Promise<number> => {
        const isThere = versions.indexOf(facts) < count;
        if (isThere) for await (const bytes of source) onBytes(bytes.length);
        else if (facts.deleted === true) await removeAgain(first as NodeClient, { name, keep }, facts);
        else await putVersion(options, { name, keep }, facts, source);
        if (!isThere) put++;
        else if (count !== Infinity) present++;
        return count;
      };
      if (facts.bytes > smallBytesMax) await restore(await there, content);
      else {
        const bytes = await buffer(content);
        follow((count) => restore(count, [bytes]));
      }
      while (running.length > smallAtOnce) await running.shift();
    },
  });
  await Promise.all(running);
  return { put, present, conflicts, missing };
}

/** The headers with which a node stores a version as it was: with its time, and for an object with its id. */
function restoreHeaders({ attributes, ...facts }: VersionFacts): Record<string, string> {
  return {
    ...objectHeaders,
    'grp-restored': encodeURIComponent(JSON.stringify(facts)),
    ...(attributes !== undefined && { 'grp-attributes': encodeURIComponent(attributes) }),
  };
}

/** A file that keeps so many versions keeps its deletion markers, too. */
const keepsAll = 100_000;

/** Nodes of older releases store no deletion marker as the first version of an object. */
async function removeAgain(
  client: NodeClient,
  { name, keep }: Pick<FileFacts, 'name' | 'keep'>,
  facts: VersionFacts,
): Promise<void> {
  const headers = { ...restoreHeaders(facts), 'grp-keeps-all': String(keep >= keepsAll) };
  await client.delete(filePath(name), headers).catch((cause: unknown) => {
    if (!(cause instanceof GrpError) || cause.kind !== 'not-found') throw cause;
  });
}

async function putVersion(
  { clients, signal, onBytes }: StoreRestoreOptions,
  { name, keep }: Pick<FileFacts, 'name' | 'keep'>,
  facts: VersionFacts,
  content: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<void> {
  let failure: unknown;
  const read = async function* (): AsyncGenerator<Uint8Array> {
    try {
      yield* content;
    } catch (cause) {
      failure = cause;
      throw cause;
    }
  };
  const source = {
    bytes: facts.bytes,
    again: false,
    read: (onRead: (bytes: number) => void) => hashed(read(), onRead),
    close: async () => {},
  };
  await sendFile({
    clients,
    name,
    source,
    keep,
    replicas: facts.replicas,
    headers: restoreHeaders(facts),
    signal,
    onBytes,
  }).catch((cause: unknown) => {
    throw failure ?? cause;
  });
}

/**
 * How many versions of a backup an earlier restore has stored. The existing versions must be among them, in their
 * order. Undefined: the store has other content. Discarded versions of the backup are never stored.
 */
export function restoredCount(
  there: readonly string[],
  versions: readonly Pick<VersionFacts, 'sha256' | 'parts'>[],
): number | undefined {
  let next = 0;
  for (const sha256 of there) {
    while (next < versions.length && versions[next]?.sha256 !== sha256 && !versions[next]?.parts) next++;
    if (next === versions.length) return undefined;
    next++;
  }
  return next;
}

/** The hashes of the versions in a store, oldest first. */
async function digestsOf(client: NodeClient, name: string): Promise<readonly string[]> {
  try {
    const { versions } = await client.ask(dfsApi.versions, { name });
    return versions.map(({ sha256 }) => sha256).toReversed();
  } catch (cause) {
    if (cause instanceof GrpError && cause.kind === 'not-found') return [];
    throw cause;
  }
}

/** The directory for files whose names cannot be paths. */
const otherFolder = 'grp-renamed';

/**
 * Chooses a path in a directory for each name in a store. Names that some file systems do not distinguish (`A` and `a`,
 * `a//b` and `a/b`), that are no path inside the directory, and a file with the name of a directory (`a` and `a/b`), get a number instead, on every system.
 */
export function exportPlaces(dir: string) {
  /** The files whose names cannot be their paths. */
  const renamed: { readonly name: string; readonly path: string }[] = [];
  const files = new Set<string>();
  const folders = new Set<string>([otherFolder]);
  const claim = (name: string): boolean => {
    const parts = name.normalize('NFC').toLowerCase().split('/');
    // S3 clients can store `a/../../b`. A backslash separates directories on some systems, and no system supports longer parts.
    const isPath = parts.every((part) => !/^\.{0,2}$|[\\\0]/.test(part) && Buffer.byteLength(part) <= 255);
    const whole = parts.join('/');
    const above = parts.slice(1).map((_, index) => parts.slice(0, index + 1).join('/'));
    if (!isPath || files.has(whole) || folders.has(whole)) return false;
    if (above[0] === otherFolder || above.some((folder) => files.has(folder))) return false;
    files.add(whole);
    for (const folder of above) folders.add(folder);
    return true;
  };
  /** Call it once for each name. */
  const pathOf = (name: string): string => {
    if (claim(name)) return join(dir, ...name.split('/'));
    const path = join(dir, otherFolder, String(renamed.length + 1));
    renamed.push({ name, path });
    return path;
  };
  return { renamed, pathOf };
}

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
      const written = await exportFile(options, file, places.pathOf(name), local || file.replicas.length === 0);
      if (typeof written === 'string') missing.push({ name, version, bytes, problem: written });
      else if (written !== undefined) {
        done.files++;
        done.bytes += written.bytes;
      }
    }
  };
  await Promise.all(Array.from({ length: filesAtOnce }, work));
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
  let target: Target | undefined;
  try {
    const found = await fetchFile({
      // If there is a newer version meanwhile, the listed one may be deleted.
      version: local ? version : undefined,
      clients,
      name,
      local,
      signal,
      onFound: async () => {
        await makeFolder(dirname(path), { isPlain: true });
        target = await openTarget(path, name, { isPrivate: true, isNameGiven: false });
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
    // An error of the local disk ends the export, because the next file would fail, too.
    if (!(cause instanceof GrpError) || cause.code === 'DFS_TARGET_UNWRITABLE') throw cause;
    return cause.code === 'DFS_CUT_SHORT' || cause.kind === 'unreachable'
      ? 'no server provides a replica'
      : cause.message;
  }
}
