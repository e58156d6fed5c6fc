// The format of segments. Each record has a header, the CRCs of its frames, content and padding. Numbers are
// little-endian.
import { crc32 } from 'node:zlib';
import type { StoreFile } from './files.ts';
import { blockBytes, frameCount } from './frame-buffers.ts';

export const formatVersion = 1;
export const recordHeaderBytes = 112;
/** A blob in a segment has at most 8 frames. */
const tableEntriesMax = 8;
export const headerBytesMax = recordHeaderBytes + 4 * tableEntriesMax;
const magic = 0x3152_4447; // "GDR1"

/**
 * `blob`: a blob with its content. `large`: a blob in its own file. `removed`: the blob was removed. `seal`: the end of
 * a segment.
 */
export const recordKinds = { blob: 1, large: 2, removed: 3, seal: 4 } as const;
export type RecordKind = (typeof recordKinds)[keyof typeof recordKinds];

/**
 * The layout of a record in its segment. `packed`: the content follows the table, and the next record starts at a
 * multiple of 8. `blocks`: the content and the next record each start at a block boundary, so that they can be written
 * directly.
 */
export type RecordLayout = 'packed' | 'blocks';
const layouts: readonly RecordLayout[] = ['packed', 'blocks'];

export interface RecordHeader {
  readonly kind: RecordKind;
  /** Higher for each later record, across all segments. */
  readonly sequence: number;
  /** The epoch of the order by which the blob was stored; of the removal for `removed`. */
  readonly epoch: number;
  readonly blob: string;
  /** The length of the blob. */
  readonly bytes: number;
  /** `large`: the number of its file. `removed`: the segment in which the blob was. */
  readonly of: number;
  readonly sha256: string;
  /** Content that follows the table in this segment. */
  readonly payloadBytes: number;
  /** CRCs of the frames in this segment; of the file's own table for `large`, of the index for `seal`. */
  readonly table: readonly number[];
}

/** The fields that removals and seals do not need. */
export const emptyHeader = {
  epoch: 0,
  blob: '0'.repeat(32),
  bytes: 0,
  of: 0,
  sha256: '0'.repeat(64),
  payloadBytes: 0,
  table: [] as readonly number[],
};

/** Bytes of a record in its segment. */
export function recordBytes(layout: RecordLayout, tableEntries: number, payloadBytes: number): number {
  return align(payloadOffset(layout, tableEntries) + payloadBytes, layout === 'packed' ? 8 : blockBytes);
}

/** The offset of the content in a record. */
export function payloadOffset(layout: RecordLayout, tableEntries: number): number {
  return align(recordHeaderBytes + 4 * tableEntries, layout === 'packed' ? 1 : blockBytes);
}

export function align(bytes: number, multiple: number): number {
  return Math.ceil(bytes / multiple) * multiple;
}

/**
 * Encodes header and table. `salt` is a secret number of the segment. Without it, a client could store content that
 * looks like a record, and after corruption it could be read as one.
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

/** A header as it was read. */
export interface FoundHeader extends RecordHeader {
  readonly layout: RecordLayout;
}

/** Decodes the header at the start of `bytes`. Undefined: there is none. `newer` is called for a newer format. */
export function decodeHeader(
  bytes: Buffer,
  salt: number,
  newer: (version: number) => void = () => {},
): FoundHeader | undefined {
  if (bytes.length < recordHeaderBytes || bytes.readUInt32LE(0) !== magic) return undefined;
  const entries = bytes.readUInt16LE(10);
  const end = recordHeaderBytes + 4 * entries;
  if (entries > tableEntriesMax || bytes.length < end) return undefined;
  if (bytes.readUInt32LE(4) !== crc32(bytes.subarray(8, end), salt)) return undefined;
  const version = bytes[8] as number;
  if (version > formatVersion) {
    newer(version);
    return undefined;
  }
  const kind = bytes[9] as RecordKind;
  const layout = layouts[bytes[12] as number];
  if (kind < 1 || kind > 4 || layout === undefined) return undefined;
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

/** An entry of a seal. It describes one record, so that a start does not have to read the whole segment. */
export interface SealEntry {
  readonly kind: RecordKind;
  readonly blob: string;
  readonly sequence: number;
  readonly epoch: number;
  readonly offset: number;
  readonly bytes: number;
  readonly of: number;
  /** The length of the record in this segment. */
  readonly recordBytes: number;
}

export const sealEntryBytes = 64;
const sealChunkBytes = 256 * sealEntryBytes;
export const sealTrailerBytes = 16;
const trailerMagic = 0x4c53_4447; // "GDSL"

/** The entries of a seal that is written later. As objects, they would need three times the memory. */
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

/** The entry that begins at this offset of a seal. */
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

/** The first 32 bits of the blob's id in such an entry. */
export function sealIdAt(seal: Buffer, at: number): number {
  return seal.readUInt32BE(at + 4);
}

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

export function decodeTrailer(bytes: Buffer): number | undefined {
  if (bytes.length !== sealTrailerBytes || bytes.readUInt32LE(0) !== trailerMagic) return undefined;
  if (bytes.readUInt32LE(4) !== crc32(bytes.subarray(8))) return undefined;
  return Number(bytes.readBigUInt64LE(8));
}

/** The name of a segment's file. The salt is in it, where corruption of the file's content cannot change it. */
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

/** The name of an empty file that a failed store leaves. It has the numbers of the segments whose sync may have failed. */
export function formatDoubt(segments: readonly number[]): string {
  return `${doubtPrefix}${segments.join('-')}`;
}

/** Undefined: the file is another one. */
export function parseDoubt(name: string): readonly number[] | undefined {
  return name.startsWith(doubtPrefix) ? name.slice(doubtPrefix.length).split('-').map(Number) : undefined;
}

/** The directory of large blobs. Each file has the content of a blob, then the CRCs of its frames. */
export const largeFolder = 'large';

export function largeName(number: number): string {
  return `${largeFolder}/${String(number).padStart(12, '0')}.blob`;
}

/** The number in the name of a file in the directory of large blobs. */
export function largeNumber(name: string): number | undefined {
  const digits = /^(\d{12})\.blob$/.exec(name)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

export function encodeCrcs(crcs: readonly number[]): Buffer {
  const table = Buffer.allocUnsafe(4 * crcs.length);
  for (const [index, crc] of crcs.entries()) table.writeUInt32LE(crc, 4 * index);
  return table;
}

/** Reads the CRCs after the content of a large blob. Undefined: they do not match the record. */
export async function readCrcs(
  file: Pick<StoreFile, 'read'>,
  bytes: number,
  expectedCrc: number,
  isAwaited = false,
): Promise<Uint32Array | undefined> {
  const table = Buffer.alloc(4 * frameCount(bytes));
  const got = await file.read(table, bytes, isAwaited);
  if (got < table.length || crc32(table) !== expectedCrc) return undefined;
  return Uint32Array.from({ length: table.length / 4 }, (_, index) => table.readUInt32LE(4 * index));
}
