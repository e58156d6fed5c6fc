// Encodes and decodes the TCP streams of memberlist, HashiCorp's implementation of SWIM. A stream carries one message
// in each direction:
//
//   without a keyring:  [label] message
//   with a keyring:     [label] type byte `encrypt`, 32-bit length, encrypted message
//
// The optional label is the cluster's name, and "sealed" means encrypted. In both cases the message may be compressed.
// A message is a type byte and a MessagePack map, and two types have more after the map (see "Streams" in PROTOCOL.md):
// - A user message, which carries application data, continues with its body.
// - A push-pull message, with which two nodes exchange their member lists, continues with a map for each member, and
//   then with application data, the "user state".
//
// An unencrypted message has no overall length field, so its end can only be found by parsing it. The parser is
// therefore written as generators that yield whenever they need more bytes. `StreamReader.push` appends the received
// bytes to a buffer and resumes the parser. Decrypted or decompressed bytes are parsed by the same generators, in a
// single step (`readWhole`).
import { type ConfigOf, defineConfig, setting } from '@grp/core';
import { joined, checkValue, is } from '@grp/core/internal';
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
 * Decodes the one message that a peer sends on a stream, from chunks of any size. Invalid bytes never cause an
 * exception. The reader's memory is bounded by `StreamLimits`, and is released when it returns a result.
 */
export class StreamReader {
  readonly #bytesMax: number;
  /**
   * To avoid a copy, the buffer starts out as the caller's first chunk. We never write to that chunk: it has no spare
   * room, so the next append moves the bytes to a larger buffer.
   */
  readonly #received: Received = { bytes: nothing, length: 0 };
  /** The suspended parser, or undefined once it has produced a result. */
  #reading: Reading<StreamMessage> | undefined;
  /** The result if the stream was invalid, which later calls of `push` repeat. */
  #refusal: Malformed | undefined;

