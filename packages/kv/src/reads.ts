// Evaluates range requests against a `Store`, with the filters, sorting and limit of etcd's API.
//
// `KvService` calls `readRange` for ordinary reads, and `KvState` calls it for the reads in a transaction. `KvState`
// also uses `bytesOfRange` and `bytesOfResponse` to estimate the size of a response, so that it can refuse an oversized
// command before changing anything. Those estimates decide the outcome of commands in the log, so all servers must
// compute the same numbers.
import { bytesOf, keyOf, onlyKey, rangeOf, sortOrders, sortTargets } from './bytes.ts';
import { kvError } from './errors.ts';
import type { KeyValue, RangeResponse, RangeRequest, TxnResponse } from './messages.ts';
import { sizeOf, versionBytes, type Store, type StoredVersion, type Version } from './store.ts';

/** Is told the size of a response before that is built, and throws if there is no memory for it. */
export type MustFit = (bytes: number) => void;

/**
 * Answers a range request from the store, at the requested revision or else the current one.
 * @throws GrpError KV_COMPACTED, KV_REVISION_FUTURE, KV_ANSWER_TOO_LARGE
 */
export function readRange(store: Store, request: RangeRequest, bytesMax: number, mustFit?: MustFit): RangeResponse {
  const { countOnly, keysOnly } = request;
  const versions = readVersions(store, request);
  const { shown, more, seen, bytes } = countOnly ? emptySelection : select(versions, request, bytesMax);
  mustFit?.(bytes);
  const { key, rangeEnd } = request;
  const count = seen ?? store.count(rangeOf(key, rangeEnd) ?? onlyKey(keyOf(key)), revisionOf(request));
  return { kvs: shown.map((version) => keyValueOf(version, keysOnly)), more, count: BigInt(count) };
}

/** The versions that a range request returns. */
interface Selection {
  readonly shown: readonly StoredVersion[];
  /** Whether the limit has cut off further versions. */
  readonly more: boolean;
  /** The number of keys in the range before filtering, or undefined if the range was not scanned to its end. */
  readonly seen: number | undefined;
  readonly bytes: number;
}

const emptySelection: Selection = { shown: [], more: false, seen: undefined, bytes: 0 };

/** Applies the filters, the order and the limit of a request. @throws GrpError KV_ANSWER_TOO_LARGE */
function select(versions: Iterable<StoredVersion>, request: RangeRequest, bytesMax: number): Selection {
  const limit = request.limit > 0n ? Number(request.limit) : Infinity;
  const isWanted = filterOf(request);
  const order = needsSorting(request) ? orderOf(request) : undefined;
  let bytes = 0;
  const addToResponseSize = (version: StoredVersion): void => {
    bytes += responseBytesOf(version, request);
    if (bytes > bytesMax) throw kvError('KV_ANSWER_TOO_LARGE', { context: { max: bytesMax } });
  };

  const found: StoredVersion[] = [];
  // Normally every version in `found` is returned, so an oversized response can be refused during the scan. With both
  // sorting and a limit, the size is known only after the sort.
  const returnsAllFound = order === undefined || limit === Infinity;
  let seen = 0;
  for (const version of versions) {
    seen++;
    if (!isWanted(version)) continue;
    if (order === undefined && found.length === limit) return { shown: found, more: true, seen: undefined, bytes };
    if (returnsAllFound) addToResponseSize(version);
    found.push(version);
  }

  if (order !== undefined) found.sort(order);
  const shown = found.length > limit ? found.slice(0, limit) : found;
  if (!returnsAllFound) for (const version of shown) addToResponseSize(version);
  return { shown, more: found.length > limit, seen, bytes };
}

function responseBytesOf(version: StoredVersion, { keysOnly }: RangeRequest): number {
  return sizeOf(version) - (keysOnly ? version.content.length : 0);
}

/**
 * Returns an upper bound for the bytes that a read in a transaction returns. The values that the transaction itself
 * writes are not included, so the caller has to add them.
 *
 * Keys that earlier operations of the transaction change (`isChanged`) are skipped before the limit is applied, because
 * later keys may take their place. For example, after a deletion of `a`, a read with a limit of 1 returns `b`.
 * @throws GrpError KV_COMPACTED, KV_REVISION_FUTURE
 */
