// Files that are complete or absent. They have chunks with checksums, and are written under another name, synced and
// renamed.
import type { Disk } from '@grp/core';
import { checkValue, is } from '@grp/core/edge';
import { crc32 } from '@grp/core/wire';
import { limitCheck, wholeCheck } from './checks.ts';
import { storageError } from './errors.ts';
import { getUint53, setUint53, viewOf } from './frame.ts';
import { formatVersion } from './segment.ts';
import type { LogPoint } from './types.ts';

export const containerMetadataBytesMax = 65_536;
/** Size of a chunk, which is read and checked as a whole. */
const chunkBytes = 262_144;
/**
 * The file is synced each time this much was written, so that the last sync is short and does not delay those of the
 * log.
 */
const syncBytes = 1_048_576;
const magic = 0x4e4f_4347; // "GCON"
const footerMagic = 0x444e_4547; // "GEND"
const headerBytes = 48;
const footerBytes = 24;

export interface ContainerLabel extends LogPoint {
  readonly metadata: Uint8Array;
}

/** Writes one file. Make one call after the other. After an error, call `abort`. */
export class ContainerWriter {
  readonly #disk: Disk;
  readonly #file: string;
  readonly #draft: string;
  readonly #label: ContainerLabel;
  readonly #chunk = new Uint8Array(chunkBytes + 4);
  #filled = 0;
  #chunkCount = 0;
  /** The size of the content so far. */
  sizeBytes = 0;
  #checksum = 0;
  #unsyncedBytes = 0;
  #isBegun = false;
  #isDone = false;
  /** Why the draft lacks bytes. Such a draft never gets the file's name, because it would replace good data. */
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
    // The caller may fill its bytes again while the disk works.
    const isAtOnce = this.#isBegun && this.#filled + given.length <= chunkBytes;
    const bytes = isAtOnce ? given : new Uint8Array(given);
    if (!isAtOnce) await this.#begin();
    this.sizeBytes += bytes.length;
    for (let from = 0; from < bytes.length;) {
      const to = Math.min(bytes.length, from + chunkBytes - this.#filled);
      this.#chunk.set(bytes.subarray(from, to), this.#filled);
      this.#filled += to - from;
      from = to;
      if (this.#filled === chunkBytes) await this.#flush();
    }
  }

  /** Resolves when the file is synced and has its name. Further calls have the result of the first one. */
  commit(): Promise<void> {
    this.#committing ??= this.#commit();
    return this.#committing;
  }

  async #commit(): Promise<void> {
    await this.#begin();
    if (this.#filled > 0) await this.#flush();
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

  /** Removes the unfinished file. Does nothing after `commit`, or if it was called before. */
  async abort(): Promise<void> {
    if (this.#isDone) return;
    this.#isDone = true;
    const what = `file ${this.#draft}, because its writer was aborted`;
    this.#spoiled ??= { cause: storageError('STORAGE_NOT_FOUND', { context: { what } }) };
    if (this.#isBegun) await this.#disk.remove(this.#draft).catch(() => {});
  }

  async #begin(): Promise<void> {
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

  async #flush(): Promise<void> {
    const end = this.#filled;
    const crc = crc32(this.#chunk, 0, end, this.#chunkCount);
    viewOf(this.#chunk).setUint32(end, crc, true);
    this.#checksum = chain(this.#checksum, crc);
    this.#chunkCount++;
    this.#filled = 0;
    await this.#disk.append(this.#draft, this.#chunk.subarray(0, end + 4));
    this.#unsyncedBytes += end;
    if (this.#unsyncedBytes < syncBytes) return;
    this.#unsyncedBytes = 0;
    await this.#disk.sync(this.#draft);
  }
}

/** Reads one file at any offset, and checks each chunk that it reads. */
export interface ContainerReader extends ContainerLabel {
  readonly sizeBytes: number;
  /**
   * Returns content from `offset` on: up to `bytesMax` bytes, or fewer at the end of a chunk.
   * @throws GrpError STORAGE_DAMAGED
   */
  read(offset: number, bytesMax: number): Promise<Uint8Array>;
  /** Reads all of it. @throws GrpError STORAGE_DAMAGED */
  verify(): Promise<void>;
}

/** @throws GrpError STORAGE_DAMAGED, STORAGE_NEWER, DISK_NOT_FOUND */
export async function openContainer(disk: Disk, file: string): Promise<ContainerReader> {
  const size = await disk.size(file);
  const header = await disk.read(file, 0, headerBytes + containerMetadataBytesMax);
  const footer = await disk.read(file, Math.max(0, size - footerBytes), footerBytes);
  const layout = decodeLayout(file, size, header, footer);
  if (layout === undefined) throw damaged('The frame of it', file);
  const { label, start, chunkBytes: chunkSize, sizeBytes, checksum: wanted } = layout;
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
        checksum = chain(checksum, (await readChunk(number)).crc);
      }
      if (checksum !== wanted) throw damaged('The order of its chunks', file);
    },
  };
}

/** The newest format level of log entries that this release reads. `docs/upgrading.md` lists the levels. */
export const newestLevel: number = 6;

/**
 * The mark of a log's format level is an empty container with the level as its version. It has the name of the newest
 * possible snapshot, because all releases read this file first, and refuse it before they change anything.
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

/** A corrupt mark counts as one of the newest level. @throws GrpError STORAGE_NEWER */
export function decodeLevelMark(file: string, bytes: Uint8Array): number {
  if (bytes.length < headerBytes || viewOf(bytes).getUint32(44, true) !== crc32(bytes, 0, 44)) return newestLevel;
  const version = viewOf(bytes).getUint32(4, true);
  if (version > newestLevel) throw storageError('STORAGE_NEWER', { context: { file, version, known: newestLevel } });
  return version;
}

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

function chain(checksum: number, crc: number): number {
  return (Math.imul(checksum, 31) + crc) >>> 0;
}

function damaged(what: string, file: string): Error {
  return storageError('STORAGE_DAMAGED', { context: { what, file } });
}
