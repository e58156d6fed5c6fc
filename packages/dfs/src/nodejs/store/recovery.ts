// Reads the directory at the start, and the records of a segment that is rewritten.
import { crc32 } from 'node:zlib';
import { frameBytes } from './config.ts';
import { isUnreadable, storeError } from './errors.ts';
import type { StoreFile } from './files.ts';
import { blockBytes, frameCrc, frameLength } from './frame-buffers.ts';
import {
  decodeHeader,
  decodeTrailer,
  emptyHeader,
  headerBytesMax,
  largeFolder,
  largeName,
  largeNumber,
  parseDoubt,
  parseSegmentName,
  payloadOffset,
  recordBytes,
  recordHeaderBytes,
  recordKinds,
  sealEntryAt,
  sealEntryBytes,
  sealIdAt,
  SealTable,
  sealTrailerBytes,
  type FoundHeader,
  type RecordHeader,
  type SealEntry,
  type SegmentName,
} from './record.ts';
import type { StoreState } from './segments.ts';

export interface Recovery {
  /** Removal records that must be appended, because the existing ones do not name every segment with the blob. */
  readonly removals: readonly { readonly blob: string; readonly epoch: number; readonly segment: number }[];
  /** How many corrupt places with records after them the segments have. */
  readonly damagedCount: number;
  /** Files of large blobs that look finished, although no record names them. A corrupt segment may have lost it. */
  readonly unnamed: readonly string[];
}

/** Builds the index from the segments, and removes files of large blobs that were never finished. */
export async function recover(state: StoreState): Promise<Recovery> {
  const { folder, index, segments } = state;
  const found: Found = { removed: new Map(), outdated: [], largeFiles: new Map(), corrupt: new Set() };
  /** The blobs and segments that removal records name. */
  const ended = new Set<string>();
  /** The files that records name, also those of removed blobs. */
  const named = new Set<number>();
  let damagedCount = 0;
  const files = await folder.list();
  const doubtful = new Set(files.flatMap((name) => parseDoubt(name) ?? []));
  const names = files.flatMap((name) => parseSegmentName(name) ?? []);
  const seals: Seal[] = [];
  for (const name of names.toSorted((a, b) => a.number - b.number)) {
    const scanned = await readSegment(state, name, doubtful.has(name.number));
    damagedCount += scanned.damagedCount;
    for (const offset of scanned.corruptAt) found.corrupt.add(`${name.number} ${offset}`);
    // Each start creates segments, and some of them stay empty.
    if (scanned.entries.length === 0 && scanned.damagedCount === 0) await segments.remove(name.number);
    seals.push({ segment: name.number, entries: scanned.entries });
  }
  forEachById(seals, (entry, segment) => {
    state.sequence = Math.max(state.sequence, entry.sequence);
    if (entry.kind === recordKinds.removed) {
      ended.add(`${entry.blob} ${entry.of}`);
      segments.account(segment, { removal: entry.recordBytes });
    }
    if (entry.kind === recordKinds.large) named.add(entry.of);
    take(state, found, entry, segment);
  });
  const removals = found.outdated.flatMap(({ blob, segment }) => {
    if (ended.has(`${blob} ${segment}`)) return [];
    const removal = found.removed.get(blob);
    if (removal !== undefined) return { blob, epoch: removal.epoch, segment };
    if (index.get(blob)?.segment !== segment) index.shadow(blob, segment);
    return [];
  });
  for (const name of files) if (parseDoubt(name) !== undefined) await folder.remove(name);
  const unnamed = await removeUnfinished(state, new Set(found.largeFiles.values()), named);
  return { removals, damagedCount, unnamed };
}

/** The records of a segment, encoded as the entries of a seal. */
interface Seal {
  readonly segment: number;
  readonly entries: Buffer;
}

/**
 * Visits the records roughly in the order of their ids, and those of one blob in the order in which they were written.
 * The index then grows only at its end, and in the CPU cache.
 */
