// What the links know about messages that are under way. On a slow line, one message can take longer than every timeout.
import type { Address, Millis } from '@grp/core';
import type { Links } from './api.ts';
import type { Outbox } from './outbox.ts';
import type { Input } from './state.ts';

/** Fewer bytes are no progress, so a peer that only trickles is given up. */
const advanceBytes = 4_096;
const sampleMs = 100;

/** Finds the peers whose unfinished messages advance. */
export class Advances {
  readonly #links: Links;
  readonly #direction: 'incoming' | 'both';
  /** By peer, the count of bytes at its last advance, or when nothing was under way. */
  #counts = new Map<Address, number>();

  constructor(links: Links, direction: 'incoming' | 'both') {
    this.#links = links;
    this.#direction = direction;
  }

  /** Returns those that have advanced since the last call. Forgets all peers but these. */
  sample(peers: Iterable<Address>): Address[] {
    const isBoth = this.#direction === 'both';
    const counts = new Map<Address, number>();
    const advanced: Address[] = [];
    for (const peer of peers) {
      const progress = this.#links.progress?.(peer);
      if (progress === undefined) continue;

      const count = progress.receivedBytes + (isBoth ? progress.acknowledgedBytes : 0);
      const isUnderWay = progress.isReceiving || (isBoth && progress.queuedBytes > 0);
      const before = isUnderWay ? Math.min(count, this.#counts.get(peer) ?? count) : count;
      const hasAdvanced = count - before >= advanceBytes;
      counts.set(peer, hasAdvanced ? count : before);
      if (hasAdvanced) advanced.push(peer);
    }
    this.#counts = counts;
    return advanced;
  }
}

/** Turns the state of the links into inputs of the group's machine. */
export class Lines {
  readonly #links: Links;
  readonly #outbox: Outbox;
  readonly #advances: Advances;
  /** By peer, whether the tracked messages are under way. Undefined: the links may not have all of them yet. */
  readonly #tracked = new Map<Address, (() => boolean) | undefined>();
  #sampledAt: Millis = -Infinity;

  constructor(links: Links, outbox: Outbox) {
    this.#links = links;
    this.#outbox = outbox;
    this.#advances = new Advances(links, 'both');
  }

  track(peer: Address): void {
    this.#tracked.set(peer, undefined);
  }

  /** Called before each step. Returns its inputs, after those about the lines to these peers. */
  addTo<Other>(inputs: readonly Other[], peers: readonly Address[], now: Millis): readonly (Input | Other)[] {
    if (now - this.#sampledAt < sampleMs) return inputs;
    this.#sampledAt = now;

    const news = this.#advances.sample(peers).map((peer): Input => ({ type: 'advance', peer }));
    for (const [peer, known] of this.#tracked) {
      if (known === undefined && this.#outbox.has(peer)) continue;
      const isUnderWay = known ?? this.#links.track?.(peer);
      this.#tracked.set(peer, isUnderWay);
      if (isUnderWay?.()) continue;

      this.#tracked.delete(peer);
      news.push({ type: 'drained', peer });
    }
    return [...news, ...inputs];
  }
}
