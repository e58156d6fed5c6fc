// A "container" is the file format of snapshots: a large, immutable file that is either complete or absent.
//
//   header | metadata | chunk, checksum | chunk, checksum | ... | footer
//
// Each chunk has its own checksum, so a reader can verify a part of the content without reading all of it. The writer
// builds the file under a temporary name (the "draft"), syncs it and then renames it, so a crash never leaves a partial
// file under the final name. These are the fields, little-endian, with their offsets in bytes:
//
//   header   0 magic, 4 version, 8 chunk size, 12 metadata size, 16 index, 24 term, 32 checksum of the metadata,
//            36 zeros, 44 checksum of the header
//   footer   0 magic, 4 number of chunks, 8 content size, 16 combined checksum of the chunks, 20 checksum of the footer
//
// This file also defines the "level mark". A "format level" is a version number for the content of log entries. The
// mark looks like a container, and keeps older releases from opening a log whose level is too new for them.
import type { Disk } from '@grp/core';
import { checkValue, is, crc32, freeMemory } from '@grp/core/internal';
import { limitCheck, wholeCheck } from './checks.ts';
import { storageError } from './errors.ts';
import { getUint53, setUint53, viewOf } from './frame.ts';
import { formatVersion } from './segment.ts';
import type { LogPoint } from './types.ts';

export const containerMetadataBytesMax = 65_536;
/** The size of a chunk, which is the unit of reading and verifying. */
const chunkBytes = 262_144;
/**
 * The draft is synced each time this many bytes have been written. This keeps the final sync short, so that it doesn't
 * delay the syncs of the log.
 */
const syncBytes = 1_048_576;
const magic = 0x4e4f_4347; // "GCON"
const footerMagic = 0x444e_4547; // "GEND"
const headerBytes = 48;
const footerBytes = 24;

/** What a container says about its content. `index` and `term` are those of the last log entry that it covers. */
export interface ContainerLabel extends LogPoint {
  readonly metadata: Uint8Array;
}

/** Writes one container. Await each call before making the next, and call `abort` after an error. */
export class ContainerWriter {
  readonly #disk: Disk;
  readonly #file: string;
  readonly #draft: string;
  readonly #label: ContainerLabel;
  /** The chunk being filled, with four more bytes for its checksum. */
  readonly #chunk = new Uint8Array(chunkBytes + 4);
  /** The number of content bytes in `#chunk`. */
  #filled = 0;
  #chunkCount = 0;
  /** The size of the content so far. */
  sizeBytes = 0;
  /** The combined checksum of all chunks so far, for the footer. */
  #checksum = 0;
  #unsyncedBytes = 0;
  /** Set when the writing of the header starts, from which point the draft may exist. */
  #isBegun = false;
  /** Set once the draft has been renamed or the writer was aborted, so that `abort` has nothing to remove. */
  #isDone = false;
  /**
   * Set once a write has failed or the writer was aborted. The draft may then lack bytes, so it must never be renamed
   * to the final name, where it could replace good data.
   */
  #spoiled: { readonly cause: unknown } | undefined;
  #committing: Promise<void> | undefined;

  /** @throws GrpError STORAGE_TOO_LONG for more than 64 KiB of metadata */
  constructor(disk: Disk, { file, draft }: { readonly file: string; readonly draft: string }, label: ContainerLabel) {
    const { length } = label.metadata;
    if (length > containerMetadataBytesMax) {
      throw storageError('STORAGE_TOO_LONG', {
        context: { what: 'Metadata', bytes: length, bytesMax: containerMetadataBytesMax },
      });
    }
    this.#disk = disk;
    this.#file = file;
    this.#draft = draft;
    this.#label = label;
  }

  async write(given: Uint8Array): Promise<void> {
    checkValue('write', 'bytes', given, is.bytes);
    try {
      await this.#write(given);
    } catch (cause) {
      this.#spoiled ??= { cause };
      throw cause;
    }
  }

