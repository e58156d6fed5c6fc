// The state that a member keeps for one group. The functions in group-session.ts, paths.ts and history.ts take this
// `GroupState` as their first argument.
//
// The "tracker" is the server that publishes the group's "views", which are numbered member lists. The "ordering"
// (`@grp/ordering`) multicasts the group's messages. In total order, one member, the "sequencer", normally orders them.
// The other members are "peers". A "path" is a channel (channels.ts) on which a peer has authenticated itself.
import type { Address, Cancel, Clock, Driver, Logger, Millis, NodeId, OpenOptions, Random } from '@grp/core';
import type { LinkProgress } from '@grp/link';
import type { Links, Ordering } from '@grp/ordering';
import type { GroupOrder, Signer, TrackerClient, TrackerCrypto, TrackerMember } from '@grp/tracker';
import { foldName, LatencyHistogram, type AgreementInput } from '@grp/tracker/internal';
import type { Departure, GroupStatus, MessengerEvent, PeerPath } from './api.ts';
import type { Channel, ChannelKind, Channels, GroupHandlers } from './channels.ts';
import type { MessengerConfig } from './config.ts';
import type { Refusals } from './errors.ts';
import type { FrameKind, KeptMessage } from './frames.ts';
import type { PacedQueue } from './paced-queue.ts';

/** What all groups of one messenger share. */
export interface Shared {
  readonly tracker: TrackerClient;
  readonly trackerAddress: string;
  readonly channels: Channels;
  /** Counts the rejected frames and messages by reason, for the metrics. */
  readonly refusals: Refusals;
  readonly signer: Signer;
  readonly crypto: TrackerCrypto;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly onError: OpenOptions['onError'];
  readonly config: MessengerConfig;
  /** Calls back at the end of this turn of the event loop. */
  readonly defer: ((callback: () => void) => void) | undefined;
  /** Immediately sends the datagrams that the direct link would otherwise send at the end of this event loop turn. */
  readonly flush: () => void;
  /**
   * Tells the direct link the size of the largest group. In a large group, the link delays its acks so that each of
   * them covers several messages.
   */
  readonly paceAcks: () => void;
  readonly emit: (event: MessengerEvent) => void;
  readonly isIgnored: (nick: string) => boolean;
}

/**
 * This member's state in one group. It is replaced if the member gets a new id from the tracker, or if the group is
 * recreated with different settings. `openGroup` sets the fields that are marked with `!`.
 */
export class GroupState {
  readonly shared: Shared;
  readonly self: NodeId;
  /** The group's name as people write it. `folded` is its normalized form, which is used in comparisons and frames. */
  readonly group: string;
  readonly folded: string;
  readonly order: GroupOrder;
  readonly past: Past;
  /** The callbacks through which `Channels` checks this group's tickets and passes on its frames. */
  handlers!: GroupHandlers;
  ordering!: Ordering;
  /**
   * Paces this member's messages to the rate that the others accept. A flood thus waits at its sender, where it does
   * not delay the messages of other members.
   */
  outgoing!: PacedQueue;
  /** Agrees on views with the other members while the tracker is unreachable. */
  agreement!: Driver<AgreementInput>;
  readonly links: OrderingLinks;
  status: GroupStatus = 'joining';
  /** True while `agreement` cannot change the view, because the members that respond are not a majority. */
  isBlocked = false;
  /** The nick for each id. This includes members that have left, because their last messages may still arrive. */
  readonly nicks = new Map<NodeId, string>();
  /** The ids in `nicks` whose last known role lets them speak in a moderated group. */
  readonly speakers = new Set<NodeId>();
  /** The members that have joined and left since the last installed view. The next `view` event reports them. */
  recentJoins: string[] = [];
  recentDepartures: Departure[] = [];

