// Parses the incoming bytes of a connection into frames (see frames.ts). Each `Session` has one `FrameReader`.
//
// Most of the code is there to avoid copying file content. The content of a long data frame (`bufferedBytesMin` or
// more) is collected in one piece of memory, which `#prepare` chooses as soon as the frame's header has arrived. The
// bytes get there in one of two ways:
//
// - An outgoing TCP stream calls `nextMemory` before each read, so the kernel writes the content straight to its place.
// - Other streams allocate their own chunks. The reader copies the content out of a chunk, and then frees the chunk.
//
// Any other frame is delivered as a list of the pieces in which it arrived. So is a long data frame, if the stream
// allocates its own chunks and the options supply no memory.
import { crc32 } from 'node:zlib';
import { freeMemory } from '@grp/core/internal';
import { frameBytes } from '../store/config.ts';
import type { FrameBuffer, FrameBuffers } from '../store/frame-buffers.ts';
import {
  bodyBytesMax,
  bufferedBytesMin,
  dataHeadBytes,
  headerBytes,
  kindMax,
  kinds,
  type Kind,
  type WireFrame,
} from './frames.ts';

export interface FrameReaderOptions {
  readonly onFrame: (frame: WireFrame) => void;
  /** A pool of buffers for long content. With it, the chunks in which the content arrived can be freed immediately. */
  readonly buffers?: FrameBuffers | undefined;
  /**
   * Returns the initial value for the CRC of a data frame, given its request and its number in the blob. Returns
   * undefined if nobody is waiting for this content, and no CRC is computed then.
   */
  readonly seedOf?: ((request: number, index: number) => number | undefined) | undefined;
  /**
   * Lets the receiver supply the memory for the content of a request's next long data frame. The content is written
   * there before its CRC has been checked.
   */
  readonly memoryOf?: ((request: number, bytes: number) => Uint8Array | undefined) | undefined;
}

/** The size of Node.js's own read buffer. */
const scratchBytes = 65_536;

/** Cuts a byte stream into frames. */
export class FrameReader {
  readonly #options: FrameReaderOptions;
  /** The pooled buffer that the current frame uses, if any. */
  #buffer: FrameBuffer | undefined;
  /** The destination for the current frame's content. Undefined if the body is collected in `#parts` instead. */
  #content: Uint8Array | undefined;
  /** The memory that `nextMemory` reuses for everything except long content. Undefined if the stream never calls it. */
  #scratch: Uint8Array | undefined;
  /** The start of a data frame's body, which holds the sender's CRC and the frame's number. */
  readonly #dataHead = Buffer.alloc(dataHeadBytes);
  /** The CRC of the content that has arrived so far. */
  #contentCrc: number | undefined;
  readonly #head = Buffer.alloc(headerBytes);
  #headFilled = 0;
  #parts: Uint8Array[] = [];
  /** The length of the current frame's body, and how much of it has arrived. */
  #bodyBytes = 0;
  #bodyFilled = 0;

  constructor(options: FrameReaderOptions) {
    this.#options = options;
  }

  /** Returns the memory into which the stream should read its next chunk. */
  nextMemory(): Uint8Array {
    this.#scratch ??= new Uint8Array(scratchBytes);
    const hasHead = this.#bodyFilled >= dataHeadBytes;
    return this.#content !== undefined && hasHead
      ? this.#content.subarray(this.#bodyFilled - dataHeadBytes)
      : this.#scratch;
  }

