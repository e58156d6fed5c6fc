import type { Address } from '@grp/core';
import type { Links } from '../api.ts';

interface Box {
  readonly waiting: Uint8Array[];
  bytes: number;
}

interface OutboxOptions {
  readonly links: Links;
  /** The most bytes that may wait for one peer. */
  readonly bytesMax: number;
  /** Called when too many bytes waited for a peer. All its messages were dropped, as if the links had a new session. */
  readonly onOverflow: (peer: Address) => void;
}

/**
 * Messages for which the links have no room yet, in order, for each peer. They share memory with the log, and flow
 * control limits them. The limit here is for a peer that accepts no messages at all.
 */
export class Outbox {
  readonly #options: OutboxOptions;
  readonly #boxes = new Map<Address, Box>();

  constructor(options: OutboxOptions) {
    this.#options = options;
  }

  /** `isRetry`: dropped if older messages wait, because it repeats one of them. */
  send(to: Address, bytes: Uint8Array, isRetry: boolean): void {
    const box = this.#boxes.get(to);
    if (box === undefined) {
      if (!this.#options.links.send(to, bytes)) this.#boxes.set(to, { waiting: [bytes], bytes: bytes.length });
      return;
    }
    if (isRetry) return;
    box.waiting.push(bytes);
    box.bytes += bytes.length;
    if (box.bytes <= this.#options.bytesMax) return;
    this.#boxes.delete(to);
    this.#options.onOverflow(to);
  }

  /** The links have room for this peer again. */
  drain(peer: Address): void {
    const box = this.#boxes.get(peer);
    if (box === undefined) return;
    let count = 0;
    for (const bytes of box.waiting) {
      if (!this.#options.links.send(peer, bytes)) break;
      box.bytes -= bytes.length;
      count++;
    }
    if (count === box.waiting.length) this.#boxes.delete(peer);
    else box.waiting.splice(0, count);
  }

  forget(peer: Address): void {
    this.#boxes.delete(peer);
  }

  has(peer: Address): boolean {
    return this.#boxes.has(peer);
  }

  get isEmpty(): boolean {
    return this.#boxes.size === 0;
  }

  get bytes(): number {
    let sum = 0;
    for (const box of this.#boxes.values()) sum += box.bytes;
    return sum;
  }
}