function forEachById(seals: readonly Seal[], visit: (entry: SealEntry, segment: number) => void): void {
  const count = seals.reduce((sum, { entries }) => sum + Math.floor(entries.length / sealEntryBytes), 0);
  // A counting sort by the first bits of the id, with about one record for each key.
  const shift = 32 - Math.min(22, Math.ceil(Math.log2(count + 2)));
  const next = new Uint32Array(2 ** (32 - shift) + 1);
  const each = (action: (key: number, seal: number, at: number) => void): void => {
    for (const [seal, { entries }] of seals.entries()) {
      for (let at = 0; at + sealEntryBytes <= entries.length; at += sealEntryBytes) {
        action(sealIdAt(entries, at) >>> shift, seal, at);
      }
    }
  };
  each((key) => (next[key + 1] = (next[key + 1] as number) + 1));
  for (let key = 1; key < next.length; key++) next[key] = (next[key] as number) + (next[key - 1] as number);
  const sorted = new Uint32Array(2 * count);
  each((key, seal, at) => {
    const position = next[key] as number;
    next[key] = position + 1;
    sorted[2 * position] = seal;
    sorted[2 * position + 1] = at;
  });
  for (let position = 0; position < count; position++) {
    const { segment, entries } = seals[sorted[2 * position] as number] as Seal;
    visit(sealEntryAt(entries, sorted[2 * position + 1] as number), segment);
  }
}

/** What the records that were read so far say, besides the index. That has the blobs, in a tenth of the memory of a map. */
interface Found {
  /** Blobs whose newest record removes them. */
  readonly removed: Map<string, SealEntry>;
  /** Records of blobs that have a newer one. */
  readonly outdated: { readonly blob: string; readonly segment: number }[];
  /** The numbers of the files of the blobs in the index. */
  readonly largeFiles: Map<string, number>;
  /** The segments and offsets of records whose content does not match its CRCs. */
  readonly corrupt: Set<string>;
}

/** Of all records of a blob, the one with the highest number counts. */
function take({ index, segments }: StoreState, found: Found, entry: SealEntry, segment: number): void {
  const { kind, blob, sequence, epoch, offset, bytes, of, recordBytes } = entry;
  const before = index.get(blob);
  // A copy from a compaction has the same number as its original, and a power failure may have torn it.
  const isTornCopy = sequence === before?.sequence && found.corrupt.has(`${segment} ${offset}`);
  if (isTornCopy || sequence < ((before ?? found.removed.get(blob))?.sequence ?? 0)) {
    if (kind !== recordKinds.removed) found.outdated.push({ blob, segment });
    return;
  }
  if (before !== undefined) {
    found.outdated.push({ blob, segment: before.segment });
    found.largeFiles.delete(blob);
    segments.account(before.segment, { live: -before.recordBytes });
  }
  if (kind === recordKinds.removed) {
    index.delete(blob);
    found.removed.set(blob, entry);
    return;
  }
  found.removed.delete(blob);
  const file = kind === recordKinds.large ? of : undefined;
  if (file !== undefined) found.largeFiles.set(blob, file);
  index.set(blob, { segment, offset, sequence, epoch, bytes, file, recordBytes });
  segments.account(segment, { live: recordBytes });
}

async function readSegment(state: StoreState, name: SegmentName, isDoubtful: boolean) {
  const segment = state.segments.add(name);
  state.number = Math.max(state.number, name.number);
  const scanned = await state.segments.use(name.number, async (file) => {
    const salvaged = await salvage(file);
    const found = await scan(salvaged, name.salt);
    if (isDoubtful) await writeAgain(file, salvaged);
    // If only the process was killed, records may be in the system's memory, but not on disk.
    if (isDoubtful || !found.isSealed) await file.sync();
    if (salvaged.badBlocks.size === 0) return found;

    reportUnreadable(state, salvaged);
    return { ...found, damagedCount: Math.max(1, found.damagedCount) };
  });
  segment.isSealed = true; // nothing more is appended to it
  segment.totalBytes = scanned.end;
  return scanned;
}

