import { GrpError, type Address, type Cancel, type Clock, type NodeId, type Transport } from '@grp/core';
import type { TrackerClient } from '@grp/tracker';

/** The most datagrams that are relayed at the same time. */
const underWayMax = 64;
/** The most that wait for one member. Others are dropped, as in a network. */
const waitingMax = 64;

/** The relay delays datagrams rather than losing them. So a link repeats them late, and its window fits into the queue. */
export const relayLinkSettings = { windowBytesMax: 65_536, rtoMinMs: 1_000, rtoInitialMs: 1_000 };

interface Datagram {
  /** Gives the order of sending. */
  readonly number: number;
  readonly payload: Uint8Array;
}

type Receive = (from: Address, payload: Uint8Array) => void;

/**
 * Sends datagrams through the tracker, for members that do not reach each other. The address is the member's id.
 * Datagrams may be lost, and the link that uses this transport repeats them.
 *
 * At the tracker's rate limit, the members take turns. Otherwise the busiest links would use the whole rate, and the
 * others would get nothing for so long that their paths are dropped.
 */
export class Relay implements Transport {
  /** It always fits into one line of the tracker's protocol. */
  readonly maxPayloadBytes = 1_200;
  readonly delivery = 'best-effort';
  readonly #tracker: TrackerClient;
  readonly #clock: Clock;
  readonly #sharedGroup: (peer: NodeId) => string | undefined;
  /** The first member is next. No list is empty. */
  #waiting = new Map<NodeId, Datagram[]>();
  #count = 0;
  #underWay = 0;
  /** How many may be under way: one after a refusal, and one more after each success. */
  #window = underWayMax;
  #cancelPause: Cancel | undefined;
  #receive: Receive | undefined;
  #isClosed = false;

  /** @param sharedGroup returns a group with both members, if there is one */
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
    this.#waiting.set(peer, [...queue, { number: this.#count++, payload: payload.slice() }]); // the caller reuses its buffer
    this.#sendWaiting();
  }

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
    for (const [peer, [first, ...rest]] of this.#waiting) {
      if (this.#cancelPause !== undefined || this.#underWay >= this.#window) return;
      this.#waiting.delete(peer);
      if (rest.length > 0) this.#waiting.set(peer, rest);
      const group = this.#sharedGroup(peer);
      if (group !== undefined && this.#tracker.state === 'ready') void this.#relay(group, peer, first as Datagram);
    }
  }

  async #relay(group: string, peer: NodeId, datagram: Datagram): Promise<void> {
    this.#underWay++;
    try {
      await this.#tracker.relay(group, peer, datagram.payload);
      this.#window = Math.min(this.#window + 1, underWayMax);
    } catch (cause) {
      // After other errors, the datagram is lost.
      if (cause instanceof GrpError && cause.code === 'TRACKER_RATE') this.#onRefused(peer, datagram, cause);
    }
    this.#underWay--;
    this.#sendWaiting();
  }

  /** The member keeps its turn, and its datagrams keep their order. */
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
