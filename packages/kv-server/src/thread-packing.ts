// Packs requests and responses so that they are cheap to send between a program and the thread of its server.
// thread-backend.ts and serve-thread.ts use it at the two ends.
//
// `postMessage` takes far longer to copy a byte array or a field name than a string or a number. Puts and reads make up
// most calls, so they are packed as flat arrays without field names, and their short byte arrays as strings. All other
// messages keep their shape.
import type { AtRevision, CommandRequest, KvBackend } from '@grp/kv';

type RangeRequest = Parameters<KvBackend['range']>[0];
type RangeResponse = Awaited<ReturnType<KvBackend['range']>>['value'];

/** The methods of a backend that return a promise. The last argument of each is its options. */
export type Method = 'execute' | 'range' | 'timeToLive' | 'leases' | 'members';

interface Packing<Value, Packed> {
  readonly pack: (value: Value) => Packed;
  readonly unpack: (packed: Packed) => Value;
}

/**
 * Copies a message, giving each byte array that is a view into a larger buffer its own buffer. Otherwise, `postMessage`
 * would copy the whole larger buffer. Other byte arrays are shared with the original.
 */
export function withOwnBuffers<Value>(value: Value): Value {
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof Uint8Array) {
    return (value.length === value.buffer.byteLength ? value : new Uint8Array(value)) as Value;
  }
  if (Array.isArray(value)) return value.map(withOwnBuffers) as Value;
  if (ArrayBuffer.isView(value)) return value; // such as a `Uint8Array` from a different realm
  const copy = { ...value };
  for (const name in copy) copy[name] = withOwnBuffers(copy[name]);
  return copy;
}

/** Byte arrays up to this length are sent as strings, with one character for each byte. */
const textBytesMax = 256;
const noBytes = new Uint8Array(0);

function packBytes(bytes: Uint8Array): string | Uint8Array {
  // Avoid `Buffer.from(bytes.buffer)`, because reading `buffer` forces V8 to move a short array off the heap.
  return bytes.length > textBytesMax
    ? withOwnBuffers(bytes)
    : String.fromCharCode.apply(null, bytes as unknown as number[]);
}

function unpackBytes(packed: string | Uint8Array): Uint8Array {
  if (typeof packed !== 'string') return packed;
  if (packed === '') return noBytes;
  const { buffer, byteOffset, length } = Buffer.from(packed, 'latin1');
  return new Uint8Array(buffer, byteOffset, length);
}

function packing<Value, const Packed>(
  pack: (value: Value) => Packed,
  unpack: (packed: Packed) => NoInfer<Value>,
): Packing<Value, Packed> {
  return { pack, unpack };
}

const asItIs = packing<unknown, unknown>(withOwnBuffers, (packed) => packed);

const command = packing(
  (request: CommandRequest) => {
    if (request.case !== 'put') return withOwnBuffers(request);
    const { key, value, lease, prevKv, ignoreValue, ignoreLease } = request.value;
    return [packBytes(key), packBytes(value), lease, prevKv, ignoreValue, ignoreLease] as const;
  },
  (packed) => {
    if ('case' in packed) return packed;
    const [key, value, lease, prevKv, ignoreValue, ignoreLease] = packed;
    const put = { key: unpackBytes(key), value: unpackBytes(value), lease, prevKv, ignoreValue, ignoreLease };
    return { case: 'put' as const, value: put };
  },
);

const rangeRequest = packing(
  (range: RangeRequest) => [
    packBytes(range.key),
    packBytes(range.rangeEnd),
    range.limit,
    range.revision,
    range.sortOrder,
    range.sortTarget,
    range.serializable,
    range.keysOnly,
    range.countOnly,
    range.minModRevision,
    range.maxModRevision,
    range.minCreateRevision,
    range.maxCreateRevision,
  ],
  (packed) => ({
    key: unpackBytes(packed[0]),
    rangeEnd: unpackBytes(packed[1]),
    limit: packed[2],
    revision: packed[3],
    sortOrder: packed[4],
    sortTarget: packed[5],
    serializable: packed[6],
    keysOnly: packed[7],
    countOnly: packed[8],
    minModRevision: packed[9],
    maxModRevision: packed[10],
    minCreateRevision: packed[11],
    maxCreateRevision: packed[12],
  }),
);

const entry = packing(
  (one: RangeResponse['kvs'][number]) => [
    packBytes(one.key),
    one.createRevision,
    one.modRevision,
    one.version,
    packBytes(one.value),
    one.lease,
  ],
  ([key, createRevision, modRevision, version, value, lease]) => ({
    key: unpackBytes(key),
    createRevision,
    modRevision,
    version,
    value: unpackBytes(value),
    lease,
  }),
);

const rangeResponse = packing(
  ({ revision, value: { header, kvs, more, count } }: AtRevision<RangeResponse>) => [
    revision,
    header,
    kvs.map(entry.pack),
    more,
    count,
  ],
  ([revision, header, kvs, more, count]) => ({
    revision,
    value: { ...(header && { header }), kvs: kvs.map(entry.unpack), more, count },
  }),
);

// eslint-disable-next-line typescript/no-explicit-any -- each method has other types
type AnyPacking = Packing<any, any>;

/** For each method, how its request and its response are packed. */
export const packings: Readonly<Record<Method, Record<'request' | 'response', AnyPacking>>> = {
  execute: { request: command, response: asItIs },
  range: { request: rangeRequest, response: rangeResponse },
  timeToLive: { request: asItIs, response: asItIs },
  leases: { request: asItIs, response: asItIs },
  members: { request: asItIs, response: asItIs },
};
