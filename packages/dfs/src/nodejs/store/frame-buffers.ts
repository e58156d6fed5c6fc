// Memory and checksums for frames, the pieces of 1 MiB in which a blob's content is sent and stored.
//
// `FrameBuffers` is a pool of page-aligned buffers. A frame that is received into such a buffer can be written to disk
// directly, bypassing the page cache (see docs/adr/0012-direct-writes-of-large-files.md). The pool allocates and frees
// its memory in "arenas" of eight buffers.
//
// `frameCrc` computes the checksum that protects a frame both on the wire and on disk.
import { crc32 } from 'node:zlib';
import { invariant } from '@grp/core';
import { frameBytes } from './config.ts';

/** Direct writes must start and end at multiples of this, in the file and in memory. Disks need 512 or 4,096. */
export const blockBytes = 4_096;

const buffersPerArena = 8;
/** An unused arena is freed only if the pool has more free buffers than this. That is enough for two transfers. */
const keptMax = 16;
const wasmPageBytes = 65_536;

/** Memory for one frame, preceded by one block for a record header, so that both can be written in one piece. */
export interface FrameBuffer {
  /** The block before the content. */
  readonly head: Buffer;
  readonly content: Buffer;
  /** Header and content in one piece. */
  readonly all: Buffer;
}

/** A piece of a blob, with `frameBytes` of content. Only the blob's last frame may be shorter. */
export interface Frame {
  /** The result of `frameCrc`. */
  readonly crc: number;
  readonly parts: readonly Uint8Array[];
  readonly bytes: number;
  /** The pooled buffer that holds all `parts`, if there is one. Only such a frame can be written directly. */
  readonly buffer?: FrameBuffer | undefined;
  /** Called once, when the store no longer needs the memory. */
  readonly onFree?: (() => void) | undefined;
}

/** A pool of frame buffers. It exists because allocating a buffer of this size costs more than filling it. */
export class FrameBuffers {
  readonly #arenas = new Set<{ readonly free: FrameBuffer[] }>();
  readonly #arenaOf = new WeakMap<FrameBuffer, { readonly free: FrameBuffer[] }>();
  #freeCount = 0;

  /** The number of buffers that have been taken and not given back. */
  get takenCount(): number {
    return this.#arenas.size * buffersPerArena - this.#freeCount;
  }

  /** Takes a buffer, and copies these parts into it. */
  copyOf(parts: readonly Uint8Array[]): FrameBuffer {
    const buffer = this.take();
    let at = 0;
    for (const part of parts) {
      buffer.content.set(part, at);
      at += part.length;
    }
    return buffer;
  }

  take(): FrameBuffer {
    for (const arena of this.#arenas) {
      const buffer = arena.free.pop();
      if (buffer === undefined) continue;
      this.#freeCount--;
      return buffer;
    }
    this.#grow();
    return this.take();
  }

  /** Puts a buffer back into the pool, after which nobody may use it. Ignores a buffer that is not from this pool. */
  giveBack(buffer: FrameBuffer): void {
    const arena = this.#arenaOf.get(buffer);
    if (arena === undefined) return;
    invariant(!arena.free.includes(buffer), 'a buffer is given back once');
    arena.free.push(buffer);
    this.#freeCount++;
    if (this.#freeCount <= keptMax || arena.free.length < buffersPerArena) return;
    this.#arenas.delete(arena);
    this.#freeCount -= buffersPerArena;
  }

  #grow(): void {
    const stride = blockBytes + frameBytes;
    const memory = Buffer.from(alignedMemory(buffersPerArena * stride));
    const cut = (_: unknown, index: number): FrameBuffer => {
      const all = memory.subarray(index * stride, (index + 1) * stride);
      return { all, head: all.subarray(0, blockBytes), content: all.subarray(blockBytes) };
    };
    const arena = { free: Array.from({ length: buffersPerArena }, cut) };
    for (const buffer of arena.free) this.#arenaOf.set(buffer, arena);
    this.#arenas.add(arena);
    this.#freeCount += buffersPerArena;
  }
}

interface WithMemory {
  readonly WebAssembly: {
    readonly Memory: new (pages: { initial: number; maximum: number }) => { readonly buffer: ArrayBuffer };
  };
}

/** Allocates memory that starts at a page boundary. In JavaScript, only WebAssembly memory is sure to do so. */
function alignedMemory(bytes: number): ArrayBuffer {
  const pages = Math.ceil(bytes / wasmPageBytes);
  try {
    const { WebAssembly: machine } = globalThis as unknown as WithMemory;
    return new machine.Memory({ initial: pages, maximum: pages }).buffer;
  } catch {
    // Without WebAssembly (`--jitless`) or enough address space, use ordinary memory. If it is not aligned, direct
    // writes fail, and the store falls back to the page cache.
    return new ArrayBuffer(bytes);
  }
}

const seedInput = Buffer.alloc(20);

/**
 * The start value for the CRC of a frame. It depends on the blob and the frame's number, so the CRC also detects a
 * frame in the wrong place.
 */
export function frameSeed(blob: string, index: number): number {
  seedInput.write(blob, 0, 16, 'hex');
  seedInput.writeUInt32LE(index, 16);
  return crc32(seedInput);
}

/** The CRC-32 of one frame of a blob (IEEE 802.3, as `zlib.crc32`), over its parts in order. */
export function frameCrc(blob: string, index: number, parts: readonly Uint8Array[]): number {
  let crc = frameSeed(blob, index);
  for (const part of parts) crc = crc32(part, crc);
  return crc;
}

/** Returns the same value as `frameCrc`, computed from the plain CRC-32 of the content without reading it again. */
export function frameCrcFrom(blob: string, index: number, { crc, bytes }: { crc: number; bytes: number }): number {
  // A CRC is linear, so the seeded CRC is the plain CRC XOR seed · x^(8 · bytes). The loop computes that product by
  // repeated squaring, starting with `power` = x^8.
  let seed = frameSeed(blob, index);
  for (let left = bytes, power = 0x80_00_00; left > 0; left >>>= 1, power = product(power, power)) {
    if (left & 1) seed = product(seed, power);
  }
  return (seed ^ crc) >>> 0;
}

/** Multiplies two polynomials modulo the CRC-32 polynomial. The highest bit stands for x^0. */
function product(one: number, other: number): number {
  let sum = 0;
  for (let bits = one | 0, term = other; bits !== 0; bits <<= 1, term = (term >>> 1) ^ (term & 1 ? 0xed_b8_83_20 : 0)) {
    if (bits < 0) sum ^= term;
  }
  return sum;
}

/** Returns the number of frames in a blob of this size. An empty blob has none. */
export function frameCount(bytes: number): number {
  return Math.ceil(bytes / frameBytes);
}

/** Returns the length of frame `index` in a blob of `bytes` bytes, or 0 if the blob has no such frame. */
export function frameLength(bytes: number, index: number): number {
  return Math.max(0, Math.min(frameBytes, bytes - index * frameBytes));
}
