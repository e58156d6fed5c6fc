import { createHash } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { Readable } from 'node:stream';
import { freeMemory } from '@grp/core';
import {
  algorithmNamed,
  checksumAlgorithms,
  createChecksum,
  type Checksum,
  type ChecksumAlgorithm,
} from './checksums.ts';
import { S3Error } from './errors.ts';
import { md5Here, type Md5Thread } from './md5.ts';
import type { ObjectChecksum, ObjectInfo } from './attributes.ts';
import { sha256, unsignedPayload, type Signed, type Signer } from './signature.ts';

/** What is known about the content of a request after it was read: its MD5, and the checksum that the client wants. */
export type Digests = Pick<ObjectInfo, 'etag' | 'checksum'>;

export interface PayloadOptions {
  /** The memory of each piece is freed after its use. */
  readonly body: AsyncIterable<Buffer>;
  readonly headers: IncomingHttpHeaders;
  /** Undefined: the request is not signed. */
  readonly authorization: Signed | undefined;
  readonly signer: Signer | undefined;
  /** Called before the content is read: some clients wait for it. */
  readonly onRead: () => void;
  /** For large content. */
  readonly md5Thread?: Md5Thread;
}

const streaming = 'STREAMING-';
const descriptions = /^(?:[\da-f]{64}|UNSIGNED-PAYLOAD|STREAMING-(?:UNSIGNED|AWS4-HMAC-SHA256)-PAYLOAD(?:-TRAILER)?)$/;
const checksumPrefix = 'x-amz-checksum-';
/** Large content is passed on in pieces of this size. */
const blockBytes = 1_048_576;
/** Blocks that are with the thread for MD5 while the next one is read. Content that is not longer needs no thread. */
const blocksAhead = 2;
const lineMax = 4_096;
const chunkBytesMax = 1_073_741_824;
const trailerBytesMax = 8_192;

/**
 * The content of a request. While it is read, it is taken out of its chunks, and compared with everything that the client
 * says about it. If something differs, the reading fails, so wrong content is never stored.
 */
export class Payload {
  /** The length of the content. Undefined: the client has not said it. */
  readonly length: number | undefined;
  readonly #options: PayloadOptions;
  readonly #headers: IncomingHttpHeaders;
  readonly #trailers = new Map<string, string>();
  #digests: Digests | undefined;
  /** The result of `read`. */
  #all: Buffer | undefined;
  #isSha256Taken = false;
  /** The checksum for `digests`, whichever the client sends. */
  algorithm: ChecksumAlgorithm | undefined;

  constructor(options: PayloadOptions) {
    const { headers } = options;
    this.#options = options;
    this.#headers = headers;
    const length = headers['x-amz-decoded-content-length'] ?? headers['content-length'];
    this.length = length === undefined || !/^\d{1,15}$/.test(String(length)) ? undefined : Number(length);
  }

