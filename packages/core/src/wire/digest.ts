// Digests of 32 bits, by which replicas compare outcomes and states. They find accidents, not forgeries.
import { tagOf } from '../edge/checks.ts';
import { FrameReader } from './byte-reader.ts';
import { crc32, fnv1a } from './bytes.ts';

/** The key of a method of a group's option `state` that returns a promise of its digest, if its bytes are no measure. */
export const stateDigest: unique symbol = Symbol.for('grp.stateDigest');

/** A fixed limit gives all servers the same result, which the end of the stack would not. It also ends cycles. */
const depthMax = 200;
const seeds = { nothing: 11, truth: 12, number: 14, big: 15, list: 16, record: 17, map: 18, set: 19 } as const;
const float = new DataView(new ArrayBuffer(8));

/** Combines two digests. Their order matters. */
export function mix(first: number, second: number): number {
  let hash = Math.imul(first ^ (first >>> 15), 0x2c1b_3c6d) + Math.imul(second, 0x9e37_79b1) + 1;
  hash = Math.imul(hash ^ (hash >>> 16), 0x297a_2d39);
  return hash ^ (hash >>> 15);
}

/**
 * The digest of a value. It is the same before and after a trip through JSON, and for each order of the keys of objects
 * and maps, and of the items of sets.
 * @param isExtended as in a snapshot, a `Map` and a `Set` have content, and `NaN` and `Infinity` are not `null`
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
    // The entries of a map are lists of a key and its value.
    for (const item of value as Iterable<unknown>) sum = (sum + mix(0, digestOf(item, true, depth))) | 0;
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

/** The digest of a response or a record in bytes. */
export function digestOfBytes(bytes: Uint8Array): number {
  return crc32(bytes) | 0;
}

/** For a snapshot whose records are frames: the digests of those that count, whatever their order is. */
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
