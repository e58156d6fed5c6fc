// Answers queries from the metadata: lookups, listings and version histories. Nothing here changes the state or talks
// to other nodes. For a linearizable read, the caller must first make sure that its state is up to date, as the request
// service does. `answerLocally` is for callers that accept a stale answer.
//
// A "blob" is the content of a version, and its "holders" are the servers that store it according to the log. A removed
// file has a "deletion marker", a version without a blob, as its newest version. The content of a small file is also in
// the metadata itself ("inline") until its holders have written it: see inline-content.ts.
//
// A "manifest" describes one version to a client. A version from an S3 multipart upload has "parts", which are other
// files that hold its content. Parts are among the store's internal files, whose names start with `ownPrefix`.
import { compareNames, nameAfterAll, ownPrefix } from '../names.ts';
import type { BlobId, FileServer, FileSummary, Manifest, ServerId, ServerView } from '../model.ts';
import { failed, type MetaReply, type RequestOf, type MetaRequest } from '../messages.ts';
import type { ServerRecord, VersionRecord } from './records.ts';
import type { MetaState } from './state.ts';

/** The free space of each server, as last reported to the leader. */
export type FreeBytes = ReadonlyMap<ServerId, number>;

const noReports: FreeBytes = new Map();

/** Returns all known servers, with the state's position in the log as the epoch of the view. */
export function viewOf(state: MetaState, free: FreeBytes = noReports): ServerView {
  const servers = [...state.servers.values()].map((server) => serverOf(server, free));
  return { epoch: state.position, servers };
}

/**
 * Answers a lookup of the given version of a file, or of its newest version if none is given. The reply includes the
 * content if it is still inline and has at most `inlineMax` bytes.
 */
export function lookup(
  state: MetaState,
  { name, version, inlineMax = 0 }: Omit<RequestOf<'lookup'>, 'kind'>,
): MetaReply {
  const record = version === undefined ? state.newest(name) : state.files.version(name, version);
  if (record === undefined) return { kind: 'not-found' };
  if (record.blob === undefined) return { kind: 'not-found', deletedAt: record.version };
  const content = record.parts === undefined && record.bytes <= inlineMax ? state.inline.get(record.blob) : undefined;
  const manifest = state.manifest(name, record);
  // A client that gets the content with the reply needs no servers to read from.
  if (content !== undefined) return { kind: 'found', manifest, holders: [], content };
  const holders = holdersOf(state, record);
  // After a restart of all servers, a blob has no holder until a server reports it, which takes a while with millions
  // of blobs. In the meantime, let the client try every server that is up.
  return {
    kind: 'found',
    manifest,
    holders: holders.length > 0 ? holders : viewOf(state).servers.filter(({ up }) => up),
  };
}

/** The content of a small file from a log entry, which a file server has to write to its disk. */
export interface InlineBlob {
  readonly blob: BlobId;
  readonly content: Uint8Array;
  readonly sha256: string;
}

/**
 * Returns up to `limit` small files whose content is in the metadata and that the server `node` has to write to its
 * disk. These are the files that list it as a holder but that it has not confirmed yet, and the files that have no
 * holder at all, as happens after a restart of all servers.
 * @param isCorrupt whether the server has found its replica corrupt. It then has to write the content again, because
 * the repair copies only between servers, and the metadata may have the last good copy.
 * @param mayBeWrongDisk whether the server's disk may belong to another store. If so, files without a holder are left
 * out. The metadata would release their content once it is on that disk, and it would be lost when the right disk is
 * put back.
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

/** Lists a page of the files whose names start with `prefix`, in UTF-8 byte order. Removed files are left out. */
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

/** A page of removed files ends after this many names have been scanned, because the scan blocks the event loop. */
const namesScannedMax = 10_000;

interface RemovedPage {
  /** `removedAs` is the version number of the file's deletion marker. */
  readonly files: readonly (FileSummary & { readonly removedAs?: number })[];
  /** The value of `after` for the next page, or undefined at the end. Even an empty page can have a next page. */
  readonly next?: string | undefined;
}

/** Like `listFiles`, but lists removed files that still have content. Each is shown as its last version with a blob. */
export function listRemoved(
  state: MetaState,
  { prefix, after, limit }: Omit<RequestOf<'list'>, 'kind'>,
  scannedMax = namesScannedMax,
): RemovedPage {
  const files: RemovedPage['files'][number][] = [];
  let scanned = 0;
  for (const name of visibleNames(state, prefix, after, { withRemoved: true })) {
    if (name === after) continue;
    const { blob, version: removedAs } = state.newest(name) as VersionRecord;
    // Skip an overdue file: it was erased, and its versions only remain until the master has purged them.
    for (const record of blob === undefined && !state.overdue.has(name) ? state.files.history(name) : []) {
      if (record.blob === undefined) continue;
      files.push({ ...state.manifest(name, record), removedAs });
      break;
    }
    if (files.length === limit || ++scanned === scannedMax) return { files, next: name };
  }
  return { files };
}

