// Encodes a backup as one stream of bytes: facts as JSON, content, and an end with the amounts. Each part has a
// checksum.
import { checkJson, checkValue, is, jsonText } from '@grp/core/edge';
import { crc32, joined } from '@grp/core/wire';
import { objectCheck } from './checks.ts';
import { storageError } from './errors.ts';
import { getUint53, setUint53, viewOf } from './frame.ts';

/** One part of a backup: facts, or the next bytes of the content that belongs to them. */
export type BackupPart =
  | { readonly type: 'facts'; readonly facts: unknown }
  | { readonly type: 'bytes'; readonly bytes: Uint8Array };

/** Most bytes of one part. */
export const backupPartBytesMax = 1_048_576;
/** Version of the format of backup files. */
export const backupVersion = 1;

const magic = 'grp backup\n';
const preambleBytes = magic.length + 1;
const kinds = { facts: 1, bytes: 2, end: 3 } as const;
const headBytes = 12;
const endBytes = 16;
/** For the reader of corrupt backups. */
export const backupLayout = { preambleBytes, kinds, headBytes, endBytes };

/** A subclass can use the faster CRC-32 of its platform. */
const portableCrc = (bytes: Uint8Array, seed: number): number => crc32(bytes, 0, bytes.length, seed);

/** Encodes the parts of a backup. */
export class BackupEncoder {
  protected static readonly crc = portableCrc;
  readonly #crc = (this.constructor as typeof BackupEncoder).crc;
  #count = 0;
  #contentBytes = 0;

  /** Returns the start of the file. */
  begin(): Uint8Array {
    return joined([new TextEncoder().encode(magic), Uint8Array.of(backupVersion)]);
  }

