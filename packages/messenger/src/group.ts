import type { Address, Cancel, Clock, Driver, Logger, Millis, NodeId, OpenOptions, Random } from '@grp/core';
import { joined, TokenBucket, type BucketRate } from '@grp/core/wire';
import type { LinkProgress } from '@grp/link';
import type { Links, Ordering } from '@grp/ordering';
import { decodeMessage } from '@grp/ordering/protocol';
import type { GroupOrder, Signer, TrackerClient, TrackerCrypto, TrackerMember } from '@grp/tracker';
import { foldName, LatencyHistogram, type AgreementInput } from '@grp/tracker/protocol';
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

// What a member knows about one of its groups. The rules are functions in the other files: each takes this state first.

/** What all groups of one messenger share. */
export interface Shared {
  readonly tracker: TrackerClient;
  readonly trackerAddress: string;
  readonly channels: Channels;
  readonly refusals: Refusals;
  readonly signer: Signer;
  readonly crypto: TrackerCrypto;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly onError: OpenOptions['onError'];
  readonly config: MessengerConfig;
  readonly defer: ((callback: () => void) => void) | undefined;
  /** Sends at once what would be sent at the end of this turn. */
  readonly flush: () => void;
  /** Tells the links the size of the largest group, so that one ack confirms several of its messages. */
  readonly paceAcks: () => void;
  readonly emit: (event: MessengerEvent) => void;
  readonly isIgnored: (nick: string) => boolean;
}

/** This member in one group, under one id. */
export class GroupState {
  readonly shared: Shared;
  readonly self: NodeId;
  /** The name as people write it, and the folded one for comparisons. */
  readonly group: string;
  readonly folded: string;
  readonly order: GroupOrder;
  /** What stays when this member gets a new id. */
  readonly past: Past;
  door!: Door;
  ordering!: Ordering;
  /** Own messages, as fast as the other members take them. A flood waits here and does not delay the others' messages. */
  outgoing!: PacedQueue;
  /** Agrees on views with the other members while the tracker is lost. */
  agreement!: Driver<AgreementInput>;
  readonly links: OrderingLinks;
  status: GroupStatus = 'joining';
  isBlocked = false;
  /** The nick for each id, also of members that have left, because their last messages may still arrive. */
  readonly nicks = new Map<NodeId, string>();
  /** Those of them whose last known role lets them speak in a moderated group. */
  readonly speakers = new Set<NodeId>();
  /** Members that joined or left since the last installed view. */
  came: string[] = [];
  went: Departure[] = [];

  readonly peers = new Map<NodeId, Peer>();
  /** Members that have been silent for too long. */
  suspects: readonly NodeId[] = [];
  cancelCheck: Cancel | undefined;
  /** When it checks all paths next. */
  checkAt: Millis = Infinity;
  /** When it was last too busy to look in time. */
  busyAt: Millis = -Infinity;
  /** When another member last joined, and the rank of this one. */
  joinedAt: Millis = 0;
  rank = 0;
  isClosed = false;
  readonly frameHeads = new Map<FrameKind, Uint8Array>();
  /** The last body that was sent, and its frame. */
  framed: { readonly body: Uint8Array; readonly frame: Uint8Array } | undefined;

