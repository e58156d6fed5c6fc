// Finds and monitors a member's paths to the other members ("peers") of one group, and sends frames over them.
// group-session.ts calls these functions, and group.ts defines their state.
//
// The "tracker" is the server that publishes the group's "views", which are numbered member lists. The "ordering"
// (`@grp/ordering`) multicasts the group's messages. In total order, one member, the "sequencer", normally orders them.
//
// A "channel" is a session with one address on a "link", which delivers "frames" reliably over datagrams. A "path" is a
// channel on which a peer has authenticated itself, in a handshake that starts with a "hello" (channels.ts). It is
// either direct or relayed by the tracker, and the direct one is preferred.
//
// To "seek" a peer is to start its `search`. A timer runs `checkPaths`, which moves each peer through these stages:
//
// 1. Not sought. In a group of more than 17, a member at first seeks only the oldest members, because handshakes
//    between all pairs are expensive (docs/adr/0019). It seeks the others on demand, or gradually in the background.
// 2. Sought. The member greets the peer, which means that it sends hellos, with exponential backoff. After
//    `relayAfterMs` without a direct path, it also greets the peer through the tracker.
// 3. Connected. The two members ping each other in turns, which also measures the offset between their clocks. A path
//    that stays silent for `silentMs` is dropped, and the peer is greeted again.
//
// A sought peer that has been silent for `silentMs` is a "suspect". While the tracker is unreachable, a majority of the
// members can agree on a view without the suspects.
import type { Address, Millis, NodeId } from '@grp/core';
import { joined } from '@grp/core/internal';
import { decodeMessage } from '@grp/ordering/internal';
import type { TrackerMember } from '@grp/tracker';
import { reachableAddress } from './addresses.ts';
import type { PeerPath } from './api.ts';
import type { Channel, ChannelKind } from './channels.ts';
import { decodePing, decodePong, encodePing, encodePong, frameHead, type FrameKind } from './frames.ts';
import { addressOf, channelOf, type GroupState, type Peer } from './group.ts';
import { pacedQueue } from './paced-queue.ts';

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
      group.lastJoinAt = now;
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
  if (peer !== undefined) peer.search ??= { startedAt: now, directMissingSince: now };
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
    search: undefined,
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
    if (peer === undefined || peer.search !== undefined) return false;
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
  if (channel.kind === 'direct') peer.search &&= { ...peer.search, directMissingSince: group.shared.clock.now() };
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
  if (now > group.checkAt + config.helloMs / 2) group.overloadedAt = now;
  group.cancelCheck?.();
  group.cancelCheck = undefined;
  if (group.isClosed) return;

  const isTrackerLost = tracker.state !== 'ready';
  let isSearching = isTrackerLost;
  seekInTurn(group, now);
  for (const peer of group.peers.values()) {
    if (isTrackerLost) seek(peer, now);
    checkPeer(group, peer, now);
    if (peer.channels.direct === undefined && peer.search !== undefined) isSearching = true;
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
  if (now < group.lastJoinAt + pingMs * paceOf(group)) return;
  const peers = [...group.peers.values()];
  const inTurn = [...peers.slice(group.rank), ...peers.slice(0, group.rank)];
  const pathless = inTurn.filter((peer) => channelOf(peer) === undefined);
  const unsought = pathless.filter(({ search }) => search === undefined);
  const searching = pathless.filter(({ search }) => search !== undefined && now < search.startedAt + silentMs);
  for (const peer of unsought.slice(0, Math.max(0, searchesMax - searching.length))) seek(peer, now);
}

/**
 * Whether `checkPaths` has recently run late. Responses may then be waiting unread in the socket, so this member must
 * not conclude that a path is silent.
 */
function isOverloaded({ overloadedAt, shared }: GroupState, now: Millis): boolean {
  return now < overloadedAt + shared.config.pingMs;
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
  if (peer.ping === undefined || isOverloaded(group, now)) return false;
  const since = Math.max(peer.ping.askedAt, peer.heardOver[kind]);
  return now - since >= group.shared.config.silentMs * paceOf(group);
}

/** Pings a peer or drops its silent path, and keeps greeting a sought peer until there is a direct path. */
function checkPeer(group: GroupState, peer: Peer, now: Millis): void {
  const { config, channels, tracker } = group.shared;
  const { search } = peer;
  const { direct, relay } = peer.channels;
  const current = direct ?? relay;
  if (current !== undefined) {
    noteProgress(group, peer, current, now);
    if (isSilent(group, peer, current, now)) return channels.drop(current); // `onLost` then looks for another path
    if (peer.ping === undefined && now >= peer.pingAt) ping(group, peer);
  }

  if (direct !== undefined || search === undefined) return;
  greet(group, peer, 'direct', now);
  const needsRelay = relay === undefined && now - search.directMissingSince >= config.relayAfterMs;
  if (needsRelay && tracker.state === 'ready' && !isOverloaded(group, now)) greet(group, peer, 'relay', now);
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
    if (kind === 'direct' && !isOverloaded(group, now)) {
      channels.dropIfSilent(kind, to, config.silentMs * paceOf(group));
    }
    channels.greet(kind, to, { group: folded, id: peer.id });
  }
}

/** Recomputes the suspects, and tells the agreement and the ordering if they have changed. */
function reportSuspects(group: GroupState): void {
  const { clock, config } = group.shared;
  const silentSince = clock.now() - config.silentMs * paceOf(group);
  const silent = [...group.peers.values()].filter(
    ({ heardAt = -Infinity, search }) => search !== undefined && Math.max(heardAt, search.startedAt) <= silentSince,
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