  async #write(given: Uint8Array): Promise<void> {
    // The caller may reuse its buffer while we wait for the disk. So copy the bytes, unless they all go into the
    // current chunk before the first `await`.
    const fitsInChunk = this.#isBegun && this.#filled + given.length <= chunkBytes;
    const bytes = fitsInChunk ? given : new Uint8Array(given);
    if (!fitsInChunk) await this.#ensureHeader();
    this.sizeBytes += bytes.length;
    for (let from = 0; from < bytes.length;) {
      const to = Math.min(bytes.length, from + chunkBytes - this.#filled);
      this.#chunk.set(bytes.subarray(from, to), this.#filled);
      this.#filled += to - from;
      from = to;
      if (this.#filled === chunkBytes) await this.#writeChunk();
    }
    if (!fitsInChunk) freeMemory(bytes);
  }

  /** Resolves when the file is synced under its final name. Further calls return the result of the first. */
  commit(): Promise<void> {
    this.#committing ??= this.#commit();
    return this.#committing;
  }

  async #commit(): Promise<void> {
    await this.#ensureHeader();
    if (this.#filled > 0) await this.#writeChunk();

    const footer = new Uint8Array(footerBytes);
    const view = viewOf(footer);
    view.setUint32(0, footerMagic, true);
    view.setUint32(4, this.#chunkCount, true);
    setUint53(view, 8, this.sizeBytes);
    view.setUint32(16, this.#checksum, true);
    view.setUint32(20, crc32(footer, 0, 20), true);
    await this.#disk.append(this.#draft, footer);
    await this.#disk.sync(this.#draft);
    if (this.#spoiled !== undefined) {
      await this.#disk.remove(this.#draft).catch(() => {});
      throw this.#spoiled.cause;
    }

    await this.#disk.rename(this.#draft, this.#file);
    this.#isDone = true;
    await this.#disk.syncDirectory(this.#file.slice(0, this.#file.lastIndexOf('/')));
  }

  /** Removes the draft. Does nothing after a successful `commit` or an earlier `abort`. */
  async abort(): Promise<void> {
    if (this.#isDone) return;
    this.#isDone = true;
    const what = `file ${this.#draft}, because its writer was aborted`;
    this.#spoiled ??= { cause: storageError('STORAGE_NOT_FOUND', { context: { what } }) };
    if (this.#isBegun) await this.#disk.remove(this.#draft).catch(() => {});
  }

  async #ensureHeader(): Promise<void> {
    if (this.#isBegun) return;
    this.#isBegun = true;
    const { index, term, metadata } = this.#label;
    const bytes = new Uint8Array(headerBytes + metadata.length);
    const view = viewOf(bytes);
    view.setUint32(0, magic, true);
    view.setUint32(4, formatVersion, true);
    view.setUint32(8, chunkBytes, true);
    view.setUint32(12, metadata.length, true);
    setUint53(view, 16, index);
    setUint53(view, 24, term);
    view.setUint32(32, crc32(metadata, 0, metadata.length), true);
    view.setUint32(44, crc32(bytes, 0, 44), true);
    bytes.set(metadata, headerBytes);
    await this.#disk.append(this.#draft, bytes);
  }

  async #writeChunk(): Promise<void> {
    const end = this.#filled;
    // Seed the checksum with the chunk's number, so that a chunk in the wrong place is detected.
    const crc = crc32(this.#chunk, 0, end, this.#chunkCount);
    viewOf(this.#chunk).setUint32(end, crc, true);
    this.#checksum = foldChecksum(this.#checksum, crc);
    this.#chunkCount++;
    this.#filled = 0;
    await this.#disk.append(this.#draft, this.#chunk.subarray(0, end + 4));
    this.#unsyncedBytes += end;
    if (this.#unsyncedBytes < syncBytes) return;
    this.#unsyncedBytes = 0;
    await this.#disk.sync(this.#draft);
  }
}

/** Reads a container at any offset, and verifies each chunk that it reads. */
export interface ContainerReader extends ContainerLabel {
  readonly sizeBytes: number;
  /**
   * Returns content from `offset` on: up to `bytesMax` bytes, or fewer at the end of a chunk.
   * @throws GrpError STORAGE_DAMAGED
   */
  read(offset: number, bytesMax: number): Promise<Uint8Array>;
  /** Reads the whole content and checks all of its checksums. @throws GrpError STORAGE_DAMAGED */
  verify(): Promise<void>;
}

/**
 * Opens a container and verifies its header, metadata and footer, but not its chunks.
 * @throws GrpError STORAGE_DAMAGED, STORAGE_NEWER, DISK_NOT_FOUND
 */
export async function openContainer(disk: Disk, file: string): Promise<ContainerReader> {
  const size = await disk.size(file);
  const header = await disk.read(file, 0, headerBytes + containerMetadataBytesMax);
  const footer = await disk.read(file, Math.max(0, size - footerBytes), footerBytes);
  const layout = decodeLayout(file, size, header, footer);
  if (layout === undefined) throw damaged('The frame of it', file);
  const { label, start, chunkBytes: chunkSize, sizeBytes, checksum: expectedChecksum } = layout;

  const readChunk = async (number: number): Promise<{ readonly bytes: Uint8Array; readonly crc: number }> => {
    const length = Math.min(chunkSize, sizeBytes - number * chunkSize);
    const stored = await disk.read(file, start + number * (chunkSize + 4), length + 4);
    const crc = stored.length === length + 4 ? crc32(stored, 0, length, number) : undefined;
    if (crc === undefined || crc !== viewOf(stored).getUint32(length, true)) throw damaged(`Chunk ${number}`, file);
    return { bytes: stored.subarray(0, length), crc };
  };
  return {
    ...label,
    sizeBytes,
    async read(offset, bytesMax) {
      checkValue('read', 'offset', offset, wholeCheck);
      checkValue('read', 'bytesMax', bytesMax, limitCheck);
      if (offset >= sizeBytes || bytesMax <= 0) return new Uint8Array(0);
      const number = Math.floor(offset / chunkSize);
      const { bytes } = await readChunk(number);
      const from = offset - number * chunkSize;
      return bytes.subarray(from, Math.min(bytes.length, from + bytesMax));
    },
    async verify() {
      let checksum = 0;
      for (let number = 0; number * chunkSize < sizeBytes; number++) {
        checksum = foldChecksum(checksum, (await readChunk(number)).crc);
      }
      if (checksum !== expectedChecksum) throw damaged('The order of its chunks', file);
    },
  };
}

/** The newest format level of log entries that this release reads. `docs/details/upgrading.md` lists the levels. */
export const newestLevel: number = 7;

/**
 * The name of the level mark, which records the format level of a log's entries. The mark has a container header with
 * the level in place of the version, and is named like the newest possible snapshot. Every release therefore reads it
 * first, even one that predates level marks, and refuses a level that is too new before it changes anything.
 */
export const levelMarkName = '9999999999999999-0.snapshot';

export function encodeLevelMark(level: number): Uint8Array {
  const bytes = new Uint8Array(headerBytes + footerBytes);
  const view = viewOf(bytes);
  view.setUint32(0, magic, true);
  view.setUint32(4, level, true);
  view.setUint32(44, crc32(bytes, 0, 44), true);
  return bytes;
}

/**
 * Returns the level in a level mark, or 1 if the mark is corrupt. The server then writes a new one, with the level that
 * its state and its peers have. Assuming a higher level would raise the level of the whole group.
 * @throws GrpError STORAGE_NEWER
 */
export function decodeLevelMark(file: string, bytes: Uint8Array): number {
  if (bytes.length < headerBytes || viewOf(bytes).getUint32(44, true) !== crc32(bytes, 0, 44)) return 1;
  const version = viewOf(bytes).getUint32(4, true);
  if (version > newestLevel) throw storageError('STORAGE_NEWER', { context: { file, version, known: newestLevel } });
  return version;
}

// Decodes the header, metadata and footer. Returns undefined if any of them is corrupt, or if they don't match the
// file's size. The argument `header` also contains the metadata. In the result, `start` is the first chunk's offset.
function decodeLayout(file: string, size: number, header: Uint8Array, footer: Uint8Array) {
  if (size < headerBytes + footerBytes) return undefined;
  const head = viewOf(header);
  if (head.getUint32(0, true) !== magic || head.getUint32(44, true) !== crc32(header, 0, 44)) return undefined;
  const version = head.getUint32(4, true);
  if (version > formatVersion) {
    throw storageError('STORAGE_NEWER', { context: { file, version, known: formatVersion } });
  }

  const start = headerBytes + head.getUint32(12, true);
  if (start > header.length) return undefined;
  const metadata = header.slice(headerBytes, start);
  if (head.getUint32(32, true) !== crc32(metadata, 0, metadata.length)) return undefined;

  const foot = viewOf(footer);
  if (foot.getUint32(0, true) !== footerMagic || foot.getUint32(20, true) !== crc32(footer, 0, 20)) return undefined;
  const sizeBytes = getUint53(foot, 8);
  if (size !== start + sizeBytes + 4 * foot.getUint32(4, true) + footerBytes) return undefined;
  const label: ContainerLabel = { index: getUint53(head, 16), term: getUint53(head, 24), metadata };
  return { label, start, chunkBytes: head.getUint32(8, true), sizeBytes, checksum: foot.getUint32(16, true) };
}

/** Adds a chunk's checksum to the combined checksum. The result depends on the order of the chunks. */
function foldChecksum(checksum: number, crc: number): number {
  return (Math.imul(checksum, 31) + crc) >>> 0;
}

function damaged(what: string, file: string): Error {
  return storageError('STORAGE_DAMAGED', { context: { what, file } });
}
