// Runs this member's participation in one group: it sends and delivers messages, follows the group's views (numbered
// member lists), and reports state and metrics. messenger.ts calls these functions, and group.ts defines their state.
//
// The "tracker" is the server that admits members and publishes the views. It gives each member a "ticket", a signed
// proof of membership that the other members ("peers") check. A group's "history" is its recent messages.
//
// A message goes from `sendText` through the rate limit (`outgoing`) to `@grp/ordering`, which multicasts it over the
// paths that paths.ts maintains. At each member, including the sender, the ordering then calls `onDelivery`, and
// history.ts emits the message to the application.
//
// A view takes effect in two steps:
// 1. `setView` receives it from the tracker client, updates the peers, and passes it to the ordering. While the tracker
//    is unreachable, the members agree on views among themselves (`AgreementMachine`), and those take the same route.
// 2. The ordering finishes the messages of the old view (the "flush") and installs the new one. `onInstalled` then
//    emits the `view` event, and fetches the history if this member is new or the group was split.
//
// Two kinds of loss are reported to the application. A "gap" means that this member may have missed messages of others.
// Its own messages are "unsettled" until all members have acknowledged them. If that can no longer happen, they have an
// "unknown fate": they may or may not have been delivered.
import { drive, type NodeId } from '@grp/core';
import { defined, causeText, utf8 } from '@grp/core/internal';
import { createOrdering, type Delivery, type InstalledView, type UnsettledMessage } from '@grp/ordering/internal';
import {
  verifyTicket,
  type GroupReport,
  type JoinedGroup,
  type TrackerEvent,
  type TrackerMember,
  AgreementMachine,
  decodeAgreement,
  encodeAgreement,
  type AgreementEffect,
  type AgreementInput,
} from '@grp/tracker/internal';
import { reachableAddress } from './addresses.ts';
import type { GroupMetricsReport, GroupState as PublicGroupState, GroupStatus, GroupView, PeerInfo } from './api.ts';
import type { ChannelKind, GroupHandlers } from './channels.ts';
import { messengerError } from './errors.ts';
import { decodePayload, encodePayload, type Frame } from './frames.ts';
import { addressOf, GroupState, type Past, type Peer, type Shared } from './group.ts';
import { answerRequests, endFetch, fetchHistory, lastOf, onHistory, onHistoryAsk, showInTurn } from './history.ts';
import { pacedQueue } from './paced-queue.ts';
import {
  checkPaths,
  closePeers,
  holdMinority,
  onLost,
  onOrdering,
  onPing,
  onPong,
  onReady,
  sendFrame,
  sendOrdering,
  setPeers,
} from './paths.ts';

type ViewEvent = Extract<TrackerEvent, { type: 'view' }>;

/** The fraction of the receivers' rate limit that a sender uses. The rest is left for retransmissions. */
const rateShare = 7 / 8;
/** An upper bound for the bytes that a message needs in addition to its payload. */
const overheadBytes = 32;

/**
 * Creates the state for a joined group, and starts its ordering and agreement. The group then waits for `setView`.
 * `past` carries the history and the metrics over from a state that this one replaces.
 */
