// Queues outgoing messages, in order for each peer, while the links have no room for them. `GroupNode` (group.ts) sends
// the state machine's messages through this outbox.
//
// The queues are normally cheap: the messages share their memory with the log, and the protocol's flow control limits
// their number. `bytesMax` is a safeguard against a peer that accepts no messages at all.
import type { Address } from '@grp/core';
import type { Links } from '../api.ts';

/** The queue for one peer. It exists only while messages are waiting. */
interface Box {
  readonly waiting: Uint8Array[];
  bytes: number;
}

interface OutboxOptions {
  readonly links: Links;
  /** The most bytes that may wait for one peer. */
  readonly bytesMax: number;
  /** Called after a peer's queue has exceeded `bytesMax` and was discarded. Treat this like a reset of the link. */
  readonly onOverflow: (peer: Address) => void;
}

export class Outbox {
  readonly #options: OutboxOptions;
  readonly #boxes = new Map<Address, Box>();

  constructor(options: OutboxOptions) {
    this.#options = options;
  }

  /**
   * Sends a message, or queues it if the link is full or older messages are waiting. A retransmission (`isRetry`) is
   * dropped if older messages are waiting, because the original is probably among them.
   */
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

  /** Called when the link to this peer has room again. Sends as many waiting messages as the link accepts. */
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