  /** The total order is that of ISIS. */
  isIsis = false;
  /** The last installed view. */
  installed = 0;
  /** Since then, the tracker has made views that this member has not seen. */
  hasMissedViews = false;
  /** The sequence of the last own message that was reported as possibly lost. */
  lastReported = 0;
  /** Members that want the history before a view that is not installed here. */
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

/** The history and the measurements of one member in one group. */
export class Past {
  /** The last messages, in the group's order. */
  readonly history: KeptMessage[] = [];
  readonly forgotten = new Map<NodeId, Forgotten>();
  unread = 0;
  /** This member may have missed messages, and reports that with its next view. */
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

/** The messages of one sender that have left the history: the last one, and the latest time of any. */
export interface Forgotten {
  readonly last: KeptMessage;
  readonly latestMs: Millis;
}

/** The request for the history of the group. */
export interface Asking {
  readonly view: number;
  /** The members to ask, one after the other. */
  readonly donors: readonly NodeId[];
  /** Those that were asked, with the bytes that had arrived from each: at that time, and at the last check. */
  readonly asked: Map<NodeId, { readonly firstBytes: number; lastBytes: number }>;
  /** When to ask the next one, and when to give up. */
  nextAt: Millis;
  until: Millis;
  /** A response has begun to arrive. */
  hasBegun: boolean;
  cancel: Cancel;
}

/** A ping that has no response yet. */
interface OpenPing {
  readonly askedAt: Millis;
  readonly isUnderWay: () => boolean;
  /** Of its channel, at the last check. */
  progress: LinkProgress;
}

/** One other member of one group. */
export interface Peer {
  readonly id: NodeId;
  member: TrackerMember;
  /**
   * Its messages, at a limited rate. While they wait here, their sender gets no acknowledgement and slows down. What does
   * not fit is dropped, and the sender sends it again. So a flood costs only its sender.
   */
  readonly inbound: PacedQueue;
  /** Messages that had to wait or were dropped since the start. */
  readonly flood: { delayed: number; dropped: number };
  readonly channels: { direct?: Channel | undefined; relay?: Channel | undefined };
  readonly greeting: Record<ChannelKind, { count: number; at: Millis }>;
  /** Since when this member looks for a path, or when the direct channel was lost. */
  alone: Millis;
  /** When this member began to look for a path; Infinity: it does not look yet. */
  since: Millis;
  heardAt: Millis | undefined;
  /** The same for each path. Frames through the tracker do not show that the direct path still works. */
  readonly heardOver: Record<ChannelKind, Millis>;
  /** When to ping it next. */
  pingAt: Millis;
  ping: OpenPing | undefined;
  path: PeerPath;
  /** The last pings: the round trip, and the difference between the clocks of the two members. */
  samples: readonly { readonly rttMs: Millis; readonly offsetMs: Millis }[];
  /** Smoothed round trip. */
  rttMs: Millis | undefined;
  /**
   * Added to the other member's monotonic clock, it gives the time of this one, as in NTP (RFC 5905 §8). The error is at
   * most half of the round trip, so the fastest of the last sixteen pings is used.
   */
  offsetMs: Millis | undefined;
}

type Listener = (peer: Address) => void;

/**
 * The network for `@grp/ordering`. The address of a member is its id, so it stays the same if the member moves or is
 * reached through the tracker.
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

/** The channel that carries the frames to a member. */
function channelOf(peer: Peer | undefined): Channel | undefined {
  return peer?.channels.direct ?? peer?.channels.relay;
}

/** The address of a member for `@grp/ordering`, which is its id. */
export function addressOf(id: NodeId): Address {
  return id as string as Address;
}

/** The wait before the queue tries again when there was no room. */
const retryMs = 20;

export type PacedQueue = ReturnType<typeof pacedQueue>;

/**
 * Passes messages on at a limited rate. The others wait here, in order.
 * @param overheadBytes the costs of each message in addition to its bytes
 * @param take passes on a message when it is its turn; false: there is no room now, so the queue tries again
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
  /** The tokens for the first waiting message are already taken. */
  let isPaid = false;
  let cancel: Cancel | undefined;

  const pay = ({ length }: Uint8Array): boolean => bucket.take(clock.now(), rate, length + overheadBytes) === 0;
  const notifyEmpty = (): void => {
    for (const resolve of onEmpty.splice(0)) resolve();
  };

  function arm(): void {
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
    arm();
  }