/** Yields the names with a prefix, starting at `from`. Jumps over the store's internal files. */
function* visibleNames(
  state: MetaState,
  prefix: string,
  from = prefix,
  { withRemoved = false } = {},
): Generator<string> {
  for (const name of state.namesWith(prefix, from, withRemoved)) {
    if (name.startsWith(ownPrefix)) {
      yield* state.namesWith(prefix, nameAfterAll(ownPrefix) as string, withRemoved);
      return;
    }
    yield name;
  }
}

/** A page of `browse` ends once its names and attributes exceed this many characters. A message is limited to 4 MiB. */
const browsedMax = 500_000;

/**
 * Lists a page of files as S3 does: their newest versions, or all versions with `history`. Names that contain the
 * delimiter after the prefix are rolled up into a common prefix. For example, with the delimiter `/`, `a/x` and `a/y`
 * are listed once, as `a/`. The scan jumps over such names, so its time depends on the size of the page and not on the
 * size of the bucket.
 */
export function browse(state: MetaState, request: Omit<RequestOf<'browse'>, 'kind'>): MetaReply {
  const { prefix, after, afterVersion, delimiter = '', limit, history = false } = request;
  const [versions, prefixes]: [Manifest[], string[]] = [[], []];
  let length = 0;
  const isFull = (): boolean => versions.length + prefixes.length >= limit || length > browsedMax;

  // The inner loop stops at each common prefix, and the outer loop resumes after all names with that prefix.
  for (let from: string | undefined = after ?? prefix; from !== undefined;) {
    let next: string | undefined;
    for (const name of state.namesWith(prefix, from, history)) {
      const end = delimiter === '' ? -1 : name.indexOf(delimiter, prefix.length);
      if (end !== -1) {
        const common = name.slice(0, end + delimiter.length);
        next = nameAfterAll(common);
        // An earlier page has already covered this common prefix.
        if (after !== undefined && compareNames(common, after) <= 0) break;
        if (isFull()) return { kind: 'browsed', versions, prefixes, more: true };
        prefixes.push(common);
        break;
      }

      // The previous page ended with the file `after`. With `afterVersion`, its older versions are still to be listed.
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

/** Lists a file's versions, newest first, including deletion markers. With `before`, lists only lower numbers. */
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
    return server?.up === true ? [serverOf(server, noReports)] : [];
  });
}

/** Describes a server for clients. A server whose free space has not been reported appears to have unlimited room. */
export function serverOf({ id, incarnation, address, zone, up }: ServerRecord, free: FreeBytes): FileServer {
  return { id, incarnation, address, zone, freeBytes: free.get(id) ?? Number.MAX_SAFE_INTEGER, up };
}

/**
 * Answers a read from this node's copy of the metadata, without needing a majority. The copy may lack the latest
 * changes, so its lists of holders may be stale. A lookup therefore names all servers in `reached` (those that the
 * caller can reach), with the known holders first.
 *
 * It answers `lookup`, `list`, `browse` and `versions`, and ignores a `rot-report` (a report of a corrupt replica). Any
 * other request, including `stat`, gets the error DFS_META_NO_QUORUM.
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
      return { kind: 'done' }; // the report is dropped, because the master may be unreachable
    default:
      return failed('DFS_META_NO_QUORUM', 'this replica is read-only');
  }
}

/**
 * Whether the request's id was already used for a different file. The log remembers results by request id alone. So if
 * a photo and its thumbnail are put with the same id, only the photo is stored, but both puts get its version. The
 * request service uses this check to report an error instead of that false success.
 */
export function isIdOfOtherFile({ requests, files, blobs }: MetaState, request: MetaRequest): boolean {
  if (request.kind !== 'commit-put' && request.kind !== 'remove') return false;
  const { requestId, name, restoredVersion } = request;
  const isOther = requests.hasOtherName(requestId, name);
  if (isOther !== undefined) return isOther;

  // The table does not know the name, because the result came from a snapshot. The only evidence left is that the
  // remembered version belongs to some other file.
  const result = requests.get(requestId);
  if (result?.kind !== 'committed' || restoredVersion !== undefined) return false;
  return files.version(name, result.version) === undefined && blobs.hasVersion(result.version);
}

/**
 * Whether the request's id was already used for a different change of the same file: a put of other content, or a
 * removal instead of a put or the reverse. As in `isIdOfOtherFile`, the log has ignored such a request.
 */
export function isIdOfOtherContent({ requests, files }: MetaState, request: MetaRequest): boolean {
  if (request.kind !== 'commit-put' && request.kind !== 'remove') return false;
  const { requestId, name } = request;
  // A deletion marker has an empty SHA-256.
  const sha256 = request.kind === 'commit-put' ? request.sha256 : '';
  const differs = requests.hasOtherContent(requestId, sha256);
  if (differs !== undefined) return differs;

  // A result from a snapshot can be checked only while the store still has its version.
  const first = requests.get(requestId);
  const stored = first?.kind === 'committed' ? files.version(name, first.version) : undefined;
  return stored !== undefined && stored.sha256 !== sha256;
}