export function reportUnreadable({ logger }: StoreState, { path: file, badBlocks }: SalvagedFile): void {
  const hint = 'The repair replaces the replicas in these blocks. Check the disk.';
  if (badBlocks.size > 0) logger.log('warn', 'dfs.blocks-unreadable', { file, blocks: badBlocks.size, hint });
}

/** Writes the readable content of a file over itself, so that the next sync stores all of it. */
async function writeAgain(file: StoreFile, salvaged: SalvagedFile): Promise<void> {
  const buffer = Buffer.allocUnsafeSlow(windowBytes);
  for (let at = 0; at < salvaged.size; at += windowBytes) {
    const bytes = buffer.subarray(0, await salvaged.read(buffer, at));
    const step = salvaged.badBlocks.size === 0 ? windowBytes : blockBytes;
    for (let from = 0; from < bytes.length; from += step) {
      if (!salvaged.badBlocks.has(at + from)) await file.write([bytes.subarray(from, from + step)], at + from);
    }
  }
}

/** Removes files of large blobs that were removed or never finished. Returns the others that no record names. */
async function removeUnfinished(state: StoreState, wanted: ReadonlySet<number>, named: ReadonlySet<number>) {
  const unnamed: string[] = [];
  for (const name of await state.folder.list(largeFolder)) {
    const number = largeNumber(name);
    if (number === undefined) continue;
    state.number = Math.max(state.number, number);
    if (wanted.has(number)) continue;
    if (!named.has(number) && (await seemsFinished(state, largeName(number)))) unnamed.push(largeName(number));
    else await state.folder.remove(largeName(number));
  }
  return unnamed;
}

/**
 * Whether a file ends with its table of CRCs. They depend on the id of the blob, which is unknown. But any other id changes
 * those of all whole frames in the same bits, so two frames tell. A file without two of them counts as finished.
 */
async function seemsFinished({ folder }: StoreState, name: string): Promise<boolean> {
  const file = await folder.open(name, 'existing');
  try {
    const size = await file.size();
    const bytes = size - 4 * Math.ceil(size / (frameBytes + 4));
    if (bytes < 2 * frameBytes) return size % frameBytes !== 0;
    const [table, frame] = [Buffer.alloc(8), Buffer.allocUnsafeSlow(frameBytes)];
    await file.read(table, bytes);
    const differences: number[] = [];
    for (const index of [0, 1]) {
      await file.read(frame, index * frameBytes);
      differences.push(table.readUInt32LE(4 * index) ^ frameCrc('0'.repeat(32), index, [frame]));
    }
    return differences[0] === differences[1];
  } catch (cause) {
    if (isUnreadable(cause)) return true;
    throw cause;
  } finally {
    file.release();
  }
}

const windowBytes = 4 * frameBytes;

interface ScannedSegment {
  /** As in a seal. */
  readonly entries: Buffer;
  /** Where the last record ends. */
  readonly end: number;
  readonly isSealed: boolean;
  /** How many places before a valid record have neither a record nor zeros. */
  readonly damagedCount: number;
  /** The offsets of the entries with corrupt content. The content of a sealed segment is not read. */
  readonly corruptAt: readonly number[];
}

/** The header at the start of the bytes. Throws if a newer release has written it. */
type HeaderParser = (bytes: Buffer) => FoundHeader | undefined;

async function scan(file: SalvagedFile, salt: number): Promise<ScannedSegment> {
  const parseHeader: HeaderParser = (bytes) =>
    decodeHeader(bytes, salt, (version) => {
      throw storeError('DFS_STORE_NEWER', { context: { file: file.path, version } });
    });
  const { size } = file;
  return (await fromSeal(file, size, parseHeader)) ?? fromRecords(file, size, parseHeader);
}

export interface FoundRecord {
  readonly header: RecordHeader;
  readonly offset: number;
  /** Undefined: the disk cannot read all of it. */
  readonly payload: () => Promise<Buffer | undefined>;
}

