// The wire format of the streams on Raft's port, apart from Raft's own messages (protocol/messages.ts) and the requests
// between nodes (peer-requests.ts). `packages/raft/PROTOCOL.md` describes the protocol.
//
// A stream is a sequence of frames, each a four-byte big-endian length followed by that many bytes. The first frame is
// a "hello", whose magic number says who is calling:
// - Another server sends `Hello`, and then Raft messages and keep-alives. Only keep-alives come back.
// - A client sends `ClientHello`, and then requests. It numbers each request with a "ticket", which the response
//   repeats. Ticket 0 belongs to no request, and is used for keep-alives and for the server's announcements.
//
// Different releases must be able to talk to each other, so the format grows only in ways that older readers ignore.
// New fields go at the end of a hello, and most announcements are encoded as responses with ticket 0. The response's
// type then has a different meaning:
// - `unknown`: a keep-alive.
// - `not-done`: a large request is still arriving.
// - `session-refused`: the "store name", by which a client recognizes its group.
// - `done`: the server understands the `position` of a request.
//
// This file also has `FrameSender`, which batches outgoing frames.
import type { ByteStream } from '@grp/core';
import { freeBuffer, frameOf } from '@grp/core/internal';
import { ByteReader, ByteWriter } from '@grp/core/wire';
import type { Command, LogIndex } from '../protocol/types.ts';
import type { PayloadCodec } from '../protocol/payload.ts';

const frameHeaderBytes = 4;
/** The size limit of a frame. It is enough for a chunk of a snapshot, or for one large entry. */
export const frameBytesMax = 33_554_432;
/** Writes of at least this size are handed to the stream without being copied. */
const largeBytesMin = 16_384;
/**
 * The limit for the initial size of a `FrameSender`'s buffer. A large entry is usually followed by a short message, for
 * which a large buffer would be cleared in vain.
 */
const sizeHintMax = 65_536;
const magic = 0x67_72_70_72; // 'grpr'
const wireVersion = 1;

/** The first frame of a stream from one server to another. */
export interface Hello {
  /** The group's name. */
  readonly group: string;
  /** The server ids of the sender and of the intended receiver. */
  readonly from: string;
  readonly to: string;
  /** The address of `from`, for receivers that do not know it yet. */
  readonly address: string;
  /** Tells apart groups of the same name. Empty means the same as absent. */
  readonly groupId?: string | undefined;
  /** The label (name) of the sender's cluster. */
  readonly label?: string | undefined;
}

export function encodeHello({ group, from, to, address, groupId = '', label }: Hello): Uint8Array {
  const writer = new ByteWriter(64).varint(magic).varint(wireVersion).text(group).text(from).text(to).text(address);
  if (label !== undefined) return writer.text(groupId).text(label).finish();
  return (groupId === '' ? writer : writer.text(groupId)).finish();
}

/** Returns undefined if the bytes are not a server's hello of this wire version. */
export function decodeHello(bytes: Uint8Array): Hello | undefined {
  const reader = new ByteReader(bytes);
  if (reader.varint() !== magic || reader.varint() !== wireVersion) return undefined;
  const hello = { group: reader.text(), from: reader.text(), to: reader.text(), address: reader.text() };
  const rest = reader.remaining > 0 ? { groupId: reader.text() } : {};
  const label = reader.remaining > 0 ? { label: reader.text() } : {};
  return reader.isBroken ? undefined : { ...hello, ...rest, ...label };
}

/**
 * The body of a keep-alive between servers. The side that opened a stream sends it only after it has received one. No
 * Raft message consists of this byte alone.
 */
export const keepalive = Uint8Array.of(11);

export function isKeepalive(frame: Uint8Array): boolean {
  return frame.length === 1 && frame[0] === keepalive[0];
}

/**
 * Sends frames over a stream. Frames are collected until the next microtask, or for as long as the stream applies
 * backpressure, and are then sent in a single write.
 */
export class FrameSender {
  readonly #send: (bytes: Uint8Array) => boolean;
  #writer = new ByteWriter(4_096);
  /** The initial size of the next buffer: an eighth more than the last write, but at least half the previous hint. */
  #sizeHint = 4_096;
  #isScheduled = false;
  #isBlocked: boolean;

  /**
   * @param send Writes to the stream. If it returns false, nothing more is written until `drained` is called.
   * @param isOpen If false, even the first write waits for `drained`.
   */
  constructor(send: (bytes: Uint8Array) => boolean, isOpen = true) {
    this.#send = send;
    this.#isBlocked = !isOpen;
  }

