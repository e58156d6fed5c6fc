// The binary encoding of the four messages that carry multicasts. They make up most of a group's traffic (the "hot
// path"), so they are packed by hand. All other messages use Protocol Buffers and are in messages.ts.
//
//   request  member → leader  application messages that the leader should put in order
//   ordered  leader → all     application messages with their sequence numbers
//   ack      member → leader  how far the member has received
//   stable   leader → all     how far all members have received
//
// Application messages ("payloads") are numbered twice. Each sender gives its messages consecutive request numbers, and
// the leader then gives them sequence numbers, which define the order for the whole group.
//
// A frame is one encoded protocol message, and can carry many payloads. Numbers are little-endian, and sizes are in
// bytes:
//
//   header   tag (1), version (1), count of payloads (2), lineage (4), epoch (4), two numbers `a` and `b` (6 each)
//   body     for each payload: its length as a varint, then its bytes
//   segment  sender's rank (2), count of payloads (2), size of the body (4), first request number (6), then a body
//
// The lineage identifies the group, and the epoch is the id of the view. A rank is an index in the view's member list.
//
// An `ack` is only a header, whose count is 1 for `wantsReceipts`. A `stable` message is a header, which `secured` (6)
// may follow. A `request` is a header and one body. An `ordered` frame is a header and one segment for each request, so
// the leader can copy the bodies without parsing them.

/** Identifies the group and the view in which a message was sent. Every message carries a stamp. */
export interface Stamp {
  /** A hash that is chosen when a group is created. It tells apart groups that have the same name. */
  readonly lineage: number;
  /** The id of the sender's view. */
  readonly epoch: number;
}

/** A batch of payloads that a member asks the leader to put in order. */
export interface RequestMessage extends Stamp {
  readonly kind: 'request';
  /** A piggybacked acknowledgement: the sender has received all messages up to this sequence number. */
  readonly received: number;
  /** The request number of the first payload. */
  readonly first: number;
  readonly count: number;
  /** The whole encoded message. */
  readonly frame: Uint8Array;
}

/** A batch of payloads with consecutive sequence numbers, assigned by the leader. */
export interface OrderedMessage extends Stamp {
  readonly kind: 'ordered';
  /** The sequence number of the first payload. */
  readonly first: number;
  readonly count: number;
  /** All members have received all messages up to this sequence number. */
  readonly stable: number;
  readonly frame: Uint8Array;
}

/** Acknowledges all messages up to the sequence number `received`. */
export interface AckMessage extends Stamp {
  readonly kind: 'ack';
  readonly received: number;
  /** The sender wants to be told when a majority has its messages (multicast/majority.ts). */
  readonly wantsReceipts?: true;
}

/**
 * The leader's announcement that all members have received the messages up to `stable`. `last` is the last sequence
 * number that it has assigned, which lets a member notice that it has missed messages.
 */
export interface StableMessage extends Stamp {
  readonly kind: 'stable';
  readonly stable: number;
  readonly last: number;
  /** A majority has the messages up to this one. Only set if a member of the view wants to know that. */
  readonly secured?: number;
}

export type HotMessage = RequestMessage | OrderedMessage | AckMessage | StableMessage;

/** The first byte of each message, which gives its type. Never reuse the tag of a type that has been removed. */
export const tags = { request: 0x21, ordered: 0x22, ack: 0x23, stable: 0x24, control: 0x25 } as const;
/** The second byte of each frame. Members drop frames that have a different version. */
const frameVersion = 1;

export const headerBytes = 24;
const securedBytes = 6;
export const segmentHeaderBytes = 14;
/** Senders leave this much room when they batch payloads, so that a request's body fits into one `ordered` frame. */
export const overheadBytes = headerBytes + segmentHeaderBytes;
/**
 * Payloads are batched into frames of this size, or of the links' frame size if that is larger. Handling a frame costs
 * each member about as much as handling ten payloads, so large frames pay off even if the links have to split them into
 * several datagrams.
 */
export const frameBytesMin = 16_384;
/** The most payloads that one frame can hold, because the count has 16 bits. */
export const countMax = 65_535;
/** The largest size of a payload's length prefix. */
export const lengthBytesMax = 4;

