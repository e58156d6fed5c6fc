// The wire format of the file store's connections. The section "Frames" of packages/dfs/PROTOCOL.md specifies it.
//
// A connection carries a sequence of frames. Each has a header of 12 bytes, followed by a body:
//
//     u32 length of the body | u32 kind | u32 request number | body
//
// All numbers are little-endian. The client chooses the request number and the server repeats it, so that many requests
// can share a connection. Request number 0 is for frames that concern the connection as a whole. Messages of that sort
// reuse the kinds `cancel` and `credit`.
//
// A blob is transferred in data frames, each with up to `frameBytes` (1 MiB) of content and a CRC. Flow control is
// based on credit: a sender may have one "window" of bytes in flight, and each credit frame allows it to send more.
//
// A blob is the content of one version of a file. Several bodies carry positions in the metadata log, which let a
// receiver recognize stale messages:
// - An `epoch` is the position at which a put, copy or deletion was ordered. A replica is stored with its epoch.
// - An `incarnation` is the position of a server's latest join, so it changes whenever the server restarts.
//
// This file declares each body as a table of its fields in wire order, so reordering the fields changes the format.
import { frameBytes } from '../store/config.ts';
import type { FrameBuffer } from '../store/frame-buffers.ts';
import { ByteReader, ByteWriter } from '@grp/core/wire';
import type { Ack } from '../../model.ts';
import type { ClusterName } from './cluster.ts';

/** Longer texts are truncated when they are encoded. */
const textBytesMax = 1_024;
/** The maximum number of blobs in one `remove` request, and in one page of a list. */
export const itemsMax = 10_000;
/** The maximum number of addresses in a `relay` frame. A file has at most 16 replicas, and the recipient holds one. */
const relaysMax = 15;

interface Field<Value> {
  write(writer: ByteWriter, value: Value): void;
  read(reader: ByteReader): Value;
}

type Fields<Value> = { readonly [Name in keyof Value]: Field<Value[Name]> };

interface Body<Value> {
  readonly encode: (value: Value) => Uint8Array;
  /** Returns undefined if the bytes are malformed. */
  readonly decode: (bytes: Uint8Array) => Value | undefined;
}

const u32: Field<number> = {
  write: (writer, value) => writer.u32Le(value),
  read: (reader) => reader.u32Le(),
};

/** An integer of up to 53 bits, the most that a JavaScript number holds exactly. It takes 8 bytes on the wire. */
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