  /** The number of bytes that have not been passed to the stream yet. */
  get waitingBytes(): number {
    return this.#writer.length;
  }

  /** Queues a frame. The callback `write` supplies its body. */
  frame(write: (writer: ByteWriter) => void): void {
    const writer = this.#writer;
    const at = writer.length;
    writer.u32(0); // a placeholder for the length
    write(writer);
    writer.setU32(at, writer.length - at - frameHeaderBytes);
    if (this.#isScheduled || this.#isBlocked) return;
    this.#isScheduled = true;
    // Use a promise rather than `queueMicrotask`. Fake timers in a user's tests can discard the callback of
    // `queueMicrotask`, which would leave `#isScheduled` set forever.
    void Promise.resolve().then(() => {
      this.#isScheduled = false;
      this.flush();
    });
  }

  /** Call this when the stream can accept bytes again. */
  drained(): void {
    this.#isBlocked = false;
    this.flush();
  }

  flush(): void {
    if (this.#isBlocked || this.#writer.length === 0) return;
    const bytes = this.#writer.finish();
    this.#sizeHint = Math.max(
      256,
      Math.min(sizeHintMax, Math.max(bytes.length + (bytes.length >> 3), this.#sizeHint >> 1)),
    );
    this.#writer = new ByteWriter(this.#sizeHint);
    this.#isBlocked = !this.#send(bytes);
  }
}

/**
 * Writes a `FrameSender`'s buffer to a stream, and frees a large buffer as soon as it has been sent. Otherwise, these
 * buffers would pile up and trigger full garbage collections. Even a short write has a large buffer if it follows a
 * long one.
 */
export function handOver(stream: ByteStream, bytes: Uint8Array): boolean {
  // An application's own stream may keep the bytes of a `write`. Only `give` shows that it tells the two ways apart.
  if (stream.give === undefined) return stream.write(bytes);
  if (bytes.length >= largeBytesMin) return stream.give(bytes, () => freeBuffer(bytes));
  const hasRoom = stream.write(bytes);
  freeBuffer(bytes); // `write` has made a copy
  return hasRoom;
}

const clientMagic = 0x67_72_70_63; // 'grpc', where the c stands for client
const clientWireVersion = 1;

/** A query of the state machine. It changes nothing and is not in the log. */
interface ClientQuery {
  readonly type: 'query';
  /** If true, the server responds from its own replica, which may be stale. */
  readonly isStale: boolean;
  readonly query: Uint8Array;
}

/**
 * A client's request. The client chooses `ticket`, and uses it to match the response. The payload `register` opens a
 * session, within which the servers recognize a retried command and apply it only once.
 */
export interface ClientRequest {
  readonly ticket: number;
  readonly payload: Command | ClientQuery | { readonly type: 'register' };
  /**
   * A command can carry a request id, by which the state machine recognizes a retry, but ids are eventually forgotten.
   * For such a command, this is a log index that was committed before it was first sent. Any earlier attempt lies after
   * that index, so the leader can tell whether it may have forgotten one. The position is not stored in the log.
   */
  readonly position?: LogIndex | undefined;
}

/** The first byte of a query. It differs from the first byte of every log payload. */
const queryKind = 64;
/** Introduces a `position` in front of the payload. */
const positionKind = 65;

/** Why a request was not executed. The order must not change, because it gives the numbers on the wire. */
const clientRefusals = [
  'not-leader',
  /** The leader is handing over to another server. */
  'transferring',
  'overloaded',
  'low-on-space',
  'stopped',
  /** The command was appended to the log, but a later leader has replaced its entry. */
  'overwritten',
  /** Any other reason, including one whose number this release does not know. */
  'refused',
  /** The group accepts no clients. */
  'no-clients',
  /** The state machine does not support queries. */
  'no-queries',
  /** The state machine threw an error. */
  'query-failed',
] as const;
export type ClientRefusal = (typeof clientRefusals)[number];

export function isClientRefusal(reason: string): reason is ClientRefusal {
  return (clientRefusals as readonly string[]).includes(reason);
}

/** How a request ended. */
export type ClientResponse =
  /**
   * The request was executed, and `answer` is its encoded result. For a command, `index` is its place in the log, or a
   * later index if the command was recognized as a retry.
   */
  | { readonly type: 'done'; readonly index: LogIndex; readonly answer: Uint8Array }
  /** The command was refused by the client's session, or for one of the `finalReasons`. */
  | { readonly type: 'session-refused'; readonly reason: string }
  /** The request was not executed. `leader` is the leader's address, or with `query-failed` the text of the error. */
  | { readonly type: 'not-done'; readonly reason: ClientRefusal; readonly leader: string }
  /** The command may or may not take effect. */
  | { readonly type: 'unknown' };

/**
 * Reasons for which a client must not retry. They are sent as `session-refused`, because clients of all releases give
 * up on that response. On the wire, the reason is followed by a colon and the details.
 */
export const finalReasons = {
  tooLong: 'command-too-long',
  /** The command took effect, but its result cannot be sent. */
  answerLost: 'applied-but-answer-lost',
  /** The command needs a version of the state machine that the group cannot put in force. */
  version: 'version-unavailable',
  /** The state has reached its memory limit. */
  full: 'state-full',
  /** The request's `position` is so old that an earlier attempt may have been forgotten. */
  forgotten: 'id-forgotten',
} as const;

/** The index in this list is the type's number on the wire. */
const responseTypes = ['done', 'session-refused', 'not-done', 'unknown'] as const;
/** The type number of the list of servers, which follows those of `responseTypes`. */
const serversType = 4;
/** The most addresses in the list of servers. This is more than any group has voters. */
const serversMax = 64;

/** The first message of a client. */
export interface ClientHello {
  readonly group: string;
  /** The client understands the list of the servers' addresses, and wants to receive it whenever it changes. */
  readonly wantsServers: boolean;
  /** The label of the client's cluster, if the client is itself a node. */
  readonly label?: string | undefined;
}

/** Encodes the first frame of a client's stream. */
export function encodeClientHello(
  group: string,
  { wantsServers = false, label }: Partial<Omit<ClientHello, 'group'>> = {},
): Uint8Array {
  const writer = new ByteWriter(32).varint(clientMagic).varint(clientWireVersion).text(group);
  if (label !== undefined) return writer.varint(Number(wantsServers)).text(label).finish();
  return (wantsServers ? writer.varint(1) : writer).finish();
}

/** Returns undefined if the bytes are not a client's hello of this wire version. */
export function decodeClientHello(bytes: Uint8Array): ClientHello | undefined {
  const reader = new ByteReader(bytes);
  if (reader.varint() !== clientMagic || reader.varint() !== clientWireVersion) return undefined;
  const group = reader.text();
  const wantsServers = reader.remaining > 0 && reader.varint() === 1;
  const label = reader.remaining > 0 ? { label: reader.text() } : {};
  return reader.isBroken ? undefined : { group, wantsServers, ...label };
}

/** The ticket of keep-alives and announcements. No request uses it. */
const keepaliveTicket = 0;

/** The body of a client's keep-alive. A client sends it only to a server that has sent `serverKeepalive`. */
export const clientKeepalive = Uint8Array.of(keepaliveTicket);

export function isClientKeepalive(frame: Uint8Array): boolean {
  return frame.length === 1 && frame[0] === keepaliveTicket;
}

export function writeClientRequest(
  writer: ByteWriter,
  { ticket, payload, position }: ClientRequest,
  payloads: PayloadCodec,
): void {
  writer.varint(ticket);
  if (payload.type === 'query') {
    writer.varint(queryKind).varint(Number(payload.isStale)).raw(payload.query);
    return;
  }
  if (position !== undefined) writer.varint(positionKind).varint(position);
  writer.raw(payloads.encode(payload));
}

/**
 * Returns undefined if the bytes are not a request. A decoded command shares memory with `bytes`, which already have
 * the encoding that the log needs.
 */
export function decodeClientRequest(bytes: Uint8Array, payloads: PayloadCodec): ClientRequest | undefined {
  const reader = new ByteReader(bytes);
  const ticket = reader.varint();
  const position = readPosition(reader, bytes);
  const rest = reader.raw(reader.remaining);
  if (rest[0] === queryKind) return decodeQuery(ticket, rest);
  const payload = reader.isBroken ? undefined : payloads.decode(rest);
  if (payload?.type !== 'command' && payload?.type !== 'register') return undefined;
  return position === undefined ? { ticket, payload } : { ticket, payload, position };
}

function readPosition(reader: ByteReader, bytes: Uint8Array): LogIndex | undefined {
  if (bytes[reader.offset] !== positionKind) return undefined;
  reader.varint(); // skip `positionKind`
  return reader.varint();
}

function decodeQuery(ticket: number, bytes: Uint8Array): ClientRequest | undefined {
  const reader = new ByteReader(bytes);
  reader.varint(); // skip `queryKind`
  const isStale = reader.varint() === 1;
  return reader.isBroken
    ? undefined
    : { ticket, payload: { type: 'query', isStale, query: reader.raw(reader.remaining) } };
}

export function writeClientResponse(writer: ByteWriter, ticket: number, response: ClientResponse): void {
  writer.varint(ticket).varint(responseTypes.indexOf(response.type));
  if (response.type === 'done') writer.varint(response.index).raw(response.answer);
  else if (response.type === 'session-refused') writer.text(response.reason);
  else if (response.type === 'not-done') writer.varint(clientRefusals.indexOf(response.reason)).text(response.leader);
}

/** Returns undefined if the bytes are not a response. */
export function decodeClientResponse(
  bytes: Uint8Array,
): { readonly ticket: number; readonly response: ClientResponse } | undefined {
  const reader = new ByteReader(bytes);
  const ticket = reader.varint();
  const type = responseTypes[reader.varint()];
  let response: ClientResponse | undefined;
  if (type === 'done') response = { type, index: reader.varint(), answer: reader.raw(reader.remaining) };
  else if (type === 'session-refused') response = { type, reason: reader.text() };
  else if (type === 'not-done') {
    const reason = clientRefusals[reader.varint()] ?? 'refused';
    response = { type, reason, leader: reader.text() };
  } else if (type === 'unknown') response = { type };
  return response === undefined || reader.isBroken || reader.remaining > 0 ? undefined : { ticket, response };
}

/**
 * A server's keep-alive for a client, as a complete frame. It is a response to no request, so clients of all releases
 * accept it.
 */
export const serverKeepalive = frameOf(Uint8Array.of(keepaliveTicket, responseTypes.indexOf('unknown')));

/**
 * Sent in place of a keep-alive while a large request is still arriving, to tell the client that the request is making
 * progress. The two zeros stand for `reason` and `leader`.
 */
export const serverProgress = frameOf(Uint8Array.of(keepaliveTicket, responseTypes.indexOf('not-done'), 0, 0));

export function isServerProgress(ticket: number, response: ClientResponse): boolean {
  return ticket === keepaliveTicket && response.type === 'not-done';
}

/** Announces the store name (ADR 37). */
export function writeStoreName(writer: ByteWriter, name: string): void {
  writeClientResponse(writer, keepaliveTicket, { type: 'session-refused', reason: name });
}

/** Returns the name from `writeStoreName`, or undefined for any other response. */
export function storeNameIn(ticket: number, response: ClientResponse): string | undefined {
  return ticket === keepaliveTicket && response.type === 'session-refused' ? response.reason : undefined;
}

/**
 * Announces that this server understands the `position` of a request. Clients of 0.10.0 send no position without this
 * notice. Later clients take it for a keep-alive.
 */
export function writeReadsPositions(writer: ByteWriter): void {
  writeClientResponse(writer, keepaliveTicket, { type: 'done', index: 0, answer: new Uint8Array(0) });
}

/**
 * Writes the addresses of the group's servers, for clients that set `wantsServers`. This also tells the client that the
 * server understands queries.
 */
export function writeServers(writer: ByteWriter, servers: readonly string[]): void {
  const sent = servers.slice(0, serversMax);
  writer.varint(keepaliveTicket).varint(serversType).varint(sent.length);
  for (const server of sent) writer.text(server);
}

/** Returns the addresses from `writeServers`, or undefined for any other message. */
export function decodeServers(bytes: Uint8Array): readonly string[] | undefined {
  const reader = new ByteReader(bytes);
  if (reader.varint() !== keepaliveTicket || reader.varint() !== serversType) return undefined;
  const count = reader.count();
  if (count > serversMax) return undefined;
  const servers = Array.from({ length: count }, () => reader.text());
  return reader.isBroken || reader.remaining > 0 ? undefined : servers;
}

/**
 * An incomplete frame is treated as progress only once this many of its bytes have arrived. A stream can split any
 * frame, and a fragment of a keep-alive or pre-vote must neither delay an election nor keep a client at its server.
 */
export const partBytesMin = 256;
