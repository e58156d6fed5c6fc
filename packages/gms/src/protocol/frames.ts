// The messages of the hot path, which have a fixed binary layout. `messages.ts` has the control messages.

/** Every message has the group and the view of its sender. */
export interface Stamp {
  readonly lineage: number;
  readonly epoch: number;
}

/** Messages of a member for the leader, which puts them in order. */
export interface RequestMessage extends Stamp {
  readonly kind: 'request';
  /** The sender has all messages up to this one. */
  readonly received: number;
  /** Number of the first message in it. */
  readonly first: number;
  readonly count: number;
  /** The whole encoded message. */
  readonly frame: Uint8Array;
}

/** Ordered messages from the leader. */
export interface OrderedMessage extends Stamp {
  readonly kind: 'ordered';
  /** Sequence of the first message in it. */
  readonly first: number;
  readonly count: number;
  /** All members have all messages up to this one. */
  readonly stable: number;
  readonly frame: Uint8Array;
}

/** Confirms all messages up to `received`. */
export interface AckMessage extends Stamp {
  readonly kind: 'ack';
  readonly received: number;
}

/** From the leader: the last message that all members have, and the last one that it has ordered. */
export interface StableMessage extends Stamp {
  readonly kind: 'stable';
  readonly stable: number;
  readonly last: number;
}

export type HotMessage = RequestMessage | OrderedMessage | AckMessage | StableMessage;

/** The first byte of each message. The tag of a removed type is never used again. */
export const tags = { request: 0x21, ordered: 0x22, ack: 0x23, stable: 0x24, control: 0x25 } as const;
/** Second byte: members drop messages with another version. */
const frameVersion = 1;

/** Tag, version, count, lineage, epoch, two sequence numbers of 6 bytes. */
export const headerBytes = 24;
/** Rank, count, body size, number of the first request. */
export const segmentHeaderBytes = 14;
/** A batch of requests is this much shorter than a frame, so that the leader can put it into one. */
export const overheadBytes = headerBytes + segmentHeaderBytes;
/** A frame costs every member about as much as ten messages. The links split frames that do not fit into a datagram. */
export const frameBytesMin = 16_384;
/** Messages in one frame, at most. */
export const countMax = 65_535;
/** The longest length prefix. */
export const lengthBytesMax = 4;

interface Header {
  readonly tag: number;
  readonly count: number;
  readonly lineage: number;
  readonly epoch: number;
  /** Two sequence or request numbers, up to 2⁴⁸. `decodeHot` shows what they mean for each kind. */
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

/** Writes the header of a segment, which has consecutive messages of one sender. */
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

/** Undefined: not a message of the hot path, or an invalid one. The result shares memory with the frame. */
export function decodeHot(bytes: Uint8Array): HotMessage | undefined {
  if (bytes.length < headerBytes || bytes[1] !== frameVersion) return undefined;
  const lineage = uint32(bytes, 4);
  const epoch = uint32(bytes, 8);
  const count = uint16(bytes, 2);
  const a = uint48(bytes, 12);
  const b = uint48(bytes, 18);
  switch (bytes[0]) {
    case tags.request:
      if (count === 0 || bytes.length < headerBytes + count) return undefined;
      return { kind: 'request', lineage, epoch, received: a, first: b, count, frame: bytes };
    case tags.ordered:
      if (b < 1 || !hasValidSegments(bytes, count)) return undefined;
      return { kind: 'ordered', lineage, epoch, stable: a, first: b, count, frame: bytes };
    case tags.ack:
      return { kind: 'ack', lineage, epoch, received: a };
    case tags.stable:
      return { kind: 'stable', lineage, epoch, stable: a, last: b };
    default:
      return undefined;
  }
}

/** The exact bytes of a message of the hot path. */
export function encodeHot(message: HotMessage): Uint8Array {
  if (message.kind === 'request' || message.kind === 'ordered') return message.frame;
  const { lineage, epoch } = message;
  const bytes = new Uint8Array(headerBytes);
  const [a, b] = numbersOf(message);
  writeHeader(bytes, { tag: tags[message.kind], count: 0, lineage, epoch, a, b });
  return bytes;
}

function numbersOf(message: AckMessage | StableMessage): [number, number] {
  return message.kind === 'ack' ? [message.received, 0] : [message.stable, message.last];
}

// Whether the segments fill the frame and have as many messages as the header says. Each message has at least one byte.
function hasValidSegments(bytes: Uint8Array, count: number): boolean {
  let offset = headerBytes;
  let messages = 0;
  while (offset < bytes.length) {
    if (offset + segmentHeaderBytes > bytes.length) return false;
    const inSegment = uint16(bytes, offset + 2);
    const bodyBytes = uint32(bytes, offset + 4);
    offset += segmentHeaderBytes + bodyBytes;
    messages += inSegment;
    if (inSegment === 0 || bodyBytes < inSegment || offset > bytes.length) return false;
  }
  return count > 0 && messages === count;
}

/** One segment of an ordered frame. */
export interface Segment {
  /** The sender's rank in the view. */
  readonly rank: number;
  readonly count: number;
  /** Number of its first request. */
  readonly first: number;
  /** Where its body begins and ends in the frame. */
  readonly start: number;
  readonly end: number;
}

/** The segments of a frame that `decodeHot` has accepted. */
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

/** The body of a request: lengths and payloads, as they go into a segment. */
export function bodyOf({ frame }: RequestMessage): Uint8Array {
  return frame.subarray(headerBytes);
}

/** Bytes that the length of a payload takes in front of it. */
export function lengthBytes(length: number): number {
  if (length < 0x80) return 1;
  if (length < 0x4000) return 2;
  return length < 0x20_0000 ? 3 : lengthBytesMax;
}

/** Writes a length in groups of seven bits, the lowest first; returns the offset behind it. */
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
 * Calls `visit` for each payload of a segment. If the lengths in a body are wrong, the last payloads are shorter or
 * empty. They are the same at all members, because all have the same bytes.
 */
export function eachPayload(
  frame: Uint8Array,
  { start, end, count }: Pick<Segment, 'start' | 'end' | 'count'>,
  visit: (start: number, end: number) => void,
): void {
  let at = start;
  for (let index = 0; index < count; index++) {
    let length = 0;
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
