import { createHash } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { Readable } from 'node:stream';
import { defined, freeMemory } from '@grp/core';
import { checksumAlgorithms, createChecksum, type Checksum, type ChecksumAlgorithm } from './checksums.ts';
import { S3Error } from './errors.ts';
import { md5Here, type Md5Thread } from './md5.ts';
import type { Notes } from './notes.ts';
import { sha256, unsignedPayload, type Signed, type Signer } from './signature.ts';

/** What is known about the content of a request after it was read: its MD5, and the checksum that the client wants. */
export type Digests = Pick<Notes, 'e' | 'c'>;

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
    return this.#options.authorization?.payload ?? String(this.#headers['x-amz-content-sha256'] ?? unsignedPayload);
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
    const wanted = hasChecksum ? this.#checksumWanted() : undefined;
    const checksum = wanted && createChecksum(wanted);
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
        checksum?.update(block);
        counting.push(md5.update(block));
        if (counting.length > (isLarge ? blocksAhead : 0)) yield await (counting.shift() as Promise<Buffer>);
      }
      for (const block of counting) yield await block;
    } finally {
      digest = md5.digest();
    }
    if (signed !== undefined && signed.digest('hex') !== payload)
      throw new S3Error('XAmzContentSHA256Mismatch', 'The content does not match x-amz-content-sha256.');
    this.#digests = defined({ e: this.#checkedMd5(await digest), c: this.#checked(wanted, checksum) });
  }

  #checkedMd5(md5: Buffer): string {
    const expected = this.#headers['content-md5'];
    if (expected === undefined) return md5.toString('hex');
    if (Buffer.from(String(expected), 'base64').length !== md5.length)
      throw new S3Error('InvalidDigest', 'Content-MD5 is not valid.');
    if (md5.toString('base64') === expected) return md5.toString('hex');
    throw new S3Error('BadDigest', 'The content does not match Content-MD5.');
  }

  #checksumWanted(): ChecksumAlgorithm | undefined {
    const named = String(this.#headers['x-amz-trailer'] ?? '').toLowerCase();
    const asked = String(this.#headers['x-amz-sdk-checksum-algorithm'] ?? '').toLowerCase();
    return checksumAlgorithms.find((one) => {
      const header = `x-amz-checksum-${one}`;
      return (
        this.#headers[header] !== undefined || named.split(',').some((name) => name.trim() === header) || asked === one
      );
    });
  }

  #checked(algorithm: ChecksumAlgorithm | undefined, checksum: Checksum | undefined): Notes['c'] {
    if (algorithm === undefined || checksum === undefined) return undefined;
    const value = checksum.digest();
    const name = `x-amz-checksum-${algorithm}`;
    const expected = this.#headers[name] ?? this.#trailers.get(name);
    // Clients that presign a put without its content send the checksum of nothing.
    const isForeign = this.#options.authorization?.isPresigned === true;
    if (expected !== undefined && expected !== value && !isForeign)
      throw new S3Error('BadDigest', `The content does not match ${name}.`);
    return [algorithm, value];
  }

  /** Content in chunks, each with its length and perhaps a signature, and further headers after the last one. */
  async *#unchunked(body: AsyncIterable<Buffer>, payload: string): AsyncGenerator<Buffer> {
    const { signer, authorization } = this.#options;
    const isSigned = payload.startsWith(`${streaming}AWS4-HMAC-SHA256`);
    if (isSigned && signer === undefined)
      throw new S3Error('AccessDenied', 'The chunks are signed, the request is not.');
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
    for (let line = await reader.line(true); line !== ''; line = await reader.line(true)) {
      const [name = '', ...value] = line.split(':');
      this.#trailers.set(name.trim().toLowerCase(), value.join(':').trim());
      if (!name.startsWith('x-amz-trailer-signature')) text += `${line.trim()}\n`;
      if (text.length > trailerBytesMax) throw malformedChunk();
    }
    const signature = this.#trailers.get('x-amz-trailer-signature');
    if (signer === undefined || (text === '' && signature === undefined)) return;
    if (signature !== signer.sign('AWS4-HMAC-SHA256-TRAILER', before, sha256(text)))
      throw new S3Error('SignatureDoesNotMatch', 'The signature of the trailing headers is wrong.');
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
  let [bytes, filled] = [0, 0];
  for await (const piece of pieces) {
    if (bytes + piece.length > (length ?? Infinity))
      throw new S3Error('IncompleteBody', `The content has more than ${length} bytes.`);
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
  if (length !== undefined && bytes !== length)
    throw new S3Error('IncompleteBody', `The content has ${bytes} bytes, and not ${length}.`);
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

  /** @param mayEnd the end counts as an empty line */
  async line(mayEnd = false): Promise<string> {
    for (;;) {
      const end = this.#held.indexOf('\n');
      if (end !== -1) {
        const line = this.#held.toString('latin1', 0, end);
        this.#held = this.#held.subarray(end + 1);
        return line.endsWith('\r') ? line.slice(0, -1) : line;
      }
      if (this.#held.length > lineMax) throw malformedChunk();
      if (await this.#more()) continue;
      if (mayEnd && this.#held.length === 0) return '';
      throw malformedChunk();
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
