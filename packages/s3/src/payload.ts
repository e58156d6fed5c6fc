// Reads the body of an S3 request and verifies it. server.ts creates a `Payload` for each request, and the operation's
// handler reads it, either into memory or as a stream of blocks.
//
// The header `x-amz-content-sha256` says how the body is sent. It is the body's SHA-256, or `UNSIGNED-PAYLOAD`, or a
// value that begins with `STREAMING-`. In the last case, the body has the `aws-chunked` encoding, in which the
// signatures and the trailers (headers that follow the content) are optional:
//
//   HEX-LENGTH;chunk-signature=SIGNATURE
//   DATA
//   ...more chunks...
//   0;chunk-signature=SIGNATURE
//   x-amz-checksum-crc32:CHECKSUM
//   x-amz-trailer-signature:SIGNATURE
//
// In this file, a "piece" is a buffer of any size as it arrives, a "chunk" is a unit of that encoding, and a "block" is
// a buffer of up to 1 MiB into which the decoded content is copied for hashing and storing.
//
// Buffers are released with `freeMemory` as soon as they have been used, so that uploads don't keep the garbage
// collector busy. A freed buffer may be empty afterwards, so nothing may read it again.
import { createHash } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { Readable } from 'node:stream';
import { freeMemory } from '@grp/core/internal';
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

/** The digests of content that has been read: its MD5 as the ETag, and the checksum that the client asked for. */
export type Digests = Pick<ObjectInfo, 'etag' | 'checksum'>;

export interface PayloadOptions {
  /** The raw body. The payload frees each buffer's memory after use, so the caller must not keep the buffers. */
  readonly body: AsyncIterable<Buffer>;
  readonly headers: IncomingHttpHeaders;
  /** The request's signature, or undefined for an anonymous request. */
  readonly authorization: Signed | undefined;
  /** Computes the expected signatures of chunks and trailers. Only requests with Signature Version 4 have one. */
  readonly signer: Signer | undefined;
  /** Called just before the body is read. The server then sends `100 Continue` to a client that is waiting for it. */
  readonly onRead: () => void;
  /** Computes the MD5 of large content on a worker thread. Without it, the current thread does the work. */
  readonly md5Thread?: Md5Thread;
}

const streaming = 'STREAMING-';
const contentSha256Values =
  /^(?:[\da-f]{64}|UNSIGNED-PAYLOAD|STREAMING-(?:UNSIGNED|AWS4-HMAC-SHA256)-PAYLOAD(?:-TRAILER)?)$/;
const checksumPrefix = 'x-amz-checksum-';
const blockBytes = 1_048_576;
/**
 * How many blocks may be in flight to the MD5 thread while the next one is read. Content that fits into this many
 * blocks is hashed on the current thread.
 */
const blocksAhead = 2;
/** Limits for the `aws-chunked` encoding, in bytes: of an unfinished line, of one chunk, and of all trailers. */
const lineMax = 4_096;
const chunkBytesMax = 1_073_741_824;
const trailerBytesMax = 8_192;

/**
 * The content of a request. Reading it decodes any chunks, and verifies the length, hashes, checksums and signatures
 * that the client has sent.
 *
 * Most mismatches can be detected only at the end, so a reader must not commit the content until it has read all of it
 * without an error.
 */
export class Payload {
  /** The declared length of the decoded content, or undefined if the client has not declared a valid one. */
  readonly length: number | undefined;
  readonly #options: PayloadOptions;
  readonly #headers: IncomingHttpHeaders;
  readonly #trailers = new Map<string, string>();
  #digests: Digests | undefined;
  /** The result of `read`. */
  #content: Buffer | undefined;
  /** Whether `takeSha256` was called, in which case `blocks` does not verify the SHA-256. */
  #isSha256Taken = false;
  /** Set this before reading to make `digests` use this checksum algorithm, whichever checksums the client sends. */
  algorithm: ChecksumAlgorithm | undefined;

  constructor(options: PayloadOptions) {
    const { headers } = options;
    this.#options = options;
    this.#headers = headers;
    const length = headers['x-amz-decoded-content-length'] ?? headers['content-length'];
    this.length = length === undefined || !/^\d{1,15}$/.test(String(length)) ? undefined : Number(length);
  }