export function openGroup(shared: Shared, joined: JoinedGroup, self: NodeId, past?: Past): GroupState {
  const { clock, config, logger, random, signer, crypto, tracker, defer } = shared;
  const { group: name, order } = joined.info;
  const group = new GroupState(shared, name, order, self, past);
  group.isIsis = joined.info.isis === true;
  const { folded, links } = group;
  group.handlers = handlersOf(group);

  // Start the ordering. Its network is `links`, which sends over this group's paths.
  links.send = (to, bytes) => sendOrdering(group, to as string as NodeId, bytes);
  const ordering = createOrdering({
    order,
    sequencer: !group.isIsis,
    self: { id: self, address: addressOf(self) },
    // If this member has a new id, this tells the others its old id and its last view.
    previous: past?.last,
    links,
    // The 64 bytes leave room for the header that `encodePayload` adds.
    config: { payloadBytesMax: config.textBytesMax + 64 },
    clock,
    logger,
    onError: shared.onError,
    ...(defer && { defer: (step: () => void) => void Promise.resolve().then(step) }),
  });
  ordering.on('deliver', (deliveries) => deliveries.forEach((delivery) => onDelivery(group, delivery)));
  ordering.on('view', (installed) => onInstalled(group, installed));
  ordering.on('unsettled', ({ messages }) => reportUnknownFate(group, takeUnreported(group, messages)));
  ordering.on('flush', () => setStatus(group, 'flushing'));
  ordering.on('failed', ({ cause }) => reportProblem(group, 'MESSENGER_ORDERING', String(cause)));
  group.ordering = ordering;

  // Limit this member's sending to a rate that the receivers accept.
  const rate = {
    perSecond: rateShare * config.receiveBytesPerSecond,
    burst: rateShare * config.receiveBytesBurst,
  };
  group.outgoing = pacedQueue(shared, rate, overheadBytes, (payload) => ordering.send(payload));

  // Start the agreement, which changes the view while the tracker is unreachable.
  group.agreement = drive<AgreementInput, AgreementEffect>({
    machine: new AgreementMachine({
      group: name,
      self,
      signer,
      crypto,
      random: random.fork(`agreement ${folded} ${self}`),
    }),
    clock,
    perform: (effect) => onAgreement(group, effect),
    onFatal: (cause) => logger.log('error', 'messenger.agreement-failed', { group: name, cause: String(cause) }),
  });
  group.agreement.push({ type: 'tracker', isThere: tracker.state === 'ready' });
  return group;
}

/** Stops all activity in a group. Returns this member's messages that may be lost, for `reportUnknownFate`. */
export function closeGroup(group: GroupState): readonly Uint8Array[] {
  group.historyRequests = [];
  endFetch(group, []);
  group.agreement.stop();
  const unsent = group.outgoing.close();
  group.ordering.close();
  closePeers(group);
  group.shared.channels.forget(group.folded);
  return [...takeUnreported(group, group.ordering.unsettled()), ...unsent];
}

/** Returns the callbacks through which `Channels` checks this group's tickets and passes on its frames. */
function handlersOf(group: GroupState): GroupHandlers {
  const { self, shared, group: name } = group;
  return {
    self,
    get ticket() {
      return joinedOf(group)?.ticket;
    },
    check(ticket) {
      const { crypto, tracker } = shared;
      const trackerKey = tracker.session?.trackerKey;
      const view = joinedOf(group)?.view;
      if (trackerKey === undefined || view === undefined) return { problem: 'not-in-view' };

      const options = { crypto, trackerKey, group: name, wallMs: tracker.trackerWallMs(), view };
      const verdict = verifyTicket(ticket, options);
      if (tracker.state === 'ready' || !('problem' in verdict) || verdict.problem !== 'expired') return verdict;

      // Tickets cannot be renewed while the tracker is unreachable, so accept an expired one, but only from a member of
      // the current view. `wallMs: 0` disables the expiry check, and the infinite view number disables the exception
      // that `verifyTicket` makes for tickets from later views.
      return verifyTicket(ticket, { ...options, wallMs: 0, view: { ...view, number: Infinity } });
    },
    onReady: (id, channel) => onReady(group, id, channel),
    onFrame: (id, frame, over) => onFrame(group, id, frame, over),
    onWritable: (id) => group.links.writable(addressOf(id)),
    onLost: (id, channel) => onLost(group, id, channel),
  };
}

/** Returns the tracker client's record of the group, with its current view, its settings and this member's ticket. */
function joinedOf({ shared, folded }: GroupState): JoinedGroup | undefined {
  return shared.tracker.group(folded);
}

