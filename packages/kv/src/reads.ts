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
  const limit = Number(request.limit);
  const isSorted = needsSorting(request);
  const isWanted = filterOf(request);
  const found: StoredVersion[] = [];
  const total = totalOf(store, request);
  let count = 0;
  let wanted = 0;
  let bytes = 0;
  for (const version of versionsOf(store, request)) {
    if (total !== undefined && (countOnly || (!isSorted && found.length === limit && limit > 0))) break;
    count++;
    if (countOnly || !isWanted(version)) continue;
    wanted++;
    if (!isSorted && limit > 0 && wanted > limit) continue;
    found.push(version);
    bytes += isSorted && limit > 0 ? 0 : keysOnly ? sizeOf(version) - version.content.length : sizeOf(version);
    if (bytes > bytesMax) throw kvError('KV_ANSWER_TOO_LARGE', { context: { max: bytesMax } });
  }
  if (isSorted) found.sort(orderOf(request));
  const shown = limit > 0 ? found.slice(0, limit) : found;
  if (isSorted && !keysOnly && shown.reduce((sum, version) => sum + sizeOf(version), 0) > bytesMax)
    throw kvError('KV_ANSWER_TOO_LARGE', { context: { max: bytesMax } });
  const kvs = shown.map((version) => keyValueOf(version, keysOnly));
  return { kvs, more: (total ?? wanted) > shown.length && !countOnly, count: BigInt(total ?? count) };
}

/** The number of keys that a request finds, if they need not be read for it. */
function totalOf(store: Store, request: RangeRequest): number | undefined {
  const { key, rangeEnd, revision, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  const range = rangeOf(key, rangeEnd);
  const isFiltered = minModRevision + maxModRevision + minCreateRevision + maxCreateRevision > 0n;
  return range === undefined || isFiltered || revision > 0n ? undefined : store.count(range);
}

/** An upper limit for the bytes that a range request reads. @throws GrpError KV_COMPACTED, KV_REVISION_FUTURE */
export function bytesOfRange(store: Store, request: Pick<RangeRequest, 'key' | 'rangeEnd' | 'revision'>): number {
  let bytes = 0;
  for (const version of versionsOf(store, request)) bytes += sizeOf(version);
  return bytes;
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

function versionsOf(
  store: Store,
  { key, rangeEnd, revision }: Pick<RangeRequest, 'key' | 'rangeEnd' | 'revision'>,
): Iterable<StoredVersion> {
  const at = revision > 0n ? Number(revision) : undefined;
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