  return {
    get bytes(): number {
      return waitingBytes;
    },
    /** The number of waiting messages. */
    get count(): number {
      return waiting.length;
    },
    /** True: the message need not wait, and its tokens are taken. */
    isDue: (bytes: Uint8Array): boolean => waiting.length === 0 && pay(bytes),
    /** Adds a message to the queue. False: the queue is full. */
    hold(bytes: Uint8Array): boolean {
      if (waitingBytes + bytes.length > config.heldBytesMax) return false;
      waiting.push(bytes);
      waitingBytes += bytes.length;
      arm();
      return true;
    },
    /** Resolves when no message waits. */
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

// The paths to the other members: finds and watches them, and replaces those that fall silent.

/** With more peers than this, each one is pinged less often, so that the traffic stays the same. */
const pacePeers = 16;

function paceOf({ peers }: GroupState): number {
  return Math.max(1, peers.size / pacePeers);
}

/** They lead changes of the group and pass on its history, so the others look for a path to them at once. */
const eldersMax = 3;

/** Sets the other members of the current view, with their current addresses. */
export function setPeers(group: GroupState, members: readonly TrackerMember[]): void {
  const { self, peers } = group;
  const now = group.shared.clock.now();
  const count = members.length;
  for (const member of members) {
    const known = peers.get(member.id);
    if (known?.member === member || member.id === self) continue;
    if (known === undefined) {
      peers.set(member.id, newPeer(group, member));
      group.joinedAt = now;
    } else {
      const isMoved = known.member.address !== member.address || known.member.reflexive !== member.reflexive;
      known.member = member;
      if (isMoved) known.greeting.direct = { count: 0, at: 0 };
    }
  }
  const here = new Set(peers.size < count ? [] : members.map(({ id }) => id));
  for (const [id, { inbound }] of peers) {
    if (peers.size < count) break; // nobody else has left
    if (here.has(id)) continue;
    inbound.close();
    peers.delete(id);
  }
  group.shared.paceAcks();
  const elders = members.slice(0, eldersMax).map(({ id }) => id);
  const areAllNear = count <= pacePeers + 1 || elders.includes(self);
  group.rank = members.findIndex(({ id }) => id === self);
  for (const id of areAllNear ? peers.keys() : elders) seek(peers.get(id), now);
  checkPaths(group);
}

/** From now on, looks for a path to this member. */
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
    path: 'none',
    samples: [],
    rttMs: undefined,
    offsetMs: undefined,
  };
}

/** False: there is no path to it yet, or no room. */
export function sendFrame(group: GroupState, id: NodeId, kind: FrameKind, body: Uint8Array): boolean {
  const peer = group.peers.get(id);
  const channel = channelOf(peer);
  if (channel === undefined) {
    if (peer?.since !== Infinity) return false;
    const now = group.shared.clock.now();
    seek(peer, now);
    greet(group, peer, 'direct', now);
    return false;
  }
  // A message to all members is encoded once.
  if (group.framed?.body !== body) {
    const head = group.frameHeads.get(kind) ?? frameHead(kind, group.folded);
    group.frameHeads.set(kind, head);
    group.framed = { body, frame: joined([head, body]) };
  }
  return group.shared.channels.send(channel, group.framed.frame);
}

/**
 * False: there is no room, and the ordering then sends nothing new to any member. So without a path, the frame counts as
 * lost instead. `settlePath` lets the ordering repeat it when there is one.
 */
export function sendOrdering(group: GroupState, id: NodeId, bytes: Uint8Array): boolean {
  return sendFrame(group, id, 'ordering', bytes) || channelOf(group.peers.get(id)) === undefined;
}

/** Messages of the ordering have arrived. */
export function onOrdering({ links }: GroupState, { id, inbound, flood }: Peer, bytes: Uint8Array): void {
  if (inbound.isDue(bytes) || !isOwnMessage(bytes)) links.receive(addressOf(id), bytes);
  else if (inbound.hold(bytes)) flood.delayed++;
  else flood.dropped++;
}

/**
 * Whether a frame has new messages of its sender. Only those wait. Other frames respond to somebody else's message, which would have
 * to wait for them, or have messages of all members from the sequencer, which has limited each of them.
 */
function isOwnMessage(bytes: Uint8Array): boolean {
  const message = decodeMessage(bytes);
  return message.type === 'submit' || (message.type === 'data' && message.vector.length === 0);
}

/** A member has been authenticated on a channel. The newest channel is used, because the member may have moved. */
export function onReady(group: GroupState, id: NodeId, channel: Channel): void {
  const peer = group.peers.get(id);
  if (peer === undefined || peer.channels[channel.kind] === channel) return; // the view with it is still to come
  peer.channels[channel.kind] = channel;
  seek(peer, group.shared.clock.now()); // a path that the other member has found is also replaced when it is lost
  peer.greeting[channel.kind] = { count: 0, at: 0 };
  peer.heardAt = peer.heardOver[channel.kind] = group.shared.clock.now();
  // A ping that waits on the direct path must keep its time, or a dead path would never be dropped.
  if (channel.kind === 'direct' || peer.channels.direct === undefined) ping(group, peer);
  settlePath(group, peer);
}

export function onLost(group: GroupState, id: NodeId, channel: Channel): void {
  const peer = group.peers.get(id);
  if (peer?.channels[channel.kind] !== channel) return; // a newer channel is in use
  peer.channels[channel.kind] = undefined;
  if (channel.kind === 'direct') peer.alone = group.shared.clock.now();
  if (peer.channels.direct === undefined) peer.ping = undefined;
  settlePath(group, peer);
  checkPaths(group);
}

/** Messages to or from this member may be lost. */
function settlePath({ shared, group, links, nicks }: GroupState, peer: Peer): void {
  const { id, path: before } = peer;
  const path: PeerPath = channelOf(peer)?.kind ?? 'none';
  peer.path = path;
  links.reset(addressOf(id));
  if (path !== 'none') links.writable(addressOf(id));
  if (path !== before) shared.emit({ type: 'path', group, nick: nicks.get(id) ?? id, path });
}

function ping(group: GroupState, peer: Peer): void {
  const { clock, config, channels } = group.shared;
  const now = clock.now();
  const channel = channelOf(peer);
  peer.ping = undefined;
  if (channel === undefined || !sendFrame(group, peer.id, 'ping', encodePing({ askedAt: now }))) return;
  // Longer than the other member waits, so that both take turns and measure their clocks.
  peer.pingAt = now + 1.5 * config.pingMs * paceOf(group);
  peer.ping = { askedAt: now, isUnderWay: channels.track(channel), progress: channels.progress(channel) };
}

export function onPing(group: GroupState, peer: Peer, body: Uint8Array): void {
  const { clock, config } = group.shared;
  const asked = decodePing(body);
  if (asked === undefined) return;
  const now = clock.now();
  // The member is there, so the own ping can wait.
  peer.pingAt = Math.max(peer.pingAt, now + config.pingMs * paceOf(group));
  sendFrame(group, peer.id, 'pong', encodePong({ ...asked, answeredAt: now }));
}

const samplesMax = 16;

/** Measures the round trip and the difference to the other member's clock. */
export function onPong({ shared }: GroupState, peer: Peer, body: Uint8Array): void {
  const pong = decodePong(body);
  // Accepts only responses to the last ping. Otherwise, a member could forge its clock.
  if (pong === undefined || pong.askedAt !== peer.ping?.askedAt) return;
  const now = shared.clock.now();
  const rttMs = now - pong.askedAt;
  peer.ping = undefined;
  peer.samples = [
    ...peer.samples.slice(1 - samplesMax),
    { rttMs, offsetMs: (pong.askedAt + now) / 2 - pong.answeredAt },
  ];
  peer.offsetMs = peer.samples.toSorted((a, b) => a.rttMs - b.rttMs)[0]?.offsetMs;
  peer.rttMs = peer.rttMs === undefined ? rttMs : peer.rttMs * 0.875 + rttMs * 0.125;
}

/**
 * Checks all paths now, and again later. Also called when the tracker is lost or back, because silent and relayed peers
 * are judged differently then.
 */
export function checkPaths(group: GroupState): void {
  const { clock, config, tracker } = group.shared;
  const now = clock.now();
  if (now > group.checkAt + config.helloMs / 2) group.busyAt = now;
  group.cancelCheck?.();
  group.cancelCheck = undefined;
  if (group.isClosed) return;
  const isAlone = tracker.state !== 'ready';
  let isSearching = isAlone;
  seekInTurn(group, now);
  for (const peer of group.peers.values()) {
    if (isAlone) seek(peer, now);
    checkPeer(group, peer, now);
    if (peer.channels.direct === undefined && peer.since < Infinity) isSearching = true;
  }
  reportSuspects(group);
  if (group.peers.size === 0) return;
  const waitMs = isSearching ? Math.min(config.helloMs, config.pingMs) : config.pingMs;
  group.checkAt = now + waitMs;
  group.cancelCheck = clock.wakeAt(group.checkAt, () => checkPaths(group));
}

/** Each handshake costs both sides two signature checks. With more at once, a hundred members in one process stall. */
const searchesMax = 2;

/**
 * In a large group, the search for the remaining paths begins n/16 seconds after the last member joined. Each member begins
 * with the one after itself. It starts a search only while fewer than `searchesMax` are open, so busy members slow the
 * search down. A search for a member that does not respond counts only for `silentMs`.
 */
function seekInTurn(group: GroupState, now: Millis): void {
  const { pingMs, silentMs } = group.shared.config;
  if (now < group.joinedAt + pingMs * paceOf(group)) return;
  const peers = [...group.peers.values()];
  const inTurn = [...peers.slice(group.rank), ...peers.slice(0, group.rank)];
  const pathless = inTurn.filter((peer) => channelOf(peer) === undefined);
  const unsought = pathless.filter(({ since }) => since === Infinity);
  const open = pathless.filter(({ since }) => since <= now && now < since + silentMs);
  for (const peer of unsought.slice(0, Math.max(0, searchesMax - open.length))) seek(peer, now);
}

/** Whether this member was late, so that it may not have read all responses. It must not take the others for silent. */
function isBusy({ busyAt, shared }: GroupState, now: Millis): boolean {
  return now < busyAt + shared.config.pingMs;
}

/**
 * A path is not silent while frames advance that are ahead of the ping or of its response. Example: a round of 32 KB to
 * each of nine members needs five seconds through the tracker, and no whole frame arrives in that time.
 */
function noteProgress({ shared }: GroupState, peer: Peer, channel: Channel, now: Millis): void {
  if (peer.ping === undefined) return;
  const before = peer.ping.progress;
  const progress = shared.channels.progress(channel);
  peer.ping.progress = progress;

  const hasSent = progress.acknowledgedBytes > before.acknowledgedBytes && peer.ping.isUnderWay();
  const hasReceived = progress.receivedBytes > before.receivedBytes;
  if (hasSent || hasReceived) peer.heardOver[channel.kind] = now;
  // Whole frames of another group do not show that the member is still in this one.
  if (hasSent || (hasReceived && progress.isReceiving)) peer.heardAt = now;
}

function isSilent(group: GroupState, peer: Peer, { kind }: Channel, now: Millis): boolean {
  if (peer.ping === undefined || isBusy(group, now)) return false;
  const since = Math.max(peer.ping.askedAt, peer.heardOver[kind]);
  return now - since >= group.shared.config.silentMs * paceOf(group);
}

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

/** Starts the authentication on a new path, if it is time for the next attempt. */
function greet(group: GroupState, peer: Peer, kind: ChannelKind, now: Millis): void {
  const { folded, shared } = group;
  const { channels, config } = shared;
  const greeting = peer.greeting[kind];
  if (now < greeting.at) return;
  greeting.at = now + config.helloMs * 2 ** Math.min(greeting.count++, 3);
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

function reportSuspects(group: GroupState): void {
  const { clock, config } = group.shared;
  const limit = clock.now() - config.silentMs * paceOf(group);
  const silent = [...group.peers.values()].filter(({ heardAt, since }) => Math.max(heardAt ?? since, since) <= limit);
  const suspects = silent.map(({ id }) => id);
  if (suspects.join() === group.suspects.join()) return;
  group.suspects = suspects;
  group.agreement.push({ type: 'suspects', members: suspects });
  holdMinority(group);
}

/** Without a majority, no messages are put in order: the others may continue without this member. */
export function holdMinority({ shared, folded, suspects, ordering }: GroupState): void {
  const memberCount = shared.tracker.group(folded)?.view.members.length ?? 0;
  ordering.hold(2 * (memberCount - suspects.length) <= memberCount);
}

export function closePeers(group: GroupState): void {
  group.isClosed = true;
  group.cancelCheck?.();
  for (const { inbound } of group.peers.values()) inbound.close();
  group.peers.clear();
  group.shared.paceAcks();
}