/** Dispatches a frame from an authenticated peer. `over` says whether it came directly or through the tracker. */
function onFrame(group: GroupState, id: NodeId, { kind, body }: Frame, over: ChannelKind): void {
  const peer = group.peers.get(id);
  if (peer === undefined) return group.shared.refusals.count('not-in-view');
  peer.heardAt = peer.heardOver[over] = group.shared.clock.now();
  if (kind === 'ordering') onOrdering(group, peer, body);
  else if (kind === 'ping') onPing(group, peer, body);
  else if (kind === 'pong') onPong(group, peer, body);
  else if (kind === 'history-ask') onHistoryAsk(group, id, body);
  else if (kind === 'history') onHistory(group, id, body);
  else {
    const message = decodeAgreement(body);
    if (message !== undefined) group.agreement.push({ type: 'message', from: id, message });
  }
}

/**
 * Performs an effect of the agreement. A decided view (a "succession") goes to the tracker client, from where it
 * reaches `setView`. The status `blocked` means that the members that still respond are not a majority.
 */
function onAgreement(group: GroupState, effect: AgreementEffect): void {
  if (effect.type === 'send') sendFrame(group, effect.to, 'agreement', encodeAgreement(effect.message));
  else if (effect.type === 'decided') group.shared.tracker.adopt(effect.succession);
  else if ((effect.status === 'blocked') !== group.isBlocked) {
    group.isBlocked = !group.isBlocked;
    if (group.isBlocked) setStatus(group, 'blocked');
    else setStatus(group, group.ordering.status === 'flushing' ? 'flushing' : 'active');
  }
}

/** Call this when the connection to the tracker is lost or restored. */
export function trackerChanged(group: GroupState, { isThere }: { isThere: boolean }): void {
  group.agreement.push({ type: 'tracker', isThere });
  checkPaths(group);
}

function setStatus(group: GroupState, status: GroupStatus): void {
  if (status === group.status) return;
  group.status = status;
  group.shared.emit({ type: 'status', group: group.group, status });
}

function reportProblem({ shared, group }: GroupState, code: string, text: string): void {
  shared.emit({ type: 'trouble', group, code, text });
}

/** Tells the application that these messages, which this member sent, may not have been delivered. */
export function reportUnknownFate({ shared, group }: GroupState, payloads: readonly Uint8Array[]): void {
  if (payloads.length === 0) return;
  const messages = payloads.map((payload) => {
    const content = decodePayload(payload, shared.config.textBytesMax);
    return content?.original ?? content?.text ?? '';
  });
  const text = `${messages.length} of your messages may not have been delivered`;
  shared.emit({ type: 'trouble', group, code: 'MESSENGER_UNKNOWN_FATE', text, messages });
}

/** Returns the payloads that have not yet been reported as possibly lost, and marks them as reported. */
function takeUnreported(group: GroupState, messages: readonly UnsettledMessage[]): readonly Uint8Array[] {
  const unreported = messages.filter(({ sequence }) => sequence > group.lastReported);
  group.lastReported = unreported.at(-1)?.sequence ?? group.lastReported;
  return unreported.map(({ payload }) => payload);
}

/**
 * Detects a gap that the ordering cannot see. Normally, the ordering learns from the other members that the group has
 * continued without this member. If those members have left in the meantime, only the tracker's views reveal it.
 *
 * For example, Ann is cut off and sends a message. Bob sends one too, and quits. Ann returns to a view with only
 * herself, in which no acknowledgement is missing. She must still be told that she may have missed messages, and that
 * hers may be lost.
 */
function noteAbsence(group: GroupState, { isFresh, joined, left }: ViewEvent): void {
  if (group.installed === 0) return; // no view has been installed yet
  // This member may have missed views if the tracker has sent a full member list instead of a change (`isFresh`), or if
  // it has had to add this member to the group again. That leaves a hidden gap only if another member has also left.
  group.hasMissedViews ||= isFresh || joined.some(({ member }) => member.id === group.self);
  if (!group.hasMissedViews || left.every(({ member }) => member.id === group.self)) return;

  group.past.hasGap = true;
  reportUnknownFate(group, takeUnreported(group, group.ordering.unsettled()));
}