/**
 * The records that a start would find in a segment, also those behind a gap. A blob with a corrupt header is left out.
 * A removal is not, because the seal says all about it.
 */
export async function* readRecords(file: SalvagedFile, salt: number): AsyncGenerator<FoundRecord> {
  const { entries } = await scan(file, salt);
  const head = Buffer.alloc(headerBytesMax);
  for (let at = 0; at + sealEntryBytes <= entries.length; at += sealEntryBytes) {
    const entry = sealEntryAt(entries, at);
    const { offset } = entry;
    const header = decodeHeader(head.subarray(0, await file.read(head, offset)), salt);
    if (header !== undefined) {
      const payload = async (): Promise<Buffer | undefined> => {
        const bytes = Buffer.alloc(header.payloadBytes);
        const from = offset + payloadOffset(header.layout, header.table.length);
        await file.read(bytes, from);
        return [...file.badBlocks].some((at) => at + blockBytes > from && at < from + bytes.length) ? undefined : bytes;
      };
      yield { header, offset, payload };
    } else if (entry.kind === recordKinds.removed) {
      yield { header: { ...emptyHeader, ...entry }, offset, payload: async () => Buffer.alloc(0) };
    }
  }
}

async function fromSeal(
  file: SalvagedFile,
  size: number,
  parseHeader: HeaderParser,
): Promise<ScannedSegment | undefined> {
  if (size < sealTrailerBytes + recordHeaderBytes) return undefined;
  const trailer = Buffer.alloc(sealTrailerBytes);
  await file.read(trailer, size - sealTrailerBytes);
  const offset = decodeTrailer(trailer);
  if (offset === undefined || offset >= size) return undefined;
  const bytes = Buffer.alloc(size - offset);
  if ((await file.read(bytes, offset)) < bytes.length) return undefined;
  const header = parseHeader(bytes.subarray(0, headerBytesMax));
  if (header?.kind !== recordKinds.seal || header.payloadBytes > bytes.length) return undefined;
  const from = payloadOffset(header.layout, header.table.length);
  const index = bytes.subarray(from, from + header.payloadBytes);
  if (crc32(index) !== header.table[0]) return undefined;
  return { entries: index, end: offset, isSealed: true, damagedCount: 0, corruptAt: [] };
}

/**
 * Reads one record after the other. Content may not match its CRCs. If no valid record follows, the write was
 * interrupted, and the blob was never acknowledged, so it is ignored. Otherwise, the blob is corrupt. It is kept, so
 * that readers get an error.
 */
async function fromRecords(file: SalvagedFile, size: number, parseHeader: HeaderParser): Promise<ScannedSegment> {
  const window = new Window(file, size);
  const entries = new SealTable();
  const corruptAt: number[] = [];
  let doubtful: SealEntry[] = [];
  let damagedCount = 0;
  let gap = false;
  let end = 0;
  let at = 0;
  while (at + recordHeaderBytes <= size) {
    const header = parseHeader(await window.bytes(at, headerBytesMax));
    const bytes = header === undefined ? 0 : recordBytes(header.layout, header.table.length, header.payloadBytes);
    if (header === undefined || at + bytes > size + 7) {
      const next = await window.nextCandidate(at + 8);
      if (next === undefined) break;
      gap = true;
      at = next;
      continue;
    }
    const { kind, blob, sequence, epoch, of } = header;
    const entry = { kind, blob, sequence, epoch, offset: at, bytes: header.bytes, of, recordBytes: bytes };
    if (await window.isWhole(header, at)) {
      damagedCount += doubtful.length + (gap ? 1 : 0);
      for (const one of [...doubtful, entry]) if (one.kind !== recordKinds.seal) entries.add(one);
      for (const { offset } of doubtful) corruptAt.push(offset);
      doubtful = [];
      gap = false;
      end = at + bytes;
    } else doubtful.push(entry);
    at += bytes;
  }
  return { entries: entries.bytes, end, isSealed: false, damagedCount, corruptAt };
}

