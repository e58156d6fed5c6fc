// The format of connections: frames with a header of 12 bytes and a body. All numbers are little-endian.
import { frameBytes } from '../store/config.ts';
import type { FrameBuffer } from '../store/frame-buffers.ts';
import { ByteReader, ByteWriter } from '@grp/core/wire';
import type { Ack } from '../../model.ts';
import type { ClusterName } from './cluster.ts';

// The bodies of frames are tables of their fields, in the order in which they are sent.
const textBytesMax = 1_024;
/** The most blobs in one removal, and in one page of a list. */
export const itemsMax = 10_000;
/** A file has at most 16 replicas. */
const relaysMax = 15;

interface Field<Value> {
  write(writer: ByteWriter, value: Value): void;
  read(reader: ByteReader): Value;
}

type Fields<Value> = { readonly [Name in keyof Value]: Field<Value[Name]> };

interface Body<Value> {
  readonly encode: (value: Value) => Uint8Array;
  /** Undefined: the bytes are no such body. */
  readonly decode: (bytes: Uint8Array) => Value | undefined;
}

const u32: Field<number> = {
  write: (writer, value) => writer.u32Le(value),
  read: (reader) => reader.u32Le(),
};

const u53: Field<number> = {
  write: (writer, value) => writer.u53Le(value),
  read: (reader) => reader.u53Le(),
};

const flag: Field<boolean> = {
  write: (writer, value) => writer.u32Le(value ? 1 : 0),
  read: (reader) => reader.u32Le() === 1,
};

const text: Field<string> = {
  write: (writer, value) => {
    const bytes = Buffer.from(value).subarray(0, textBytesMax);
    writer.u32Le(bytes.length).raw(bytes);
  },
  read: (reader) => {
    const length = reader.u32Le();
    // The limit can cut a character in two, so this decoder accepts invalid UTF-8.
    return length > textBytesMax ? reader.fail('') : Buffer.from(reader.raw(length)).toString();
  },
};

const blobId = hex(16);
const sha256 = hex(32);

/** Hexadecimal digits in memory, this many bytes on the wire. */
function hex(length: number): Field<string> {
  return { write: (writer, value) => writer.hex(value), read: (reader) => reader.hex(length) };
}

function record<Value extends object>(fields: Fields<Value>): Field<Readonly<Value>> {
  const entries = Object.entries(fields) as [keyof Value & string, Field<unknown>][];
  return {
    write: (writer, value) => {
      for (const [name, field] of entries) field.write(writer, value[name]);
    },
    read: (reader) => {
      const value: Record<string, unknown> = {};
      for (const [name, field] of entries) value[name] = field.read(reader);
      return value as Value;
    },
  };
}

function list<Value>(item: Field<Value>, countMax = itemsMax): Field<readonly Value[]> {
  return {
    write: (writer, values) => {
      writer.u32Le(values.length);
      for (const value of values) item.write(writer, value);
    },
    read: (reader) => {
      const count = reader.u32Le();
      if (count > countMax) return reader.fail([]);
      return Array.from({ length: count }, () => item.read(reader));
    },
  };
}

function body<Value>(field: Field<Value>): Body<Value> {
  return {
    encode: (value) => {
      const writer = new ByteWriter(64);
      field.write(writer, value);
      return writer.finish();
    },
    decode: (bytes) => {
      const reader = new ByteReader(bytes);
      return reader.whole(field.read(reader));
    },
  };
}

const helloMagic = 0x5346_4447; // "GDFS"
const hello = body(
  record({
    magic: u32,
    version: u32,
    /** The file server's id; empty for a client. */
    node: text,
    /** How many bytes of content may be on their way to this side in one transfer. */
    windowBytes: u53,
  }),
);

export type Hello = Omit<Parameters<typeof hello.encode>[0], 'magic'>;

export function encodeHello(value: Hello): Uint8Array {
  return hello.encode({ magic: helloMagic, ...value });
}

export function decodeHello(bytes: Uint8Array): Hello | undefined {
  const { magic, ...value } = hello.decode(bytes) ?? { magic: 0 };
  return magic === helloMagic ? (value as Hello) : undefined;
}

const cluster = body(record({ label: text, hasLineage: flag, lineage: text, isFork: flag }));

export function encodeCluster({ lineage, ...name }: ClusterName): Uint8Array {
  return cluster.encode({ ...name, hasLineage: lineage !== undefined, lineage: lineage ?? '' });
}

export function decodeCluster(bytes: Uint8Array): ClusterName | undefined {
  const name = cluster.decode(bytes);
  return name && { label: name.label, lineage: name.hasLineage ? name.lineage : undefined, isFork: name.isFork };
}