/** Emits the `left` and `joined` events for a new view, and records the changes for the later `view` event. */
function announceChanges(group: GroupState, { left, joined }: ViewEvent, members: readonly TrackerMember[]): void {
  const { shared, self } = group;
  const ownNick = members.find(({ id }) => id === self)?.nick;
  // Report departures first, because a nick can leave and rejoin with a new session in the same view.
  for (const { member, reason, text } of left) {
    if (member.nick === ownNick) continue; // this member's earlier session
    const departure = { nick: member.nick, reason, text };
    group.recentDepartures.push(departure);
    shared.emit({ type: 'left', group: group.group, ...departure });
  }
  for (const { member, isBack } of joined) {
    if (member.id === self) continue;
    group.recentJoins.push(member.nick);
    shared.emit({ type: 'joined', group: group.group, nick: member.nick, isBack });
  }
}

/**
 * Applies the tracker client's current view of the group, which comes from the tracker or from an agreement among the
 * members. `event` describes the change, if the call is due to one.
 */
export function setView(group: GroupState, event?: ViewEvent): void {
  const { shared, self, folded, agreement } = group;
  const joined = joinedOf(group);
  if (joined === undefined) return;
  const { number, members } = joined.view;
  const changed = [...(event?.left ?? []), ...(event?.joined ?? [])].map(({ member }) => member);
  // If the event is only a change to the previous view, the other members are already known.
  learnMembers(group, event?.isFresh === false ? changed : [...changed, ...members]);
  if (event !== undefined) {
    announceChanges(group, event, members);
    noteAbsence(group, event);
  }

  setPeers(group, members);
  // Revoke the authentication of peers that have left. A peer whose ticket is from a later view has not left: it has
  // joined in a view that has not arrived here yet.
  shared.channels.forget(folded, ({ id, view }) => view <= number && !group.peers.has(id));

  agreement.push({ type: 'view', view: { number, members } });
  // A member that cannot reach a majority of the new view must not assign positions in the total order.
  holdMinority(group);
  // If there is no view yet (number 0), or this member is not in it, the ordering waits for a later view.
  if (number === 0 || members.every(({ id }) => id !== self)) return;
  try {
    group.ordering.setView({ number, members: members.map(({ id }) => ({ id, address: addressOf(id) })) });
  } catch (cause) {
    shared.logger.log('warn', 'messenger.view', { group: group.group, number, cause: String(cause) });
    // The user can do nothing about a view number that was used before, so the log line is enough.
    if ((cause as { readonly code?: unknown }).code === 'ORDERING_VIEW_REUSED') return;
    reportProblem(group, 'MESSENGER_VIEW', causeText(cause));
  }
}

/** Applies changes to the members' addresses and roles that happen without a new view. */
export function membersChanged(group: GroupState): void {
  const members = joinedOf(group)?.view.members ?? [];
  learnMembers(group, members);
  setPeers(group, members);
}

/** Records the members' nicks and roles, and evicts the oldest entries of former members beyond `namesMax`. */
function learnMembers({ nicks, speakers, shared, peers, self }: GroupState, members: readonly TrackerMember[]): void {
  for (const { id, nick, role } of members) {
    nicks.set(id, nick);
    if (role === 'member') speakers.delete(id);
    else speakers.add(id);
  }
  for (const id of nicks.keys()) {
    // The current members, which are the peers and this member, do not count towards the limit.
    if (nicks.size <= shared.config.namesMax + peers.size + 1) return;
    if (id === self || peers.has(id)) continue;
    nicks.delete(id);
    speakers.delete(id);
  }
}

/**
 * In a moderated group, only members with a role above `member` may speak.
 *
 * A sender that has left is judged by its last role, so that all receivers make the same decision. Some of them deliver
 * its final message before they learn that it has left, and others only during the view change.
 */
