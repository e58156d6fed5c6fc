// Merges the live events of all nodes into one stream, for a client that can connect only to this node. The events of
// the other nodes come over the peer channel (peer-channel.ts).
import type { Cancel, Clock } from '@grp/core';
import { parseRecord } from '@grp/core/internal';
import type { HostConfig } from '@grp/host';
import { EventHub, type EventSink, type Subscription } from '@grp/host/api';
import { askedMax } from './cluster.ts';
import type { PeerChannel } from './peer-channel.ts';
import type { PeerAddress } from './peers.ts';

interface ClusterEventsParts {
  readonly clock: Clock;
  readonly config: HostConfig;
  /** This node's own events. */
  readonly hub: EventHub;
  readonly self: () => { readonly name: string };
  /** Returns the other nodes, with those most likely to respond first. */
  readonly peers: () => readonly PeerAddress[];
  /** Undefined if this node has no port for the peer channel. */
  readonly channel?: Pick<PeerChannel, 'listen'> | undefined;
}

/** The event stream from one other node. */
interface Followed {
  cancel: Cancel;
  /** Whether the node has accepted the request for the stream. */
  isOpen: boolean;
  /** The number of events received in the current second. */
  count: number;
  /** How many of these events report the delivery of a multicast message. */
  deliveries: number;
  /** How many of these events were dropped because they exceeded a limit. */
  dropped: number;
}

const pollIntervalMs = 1_000;
/**
 * The maximum number of events per second that are forwarded from one node. A page cannot show more, and an open page
 * must not slow down a busy cluster.
 */
const perPeerMax = 400;
/**
 * The maximum number of delivery events per second, divided equally among the other nodes. They have a separate limit
 * because one multicast message causes an event on every member.
 */
const deliveriesMax = 1_000;
/** Identifies a delivery event without parsing it. JSON escapes quotes, so this cannot match inside a string. */
const delivery = '"type":"message"';

/**
 * Merges the events of all nodes into one stream, and labels each event with the name of its node. It follows the other
 * nodes only while it has a subscriber. If a node exceeds the rate limits above, the excess events are dropped and
 * subscribers are told how many.
 */
export class ClusterEvents {
  readonly #parts: ClusterEventsParts;
  /** Distributes the merged stream to the subscribers. */
  readonly #subscribers: EventHub;
  readonly #followed = new Map<string, Followed>();
  /** The subscription to this node's own events. */
  #own: Subscription | undefined;
  #cancelPoll: Cancel | undefined;

  constructor(parts: ClusterEventsParts) {
    this.#parts = parts;
    this.#subscribers = new EventHub(parts.clock, parts.config);
  }

  /** Adds a subscriber. Returns undefined if there are too many already, or after `close`. */
  subscribe(sink: EventSink): Subscription | undefined {
    // The second argument is a filter. Without one, the subscriber gets all kinds of events.
    const subscription = this.#subscribers.subscribe(sink, undefined);
    if (subscription === undefined) return undefined;
    if (this.#subscribers.clientCount === 1) this.#startFollowing();
    return {
      drained: () => subscription.drained(),
      cancel: () => {
        subscription.cancel();
        if (this.#subscribers.clientCount === 0) this.#stopFollowing();
      },
    };
  }

  /** Ends all streams and accepts no more. Further calls do nothing. */
  close(): void {
    this.#subscribers.close();
    this.#stopFollowing();
  }

  #startFollowing(): void {
    const { hub, self } = this.#parts;
    const sink: EventSink = {
      // The hub writes server-sent events, in which each event's JSON is on a line that starts with `data: `.
      write: (text) => {
        for (const line of text.split('\n')) {
          if (line.startsWith('data: ')) this.#publish(self().name, line.slice(6), { isSelf: true });
        }
        return true; // no backpressure
      },
      // The hub ends its subscriptions when the node stops.
      end: () => this.close(),
      destroy: () => this.close(),
    };
    this.#own = hub.subscribe(sink, undefined);
    this.#poll();
  }

  #stopFollowing(): void {
    this.#own?.cancel();
    this.#own = undefined;
    this.#cancelPoll?.();
    this.#cancelPoll = undefined;
    for (const { cancel } of this.#followed.values()) cancel();
    this.#followed.clear();
  }

  /** Runs once a second. Resets the rate limits, and connects to each node from which there is no stream. */
  #poll(): void {
    const { clock, peers } = this.#parts;
    for (const [name, followed] of this.#followed) this.#resetCounters(name, followed);
    for (const peer of peers().slice(0, askedMax)) if (!this.#followed.has(peer.name)) this.#follow(peer);
    this.#cancelPoll = clock.wakeAt(clock.now() + pollIntervalMs, () => this.#poll());
  }

  /**
   * Opens a node's event stream. If that fails, or the stream ends later, the node is removed from `#followed`, so that
   * the next poll tries again.
   */
  #follow(peer: PeerAddress): void {
    const { channel } = this.#parts;
    if (channel === undefined) return;
    const { name } = peer;
    const followed: Followed = { cancel: () => {}, isOpen: false, count: 0, deliveries: 0, dropped: 0 };
    this.#followed.set(name, followed);
    followed.cancel = channel.listen(peer, {
      opened: () => {
        followed.isOpen = true;
        this.#subscribers.publish({ noun: 'cluster', type: 'stream', node: name, state: 'open' });
      },
      event: (json) => {
        const isDelivery = json.includes(delivery);
        if (isDelivery) followed.deliveries++;
        const isTooMany = isDelivery && followed.deliveries > Math.ceil(deliveriesMax / this.#followed.size);
        if (++followed.count > perPeerMax || isTooMany) followed.dropped++;
        else this.#publish(name, json);
      },
      closed: () => {
        if (this.#followed.get(name) !== followed) return;
        this.#followed.delete(name);
        if (followed.isOpen) this.#subscribers.publish({ noun: 'cluster', type: 'stream', node: name, state: 'lost' });
      },
    });
  }

  /** Starts a new second for the rate limits, and tells subscribers how many events were dropped in the last one. */
  #resetCounters(name: string, followed: Followed): void {
    const { dropped: count } = followed;
    if (count > 0) this.#subscribers.publish(eventOf(name, { noun: 'node', type: 'dropped', count }));
    followed.count = 0;
    followed.deliveries = 0;
    followed.dropped = 0;
  }

  #publish(node: string, json: string, { isSelf = false } = {}): void {
    const event = parseRecord(json);
    if (event !== undefined) this.#subscribers.publish(eventOf(node, event, isSelf));
  }
}

function eventOf(node: string, event: object, isSelf = false) {
  return { noun: 'cluster', type: 'event', node, isSelf, event };
}