  readonly peers = new Map<NodeId, Peer>();
  /** Members that have been silent for too long. */
  suspects: readonly NodeId[] = [];
  /** Cancels the timer for the next run of `checkPaths`. */
  cancelCheck: Cancel | undefined;
  /** When the next run of `checkPaths` is due. */
  checkAt: Millis = Infinity;
  /** When `checkPaths` last ran late, which suggests that this process is overloaded. See `isOverloaded`. */
  overloadedAt: Millis = -Infinity;
  /** When a peer was last added. */
  lastJoinAt: Millis = 0;
  /** This member's index in the view, which lists the oldest member first. */
  rank = 0;
  isClosed = false;
  /** Caches the encoded header for each kind of frame. */
  readonly frameHeads = new Map<FrameKind, Uint8Array>();
  /** The last body that was sent, and its frame. A body that goes to all members is thus framed only once. */
  framed: { readonly body: Uint8Array; readonly frame: Uint8Array } | undefined;

  /** True if the members agree on the total order with the ISIS algorithm, instead of using a sequencer. */
  isIsis = false;
  /** The number of the last view that `ordering` has installed, or 0 before the first. */
  installed = 0;
  /** True if this member may have missed views of the tracker since it installed its last one. */
  hasMissedViews = false;
  /** The sequence number of this member's last message that was reported as possibly lost. */
  lastReported = 0;
  /** Other members' requests for the history (the recent messages) that history.ts cannot answer yet. */
  historyRequests: { readonly from: NodeId; readonly view: number; readonly count: number }[] = [];
  /** Set while this member waits for the history. New messages wait in `held`. */
  historyFetch: HistoryFetch | undefined;
  held: KeptMessage[] = [];

  constructor(shared: Shared, group: string, order: GroupOrder, self: NodeId, past?: Past) {
    this.shared = shared;
    this.self = self;
    this.group = group;
    this.folded = foldName(group);
    this.order = order;
    this.past = past ?? new Past(shared.clock.now());
    this.links = new OrderingLinks(self, shared, this.peers);
  }
}

/** The part of a group's state that survives when its `GroupState` is replaced: mainly the history and the metrics. */
export class Past {
  /** The last messages, in the group's order. */
  readonly history: KeptMessage[] = [];
  /** For each sender, a summary of its messages that have been dropped from `history`. */
  readonly forgotten = new Map<NodeId, Forgotten>();
  unread = 0;
  /** True if this member may have missed messages. It reports MESSENGER_GAP when it installs the next view. */
  hasGap = false;
  /** The last installed view, and the id of this member in it. */
  last: { readonly id: NodeId; readonly view: number; readonly members: readonly NodeId[] } | undefined;
  readonly startedAt: Millis;
  sent = 0;
  received = 0;
  bytesSent = 0;
  bytesReceived = 0;
  readonly latency = new LatencyHistogram();

  constructor(now: Millis) {
    this.startedAt = now;
  }
}

/**
 * Summarizes the messages of one sender that have been dropped from the history, so that a replay of them can be
 * recognized. `last` is the last of these messages, and `latestMs` is their highest timestamp.
 */
export interface Forgotten {
  readonly last: KeptMessage;
  readonly latestMs: Millis;
}

/** This member's pending request for the messages before `view`. See history.ts. */
export interface HistoryFetch {
  readonly view: number;
  /** The members to ask, one after the other. */
  readonly donors: readonly NodeId[];
  /** The donors that were asked, with the bytes received from each at the time of the request and at the last check. */
  readonly askedDonors: Map<NodeId, { readonly firstBytes: number; lastBytes: number }>;
  nextDonorAt: Millis;
  giveUpAt: Millis;
  hasResponseBegun: boolean;
  /** Cancels the timer for the next check of this request. */
  cancel: Cancel;
}

/** A ping that has not been answered yet. */
interface OpenPing {
  readonly askedAt: Millis;
  /** Returns true until the peer's link has acknowledged the ping. */
  readonly isUnderWay: () => boolean;
  /** The byte counters of the ping's channel at the last check. */
  progress: LinkProgress;
}

/** This member's effort to have a path to a peer. Once begun, it lasts for as long as the peer is in the group. */
interface Search {
  readonly startedAt: Millis;
  /** When the direct path was last lost, or else `startedAt`. `relayAfterMs` is measured from here. */
  readonly directMissingSince: Millis;
}

