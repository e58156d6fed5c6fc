import { bytesOf, keyOf, onlyKey, rangeOf, sortOrders, sortTargets } from './bytes.ts';
import { kvError } from './errors.ts';
import type { KeyValue, RangeResponse, RangeRequest } from './messages.ts';
import { sizeOf, type Store, type StoredVersion, type Version } from './store.ts';

/**
 * Responds to a range request with the current state of the store.
 * @throws GrpError KV_COMPACTED, KV_REVISION_FUTURE, KV_ANSWER_TOO_LARGE
 */
export function readRange(store: Store, request: RangeRequest, bytesMax: number): RangeResponse {
  const { countOnly, keysOnly } = request;
  const versions = readVersions(store, request);
  const { shown, more, seen } = countOnly ? nothing : select(versions, request, bytesMax);
  const { key, rangeEnd } = request;
  const count = seen ?? store.count(rangeOf(key, rangeEnd) ?? onlyKey(keyOf(key)), revisionOf(request));
  return { kvs: shown.map((version) => keyValueOf(version, keysOnly)), more, count: BigInt(count) };
}

/** The versions that a range request returns. */
interface Selection {
  readonly shown: readonly StoredVersion[];
  /** Whether the limit has left some out. */
  readonly more: boolean;
  /** The number of all versions; undefined: they were not all read. */
  readonly seen: number | undefined;
}

const nothing: Selection = { shown: [], more: false, seen: undefined };

/** Applies the filters, the order and the limit of a request. @throws GrpError KV_ANSWER_TOO_LARGE */
function select(versions: Iterable<StoredVersion>, request: RangeRequest, bytesMax: number): Selection {
  const limit = request.limit > 0n ? Number(request.limit) : Infinity;
  const isWanted = filterOf(request);
  const order = needsSorting(request) ? orderOf(request) : undefined;
  let bytes = 0;
  const mustFit = (version: StoredVersion): void => {
    bytes += responseBytesOf(version, request);
    if (bytes > bytesMax) throw kvError('KV_ANSWER_TOO_LARGE', { context: { max: bytesMax } });
  };

  const found: StoredVersion[] = [];
  const isKnownAtOnce = order === undefined || limit === Infinity;
  let seen = 0;
  for (const version of versions) {
    seen++;
    if (!isWanted(version)) continue;
    if (order === undefined && found.length === limit) return { shown: found, more: true, seen: undefined };
    if (isKnownAtOnce) mustFit(version);
    found.push(version);
  }

  if (order !== undefined) found.sort(order);
  const shown = found.length > limit ? found.slice(0, limit) : found;
  if (!isKnownAtOnce) for (const version of shown) mustFit(version);
  return { shown, more: found.length > limit, seen };
}

function responseBytesOf(version: StoredVersion, { keysOnly }: RangeRequest): number {
  return sizeOf(version) - (keysOnly ? version.content.length : 0);
}

/**
 * An upper limit for the bytes that a range request of a transaction returns, without the keys that the transaction
 * writes. Keys that earlier steps change do not use up the limit, because the next ones may move up: after a deletion of
 * `a`, a read with the limit 1 returns `b`.
 * @throws GrpError KV_COMPACTED, KV_REVISION_FUTURE
 */
export function bytesOfResponse(store: Store, request: RangeRequest, isChanged: (key: string) => boolean): number {
  function* unchanged(): Generator<StoredVersion, void, void> {
    for (const version of readVersions(store, request)) {
      if (request.revision > 0n || !isChanged(version.key)) yield version;
    }
  }
  return select(unchanged(), request, Infinity).shown.reduce((sum, one) => sum + responseBytesOf(one, request), 0);
}

/**
 * The bytes of all keys and values of a range. It stops counting above `bytesMax`.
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

/** Whether a request may return less than all keys and values of its range. */
export function isPartial(request: RangeRequest): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision, limit } = request;
  const bounds = [limit, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision];
  return !request.countOnly && (request.keysOnly || bounds.some((bound) => bound > 0n));
}

/** Converts a version for clients. A deletion has only the key and the revision. */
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

/** In the order of `sortTargets`. */
const comparisons: readonly Comparison[] = [
  byKey,
  (a, b) => a.version - b.version,
  (a, b) => a.createdRevision - b.createdRevision,
  (a, b) => a.revision - b.revision,
  (a, b) => compareBytes(a.value, b.value),
];

/** As `memcmp`: negative, 0 or positive. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  for (let at = 0; at < length; at++) {
    const difference = (a[at] as number) - (b[at] as number);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}
