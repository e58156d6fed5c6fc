// A datagram transport that goes through the tracker, for members that cannot reach each other directly. A peer's
// address is its member id. As with UDP, datagrams may be lost, and the link on top of this transport retransmits them.
//
// The tracker limits the rate at which a client may relay. The relay therefore keeps a queue for each peer and serves
// the queues round-robin. Otherwise the busiest links would use up the rate, and the others would starve until their
// paths were dropped as silent.
import { GrpError, type Address, type Cancel, type Clock, type NodeId, type Transport } from '@grp/core';
import type { TrackerClient } from '@grp/tracker';

/** The maximum number of relay requests that the tracker has not yet answered. */
const inFlightMax = 64;
/** The maximum length of one peer's queue. Further datagrams are dropped, as they would be by a congested network. */
const waitingMax = 64;

/**
 * Settings for the link on top of the relay. The relay tends to delay datagrams rather than lose them, so the
 * retransmission timeout is long. The link's window is small enough to fit into a peer's queue.
 */
export const relayLinkSettings = { windowBytesMax: 65_536, rtoMinMs: 1_000, rtoInitialMs: 1_000 };

interface Datagram {
  /** Increases with each `send`, so that a refused datagram can return to its place in the queue. */
  readonly number: number;
  readonly payload: Uint8Array;
}

type Receive = (from: Address, payload: Uint8Array) => void;

export class Relay implements Transport {
  /** A payload of this size always fits into one line of the tracker's protocol. */
  readonly maxPayloadBytes = 1_200;
  readonly delivery = 'best-effort';
  readonly #tracker: TrackerClient;
  readonly #clock: Clock;
  readonly #sharedGroup: (peer: NodeId) => string | undefined;
  /** The queue of each peer, in the order in which the peers get their turn. Empty queues are removed. */
  #waiting = new Map<NodeId, Datagram[]>();
  #nextNumber = 0;
  #inFlight = 0;
  /** How many requests may be in flight. It drops to 1 when the rate limit is hit, and grows by 1 with each success. */
  #window = inFlightMax;
  /** Set while sending is paused because of the tracker's rate limit. */
  #cancelPause: Cancel | undefined;
  #receive: Receive | undefined;
  #isClosed = false;

  /** @param sharedGroup returns a group that contains both this member and the peer, if there is one */
  constructor(tracker: TrackerClient, clock: Clock, sharedGroup: (peer: NodeId) => string | undefined) {
    this.#tracker = tracker;
    this.#clock = clock;
    this.#sharedGroup = sharedGroup;
  }

  get self(): Address {
    return (this.#tracker.session?.id ?? '') as string as Address;
  }

  send(to: Address, payload: Uint8Array): void {
    const peer = to as string as NodeId;
    const queue = this.#waiting.get(peer) ?? [];
    if (this.#isClosed || queue.length >= waitingMax) return;
    // Copy the payload, because the caller reuses its buffer.
    this.#waiting.set(peer, [...queue, { number: this.#nextNumber++, payload: payload.slice() }]);
    this.#sendWaiting();
  }

  /** The messenger calls this for each datagram that the tracker has relayed to this member. */
  receive(from: NodeId, payload: Uint8Array): void {
    if (!this.#isClosed) this.#receive?.(from as string as Address, payload);
  }

  onReceive(listener: Receive): Cancel {
    this.#receive = listener;
    return () => {
      if (this.#receive === listener) this.#receive = undefined;
    };
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelPause?.();
    this.#waiting.clear();
  }

  #sendWaiting(): void {
    // Deleting and setting a peer moves it to the end of the map, where this loop reaches it again after the others.
    for (const [peer, [first, ...rest]] of this.#waiting) {
      if (this.#cancelPause !== undefined || this.#inFlight >= this.#window) return;
      this.#waiting.delete(peer);
      if (rest.length > 0) this.#waiting.set(peer, rest);
      const group = this.#sharedGroup(peer);
      if (group !== undefined && this.#tracker.state === 'ready') void this.#relay(group, peer, first as Datagram);
    }
  }

  async #relay(group: string, peer: NodeId, datagram: Datagram): Promise<void> {
    this.#inFlight++;
    try {
      await this.#tracker.relay(group, peer, datagram.payload);
      this.#window = Math.min(this.#window + 1, inFlightMax);
    } catch (cause) {
      // Only a datagram that hit the rate limit is retried. After any other error, it is treated as lost.
      if (cause instanceof GrpError && cause.code === 'TRACKER_RATE') this.#onRefused(peer, datagram, cause);
    }
    this.#inFlight--;
    this.#sendWaiting();
  }

  /**
   * Puts a datagram that hit the rate limit back into its queue, and pauses for as long as the tracker asks. The peer
   * goes first after the pause, so it does not lose its turn.
   */
  #onRefused(peer: NodeId, datagram: Datagram, { context }: GrpError): void {
    if (this.#isClosed) return;
    const queue = [datagram, ...(this.#waiting.get(peer) ?? [])].toSorted((a, b) => a.number - b.number);
    this.#waiting.delete(peer);
    this.#waiting = new Map([[peer, queue], ...this.#waiting]);
    this.#window = 1;
    this.#cancelPause ??= this.#clock.wakeAt(this.#clock.now() + Number(context['retryAfterMs'] ?? 0), () => {
      this.#cancelPause = undefined;
      this.#sendWaiting();
    });
  }
}
