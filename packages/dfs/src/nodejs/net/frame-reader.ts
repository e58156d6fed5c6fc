// Receives the frames of a connection, with as few copies of their content as possible.
import { crc32 } from 'node:zlib';
import { freeMemory } from '@grp/core';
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
  /** Content is copied into these buffers, so that the memory in which it arrived can be freed at once. */
  readonly buffers?: FrameBuffers | undefined;
  /** The start value for the CRC of content, by request and frame number. Undefined: nobody waits for this content. */
  readonly seedOf?: ((request: number, index: number) => number | undefined) | undefined;
  /** The memory in which the receiver wants the next content of a request. The content arrives there before its CRC is known. */
  readonly memoryOf?: ((request: number, bytes: number) => Uint8Array | undefined) | undefined;
}

/** The size of Node.js's own read buffer. */
const scratchBytes = 65_536;

/** Cuts a byte stream into frames. */
export class FrameReader {
  readonly #options: FrameReaderOptions;
  #buffer: FrameBuffer | undefined;
  /**
   * Where the current frame's content goes if it is long: into `#buffer`, into memory from `memoryOf`, or into new
   * memory.
   */
  #content: Uint8Array | undefined;
  /** The memory for all other bytes. Undefined: the stream does not ask for memory. */
  #scratch: Uint8Array | undefined;
  readonly #dataHead = Buffer.alloc(dataHeadBytes);
  #contentCrc: number | undefined;
  readonly #head = Buffer.alloc(headerBytes);
  #headFilled = 0;
  #parts: Uint8Array[] = [];
  #wanted = 0;
  #got = 0;

  constructor(options: FrameReaderOptions) {
    this.#options = options;
  }

  /** The memory for the next chunk. Long content then arrives where it is needed, and is not copied. */
  nextMemory(): Uint8Array {
    this.#scratch ??= new Uint8Array(scratchBytes);
    const hasHead = this.#got >= dataHeadBytes;
    return this.#content !== undefined && hasHead ? this.#content.subarray(this.#got - dataHeadBytes) : this.#scratch;
  }

  /** False: the bytes are invalid, so the connection must end. */
  push(chunk: Uint8Array): boolean {
    let at = 0;
    let isCopied = this.#scratch === undefined;
    while (at < chunk.length) {
      if (this.#headFilled < headerBytes) {
        const part = chunk.subarray(at, at + headerBytes - this.#headFilled);
        this.#head.set(part, this.#headFilled);
        this.#headFilled += part.length;
        at += part.length;
        if (this.#headFilled < headerBytes) return true;
        this.#wanted = this.#head.readUInt32LE(0);
        if (this.#wanted > bodyBytesMax || this.#kind < 1 || this.#kind > kindMax) return false;
        const contentBytes = this.#kind === kinds.data ? this.#wanted - dataHeadBytes : 0;
        if (contentBytes >= bufferedBytesMin && contentBytes <= frameBytes) this.#prepare(contentBytes);
      }
      const part = chunk.subarray(at, at + this.#wanted - this.#got);
      if (this.#kind === kinds.data) this.#sum(part);
      if (this.#content !== undefined) this.#fill(this.#content, part);
      else if (part.length > 0) {
        this.#parts.push(this.#scratch === undefined ? part : Buffer.from(part));
        isCopied = false;
      }
      this.#got += part.length;
      at += part.length;
      if (this.#got === this.#wanted) this.#emit();
    }
    if (isCopied) freeMemory(chunk);
    return true;
  }

  /** The request of the frame of which only a part has arrived. */
  get partial(): { readonly request: number } | undefined {
    return this.#got === 0 ? undefined : { request: this.#request };
  }

  /** The stream has ended. */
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

  #prepare(contentBytes: number): void {
    this.#content = this.#options.memoryOf?.(this.#request, contentBytes);
    if (this.#content !== undefined) return;
    this.#buffer = this.#options.buffers?.take();
    if (this.#buffer !== undefined) this.#content = this.#buffer.content.subarray(0, contentBytes);
    else if (this.#scratch !== undefined) this.#content = Buffer.allocUnsafeSlow(contentBytes);
  }

  #fill(content: Uint8Array, part: Uint8Array): void {
    if (part.buffer === content.buffer) return; // it has arrived there
    const headBytes = Math.max(0, dataHeadBytes - this.#got);
    if (part.length > headBytes) content.set(part.subarray(headBytes), this.#got + headBytes - dataHeadBytes);
  }

  /** Computes the checksum now, while the bytes are still in the CPU cache. */
  #sum(part: Uint8Array): void {
    let content = part;
    if (this.#got < dataHeadBytes) {
      const head = part.subarray(0, dataHeadBytes - this.#got);
      this.#dataHead.set(head, this.#got);
      content = part.subarray(head.length);
      if (this.#got + head.length < dataHeadBytes) return;
      this.#contentCrc = this.#options.seedOf?.(this.#request, this.#dataHead.readUInt32LE(4));
    }
    if (this.#contentCrc !== undefined) this.#contentCrc = crc32(content, this.#contentCrc);
  }

  #emit(): void {
    const { onFrame, buffers } = this.#options;
    const [kind, request, contentCrc] = [this.#kind as Kind, this.#request, this.#contentCrc];
    const [bytes, buffer] = [this.#wanted, this.#buffer];
    const parts = this.#content === undefined ? this.#parts : [Buffer.from(this.#dataHead), this.#content];
    this.#content = undefined;
    this.#contentCrc = undefined;
    this.#headFilled = 0;
    this.#parts = [];
    this.#got = 0;
    this.#wanted = 0;
    if (buffer === undefined) return onFrame({ kind, request, parts, bytes, contentCrc });
    // The buffer leaves the reader before the call, because the listener may call `end`, which would give it back.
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
