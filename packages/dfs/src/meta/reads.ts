import { compareNames, nameAfterAll, ownPrefix } from '../names.ts';
import type { BlobId, FileServer, FileSummary, Manifest, ServerId, ServerView } from '../model.ts';
import { failed, type MetaReply, type RequestOf, type MetaRequest } from '../messages.ts';
import type { ServerRecord, VersionRecord } from './records.ts';
import type { MetaState } from './state.ts';

/** The free space of each server, as last reported to the leader. */
export type FreeBytes = ReadonlyMap<ServerId, number>;

const none: FreeBytes = new Map();

/** The servers in this state, and its epoch. */
export function viewOf(state: MetaState, free: FreeBytes = none): ServerView {
  const servers = [...state.servers.values()].map((server) => serverOf(server, free));
  return { epoch: state.position, servers };
}

const tooOld = failed('DFS_REQUEST_INVALID', 'the file has several parts, which this client cannot read; upgrade it');

/** The response to a lookup: the newest version, or the one that is asked for. */
export function lookup(
  state: MetaState,
  { name, version, inlineMax = 0, readsParts }: Omit<RequestOf<'lookup'>, 'kind'>,
): MetaReply {
  const found = version === undefined ? state.newest(name) : state.files.version(name, version);
  if (found === undefined) return { kind: 'not-found' };
  if (found.blob === undefined) return { kind: 'not-found', deletedAt: found.version };
  if (found.parts !== undefined && readsParts !== true) return tooOld;
  const content = found.parts === undefined && found.bytes <= inlineMax ? state.inline.get(found.blob) : undefined;
  const manifest = state.manifest(name, found);
  // A reader that has the content asks no file server.
  if (content !== undefined) return { kind: 'found', manifest, holders: [], content };
  const holders = holdersOf(state, found);
  // After a restart of all servers, replicas count only when they are reported, which takes a while for millions of
  // them.
  return {
    kind: 'found',
    manifest,
    holders: holders.length > 0 ? holders : viewOf(state).servers.filter(({ up }) => up),
  };
}

/** Content from a log entry that a file server has to store. */
export interface InlineBlob {
  readonly blob: BlobId;
  readonly content: Uint8Array;
  readonly sha256: string;
}

/**
 * The content that this server has to store, because the log already counts its replica, or counts no replica at all,
 * as after a restart of all servers.
 * @param isCorrupt whether the server has found its replica corrupt. It then stores the content again, because the repair
 * copies only from servers, and the log may have the last good copy.
 * @param mayBeWrongDisk the server's disk may belong to another store. Content without a replica then stays in the log.
 * Otherwise, the log would drop it after a start with exchanged disks, and it would leave with them.
 */
export function inlineFor(
  { inline, blobs }: MetaState,
  node: ServerId,
  limit = Infinity,
  isCorrupt: (blob: BlobId) => boolean = () => false,
  mayBeWrongDisk = false,
): readonly InlineBlob[] {
  const due: InlineBlob[] = [];
  for (const { blob, content, storedBy } of inline.entries()) {
    const record = storedBy.has(node) && !isCorrupt(blob) ? undefined : blobs.get(blob);
    if (record === undefined) continue;
    const isDue = record.holders.length === 0 ? !mayBeWrongDisk : record.holders.includes(node);
    if (!isDue) continue;
    if (due.push({ blob, content, sha256: record.sha256 }) >= limit) break;
  }
  return due;
}

/** Like `lookup` of the newest version, but also finds a deletion marker. */
export function stat(state: MetaState, name: string): MetaReply {
  const newest = state.newest(name);
  if (newest === undefined) return { kind: 'not-found' };
  return { kind: 'found', manifest: state.manifest(name, newest), holders: holdersOf(state, newest) };
}

/** Files whose names start with `prefix`, without removed ones, in the order of the names' bytes. */
export function listFiles(
  state: MetaState,
  { prefix, after, limit }: { readonly prefix: string; readonly after?: string | undefined; readonly limit: number },
): MetaReply {
  const files: FileSummary[] = [];
  for (const name of visibleNames(state, prefix, after)) {
    if (name === after) continue;
    if (files.length === limit) return { kind: 'listed', files, more: true };
    const { version, bytes, at, holders } = state.manifest(name, state.newest(name) as VersionRecord);
    files.push({ name, version, bytes, at, holders });
  }
  return { kind: 'listed', files, more: false };
}

/** A page of removed files ends after so many names, because the node does nothing else meanwhile. */
const namesScannedMax = 10_000;

/** `removedAs`: the version of the deletion marker. A page can be empty although it has a `next`. */
interface RemovedPage {
  readonly files: readonly (FileSummary & { readonly removedAs?: number })[];
  readonly next?: string | undefined;
}