function maySpeak(group: GroupState, id: NodeId): boolean {
  const joined = joinedOf(group);
  if (joined?.info.moderated !== true) return true;
  const member = joined.view.members.find((one) => one.id === id);
  return member === undefined ? group.speakers.has(id) : member.role !== 'member';
}

/** Implements `Messenger.send`. The message is queued if this member is over its rate limit. */
export function sendText(group: GroupState, text: string): void {
  const { shared, outgoing, past, group: name } = group;
  const { clock, tracker, config } = shared;
  const bytes = utf8(text).length;
  if (text === '') throw messengerError('MESSENGER_TEXT_EMPTY');
  if (bytes > config.textBytesMax) {
    throw messengerError('MESSENGER_TEXT_TOO_LONG', { context: { bytes, max: config.textBytesMax } });
  }
  if (!maySpeak(group, group.self)) throw messengerError('MESSENGER_MUTED', { context: { group: name } });
  const payload = encodePayload({ text, sentAt: clock.now(), wallMs: tracker.trackerWallMs() });
  const isAccepted = outgoing.isDue(payload) ? group.ordering.send(payload) : outgoing.hold(payload);
  if (!isAccepted) throw messengerError('MESSENGER_BUSY', { context: { group: name } });
  past.sent++;
  past.bytesSent += payload.length;
}

/** Resolves when all members have received all of this member's messages, or when that is no longer possible. */
export async function settled({ outgoing, ordering }: GroupState): Promise<void> {
  await outgoing.emptied();
  await ordering.settled().catch(() => {});
}

/** A larger latency is not recorded, because it means that a clock has jumped or that the sender's time is wrong. */
const latencyMsMax = 3_600_000;

/**
 * Handles a message that the ordering has delivered: updates the metrics, enforces moderation, and passes the message
 * to `showInTurn`, which emits it, or holds it back while this member waits for the history.
 * `sequence` counts the messages of the sender, and `position` those of the whole group.
 */
function onDelivery(group: GroupState, { view, sender, sequence, position, payload }: Delivery): void {
  const { shared, past, order, nicks, self } = group;
  const content = decodePayload(payload, shared.config.textBytesMax);
  if (content === undefined) return shared.refusals.count('malformed-message');
  const isOwn = sender === self;
  if (!isOwn) {
    past.received++;
    past.bytesReceived += payload.length;
    // Until a ping has measured the clock offset, the latency is NaN and fails the range check below.
    const offsetMs = group.peers.get(sender)?.offsetMs ?? Number.NaN;
    const latencyMs = shared.clock.now() - content.sentAt - offsetMs;
    // The offset is only an estimate, so the latency can be slightly negative.
    if (Math.abs(latencyMs) <= latencyMsMax) past.latency.record(Math.max(0, latencyMs));
  }

  // Messages do not pass through the tracker's moderation, so each receiver must enforce it.
  if (!maySpeak(group, sender)) {
    if (isOwn) reportUnknownFate(group, [payload]);
    return shared.refusals.count('muted');
  }
  showInTurn(group, {
    type: 'message',
    group: group.group,
    from: nicks.get(sender) ?? sender,
    fromId: sender,
    text: content.text,
    ...(content.original !== undefined && { original: content.original }),
    sequence: order === 'total' ? position : sequence,
    order,
    view,
    wallMs: content.wallMs,
    isOwn,
    isReplay: false,
  });
}

/**
 * Handles a view that the ordering has installed. `isFresh` means that this member enters the view as a new member.
 * `isMerged` means that a split has healed and the group continues from this member's side, so this member lacks the
 * other side's messages.
 */
