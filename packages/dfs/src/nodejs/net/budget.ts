// The memory that a file server uses for content on its way.
import { invariant } from '@grp/core';
import type { Frame, FrameBuffers } from '../store/frame-buffers.ts';
import type { WireFrame } from './frames.ts';

/**
 * Limits the memory for all transfers of a node. Received content is only counted. Content for sending waits for room.
 */
export class TransferBudget {
  readonly #bytesMax: number;
  usedBytes = 0;
  #relayedBytes = 0;
  #waiting: (() => void)[] = [];

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get isSpent(): boolean {
    return this.usedBytes >= this.#bytesMax;
  }

  take(bytes: number): void {
    this.usedBytes += bytes;
  }

  release(bytes: number): void {
    this.usedBytes -= bytes;
    invariant(this.usedBytes >= 0, 'only memory that was taken is released');
    if (!this.isSpent) for (const resolve of this.#waiting.splice(0)) resolve();
  }

  /**
   * Content that waits for another server may use half of the memory. With all of it, two servers could stop reading
   * from each other for ever.
   */
  mayRelay(bytes: number): boolean {
    return this.#relayedBytes + bytes <= this.#bytesMax / 2;
  }

  /** Returns the function that releases the memory. */
  takeRelayed(bytes: number): () => void {
    this.#relayedBytes += bytes;
    this.take(bytes);
    return () => {
      this.#relayedBytes -= bytes;
      this.release(bytes);
    };
  }

  /** Resolves when there is room. Reserves nothing. */
  async room(): Promise<void> {
    while (this.isSpent) await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }
}

/**
 * Content in the form that the store needs. It is in a buffer if it arrived in one, or if the earlier frames of the
 * blob did.
 */
export function storable(
  { crc, parts, bytes, keep }: Pick<Frame, 'crc' | 'parts' | 'bytes'> & Pick<WireFrame, 'keep'>,
  index: number,
  buffers: FrameBuffers,
): Frame {
  const buffer = keep?.() ?? (index > 0 ? buffers.copyOf(parts) : undefined);
  if (buffer === undefined) return { crc, parts, bytes };
  return { crc, parts: [buffer.content.subarray(0, bytes)], bytes, buffer, onFree: () => buffers.giveBack(buffer) };
}

/** The memory of a frame. A short frame in a buffer needs the whole buffer. */
export function memoryOf({ bytes, buffer }: Frame): number {
  return buffer?.all.length ?? bytes;
}