  /**
   * Consumes a chunk, and calls `onFrame` for each frame that it completes. May free the chunk's memory. Returns false
   * if a frame header is invalid, in which case the caller must close the connection.
   */
  push(chunk: Uint8Array): boolean {
    let at = 0;
    // The chunk can be freed if it is not memory from `nextMemory`, and no frame keeps a reference to it.
    let canFreeChunk = this.#scratch === undefined;
    while (at < chunk.length) {
      if (this.#headFilled < headerBytes) {
        const part = chunk.subarray(at, at + headerBytes - this.#headFilled);
        this.#head.set(part, this.#headFilled);
        this.#headFilled += part.length;
        at += part.length;
        if (this.#headFilled < headerBytes) return true;
        this.#bodyBytes = this.#head.readUInt32LE(0);
        if (this.#bodyBytes > bodyBytesMax || this.#kind < 1 || this.#kind > kindMax) return false;
        const contentBytes = this.#kind === kinds.data ? this.#bodyBytes - dataHeadBytes : 0;
        if (contentBytes >= bufferedBytesMin && contentBytes <= frameBytes) this.#prepare(contentBytes);
      }
      const part = chunk.subarray(at, at + this.#bodyBytes - this.#bodyFilled);
      if (this.#kind === kinds.data) this.#updateCrc(part);
      if (this.#content !== undefined) this.#fill(this.#content, part);
      else if (part.length > 0) {
        // The next read overwrites the scratch memory, so bytes that arrived there must be copied.
        this.#parts.push(this.#scratch === undefined ? part : Buffer.from(part));
        canFreeChunk = false;
      }
      this.#bodyFilled += part.length;
      at += part.length;
      if (this.#bodyFilled === this.#bodyBytes) this.#emit();
    }
    if (canFreeChunk) freeMemory(chunk);
    return true;
  }

  /** Identifies the frame whose body has partly arrived, if there is one. */
  get partial(): { readonly request: number } | undefined {
    return this.#bodyFilled === 0 ? undefined : { request: this.#request };
  }

  /** Gives the buffer of an incomplete frame back to the pool. Call it when the stream has ended. */
  end(): void {
    if (this.#buffer !== undefined) this.#options.buffers?.giveBack(this.#buffer);
    this.#buffer = undefined;
    this.#content = undefined;
  }

  get #kind(): number {
    return this.#head.readUInt32LE(4);
  }

  get #request(): number {
    return this.#head.readUInt32LE(8);
  }

  /** Chooses the destination for long content: the receiver's memory, or else a pooled buffer, or else new memory. */
  #prepare(contentBytes: number): void {
    this.#content = this.#options.memoryOf?.(this.#request, contentBytes);
    if (this.#content !== undefined) return;
    this.#buffer = this.#options.buffers?.take();
    if (this.#buffer !== undefined) this.#content = this.#buffer.content.subarray(0, contentBytes);
    else if (this.#scratch !== undefined) this.#content = Buffer.allocUnsafeSlow(contentBytes);
  }

  /** Copies a piece of the body to its place in `content`, leaving out any bytes of the data head. */
  #fill(content: Uint8Array, part: Uint8Array): void {
    if (part.buffer === content.buffer) return; // the stream has read it straight into place
    const headBytes = Math.max(0, dataHeadBytes - this.#bodyFilled);
    if (part.length > headBytes) content.set(part.subarray(headBytes), this.#bodyFilled + headBytes - dataHeadBytes);
  }

  /**
   * Adds a piece of a data frame's body to `#dataHead` and to the CRC. Computing the CRC piece by piece is faster than
   * at the end, because the bytes are still in the CPU cache.
   */
  #updateCrc(part: Uint8Array): void {
    let content = part;
    if (this.#bodyFilled < dataHeadBytes) {
      const head = part.subarray(0, dataHeadBytes - this.#bodyFilled);
      this.#dataHead.set(head, this.#bodyFilled);
      content = part.subarray(head.length);
      if (this.#bodyFilled + head.length < dataHeadBytes) return;
      this.#contentCrc = this.#options.seedOf?.(this.#request, this.#dataHead.readUInt32LE(4));
    }
    if (this.#contentCrc !== undefined) this.#contentCrc = crc32(content, this.#contentCrc);
  }

  #emit(): void {
    const { onFrame, buffers } = this.#options;
    const [kind, request, contentCrc] = [this.#kind as Kind, this.#request, this.#contentCrc];
    const [bytes, buffer] = [this.#bodyBytes, this.#buffer];
    const parts = this.#content === undefined ? this.#parts : [Buffer.from(this.#dataHead), this.#content];
    this.#content = undefined;
    this.#contentCrc = undefined;
    this.#headFilled = 0;
    this.#parts = [];
    this.#bodyFilled = 0;
    this.#bodyBytes = 0;
    if (buffer === undefined) return onFrame({ kind, request, parts, bytes, contentCrc });
    // Forget the buffer before calling the listener. The listener may call `end`, which would return the buffer to the
    // pool while it is still in use.
    this.#buffer = undefined;
    let isKept = false;
    const keep = (): FrameBuffer => {
      isKept = true;
      return buffer;
    };
    onFrame({ kind, request, parts, bytes, contentCrc, keep });
    if (!isKept) buffers?.giveBack(buffer);
  }
}
