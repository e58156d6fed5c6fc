// Encodes and decodes frames, the records that make up a segment file of the log. Every change to the log, such as a
// new entry or a truncation, is appended as one frame. PROTOCOL.md has the byte layout.
//
// A frame is a 40-byte header followed by a payload, padded to a multiple of 8 bytes. Header and payload have separate
// checksums, so recovery can still tell which entry it has lost if only the payload is corrupt. Frames are written in
// batches, with one write and one sync each. The last frame is followed by the "terminator", 40 zero bytes that the
// next batch overwrites.
//
// The helpers for 53-bit integers at the end of this file are shared with the package's other file formats.
import { crc32 } from '@grp/core/internal';

/** The types of frames. These numbers are stored on disk and must never change. */
export const frameTypes = {
  /** The first frame of a segment. It repeats the state from older segments, so that those can be deleted. */
  start: 1,
  entry: 2,
  hardState: 3,
  /** Removes the entries from the frame's index on. */
  truncate: 4,
  /** Removes all entries. The log continues after the frame's index. */
  reset: 5,
  /** Records the commit index, as a hint for the next recovery. */
  mark: 6,
  /** Removes the entries up to the index in the payload, because a snapshot covers them. */
  compact: 7,
  /** An entry that replaces a corrupt one. */
  repair: 8,
  /** Ends a segment. The log continues in the next segment, which already exists on disk. */
  seal: 9,
  /** Records that the corruption found earlier has been resolved. */
  settle: 10,
} as const;

export const frameHeaderBytes = 40;
const magic = 0x4c67;

/** A decoded frame header. */
export interface FrameHeader {
  readonly type: number;
  /**
   * The number of truncations, resets and repairs so far, modulo 256. If the frames before and after a corrupt region
   * have different epochs, recovery knows that the region contained such a change.
   */
  readonly epoch: number;
  /** The size of the payload with its padding. */
  readonly paddedBytes: number;
  /** The size of the payload without its padding. */
  readonly lengthBytes: number;
  /**
   * For an entry or a repair, the entry's index. For a truncation, the first removed index. For all other types, the
   * last index of the log after this frame.
   */
  readonly index: number;
  /** The term of the entry at `index`. For a truncation, the term of the last entry that remains. */
  readonly term: number;
  /** The header checksum of the previous frame. It chains the frames together, so that a missing frame is noticed. */
  readonly previous: number;
  /** The offset at which the frame's batch starts. Everything before it was synced before this frame was written. */
  readonly batchStart: number;
  readonly payloadCrc: number;
  /** The checksum of the header. */
  readonly crc: number;
}

/** The fields of a frame that do not depend on where it is written. */
export interface FrameContent {
  readonly type: number;
  readonly index: number;
  readonly term: number;
  readonly payload: Uint8Array;
}

export interface FrameFields extends FrameContent, Pick<FrameHeader, 'epoch' | 'previous' | 'batchStart'> {}

/** Rounds up to a multiple of 8, because frames are aligned to 8 bytes. */
export function padded(lengthBytes: number): number {
  return (lengthBytes + 7) & ~7;
}

/** Returns the size on disk of a frame with a payload of this size. */
export function frameBytes(payloadBytes: number): number {
  return frameHeaderBytes + padded(payloadBytes);
}

/**
 * Encodes a frame at offset `at` of `bytes`, and returns its header checksum. `view` must cover the same memory as
 * `bytes`. The checksum is seeded with the segment's id (`seed`), so that frames left over in a reused file are
 * invalid.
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

/** Decodes the header at offset `at`. Returns undefined unless it is a valid header of the segment with id `seed`. */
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

/**
 * Decodes the frame at offset `at`. Returns undefined if it is incomplete or corrupt. The payload is a view of `bytes`,
 * not a copy.
 */
export function readFrame(view: DataView, bytes: Uint8Array, at: number, seed: number): FrameContent | undefined {
  const header = readHeader(view, bytes, at, seed);
  const body = at + frameHeaderBytes;
  if (header === undefined || body + header.paddedBytes > bytes.length) return undefined;
  const payload = bytes.subarray(body, body + header.lengthBytes);
  return isPayloadWhole(bytes, at, header) ? { ...header, payload } : undefined;
}

/** Whether the payload of the frame at offset `at` matches its checksum. `bytes` must contain the whole frame. */
export function isPayloadWhole(bytes: Uint8Array, at: number, header: FrameHeader): boolean {
  const body = at + frameHeaderBytes;
  return crc32(bytes, body, body + header.paddedBytes) === header.payloadCrc;
}

/** Whether there is a terminator, a header's worth of zeros, at offset `at`. */
export function isTerminator(bytes: Uint8Array, at: number): boolean {
  if (at + frameHeaderBytes > bytes.length) return false;
  for (let index = at; index < at + frameHeaderBytes; index++) if (bytes[index] !== 0) return false;
  return true;
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

export function setUint53(view: DataView, at: number, value: number): void {
  view.setUint32(at, value % 0x1_0000_0000, true);
  view.setUint32(at + 4, Math.floor(value / 0x1_0000_0000), true);
}

/** Encodes integers from 0 to 2⁵³−1 as eight little-endian bytes each. */
export function numbers(...values: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(values.length * 8);
  const view = viewOf(bytes);
  for (const [position, value] of values.entries()) setUint53(view, position * 8, value);
  return bytes;
}

export function getUint53(view: DataView, at: number): number {
  return view.getUint32(at, true) + (view.getUint32(at + 4, true) & 0x1f_ffff) * 0x1_0000_0000;
}