  /** The result of reading everything. Call it after the last of the `blocks`. */
  get digests(): Digests {
    if (this.#digests === undefined) throw new S3Error('IncompleteBody', 'The content ended too early.');
    return this.#digests;
  }

  /** The SHA-256 of the content, if it is signed. From now on, only the caller compares it. */
  takeSha256(): string | undefined {
    this.#isSha256Taken = true;
    return /^[\da-f]{64}$/.test(this.#described) ? this.#described : undefined;
  }

  /** `x-amz-content-sha256`: the hash of the content, or how it is sent. */
  get #described(): string {
    const text =
      this.#options.authorization?.payload ?? String(this.#headers['x-amz-content-sha256'] ?? unsignedPayload);
    const described = text.length === 64 ? text.toLowerCase() : text;
    if (descriptions.test(described)) return described;
    throw new S3Error(
      'InvalidArgument',
      `x-amz-content-sha256 must be a SHA-256 in hexadecimal digits, or ${unsignedPayload}.`,
    );
  }

  /** For requests that take no content. @throws S3Error UnexpectedContent, and as `blocks` */
  async expectNothing(hasChecksum = false): Promise<void> {
    for await (const _ of this.blocks(hasChecksum)) {
      throw new S3Error('UnexpectedContent', 'This request takes no content.');
    }
  }

  /**
   * Reads all of it into memory. Later calls return the same.
   * @param hasChecksum false: the checksum in the headers is not that of this content
   * @throws S3Error EntityTooLarge, and as `blocks`
   */
  async read(bytesMax: number, hasChecksum = true): Promise<Buffer> {
    if (this.#all !== undefined) return this.#all;
    const tooLarge = (): S3Error =>
      new S3Error('EntityTooLarge', `The content of this request has at most ${bytesMax} bytes.`);
    if ((this.length ?? 0) > bytesMax) throw tooLarge();
    const pieces: Buffer[] = [];
    let length = 0;
    for await (const piece of this.blocks(hasChecksum)) {
      length += piece.length;
      if (length > bytesMax) throw tooLarge();
      pieces.push(piece);
    }
    return (this.#all = pieces.length === 1 ? (pieces[0] as Buffer) : Buffer.concat(pieces));
  }

  /** Frees the result of `read`. Much memory that waits for the garbage collector would make it run again and again. */
  free(): void {
    if (this.#all !== undefined) freeMemory(this.#all);
  }

  /** The content, without the marks of its chunks. @throws S3Error if it is not what the client says */
  async *blocks(hasChecksum = true): AsyncGenerator<Buffer> {
    const { body, onRead, md5Thread } = this.#options;
    const payload = this.#described;
    const signed = !this.#isSha256Taken && /^[\da-f]{64}$/.test(payload) ? createHash('sha256') : undefined;
    const checksums = new Map((hasChecksum ? this.#algorithms() : []).map((one) => [one, createChecksum(one)]));
    const isLarge = md5Thread !== undefined && (this.length ?? 0) > blocksAhead * blockBytes;
    const md5 = isLarge ? md5Thread.begin() : md5Here();
    const counting: Promise<Buffer>[] = [];
    let digest: Promise<Buffer>;
    try {
      onRead();
      for await (const block of inBlocks(
        payload.startsWith(streaming) ? this.#unchunked(body, payload) : body,
        this.length,
      )) {
        signed?.update(block);
        for (const checksum of checksums.values()) checksum.update(block);
        counting.push(md5.update(block));
        if (counting.length > (isLarge ? blocksAhead : 0)) yield await (counting.shift() as Promise<Buffer>);
      }
      for (const block of counting) yield await block;
    } finally {
      digest = md5.digest();
    }
    if (signed !== undefined && signed.digest('hex') !== payload) {
      throw new S3Error('XAmzContentSHA256Mismatch', 'The content does not match x-amz-content-sha256.');
    }
    this.#digests = { etag: this.#checkedMd5(await digest), checksum: this.#checked(checksums) };
  }

  #checkedMd5(md5: Buffer): string {
    const expected = this.#headers['content-md5'];
    if (expected === undefined) return md5.toString('hex');
    if (Buffer.from(String(expected), 'base64').length !== md5.length) {
      throw new S3Error('InvalidDigest', 'Content-MD5 is not valid.');
    }
    if (md5.toString('base64') === expected) return md5.toString('hex');
    throw new S3Error('BadDigest', 'The content does not match Content-MD5.');
  }

  /** The names of the headers that the client sends after the content. */
  get #announced(): readonly string[] {
    return (
      String(this.#headers['x-amz-trailer'] ?? '')
        .toLowerCase()
        .match(/[^\s,]+/g) ?? []
    );
  }

  /** The checksums to compute. The first one is kept with the object. @throws S3Error NotImplemented */
  #algorithms(): readonly ChecksumAlgorithm[] {
    const headers = this.#headers;
    const names = [
      this.algorithm,
      ...checksumAlgorithms.filter((one) => headers[checksumPrefix + one] !== undefined),
      ...this.#announced.map((name) => name.replace(checksumPrefix, '')),
      headers['x-amz-sdk-checksum-algorithm']?.toString(),
      headers['x-amz-checksum-algorithm']?.toString(),
    ];
    return names.flatMap((name) => algorithmNamed(name) ?? []);
  }

  #checked(checksums: ReadonlyMap<ChecksumAlgorithm, Checksum>): ObjectChecksum | undefined {
    const values = [...checksums].map(([algorithm, checksum]) => [algorithm, checksum.digest()] as const);
    const missing = this.#announced.find((name) => !this.#trailers.has(name));
    if (missing !== undefined) throw new S3Error('IncompleteBody', `The trailing header ${missing} is missing.`);
    for (const name of this.#trailers.keys()) {
      if (!values.some(([algorithm]) => name === checksumPrefix + algorithm)) {
        throw new S3Error('InvalidRequest', `x-amz-trailer does not announce the trailing header ${name}.`);
      }
    }
    for (const [algorithm, value] of values) {
      const name = checksumPrefix + algorithm;
      if ([this.#headers[name], this.#trailers.get(name)].some((expected) => (expected ?? value) !== value)) {
        throw new S3Error('BadDigest', `The content does not match ${name}.`);
      }
    }
    const [kept] = values;
    return kept && { algorithm: kept[0], value: kept[1], type: 'FULL_OBJECT' };
  }

  /** Content in chunks, each with its length and perhaps a signature, and further headers after the last one. */
  async *#unchunked(body: AsyncIterable<Buffer>, payload: string): AsyncGenerator<Buffer> {
    const { signer, authorization } = this.#options;
    const isSigned = payload.startsWith(`${streaming}AWS4-HMAC-SHA256`);
    if (isSigned && signer === undefined) {
      throw new S3Error('AccessDenied', 'The chunks are signed, the request is not.');
    }
    const reader = new LineReader(body);
    let signature = authorization?.signature ?? '';
    for (;;) {
      const [, digits = '', found = ''] =
        /^([\da-f]{1,8})(?:;chunk-signature=([\da-f]{64}))?$/i.exec(await reader.line()) ?? [];
      const length = Number.parseInt(digits, 16);
      if (digits === '' || length > chunkBytesMax) throw malformedChunk();
      const hash = isSigned ? createHash('sha256') : undefined;
      for await (const piece of reader.bytes(length)) {
        hash?.update(piece);
        yield piece;
      }
      if (hash !== undefined && signer !== undefined) {
        const expected = signer.sign('AWS4-HMAC-SHA256-PAYLOAD', signature, sha256(''), hash.digest('hex'));
        if (found !== expected) throw new S3Error('SignatureDoesNotMatch', 'The signature of a chunk is wrong.');
        signature = expected;
      }
      if (length === 0) break;
      if ((await reader.line()) !== '') throw malformedChunk();
    }
    await this.#readTrailers(reader, isSigned ? signer : undefined, signature);
  }

  async #readTrailers(reader: LineReader, signer: Signer | undefined, before: string): Promise<void> {
    let text = '';
    let length = 0;
    let signature: string | undefined;
    // minio-go sends an empty line before the signature, so only the end of the content ends the headers.
    while (!(await reader.isAtEnd())) {
      const line = (await reader.line()).trim();
      length += line.length + 1;
      if (length > trailerBytesMax) throw malformedChunk();
      if (line === '') continue;
      const [, name = '', value = ''] = /^([^:]*?)\s*:\s*(.*)$/.exec(line) ?? [];
      if (name.toLowerCase() === 'x-amz-trailer-signature') signature = value;
      else {
        this.#trailers.set(name.toLowerCase(), value);
        text += `${line}\n`;
      }
    }
    if (signer === undefined || (text === '' && signature === undefined)) return;
    if (signature !== signer.sign('AWS4-HMAC-SHA256-TRAILER', before, sha256(text))) {
      throw new S3Error('SignatureDoesNotMatch', 'The signature of the trailing headers is wrong.');
    }
  }
}

/**
 * Copies the pieces into blocks, and frees them.
 * @param length of all pieces together, if it is known
 * @throws S3Error IncompleteBody
 */
async function* inBlocks(pieces: AsyncIterable<Buffer>, length: number | undefined): AsyncGenerator<Buffer> {
  // Short content may share its memory with other buffers, which is faster.
  const allocate = (size: number): Buffer =>
    (length ?? 0) > blockBytes ? Buffer.allocUnsafeSlow(size) : Buffer.allocUnsafe(size);
  let block: Buffer | undefined;
  let bytes = 0;
  let filled = 0;
  for await (const piece of pieces) {
    if (bytes + piece.length > (length ?? Infinity)) {
      throw new S3Error('IncompleteBody', `The content has more than ${length} bytes.`);
    }
    for (let at = 0; at < piece.length;) {
      block ??= allocate(Math.min(blockBytes, (length ?? Infinity) - bytes));
      const count = piece.copy(block, filled, at);
      at += count;
      bytes += count;
      filled += count;
      if (filled < block.length) continue;
      yield block;
      [block, filled] = [undefined, 0];
    }
    freeMemory(piece);
  }
  if (length !== undefined && bytes !== length) {
    throw new S3Error('IncompleteBody', `The content has ${bytes} bytes, and not ${length}.`);
  }
  if (block !== undefined) yield block.subarray(0, filled);
}

/** Content of the store that is stored again, perhaps with a checksum. */
export function copied(
  content: AsyncIterable<Buffer> | Uint8Array,
  bytes: number,
  algorithm: ChecksumAlgorithm | undefined,
): Payload {
  const body = content instanceof Uint8Array ? Readable.from([Buffer.from(content)]) : content;
  const headers = { 'content-length': String(bytes), 'x-amz-sdk-checksum-algorithm': algorithm };
  return new Payload({ body, headers, authorization: undefined, signer: undefined, onRead: () => {} });
}

function malformedChunk(): S3Error {
  return new S3Error('IncompleteBody', 'The chunks of the content are not valid.');
}

const nothing = Buffer.alloc(0);

/** Reads lines and bytes in turn. */
class LineReader {
  readonly #pieces: AsyncIterator<Buffer>;
  /** The last piece, and the rest of it that was not read yet. */
  #last: Buffer = nothing;
  #held: Buffer = nothing;

  constructor(body: AsyncIterable<Buffer>) {
    this.#pieces = body[Symbol.asyncIterator]();
  }

  async isAtEnd(): Promise<boolean> {
    return this.#held.length === 0 && !(await this.#more());
  }

  async line(): Promise<string> {
    for (;;) {
      const end = this.#held.indexOf('\n');
      if (end !== -1) {
        const line = this.#held.toString('latin1', 0, end);
        this.#held = this.#held.subarray(end + 1);
        return line.endsWith('\r') ? line.slice(0, -1) : line;
      }
      if (this.#held.length > lineMax || !(await this.#more())) throw malformedChunk();
    }
  }

  /** Each piece is valid until the next one is read. */
  async *bytes(length: number): AsyncGenerator<Buffer> {
    for (let left = length; left > 0;) {
      if (this.#held.length === 0 && !(await this.#more())) throw malformedChunk();
      const piece = this.#held.subarray(0, left);
      this.#held = piece.length === this.#held.length ? nothing : this.#held.subarray(piece.length);
      left -= piece.length;
      yield piece;
    }
  }

  /** Adds the next piece to what is held, and frees the one before. False: there is none. */
  async #more(): Promise<boolean> {
    const { value, done } = await this.#pieces.next();
    if (done === true) return false;
    const before = this.#last;
    this.#last = this.#held = this.#held.length === 0 ? value : Buffer.concat([this.#held, value]);
    freeMemory(before);
    return true;
  }
}
