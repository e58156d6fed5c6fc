import { randomBytes } from 'node:crypto';
import { types } from 'node:util';
import type { NodeId } from '@grp/core';
import { decode, encode, ExtData, ExtensionCodec } from '@msgpack/msgpack';

/** How deep objects and arrays can be nested. It also ends the encoding of an object that contains itself. */
const depthMax = 1_000;

/** The extension types for values that MessagePack does not have. Release 0.3.0 reads those up to `omitted`. */
const tags = { set: 0, map: 1, bigint: 2, arrayBuffer: 3, toJson: 4, omitted: 5, text: 6, entries: 7, rawJson: 8 };
type Kind = keyof typeof tags;

/** Node.js 20 has neither. */
const json = JSON as { readonly rawJSON?: (text: string) => unknown; readonly isRawJSON?: (value: unknown) => boolean };

const readers: Readonly<Record<Kind, (plain: never) => unknown>> = {
  set: (items: unknown[]) => new Set(items),
  map: (entries: [unknown, unknown][]) => new Map(entries),
  bigint: (digits: string) => BigInt(digits),
  arrayBuffer: (bytes: Uint8Array) => Uint8Array.from(bytes).buffer,
  toJson: (result) => result, // only servers up to 0.3.0 write it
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
    encode: () => null,
    decode: (bytes) => read(decode(bytes, { extensionCodec }) as never),
  });
}

/** One pass over a message. */
interface Pass {
  /** Whether to use the extension types that release 0.3.0 cannot read. */
  readonly isExact: boolean;
  /** The message has a value that needs them. */
  needsExact: boolean;
}

/**
 * Encodes a message so that the clients of other servers get the same as those of this one. If it has a value that
 * servers up to 0.3.0 cannot read, they get the nearest one, and the field `exact` has the message a second time.
 * @throws Error if the message is nested too deeply, and what its getters and `toJSON` throw
 */
export function encodeValue(message: unknown): Uint8Array {
  const pass = { isExact: false, needsExact: false };
  const plain = toPlain(message, '', 1, pass);
  if (!pass.needsExact) return encode(plain, encoding);

  const exact = toPlain(message, '', 1, { ...pass, isExact: true });
  return encode({ ...(plain as object), exact }, encoding);
}

/** Binary data becomes a `Buffer`, as Socket.IO's users expect. */
export function decodeValue(bytes: Uint8Array): unknown {
  const message = decode(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength), { extensionCodec });
  return (message as { readonly exact?: unknown } | null)?.exact ?? message;
}

function tagged(kind: Kind, plain: unknown): ExtData {
  return new ExtData(tags[kind], encode(plain, encoding));
}

/** Notes a value that needs a newer extension type, and returns whether this pass writes it. */
function writesExact(pass: Pass): boolean {
  pass.needsExact = true;
  return pass.isExact;
}

/** UTF-8 decoders drop a leading byte order mark, and UTF-8 has no code for half of a surrogate pair. */
const changedByUtf8 = /^\ufeff|\p{Surrogate}/u;

/** A copy that has only the types of MessagePack. */
function toPlain(given: unknown, key: string | number, depth: number, pass: Pass): unknown {
  if (depth > depthMax) throw new Error(`Too deep: a value has more than ${depthMax} levels, or contains itself.`);
  const value = replaced(given, key);

  if (typeof value === 'string') {
    return changedByUtf8.test(value) && writesExact(pass) ? tagged('text', JSON.stringify(value)) : value;
  }
  if (typeof value === 'bigint') return tagged('bigint', String(value));
  if (typeof value === 'function' || typeof value === 'symbol') return tagged('omitted', null);
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value;
  return toPlainObject(value, depth, pass);
}