/** As `listFiles`, for removed files that still have content: each with its last version before the removal. */
export function listRemoved(
  state: MetaState,
  { prefix, after, limit }: Omit<RequestOf<'list'>, 'kind'>,
  scannedMax = namesScannedMax,
): RemovedPage {
  const files: RemovedPage['files'][number][] = [];
  let scanned = 0;
  for (const name of visibleNames(state, prefix, after, true)) {
    if (name === after) continue;
    const { blob, version: removedAs } = state.newest(name) as VersionRecord;
    // An overdue file was erased, and only waits for its purge.
    for (const record of blob === undefined && !state.overdue.has(name) ? state.files.history(name) : []) {
      if (record.blob === undefined) continue;
      files.push({ ...state.manifest(name, record), removedAs });
      break;
    }
    if (files.length === limit || ++scanned === scannedMax) return { files, next: name };
  }
  return { files };
}

/** The names of files with a prefix, without the store's own. */
function* visibleNames(state: MetaState, prefix: string, from = prefix, withRemoved = false): Generator<string> {
  for (const name of state.namesWith(prefix, from, withRemoved)) {
    if (name.startsWith(ownPrefix)) {
      yield* state.namesWith(prefix, nameAfterAll(ownPrefix) as string, withRemoved);
      return;
    }
    yield name;
  }
}

/** Attributes in one response, in characters. A message has at most 4 MiB. */
const browsedMax = 500_000;

/** The versions of files as a client of S3 lists them. The time depends on the length of the response, not on that of the bucket. */
export function browse(state: MetaState, request: Omit<RequestOf<'browse'>, 'kind'>): MetaReply {
  const { prefix, after, afterVersion, delimiter = '', limit, history = false } = request;
  const [versions, prefixes]: [Manifest[], string[]] = [[], []];
  let length = 0;
  const isFull = (): boolean => versions.length + prefixes.length >= limit || length > browsedMax;
  for (let from: string | undefined = after ?? prefix; from !== undefined;) {
    let next: string | undefined;
    for (const name of state.namesWith(prefix, from, history)) {
      const end = delimiter === '' ? -1 : name.indexOf(delimiter, prefix.length);
      if (end !== -1) {
        const common = name.slice(0, end + delimiter.length);
        next = nameAfterAll(common);
        if (after !== undefined && compareNames(common, after) <= 0) break;
        if (isFull()) return { kind: 'browsed', versions, prefixes, more: true };
        prefixes.push(common);
        break;
      }
      if (name === after && afterVersion === undefined) continue;
      const before = name === after ? afterVersion : undefined;
      for (const record of history ? state.files.history(name, before) : [state.newest(name) as VersionRecord]) {
        if (isFull()) return { kind: 'browsed', versions, prefixes, more: true };
        length += name.length + (record.attributes?.length ?? 0);
        versions.push(state.manifest(name, record));
      }
    }
    from = next;
  }
  return { kind: 'browsed', versions, prefixes, more: false };
}

/** Newest first, deletion markers included. `before`: only those with lower numbers. */
export function versionsOf(state: MetaState, name: string, limit: number, before?: number): MetaReply {
  const versions: Manifest[] = [];
  for (const record of state.files.history(name, before)) {
    if (versions.length >= limit) break;
    versions.push(state.manifest(name, record));
  }
  return versions.length === 0 ? { kind: 'not-found' } : { kind: 'versions-listed', versions };
}

function holdersOf(state: MetaState, { holders = [] }: VersionRecord): readonly FileServer[] {
  return holders.flatMap((id) => {
    const server = state.servers.get(id);
    return server?.up === true ? [serverOf(server, none)] : [];
  });
}

export function serverOf({ id, incarnation, address, zone, up }: ServerRecord, free: FreeBytes): FileServer {
  return { id, incarnation, address, zone, freeBytes: free.get(id) ?? Number.MAX_SAFE_INTEGER, up };
}

/**
 * Serves a read from this node's replica of the metadata, for a store without a majority. The replica may lack the last
 * changes. The holders of a file are not certain then, so the response names every server that can be reached.
 */
export function answerLocally(state: MetaState, request: MetaRequest, reached: readonly FileServer[]): MetaReply {
  switch (request.kind) {
    case 'lookup': {
      const reply = lookup(state, request);
      if (reply.kind !== 'found') return reply;
      const known = new Set(reply.manifest.holders);
      const first = reached.filter(({ id }) => known.has(id));
      return { ...reply, holders: [...first, ...reached.filter(({ id }) => !known.has(id))] };
    }
    case 'list':
      return listFiles(state, request);
    case 'browse':
      return browse(state, request);
    case 'versions':
      return versionsOf(state, request.name, request.limit, request.before);
    case 'rot-report':
      return { kind: 'done' }; // the log has no majority
    default:
      return failed('DFS_META_NO_QUORUM', 'this replica is read-only');
  }
}

/**
 * The log remembers outcomes by request id alone. For example, a photo and its thumbnail are put with one id: the log stores
 * only the photo, and gives both its version. After a snapshot, the only proof is that another file has this version.
 */
export function isIdOfOtherFile({ requests, files, blobs }: MetaState, request: MetaRequest): boolean {
  if (request.kind !== 'commit-put' && request.kind !== 'remove') return false;
  const { requestId, name, restoredVersion } = request;
  const isOther = requests.hasOtherName(requestId, name);
  if (isOther !== undefined) return isOther;

  const result = requests.get(requestId);
  if (result?.kind !== 'committed' || restoredVersion !== undefined) return false;
  return files.version(name, result.version) === undefined && blobs.hasVersion(result.version);
}
