import { type ConfigOf, defineConfig, setting } from '@grp/core';
import { joined } from '@grp/core/wire';
import { checkValue, is } from '@grp/core/edge';
import { checkBytes, checkedWrapping, typeCheck } from './checks.ts';
import { ack, decodeNode, encodeNode, ping, pushPullHeader, streamError, userHeader, writeMessage } from './codec.ts';
import { compressed, readCompressed } from './compress.ts';
import { isMalformed, malformed, type Malformed } from './malformed.ts';
import { messageTypes, type NodeState, type StreamMessage, type Wrapping } from './messages.ts';
import { Reader, Scanner, written } from './msgpack.ts';
import {
  labelBytes,
  labelOverheadBytes,
  matchLabel,
  openSealed,
  sealInto,
  sealOverheadBytes,
  writeLabel,
} from './datagram.ts';

const nothing = new Uint8Array(0);

/**
 * Reads the message of a peer from a stream, in pieces of any size. Never throws for received bytes. Its memory has
 * limits, and is freed with the result.
 */
export class StreamReader {
  readonly #bytesMax: number;
  // At first, `bytes` is the first received piece. So it is never changed, but replaced by a larger buffer.
  readonly #received: Received = { bytes: nothing, length: 0 };
  #reading: Reading<StreamMessage> | undefined;
  #refusal: Malformed | undefined;