function onInstalled(group: GroupState, { view, isFresh, isMerged = false }: InstalledView): void {
  const { shared, nicks, recentJoins: joined, recentDepartures: left, self } = group;
  const { number } = view;
  const members = view.members.map(({ id }) => nicks.get(id) ?? id);
  group.recentJoins = [];
  group.recentDepartures = [];
  shared.emit({ type: 'view', group: group.group, number, members, joined, left });
  setStatus(group, group.isBlocked ? 'blocked' : 'active');

  const cause = isMerged ? 'the channel was split, and you' : 'you were out of the channel, and';
  if (group.past.hasGap || isMerged || (isFresh && group.installed > 0)) {
    reportProblem(group, 'MESSENGER_GAP', `${cause} may have missed messages`);
  }
  group.past.hasGap = group.hasMissedViews = false;

  group.installed = number;

  // After a split, ask only members of the other side for the history, because this side lacks the same messages.
  // `past.last` still describes the previous view here.
  const ownSide = isMerged ? (group.past.last?.members ?? []) : [self];
  const ids = view.members.map(({ id }) => id);
  const others = ids.filter((id) => !ownSide.includes(id));
  group.past.last = { id: self, view: number, members: ids };
  if ((isFresh || isMerged) && others.length > 0 && shared.config.historyMax > 0) fetchHistory(group, number, others);
  // Other members' requests for the history may have been waiting for this view.
  answerRequests(group);
}

/** Returns the summary of a group that `Messenger.join` and `Messenger.groups` give to the application. */
export function stateOf(group: GroupState): PublicGroupState {
  const { view, info } = joinedOf(group) ?? {};
  const others = [...group.peers.values()];
  return {
    group: group.group,
    order: group.order,
    ...(info?.isis === true && { isis: true }),
    status: group.status,
    topic: info?.topic ?? '',
    view: view?.number ?? 0,
    members: view?.members.map(({ nick }) => nick) ?? [],
    unread: group.past.unread,
    reached: others.filter(({ path }) => path !== 'none').length,
    others: others.length,
  };
}

/** Returns the detailed snapshot for `Messenger.group`. Despite its name, a `GroupView` is not a member list. */
export function viewOf(group: GroupState): GroupView {
  const { past, shared, outgoing } = group;
  const ordering = group.ordering.statistics();
  return {
    state: stateOf(group),
    peers: [...group.peers.values()].map((peer) => peerInfo(shared, peer)),
    ordering,
    unsettled: outgoing.count + ordering.unsettled,
    metrics: metricsOf(group),
    history: lastOf(past.history, shared.config.historyMax),
    markRead: () => {
      past.unread = 0;
    },
  };
}

function peerInfo({ clock, isIgnored, trackerAddress }: Shared, peer: Peer): PeerInfo {
  const { id, member, channels, path, rttMs, heardAt, inbound, flood } = peer;
  const { nick, role, away } = member;
  return {
    nick,
    id,
    path,
    address: channels.direct?.address ?? reachableAddress(member.address, trackerAddress),
    rttMs,
    silentMs: heardAt === undefined ? undefined : clock.now() - heardAt,
    role,
    away,
    isIgnored: isIgnored(nick),
    flood: { heldBytes: inbound.bytes, ...flood },
  };
}

/** Returns the group's metrics for the application. */
export function metricsOf({ past, shared, group, order, isIsis }: GroupState): GroupMetricsReport {
  const { sent, received, bytesSent, bytesReceived, latency } = past;
  const durationMs = shared.clock.now() - past.startedAt;
  const exchanged = sent + received;
  const [p50, p95, p99] = [0.5, 0.95, 0.99].map((quantile) => latency.quantile(quantile));
  return {
    group,
    order,
    ...(isIsis && { isis: true }),
    sent,
    received,
    exchanged,
    bytesSent,
    bytesReceived,
    durationMs,
    throughputPerSecond: durationMs > 0 ? (exchanged * 1_000) / durationMs : 0,
    latencyMs: { count: latency.count, ...defined({ p50, p95, p99 }) },
  };
}

/** Returns the group's metrics in the format of the tracker's `report` command. */
export function reportOf({ past, shared, group }: GroupState): GroupReport {
  const { sent, received, bytesSent, bytesReceived, startedAt, latency } = past;
  const durationMs = Math.round(shared.clock.now() - startedAt);
  return { group, sent, received, bytesSent, bytesReceived, durationMs, latency: latency.toJSON() };
}