  /** The content's digests. They are available only after the content has been read to its end. */
  get digests(): Digests {
    if (this.#digests === undefined) throw new S3Error('IncompleteBody', 'The content ended too early.');
    return this.#digests;
  }

  /**
   * Returns the SHA-256 that the client has declared, if any, and makes the caller responsible for verifying it. The
   * store computes a SHA-256 anyway, so this avoids hashing the content twice.
   */
  takeSha256(): string | undefined {
    this.#isSha256Taken = true;
    return /^[\da-f]{64}$/.test(this.#contentSha256) ? this.#contentSha256 : undefined;
  }

  /** The validated value of `x-amz-content-sha256`: the content's hash, or a keyword that says how it is sent. */
  get #contentSha256(): string {
    const text =
      this.#options.authorization?.payload ?? String(this.#headers['x-amz-content-sha256'] ?? unsignedPayload);
    const normalized = text.length === 64 ? text.toLowerCase() : text;
    if (contentSha256Values.test(normalized)) return normalized;
    throw new S3Error(
      'InvalidArgument',
      `x-amz-content-sha256 must be a SHA-256 in hexadecimal digits, or ${unsignedPayload}.`,
    );
  }

  /**
   * Checks that the body is empty.
   * @param hasChecksum as in `read`
   * @throws S3Error UnexpectedContent, and the errors of `blocks`
   */
  async expectNothing(hasChecksum = false): Promise<void> {
    for await (const _ of this.blocks(hasChecksum)) {
      throw new S3Error('UnexpectedContent', 'This request takes no content.');
    }
  }

  /**
   * Reads the whole content into memory. Later calls return the same buffer, which allows a put to be retried.
   * @param hasChecksum false if the `x-amz-checksum-` headers describe something other than this content
   * @throws S3Error EntityTooLarge, and the errors of `blocks`
   */
  async read(bytesMax: number, hasChecksum = true): Promise<Buffer> {
    if (this.#content !== undefined) return this.#content;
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
    this.#content = pieces.length === 1 ? (pieces[0] as Buffer) : Buffer.concat(pieces);
    return this.#content;
  }

  /** Frees the buffer that `read` returned. Leaving such buffers to the garbage collector would make it run often. */
  free(): void {
    if (this.#content !== undefined) freeMemory(this.#content);
  }

  /**
   * Yields the decoded content in blocks, and then verifies it and sets `digests`. The body can be read only once.
   * @param hasChecksum as in `read`
   * @throws S3Error if the content does not match what the client has declared
   */
  async *blocks(hasChecksum = true): AsyncGenerator<Buffer> {
    const { body, onRead, md5Thread } = this.#options;
    const declared = this.#contentSha256;
    const contentHash = !this.#isSha256Taken && /^[\da-f]{64}$/.test(declared) ? createHash('sha256') : undefined;
    const checksums = new Map((hasChecksum ? this.#algorithms() : []).map((one) => [one, createChecksum(one)]));
    const isLarge = md5Thread !== undefined && (this.length ?? 0) > blocksAhead * blockBytes;
    const md5 = isLarge ? md5Thread.begin() : md5Here();

    // A block's memory is transferred to the MD5 thread and back, so it can be yielded only once its promise resolves.
    const hashing: Promise<Buffer>[] = [];
    let digest: Promise<Buffer>;
    try {
      onRead();
      for await (const block of inBlocks(
        declared.startsWith(streaming) ? this.#unchunked(body, declared) : body,
        this.length,
      )) {
        contentHash?.update(block);
        for (const checksum of checksums.values()) checksum.update(block);
        hashing.push(md5.update(block));
        if (hashing.length > (isLarge ? blocksAhead : 0)) yield await (hashing.shift() as Promise<Buffer>);
      }
      for (const block of hashing) yield await block;
    } finally {
      // Call this even after an error, so that the MD5 thread discards its state for this content.
      digest = md5.digest();
    }

    if (contentHash !== undefined && contentHash.digest('hex') !== declared) {
      throw new S3Error('XAmzContentSHA256Mismatch', 'The content does not match x-amz-content-sha256.');
    }
    this.#digests = { etag: this.#checkedMd5(await digest), checksum: this.#verifyChecksums(checksums) };
  }

  /** Compares the MD5 with `Content-MD5`, if the client has sent that header, and returns it in hexadecimal. */
  #checkedMd5(md5: Buffer): string {
    const expected = this.#headers['content-md5'];
    if (expected === undefined) return md5.toString('hex');
    if (Buffer.from(String(expected), 'base64').length !== md5.length) {
      throw new S3Error('InvalidDigest', 'Content-MD5 is not valid.');
    }
    if (md5.toString('base64') === expected) return md5.toString('hex');
    throw new S3Error('BadDigest', 'The content does not match Content-MD5.');
  }

  /** The names of the trailers that the client has announced in `x-amz-trailer`. */
  get #announcedTrailers(): readonly string[] {
    return (
      String(this.#headers['x-amz-trailer'] ?? '')
        .toLowerCase()
        .match(/[^\s,]+/g) ?? []
    );
  }

  /** Returns the checksum algorithms to compute. The first one's result is stored. @throws S3Error NotImplemented */
  #algorithms(): readonly ChecksumAlgorithm[] {
    const headers = this.#headers;
    const names = [
      this.algorithm,
      ...checksumAlgorithms.filter((one) => headers[checksumPrefix + one] !== undefined),
      ...this.#announcedTrailers.map((name) => name.replace(checksumPrefix, '')),
      headers['x-amz-sdk-checksum-algorithm']?.toString(),
      headers['x-amz-checksum-algorithm']?.toString(),
    ];
    return names.flatMap((name) => algorithmNamed(name) ?? []);
  }

  /** Compares the computed checksums with the headers and trailers. Returns the first one, which is to be stored. */
  #verifyChecksums(checksums: ReadonlyMap<ChecksumAlgorithm, Checksum>): ObjectChecksum | undefined {
    const values = [...checksums].map(([algorithm, checksum]) => [algorithm, checksum.digest()] as const);
    const missing = this.#announcedTrailers.find((name) => !this.#trailers.has(name));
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
    const [first] = values;
    return first && { algorithm: first[0], value: first[1], type: 'FULL_OBJECT' };
  }

  /**
   * Decodes the `aws-chunked` encoding and reads the trailers.
   *
   * Each chunk's signature also covers the previous signature, starting with that of the request, so chunks cannot be
   * dropped or reordered. A chunk's data is yielded before its signature has been checked.
   * @param mode the `STREAMING-` value of `x-amz-content-sha256`, which says whether the chunks are signed
   */
  async *#unchunked(body: AsyncIterable<Buffer>, mode: string): AsyncGenerator<Buffer> {
    const { signer, authorization } = this.#options;
    const isSigned = mode.startsWith(`${streaming}AWS4-HMAC-SHA256`);
    if (isSigned && signer === undefined) {
      throw new S3Error('AccessDenied', 'The chunks are signed, the request is not.');
    }

    const reader = new LineReader(body);
    let signature = authorization?.signature ?? '';
    for (;;) {
      const [, digits = '', claimed = ''] =
        /^([\da-f]{1,8})(?:;chunk-signature=([\da-f]{64}))?$/i.exec(await reader.line()) ?? [];
      const length = Number.parseInt(digits, 16);
      if (digits === '' || length > chunkBytesMax) throw malformedChunk();
      const hash = isSigned ? createHash('sha256') : undefined;
      for await (const piece of reader.bytes(length)) {
        hash?.update(piece);
        yield piece;
      }
      if (hash !== undefined && signer !== undefined) {
        // The signed text of a chunk has the hash of the empty string in a fixed position, before the data's hash.
        const expected = signer.sign('AWS4-HMAC-SHA256-PAYLOAD', signature, sha256(''), hash.digest('hex'));
        if (claimed !== expected) throw new S3Error('SignatureDoesNotMatch', 'The signature of a chunk is wrong.');
        signature = expected;
      }
      if (length === 0) break;
      if ((await reader.line()) !== '') throw malformedChunk();
    }
    await this.#readTrailers(reader, isSigned ? signer : undefined, signature);
  }

  /**
   * Reads the trailers into `#trailers`. With a `signer`, also verifies their signature.
   * @param chunkSignature the signature of the last chunk
   */
  async #readTrailers(reader: LineReader, signer: Signer | undefined, chunkSignature: string): Promise<void> {
    let signedText = '';
    let length = 0;
    let signature: string | undefined;
    // An empty line does not end the trailers, because minio-go sends one before the signature.
    while (!(await reader.isAtEnd())) {
      const line = (await reader.line()).trim();
      length += line.length + 1;
      if (length > trailerBytesMax) throw malformedChunk();
      if (line === '') continue;
      const [, name = '', value = ''] = /^([^:]*?)\s*:\s*(.*)$/.exec(line) ?? [];
      if (name.toLowerCase() === 'x-amz-trailer-signature') signature = value;
      else {
        this.#trailers.set(name.toLowerCase(), value);
        signedText += `${line}\n`;
      }
    }
    if (signer === undefined || (signedText === '' && signature === undefined)) return;
    if (signature !== signer.sign('AWS4-HMAC-SHA256-TRAILER', chunkSignature, sha256(signedText))) {
      throw new S3Error('SignatureDoesNotMatch', 'The signature of the trailing headers is wrong.');
    }
  }
}