export function bytesOfResponse(store: Store, request: RangeRequest, isChanged: (key: string) => boolean): number {
  function* unchanged(): Generator<StoredVersion, void, void> {
    for (const version of readVersions(store, request)) {
      if (request.revision > 0n || !isChanged(version.key)) yield version;
    }
  }
  return select(unchanged(), request, Infinity).bytes;
}

/** Returns the size of what the reads of a transaction have returned, counted as for a range. */
export function bytesOfTxnResponse({ responses }: TxnResponse): number {
  let bytes = 0;
  for (const { response } of responses) {
    if (response.case === 'responseTxn') bytes += bytesOfTxnResponse(response.value);
    if (response.case !== 'responseRange') continue;
    for (const { key, value } of response.value.kvs) bytes += key.length + value.length + versionBytes;
  }
  return bytes;
}

/**
 * Returns the total size of the keys and values in a range. Stops counting once the total exceeds `bytesMax`.
 * @throws GrpError KV_COMPACTED, KV_REVISION_FUTURE
 */
export function bytesOfRange(
  store: Store,
  request: Pick<RangeRequest, 'key' | 'rangeEnd' | 'revision'>,
  bytesMax: number,
): number {
  let bytes = 0;
  for (const version of readVersions(store, request)) {
    bytes += sizeOf(version);
    if (bytes > bytesMax) break;
  }
  return bytes;
}

/** Whether a request returns keys, but may leave out part of its range because of a limit, a filter or `keysOnly`. */
export function isPartial(request: RangeRequest): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision, limit } = request;
  const bounds = [limit, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision];
  return !request.countOnly && (request.keysOnly || bounds.some((bound) => bound > 0n));
}

/** Converts a stored version to the message that clients receive. A deletion has only a key and a revision. */
export function keyValueOf(version: Version, keysOnly = false): KeyValue {
  return {
    key: bytesOf(version.key),
    createRevision: BigInt(version.createdRevision),
    modRevision: BigInt(version.revision),
    version: BigInt(version.version),
    value: keysOnly ? new Uint8Array(0) : version.value,
    lease: version.lease,
  };
}

function revisionOf({ revision }: Pick<RangeRequest, 'revision'>): number | undefined {
  return revision > 0n ? Number(revision) : undefined;
}

function readVersions(
  store: Store,
  { key, rangeEnd, revision }: Pick<RangeRequest, 'key' | 'rangeEnd' | 'revision'>,
): Iterable<StoredVersion> {
  const at = revisionOf({ revision });
  if (at !== undefined) store.checkRevision(at);
  const range = rangeOf(key, rangeEnd);
  if (range !== undefined || at !== undefined) return store.range(range ?? onlyKey(keyOf(key)), at);
  const version = store.get(keyOf(key));
  return version === undefined ? [] : [version];
}

/** The store yields keys in ascending order, so only other orders need a sort. */
function needsSorting({ sortOrder, sortTarget }: RangeRequest): boolean {
  return sortTarget !== sortTargets.key || sortOrder === sortOrders.descending;
}

function filterOf(request: RangeRequest): (version: Version) => boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  const modMin = Number(minModRevision);
  const modMax = Number(maxModRevision) || Infinity;
  const createMin = Number(minCreateRevision);
  const createMax = Number(maxCreateRevision) || Infinity;
  return ({ revision, createdRevision }) =>
    revision >= modMin && revision <= modMax && createdRevision >= createMin && createdRevision <= createMax;
}

function orderOf({ sortOrder, sortTarget }: RangeRequest): (a: Version, b: Version) => number {
  const sign = sortOrder === sortOrders.descending ? -1 : 1;
  const compare = comparisons[sortTarget] ?? byKey;
  return (a, b) => sign * compare(a, b);
}

type Comparison = (a: Version, b: Version) => number;

const byKey: Comparison = (a, b) => (a.key < b.key ? -1 : 1);

/** The comparison for each sort target, indexed by the values of `sortTargets`. */
const comparisons: readonly Comparison[] = [
  byKey,
  (a, b) => a.version - b.version,
  (a, b) => a.createdRevision - b.createdRevision,
  (a, b) => a.revision - b.revision,
  (a, b) => compareBytes(a.value, b.value),
];

/** Compares bytes lexicographically, like `memcmp`. The result is negative if `a` sorts before `b`. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  for (let at = 0; at < length; at++) {
    const difference = (a[at] as number) - (b[at] as number);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}
