import { crc32 } from '@grp/core/wire';

/** The types of frames. Their numbers must never change. */
export const frameTypes = {
  /** The first frame of a segment. It repeats data of older segments, so that these can be removed. */
  start: 1,
  entry: 2,
  hardState: 3,
  /** The log ends before the frame's index. */
  truncate: 4,
  /** The log is empty and continues after the frame's index. */
  reset: 5,
  /** A commit index, as a hint. */
  mark: 6,
  /** Entries up to an index are no longer needed. */
  compact: 7,
  /** An entry that replaces a corrupt one. */
  repair: 8,
  /** The segment ends here; another one follows. */
  seal: 9,
  /** The corruption found before is resolved. */
  settle: 10,
} as const;

export const frameHeaderBytes = 40;
const magic = 0x4c67;

/** One frame's header; PROTOCOL.md has the layout. */
export interface FrameHeader {
  readonly type: number;
  /**
   * The number of truncations, resets and repairs so far, modulo 256. It shows whether one of them was in a corrupt
   * part.
   */
  readonly epoch: number;
  /** The size of the payload with its padding. */
  readonly paddedBytes: number;
  readonly lengthBytes: number;
  /** The entry's index, or the last index after this frame. For a truncation, the first removed index. */
  readonly index: number;
  readonly term: number;
  /** The header checksum of the previous frame. */
  readonly previous: number;
  /** The offset at which the frame's batch starts. Everything before the batch was synced earlier. */
  readonly batchStart: number;
  readonly payloadCrc: number;
  readonly crc: number;
}

/** The content of a frame. */
export interface FrameContent {
  readonly type: number;
  readonly index: number;
  readonly term: number;
  readonly payload: Uint8Array;
}

export interface FrameFields extends FrameContent, Pick<FrameHeader, 'epoch' | 'previous' | 'batchStart'> {}

/** Frames start at multiples of 8. */
export function padded(lengthBytes: number): number {
  return (lengthBytes + 7) & ~7;
}

/** Bytes of a frame on the disk. */
export function frameBytes(payloadBytes: number): number {
  return frameHeaderBytes + padded(payloadBytes);
}

/**
 * Writes a frame at `at`, and returns its header checksum. `seed` is the segment's id, so that old frames in a reused
 * file are invalid.
 */
export function writeFrame(view: DataView, bytes: Uint8Array, at: number, seed: number, fields: FrameFields): number {
  const { payload } = fields;
  const body = at + frameHeaderBytes;
  const end = body + padded(payload.length);
  bytes.set(payload, body);
  for (let pad = body + payload.length; pad < end; pad++) bytes[pad] = 0;
  view.setUint32(at, payload.length, true);
  view.setUint8(at + 4, fields.type);
  view.setUint8(at + 5, fields.epoch);
  view.setUint16(at + 6, magic, true);
  setUint53(view, at + 8, fields.index);
  setUint53(view, at + 16, fields.term);
  view.setUint32(at + 24, fields.previous, true);
  view.setUint32(at + 28, fields.batchStart, true);
  view.setUint32(at + 32, crc32(bytes, body, end), true);
  const crc = crc32(bytes, at, at + 36, seed);
  view.setUint32(at + 36, crc, true);
  return crc;
}

/** Reads the header at `at`; undefined if there is no valid one of this segment. */
export function readHeader(view: DataView, bytes: Uint8Array, at: number, seed: number): FrameHeader | undefined {
  if (at + frameHeaderBytes > bytes.length || view.getUint16(at + 6, true) !== magic) return undefined;
  const crc = view.getUint32(at + 36, true);
  if (crc !== crc32(bytes, at, at + 36, seed)) return undefined;
  const lengthBytes = view.getUint32(at, true);
  return {
    type: view.getUint8(at + 4),
    epoch: view.getUint8(at + 5),
    lengthBytes,
    paddedBytes: padded(lengthBytes),
    index: getUint53(view, at + 8),
    term: getUint53(view, at + 16),
    previous: view.getUint32(at + 24, true),
    batchStart: view.getUint32(at + 28, true),
    payloadCrc: view.getUint32(at + 32, true),
    crc,
  };
}

/** Reads a whole frame at `at`; undefined if it is incomplete or corrupt. The payload is a view. */
export function readFrame(view: DataView, bytes: Uint8Array, at: number, seed: number): FrameContent | undefined {
  const header = readHeader(view, bytes, at, seed);
  const body = at + frameHeaderBytes;
  if (header === undefined || body + header.paddedBytes > bytes.length) return undefined;
  const payload = bytes.subarray(body, body + header.lengthBytes);
  return isPayloadWhole(bytes, at, header) ? { ...header, payload } : undefined;
}

/** Whether the payload after a header is intact. `bytes` must contain all of it. */
export function isPayloadWhole(bytes: Uint8Array, at: number, header: FrameHeader): boolean {
  const body = at + frameHeaderBytes;
  return crc32(bytes, body, body + header.paddedBytes) === header.payloadCrc;
}

/** Whether the terminator is at `at`, which is as many zeros as a header has bytes. */
export function isTerminator(bytes: Uint8Array, at: number): boolean {
  if (at + frameHeaderBytes > bytes.length) return false;
  for (let index = at; index < at + frameHeaderBytes; index++) if (bytes[index] !== 0) return false;
  return true;
}

/** A `DataView` of the same bytes. */
export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

export function setUint53(view: DataView, at: number, value: number): void {
  view.setUint32(at, value % 0x1_0000_0000, true);
  view.setUint32(at + 4, Math.floor(value / 0x1_0000_0000), true);
}

/** Whole numbers of 0 … 2⁵³−1, each in eight bytes. */
export function numbers(...values: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(values.length * 8);
  const view = viewOf(bytes);
  for (const [position, value] of values.entries()) setUint53(view, position * 8, value);
  return bytes;
}

export function getUint53(view: DataView, at: number): number {
  return view.getUint32(at, true) + (view.getUint32(at + 4, true) & 0x1f_ffff) * 0x1_0000_0000;
}