/**
 * Copies the pieces into blocks of `blockBytes` (the last may be shorter), and frees each piece afterwards.
 * @param length the expected total length, if it is known
 * @throws S3Error IncompleteBody if the actual length differs
 */
async function* inBlocks(pieces: AsyncIterable<Buffer>, length: number | undefined): AsyncGenerator<Buffer> {
  // Blocks of large content need their own memory, because they may be transferred to the MD5 thread. Small content can
  // use Node's shared buffer pool, which is faster.
  const allocate = (size: number): Buffer =>
    (length ?? 0) > blockBytes ? Buffer.allocUnsafeSlow(size) : Buffer.allocUnsafe(size);
  // `bytes` counts the content so far, and `filled` the part of it that is in the current block.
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
      block = undefined;
      filled = 0;
    }
    freeMemory(piece);
  }
  if (length !== undefined && bytes !== length) {
    throw new S3Error('IncompleteBody', `The content has ${bytes} bytes, and not ${length}.`);
  }
  if (block !== undefined) yield block.subarray(0, filled);
}

/**
 * Wraps content that was read from the store in a `Payload`, so that a copy can be stored like an upload.
 * @param algorithm the checksum to compute for the copy, if any
 */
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

/** Reads a stream in which lines of text alternate with binary data. */
class LineReader {
  readonly #pieces: AsyncIterator<Buffer>;
  /** The most recent piece, which is kept so that its memory can be freed when the next one arrives. */
  #last: Buffer = nothing;
  /** The unread rest of `#last`. */
  #held: Buffer = nothing;

