// The wire format of the Socket.IO adapter, in two layers.
//
// `encodeValue` and `decodeValue` convert an adapter message to and from MessagePack. A client should receive the same
// data whether it is connected to the sending server or to another one. Socket.IO serializes for its clients with
// `JSON.stringify`, so the encoder follows the same rules (such as calling `toJSON`), and uses extension types for
// values that MessagePack would change or reject. A "plain" value is one that has been converted in this way.
//
// An encoded message can be larger than the group's limit for a payload. `Splitter` cuts it into parts on the sending
// server, and `Joiner` reassembles them on the receiving servers.
import { randomBytes } from 'node:crypto';
import { types } from 'node:util';
import type { NodeId } from '@grp/core';
import { decode, encode, ExtData, ExtensionCodec } from '@msgpack/msgpack';

/** The maximum nesting of objects and arrays. The limit also stops the encoding of a circular structure. */
const depthMax = 1_000;

/**
 * The MessagePack extension types. `omitted` stands for a function or a symbol. The number 4 is retired.
 * `text` is a string that UTF-8 would change, `entries` is an object with such a key or with the key `__proto__`, and
 * `rawJson` is a result of `JSON.rawJSON`.
 */
const tags = { set: 0, map: 1, bigint: 2, arrayBuffer: 3, omitted: 5, text: 6, entries: 7, rawJson: 8 };
type Kind = keyof typeof tags;

/** `JSON`, with two functions that Node.js 20 does not have. */
const json = JSON as { readonly rawJSON?: (text: string) => unknown; readonly isRawJSON?: (value: unknown) => boolean };

/** For each extension type, rebuilds the original value from the decoded content of the extension. */
const readers: Readonly<Record<Kind, (plain: never) => unknown>> = {
  set: (items: unknown[]) => new Set(items),
  map: (entries: [unknown, unknown][]) => new Map(entries),
  bigint: (digits: string) => BigInt(digits),
  arrayBuffer: (bytes: Uint8Array) => Uint8Array.from(bytes).buffer,
  omitted: () => undefined,
  text: (quoted: string): unknown => JSON.parse(quoted),
  entries: (entries: [string, unknown][]) => Object.fromEntries(entries), // `__proto__` becomes an ordinary key
  rawJson: (text: string): unknown => (json.rawJSON ?? JSON.parse)(text),
};

const extensionCodec = new ExtensionCodec();
const encoding = { ignoreUndefined: true, maxDepth: Infinity }; // `toPlain` limits the depth

for (const [kind, read] of Object.entries(readers)) {
  extensionCodec.register({
    type: tags[kind as Kind],
    encode: () => null, // unused, because `tagged` creates the extension values
    decode: (bytes) => read(decode(bytes, { extensionCodec }) as never),
  });
}

/**
 * Encodes an adapter message.
 * @throws Error if the message is nested too deeply, and whatever its getters and `toJSON` methods throw
 */
export function encodeValue(message: unknown): Uint8Array {
  return encode(toPlain(message, '', 1), encoding);
}

/** Decodes a message. Binary data becomes a `Buffer`, as Socket.IO's users expect. */
export function decodeValue(bytes: Uint8Array): unknown {
  return decode(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength), { extensionCodec });
}

/** Wraps a plain value in an extension type. */
function tagged(kind: Kind, plain: unknown): ExtData {
  return new ExtData(tags[kind], encode(plain, encoding));
}

/**
 * Matches the strings that would not survive a round trip through UTF-8. Decoders drop a leading byte order mark, and
 * UTF-8 cannot represent half of a surrogate pair.
 */
const changedByUtf8 = /^\ufeff|\p{Surrogate}/u;

/** Returns a copy of a value that uses only MessagePack types. `key` is its key in its parent, for `toJSON`. */
function toPlain(original: unknown, key: string | number, depth: number): unknown {
  if (depth > depthMax) throw new Error(`Too deep: a value has more than ${depthMax} levels, or contains itself.`);
  const value = applyToJson(original, key);

  if (typeof value === 'string') {
    return changedByUtf8.test(value) ? tagged('text', JSON.stringify(value)) : value;
  }
  if (typeof value === 'bigint') return tagged('bigint', String(value));
  if (typeof value === 'function' || typeof value === 'symbol') return tagged('omitted', null);
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value;
  return toPlainObject(value, depth);
}

