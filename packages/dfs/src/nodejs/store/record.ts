// The on-disk format of the blob store: its records and the names of its files. segment-writer.ts writes this format,
// and recovery.ts reads it. The section "Disk" of PROTOCOL.md lists the byte offsets. Numbers are little-endian.
//
// A "blob" is the content of one file version. It is checksummed in "frames" of 1 MiB. The store appends records to
// files called "segments". A large blob gets a file of its own, and its record only refers to that file.
//
//   record:  header | table of CRCs | payload | padding
//   segment: record | record | ... | seal | trailer
//
// Records are never changed. To remove a blob, the store appends a record that says so. Later, "compaction" copies the
// records that are still needed out of a segment, and deletes it.
//
// The "seal" is a final record that lists all the others, so that the store does not have to read the whole segment at
// startup. The trailer gives the seal's offset. A segment has neither while it is being written, or if the process
// crashed during that time.
import { crc32 } from 'node:zlib';
import type { StoreFile } from './files.ts';
import { blockBytes, frameCount } from './frame-buffers.ts';

export const formatVersion = 1;
/** The size of a header without its table of CRCs. */
export const recordHeaderBytes = 112;
/** The table has one CRC per frame, and a blob in a segment has at most 8 frames (see `logBlobBytesMax`). */
const tableEntriesMax = 8;
export const headerBytesMax = recordHeaderBytes + 4 * tableEntriesMax;
const magic = 0x3152_4447; // "GDR1"

/**
 * - `blob`: a blob, with its content as the payload.
 * - `large`: a blob whose content is in its own file.
 * - `removed`: says that a blob was removed.
 * - `seal`: the last record of a segment. Its payload has a `SealEntry` for each of the other records.
 */
export const recordKinds = { blob: 1, large: 2, removed: 3, seal: 4 } as const;
export type RecordKind = (typeof recordKinds)[keyof typeof recordKinds];

/**
 * How a record is aligned in its segment.
 * - `packed`: the payload directly follows the table, and the next record starts at a multiple of 8.
 * - `blocks`: the payload and the next record each start at a block boundary, as direct I/O (O_DIRECT) requires.
 */
export type RecordLayout = 'packed' | 'blocks';
/** A header stores its layout as an index into this list. */
const layouts: readonly RecordLayout[] = ['packed', 'blocks'];

export interface RecordHeader {
  readonly kind: RecordKind;
  /**
   * Orders the records across all segments: of a blob's records, the one with the highest sequence wins. A record keeps
   * its sequence when compaction copies it.
   */
  readonly sequence: number;
  /**
   * The position of the metadata log at which the put or copy of the blob was ordered. A `removed` record repeats the
   * epoch of the blob that it removes.
   */
  readonly epoch: number;
  /** The blob's id, as 32 hex digits. */
  readonly blob: string;
  /** The length of the blob. */
  readonly bytes: number;
  /** For `large`, the number of the blob's file. For `removed`, the number of the segment with the blob's record. */
  readonly of: number;
  readonly sha256: string;
  /** The length of the payload that follows the table. It is 0 for `large` and `removed`. */
  readonly payloadBytes: number;
  /**
   * For `blob`, the CRC of each frame. For `large`, one CRC of the table at the end of the blob's file. For `seal`, one
   * CRC of the payload.
   */
  readonly table: readonly number[];
}

/** Placeholder values for the fields that removals and seals do not use. */
export const emptyHeader = {
  epoch: 0,
  blob: '0'.repeat(32),
  bytes: 0,
  of: 0,
  sha256: '0'.repeat(64),
  payloadBytes: 0,
  table: [] as readonly number[],
};

/** Returns the size of a record in its segment, including header and padding. */
export function recordBytes(layout: RecordLayout, tableEntries: number, payloadBytes: number): number {
  return align(payloadOffset(layout, tableEntries) + payloadBytes, layout === 'packed' ? 8 : blockBytes);
}

/** Returns the offset of the payload from the start of its record. */
export function payloadOffset(layout: RecordLayout, tableEntries: number): number {
  return align(recordHeaderBytes + 4 * tableEntries, layout === 'packed' ? 1 : blockBytes);
}

export function align(bytes: number, multiple: number): number {
  return Math.ceil(bytes / multiple) * multiple;
}

/**
 * Encodes a record's header and table. Bytes 4 to 7 hold the CRC of everything after them, including the table.
 *
 * `salt` is the segment's random number, which seeds the CRC of the header. Recovery searches for the next header when
 * it meets corruption. Without the salt, a client could store content that looks like a record, and that search could
 * accept it as one.
 */
