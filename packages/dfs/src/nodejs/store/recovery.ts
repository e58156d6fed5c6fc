// Rebuilds the blob store's in-memory index from its directory at startup. Compaction also uses this file, to read the
// records of a segment that it rewrites.
//
// The store appends a record to a "segment" file for each blob (the content of a file version) that it stores or
// removes. A finished segment ends with a "seal", which lists its records. record.ts describes the format. A record has
// a `sequence` number, which orders it across all segments, and is of one of these kinds:
// - `blob` holds the content, with a CRC for each "frame" of 1 MiB.
// - `large` refers to a separate file with the content. Its field `of` is the number of that file.
// - `removed` is a "removal record". Its field `of` names a segment that has a record of the removed blob.
//
// `recover` works in four steps:
// 1. It lists the records of each segment. If there is no valid seal, as after a crash, it scans the whole file.
// 2. It replays the records into the index. Of a blob's records, the one with the highest sequence number wins.
// 3. It deals with the outdated records, so that they cannot bring a removed blob back later.
// 4. It deletes the files of large blobs that were removed or never finished.
//
// Local damage does not stop the recovery. The scan skips corrupt regions, and unreadable blocks are treated as
// corrupt. Lost replicas are later replaced from other servers.
//
// While the store appends to a segment, a marker file names it. If the marker is still there at the next start, the
// segment is "doubtful": an fsync may have failed, and left content that is only in the page cache. Step 1 writes such
// a segment to the disk again (see `writeAgain`).
import { crc32 } from 'node:zlib';
import { frameBytes } from './config.ts';
import { isFull, isUnreadable, storeError } from './errors.ts';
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
import type { StoreState } from './store-state.ts';

export interface Recovery {
  /**
   * Removal records that the caller must append: one for each segment that still has a record of a removed blob, but
   * that no removal record names yet. Compaction drops a removal record once the segment that it names is gone, so
   * without these the blob could reappear. `epoch` is the log position at which the blob's put or copy was ordered.
   */
  readonly removals: readonly { readonly blob: string; readonly epoch: number; readonly segment: number }[];
  /** The sum of `ScannedSegment.damagedCount` over all segments. */
  readonly damagedCount: number;
  /**
   * Files of large blobs that look finished, although no record refers to them. They are not deleted, because their
   * record may have been lost in a corrupt segment.
   */
  readonly unnamed: readonly string[];
}

/**
 * Fills the index and the list of segments in `state`, and deletes leftover files.
 * @throws GrpError DFS_STORE_NEWER, or a system error
 */
export async function recover(state: StoreState): Promise<Recovery> {
  const { folder, index, segments } = state;
  const files = await folder.list();
  const doubtful = new Set(files.flatMap((name) => parseDoubt(name) ?? []));
  const replayed: ReplayState = {
    removed: new Map(),
    outdated: [],
    largeFiles: new Map(),
    corrupt: new Set(),
    doubtful,
  };
  /** The key "BLOB SEGMENT" of each removal record. */
  const removedFrom = new Set<string>();
  /** The numbers of the large files that any record refers to, even if the blob was removed later. */
  const named = new Set<number>();
  let damagedCount = 0;

  // Step 1: list the records of each segment.
  const names = files.flatMap((name) => parseSegmentName(name) ?? []);
  const seals: Seal[] = [];
  for (const name of names.toSorted((a, b) => a.number - b.number)) {
    const scanned = await readSegment(state, name, doubtful);
    damagedCount += scanned.damagedCount;
    for (const offset of scanned.corruptAt) replayed.corrupt.add(`${name.number} ${offset}`);
    // Every startup creates new segments, so empty ones would pile up.
    if (scanned.entries.length === 0 && scanned.damagedCount === 0) await segments.remove(name.number);
    seals.push({ segment: name.number, entries: scanned.entries });
  }

  // Step 2: replay the records. `account` adds to a segment's byte counts, from which compaction computes its garbage.
  forEachById(seals, (entry, segment) => {
    state.sequence = Math.max(state.sequence, entry.sequence);
    if (entry.kind === recordKinds.removed) {
      removedFrom.add(`${entry.blob} ${entry.of}`);
      segments.account(segment, { removal: entry.recordBytes });
    }
    if (entry.kind === recordKinds.large) named.add(entry.of);
    replay(state, replayed, entry, segment);
  });

  // Step 3: an outdated record must not bring its blob back. If the blob was removed, a removal record has to name the
  // outdated record's segment. If the blob still exists, the index notes the segment as a "shadow", so that a later
  // removal covers it too.
  const removals = replayed.outdated.flatMap(({ blob, segment }) => {
    if (removedFrom.has(`${blob} ${segment}`)) return [];
    const removal = replayed.removed.get(blob);
    if (removal !== undefined) return { blob, epoch: removal.epoch, segment };
    if (index.get(blob)?.segment !== segment) index.shadow(blob, segment);
    return [];
  });

  // Step 4: delete leftover files. A marker can go once each of its segments has been written again or is gone.
  const isSettled = (segment: number): boolean => !doubtful.has(segment) || segments.get(segment) === undefined;
  for (const name of files) if (parseDoubt(name)?.every(isSettled) === true) await folder.remove(name);
  const unnamed = await removeUnfinished(state, new Set(replayed.largeFiles.values()), named);
  return { removals, damagedCount, unnamed };
}