  /** @throws GrpError CONFIG_INVALID, WIRE_LABEL_SIZE */
  constructor(options: Wrapping, given: Partial<StreamLimits> = {}) {
    const wrapping = checkedWrapping('new StreamReader', options);
    checkValue('new StreamReader', 'the limits', given, is.recordOf(is.anything));
    const limits = definition.resolve(given);
    // Leave room for what surrounds the largest content: the label, the encryption and the first map.
    this.#bytesMax = messageBytesMaxOf(limits) + 2 * itemBytesMax;
    const { keyring } = wrapping;
    this.#reading = readStream(this.#received, {
      keyring,
      label: labelBytes(wrapping),
      limits,
      bytesMax: this.#bytesMax,
    });
  }

  /**
   * Adds received bytes. Returns the message once it is complete, `Malformed` if the stream is invalid, or undefined if
   * more bytes are needed. After the message, further calls ignore their bytes and return undefined. After `Malformed`,
   * they return the same `Malformed` again.
   *
   * The reader keeps the first chunk without copying it, so do not modify that chunk while the message is incomplete.
   */
  push(bytes: Uint8Array): StreamMessage | Malformed | undefined {
    checkBytes('StreamReader.push', 'the argument', bytes);
    if (this.#reading === undefined) return this.#refusal;
    const didFit = this.#append(bytes);
    const result = this.#reading.next().value ?? (didFit ? undefined : malformed('too-long'));
    if (result === undefined) return undefined;
    if (isMalformed(result)) this.#refusal = result;
    this.#received.bytes = nothing;
    this.#reading = undefined;
    return result;
  }

  /** Appends as many of the bytes as the size limit allows. Returns false if some did not fit. */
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

/** A parser that yields when it needs more bytes, and finally returns a value or `Malformed`. */
type Reading<Value> = Generator<undefined, Value | Malformed>;

/**
 * The size limit for one MessagePack map. memberlist's largest map, a node with 512 bytes of metadata, is far smaller.
 * The map of a compress message has a higher limit, because it contains a whole message.
 */
const itemBytesMax = 65_536;

function messageBytesMaxOf({ stateBytesMax, userMessageBytesMax }: StreamLimits): number {
  return Math.max(stateBytesMax, userMessageBytesMax);
}

interface StreamOptions {
  readonly keyring: Wrapping['keyring'];
  readonly label: Uint8Array;
  readonly limits: StreamLimits;
  readonly bytesMax: number;
}

/** Checks the label, decrypts the rest if there is a keyring, and parses the message. */
function* readStream(received: Received, options: StreamOptions): Reading<StreamMessage> {
  const { keyring, label, limits, bytesMax } = options;
  let start = matchLabel(received.bytes, received.length, label);
  for (; start === undefined; start = matchLabel(received.bytes, received.length, label)) yield;
  if (typeof start !== 'number') return start;
  if (keyring === undefined) return yield* readMessage(received, start, limits);

  const bodyStart = start + sealedHeaderBytes;
  yield* waitForBytes(received, start + 1);
  if (received.bytes[start] !== messageTypes.encrypt) return malformed('plaintext');
  yield* waitForBytes(received, bodyStart);
  const size = new DataView(received.bytes.buffer, received.bytes.byteOffset).getUint32(start + 1);
  if (bodyStart + size > bytesMax) return malformed('too-long');
  yield* waitForBytes(received, bodyStart + size);
  const sealed = received.bytes.subarray(bodyStart, bodyStart + size);
  // The header and the label are not encrypted, but they are authenticated, in that order.
  const plaintext = openSealed(sealed, keyring, joined([received.bytes.subarray(start, bodyStart), label]));
  return isMalformed(plaintext) ? plaintext : readWhole(plaintext, limits);
}

/** Yields until a total of `length` bytes have arrived. */
function* waitForBytes(received: Received, length: number): Generator<undefined, void> {
  while (received.length < length) yield;
}

/**
 * Parses a message whose bytes are all available. `isExpanded` says that the bytes are the result of decompression, in
 * which case another layer of compression is rejected.
 */
function readWhole(bytes: Uint8Array, limits: StreamLimits, { isExpanded = false } = {}): StreamMessage | Malformed {
  const { value } = readMessage({ bytes, length: bytes.length }, 0, limits, isExpanded).next();
  return value ?? malformed('truncated');
}

/** Parses the message whose type byte is at `start`. */
function* readMessage(
  received: Received,
  start: number,
  limits: StreamLimits,
  isExpanded = false,
): Reading<StreamMessage> {
  yield* waitForBytes(received, start + 1);
  const type = received.bytes[start] as number;
  const isCompressed = type === messageTypes.compress;
  if (isCompressed && isExpanded) return malformed('nested');
  if (!isCompressed && !streamTypes.includes(type)) {
    return malformed(type === messageTypes.encrypt ? 'sealed' : 'unknown-type');
  }
  const reader = yield* readItem(received, start + 1, itemBytesMax + (isCompressed ? messageBytesMaxOf(limits) : 0));
  if (isMalformed(reader)) return reader;

  if (type === messageTypes.ping) return unlessFailed(reader, { type: 'ping', ...ping.read(reader) });
  if (type === messageTypes.error) return unlessFailed(reader, { type: 'error', ...streamError.read(reader) });
  if (type === messageTypes.ack) {
    const { sequence, payload } = ack.read(reader);
    return unlessFailed(reader, { type: 'ack', sequence, payload: new Uint8Array(payload) });
  }
  if (isCompressed) {
    const expanded = readCompressed(reader, limits.expandedBytesMax);
    return isMalformed(expanded) ? expanded : readWhole(expanded, limits, { isExpanded: true });
  }
  if (type === messageTypes.user) {
    const { bodyBytes } = userHeader.read(reader);
    if (bodyBytes > limits.userMessageBytesMax) reader.fail('too-long');
    if (reader.problem !== undefined) return malformed(reader.problem);
    return { type: 'user', body: yield* readTail(received, reader.end, bodyBytes) };
  }
  return yield* readPushPull(received, start, reader, limits);
}

/** The message types that are valid on a stream, apart from the wrappers for compression and encryption. */
const streamTypes: readonly number[] = [
  messageTypes.ping,
  messageTypes.ack,
  messageTypes.user,
  messageTypes['push-pull'],
  messageTypes.error,
];

/** Parses a push-pull message whose type byte is at `start`. `header` is a reader for its first map. */
function* readPushPull(
  received: Received,
  start: number,
  header: Reader,
  { nodesMax, stateBytesMax }: StreamLimits,
): Reading<StreamMessage> {
  // `known` and `ages` are grp's extensions, which we only pass on: hashes of the live members that the sender already
  // knows, and how long ago each dead member failed.
  const { ages, join, known, nodeCount, userStateBytes } = pushPullHeader.read(header);
  if (nodeCount > nodesMax || userStateBytes > stateBytesMax) header.fail('too-long');
  if (header.problem !== undefined) return malformed(header.problem);

  const nodes: NodeState[] = [];
  let { end } = header;
  while (nodes.length < nodeCount) {
    // If the next member has already arrived, avoid the cost of creating a generator for it.
    const arrivedItem = nextItem(received, end, itemBytesMax, new Scanner(end));
    const item = arrivedItem ?? (yield* readItem(received, end, itemBytesMax));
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

/**
 * Waits until the MessagePack item at `start` is complete, and returns a reader for it. The scanner keeps its position
 * between chunks, so small chunks do not cause the item to be scanned again and again.
 */
function* readItem(received: Received, start: number, bytesMax: number): Reading<Reader> {
  const scanner = new Scanner(start);
  for (;;) {
    const item = nextItem(received, start, bytesMax, scanner);
    if (item !== undefined) return item;
    yield;
  }
}

/** Continues the scan. Returns a reader for the item at `start`, or undefined if the item is still incomplete. */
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

/** Waits for the raw bytes that follow the maps of a user message or a push-pull message. */
function* readTail(received: Received, start: number, size: number): Generator<undefined, Uint8Array> {
  yield* waitForBytes(received, start + size);
  return new Uint8Array(received.bytes.subarray(start, start + size));
}

function unlessFailed(reader: Reader, message: StreamMessage): StreamMessage | Malformed {
  return reader.problem === undefined ? message : malformed(reader.problem);
}

const mebibyte = 1_048_576;
/** The highest value to which a size limit can be set. */
const settingBytesMax = 256 * mebibyte;

const definition = defineConfig({
  /**
   * The size limit for a push-pull message, including its nodes and its user state. The default is memberlist's limit.
   */
  stateBytesMax: setting(20 * mebibyte, 'bytes', [1_024, settingBytesMax]),
  /** The most nodes that one push-pull message may list. The default is memberlist's limit. */
  nodesMax: setting(1_048_576, 'count', [1, 16_777_216]),
  /** The size limit for a user message. The default is the same as for a push-pull message. */
  userMessageBytesMax: setting(20 * mebibyte, 'bytes', [1_024, settingBytesMax]),
  /**
   * The size limit for a message after decompression, which keeps a small compressed message from exhausting memory.
   * The default is twice that for a push-pull message.
   */
  expandedBytesMax: setting(40 * mebibyte, 'bytes', [1_024, settingBytesMax]),
});

/** The limits that bound the memory of a `StreamReader`. */
export type StreamLimits = ConfigOf<typeof definition.table>;

/** The type byte and the 32-bit length that precede an encrypted message. */
const sealedHeaderBytes = 5;

export interface EncodeStreamOptions extends Wrapping {
  /** Whether to compress the message if that makes it smaller. Default: false. */
  readonly compress?: boolean | undefined;
}

const checkType = typeCheck('encodeStream', ['ping', 'ack', 'user', 'push-pull', 'error']);

/**
 * Encodes a message as the bytes to write to a stream, and compresses, encrypts and labels it as the options ask.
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
  const prefixBytes = labelOverheadBytes(label);
  const encryptionBytes = keyring === undefined ? 0 : sealedHeaderBytes + sealOverheadBytes;
  const stream = new Uint8Array(prefixBytes + encryptionBytes + body.length);
  writeLabel(stream, label);
  if (keyring === undefined) stream.set(body, prefixBytes);
  else {
    stream[prefixBytes] = messageTypes.encrypt;
    new DataView(stream.buffer).setUint32(prefixBytes + 1, sealOverheadBytes + body.length);
    const start = prefixBytes + sealedHeaderBytes;
    // The header and the label are not encrypted, but they are authenticated, in that order.
    sealInto(stream, start, {
      keyring,
      plaintext: body,
      additional: joined([stream.subarray(prefixBytes, start), label]),
    });
  }
  return stream;
}

function encodeBody(message: StreamMessage): Uint8Array {
  // Encode the nodes first, because `encodeNode` calls `written`, and calls of `written` must not be nested.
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
