import { freeMemory, type ByteStream } from '@grp/core';
import { ByteReader, ByteWriter, frameOf } from '@grp/core/wire';
import type { Command, LogIndex } from '../protocol/types.ts';
import type { PayloadCodec } from '../protocol/payload.ts';

/** A frame is a length (four bytes, big-endian) and that many bytes. */
const frameHeaderBytes = 4;
/** Enough for a chunk of a snapshot, or for one long entry. */
export const frameBytesMax = 33_554_432;
/** A write of this size is given to the stream without a copy. */
const largeBytesMin = 16_384;
/** The largest first size of a write's memory. It has room for a chunk of a snapshot. */
const sizeHintMax = 1_048_576;
const magic = 0x67_72_70_72; // 'grpr'
const wireVersion = 1;

/** The first frame of a stream, with its sender and group. */
export interface Hello {
  readonly group: string;
  readonly from: string;
  readonly to: string;
  /** The address of `from`, for receivers that do not know it yet. */
  readonly address: string;
  /** The id of the sender's group. Older releases do not send it, and ignore it. */
  readonly groupId?: string | undefined;
  /** The label of the sender's cluster. Releases before 0.2.0 do not send it, and ignore it. */
  readonly label?: string | undefined;
}

export function encodeHello({ group, from, to, address, groupId = '', label }: Hello): Uint8Array {
  const writer = new ByteWriter(64).varint(magic).varint(wireVersion).text(group).text(from).text(to).text(address);
  if (label !== undefined) return writer.text(groupId).text(label).finish();
  return (groupId === '' ? writer : writer.text(groupId)).finish();
}

/** Undefined: this is not a hello of this protocol and version. */
export function decodeHello(bytes: Uint8Array): Hello | undefined {
  const reader = new ByteReader(bytes);
  if (reader.varint() !== magic || reader.varint() !== wireVersion) return undefined;
  const hello = { group: reader.text(), from: reader.text(), to: reader.text(), address: reader.text() };
  const rest = reader.remaining > 0 ? { groupId: reader.text() } : {};
  const label = reader.remaining > 0 ? { label: reader.text() } : {};
  return reader.isBroken ? undefined : { ...hello, ...rest, ...label };
}

/** The body of a keep-alive. Only for streams whose other side has sent one before. */
export const keepalive = Uint8Array.of(11);

export function isKeepalive(frame: Uint8Array): boolean {
  return frame.length === 1 && frame[0] === keepalive[0];
}

/** Sends frames over a stream. Those of one event-loop turn share a write. */
export class FrameSender {
  readonly #send: (bytes: Uint8Array) => boolean;
  #writer = new ByteWriter(4_096);
  /** The size of the last writes, as an estimate for the next one. */
  #sizeHint = 4_096;
  #isScheduled = false;
  #isBlocked: boolean;

  /**
   * @param send writes to the stream; false: no more before `drained` is called
   * @param isOpen false: the first write also waits for `drained`
   */
  constructor(send: (bytes: Uint8Array) => boolean, isOpen = true) {
    this.#send = send;
    this.#isBlocked = !isOpen;
  }

  /** The bytes that are not written yet. */
  get waitingBytes(): number {
    return this.#writer.length;
  }