/** A field that is a hexadecimal string in memory, and `length` raw bytes on the wire. */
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
/** The first frame that each side sends. */
const hello = body(
  record({
    magic: u32,
    version: u32,
    /** The file server's id; empty for a client. */
    node: text,
    /** How many bytes of content the sender of this hello allows to be in flight towards it in one transfer. */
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

/**
 * A node's cluster name, by which nodes of different clusters refuse each other. `lineage` tells a restored, recovered
 * or forked metadata group from its origin, and is unknown until the node has metadata. A fork is a cluster made from a
 * copy of another cluster's disks.
 */
const cluster = body(record({ label: text, hasLineage: flag, lineage: text, isFork: flag }));

export function encodeCluster({ lineage, ...name }: ClusterName): Uint8Array {
  return cluster.encode({ ...name, hasLineage: lineage !== undefined, lineage: lineage ?? '' });
}

export function decodeCluster(bytes: Uint8Array): ClusterName | undefined {
  const name = cluster.decode(bytes);
  return name && { label: name.label, lineage: name.hasLineage ? name.lineage : undefined, isFork: name.isFork };
}

/** The encoders and decoders for all other structured bodies. */
export const bodies = {
  /** The name of a server's store, or the store id that a client expects. Sent as `cancel` with request number 0. */
  store: body(text),
  error: body(record({ code: text, message: text })),
  /** Starts a put. `bytesHint` is 0 if the size is not known. */
  put: body(record({ blob: blobId, epoch: u53, bytesHint: u53 })),
  /** Ends the content of a put, and states the length and digest of the whole blob. */
  finish: body(record({ bytes: u53, sha256 })),
  /** The body of `stored`: the server `node` has the blob on disk. */
  ack: body(record<Ack>({ node: text, incarnation: u53, epoch: u53 })),
  /** The number of additional bytes that the other side may send. */
  credit: body(u53),
  /**
   * Tells a client that a frame of `request` has been arriving at the server for `flowingMs` (see progress.ts). Sent as
   * `credit` with request number 0.
   */
  progress: body(record({ request: u32, flowingMs: u53 })),
  get: body(
    record({
      blob: blobId,
      offset: u53,
      /** How many bytes to read from `offset` on, or 0 to read to the end. */
      length: u53,
      /** How many bytes may be sent before the first credit. */
      windowBytes: u53,
    }),
  ),
  /**
   * The start of a `namedGet` body, which a lookup request follows. It is a random number that identifies the client
   * across all its connections.
   */
  client: body(u32),
  /** Describes a whole replica. It precedes the data frames of a get, and is also the body of `digestReply`. */
  content: body(record({ bytes: u53, sha256, epoch: u53 })),
  /** Asks for a replica's SHA-256. With `deep`, the server reads and checks the blob instead of trusting its record. */
  digest: body(record({ blob: blobId, deep: flag })),
  /** Orders a server to fetch a blob from the address `from`. It refuses unless `incarnation` is its current one. */
  copy: body(record({ blob: blobId, bytes: u53, sha256, epoch: u53, from: text, incarnation: u53 })),
  /** Orders a server to delete blobs. A blob that was stored in a later epoch than its item's `epoch` is kept. */
  remove: body(record({ incarnation: u53, items: list(record({ blob: blobId, epoch: u53 })) })),
  /** Asks for the blobs whose ids follow `after`. An id of all zeros starts at the beginning. */
  list: body(record({ after: blobId, limit: u32 })),
  listed: body(list(record({ blob: blobId, epoch: u53, bytes: u53 }))),
  /** Tells a server to forward the content of a put, from `offset` on, along the chain of addresses in `to`. */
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

/** The size of the "data head", which precedes the content in a data frame: its CRC, and its number in the blob. */
export const dataHeadBytes = 8;

export function encodeDataHead(crc: number, index: number): Uint8Array {
  return new ByteWriter(dataHeadBytes).u32Le(crc).u32Le(index).finish();
}

export const headerBytes = 12;
/**
 * The version in the hello of a side that sends no cluster name. Such a side must not announce `namingVersion` or
 * later, because the other side would wait for the name. A peer with a newer version must fall back to this one, and
 * a peer with an older version is refused.
 */
export const protocolVersion = 3;
/**
 * From this version on, the hello is followed by a frame with the sender's cluster name. That frame is a `cancel` with
 * request number 0, which version 3 ignores.
 */
export const namingVersion = 4;
/** A frame that announces a longer body ends the connection. */
export const bodyBytesMax = 4 * frameBytes + 256;

/** The kinds of frames. Never reuse the number of a kind that has been removed. */
export const kinds = {
  hello: 1,
  // `error` ends a request from the server's side, and `cancel` from the client's.
  error: 2,
  cancel: 3,
  // A request to the metadata service, and its reply. src/codec.ts encodes their bodies.
  metaRequest: 4,
  metaReply: 5,
  // A put is `put`, any number of `data`, and `finish`. The server responds with `credit`, and finally `stored`.
  put: 6,
  data: 7,
  finish: 8,
  stored: 9,
  credit: 10,
  // The server responds to `get` with `content` and then `data`. The client sends `credit`.
  get: 11,
  content: 12,
  // Requests of a single frame, and their responses. The response to `copy` is `stored`.
  digest: 13,
  digestReply: 14,
  copy: 15,
  remove: 16,
  removed: 17,
  list: 18,
  listed: 19,
  // These two are not used.
  wipe: 20,
  wiped: 21,
  // Sets up the forwarding of a put from one server to the next.
  relay: 22,
  // `namedGet` asks for a lookup and the file together. The response is `found` (the lookup's reply) and one `data`
  // frame with the whole file, or else only a `metaReply`.
  namedGet: 23,
  found: 24,
} as const;
export type Kind = (typeof kinds)[keyof typeof kinds];
export const kindMax = 24;

/** A received frame. `parts` is its body, in the pieces in which it arrived. */
export interface WireFrame {
  readonly kind: Kind;
  /** The number of the request on this connection. The client chooses it. */
  readonly request: number;
  readonly parts: readonly Uint8Array[];
  /** The total length of `parts`. */
  readonly bytes: number;
  /** For a data frame, the CRC-32 that the reader has computed over the content. See `FrameReaderOptions.seedOf`. */
  readonly contentCrc?: number | undefined;
  /**
   * Set if the content is in a pooled buffer, in which case `parts` are valid only until the listener returns. To use
   * them for longer, the listener calls `keep`, and must later give the buffer back to the pool.
   */
  readonly keep?: (() => FrameBuffer) | undefined;
}

/** Shorter content does not get a pooled buffer, because it would waste most of the buffer's `frameBytes`. */
export const bufferedBytesMin = frameBytes / 4;

export function encodeFrameHeader(kind: Kind, request: number, bodyBytes: number): Buffer {
  const header = Buffer.allocUnsafe(headerBytes);
  header.writeUInt32LE(bodyBytes, 0);
  header.writeUInt32LE(kind, 4);
  header.writeUInt32LE(request, 8);
  return header;
}

/** Returns the body as one buffer. It is copied only if it arrived in several pieces. */
export function joined({ parts, bytes }: WireFrame): Buffer {
  const [first] = parts;
  if (parts.length === 1 && first !== undefined) return Buffer.from(first.buffer, first.byteOffset, first.length);
  return Buffer.concat(parts, bytes);
}

/** Splits a body into a copy of its first `at` bytes and the uncopied rest. Returns undefined if it is too short. */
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