  /** @throws GrpError STORAGE_TOO_LONG */
  facts(facts: object): Uint8Array {
    checkValue('backup.facts', 'facts', facts, objectCheck);
    checkJson(facts);
    const body = new TextEncoder().encode(jsonText(facts));
    return joined([this.#head(kinds.facts, body), body]);
  }

  /**
   * Returns the head of a content part. Write the bytes after it; they are not copied.
   * @throws GrpError STORAGE_TOO_LONG
   */
  headOf(bytes: Uint8Array): Uint8Array {
    checkValue('backup.headOf', 'bytes', bytes, is.bytes);
    const head = this.#head(kinds.bytes, bytes);
    this.#contentBytes += bytes.length;
    return head;
  }

  /** Returns the end of the file. A backup without it is incomplete. */
  end(): Uint8Array {
    const body = new Uint8Array(endBytes);
    setUint53(viewOf(body), 0, this.#count);
    setUint53(viewOf(body), 8, this.#contentBytes);
    return joined([this.#head(kinds.end, body), body]);
  }

  #head(kind: number, body: Uint8Array): Uint8Array {
    if (body.length > backupPartBytesMax) {
      const context = { what: 'A part of a backup', bytes: body.length, bytesMax: backupPartBytesMax };
      throw storageError('STORAGE_TOO_LONG', { context });
    }
    const head = new Uint8Array(headBytes);
    const view = viewOf(head);
    view.setUint32(0, kind, true);
    view.setUint32(4, body.length, true);
    view.setUint32(8, checksumOf(head, body, this.#count++, this.#crc), true);
    return head;
  }
}

/** Reads and checks a backup from pieces of any size. */
export class BackupDecoder {
  protected static readonly crc = portableCrc;
  /** A subclass can check the content without returning it, which saves a copy and its garbage. */
  protected static readonly skipsContent: boolean = false;
  readonly #crc = (this.constructor as typeof BackupDecoder).crc;
  readonly #skipsContent = (this.constructor as typeof BackupDecoder).skipsContent;
  readonly #file: string;
  readonly #reading = this.#read();
  /** The caller's bytes that are not read yet. Empty between calls, because the caller may fill them again. */
  #input: Uint8Array = new Uint8Array(0);
  /** What has arrived of the next head or body. */
  #begun: Uint8Array = new Uint8Array(0);
  /** The offset of the current part. */
  #offset = 0;
  #isEnded = false;

  /** @param file the name of the backup in errors */
  constructor(file: string) {
    this.#file = file;
  }

  /** Returns the complete parts so far. @throws GrpError STORAGE_NO_BACKUP, STORAGE_NEWER, STORAGE_BACKUP_DAMAGED */
  push(bytes: Uint8Array): readonly BackupPart[] {
    checkValue('backup.push', 'bytes', bytes, is.bytes);
    this.#input = bytes;
    const parts: BackupPart[] = [];
    for (;;) {
      const { value } = this.#reading.next();
      if (value === undefined) return parts;
      parts.push(value);
    }
  }

  /** Call this after the last byte. @throws GrpError STORAGE_NO_BACKUP, STORAGE_BACKUP_INCOMPLETE */
  finish(): void {
    if (this.#offset === 0) this.#checkPreamble(this.#begun);
    if (this.#isEnded) return;
    const context = { file: this.#file, bytes: this.#offset + this.#begun.length };
    throw storageError('STORAGE_BACKUP_INCOMPLETE', { context });
  }

  /**
   * Yields each part, or undefined when it needs more bytes.
   *
   * Invariant: a part is yielded only with a right checksum, and a backup ends only with a part that counts all others. So
   * a file that is cut between two parts is incomplete, although all its checksums are right.
   */
  *#read(): Generator<BackupPart | undefined, undefined> {
    this.#checkPreamble(yield* this.#take(preambleBytes));
    this.#offset = preambleBytes;

    let contentBytes = 0;
    for (let count = 0; !this.#isEnded; count++) {
      const { kind, length, body } = yield* this.#checkedPart(count);
      switch (kind) {
        case kinds.facts:
          yield { type: 'facts', facts: this.#parsed(body) };
          break;
        case kinds.bytes:
          contentBytes += length;
          if (!this.#skipsContent) yield { type: 'bytes', bytes: body };
          break;
        case kinds.end:
          this.#checkEnd(body, { count, contentBytes });
          this.#isEnded = true;
          break;
        default:
          throw this.#damaged('a part is of an unknown kind');
      }
      this.#offset += headBytes + length;
    }

    yield* this.#take(1);
    throw this.#damaged('something follows its end');
  }

  /** Reads the part with this number. The body of skipped content is empty. */
  *#checkedPart(number: number): Generator<undefined, { kind: number; length: number; body: Uint8Array }> {
    const head = yield* this.#take(headBytes);
    const view = viewOf(head);
    const kind = view.getUint32(0, true);
    const length = view.getUint32(4, true);
    if (length > backupPartBytesMax) throw this.#damaged('the length of a part is impossible');

    const skipped = kind === kinds.bytes && this.#skipsContent ? length : 0;
    const body = yield* this.#take(length - skipped);
    const checksum = yield* this.#skip(skipped, checksumOf(head, body, number, this.#crc));
    if (view.getUint32(8, true) !== checksum) throw this.#damaged('a checksum does not match');
    return { kind, length, body };
  }

  #checkEnd(body: Uint8Array, read: { readonly count: number; readonly contentBytes: number }): void {
    if (body.length !== endBytes) throw this.#damaged('a part is of an unknown kind');
    const view = viewOf(body);
    const isAllRead = getUint53(view, 0) === read.count && getUint53(view, 8) === read.contentBytes;
    if (!isAllRead) throw this.#damaged('parts are missing');
  }

  /** Each byte is copied once, and each result has memory of its own. */
  *#take(count: number): Generator<undefined, Uint8Array> {
    if (this.#input.length >= count) return Uint8Array.prototype.slice.call(this.#next(count));

    const all = new Uint8Array(count);
    for (let size = 0; ; yield) {
      const piece = this.#next(count - size);
      all.set(piece, size);
      size += piece.length;
      this.#begun = all.subarray(0, size);
      if (size === count) return all;
    }
  }

  /** Continues a checksum over the next bytes. */
  *#skip(count: number, seed: number): Generator<undefined, number> {
    for (let [left, checksum] = [count, seed]; ; yield) {
      const piece = this.#next(left);
      if (piece.length > 0) checksum = this.#crc(piece, checksum);
      left -= piece.length;
      if (left === 0) return checksum;
    }
  }

  #next(countMax: number): Uint8Array {
    const piece = this.#input.subarray(0, countMax);
    this.#input = this.#input.subarray(piece.length);
    return piece;
  }

  #parsed(body: Uint8Array): unknown {
    try {
      return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(body)) as unknown;
    } catch {
      throw this.#damaged('a part is no JSON');
    }
  }

  #checkPreamble(all: Uint8Array): void {
    const file = this.#file;
    const said = new TextDecoder().decode(all.subarray(0, magic.length));
    if (all.length < preambleBytes && magic.startsWith(said)) {
      throw storageError('STORAGE_BACKUP_INCOMPLETE', { context: { file, bytes: all.length } });
    }
    if (said !== magic) throw storageError('STORAGE_NO_BACKUP', { context: { file } });
    const version = all[magic.length] as number;
    if (version > backupVersion) {
      throw storageError('STORAGE_NEWER', { context: { file, version, known: backupVersion } });
    }
  }

  #damaged(problem: string): Error {
    return storageError('STORAGE_BACKUP_DAMAGED', { context: { file: this.#file, at: this.#offset, problem } });
  }
}

/**
 * The checksum covers kind, length and body. It starts with the number of the part, to detect parts in the wrong order.
 */
function checksumOf(head: Uint8Array, body: Uint8Array, number: number, crc: typeof portableCrc): number {
  const seed = crc32(head, 0, 8, number);
  return body.length === 0 ? seed : crc(body, seed);
}
