// The state that a member keeps for one group, and the management of its paths to the other members ("peers"). The
// functions here, in group-session.ts and in history.ts take this `GroupState` as their first argument.
//
// The "tracker" is the server that publishes the group's "views", which are numbered member lists. The "ordering"
// (`@grp/ordering`) multicasts the group's messages. In total order, one member, the "sequencer", normally orders them.
//
// A "channel" is a session with one address on a "link", which delivers "frames" reliably over datagrams. A "path" is a
// channel on which a peer has authenticated itself, in a handshake that starts with a "hello" (channels.ts). It is
// either direct or relayed by the tracker, and the direct one is preferred.
//
// To "seek" a peer is to look for a path to it. A timer runs `checkPaths`, which moves each peer through these stages:
//
// 1. Not sought. In a group of more than 17, a member at first seeks only the oldest members, because handshakes
//    between all pairs are expensive (docs/adr/0019). It seeks the others on demand, or gradually in the background.
// 2. Sought. The member greets the peer, which means that it sends hellos, with exponential backoff. After
//    `relayAfterMs` without a direct path, it also greets the peer through the tracker.
// 3. Connected. The two members ping each other in turns, which also measures the offset between their clocks. A path
//    that stays silent for `silentMs` is dropped, and the peer is sought again.
//
// A sought peer that has been silent for `silentMs` is a "suspect". While the tracker is unreachable, a majority of the
// members can agree on a view without the suspects.
//
// This file also has `pacedQueue`, which limits the rate of incoming and outgoing messages.
import type { Address, Cancel, Clock, Driver, Logger, Millis, NodeId, OpenOptions, Random } from '@grp/core';
import { joined } from '@grp/core/internal';
import { TokenBucket, type BucketRate } from '@grp/core/wire';
import type { LinkProgress } from '@grp/link';
import type { Links, Ordering } from '@grp/ordering';
import { decodeMessage } from '@grp/ordering/internal';
import type { GroupOrder, Signer, TrackerClient, TrackerCrypto, TrackerMember } from '@grp/tracker';
import { foldName, LatencyHistogram, type AgreementInput } from '@grp/tracker/internal';
import { reachableAddress } from './addresses.ts';
import type { Departure, GroupStatus, MessengerEvent, PeerPath } from './api.ts';
import type { Channel, ChannelKind, Channels, Door } from './channels.ts';
import type { MessengerConfig } from './config.ts';
import type { Refusals } from './errors.ts';
import {
  decodePing,
  decodePong,
  encodePing,
  encodePong,
  frameHead,
  type FrameKind,
  type KeptMessage,
} from './frames.ts';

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
  door!: Door;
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
  came: string[] = [];
  went: Departure[] = [];

  readonly peers = new Map<NodeId, Peer>();
  /** Members that have been silent for too long. */
  suspects: readonly NodeId[] = [];
  /** Cancels the timer for the next run of `checkPaths`. */
  cancelCheck: Cancel | undefined;
  /** When the next run of `checkPaths` is due. */
  checkAt: Millis = Infinity;
  /** When `checkPaths` last ran late, which suggests that this process is overloaded. See `isBusy`. */
  busyAt: Millis = -Infinity;
  /** When a peer was last added. */
  joinedAt: Millis = 0;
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
  asks: { readonly from: NodeId; readonly view: number; readonly count: number }[] = [];
  /** Set while this member waits for the history. New messages wait in `held`. */
  asking: Asking | undefined;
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
export interface Asking {
  readonly view: number;
  /** The members to ask, one after the other. */
  readonly donors: readonly NodeId[];
  /** The donors that were asked, with the bytes received from each at the time of the request and at the last check. */
  readonly asked: Map<NodeId, { readonly firstBytes: number; lastBytes: number }>;
  /** When to ask the next donor. */
  nextAt: Millis;
  /** When to give up. */
  until: Millis;
  /** A response has begun to arrive. */
  hasBegun: boolean;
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
  /** When the search for a path began, or when the direct path was last lost. `relayAfterMs` is measured from here. */
  alone: Millis;
  /** When this member began to seek the peer, or Infinity if it has not begun yet. */
  since: Millis;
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
function channelOf(peer: Peer | undefined): Channel | undefined {
  return peer?.channels.direct ?? peer?.channels.relay;
}

/** The address of a member for `@grp/ordering`, which is its id. */
export function addressOf(id: NodeId): Address {
  return id as string as Address;
}

/** How long a paced queue waits before it offers a refused message again. */
const retryMs = 20;

export type PacedQueue = ReturnType<typeof pacedQueue>;

/**
 * Creates a FIFO queue that is rate-limited by a token bucket, with one token for each byte. The caller first tries
 * `isDue`, and handles the message itself if that returns true. Otherwise it queues the message with `hold`.
 * @param overheadBytes what each message costs in addition to its length
 * @param take receives each queued message in its turn, and returns false to have it offered again later
 */
export function pacedQueue(
  { clock, config }: Shared,
  rate: BucketRate,
  overheadBytes: number,
  take: (bytes: Uint8Array) => boolean,
) {
  const bucket = new TokenBucket(rate.burst);
  const onEmpty: (() => void)[] = [];
  let waiting: Uint8Array[] = [];
  let waitingBytes = 0;
  /** True if the tokens for the first waiting message are already taken, so that a retry does not pay twice. */
  let isPaid = false;
  let cancel: Cancel | undefined;

  const pay = ({ length }: Uint8Array): boolean => bucket.take(clock.now(), rate, length + overheadBytes) === 0;
  const notifyEmpty = (): void => {
    for (const resolve of onEmpty.splice(0)) resolve();
  };

  function scheduleDrain(): void {
    const [next] = waiting;
    if (next === undefined || cancel !== undefined) return;
    const now = clock.now();
    const waitMs = isPaid ? retryMs : bucket.wait(now, rate, next.length + overheadBytes);
    cancel = clock.wakeAt(now + Math.max(1, waitMs), () => {
      cancel = undefined;
      drain();
    });
  }

  function drain(): void {
    let count = 0;
    for (const bytes of waiting) {
      isPaid ||= pay(bytes);
      if (!isPaid || !take(bytes)) break;
      isPaid = false;
      waitingBytes -= bytes.length;
      count++;
    }
    waiting.splice(0, count);
    if (waiting.length === 0) notifyEmpty();
    scheduleDrain();
  }

  return {
    get bytes(): number {
      return waitingBytes;
    },
    /** The number of waiting messages. */
    get count(): number {
      return waiting.length;
    },
    /** Returns true if the message may bypass the queue. In that case, this call has also taken its tokens. */
    isDue: (bytes: Uint8Array): boolean => waiting.length === 0 && pay(bytes),
    /** Adds a message to the queue. Returns false if the queue is full. */
    hold(bytes: Uint8Array): boolean {
      if (waitingBytes + bytes.length > config.heldBytesMax) return false;
      waiting.push(bytes);
      waitingBytes += bytes.length;
      scheduleDrain();
      return true;
    },
    /** Resolves when the queue is empty. */
    async emptied(): Promise<void> {
      if (waiting.length > 0) await new Promise<void>((resolve) => onEmpty.push(resolve));
    },
    /** Drops the waiting messages, and returns them. */
    close(): readonly Uint8Array[] {
      const dropped = waiting;
      cancel?.();
      waiting = [];
      waitingBytes = 0;
      notifyEmpty();
      return dropped;
    },
  };
}

/** With more peers than this, each is pinged less often, so that a member's total ping traffic stays constant. */
const pacePeers = 16;

/** Returns the factor by which `pingMs` and `silentMs` are stretched: 1 for up to 16 peers, and 4 for 64 peers. */
function paceOf({ peers }: GroupState): number {
  return Math.max(1, peers.size / pacePeers);
}

/**
 * How many of the oldest members ("elders") every member seeks immediately, even in a large group. The elders lead view
 * changes and supply the history.
 */
const eldersMax = 3;

/** Updates `peers` to match the members of the current view and their addresses, and starts to seek new peers. */
export function setPeers(group: GroupState, members: readonly TrackerMember[]): void {
  const { self, peers } = group;
  const now = group.shared.clock.now();
  const memberCount = members.length;

  // Add the new members, and update those whose details have changed.
  for (const member of members) {
    const known = peers.get(member.id);
    if (known?.member === member || member.id === self) continue;
    if (known === undefined) {
      peers.set(member.id, newPeer(group, member));
      group.joinedAt = now;
    } else {
      const isMoved = known.member.address !== member.address || known.member.reflexive !== member.reflexive;
      known.member = member;
      // Reset the backoff, so that the new address is tried immediately.
      if (isMoved) known.greeting.direct = { count: 0, at: 0 };
    }
  }

  // Remove the peers that have left. Every other member of the view is a peer by now. If the view has five members,
  // including this one, nobody is left to remove once there are only four peers.
  const memberIds = new Set(peers.size < memberCount ? [] : members.map(({ id }) => id));
  for (const [id, { inbound }] of peers) {
    if (peers.size < memberCount) break;
    if (memberIds.has(id)) continue;
    inbound.close();
    peers.delete(id);
  }
  group.shared.paceAcks();

  const elders = members.slice(0, eldersMax).map(({ id }) => id);
  // In a small group, every member seeks all others. In a large group, only the elders do.
  const shouldSeekAll = memberCount <= pacePeers + 1 || elders.includes(self);
  group.rank = members.findIndex(({ id }) => id === self);
  for (const id of shouldSeekAll ? peers.keys() : elders) seek(peers.get(id), now);
  checkPaths(group);
}

/** Marks a peer as sought, unless it already is. `checkPaths` then greets it. */
function seek(peer: Peer | undefined, now: Millis): void {
  if (peer?.since === Infinity) peer.since = peer.alone = now;
}

function newPeer({ shared, links }: GroupState, member: TrackerMember): Peer {
  const { clock, config } = shared;
  const { id } = member;
  const now = clock.now();
  const rate = { perSecond: config.receiveBytesPerSecond, burst: config.receiveBytesBurst };
  return {
    id,
    member,
    inbound: pacedQueue(shared, rate, 0, (bytes) => {
      links.receive(addressOf(id), bytes);
      return true;
    }),
    flood: { delayed: 0, dropped: 0 },
    channels: {},
    greeting: { direct: { count: 0, at: 0 }, relay: { count: 0, at: 0 } },
    alone: Infinity,
    since: Infinity,
    heardAt: undefined,
    heardOver: { direct: now, relay: now },
    pingAt: now + config.pingMs,
    ping: undefined,
    hasOtherKey: false,
    path: 'none',
    samples: [],
    rttMs: undefined,
    offsetMs: undefined,
  };
}

/**
 * Sends a frame to a peer. Returns false if there is no path or the link's queue is full. If the peer has not been
 * sought yet, this starts the search.
 */
export function sendFrame(group: GroupState, id: NodeId, kind: FrameKind, body: Uint8Array): boolean {
  const peer = group.peers.get(id);
  const channel = channelOf(peer);
  if (channel === undefined) {
    // The peer is unknown, or is already being sought.
    if (peer?.since !== Infinity) return false;
    const now = group.shared.clock.now();
    seek(peer, now);
    greet(group, peer, 'direct', now);
    return false;
  }
  if (group.framed?.body !== body) {
    const head = group.frameHeads.get(kind) ?? frameHead(kind, group.folded);
    group.frameHeads.set(kind, head);
    group.framed = { body, frame: joined([head, body]) };
  }
  return group.shared.channels.send(channel, group.framed.frame);
}

/**
 * Sends a frame for `@grp/ordering`. Returns false if the link's queue is full, which stops the ordering from sending
 * new messages to any member. A frame for a peer without a path is instead treated as sent and lost, so that one
 * unreachable peer does not stall the others. `announcePathChange` triggers the retransmission once there is a path.
 */
export function sendOrdering(group: GroupState, id: NodeId, bytes: Uint8Array): boolean {
  return sendFrame(group, id, 'ordering', bytes) || channelOf(group.peers.get(id)) === undefined;
}

/** Passes a peer's frame to the ordering. If the peer is over its rate limit, new messages are queued or dropped. */
export function onOrdering({ links }: GroupState, { id, inbound, flood }: Peer, bytes: Uint8Array): void {
  if (inbound.isDue(bytes) || !carriesSendersMessages(bytes)) links.receive(addressOf(id), bytes);
  else if (inbound.hold(bytes)) flood.delayed++;
  else flood.dropped++;
}

/**
 * Whether an ordering frame carries new messages of the peer that sent it. Only such frames are delayed by the rate
 * limit. Delaying a response, such as an ack, would hold up another member's message.
 *
 * A peer sends its messages either to the sequencer in a `submit` frame, or to all members in a `data` frame. But a
 * `data` frame with a non-empty `vector` comes from the sequencer and carries the messages of all members, which the
 * sequencer has already limited.
 */
function carriesSendersMessages(bytes: Uint8Array): boolean {
  const message = decodeMessage(bytes);
  return message.type === 'submit' || (message.type === 'data' && message.vector.length === 0);
}

/**
 * Starts to use a channel on which a peer has authenticated itself. It replaces an older channel of the same kind,
 * because the peer may have moved.
 */
export function onReady(group: GroupState, id: NodeId, channel: Channel): void {
  const peer = group.peers.get(id);
  // The peer is unknown if the view that contains it has not arrived yet.
  if (peer === undefined || peer.channels[channel.kind] === channel) return;
  peer.channels[channel.kind] = channel;
  // The peer may have started this handshake. Mark it as sought, so that this side also replaces the path if it is
  // lost.
  seek(peer, group.shared.clock.now());
  peer.greeting[channel.kind] = { count: 0, at: 0 };
  peer.heardAt = peer.heardOver[channel.kind] = group.shared.clock.now();
  // A new relayed channel must not restart a ping that is pending on the direct path. That would reset the ping's
  // timeout, and a dead direct path might never be dropped.
  if (channel.kind === 'direct' || peer.channels.direct === undefined) ping(group, peer);
  announcePathChange(group, peer);
}

/** Stops using a channel that has ended, and looks for another path to the peer. */
export function onLost(group: GroupState, id: NodeId, channel: Channel): void {
  const peer = group.peers.get(id);
  if (peer?.channels[channel.kind] !== channel) return; // a newer channel is in use
  peer.channels[channel.kind] = undefined;
  if (channel.kind === 'direct') peer.alone = group.shared.clock.now();
  if (peer.channels.direct === undefined) peer.ping = undefined;
  announcePathChange(group, peer);
  checkPaths(group);
}

/**
 * Call this after a peer's channels have changed. It tells the ordering that frames to or from the peer may have been
 * lost, so that it retransmits them, and emits a `path` event if the kind of path is different now.
 */
function announcePathChange({ shared, group, links, nicks }: GroupState, peer: Peer): void {
  const { id, path: before } = peer;
  const path: PeerPath = channelOf(peer)?.kind ?? 'none';
  peer.path = path;
  links.reset(addressOf(id));
  if (path !== 'none') links.writable(addressOf(id));
  if (path !== before) shared.emit({ type: 'path', group, nick: nicks.get(id) ?? id, path });
}

/** Sends a ping on the peer's current path. It replaces any pending ping, whose pong is then ignored. */
function ping(group: GroupState, peer: Peer): void {
  const { clock, config, channels } = group.shared;
  const now = clock.now();
  const channel = channelOf(peer);
  peer.ping = undefined;
  if (channel === undefined || !sendFrame(group, peer.id, 'ping', encodePing({ askedAt: now }))) return;
  // The peer waits for one interval after this ping (see `onPing`). Waiting for 1.5 intervals lets the peer go next, so
  // that the two take turns and both can measure the clock offset.
  peer.pingAt = now + 1.5 * config.pingMs * paceOf(group);
  peer.ping = { askedAt: now, isUnderWay: channels.track(channel), progress: channels.progress(channel) };
}

export function onPing(group: GroupState, peer: Peer, body: Uint8Array): void {
  const { clock, config } = group.shared;
  const request = decodePing(body);
  if (request === undefined) return;
  const now = clock.now();
  // The peer is evidently alive, so this member can postpone its next ping.
  peer.pingAt = Math.max(peer.pingAt, now + config.pingMs * paceOf(group));
  sendFrame(group, peer.id, 'pong', encodePong({ ...request, answeredAt: now }));
}

const samplesMax = 16;

/** Updates the estimates of the round-trip time and of the offset to the peer's clock. */
export function onPong({ shared }: GroupState, peer: Peer, body: Uint8Array): void {
  const pong = decodePong(body);
  // Accept only the response to the pending ping. Otherwise a peer could forge the measurements with unsolicited pongs.
  if (pong === undefined || pong.askedAt !== peer.ping?.askedAt) return;
  const now = shared.clock.now();
  const rttMs = now - pong.askedAt;
  peer.ping = undefined;
  peer.samples = [
    ...peer.samples.slice(1 - samplesMax),
    { rttMs, offsetMs: (pong.askedAt + now) / 2 - pong.answeredAt },
  ];
  peer.offsetMs = peer.samples.toSorted((a, b) => a.rttMs - b.rttMs)[0]?.offsetMs;
  // Smooth the round-trip time with the same weights as TCP (RFC 6298).
  peer.rttMs = peer.rttMs === undefined ? rttMs : peer.rttMs * 0.875 + rttMs * 0.125;
}

/**
 * Checks the paths to all peers, and schedules the next check. It must also be called when the tracker is lost or comes
 * back. Without the tracker, the relay is unavailable, and all peers are sought so that failed ones can be detected.
 */
export function checkPaths(group: GroupState): void {
  const { clock, config, tracker } = group.shared;
  const now = clock.now();
  if (now > group.checkAt + config.helloMs / 2) group.busyAt = now;
  group.cancelCheck?.();
  group.cancelCheck = undefined;
  if (group.isClosed) return;

  const isTrackerLost = tracker.state !== 'ready';
  let isSearching = isTrackerLost;
  seekInTurn(group, now);
  for (const peer of group.peers.values()) {
    if (isTrackerLost) seek(peer, now);
    checkPeer(group, peer, now);
    if (peer.channels.direct === undefined && peer.since < Infinity) isSearching = true;
  }
  reportSuspects(group);

  // Check more often while a direct path or the tracker is missing.
  if (group.peers.size === 0) return;
  const waitMs = isSearching ? Math.min(config.helloMs, config.pingMs) : config.pingMs;
  group.checkAt = now + waitMs;
  group.cancelCheck = clock.wakeAt(group.checkAt, () => checkPaths(group));
}

/**
 * The maximum number of concurrent background searches. Each handshake costs both sides two signature checks, and a
 * higher limit stalls a process that runs a hundred members.
 */
const searchesMax = 2;

/**
 * Gradually seeks the remaining peers of a large group. It begins once nobody has joined for one ping interval, which
 * by default is n/16 seconds with n peers. Each member starts with its successor in the view, which spreads the load.
 *
 * A new search starts only while fewer than `searchesMax` are open, so the pace adapts to busy peers. A search that
 * gets no response frees its slot after `silentMs`.
 */
function seekInTurn(group: GroupState, now: Millis): void {
  const { pingMs, silentMs } = group.shared.config;
  if (now < group.joinedAt + pingMs * paceOf(group)) return;
  const peers = [...group.peers.values()];
  const inTurn = [...peers.slice(group.rank), ...peers.slice(0, group.rank)];
  const pathless = inTurn.filter((peer) => channelOf(peer) === undefined);
  const unsought = pathless.filter(({ since }) => since === Infinity);
  const searching = pathless.filter(({ since }) => since <= now && now < since + silentMs);
  for (const peer of unsought.slice(0, Math.max(0, searchesMax - searching.length))) seek(peer, now);
}

/**
 * Whether `checkPaths` has recently run late. Responses may then be waiting unread in the socket, so this member must
 * not conclude that a path is silent.
 */
function isBusy({ busyAt, shared }: GroupState, now: Millis): boolean {
  return now < busyAt + shared.config.pingMs;
}

/**
 * Treats progress on the link as a sign of life while a ping is pending, because the ping or its pong may be queued
 * behind large frames. For example, sending 32 KB to each of nine members through the tracker takes five seconds, and
 * no complete frame arrives in that time.
 */
function noteProgress({ shared }: GroupState, peer: Peer, channel: Channel, now: Millis): void {
  if (peer.ping === undefined) return;
  const before = peer.ping.progress;
  const progress = shared.channels.progress(channel);
  peer.ping.progress = progress;

  const hasSent = progress.acknowledgedBytes > before.acknowledgedBytes && peer.ping.isUnderWay();
  const hasReceived = progress.receivedBytes > before.receivedBytes;
  if (hasSent || hasReceived) peer.heardOver[channel.kind] = now;
  // The channel is shared by all groups. Complete frames of another group show that the path works, but not that the
  // peer is still in this group. An incomplete frame could belong to any group.
  if (hasSent || (hasReceived && progress.isReceiving)) peer.heardAt = now;
}

/** Whether a ping is pending, and its path has shown no sign of life for `silentMs` (longer in a large group). */
function isSilent(group: GroupState, peer: Peer, { kind }: Channel, now: Millis): boolean {
  if (peer.ping === undefined || isBusy(group, now)) return false;
  const since = Math.max(peer.ping.askedAt, peer.heardOver[kind]);
  return now - since >= group.shared.config.silentMs * paceOf(group);
}

/** Pings a peer or drops its silent path, and keeps greeting a sought peer until there is a direct path. */
function checkPeer(group: GroupState, peer: Peer, now: Millis): void {
  const { config, channels, tracker } = group.shared;
  const { alone } = peer;
  const { direct, relay } = peer.channels;
  const current = direct ?? relay;
  if (current !== undefined) {
    noteProgress(group, peer, current, now);
    if (isSilent(group, peer, current, now)) return channels.drop(current); // `onLost` then looks for another path
    if (peer.ping === undefined && now >= peer.pingAt) ping(group, peer);
  }

  if (direct !== undefined || peer.since === Infinity) return;
  greet(group, peer, 'direct', now);
  if (relay === undefined && tracker.state === 'ready' && now - alone >= config.relayAfterMs && !isBusy(group, now)) {
    greet(group, peer, 'relay', now);
  }
}

/** Starts a handshake on the given kind of path, unless the backoff since the last attempt is still running. */
function greet(group: GroupState, peer: Peer, kind: ChannelKind, now: Millis): void {
  const { folded, shared } = group;
  const { channels, config } = shared;
  const greeting = peer.greeting[kind];
  if (now < greeting.at) return;
  // The delay doubles with each attempt, up to eight times `helloMs`.
  greeting.at = now + config.helloMs * 2 ** Math.min(greeting.count++, 3);
  // `reflexive` is the peer's address as seen from outside its NAT. Either address may work, so both are tried.
  const { address, reflexive = address } = peer.member;
  const addresses: readonly Address[] =
    kind === 'relay'
      ? [addressOf(peer.id)]
      : [address, reflexive].map((one) => reachableAddress(one, shared.trackerAddress));
  for (const to of new Set(addresses)) {
    if (kind === 'direct' && !isBusy(group, now)) channels.dropIfSilent(kind, to, config.silentMs * paceOf(group));
    channels.greet(kind, to, { group: folded, id: peer.id });
  }
}

/** Recomputes the suspects, and tells the agreement and the ordering if they have changed. */
function reportSuspects(group: GroupState): void {
  const { clock, config } = group.shared;
  const silentSince = clock.now() - config.silentMs * paceOf(group);
  const silent = [...group.peers.values()].filter(
    ({ heardAt, since }) => Math.max(heardAt ?? since, since) <= silentSince,
  );
  const suspects = silent.map(({ id }) => id);
  if (suspects.join() === group.suspects.join()) return;
  group.suspects = suspects;
  group.agreement.push({ type: 'suspects', members: suspects });
  holdMinority(group);
}

/**
 * Pauses the sequencer, if this member is one, while the unsuspected members are not a majority. The rest of the group
 * may be continuing without this member, and would never deliver the messages that it orders.
 */
export function holdMinority({ shared, folded, suspects, ordering }: GroupState): void {
  const memberCount = shared.tracker.group(folded)?.view.members.length ?? 0;
  ordering.hold(2 * (memberCount - suspects.length) <= memberCount);
}

/** Stops the path checks for good, and drops all peers together with their queued messages. */
export function closePeers(group: GroupState): void {
  group.isClosed = true;
  group.cancelCheck?.();
  for (const { inbound } of group.peers.values()) inbound.close();
  group.peers.clear();
  group.shared.paceAcks();
}