interface Header {
  readonly tag: number;
  readonly count: number;
  readonly lineage: number;
  readonly epoch: number;
  /**
   * Two numbers below 2⁴⁸. They hold `received` and `first` in a `request`, `stable` and `first` in an `ordered` frame,
   * `received` and 0 in an `ack`, and `stable` and `last` in a `stable` message.
   */
  readonly a: number;
  readonly b: number;
}

/** Writes a header to the front of `bytes`. */
export function writeHeader(bytes: Uint8Array, { tag, count, lineage, epoch, a, b }: Header): void {
  bytes[0] = tag;
  bytes[1] = frameVersion;
  setUint16(bytes, 2, count);
  setUint32(bytes, 4, lineage);
  setUint32(bytes, 8, epoch);
  setUint48(bytes, 12, a);
  setUint48(bytes, 18, b);
}

/** Writes the header of a segment at `offset`. */
export function writeSegmentHeader(
  bytes: Uint8Array,
  offset: number,
  { rank, count, bodyBytes, first }: { rank: number; count: number; bodyBytes: number; first: number },
): void {
  setUint16(bytes, offset, rank);
  setUint16(bytes, offset + 2, count);
  setUint32(bytes, offset + 4, bodyBytes);
  setUint48(bytes, offset + 8, first);
}

/**
 * Decodes a hot-path message. Returns undefined if the bytes are invalid or hold a different kind of message. The
 * `frame` of the result is `bytes` itself, not a copy.
 */
export function decodeHot(bytes: Uint8Array): HotMessage | undefined {
  if (bytes.length < headerBytes || bytes[1] !== frameVersion) return undefined;
  const lineage = uint32(bytes, 4);
  const epoch = uint32(bytes, 8);
  const count = uint16(bytes, 2);
  const a = uint48(bytes, 12);
  const b = uint48(bytes, 18);
  switch (bytes[0]) {
    case tags.request:
      // Even an empty payload takes one byte, for its length.
      if (count === 0 || bytes.length < headerBytes + count) return undefined;
      return { kind: 'request', lineage, epoch, received: a, first: b, count, frame: bytes };
    case tags.ordered:
      // Sequence numbers start at 1.
      if (b < 1 || !hasValidSegments(bytes, count)) return undefined;
      return { kind: 'ordered', lineage, epoch, stable: a, first: b, count, frame: bytes };
    case tags.ack:
      return { kind: 'ack', lineage, epoch, received: a, ...(count === 1 && { wantsReceipts: true }) };
    case tags.stable:
      if (bytes.length < headerBytes + securedBytes) return { kind: 'stable', lineage, epoch, stable: a, last: b };
      return { kind: 'stable', lineage, epoch, stable: a, last: b, secured: uint48(bytes, headerBytes) };
    default:
      return undefined;
  }
}

/** Encodes a hot-path message. `request` and `ordered` messages already contain their encoded frame. */
export function encodeHot(message: HotMessage): Uint8Array {
  if (message.kind === 'request' || message.kind === 'ordered') return message.frame;
  return message.kind === 'ack' ? encodeAck(message) : encodeStable(message);
}

function encodeAck({ lineage, epoch, received, wantsReceipts }: AckMessage): Uint8Array {
  const bytes = new Uint8Array(headerBytes);
  writeHeader(bytes, { tag: tags.ack, count: wantsReceipts ? 1 : 0, lineage, epoch, a: received, b: 0 });
  return bytes;
}

function encodeStable({ lineage, epoch, stable, last, secured }: StableMessage): Uint8Array {
  const bytes = new Uint8Array(secured === undefined ? headerBytes : headerBytes + securedBytes);
  writeHeader(bytes, { tag: tags.stable, count: 0, lineage, epoch, a: stable, b: last });
  if (secured !== undefined) setUint48(bytes, headerBytes, secured);
  return bytes;
}

/**
 * Checks that the segments fill the frame exactly, and that together they hold `count` payloads. The length prefixes of
 * the payloads are not checked, except that a body must have at least one byte for each of them.
 */
