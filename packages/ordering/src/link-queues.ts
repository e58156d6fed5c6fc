import type { Address } from '@grp/core';
import type { Links } from './api.ts';
import type { Message } from './messages.ts';
import type { Lines } from './state.ts';

interface Sent {
  readonly message: Message;
  readonly isUnderWay: () => boolean;
}

/** Knows the peers of a member, and which of its messages the links still have. Their queues limit those here. */
export class LinkQueues implements Lines {
  readonly #links: Links;
  /** The oldest message first. */
  readonly #queues = new Map<Address, Sent[]>();

  constructor(links: Links) {
    this.#links = links;
  }

  /** False: the link has no room. */
  send(peer: Address, message: Message, bytes: Uint8Array): boolean {
    const queue = this.#queueOf(peer);
    if (!this.#links.send(peer, bytes)) return false;

    const isUnderWay = isRoutine(message) ? undefined : this.#links.track?.(peer);
    if (isUnderWay !== undefined) queue.push({ message, isUnderWay });
    return true;
  }

  underWay(peer: Address): readonly Message[] {
    return this.#queueOf(peer).map(({ message }) => message);
  }

  arrivedBytes(peer: Address): number | undefined {
    const progress = this.#links.progress?.(peer);
    return progress?.isReceiving === true ? progress.receivedBytes : undefined;
  }

  /** Earlier messages to this peer may be lost. */
  reset(peer: Address): void {
    this.#queues.get(peer)?.splice(0);
  }

  /** Forgets all other peers. The links would otherwise call them for ever, and have no room for new ones. */
  keepOnly(peers: ReadonlySet<Address>): void {
    for (const peer of this.#queues.keys()) {
      if (peers.has(peer)) continue;
      this.#queues.delete(peer);
      this.#links.forget?.(peer);
    }
    for (const peer of peers) this.#queueOf(peer);
  }

  #queueOf(peer: Address): Sent[] {
    let queue = this.#queues.get(peer);
    if (queue === undefined) this.#queues.set(peer, (queue = []));
    while (queue[0]?.isUnderWay() === false) queue.shift();
    return queue;
  }
}

/** Frequent and short. No rule asks whether one of these is under way. */
function isRoutine(message: Message): boolean {
  const { type } = message;
  return type === 'ack' ? message.ask === 0 : type === 'propose' || type === 'final' || type === 'stable';
}
