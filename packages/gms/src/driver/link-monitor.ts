// Watches the progress of messages that are in flight. On a slow link, a single large message can take longer than any
// of the protocol's timeouts, and its sender would look dead. This file samples the byte counters of the links, so that
// the state machine and the failure detector (heartbeat.ts) can tell a slow peer from a silent one.
import type { Address, Millis } from '@grp/core';
import { Arrival } from '@grp/core/internal';
import type { Links } from '../api.ts';
import type { Outbox } from './outbox.ts';
import type { Input } from '../protocol/state.ts';

/** The number of bytes that must be transferred to qualify as progress. A mere trickle does not prevent a timeout. */
export const advanceBytes = 4_096;
const rule = { bytesMin: advanceBytes, bytesPerMsMin: 0, reportMsMin: 0, reportMsMax: 0 };
const sampleMs = 100;

interface Meter {
  /** Adds up the transferred bytes, and reports when they reach `advanceBytes`. */
  readonly arrival: Arrival;
  /** The value of the link's byte counter at the last sample. */
  readonly count: number;
}

/**
 * Detects the peers whose partly transferred messages are making progress. With the direction `incoming`, it considers
 * only received bytes. With `both`, it also considers sent bytes that the peer has acknowledged.
 */
export class Advances {
  readonly #links: Links;
  readonly #direction: 'incoming' | 'both';
  #meters = new Map<Address, Meter>();

  constructor(links: Links, direction: 'incoming' | 'both') {
    this.#links = links;
    this.#direction = direction;
  }

  /** Returns the peers that have made progress since the last call. Forgets any peer that is not in `peers`. */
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
      // Start measuring afresh if the link is idle, the peer is new, or its counter has restarted.
      if (!isUnderWay || count < before) arrival.begin(now);
      else if (arrival.advances(count - before, now)) advanced.push(peer);
    }
    this.#meters = meters;
    return advanced;
  }
}

/**
 * Produces two inputs for the group's state machine: `advance` when a transfer to or from a peer makes progress, and
 * `drained` when the messages that `track` asked about are no longer in flight.
 */
export class LinkMonitor {
  readonly #links: Links;
  readonly #outbox: Outbox;
  readonly #advances: Advances;
  /**
   * For each tracked peer, a function that returns true while the tracked messages are in flight. It is undefined until
   * the outbox has passed all messages for that peer to the links, which can track only what they have.
   */
  readonly #tracked = new Map<Address, (() => boolean) | undefined>();
  #sampledAt: Millis = -Infinity;

  constructor(links: Links, outbox: Outbox) {
    this.#links = links;
    this.#outbox = outbox;
    this.#advances = new Advances(links, 'both');
  }

  /** Requests a `drained` input for when the messages sent to this peer so far are no longer in flight. */
  track(peer: Address): void {
    this.#tracked.set(peer, undefined);
  }

  /**
   * Called before each step of the machine. Returns the step's `inputs`, preceded by any `advance` and `drained`
   * inputs. The links are sampled at most once every `sampleMs`.
   */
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