export function encodeHeader(header: RecordHeader, layout: RecordLayout, salt: number): Buffer {
  const { table } = header;
  const bytes = Buffer.allocUnsafe(recordHeaderBytes + 4 * table.length).fill(0, 0, recordHeaderBytes);
  bytes.writeUInt32LE(magic, 0);
  bytes[8] = formatVersion;
  bytes[9] = header.kind;
  bytes.writeUInt16LE(table.length, 10);
  bytes[12] = layouts.indexOf(layout);
  bytes.writeBigUInt64LE(BigInt(header.sequence), 16);
  bytes.writeBigUInt64LE(BigInt(header.epoch), 24);
  bytes.write(header.blob, 32, 16, 'hex');
  bytes.writeBigUInt64LE(BigInt(header.bytes), 48);
  bytes.writeBigUInt64LE(BigInt(header.of), 56);
  bytes.write(header.sha256, 64, 32, 'hex');
  bytes.writeBigUInt64LE(BigInt(header.payloadBytes), 96);
  for (const [index, crc] of table.entries()) bytes.writeUInt32LE(crc, recordHeaderBytes + 4 * index);
  bytes.writeUInt32LE(crc32(bytes.subarray(8), salt), 4);
  return bytes;
}

/** A decoded header, which also says which layout its record has. */
export interface FoundHeader extends RecordHeader {
  readonly layout: RecordLayout;
}

/**
 * Decodes the header at the start of `bytes`, or returns undefined if there is no valid one. If the header is intact
 * but has a newer format version, calls `onNewerFormat` before it returns undefined.
 */
export function decodeHeader(
  bytes: Buffer,
  salt: number,
  onNewerFormat: (version: number) => void = () => {},
): FoundHeader | undefined {
  if (bytes.length < recordHeaderBytes || bytes.readUInt32LE(0) !== magic) return undefined;
  const entries = bytes.readUInt16LE(10);
  const end = recordHeaderBytes + 4 * entries;
  if (entries > tableEntriesMax || bytes.length < end) return undefined;
  if (bytes.readUInt32LE(4) !== crc32(bytes.subarray(8, end), salt)) return undefined;

  const version = bytes[8] as number;
  if (version > formatVersion) {
    onNewerFormat(version);
    return undefined;
  }
  const kind = bytes[9] as RecordKind;
  const layout = layouts[bytes[12] as number];
  if (kind < 1 || kind > 4 || layout === undefined) return undefined; // see `recordKinds`

  const table: number[] = [];
  for (let at = recordHeaderBytes; at < end; at += 4) table.push(bytes.readUInt32LE(at));
  return {
    kind,
    layout,
    sequence: Number(bytes.readBigUInt64LE(16)),
    epoch: Number(bytes.readBigUInt64LE(24)),
    blob: bytes.toString('hex', 32, 48),
    bytes: Number(bytes.readBigUInt64LE(48)),
    of: Number(bytes.readBigUInt64LE(56)),
    sha256: bytes.toString('hex', 64, 96),
    payloadBytes: Number(bytes.readBigUInt64LE(96)),
    table,
  };
}

/** A seal's summary of one record, which is enough to rebuild the index. Most fields are those of `RecordHeader`. */
export interface SealEntry {
  readonly kind: RecordKind;
  readonly blob: string;
  readonly sequence: number;
  readonly epoch: number;
  /** Where the record starts in its segment. */
  readonly offset: number;
  readonly bytes: number;
  readonly of: number;
  /** The size of the record, including header and padding. */
  readonly recordBytes: number;
}

/**
 * An entry consists of `kind` (4 bytes), `blob` (16), then `sequence`, `epoch`, `offset`, `bytes` and `of` (8 each),
 * and `recordBytes` (4).
 */
export const sealEntryBytes = 64;
/** A `SealTable` allocates its memory in chunks of this size. */
const sealChunkBytes = 256 * sealEntryBytes;
/** The trailer consists of `trailerMagic` (4 bytes), a CRC of the offset (4), and the seal's offset (8). */
export const sealTrailerBytes = 16;
const trailerMagic = 0x4c53_4447; // "GDSL"

/** Collects the entries of a seal in their encoded form, because objects would need three times the memory. */
export class SealTable {
  readonly #chunks: Buffer[] = [];
  #length = 0;