function hasValidSegments(bytes: Uint8Array, count: number): boolean {
  let offset = headerBytes;
  let payloadCount = 0;
  while (offset < bytes.length) {
    if (offset + segmentHeaderBytes > bytes.length) return false;
    const inSegment = uint16(bytes, offset + 2);
    const bodyBytes = uint32(bytes, offset + 4);
    offset += segmentHeaderBytes + bodyBytes;
    payloadCount += inSegment;
    if (inSegment === 0 || bodyBytes < inSegment || offset > bytes.length) return false;
  }
  return count > 0 && payloadCount === count;
}

/** A part of an `ordered` frame that holds consecutive payloads of one sender. */
export interface Segment {
  /** The sender's index in the view's list of members. */
  readonly rank: number;
  readonly count: number;
  /** The request number of the first payload. */
  readonly first: number;
  /** The offsets in the frame at which the segment's body starts and ends. */
  readonly start: number;
  readonly end: number;
}

/** Returns the segments of an `ordered` frame. Does not check bounds, so the frame must be valid. */
export function segmentsOf({ frame }: OrderedMessage): Segment[] {
  const segments: Segment[] = [];
  for (let offset = headerBytes; offset < frame.length;) {
    const start = offset + segmentHeaderBytes;
    const end = start + uint32(frame, offset + 4);
    const rank = uint16(frame, offset);
    segments.push({ rank, count: uint16(frame, offset + 2), first: uint48(frame, offset + 8), start, end });
    offset = end;
  }
  return segments;
}

/** Returns the body of a request, which the leader copies into a segment unchanged. */
export function bodyOf({ frame }: RequestMessage): Uint8Array {
  return frame.subarray(headerBytes);
}

/** Returns the size of the length prefix for a payload of `length` bytes. */
export function lengthBytes(length: number): number {
  if (length < 0x80) return 1;
  if (length < 0x4000) return 2;
  return length < 0x20_0000 ? 3 : lengthBytesMax;
}

/** Writes a length prefix as a varint (seven bits per byte, lowest first). Returns the offset after it. */
export function writeLength(bytes: Uint8Array, offset: number, length: number): number {
  let rest = length;
  let at = offset;
  while (rest >= 0x80) {
    bytes[at++] = (rest & 0x7f) | 0x80;
    rest >>>= 7;
  }
  bytes[at++] = rest;
  return at;
}

/**
 * Calls `visit` with the offsets of each payload in a segment. Wrong length prefixes are not an error: a payload is cut
 * off at the end of the segment, and any further payloads are empty. All members have the same bytes, so they still
 * deliver the same payloads.
 */
export function eachPayload(
  frame: Uint8Array,
  { start, end, count }: Pick<Segment, 'start' | 'end' | 'count'>,
  visit: (start: number, end: number) => void,
): void {
  let at = start;
  for (let index = 0; index < count; index++) {
    let length = 0;
    // Read the varint: at most `lengthBytesMax` bytes of seven bits each, which makes 28 bits.
    for (let shift = 0; at < end && shift < 28; shift += 7) {
      const byte = frame[at++] as number;
      length |= (byte & 0x7f) << shift;
      if (byte < 0x80) break;
    }
    const payloadEnd = at + length < end ? at + length : end;
    visit(at, payloadEnd);
    at = payloadEnd;
  }
}

function setUint16(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >>> 8;
}

function setUint32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >>> 8;
  bytes[at + 2] = value >>> 16;
  bytes[at + 3] = value >>> 24;
}

function setUint48(bytes: Uint8Array, at: number, value: number): void {
  setUint32(bytes, at, value >>> 0);
  setUint16(bytes, at + 4, value / 0x1_0000_0000);
}

function uint16(bytes: Uint8Array, at: number): number {
  return (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
}

function uint32(bytes: Uint8Array, at: number): number {
  return (uint16(bytes, at) | (uint16(bytes, at + 2) << 16)) >>> 0;
}

function uint48(bytes: Uint8Array, at: number): number {
  return uint32(bytes, at) + uint16(bytes, at + 4) * 0x1_0000_0000;
}