/** One other member of one group. */
export interface Peer {
  readonly id: NodeId;
  member: TrackerMember;
  /**
   * Limits the rate of the peer's messages. A queued message is not acknowledged, which applies backpressure to the
   * peer. If the queue is full, the message is dropped and the peer retransmits it. A flood thus delays only its
   * sender.
   */
  readonly inbound: PacedQueue;
  /** How many of the peer's frames `inbound` has delayed or dropped so far. */
  readonly flood: { delayed: number; dropped: number };
  readonly channels: { direct?: Channel | undefined; relay?: Channel | undefined };
  /** The backoff for hellos on each kind of path: the number of attempts so far, and the earliest time of the next. */
  readonly greeting: Record<ChannelKind, { count: number; at: Millis }>;
  /** Undefined until this member first looks for a path to the peer. */
  search: Search | undefined;
  /** When this member last heard from the peer, over any path. */
  heardAt: Millis | undefined;
  /** When each path last showed signs of life. A relayed frame does not prove that the direct path still works. */
  readonly heardOver: Record<ChannelKind, Millis>;
  /** When to ping it next. */
  pingAt: Millis;
  ping: OpenPing | undefined;
  /** True once this member has noticed that the peer does not use the same encryption key. */
  hasOtherKey: boolean;
  /** The kind of path that is in use. */
  path: PeerPath;
  /** The round-trip time and the clock offset that each of the last `samplesMax` pings measured. */
  samples: readonly { readonly rttMs: Millis; readonly offsetMs: Millis }[];
  /** The smoothed round-trip time. */
  rttMs: Millis | undefined;
  /**
   * Add this to a time of the peer's monotonic clock to get the time of this member's clock. It is estimated as in NTP
   * (RFC 5905 §8). The error is at most half the round-trip time, so the fastest of the `samples` is used.
   */
  offsetMs: Millis | undefined;
}

type Listener = (peer: Address) => void;

/**
 * Presents the paths of a group to `@grp/ordering` as its network. A member's address there is its id, which stays the
 * same if the member moves or is reached through the tracker.
 *
 * `openGroup` sets `send`. `receive`, `writable` and `reset` hold the ordering's listeners, which the group calls.
 */
class OrderingLinks implements Links {
  readonly self: Address;
  readonly flush: () => void;
  send: Links['send'] = () => false;
  receive: (from: Address, message: Uint8Array) => void = () => {};
  writable: Listener = () => {};
  reset: Listener = () => {};
  readonly #shared: Shared;
  readonly #peers: ReadonlyMap<string, Peer>;

  constructor(self: NodeId, shared: Shared, peers: ReadonlyMap<string, Peer>) {
    this.self = addressOf(self);
    this.flush = shared.flush;
    this.#shared = shared;
    this.#peers = peers;
  }

  track(id: Address): () => boolean {
    const channel = channelOf(this.#peers.get(id));
    return channel === undefined ? () => false : this.#shared.channels.track(channel);
  }

  progress(id: Address): { readonly receivedBytes: number; readonly isReceiving: boolean } {
    return this.#shared.channels.progress(channelOf(this.#peers.get(id)));
  }

  onReceive(listener: (from: Address, message: Uint8Array) => void): Cancel {
    this.receive = listener;
    return () => {
      this.receive = () => {};
    };
  }

  onWritable(listener: Listener): Cancel {
    this.writable = listener;
    return () => {
      this.writable = () => {};
    };
  }

  onReset(listener: Listener): Cancel {
    this.reset = listener;
    return () => {
      this.reset = () => {};
    };
  }
}

/** Returns the channel on which to send to a peer: the direct one if there is one, and otherwise the relayed one. */
export function channelOf(peer: Peer | undefined): Channel | undefined {
  return peer?.channels.direct ?? peer?.channels.relay;
}

/** The address of a member for `@grp/ordering`, which is its id. */
export function addressOf(id: NodeId): Address {
  return id as string as Address;
}