  constructor(body: AsyncIterable<Buffer>) {
    this.#pieces = body[Symbol.asyncIterator]();
  }

  async isAtEnd(): Promise<boolean> {
    return this.#held.length === 0 && !(await this.#readMore());
  }

  /** Returns the next line without its line end. Throws if the line is too long or the body ends first. */
  async line(): Promise<string> {
    for (;;) {
      const end = this.#held.indexOf('\n');
      if (end !== -1) {
        const line = this.#held.toString('latin1', 0, end);
        this.#held = this.#held.subarray(end + 1);
        return line.endsWith('\r') ? line.slice(0, -1) : line;
      }
      if (this.#held.length > lineMax || !(await this.#readMore())) throw malformedChunk();
    }
  }

  /** Yields the next `length` bytes. Each piece is valid only until the next one is requested, which may free it. */
  async *bytes(length: number): AsyncGenerator<Buffer> {
    for (let left = length; left > 0;) {
      if (this.#held.length === 0 && !(await this.#readMore())) throw malformedChunk();
      const piece = this.#held.subarray(0, left);
      this.#held = piece.length === this.#held.length ? nothing : this.#held.subarray(piece.length);
      left -= piece.length;
      yield piece;
    }
  }

  /** Appends the next piece to `#held`, and frees the previous piece. Returns false at the end of the body. */
  async #readMore(): Promise<boolean> {
    const { value, done } = await this.#pieces.next();
    if (done === true) return false;
    const before = this.#last;
    this.#held = this.#held.length === 0 ? value : Buffer.concat([this.#held, value]);
    this.#last = this.#held;
    freeMemory(before);
    return true;
  }
}