  get bytes(): Buffer {
    return Buffer.concat(this.#chunks, this.#length);
  }

  get count(): number {
    return this.#length / sealEntryBytes;
  }

  add({ kind, blob, sequence, epoch, offset, bytes, of, recordBytes: size }: SealEntry): void {
    const at = this.#length % sealChunkBytes;
    if (at === 0) this.#chunks.push(Buffer.allocUnsafeSlow(sealChunkBytes));
    const chunk = this.#chunks.at(-1) as Buffer;
    this.#length += sealEntryBytes;
    chunk.writeUInt32LE(kind, at);
    chunk.write(blob, at + 4, 16, 'hex');
    for (const [field, value] of [sequence, epoch, offset, bytes, of].entries()) {
      chunk.writeBigUInt64LE(BigInt(value), at + 20 + 8 * field);
    }
    chunk.writeUInt32LE(size, at + 60);
  }
}

/** Decodes the entry at byte offset `at` of a seal's payload. */
export function sealEntryAt(seal: Buffer, at: number): SealEntry {
  return {
    kind: seal.readUInt32LE(at) as RecordKind,
    blob: seal.toString('hex', at + 4, at + 20),
    sequence: u53At(seal, at + 20),
    epoch: u53At(seal, at + 28),
    offset: u53At(seal, at + 36),
    bytes: u53At(seal, at + 44),
    of: u53At(seal, at + 52),
    recordBytes: seal.readUInt32LE(at + 60),
  };
}

/**
 * Returns the first 32 bits of the blob id in the entry at `at`. They are read big-endian, so they sort like the ids.
 */
export function sealIdAt(seal: Buffer, at: number): number {
  return seal.readUInt32BE(at + 4);
}

/** Reads a 64-bit field whose value is below 2^53, without creating a BigInt. */
function u53At(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at) + 2 ** 32 * bytes.readUInt32LE(at + 4);
}

/** Encodes the last bytes of a sealed segment, which say where the seal starts. */
export function encodeTrailer(sealOffset: number): Buffer {
  const bytes = Buffer.alloc(sealTrailerBytes);
  bytes.writeUInt32LE(trailerMagic, 0);
  bytes.writeBigUInt64LE(BigInt(sealOffset), 8);
  bytes.writeUInt32LE(crc32(bytes.subarray(8)), 4);
  return bytes;
}

/** Returns the offset of the seal, or undefined if the bytes are not a valid trailer. */
export function decodeTrailer(bytes: Buffer): number | undefined {
  if (bytes.length !== sealTrailerBytes || bytes.readUInt32LE(0) !== trailerMagic) return undefined;
  if (bytes.readUInt32LE(4) !== crc32(bytes.subarray(8))) return undefined;
  return Number(bytes.readBigUInt64LE(8));
}

/**
 * The parts of a segment's file name, such as `000000000007-9f3a01bc.log`. The salt (see `encodeHeader`) is kept in the
 * name, where corruption of the content cannot change it.
 */
export interface SegmentName {
  readonly number: number;
  readonly salt: number;
}

export function formatSegmentName({ number, salt }: SegmentName): string {
  return `${String(number).padStart(12, '0')}-${salt.toString(16).padStart(8, '0')}.log`;
}

export function parseSegmentName(name: string): SegmentName | undefined {
  const [, number, salt] = /^(\d{12})-([\da-f]{8})\.log$/.exec(name) ?? [];
  return number === undefined || salt === undefined ? undefined : { number: Number(number), salt: parseInt(salt, 16) };
}

const doubtPrefix = 'doubtful-';

/**
 * Returns the name of the empty marker file of a "doubtful" segment, whose fsync may have failed. Recovery writes such
 * a segment again. See `Lane.#create`.
 */
export function formatDoubt(segment: number): string {
  return `${doubtPrefix}${segment}`;
}

/**
 * Returns the segment numbers in the name of a marker, or undefined for any other name. A stored marker may list
 * several segments.
 */
export function parseDoubt(name: string): readonly number[] | undefined {
  return name.startsWith(doubtPrefix) ? name.slice(doubtPrefix.length).split('-').map(Number) : undefined;
}

/** The directory of large blobs. Each file has the content of a blob, then the CRCs of its frames. */
export const largeFolder = 'large';

export function largeName(number: number): string {
  return `${largeFolder}/${String(number).padStart(12, '0')}.blob`;
}

/** Returns the number in the name of a large blob's file (without its directory), or undefined for any other name. */
export function largeNumber(name: string): number | undefined {
  const digits = /^(\d{12})\.blob$/.exec(name)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/** Encodes the table at the end of a large blob's file. */
export function encodeCrcs(crcs: readonly number[]): Buffer {
  const table = Buffer.allocUnsafe(4 * crcs.length);
  for (const [index, crc] of crcs.entries()) table.writeUInt32LE(crc, 4 * index);
  return table;
}

/**
 * Reads the CRCs of a large blob's frames, which follow its `bytes` of content. Returns undefined if they are
 * incomplete, or do not match `expectedCrc` from the blob's record.
 * @param isAwaited whether a client is waiting for this read (see `StoreFile.read`)
 */
export async function readCrcs(
  file: Pick<StoreFile, 'read'>,
  bytes: number,
  expectedCrc: number,
  isAwaited = false,
): Promise<Uint32Array | undefined> {
  const table = Buffer.alloc(4 * frameCount(bytes));
  const bytesRead = await file.read(table, bytes, isAwaited);
  if (bytesRead < table.length || crc32(table) !== expectedCrc) return undefined;
  return Uint32Array.from({ length: table.length / 4 }, (_, index) => table.readUInt32LE(4 * index));
}