function toPlainObject(value: object, depth: number, pass: Pass): unknown {
  const inner = (item: unknown, key: string | number): unknown => toPlain(item, key, depth + 1, pass);
  if (Array.isArray(value)) return Array.from(value, inner);
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? null : value;
  if (value instanceof Set) return tagged('set', Array.from(value, inner));
  if (value instanceof Map) return tagged('map', Array.from(value, inner));
  if (value instanceof ArrayBuffer) return tagged('arrayBuffer', new Uint8Array(value));
  if (json.isRawJSON?.(value) === true) {
    return writesExact(pass) ? tagged('rawJson', JSON.stringify(value)) : JSON.parse(JSON.stringify(value));
  }

  // The decoder of MessagePack refuses the key `__proto__`.
  const entries = Object.entries(value).map(([key, item]) => [key, inner(item, key)] as const);
  const hasOddKey = entries.some(([key]) => key === '__proto__' || changedByUtf8.test(key));
  if (!hasOddKey) return Object.fromEntries(entries);
  if (!writesExact(pass)) return Object.fromEntries(entries.filter(([key]) => key !== '__proto__'));
  const pairs = entries.flatMap(([key, item]) => (item === undefined ? [] : [[inner(key, ''), item]]));
  return tagged('entries', pairs);
}

/** These arrive as what they are, so the receiving server applies the `toJSON` of their class. */
const keptClasses = [Date, Set, Map];

/** The first steps of `JSON.stringify`, with which Socket.IO writes to its clients: calls `toJSON`, and unboxes. */
function replaced(value: unknown, key: string | number): unknown {
  if (value === null || (typeof value !== 'object' && typeof value !== 'function') || ArrayBuffer.isView(value)) {
    return value;
  }

  const { toJSON } = value as { readonly toJSON?: unknown };
  const isCalled =
    typeof toJSON === 'function' &&
    !keptClasses.some((kept) => value instanceof kept && toJSON === Reflect.get(kept.prototype, 'toJSON'));
  const result: unknown = isCalled ? toJSON.call(value, String(key)) : value;
  return types.isBoxedPrimitive(result) ? (result as object).valueOf() : result;
}

/** Longest message, and all messages that wait for the group. A list of 50,000 sockets has about this size. */
export const messageBytesMax = 67_108_864;
/** Far below `payloadBytesMax`, so that other messages of the group do not wait long. */
const partBytes = 65_536;
const headerBytes = 5;
const isFirst = 1;
const isLast = 2;

/** Splits messages into parts that fit into messages of a group. A part is: flags (1 byte), stream (4 bytes), data. */
export class Splitter {
  /** Several adapters of one process can use the same group. */
  readonly #stream = randomBytes(headerBytes - 1);

  split(message: Uint8Array): Uint8Array[] {
    const parts: Uint8Array[] = [];
    for (let start = 0; start < message.length; start += partBytes) {
      const data = message.subarray(start, start + partBytes);
      const part = new Uint8Array(headerBytes + data.length);
      part[0] = (start === 0 ? isFirst : 0) | (start + partBytes >= message.length ? isLast : 0);
      part.set(this.#stream, 1);
      part.set(data, headerBytes);
      parts.push(part);
    }
    return parts;
  }
}

interface Unfinished {
  readonly sender: NodeId;
  readonly parts: Uint8Array[];
  bytes: number;
}

export const isPart = (payload: unknown): payload is Uint8Array =>
  payload instanceof Uint8Array && payload.length > headerBytes && (payload[0] ?? 0) <= (isFirst | isLast);

/** Joins the parts of each sender. Their order is the order in which they were sent. */
export class Joiner {
  readonly #unfinished = new Map<string, Unfinished>();

  /** Returns the message if this is its last part. Without the first part, the others are dropped. */
  add(sender: NodeId, part: Uint8Array): Uint8Array | undefined {
    const flags = part[0] ?? 0;
    const data = part.subarray(headerBytes);
    if (flags === (isFirst | isLast)) return data;
    const stream = `${Buffer.from(part.subarray(1, headerBytes)).toString('hex')} ${sender}`;
    if ((flags & isFirst) !== 0) this.#unfinished.set(stream, { sender, parts: [], bytes: 0 });
    const message = this.#unfinished.get(stream);
    if (message === undefined) return undefined;
    message.parts.push(data);
    message.bytes += data.length;
    if ((flags & isLast) !== 0 || message.bytes > messageBytesMax) this.#unfinished.delete(stream);
    return (flags & isLast) === 0 ? undefined : Buffer.concat(message.parts);
  }

  /** Drops the parts of members that have left. */
  retain(members: ReadonlySet<NodeId>): void {
    for (const [stream, { sender }] of this.#unfinished) if (!members.has(sender)) this.#unfinished.delete(stream);
  }
}