/** The records of a segment, encoded as the entries of a seal. */
interface Seal {
  readonly segment: number;
  readonly entries: Buffer;
}

/**
 * Visits all records roughly in the order of their blob ids. The index then grows mostly at its end, which stays in the
 * CPU cache. The records of one blob keep their order in `seals`.
 */
function forEachById(seals: readonly Seal[], visit: (entry: SealEntry, segment: number) => void): void {
  const count = seals.reduce((sum, { entries }) => sum + Math.floor(entries.length / sealEntryBytes), 0);
  // This is a counting sort. The key is the leading bits of the id, with enough bits for about one record per key. At
  // most 22 bits keep `next` at 16 MiB. The `+ 2` ensures at least one bit, because a shift by 32 does nothing.
  const shift = 32 - Math.min(22, Math.ceil(Math.log2(count + 2)));
  const next = new Uint32Array(2 ** (32 - shift) + 1);
  const each = (action: (key: number, seal: number, at: number) => void): void => {
    for (const [seal, { entries }] of seals.entries()) {
      for (let at = 0; at + sealEntryBytes <= entries.length; at += sealEntryBytes) {
        action(sealIdAt(entries, at) >>> shift, seal, at);
      }
    }
  };

  // Count the records of each key, and sum up the counts. `next[key]` is then the position for that key's next record.
  each((key) => {
    next[key + 1] = (next[key + 1] as number) + 1;
  });
  for (let key = 1; key < next.length; key++) next[key] = (next[key] as number) + (next[key - 1] as number);

  // Each record takes two numbers: the index of its seal, and its offset in that seal.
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

/**
 * What the replay tracks in addition to the index. Existing blobs go straight into the index, because a `Map` of them
 * would need ten times the memory.
 */
interface ReplayState {
  /** Blobs whose newest record removes them. */
  readonly removed: Map<string, SealEntry>;
  /** Records of blobs that another record has superseded. */
  readonly outdated: { readonly blob: string; readonly segment: number }[];
  /** The file number of each large blob in the index. */
  readonly largeFiles: Map<string, number>;
  /** The key "SEGMENT OFFSET" of each record whose content does not match its CRCs. */
  readonly corrupt: Set<string>;
  /** The segments that are still doubtful, because there was no space to overwrite them. */
  readonly doubtful: ReadonlySet<number>;
}

interface RecordPlace {
  readonly segment: number;
  readonly offset: number;
}

/**
 * Whether a compaction's copy is less safe than an earlier record with the same content, which is the original or a
 * previous copy. This is so if a power failure has torn the copy, or if the copy is in a doubtful segment while the
 * earlier record is neither doubtful nor torn. If both are doubtful, we cannot tell which is on disk, and the copy
 * wins.
 */
function isLessSafe({ corrupt, doubtful }: ReplayState, copy: RecordPlace, earlier: RecordPlace): boolean {
  const isTorn = ({ segment, offset }: RecordPlace): boolean => corrupt.has(`${segment} ${offset}`);
  return isTorn(copy) || (doubtful.has(copy.segment) && !doubtful.has(earlier.segment) && !isTorn(earlier));
}

/**
 * Applies one record to the index, unless a record of the same blob with a higher sequence was already applied. A copy
 * made by compaction has the same sequence as its original, and replaces it unless it is less safe.
 */
function replay({ index, segments }: StoreState, replayed: ReplayState, entry: SealEntry, segment: number): void {
  const { kind, blob, sequence, epoch, offset, bytes, of, recordBytes } = entry;
  const indexed = index.get(blob);
  const isWorseCopy = sequence === indexed?.sequence && isLessSafe(replayed, { segment, offset }, indexed);
  if (isWorseCopy || sequence < ((indexed ?? replayed.removed.get(blob))?.sequence ?? 0)) {
    if (kind !== recordKinds.removed) replayed.outdated.push({ blob, segment });
    return;
  }

  // This record is the newest so far, so it supersedes the one in the index.
  if (indexed !== undefined) {
    replayed.outdated.push({ blob, segment: indexed.segment });
    replayed.largeFiles.delete(blob);
    segments.account(indexed.segment, { live: -indexed.recordBytes });
  }
  if (kind === recordKinds.removed) {
    index.delete(blob);
    replayed.removed.set(blob, entry);
    return;
  }
  replayed.removed.delete(blob);
  const file = kind === recordKinds.large ? of : undefined;
  if (file !== undefined) replayed.largeFiles.set(blob, file);
  index.set(blob, { segment, offset, sequence, epoch, bytes, file, recordBytes });
  segments.account(segment, { live: recordBytes });
}

/**
 * Registers a segment, lists its records, and syncs them to the disk.
 * @param doubtful the segments whose fsync may have failed. This function removes the segment's number from the set
 *   once it has written the segment again.
 */
async function readSegment(state: StoreState, name: SegmentName, doubtful: Set<number>) {
  const segment = state.segments.add(name);
  // Segments and large files are numbered from one counter, which must end up at the highest number in use.
  state.lastFileNumber = Math.max(state.lastFileNumber, name.number);
  const scanned = await state.segments.use(name.number, async (file) => {
    const salvaged = await salvage(file);
    const listing = await scan(salvaged, name.salt);
    // After a crash of the process alone, the records that were just read may exist only in the page cache. Some may be
    // copies made by a compaction, which will soon delete the originals. So this fsync must succeed, even if the disk
    // is full.
    if (!listing.isSealed) await file.sync();
    if (doubtful.has(name.number)) {
      try {
        await writeAgain(file, salvaged);
        await file.sync();
        doubtful.delete(name.number);
      } catch (cause) {
        // On a copy-on-write file system, even overwriting needs space. The store must still start, so that deletions
        // can free some. The segment remains doubtful, and the next start tries again.
        if (!isFull(cause)) throw cause;
      }
    }
    if (salvaged.badBlocks.size === 0) return listing;

    reportUnreadable(state, salvaged);
    return { ...listing, damagedCount: Math.max(1, listing.damagedCount) };
  });
  segment.isSealed = true; // Even if the file has no seal, nothing more is appended to it.
  segment.totalBytes = scanned.end;
  return scanned;
}

/** Logs a warning if the file has unreadable blocks. */
export function reportUnreadable({ logger }: StoreState, { path: file, badBlocks }: SalvagedFile): void {
  const hint = 'The repair replaces the replicas in these blocks. Check the disk.';
  if (badBlocks.size > 0) logger.log('warn', 'dfs.blocks-unreadable', { file, blocks: badBlocks.size, hint });
}

/**
 * Overwrites the readable blocks of a file with their own content. After a failed fsync, the kernel may treat pages as
 * clean although they never reached the disk. This makes them dirty again, so that the next fsync stores them.
 */
async function writeAgain(file: StoreFile, salvaged: SalvagedFile): Promise<void> {
  const buffer = Buffer.allocUnsafeSlow(windowBytes);
  for (let at = 0; at < salvaged.size; at += windowBytes) {
    const bytes = buffer.subarray(0, await salvaged.read(buffer, at));
    // If some blocks are unreadable, go block by block, so that they are not overwritten with the zeros they read as.
    const step = salvaged.badBlocks.size === 0 ? windowBytes : blockBytes;
    for (let from = 0; from < bytes.length; from += step) {
      if (!salvaged.badBlocks.has(at + from)) await file.write([bytes.subarray(from, from + step)], at + from);
    }
  }
}

/**
 * Deletes the files of large blobs that were removed, replaced or never finished. Returns the files for
 * `Recovery.unnamed`.
 * @param wanted the numbers of the files whose blobs are in the index
 * @param named the numbers of the files that any record refers to
 */
async function removeUnfinished(state: StoreState, wanted: ReadonlySet<number>, named: ReadonlySet<number>) {
  const unnamed: string[] = [];
  for (const name of await state.folder.list(largeFolder)) {
    const number = largeNumber(name);
    if (number === undefined) continue;
    state.lastFileNumber = Math.max(state.lastFileNumber, number);
    if (wanted.has(number)) continue;
    if (!named.has(number) && (await seemsFinished(state, largeName(number)))) unnamed.push(largeName(number));
    else await state.folder.remove(largeName(number));
  }
  return unnamed;
}

/**
 * Guesses whether the file of a large blob ends with its table of CRCs, which is written last. A file that cannot be
 * read is assumed to be finished.
 *
 * The CRCs cannot be verified directly, because they are seeded with the blob's id, which only the missing record had.
 * But a CRC is linear: using a different id flips the same bits in the CRC of every full frame. So this computes the
 * CRCs of the first two frames with an id of zeros, and checks that both differ from the table in the same bits.
 */
async function seemsFinished({ folder }: StoreState, name: string): Promise<boolean> {
  const file = await folder.open(name, 'existing');
  try {
    const size = await file.size();
    // The length of the content, assuming that the file ends with a 4-byte CRC for each frame.
    const bytes = size - 4 * Math.ceil(size / (frameBytes + 4));
    // Without two full frames, go by the size: a file that consists of whole frames is taken to have no table yet.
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

/** How much is read at a time when a whole segment is scanned or written again. */
const windowBytes = 4 * frameBytes;

interface ScannedSegment {
  /** The records, encoded as the entries of a seal. */
  readonly entries: Buffer;
  /** Where the last record ends. */
  readonly end: number;
  readonly isSealed: boolean;
  /**
   * How many gaps and corrupt records are followed by a valid record. Damage at the very end is not counted, because it
   * looks like an interrupted write.
   */
  readonly damagedCount: number;
  /** The offsets of the entries with corrupt content. Empty for a sealed segment, because its content is not read. */
  readonly corruptAt: readonly number[];
}

/** Decodes the header at the start of `bytes`, if there is one. Throws if a newer release wrote it. */
type HeaderParser = (bytes: Buffer) => FoundHeader | undefined;

/**
 * Lists a segment's records from its seal, or else by reading the whole file.
 * @param salt the random number in the segment's name, which seeds the CRCs of its headers
 */
async function scan(file: SalvagedFile, salt: number): Promise<ScannedSegment> {
  const parseHeader: HeaderParser = (bytes) =>
    decodeHeader(bytes, salt, (version) => {
      throw storeError('DFS_STORE_NEWER', { context: { file: file.path, version } });
    });
  const { size } = file;
  return (await scanSeal(file, size, parseHeader)) ?? scanRecords(file, size, parseHeader);
}

export interface FoundRecord {
  readonly header: RecordHeader;
  readonly offset: number;
  /** Reads the record's payload. Resolves with undefined if part of it is in an unreadable block. */
  readonly payload: () => Promise<Buffer | undefined>;
}

/**
 * Yields the records that recovery would find in a segment, including those after a corrupt region. A blob's record is
 * skipped if its header is corrupt. A removal record with a corrupt header is rebuilt from its entry in the seal, which
 * has all the fields that a removal uses.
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

/** Lists a segment's records from its seal. Returns undefined if the seal is missing or corrupt. */
async function scanSeal(
  file: SalvagedFile,
  size: number,
  parseHeader: HeaderParser,
): Promise<ScannedSegment | undefined> {
  // The file ends with a trailer, which says where the seal starts.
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
  const entries = bytes.subarray(from, from + header.payloadBytes);
  if (crc32(entries) !== header.table[0]) return undefined; // a seal's table has one CRC, that of its payload
  return { entries, end: offset, isSealed: true, damagedCount: 0, corruptAt: [] };
}

/**
 * Lists a segment's records by reading the whole file. A record whose content does not match its CRCs is treated
 * according to what follows it:
 * - If no valid record follows, it is taken for an interrupted write, which was never acknowledged, and is ignored.
 * - Otherwise, the blob is corrupt. It stays in the list, so that readers get an error.
 */
async function scanRecords(file: SalvagedFile, size: number, parseHeader: HeaderParser): Promise<ScannedSegment> {
  const window = new Window(file, size);
  const entries = new SealTable();
  const corruptAt: number[] = [];
  // The damage since the last valid record: `corruptTail` has the records with a valid header but corrupt content, and
  // `hasGap` says whether the scan has skipped bytes to find a header.
  let corruptTail: SealEntry[] = [];
  let damagedCount = 0;
  let hasGap = false;
  let end = 0;
  let at = 0;
  while (at + recordHeaderBytes <= size) {
    const header = parseHeader(await window.bytes(at, headerBytesMax));
    const bytes = header === undefined ? 0 : recordBytes(header.layout, header.table.length, header.payloadBytes);
    // Without a valid header whose record fits into the file, search for the next header. Records start at multiples
    // of 8, and the last one may lack the up to 7 bytes that pad it to such a multiple.
    if (header === undefined || at + bytes > size + 7) {
      const next = await window.nextCandidate(at + 8);
      if (next === undefined) break;
      hasGap = true;
      at = next;
      continue;
    }

    const { kind, blob, sequence, epoch, of } = header;
    const entry = { kind, blob, sequence, epoch, offset: at, bytes: header.bytes, of, recordBytes: bytes };
    if (await window.isWhole(header, at)) {
      damagedCount += corruptTail.length + (hasGap ? 1 : 0);
      for (const one of [...corruptTail, entry]) if (one.kind !== recordKinds.seal) entries.add(one);
      for (const { offset } of corruptTail) corruptAt.push(offset);
      corruptTail = [];
      hasGap = false;
      end = at + bytes;
    } else corruptTail.push(entry);
    at += bytes;
  }
  return { entries: entries.bytes, end, isSealed: false, damagedCount, corruptAt };
}

/** A read buffer for scanning a file from start to end, which turns many small reads into a few large ones. */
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

  /**
   * Returns `length` bytes (at most `windowBytes`), or fewer at the end of the file. The next call may overwrite them.
   */
  async bytes(offset: number, length: number): Promise<Buffer> {
    const wanted = Math.max(0, Math.min(length, this.#size - offset));
    if (offset < this.#from || offset + wanted > this.#from + this.#length) {
      this.#from = offset;
      this.#length = await this.#file.read(this.#buffer, offset);
    }
    const from = offset - this.#from;
    return this.#buffer.subarray(from, Math.min(from + wanted, this.#length));
  }

  /** Whether the payload of the record at offset `at` is complete and, for a blob, matches its CRCs. */
  async isWhole({ kind, layout, blob, payloadBytes, table }: FoundHeader, at: number): Promise<boolean> {
    if (kind === recordKinds.large || kind === recordKinds.removed) return true;
    let offset = at + payloadOffset(layout, table.length);
    if (kind === recordKinds.seal) {
      // Check only the length. A seal may be larger than the window, and this scan does not use its entries.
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

  /** Finds the next offset at which a record may start: a multiple of 8 that has the magic number of a header. */
  async nextCandidate(from: number): Promise<number | undefined> {
    for (let at = from; at + recordHeaderBytes <= this.#size;) {
      const bytes = await this.bytes(at, windowBytes);
      if (bytes.length < recordHeaderBytes) return undefined;
      const match = bytes.indexOf('GDR1', 0, 'latin1');
      if (match >= 0 && match % 8 === 0) return at + match;
      // Continue near the end of these bytes if they have no match, or else just after the misaligned match.
      at += match < 0 ? Math.max(8, Math.floor((bytes.length - 8) / 8) * 8) : Math.ceil((match + 1) / 8) * 8;
    }
    return undefined;
  }
}

/** If a file has more unreadable blocks than this, the disk is treated as failed. Each failed read can take seconds. */
export const badBlocksMax = 256;

export interface SalvagedFile extends Pick<StoreFile, 'path' | 'read'> {
  readonly size: number;
  /** The offsets of the blocks that have turned out to be unreadable so far. */
  readonly badBlocks: ReadonlySet<number>;
}

/**
 * Returns a view of a file in which unreadable blocks read as zeros, so that their records fail their checksums like
 * any corrupt record. When a read hits a bad block, the view repeats it block by block, to save the rest.
 */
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
        if (!isUnreadable(cause)) throw cause;
        badBlocks.add(block);
        if (badBlocks.size > badBlocksMax) throw cause;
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
