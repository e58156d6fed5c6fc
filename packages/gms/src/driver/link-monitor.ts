// Monitors the progress of messages that are under way. On a slow link, one message can take longer than every timeout.
import type { Address, Millis } from '@grp/core';
import { Arrival } from '@grp/core/internal';
import type { Links } from '../api.ts';
import type { Outbox } from './outbox.ts';
import type { Input } from '../protocol/state.ts';

/** Fewer bytes are no progress, so a peer that only trickles is given up. */
export const advanceBytes = 4_096;
const rule = { bytesMin: advanceBytes, bytesPerMsMin: 0, reportMsMin: 0, reportMsMax: 0 };
const sampleMs = 100;

interface Meter {
  readonly arrival: Arrival;
  /** The bytes that the links had counted at the last sample. */
  readonly count: number;
}

/** Finds the peers whose unfinished messages advance. */
export class Advances {
  readonly #links: Links;
  readonly #direction: 'incoming' | 'both';
  #meters = new Map<Address, Meter>();

  constructor(links: Links, direction: 'incoming' | 'both') {
    this.#links = links;
    this.#direction = direction;
  }

  /** Returns those that have advanced since the last call. Forgets all peers but these. */
  sample(peers: Iterable<Address>, now: Millis): Address[] {
    const isBoth = this.#direction === 'both';
    const meters = new Map<Address, Meter>();
    const advanced: Address[] = [];
    for (const peer of peers) {
      const progress = this.#links.progress?.(peer);
      if (progress === undefined) continue;

      const count = progress.receivedBytes + (isBoth ? progress.acknowledgedBytes : 0);
      const isUnderWay = progress.isReceiving || (isBoth && progress.queuedBytes > 0);
      const { arrival, count: before } = this.#meters.get(peer) ?? { arrival: new Arrival(rule), count: Infinity };
      meters.set(peer, { arrival, count });
      if (!isUnderWay || count < before) arrival.begin(now);
      else if (arrival.advances(count - before, now)) advanced.push(peer);
    }
    this.#meters = meters;
    return advanced;
  }
}

/** Turns the state of the links into inputs of the group's machine. */
export class LinkMonitor {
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

  /** Called before each step. Returns its inputs, after those about the links to these peers. */
  addTo<Other>(inputs: readonly Other[], peers: readonly Address[], now: Millis): readonly (Input | Other)[] {
    if (now - this.#sampledAt < sampleMs) return inputs;
    this.#sampledAt = now;

    const updates = this.#advances.sample(peers, now).map((peer): Input => ({ type: 'advance', peer }));
    for (const [peer, known] of this.#tracked) {
      if (known === undefined && this.#outbox.has(peer)) continue;
      const isUnderWay = known ?? this.#links.track?.(peer);
      this.#tracked.set(peer, isUnderWay);
      if (isUnderWay?.()) continue;

      this.#tracked.delete(peer);
      updates.push({ type: 'drained', peer });
    }
    return [...updates, ...inputs];
  }
}
