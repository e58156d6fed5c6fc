// How requests and responses cross to another thread. To copy an array of bytes or the name of a field costs far more than a
// string or a number. So puts and reads, which are most of the calls, cross as flat lists, and short bytes as text.
import type { AtRevision, CommandRequest, KvBackend } from '@grp/kv';

type RangeRequest = Parameters<KvBackend['range']>[0];
type RangeResponse = Awaited<ReturnType<KvBackend['range']>>['value'];

/** The methods of a backend that return a promise. The last argument of each is its options. */
export type Method = 'execute' | 'range' | 'timeToLive' | 'leases' | 'members';

interface Packing<Value, Packed> {
  readonly pack: (value: Value) => Packed;
  readonly unpack: (packed: Packed) => Value;
}

/** A copy of a message in which bytes have their own memory. With a view, all of the buffer behind it would be sent. */
export function detached<Value>(value: Value): Value {
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof Uint8Array) {
    return (value.length === value.buffer.byteLength ? value : new Uint8Array(value)) as Value;
  }
  if (Array.isArray(value)) return value.map(detached) as Value;
  if (ArrayBuffer.isView(value)) return value; // of another realm
  const copy = { ...value };
  for (const name in copy) copy[name] = detached(copy[name]);
  return copy;
}

/** Longer bytes cross as they are. */
const textBytesMax = 256;
const noBytes = new Uint8Array(0);

function packBytes(bytes: Uint8Array): string | Uint8Array {
  // Not through `bytes.buffer`, which moves a short array out of the heap.
  return bytes.length > textBytesMax ? detached(bytes) : String.fromCharCode.apply(null, bytes as unknown as number[]);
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

const asItIs = packing<unknown, unknown>(detached, (packed) => packed);

const command = packing(
  (request: CommandRequest) => {
    if (request.case !== 'put') return detached(request);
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

/** For each method, how its request and its response cross. */
export const packings: Readonly<Record<Method, Record<'request' | 'response', AnyPacking>>> = {
  execute: { request: command, response: asItIs },
  range: { request: rangeRequest, response: rangeResponse },
  timeToLive: { request: asItIs, response: asItIs },
  leases: { request: asItIs, response: asItIs },
  members: { request: asItIs, response: asItIs },
};