  /** Adds a frame, whose body `write` writes. */
  frame(write: (writer: ByteWriter) => void): void {
    const writer = this.#writer;
    const at = writer.length;
    writer.u32(0);
    write(writer);
    writer.setU32(at, writer.length - at - frameHeaderBytes);
    if (this.#isScheduled || this.#isBlocked) return;
    this.#isScheduled = true;
    // Fake timers can discard the callback of `queueMicrotask`, and the flag would then stay set.
    void Promise.resolve().then(() => {
      this.#isScheduled = false;
      this.flush();
    });
  }

  /** The stream accepts bytes. */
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
 * Writes the bytes of a `FrameSender`, and frees large ones when they are sent. While a server catches up, they would
 * otherwise make V8 collect the leader's whole heap.
 */
export function handOver(stream: ByteStream, bytes: Uint8Array): boolean {
  if (bytes.length < largeBytesMin || stream.give === undefined) return stream.write(bytes);
  return stream.give(bytes, () => freeMemory(new Uint8Array(bytes.buffer)));
}

const clientMagic = 0x67_72_70_63; // 'grpc': a client, where 'grpr' is a server
const clientWireVersion = 1;

/** A query of the state machine. It changes nothing and is not in the log. */
interface ClientQuery {
  readonly type: 'query';
  /** The server responds from its own replica, which may be outdated. */
  readonly isStale: boolean;
  readonly query: Uint8Array;
}

/** A request of a client. The client chooses the number `ticket`. */
export interface ClientRequest {
  readonly ticket: number;
  readonly payload: Command | ClientQuery | { readonly type: 'register' };
  /** For a command with a request id: an index that was committed before its first attempt. It stays outside the log. */
  readonly position?: LogIndex | undefined;
}

/** Marks a query. No payload kind has this number. */
const queryKind = 64;
/** Marks a position before a payload. Only for servers that have announced that they read one. */
const positionKind = 65;

/** Why a request was not executed. The order must not change, because it gives the numbers on the wire. */
const clientRefusals = [
  'not-leader',
  'transferring',
  'overloaded',
  'low-on-space',
  'stopped',
  'overwritten',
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
  | { readonly type: 'done'; readonly index: LogIndex; readonly answer: Uint8Array }
  /** The session has refused the command, or the reason is one of `finalReasons`. */
  | { readonly type: 'session-refused'; readonly reason: string }
  /** Not executed. `leader` is the address of the leader; after `query-failed`, it describes the error. */
  | { readonly type: 'not-done'; readonly reason: ClientRefusal; readonly leader: string }
  | { readonly type: 'unknown' };

/** Sent as refusals of the session, because clients of all releases give up after these. A text follows a colon. */
export const finalReasons = {
  tooLong: 'command-too-long',
  answerLost: 'applied-but-answer-lost',
  version: 'version-unavailable',
  full: 'state-full',
  forgotten: 'id-forgotten',
} as const;

const responseTypes = ['done', 'session-refused', 'not-done', 'unknown'] as const;
/** The next number after the types of responses. */
const serversType = 4;
/** More servers than any group has voters. */
const serversMax = 64;

/** The first message of a client. */
export interface ClientHello {
  readonly group: string;
  /** The client understands the message with the servers' addresses, and gets it after each change. */
  readonly wantsServers: boolean;
  /** The label of the client's cluster, if it is a node. */
  readonly label?: string | undefined;
}

/** Encodes the first frame of a client's stream. Earlier servers ignore everything after the group. */
export function encodeClientHello(
  group: string,
  { wantsServers = false, label }: Partial<Omit<ClientHello, 'group'>> = {},
): Uint8Array {
  const writer = new ByteWriter(32).varint(clientMagic).varint(clientWireVersion).text(group);
  if (label !== undefined) return writer.varint(Number(wantsServers)).text(label).finish();
  return (wantsServers ? writer.varint(1) : writer).finish();
}

/** Undefined: the sender is not a client of this version. */
export function decodeClientHello(bytes: Uint8Array): ClientHello | undefined {
  const reader = new ByteReader(bytes);
  if (reader.varint() !== clientMagic || reader.varint() !== clientWireVersion) return undefined;
  const group = reader.text();
  const wantsServers = reader.remaining > 0 && reader.varint() === 1;
  const label = reader.remaining > 0 ? { label: reader.text() } : {};
  return reader.isBroken ? undefined : { group, wantsServers, ...label };
}

/** No request has this number. */
const keepaliveTicket = 0;

/** The keep-alive of a client. Servers that send `serverKeepalive` understand it. */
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

/** Undefined: the bytes are not a request. The command shares their memory, in the form that the log needs. */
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
  reader.varint();
  return reader.varint();
}

function decodeQuery(ticket: number, bytes: Uint8Array): ClientRequest | undefined {
  const reader = new ByteReader(bytes);
  reader.varint();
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

/** Undefined: the bytes are not a response. */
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

/** The keep-alive of a server, as a whole frame: a response without a request, which every client ignores. */
export const serverKeepalive = frameOf(Uint8Array.of(keepaliveTicket, responseTypes.indexOf('unknown')));

/** In place of a keep-alive while a long request is arriving. Clients up to 0.5.0 take it for one. */
export const serverProgress = frameOf(Uint8Array.of(keepaliveTicket, responseTypes.indexOf('not-done'), 0, 0));

export function isServerProgress(ticket: number, response: ClientResponse): boolean {
  return ticket === keepaliveTicket && response.type === 'not-done';
}

/** Writes the name of the server's store. It is a response without a request, which clients up to 0.4.0 ignore. */
export function writeStoreName(writer: ByteWriter, name: string): void {
  writeClientResponse(writer, keepaliveTicket, { type: 'session-refused', reason: name });
}

/** Undefined: the response is another message. */
export function storeNameIn(ticket: number, response: ClientResponse): string | undefined {
  return ticket === keepaliveTicket && response.type === 'session-refused' ? response.reason : undefined;
}

/** Announces that this server reads positions. It is a response without a request, which clients up to 0.7.0 ignore. */
export function writeReadsPositions(writer: ByteWriter): void {
  writeClientResponse(writer, keepaliveTicket, { type: 'done', index: 0, answer: new Uint8Array(0) });
}

export function isReadsPositions(ticket: number, response: ClientResponse): boolean {
  return ticket === keepaliveTicket && response.type === 'done';
}

/**
 * Writes the addresses of the group's servers, for clients that want them. Servers that send this also understand
 * queries.
 */
export function writeServers(writer: ByteWriter, servers: readonly string[]): void {
  const sent = servers.slice(0, serversMax);
  writer.varint(keepaliveTicket).varint(serversType).varint(sent.length);
  for (const server of sent) writer.text(server);
}

/** Undefined: the bytes are another message, such as a response. */
export function decodeServers(bytes: Uint8Array): readonly string[] | undefined {
  const reader = new ByteReader(bytes);
  if (reader.varint() !== keepaliveTicket || reader.varint() !== serversType) return undefined;
  const count = reader.count();
  if (count > serversMax) return undefined;
  const servers = Array.from({ length: count }, () => reader.text());
  return reader.isBroken || reader.remaining > 0 ? undefined : servers;
}

/**
 * Fewer bytes of a frame are no progress. A stream may split any frame, and keep-alives or pre-votes must neither delay an
 * election nor keep a client at its server.
 */
export const partBytesMin = 256;
