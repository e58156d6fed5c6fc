import { crc32 } from 'node:zlib';
import { invariant } from '@grp/core';
import { frameBytes } from './config.ts';

/** Direct writes must start and end at multiples of this, in the file and in memory. Disks need 512 or 4,096. */
export const blockBytes = 4_096;

const buffersPerArena = 8;
/** Enough for two transfers. */
const keptMax = 16;
const wasmPageBytes = 65_536;

/** Memory for one frame, and for the header of a record before it. */
export interface FrameBuffer {
  /** The block before the content. */
  readonly head: Buffer;
  readonly content: Buffer;
  /** Header and content in one piece. */
  readonly all: Buffer;
}

/** A part of a blob, with `frameBytes` of content. Only the last one may be shorter. */
export interface Frame {
  /** The result of `frameCrc`. */
  readonly crc: number;
  readonly parts: readonly Uint8Array[];
  readonly bytes: number;
  /** The buffer with all `parts`, if they are in one. Then the frame can be written directly. */
  readonly buffer?: FrameBuffer | undefined;
  /** Called once, when the store no longer needs the memory. */
  readonly onFree?: (() => void) | undefined;
}

/** Reuses buffers, because allocating memory of this size costs more than filling it. */
export class FrameBuffers {
  readonly #arenas = new Set<{ readonly free: FrameBuffer[] }>();
  readonly #arenaOf = new WeakMap<FrameBuffer, { readonly free: FrameBuffer[] }>();
  #freeCount = 0;

  /** Buffers that were taken and not returned. */
  get takenCount(): number {
    return this.#arenas.size * buffersPerArena - this.#freeCount;
  }

  /** A buffer with a copy of these parts. */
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

  /** Returns a buffer that was taken here. Nobody may use it any more. */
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

/** Memory that starts at a page boundary. In JavaScript, only WebAssembly memory does. */
function alignedMemory(bytes: number): ArrayBuffer {
  const pages = Math.ceil(bytes / wasmPageBytes);
  try {
    const { WebAssembly: machine } = globalThis as unknown as WithMemory;
    return new machine.Memory({ initial: pages, maximum: pages }).buffer;
  } catch {
    // Without WebAssembly (`--jitless`) or address space, normal memory is used, and written through the system's
    // cache.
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

/** The same from the plain CRC-32 of the frame's content, without a further pass over it. */
export function frameCrcFrom(blob: string, index: number, { crc, bytes }: { crc: number; bytes: number }): number {
  // A CRC is linear: the seed adds itself times x^(8 · bytes).
  let seed = frameSeed(blob, index);
  for (let left = bytes, power = 0x80_00_00; left > 0; left >>>= 1, power = product(power, power)) {
    if (left & 1) seed = product(seed, power);
  }
  return (seed ^ crc) >>> 0;
}

/** Multiplies two polynomials modulo that of CRC-32. The highest bit stands for x^0. */
function product(one: number, other: number): number {
  let sum = 0;
  for (let bits = one | 0, term = other; bits !== 0; bits <<= 1, term = (term >>> 1) ^ (term & 1 ? 0xed_b8_83_20 : 0)) {
    if (bits < 0) sum ^= term;
  }
  return sum;
}

/** How many frames a blob of this size has. An empty one has none. */
export function frameCount(bytes: number): number {
  return Math.ceil(bytes / frameBytes);
}

/** The bytes of one frame of a blob. */
export function frameLength(bytes: number, index: number): number {
  return Math.max(0, Math.min(frameBytes, bytes - index * frameBytes));
}