/** The bodies of the other frames with fields. */
export const bodies = {
  /** In a frame `cancel` without a request: the name of a server's store, or the id that a client expects. */
  store: body(text),
  error: body(record({ code: text, message: text })),
  /** `bytesHint` is 0 if the size is not known. */
  put: body(record({ blob: blobId, epoch: u53, bytesHint: u53 })),
  finish: body(record({ bytes: u53, sha256 })),
  ack: body(record<Ack>({ node: text, incarnation: u53, epoch: u53 })),
  /** The number of bytes that may be sent in addition. */
  credit: body(u53),
  /** In a frame `credit` without a request, which clients up to 0.5.0 ignore: a frame of this request is arriving. */
  progress: body(record({ request: u32, flowingMs: u53 })),
  get: body(
    record({
      blob: blobId,
      offset: u53,
      /** The wanted bytes from `offset` on. 0: to the end. */
      length: u53,
      /** How many bytes may be sent before the first credit. */
      windowBytes: u53,
    }),
  ),
  /** The beginning of a named get: a random number that is the same on all connections of a client. A lookup follows. */
  client: body(u32),
  /** The description of a blob at a server. */
  content: body(record({ bytes: u53, sha256, epoch: u53 })),
  /** `deep`: read the whole blob and compare its checksums. Otherwise, respond with the stored digest. */
  digest: body(record({ blob: blobId, deep: flag })),
  /**
   * Fetch a blob from another server and store it. `incarnation`: the expected one of the server that gets this order.
   */
  copy: body(record({ blob: blobId, bytes: u53, sha256, epoch: u53, from: text, incarnation: u53 })),
  remove: body(record({ incarnation: u53, items: list(record({ blob: blobId, epoch: u53 })) })),
  /** Lists blobs with ids after `after`. All zeros: from the first one. */
  list: body(record({ after: blobId, limit: u32 })),
  listed: body(list(record({ blob: blobId, epoch: u53, bytes: u53 }))),
  /** The content of a put from `offset` on is to be passed on to these addresses, from each to the next. */
  relay: body(record({ blob: blobId, offset: u53, to: list(text, relaysMax) })),
};

type BodyOf<Name extends keyof typeof bodies> = Parameters<(typeof bodies)[Name]['encode']>[0];
export type PutOrder = BodyOf<'put'>;
export type Progress = BodyOf<'progress'>;
export type RelayOrder = BodyOf<'relay'>;
export type GetOrder = BodyOf<'get'>;
export type Content = BodyOf<'content'>;
export type WireCopy = BodyOf<'copy'>;
export type RemoveOrder = BodyOf<'remove'>;
export type ListedBlob = BodyOf<'listed'>[number];

/** Before the content of a data frame: its CRC, and its number in the blob. */
export const dataHeadBytes = 8;

export function encodeDataHead(crc: number, index: number): Uint8Array {
  return new ByteWriter(dataHeadBytes).u32Le(crc).u32Le(index).finish();
}

export const headerBytes = 12;
/** The version in the hello of a side that names no cluster. Peers with a newer version must use it, too. */
export const protocolVersion = 3;
/** From this version on, servers know the frame `relay`. */
export const relayVersion = 2;
/** From this version on, servers know the frame `namedGet`. */
export const namedGetVersion = 3;
/**
 * From this version on, the frame after the hello names the cluster of its sender. It has the kind `cancel` and no request,
 * which earlier versions ignore.
 */
export const namingVersion = 4;
/** The largest body: a frame of content with its CRC and place. */
export const bodyBytesMax = 4 * frameBytes + 256;

/** The number of a removed kind is never used again. */
export const kinds = {
  hello: 1,
  error: 2,
  cancel: 3,
  metaRequest: 4,
  metaReply: 5,
  put: 6,
  data: 7,
  finish: 8,
  stored: 9,
  credit: 10,
  get: 11,
  content: 12,
  digest: 13,
  digestReply: 14,
  copy: 15,
  remove: 16,
  removed: 17,
  list: 18,
  listed: 19,
  wipe: 20,
  wiped: 21,
  relay: 22,
  namedGet: 23,
  found: 24,
} as const;
export type Kind = (typeof kinds)[keyof typeof kinds];
export const kindMax = 24;

/** A received frame. Its body is in the pieces in which it arrived. */
export interface WireFrame {
  readonly kind: Kind;
  /** The number of the request on this connection. The client chooses it. */
  readonly request: number;
  readonly parts: readonly Uint8Array[];
  readonly bytes: number;
  /** For content: its CRC-32, which starts from the value of `seedOf`. */
  readonly contentCrc?: number | undefined;
  /**
   * Set for content in a buffer. The listener calls it to keep the buffer, and must return the buffer later. Otherwise,
   * the parts are only valid until the listener returns.
   */
  readonly keep?: (() => FrameBuffer) | undefined;
}

/** Shorter content is not copied into a buffer, because a buffer has the size of a whole frame. */
export const bufferedBytesMin = frameBytes / 4;

export function encodeFrameHeader(kind: Kind, request: number, bodyBytes: number): Buffer {
  const header = Buffer.allocUnsafe(headerBytes);
  header.writeUInt32LE(bodyBytes, 0);
  header.writeUInt32LE(kind, 4);
  header.writeUInt32LE(request, 8);
  return header;
}

/** The body in one piece. */
export function joined({ parts, bytes }: WireFrame): Buffer {
  const [first] = parts;
  if (parts.length === 1 && first !== undefined) return Buffer.from(first.buffer, first.byteOffset, first.length);
  return Buffer.concat(parts, bytes);
}

/** Splits a body into its first bytes and the rest, which stays in pieces. */
export function split(
  { parts, bytes }: WireFrame,
  at: number,
): { readonly head: Buffer; readonly rest: Uint8Array[] } | undefined {
  if (bytes < at) return undefined;
  const head = Buffer.allocUnsafe(at);
  const rest: Uint8Array[] = [];
  let filled = 0;
  for (const part of parts) {
    const take = Math.min(part.length, at - filled);
    head.set(part.subarray(0, take), filled);
    filled += take;
    if (take < part.length) rest.push(take === 0 ? part : part.subarray(take));
  }
  return { head, rest };
}
