import type { NodeId } from '@grp/core';
import { fnv1a } from '@grp/core/internal';

/** The state of an `OrderHash`: two lanes of 32 bits. */
export type HashState = readonly [high: number, low: number];

export const emptyHash: HashState = [0x6a09e667, 0xbb67ae85 | 0];

/**
 * A running 64-bit hash over the sequence number, sender and payload of every delivered message. Each member exposes it
 * as `group.delivered.orderHash`, so that applications and tools can check that the members have delivered the same
 * messages in the same order. It is not cryptographic, so it detects accidental differences only.
 *
 * The hash has two 32-bit halves ("lanes"). The payload's 4-byte words go to the two lanes alternately, and the lanes
 * are mixed with each other after each message.
 */
export class OrderHash {
  #high: number;
  #low: number;

  constructor([high, low]: HashState = emptyHash) {
    this.#high = high;
    this.#low = low;
  }

  get state(): HashState {
    return [this.#high, this.#low];
  }

  /** 16 hexadecimal digits. */
  get hex(): string {
    return hex(this.#high) + hex(this.#low);
  }

  /** Adds a message whose payload is in `view` from `start` to `end`. `sender` is the `hashText` of the sender's id. */
  add(sequence: number, sender: number, view: DataView, start: number, end: number): void {
    let high = stir(this.#high, (sequence % 0x1_0000_0000) | 0);
    let low = stir(this.#low, sender ^ (sequence / 0x1_0000_0000));
    let at = start;
    for (; at + 8 <= end; at += 8) {
      high = stir(high, view.getInt32(at, true));
      low = stir(low, view.getInt32(at + 4, true));
    }
    if (at + 4 <= end) {
      high = stir(high, view.getInt32(at, true));
      at += 4;
    }
    // Hash the last 0 to 3 bytes together with the length, so that the boundaries between messages affect the hash.
    let tail = end - start;
    for (; at < end; at++) tail = (tail << 8) ^ view.getUint8(at) ^ (tail >>> 24);
    low = stir(low, tail);
    this.#high = (high + low) | 0;
    this.#low = low ^ ((this.#high << 13) | (this.#high >>> 19));
  }
}

function stir(lane: number, word: number): number {
  const mixed = Math.imul(lane ^ word, 0x85ebca6b);
  return mixed ^ (mixed >>> 15);
}

/**
 * Hashes a string to 32 bits (FNV-1a over its UTF-16 code units, then mixed). It is used for member ids, and for a
 * group's lineage, the number that tells apart groups with the same name.
 */
export function hashText(text: string | NodeId): number {
  return stir(fnv1a(text), text.length) >>> 0;
}

function hex(lane: number): string {
  return (lane >>> 0).toString(16).padStart(8, '0');
}