/** A file read in large pieces, from the start to the end. */
class Window {
  readonly #file: SalvagedFile;
  readonly #size: number;
  readonly #buffer: Buffer;
  #from = 0;
  #length = 0;

  constructor(file: SalvagedFile, size: number) {
    this.#file = file;
    this.#size = size;
    this.#buffer = Buffer.allocUnsafeSlow(Math.min(windowBytes, Math.max(size, 1)));
  }

  /** Returns fewer bytes only at the end of the file. They are valid until the next call. */
  async bytes(offset: number, length: number): Promise<Buffer> {
    const wanted = Math.max(0, Math.min(length, this.#size - offset));
    if (offset < this.#from || offset + wanted > this.#from + this.#length) {
      this.#from = offset;
      this.#length = await this.#file.read(this.#buffer, offset);
    }
    const from = offset - this.#from;
    return this.#buffer.subarray(from, Math.min(from + wanted, this.#length));
  }

  async isWhole({ kind, layout, blob, payloadBytes, table }: FoundHeader, at: number): Promise<boolean> {
    if (kind === recordKinds.large || kind === recordKinds.removed) return true;
    let offset = at + payloadOffset(layout, table.length);
    if (kind === recordKinds.seal) {
      // A seal may be larger than the window. It is not needed here, because the records are read anyway.
      return offset + payloadBytes <= this.#size;
    }
    for (const [index, expected] of table.entries()) {
      const length = frameLength(payloadBytes, index);
      const bytes = await this.bytes(offset, length);
      if (bytes.length < length || frameCrc(blob, index, [bytes]) !== expected) return false;
      offset += length;
    }
    return true;
  }

  /** Finds the next offset, in steps of 8, at which a record may start. */
  async nextCandidate(from: number): Promise<number | undefined> {
    for (let at = from; at + recordHeaderBytes <= this.#size;) {
      const bytes = await this.bytes(at, windowBytes);
      if (bytes.length < recordHeaderBytes) return undefined;
      const found = bytes.indexOf('GDR1', 0, 'latin1');
      if (found >= 0 && found % 8 === 0) return at + found;
      at += found < 0 ? Math.max(8, Math.floor((bytes.length - 8) / 8) * 8) : Math.ceil((found + 1) / 8) * 8;
    }
    return undefined;
  }
}

/** With more unreadable blocks in one file, the disk counts as failed. Each can take a disk seconds. */
export const badBlocksMax = 256;

export interface SalvagedFile extends Pick<StoreFile, 'path' | 'read'> {
  readonly size: number;
  /** The offsets of the blocks that were unreadable so far. */
  readonly badBlocks: ReadonlySet<number>;
}

/** A view of a file in which unreadable blocks are zeros. So their records fail their checksums, like corrupt ones. */
export async function salvage(file: StoreFile): Promise<SalvagedFile> {
  const size = await file.size();
  const badBlocks = new Set<number>();

  const readBlocks = async (buffer: Uint8Array, offset: number): Promise<number> => {
    const end = Math.min(size, offset + buffer.length);
    for (let block = offset - (offset % blockBytes); block < end; block += blockBytes) {
      const from = Math.max(block, offset);
      const piece = buffer.subarray(from - offset, Math.min(end, block + blockBytes) - offset);
      try {
        if (!badBlocks.has(block)) await file.read(piece, from);
      } catch (cause) {
        if (!isUnreadable(cause) || badBlocks.add(block).size > badBlocksMax) throw cause;
      }
      if (badBlocks.has(block)) piece.fill(0);
    }
    return Math.max(0, end - offset);
  };
  const read: StoreFile['read'] = (buffer, offset) =>
    file
      .read(buffer, offset)
      .catch((cause: unknown) => (isUnreadable(cause) ? readBlocks(buffer, offset) : Promise.reject(cause)));
  return { path: file.path, size, badBlocks, read };
}