  /** @throws GrpError CONFIG_INVALID, WIRE_LABEL_SIZE */
  constructor(options: Wrapping, given: Partial<StreamLimits> = {}) {
    const wrapping = checkedWrapping('new StreamReader', options);
    checkValue('new StreamReader', 'the limits', given, is.recordOf(is.anything));
    const limits = definition.resolve(given);
    this.#bytesMax = longestOf(limits) + 2 * itemBytesMax;
    const { keyring } = wrapping;
    this.#reading = readStream(this.#received, {
      keyring,
      label: labelBytes(wrapping),
      limits,
      bytesMax: this.#bytesMax,
    });
  }

  /**
   * Adds received bytes. Returns the message, or why the stream is refused. Undefined: more bytes are needed. Bytes
   * after the message are ignored. After a refusal, all further bytes are refused.
   */
  push(bytes: Uint8Array): StreamMessage | Malformed | undefined {
    checkBytes('StreamReader.push', 'the argument', bytes);
    if (this.#reading === undefined) return this.#refusal;
    const isComplete = this.#append(bytes);
    const result = this.#reading.next().value ?? (isComplete ? undefined : malformed('too-long'));
    if (result === undefined) return undefined;
    if (isMalformed(result)) this.#refusal = result;
    this.#received.bytes = nothing;
    this.#reading = undefined;
    return result;
  }

  /** False: there was not enough room. */
  #append(bytes: Uint8Array): boolean {
    const received = this.#received;
    const taken = Math.min(bytes.length, this.#bytesMax - received.length);
    const needed = received.length + taken;
    if (received.length === 0) received.bytes = bytes;
    else {
      if (needed > received.bytes.length) {
        const grown = new Uint8Array(Math.min(this.#bytesMax, Math.max(needed, 2 * received.bytes.length)));
        grown.set(received.bytes.subarray(0, received.length));
        received.bytes = grown;
      }
      received.bytes.set(bytes.subarray(0, taken), received.length);
    }
    received.length = needed;
    return taken === bytes.length;
  }
}

interface Received {
  bytes: Uint8Array;
  /** The number of bytes that have arrived. */
  length: number;
}

/** Something that is being read. It yields when it needs more bytes. */
type Reading<Value> = Generator<undefined, Value | Malformed>;

/** The longest map. The longest one of memberlist is a node with 512 bytes of metadata, which is far shorter. */
const itemBytesMax = 65_536;

function longestOf({ stateBytesMax, userMessageBytesMax }: StreamLimits): number {
  return Math.max(stateBytesMax, userMessageBytesMax);
}

interface StreamOptions {
  readonly keyring: Wrapping['keyring'];
  readonly label: Uint8Array;
  readonly limits: StreamLimits;
  readonly bytesMax: number;
}

function* readStream(received: Received, options: StreamOptions): Reading<StreamMessage> {
  const { keyring, label, limits, bytesMax } = options;
  let start = matchLabel(received.bytes, received.length, label);
  for (; start === undefined; start = matchLabel(received.bytes, received.length, label)) yield;
  if (typeof start !== 'number') return start;
  if (keyring === undefined) return yield* readMessage(received, start, limits);
  const body = start + sealedHeaderBytes;
  yield* arrival(received, start + 1);
  if (received.bytes[start] !== messageTypes.encrypt) return malformed('plaintext');
  yield* arrival(received, body);
  const size = new DataView(received.bytes.buffer, received.bytes.byteOffset).getUint32(start + 1);
  if (body + size > bytesMax) return malformed('too-long');
  yield* arrival(received, body + size);
  const sealed = received.bytes.subarray(body, body + size);
  const plaintext = openSealed(sealed, keyring, joined([received.bytes.subarray(start, body), label]));
  return isMalformed(plaintext) ? plaintext : readWhole(plaintext, limits);
}

/** Waits until this many bytes have arrived. */
function* arrival(received: Received, length: number): Generator<undefined, void> {
  while (received.length < length) yield;
}

/** @param isExpanded the message was compressed, so it must not contain another compressed one */
function readWhole(bytes: Uint8Array, limits: StreamLimits, isExpanded = false): StreamMessage | Malformed {
  const { value } = readMessage({ bytes, length: bytes.length }, 0, limits, isExpanded).next();
  return value ?? malformed('truncated');
}

/** Reads a message from its type byte on. Messages have no length field, so each of their maps is scanned for its end. */
function* readMessage(
  received: Received,
  start: number,
  limits: StreamLimits,
  isExpanded = false,
): Reading<StreamMessage> {
  yield* arrival(received, start + 1);
  const type = received.bytes[start] as number;
  const isCompressed = type === messageTypes.compress;
  if (isCompressed && isExpanded) return malformed('nested');
  if (!isCompressed && !readable.includes(type)) {
    return malformed(type === messageTypes.encrypt ? 'sealed' : 'unknown-type');
  }
  const reader = yield* readItem(received, start + 1, itemBytesMax + (isCompressed ? longestOf(limits) : 0));
  if (isMalformed(reader)) return reader;
  if (type === messageTypes.ping) return checked(reader, { type: 'ping', ...ping.read(reader) });
  if (type === messageTypes.error) return checked(reader, { type: 'error', ...streamError.read(reader) });
  if (type === messageTypes.ack) {
    const { sequence, payload } = ack.read(reader);
    return checked(reader, { type: 'ack', sequence, payload: payload.slice() });
  }
  if (isCompressed) {
    const expanded = readCompressed(reader, limits.expandedBytesMax);
    return isMalformed(expanded) ? expanded : readWhole(expanded, limits, true);
  }
  if (type === messageTypes.user) {
    const { bodyBytes } = userHeader.read(reader);
    if (bodyBytes > limits.userMessageBytesMax) reader.fail('too-long');
    if (reader.problem !== undefined) return malformed(reader.problem);
    return { type: 'user', body: yield* readTail(received, reader.end, bodyBytes) };
  }
  return yield* readPushPull(received, start, reader, limits);
}

const readable: readonly number[] = [
  messageTypes.ping,
  messageTypes.ack,
  messageTypes.user,
  messageTypes['push-pull'],
  messageTypes.error,
];

function* readPushPull(
  received: Received,
  start: number,
  header: Reader,
  { nodesMax, stateBytesMax }: StreamLimits,
): Reading<StreamMessage> {
  const { ages, join, known, nodeCount, userStateBytes } = pushPullHeader.read(header);
  if (nodeCount > nodesMax || userStateBytes > stateBytesMax) header.fail('too-long');
  if (header.problem !== undefined) return malformed(header.problem);
  const nodes: NodeState[] = [];
  let { end } = header;
  while (nodes.length < nodeCount) {
    const whole = nextItem(received, end, itemBytesMax, new Scanner(end)); // without the cost of a generator
    const item = whole ?? (yield* readItem(received, end, itemBytesMax));
    if (isMalformed(item)) return item;
    ({ end } = item);
    if (end - start + userStateBytes > stateBytesMax) return malformed('too-long');
    const node = decodeNode(received.bytes, item.offset, end);
    if (isMalformed(node)) return node;
    nodes.push(node);
  }
  const userState = yield* readTail(received, end, userStateBytes);
  return { type: 'push-pull', join, nodes, userState, ...(known?.length && { known }), ...(ages?.length && { ages }) };
}

/** Reads the next map when all of it has arrived. Scans each byte at most twice, even if the pieces are small. */
function* readItem(received: Received, start: number, bytesMax: number): Reading<Reader> {
  const scanner = new Scanner(start);
  for (;;) {
    const item = nextItem(received, start, bytesMax, scanner);
    if (item !== undefined) return item;
    yield;
  }
}

/** Undefined: the item is not complete yet. */
function nextItem(
  received: Received,
  start: number,
  bytesMax: number,
  scanner: Scanner,
): Reader | Malformed | undefined {
  const result = scanner.scan(received.bytes, received.length);
  if (result === 'bad') return malformed('type');
  if (scanner.offset - start > bytesMax) return malformed('too-long');
  return result === 'done' ? new Reader(received.bytes, start, scanner.offset) : undefined;
}

function* readTail(received: Received, start: number, size: number): Generator<undefined, Uint8Array> {
  yield* arrival(received, start + size);
  return received.bytes.slice(start, start + size);
}

function checked(reader: Reader, message: StreamMessage): StreamMessage | Malformed {
  return reader.problem === undefined ? message : malformed(reader.problem);
}

const mebibyte = 1_048_576;
const bytesMax = 256 * mebibyte;

const definition = defineConfig({
  /** Largest push-pull, nodes and user state together. The default is the limit of memberlist. */
  stateBytesMax: setting(20 * mebibyte, 'bytes', [1_024, bytesMax]),
  /** Most nodes in one push-pull. The default is the limit of memberlist. */
  nodesMax: setting(1_048_576, 'count', [1, 16_777_216]),
  /** Largest user message: by default as large as a push-pull. */
  userMessageBytesMax: setting(20 * mebibyte, 'bytes', [1_024, bytesMax]),
  /**
   * Largest size of a stream after decompression, so that a few bytes cannot fill the memory: by default twice a
   * push-pull.
   */
  expandedBytesMax: setting(40 * mebibyte, 'bytes', [1_024, bytesMax]),
});

/** The limits for the memory of a stream reader. */
export type StreamLimits = ConfigOf<typeof definition.table>;

/** The type byte and the length (u32) before an encrypted stream. */
const sealedHeaderBytes = 5;

export interface EncodeStreamOptions extends Wrapping {
  /** Compress it if that makes it smaller (default false). */
  readonly compress?: boolean | undefined;
}

const checkType = typeCheck('encodeStream', ['ping', 'ack', 'user', 'push-pull', 'error']);

/**
 * Encodes a message for a stream. The steps are: message, compression, encryption with the length before it, label.
 * @throws GrpError WIRE_ADDRESS, WIRE_NUMBER, WIRE_LABEL_SIZE
 */
export function encodeStream(message: StreamMessage, given: EncodeStreamOptions): Uint8Array {
  checkType(message);
  if (message.type === 'user') checkBytes('encodeStream', 'body', message.body);
  if (message.type === 'push-pull') {
    checkValue('encodeStream', 'nodes', message.nodes, is.such('an array', Array.isArray));
    checkBytes('encodeStream', 'userState', message.userState);
  }
  const options = checkedWrapping('encodeStream', given);
  const { keyring, compress = false } = options;
  const plain = encodeBody(message);
  const body = compress ? compressed(plain) : plain;
  const label = labelBytes(options);
  if (keyring === undefined && label.length === 0) return body;
  const before = labelOverheadBytes(label);
  const sealedHeader = keyring === undefined ? 0 : sealedHeaderBytes + sealOverheadBytes;
  const stream = new Uint8Array(before + sealedHeader + body.length);
  writeLabel(stream, label);
  if (keyring === undefined) stream.set(body, before);
  else {
    stream[before] = messageTypes.encrypt;
    new DataView(stream.buffer).setUint32(before + 1, sealOverheadBytes + body.length);
    const start = before + sealedHeaderBytes;
    // The additional authenticated data: the header, then the label.
    sealInto(stream, start, { keyring, plaintext: body, additional: joined([stream.subarray(before, start), label]) });
  }
  return stream;
}

function encodeBody(message: StreamMessage): Uint8Array {
  const nodes = message.type === 'push-pull' ? message.nodes.map(encodeNode) : [];
  return written((writer) => {
    if (message.type === 'ping' || message.type === 'ack') return writeMessage(writer, message);
    writer.u8(messageTypes[message.type]);
    if (message.type === 'error') return streamError.write(writer, message);
    if (message.type === 'user') {
      userHeader.write(writer, { bodyBytes: message.body.length });
      writer.raw(message.body);
      return undefined;
    }
    const { ages, join, known, userState } = message;
    pushPullHeader.write(writer, { ages, join, known, nodeCount: nodes.length, userStateBytes: userState.length });
    for (const node of nodes) writer.raw(node);
    writer.raw(userState);
    return undefined;
  });
}
