// Accounts for the memory that a file server uses for content in transit, so that many concurrent transfers cannot
// exhaust it.
import { invariant } from '@grp/core';
import type { Frame, FrameBuffers } from '../store/frame-buffers.ts';
import type { WireFrame } from './frames.ts';

/**
 * The memory limit that all transfers of a node share (the setting `budgetBytes`).
 *
 * The limit is soft. Received content is in memory already, so `take` always succeeds, and the caller applies
 * backpressure if the budget `isSpent`. A sender waits for `room` before it reads content from the disk.
 */
export class TransferBudget {
  readonly #bytesMax: number;
  usedBytes = 0;
  /** The part of `usedBytes` that is waiting to be forwarded to another server (see relay.ts). */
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
   * Whether this many more bytes may be queued for another server. Such content may use only half of the budget. If it
   * could use all of it, two servers that forward to each other could both stop reading, and deadlock.
   */
  mayRelay(bytes: number): boolean {
    return this.#relayedBytes + bytes <= this.#bytesMax / 2;
  }

  /** Like `take`, for content that is queued for another server. Returns a function that releases the memory. */
  takeRelayed(bytes: number): () => void {
    this.#relayedBytes += bytes;
    this.take(bytes);
    return () => {
      this.#relayedBytes -= bytes;
      this.release(bytes);
    };
  }

  /** Resolves when the budget is no longer spent. It reserves nothing, so the caller must still call `take`. */
  async room(): Promise<void> {
    while (this.isSpent) await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }
}

/**
 * Converts received content to a `Frame` that the store can hold on to. `index` is the frame's number in its blob.
 *
 * If the content arrived in a pooled buffer, the frame keeps that buffer until its `onFree`. The short last frame of a
 * longer blob is copied into a pooled buffer too, because the store appends a blob to its log with direct I/O only if
 * all its frames are in such buffers.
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

/** The number of bytes that a frame occupies. Even a short frame occupies the whole of a pooled buffer. */
export function memoryOf({ bytes, buffer }: Frame): number {
  return buffer?.all.length ?? bytes;
}