function toPlainObject(value: object, depth: number): unknown {
  const inner = (item: unknown, key: string | number): unknown => toPlain(item, key, depth + 1);
  if (Array.isArray(value)) return Array.from(value, inner);
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? null : value;
  if (value instanceof Set) return tagged('set', Array.from(value, inner));
  if (value instanceof Map) return tagged('map', Array.from(value, inner));
  if (value instanceof ArrayBuffer) return tagged('arrayBuffer', new Uint8Array(value));
  if (json.isRawJSON?.(value) === true) return tagged('rawJson', JSON.stringify(value));

  // MessagePack's decoder rejects the key `__proto__`, and UTF-8 changes some other keys. So an object with
  // such a key is stored as a list of pairs.
  const entries = Object.entries(value).map(([key, item]) => [key, inner(item, key)] as const);
  const hasOddKey = entries.some(([key]) => key === '__proto__' || changedByUtf8.test(key));
  if (!hasOddKey) return Object.fromEntries(entries);
  const pairs = entries.flatMap(([key, item]) => (item === undefined ? [] : [[inner(key, ''), item]]));
  return tagged('entries', pairs);
}

/**
 * Instances of these classes are decoded as the same class. So their class's `toJSON` is not called here, but left to
 * the receiving server.
 */
const keptClasses = [Date, Set, Map];

/**
 * Performs the first steps of `JSON.stringify`: calls `toJSON`, and unwraps a boxed primitive such as `new Number(1)`.
 * Binary data is returned unchanged, although `Buffer` has a `toJSON` method.
 */
function applyToJson(value: unknown, key: string | number): unknown {
  if (value === null || (typeof value !== 'object' && typeof value !== 'function') || ArrayBuffer.isView(value)) {
    return value;
  }

  const { toJSON } = value as { readonly toJSON?: unknown };
  const shouldCall =
    typeof toJSON === 'function' &&
    !keptClasses.some((kept) => value instanceof kept && toJSON === Reflect.get(kept.prototype, 'toJSON'));
  const result: unknown = shouldCall ? toJSON.call(value, String(key)) : value;
  return types.isBoxedPrimitive(result) ? (result as object).valueOf() : result;
}

/**
 * The limit for one encoded message, and also for the total of all messages that wait to be sent (publisher.ts). A
 * list of 50,000 sockets has about this size, 64 MiB.
 */
export const messageBytesMax = 67_108_864;
/** The data in one part. It is far below the group's payload limit, so that no part holds up others for long. */
const partBytes = 65_536;
const headerBytes = 5;
const firstPartFlag = 1;
const lastPartFlag = 2;

/**
 * Splits a message into parts, each of which is multicast separately. A part consists of flags (1 byte), a stream id (4
 * bytes) and data.
 */
export class Splitter {
  /** A random id that keeps the parts of different splitters apart, because several servers can share one member. */
  readonly #stream = randomBytes(headerBytes - 1);

  split(message: Uint8Array): Uint8Array[] {
    const parts: Uint8Array[] = [];
    for (let start = 0; start < message.length; start += partBytes) {
      const data = message.subarray(start, start + partBytes);
      const part = new Uint8Array(headerBytes + data.length);
      part[0] = (start === 0 ? firstPartFlag : 0) | (start + partBytes >= message.length ? lastPartFlag : 0);
      part.set(this.#stream, 1);
      part.set(data, headerBytes);
      parts.push(part);
    }
    return parts;
  }
}

/** A message whose last part has not arrived yet. */
interface Unfinished {
  readonly sender: NodeId;
  readonly parts: Uint8Array[];
  bytes: number;
}

/** Whether a payload looks like a part: it has a header with valid flags, and at least one byte of data. */
export const isPart = (payload: unknown): payload is Uint8Array =>
  payload instanceof Uint8Array && payload.length > headerBytes && (payload[0] ?? 0) <= (firstPartFlag | lastPartFlag);

/** Reassembles messages from their parts. It relies on the group to deliver each sender's parts in order. */
export class Joiner {
  /** By stream id and sender. A stream has at most one unfinished message. */
  readonly #unfinished = new Map<string, Unfinished>();

  /**
   * Adds a part, and returns the whole message if that was its last part. A message is dropped if its first part was
   * missed, or if it exceeds `messageBytesMax` before its last part.
   */
  add(sender: NodeId, part: Uint8Array): Uint8Array | undefined {
    const flags = part[0] ?? 0;
    const data = part.subarray(headerBytes);
    if (flags === (firstPartFlag | lastPartFlag)) return data;
    const stream = `${Buffer.from(part.subarray(1, headerBytes)).toString('hex')} ${sender}`;
    if ((flags & firstPartFlag) !== 0) this.#unfinished.set(stream, { sender, parts: [], bytes: 0 });
    const message = this.#unfinished.get(stream);
    if (message === undefined) return undefined;
    message.parts.push(data);
    message.bytes += data.length;
    if ((flags & lastPartFlag) !== 0 || message.bytes > messageBytesMax) this.#unfinished.delete(stream);
    return (flags & lastPartFlag) === 0 ? undefined : Buffer.concat(message.parts);
  }

  /** Drops the unfinished messages of all senders that are not in `members`. */
  retain(members: ReadonlySet<NodeId>): void {
    for (const [stream, { sender }] of this.#unfinished) if (!members.has(sender)) this.#unfinished.delete(stream);
  }
}
