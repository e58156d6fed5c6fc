// 32-bit digests, which replicas exchange to check that they have the same state and the same command results. They
// detect accidental differences, not deliberate forgeries.
//
// Where order must not matter, as for the keys of an object, the digests of the items are added up instead of chained.
import { tagOf } from '../edge/checks.ts';
import { FrameReader } from './byte-reader.ts';
import { crc32, fnv1a } from './bytes.ts';

/**
 * The key of an optional method on a multicast group's `state` option, which returns a promise of the state's digest. A
 * state provides it if equal states can be captured as different bytes, for example with keys in a different order.
 */
export const stateDigest: unique symbol = Symbol.for('grp.stateDigest');

/**
 * The maximum nesting depth. A fixed limit gives the same outcome on every server, whereas a stack overflow would not.
 * It also stops the recursion if the value has a cycle.
 */
const depthMax = 200;
/** A starting value for each type, so that `[]` and `{}`, for example, differ. Booleans use both 12 and 13. */
const seeds = { nothing: 11, truth: 12, number: 14, big: 15, list: 16, record: 17, map: 18, set: 19 } as const;
const float = new DataView(new ArrayBuffer(8));

/** Combines two digests. Their order matters. */
export function mix(first: number, second: number): number {
  let hash = Math.imul(first ^ (first >>> 15), 0x2c1b_3c6d) + Math.imul(second, 0x9e37_79b1) + 1;
  hash = Math.imul(hash ^ (hash >>> 16), 0x297a_2d39);
  return hash ^ (hash >>> 15);
}

/**
 * Returns the digest of a value. The digest survives a round trip through JSON, and does not depend on the order of the
 * keys of objects and maps, or of the items of sets.
 * @param isExtended treat the value as the snapshot format of state-json.ts does: include the contents of a `Map` or
 *   `Set`, and distinguish `NaN` and `Infinity` from `null`
 * @throws RangeError if the value is nested too deeply, or has a cycle
 */
export function digestOf(given: unknown, isExtended: boolean, depth = 0): number {
  const value = jsonForm(given);
  if (typeof value === 'string') return fnv1a(value) | 0;
  if (typeof value === 'number' && Number.isFinite(value)) {
    float.setFloat64(0, value + 0); // -0 becomes 0
    return mix(mix(seeds.number, float.getInt32(0)), float.getInt32(4));
  }
  if (typeof value === 'number' && isExtended) return mix(seeds.number, fnv1a(String(value)));
  if (typeof value === 'boolean') return seeds.truth + Number(value);
  if (typeof value === 'bigint') return mix(seeds.big, fnv1a(String(value)));
  if (typeof value !== 'object' || value === null) return seeds.nothing;
  if (depth >= depthMax) throw new RangeError(`the value has more than ${depthMax} levels`);
  return digestOfObject(value, isExtended, depth + 1);
}

function digestOfObject(value: object, isExtended: boolean, depth: number): number {
  if (Array.isArray(value)) {
    let list: number = seeds.list;
    for (const item of value) list = mix(list, digestOf(item, isExtended, depth));
    return list;
  }
  const tag = Object.getPrototypeOf(value) === Object.prototype ? 'Object' : tagOf(value);
  if (tag === 'Number' || tag === 'String' || tag === 'Boolean') return digestOf(value.valueOf(), isExtended, depth);
  if (isExtended && tag === 'Uint8Array') return digestOfBytes(value as Uint8Array);
  let sum = 0;
  if (isExtended && (tag === 'Map' || tag === 'Set')) {
    // Iterating over a map yields `[key, value]` arrays, so the same loop works for maps and sets.
    for (const item of value as Iterable<unknown>) sum = (sum + mix(0, digestOf(item, isExtended, depth))) | 0;
    return mix(tag === 'Map' ? seeds.map : seeds.set, sum);
  }
  for (const key of Object.keys(value)) {
    const field = jsonForm((value as Record<string, unknown>)[key]);
    if (field === undefined || typeof field === 'function' || typeof field === 'symbol') continue;
    sum = (sum + mix(fnv1a(key), digestOf(field, isExtended, depth))) | 0;
  }
  return mix(seeds.record, sum);
}

function jsonForm(value: unknown): unknown {
  if ((typeof value !== 'object' || value === null) && typeof value !== 'bigint') return value;
  const { toJSON } = value as { readonly toJSON?: unknown };
  return typeof toJSON === 'function' ? toJSON.call(value, '') : value;
}

/** Returns the digest of an encoded response or record. */
export function digestOfBytes(bytes: Uint8Array): number {
  return crc32(bytes) | 0;
}

/**
 * Computes the digest of a snapshot that consists of length-prefixed records (see `frameOf`). Yields one partial sum
 * per piece, so that the caller can pause in between. The total of these sums does not depend on the order of the
 * records.
 * @param counts whether to include a record in the digest
 */
export function* digestsOfFrames(
  pieces: Iterable<Uint8Array>,
  counts: (record: Uint8Array) => boolean = () => true,
): Generator<number> {
  const reader = new FrameReader(2 ** 31);
  for (const piece of pieces) {
    let sum = 0;
    for (const record of reader.push(piece) ?? []) if (counts(record)) sum = (sum + mix(0, digestOfBytes(record))) | 0;
    yield sum;
  }
}
