// Decides how claims about members change this node's member list (SWIM §4.2, Lifeguard §IV-B). A claim says that a
// member is alive, suspect or dead. Claims arrive by gossip (machine.ts) and in the lists of peers (sync.ts), or result
// from this node's own failed probes (probe.ts). A claim that changes the list is normally gossiped on.
//
//   Status before            Cause                                      Status after
//   alive                    a suspect claim, or a failed probe         suspect
//   alive or suspect         a dead claim, or the suspicion expires     down
//   alive, suspect or down   a dead claim from the member itself        left
//   suspect, down or left    an alive claim with a higher incarnation   alive
//
// Each claim carries an incarnation, a counter that the member raises to refute an accusation (a suspect or dead
// claim). A claim with a lower incarnation than the listed one is stale. At the same incarnation, suspect overrides
// alive, and dead overrides both. Members that are alive or suspect are called "live".
//
// A "start", or "run", is one lifetime of a member's process. A grp member identifies each start by its start time,
// `startedAt`, so that a restart can be told from a refutation (docs/adr/0004-an-id-for-each-start.md). HashiCorp's
// Serf agents can be members too, but have no start time.
//
// In an accusation, `node` is the accused member and `from` is the accuser. The `facts` of an alive claim are what it
// says about the member: its address, its incarnation, and `meta`, which holds its tags and its start time.
//
// The special cases are:
// - A new start may claim the name of a live member from another address. It becomes a "claimant", and gets the name if
//   the listed member fails a probe (`onNewerAlive`, `accuse`).
// - Gossip about one start may arrive while another is listed (`holdEarlierStart`, `onEndOfOtherStart`).
// - In an "outage", several members of a small cluster fall silent together, and their suspicions expire sooner
//   (outage.ts). It is "wide" if at least half are silent. A cluster is small if `canSweep` is true.
// - A Serf agent announces its leave in advance, with a "leave intent" (serf/intents.ts). An intent with `prune` also
//   hides the member from the application.
import { invariant, type Address, type Millis } from '@grp/core';
import { encodeMessage, type Message } from '@grp/memberlist-wire';
import { afterDeparture, makeRoomInList, noteLeaveIntent } from './departure.ts';
import { encodeAlive, encodeDead, sendDatagram, spread, spreadAlive, spreadJoin } from '../dissemination/gossip.ts';
import {
  isLive,
  isOversized,
  memberId,
  nameLengthMax,
  readMeta,
  type MemberFacts,
  type MemberRecord,
} from './members.ts';
import { onOwnName } from './name-guard.ts';
import { currentOutage } from '../detection/outage.ts';
import { startProbe } from '../detection/ping.ts';
import { confirmationsNeeded, scaledByMembers, understands } from '../protocol/rules.ts';
import { refute } from './self.ts';
import { applyEarlyIntent } from '../serf/intents.ts';
import { noteCurrent } from '../detection/sleep.ts';
import { canSweep, drop, emitMember, isOverloaded, noteFalseAlarm, type SwimState } from '../protocol/state.ts';
import { Suspicion } from '../detection/suspicion.ts';

type News = Extract<Message, { type: 'alive' | 'suspect' | 'dead' }>;
type Accusation = Omit<Extract<Message, { type: 'dead' }>, 'type'>;

/** How a claim reached this node. */
interface ClaimSource {
  /** This node is the first to know, so it spreads the claim urgently instead of waiting for a gossip round. */
  readonly origin?: boolean;
  /** The other members already know of this member, so its join need not be gossiped. */
  readonly known?: boolean;
  /** The source address of the datagram with the claim. If the claim is outdated, a correction is sent there. */
  readonly sender?: Address | undefined;
  /** The claim comes from the member that it is about, not from a third member. */
  readonly isFirstHand?: boolean;
}

/**
 * Stops a forged accusation from using up the 32-bit incarnation, which would leave the member unable to refute it. An
 * accusation above this limit is dropped, unless the member is already listed with that incarnation. A member's first
 * incarnation is the Unix time in seconds, which reaches this value in 2097.
 */
export const incarnationMax = 0xf000_0000;
/** How far an alive claim may exceed the limit for accusations, so that even the highest accusation can be refuted. */
const refutationsMax = 1_024;
/** The absolute limit for any claim. It keeps incarnations from overflowing the 32 bits that a message has for them. */
const incarnationEnd = 0xffff_0000;

/** Handles the claim that a member is alive: adds an unknown member, or updates a known one if the claim is newer. */
export function onAlive(
  swim: SwimState,
  facts: MemberFacts,
  { origin = false, known: isKnown = false, sender, isFirstHand = sender === facts.address }: ClaimSource = {},
): void {
  const { list, self, now } = swim;
  if (isOversized(facts)) return drop(swim, 'member-size');
  // A peer refuses a whole list that contains a live member with an incompatible protocol, so never list such a member.
  if (!understands(facts.versions)) return drop(swim, 'versions');
  const record = list.get(facts.name);
  const listedIncarnation = record?.incarnation ?? 0;
  if (!checkIncarnation(swim, facts.incarnation, Math.max(listedIncarnation, incarnationMax) + refutationsMax)) return;

  if (facts.name === self.name) return onOwnName(swim, facts);
  if (record === undefined) {
    if (!makeRoomInList(swim)) return drop(swim, 'members-limit');
    announceMember(swim, list.add(facts, 'alive', now), origin, isKnown);
    return;
  }

  if (facts.incarnation <= record.incarnation) {
    if (facts.incarnation < record.incarnation) drop(swim, 'stale');
    if (!isLive(record.status)) correctSender(swim, record, sender);
    return;
  }
  if (!isFirstHand && seemsEarlierStart(record, facts)) holdEarlierStart(swim, record, facts);
  else onNewerAlive(swim, record, facts, origin);
}

/** Whether `facts` describe a process at the same address as this live member, but with an earlier start time. */
function seemsEarlierStart({ status, address, startedAt = -Infinity }: MemberRecord, facts: MemberFacts): boolean {
  return isLive(status) && address === facts.address && (readMeta(facts.meta).startedAt ?? Infinity) < startedAt;
}

/**
 * Delays a second-hand alive claim that has a higher incarnation than the listed start, but an earlier start time.
 *
 * The claim may be old gossip about a previous start, whose incarnation ran ahead of the clock because it changed its
 * tags often. Or the member may have restarted with a clock that was set back. Only the member knows which, so this
 * node forwards the claim to it, and gives it one probe interval to refute the claim.
 */
function holdEarlierStart(swim: SwimState, { name, address }: MemberRecord, facts: MemberFacts): void {
  const { claims, deadlines, now, config } = swim;
  const held = claims.earlierStarts.get(name);
  if (held === undefined) deadlines.set(`earlier:${name}`, now + config.probeIntervalMs);
  if (held === undefined || held.incarnation < facts.incarnation) claims.earlierStarts.set(name, facts);
  if (address !== swim.self.address) {
    sendDatagram(swim, address, [encodeAlive({ facts, incarnation: facts.incarnation })], { piggyback: false });
  }
}

/** Applies the claim that `holdEarlierStart` delayed. If the member has refuted it since, it is dropped as stale. */
export function releaseEarlierStart(swim: SwimState, name: string): void {
  const facts = swim.claims.earlierStarts.get(name);
  invariant(facts !== undefined, 'the data of an earlier start is held until its deadline');
  swim.claims.earlierStarts.delete(name);
  onAlive(swim, facts, { isFirstHand: true });
}

/** Handles a suspect claim. The first one starts a suspicion, and those of other accusers confirm it. */
export function onSuspect(
  swim: SwimState,
  { node, incarnation, from }: Accusation,
  { origin = false, sender }: ClaimSource = {},
): void {
  const record = screenAccusation(swim, node, incarnation, from);
  if (record === undefined) return;
  if (!isLive(record.status)) return correctSender(swim, record, sender);
  // A higher incarnation means that the member has refuted any earlier suspicion, so this claim starts a new one.
  if (incarnation > record.incarnation) endSuspicion(swim, record);
  const suspicion = swim.claims.suspicions.get(node);
  if (suspicion === undefined) {
    startSuspicion(swim, record, { node, incarnation, from }, origin);
    probeSuspect(swim, record);
  } else if (suspicion.confirm(from)) {
    scheduleSuspicion(swim, record, suspicion);
    const part = encodeMessage({ type: 'suspect', node, incarnation, from });
    // Each confirmation has its own key in the gossip queue, so that it does not replace those of other accusers.
    spread(swim, `${node}|${from}`, part, { urgent: origin });
  }
}

/**
 * Probes a new suspect immediately, so that the suspicion is soon confirmed or refuted. In a large cluster, only a
 * random sample of about `confirmersMax` members does this.
 */
function probeSuspect(swim: SwimState, record: MemberRecord): void {
  if (isOverloaded(swim)) return;
  const { config, list, random } = swim;
  const share = config.confirmersMax / Math.max(1, list.liveCount);
  // The argument 'stream' makes the probe use TCP from the start, as well as UDP.
  if (share >= 1 || random.nextU32() < share * 0x1_0000_0000) startProbe(swim, record, 'stream');
}

/**
 * Handles a dead claim. If `from` equals `node`, or a Serf leave intent announced it, the member has left. Otherwise it
 * is declared down.
 */
export function onDead(swim: SwimState, accusation: Accusation, { origin = false, sender }: ClaimSource = {}): void {
  const { node, incarnation, from } = accusation;
  const record = screenAccusation(swim, node, incarnation, from);
  if (record === undefined) return;
  if (isOtherStart(record, accusation)) return onEndOfOtherStart(swim, record, accusation);
  if (!isLive(record.status) && !isLateLeave(record, accusation)) return;

  const { list, now } = swim;
  const intent = swim.claims.leaveIntents.get(node);
  const left = from === node || intent?.prune === false;
  if (!left && hasWaitedInSocket(swim, sender)) return onSuspect(swim, { node, incarnation, from }, { sender });

  swim.claims.leaveIntents.delete(node);
  // In a wide outage, this node may be the one that is cut off. Its verdict is then "unconfirmed", and not gossiped.
  record.isUnconfirmed = origin && !left && swim.claims.suspicions.get(node)?.wasInWideOutage === true;
  endSuspicion(swim, record);
  list.setStatus(record, left ? 'left' : 'down', incarnation, now);
  swim.changedAt = now;
  emitMember(swim, left ? 'leave' : 'down', record);

  const part = encodeDead(record, from);
  if (!record.isUnconfirmed) spread(swim, node, part, { urgent: origin, twice: true, alsoTo: record.address });
  if (left) tellLeaver(swim, record, part, sender);
  afterDeparture(swim, record);
  if (intent?.prune === true) noteLeaveIntent(swim, node, { prune: true });
}

/**
 * Whether a datagram probably waited in the socket while this member of a small cluster was paused. The accused member
 * may have been paused too, so the caller treats a dead claim in such a datagram as a mere suspicion.
 */
function hasWaitedInSocket(swim: SwimState, sender: Address | undefined): boolean {
  return canSweep(swim) && sender !== undefined && swim.now - swim.resumedAt < swim.config.probeTimeoutMinMs;
}

/**
 * Forwards a leave that a third member reported to the member that left, which no longer gets gossip. If that member
 * has restarted with a lower incarnation, this tells it which incarnation it must exceed.
 */
function tellLeaver(swim: SwimState, { address }: MemberRecord, leave: Uint8Array, sender: Address | undefined): void {
  if (sender !== undefined && sender !== address) sendDatagram(swim, address, [leave], { piggyback: false });
}

/**
 * Whether the accusation is about a different start of the member from the listed one. Serf agents do not
 * name the start, so their accusations are judged by the incarnation alone.
 */
export function isOtherStart(record: MemberRecord, { startedAt }: Accusation): boolean {
  return startedAt !== undefined && startedAt !== record.startedAt;
}

/**
 * Whether this is the leave of a grp member that is already listed as down, for example because it was paused and left
 * after it resumed. A leave that does not name its start must have exactly the listed incarnation.
 */
function isLateLeave(record: MemberRecord, { node, from, incarnation, startedAt }: Accusation): boolean {
  if (record.status !== 'down' || record.startedAt === undefined || from !== node) return false;
  return startedAt !== undefined || incarnation === record.incarnation;
}

/**
 * Handles a dead claim about a different start from the listed one. Such a claim must not end the listed start.
 *
 * For example, bob changes his tags many times, leaves with incarnation 160, and restarts with incarnation 130. The old
 * leave is still being gossiped, and by its incarnation it would end the new start. Instead, this node forwards it to
 * bob, who refutes it with 161.
 */
function onEndOfOtherStart(swim: SwimState, record: MemberRecord, { incarnation, from, startedAt }: Accusation): void {
  const { name, address, status } = record;
  if (!isLive(status)) return;
  if (address !== swim.self.address) {
    sendDatagram(swim, address, [encodeDead({ name, incarnation, startedAt }, from)], { piggyback: false });
  }
  if ((startedAt ?? 0) < (record.startedAt ?? 0)) return;

  // A later start has come and gone, so the listed start has probably ended too. Mark it as "superseded": if one probe
  // fails, `accuse` declares it down without a suspicion.
  record.isSuperseded = true;
  startProbe(swim, record, 'stream');
}

/**
 * Whether a message only repeats what this node knows. Gossip delivers each message many times, so the machine calls
 * this cheap check first. Returns false for an alive or suspect claim about a member that is down or has left, because
 * its sender needs a correction.
 */
export function isKnownNews(swim: SwimState, news: News): boolean {
  const { node, incarnation } = news;
  // Few members are suspect or down, so a lookup in their maps is faster than one in the whole list.
  if (news.type === 'dead') return news.from !== node && swim.list.down.get(node)?.incarnation === incarnation;
  if (news.type === 'suspect') return swim.claims.suspicions.get(node)?.knows(incarnation, news.from) === true;

  // `redundantAlives` caches the alive messages that were found to change nothing.
  const id = messageId(news);
  const { list } = swim;
  if (list.redundantAlives.has(id)) return true;
  const isKnown = isKnownAlive(swim, node, incarnation);
  if (isKnown) list.redundantAlives.set(list.get(node) as MemberRecord, id);
  return isKnown;
}

/** Whether an alive claim with this name and incarnation would change nothing. */
export function isKnownAlive(swim: SwimState, name: string, incarnation: number): boolean {
  const { list, self } = swim;
  const record = list.get(name);
  return record?.incarnation === incarnation && isLive(record.status) && record !== self;
}

/**
 * Accuses a member because this node's probe of it has failed. Normally this starts or confirms a suspicion. The
 * evidence is `refused` if the member's host refused the TCP connection, which usually means that the process has
 * ended.
 */
export function accuse(swim: SwimState, record: MemberRecord, evidence: 'silent' | 'refused'): void {
  const { self, now } = swim;
  const claimant = swim.claims.claimants.get(record);
  if (claimant !== undefined && now <= claimant.until && claimant.facts.incarnation > record.incarnation) {
    // A new process has claimed the name (see `onNewerAlive`), and the old one does not respond. The member has
    // evidently restarted at another address, so there is no need to wait for a suspicion to expire.
    replaceFacts(swim, record, claimant.facts, { origin: true });
    return;
  }

  const accusation = { node: record.name, incarnation: record.incarnation, from: self.name };
  if (record.isSuperseded) return onDead(swim, accusation, { origin: true });
  onSuspect(swim, accusation, { origin: true });
  const suspicion = swim.claims.suspicions.get(record.name);
  if (suspicion === undefined) return;
  suspicion.witness(evidence);
  // Remember the refusal. If this start turns out to be alive, `replaceFacts` concludes that a firewall caused it.
  if (evidence === 'refused') record.refusal = 'seen';
  scheduleSuspicion(swim, record, suspicion);
}

/** Called when a member responds to a probe. The listed start is still running, so no other start may replace it. */
export function dismissClaimant(swim: SwimState, record: MemberRecord): void {
  swim.claims.claimants.delete(record);
  record.isSuperseded = false;
}

/** Declares a suspect down, because its deadline has come without a refutation. */
export function expireSuspicion(swim: SwimState, name: string): void {
  const record = suspectNamed(swim, name);
  const suspicion = swim.claims.suspicions.get(name);
  invariant(suspicion !== undefined, 'a deadline ends with its suspicion');
  // In an outage (see outage.ts), the deadline depends on when the silent members were last heard. If one of them was
  // heard after the deadline was set, the deadline may have moved.
  if (suspicion.wasInOutage && swim.now < suspicionDeadline(swim, suspicion)) {
    return scheduleSuspicion(swim, record, suspicion);
  }
  const { name: node, incarnation } = record;
  onDead(swim, { node, incarnation, from: swim.self.name }, { origin: true });
}

/** Extends every suspicion by the time for which this node was paused and could not read refutations. */
export function postponeSuspicions(swim: SwimState, lostMs: number): void {
  swim.resumedAt = swim.now;
  for (const suspicion of swim.claims.suspicions.values()) suspicion.postpone(lostMs);
  scheduleSuspicions(swim);
}

/** Returns whether the incarnation is within the limits. If it is not, counts the message as dropped. */
function checkIncarnation(swim: SwimState, incarnation: number, max: number): boolean {
  if (incarnation <= Math.min(max, incarnationEnd)) return true;
  drop(swim, 'incarnation-limit');
  return false;
}

/**
 * Returns the record of the accused member, or undefined if the caller should ignore the accusation. An accusation that
 * is invalid, stale or about an unknown member is counted as dropped. An accusation of this node is refuted here.
 */
function screenAccusation(swim: SwimState, node: string, incarnation: number, from: string): MemberRecord | undefined {
  const { list, self, leaving } = swim;
  const record = list.get(node);
  if (!checkIncarnation(swim, incarnation, Math.max(record?.incarnation ?? 0, incarnationMax))) return undefined;
  if (from.length > nameLengthMax) {
    drop(swim, 'member-size');
  } else if (record === undefined) {
    drop(swim, 'unknown-member');
  } else if (incarnation < record.incarnation) {
    drop(swim, 'stale');
  } else if (record === self) {
    if (!leaving) refute(swim, incarnation);
  } else {
    return record;
  }
  return undefined;
}

function startSuspicion(swim: SwimState, record: MemberRecord, accusation: Accusation, origin: boolean): void {
  const { list, config, now } = swim;
  invariant(record !== swim.self, 'a member never suspects itself');
  invariant(isLive(record.status), 'only a live member becomes a suspect');
  const live = list.liveCount;
  const suspicion = new Suspicion(accusation, now, {
    minMs: scaledByMembers(config.suspicionMinMs, live),
    refusedMinMs: scaledByMembers(config.refusedSuspicionMinMs, live),
    maxFactor: config.suspicionMaxFactor,
    needed: confirmationsNeeded(config.confirmationCount, live),
  });
  swim.claims.suspicions.set(record.name, suspicion);
  list.setStatus(record, 'suspect', accusation.incarnation, now);
  scheduleSuspicion(swim, record, suspicion);
  // The new suspect may have started or widened an outage, which changes the deadlines of the other suspects too.
  if (suspicion.wasInOutage) scheduleSuspicions(swim);
  emitMember(swim, 'suspect', record);
  spread(swim, record.name, encodeMessage({ type: 'suspect', ...accusation }), { urgent: origin });
}

function scheduleSuspicion(swim: SwimState, record: MemberRecord, suspicion: Suspicion): void {
  swim.deadlines.set(`suspicion:${record.name}`, suspicionDeadline(swim, suspicion));
}

function scheduleSuspicions(swim: SwimState): void {
  for (const [name, suspicion] of swim.claims.suspicions) scheduleSuspicion(swim, suspectNamed(swim, name), suspicion);
}

function suspectNamed(swim: SwimState, name: string): MemberRecord {
  const record = swim.list.get(name);
  invariant(record?.status === 'suspect', 'only a suspect has a suspicion');
  return record;
}

/** Calculates when the suspicion expires, and records in it whether it is part of an outage. */
function suspicionDeadline(swim: SwimState, suspicion: Suspicion): Millis {
  // The map is in order of creation, so this is the oldest open suspicion.
  const [first = suspicion] = swim.claims.suspicions.values();
  const outage = currentOutage(swim, first.startedAt);
  suspicion.wasInOutage ||= outage !== undefined;
  suspicion.wasInWideOutage ||= outage?.isWide === true;
  return suspicion.deadline(swim.health.intervalFactor, outage);
}

/** Removes the member's claimant and its suspicion, if any, including the confirmations that are queued for gossip. */
function endSuspicion(swim: SwimState, record: MemberRecord): void {
  swim.claims.claimants.delete(record);
  const suspicion = swim.claims.suspicions.get(record.name);
  invariant((suspicion !== undefined) === (record.status === 'suspect'), 'each suspect has a suspicion');
  if (suspicion === undefined) return;
  swim.claims.suspicions.delete(record.name);
  swim.deadlines.delete(`suspicion:${record.name}`);
  for (const accuser of suspicion.accusers()) swim.gossip.queue.drop(`${record.name}|${accuser}`);
}

/**
 * Tells the application and the other members that a member has joined: a new one, a new start, or one that had left.
 */
function announceMember(swim: SwimState, record: MemberRecord, origin: boolean, isKnown = false): void {
  swim.changedAt = swim.now;
  swim.claims.leaveIntents.delete(record.name);
  swim.claims.pruned.delete(record);
  swim.reconnect.heard.delete(record.name);
  // This node has met another member, so the period in which a join is treated as its first ends soon (sync.ts).
  swim.sync.newUntil = Math.min(swim.sync.newUntil, swim.now + swim.config.streamTimeoutMs);
  noteCurrent(swim, record); // the record is fresh, even if a long pause has made the rest of the list outdated
  emitMember(swim, 'join', record);
  spreadJoin(swim, record, { urgent: origin, isKnown });
  afterJoin(swim, record);
}

/**
 * Called when a member has joined or returned. Applies a Serf intent that arrived ahead of it, and brings forward the
 * next attempt to reach failed members: if a partition has just healed, they are probably reachable again too.
 */
function afterJoin(swim: SwimState, record: MemberRecord): void {
  const { deadlines, now, config } = swim;
  applyEarlyIntent(swim, record.name);
  const healAt = deadlines.get('heal');
  if (healAt !== undefined) deadlines.set('heal', Math.min(healAt, now + config.gossipIntervalMs));
}

/** Handles an alive claim with a higher incarnation: a refutation, new tags, a return, or a new start. */
function onNewerAlive(swim: SwimState, record: MemberRecord, facts: MemberFacts, origin: boolean): void {
  if (isLive(record.status) && !isSameRun(record, facts) && record.address !== facts.address) {
    // Either two running nodes have the same name, or the listed one has crashed unnoticed. Probe it to find out.
    drop(swim, 'name-conflict');
    // A grp member checks for itself whether the other node is running (name-guard.ts), so one failed probe is enough
    // to give it the name. A Serf agent makes no such check, and must wait until the listed member is down.
    if (readMeta(facts.meta).startedAt !== undefined) noteClaimant(swim, record, facts);
    startProbe(swim, record);
    return;
  }
  replaceFacts(swim, record, facts, { origin });
}

/** Remembers a "claimant": a new process that takes over the member's name if a probe of the member fails soon. */
function noteClaimant(swim: SwimState, record: MemberRecord, facts: MemberFacts): void {
  const { now, config } = swim;
  swim.claims.claimants.set(record, { facts, until: now + 2 * config.probeIntervalMs });
}

/** Marks the member as alive with the facts of a newer claim, and tells the application and the other members. */
function replaceFacts(
  swim: SwimState,
  record: MemberRecord,
  facts: MemberFacts,
  { origin }: { origin: boolean },
): void {
  const { list, now } = swim;
  invariant(facts.incarnation > record.incarnation, 'only a greater incarnation makes a member alive again');
  const { startedAt } = readMeta(facts.meta);
  const sameRun = isSameRun(record, facts);
  const oldStatus = record.status;
  endSuspicion(swim, record);
  const changed = record.address !== facts.address || memberId(record) !== memberId({ name: facts.name, startedAt });

  // If a new start replaces a live one, nobody had noticed the end of the old process. Report that first.
  if (isLive(oldStatus) && !sameRun) {
    list.setStatus(record, 'down', record.incarnation, now);
    emitMember(swim, 'down', record);
    afterDeparture(swim, record);
  }

  // If the same start is alive although its host refused a connection, the refusal must have come from a firewall.
  if (!sameRun) record.refusal = 'none';
  else if (record.refusal === 'seen' && startedAt !== undefined) record.refusal = 'blocked';

  // Update the record.
  const oldMeta = record.meta;
  list.refresh(record, facts);
  list.setStatus(record, 'alive', facts.incarnation, now);
  record.heardAt = now; // only the member itself raises its incarnation, so it was running a moment ago
  record.isSuperseded = false;
  noteCurrent(swim, record);
  if (oldStatus === 'suspect' && canSweep(swim)) scheduleSuspicions(swim); // an outage may have ended
  swim.deadlines.delete(`forget:${record.name}`);

  // Announce the change. A new start, or a member that had left, joins anew. Otherwise, the same start has changed its
  // tags or address, or has refuted an accusation. Refutations are counted, because they can be a sign of overload.
  if (!sameRun || oldStatus === 'left') return announceMember(swim, record, origin);
  swim.changedAt = now;
  if (oldStatus !== 'alive') {
    noteFalseAlarm(swim, record.name);
    emitMember(swim, 'alive', record);
  }
  if (changed || oldMeta !== record.meta) emitMember(swim, 'update', record);
  if (oldStatus !== 'down') return spreadAlive(swim, record, origin);
  spreadJoin(swim, record, { urgent: origin });
  afterJoin(swim, record);
}

/**
 * Sends a dead claim back to a peer that still reports a departed member as alive or suspect. The peer may be that
 * member itself: a Serf agent restarts with incarnation 1, and has to learn which incarnation it must exceed.
 */
function correctSender(swim: SwimState, record: MemberRecord, sender: Address | undefined): void {
  if (sender === undefined) return;
  const { name, status } = record;
  if (status === 'down' && record.isUnconfirmed) return;
  // A member that was "forced out" had failed, and has the status `left` only because somebody removed it
  // (departure.ts). It did not leave by itself, so the sender may still be able to reach it.
  if (record.isForcedOut && sender !== record.address) return;
  // A dead claim whose `from` is the member itself means that it has left.
  const from = status === 'left' && !record.isForcedOut ? name : swim.self.name;
  sendDatagram(swim, sender, [encodeDead(record, from)], { piggyback: false });
}

/** Whether the facts describe the listed start. Serf agents have no start time, so their addresses are compared. */
function isSameRun(record: MemberRecord, { address, meta }: MemberFacts): boolean {
  const { startedAt } = readMeta(meta);
  return startedAt === record.startedAt && (startedAt !== undefined || record.address === address);
}

/**
 * The id of each alive message, for the cache `RedundantAlives` in members.ts. Ids start at 1. A lookup by object
 * identity is good enough, because equal messages are usually the same object.
 */
const messageIds = new WeakMap<Message, number>();
let lastMessageId = 0;

function messageId(message: Message): number {
  let id = messageIds.get(message);
  if (id === undefined) {
    id = ++lastMessageId;
    messageIds.set(message, id);
  }
  return id;
}

/** Caches the results of `factsOf`, so that the members of a simulation share one object for each message. */
const knownFacts = new WeakMap<Message, MemberFacts>();

/** Returns what an alive message says about its member. */
export function factsOf(message: Extract<Message, { type: 'alive' }>): MemberFacts {
  let facts = knownFacts.get(message);
  if (facts !== undefined) return facts;
  const { node: name, address, incarnation, meta, versions } = message;
  facts = { name, address, meta, incarnation, state: 'alive', versions };
  knownFacts.set(message, facts);
  return facts;
}

/** Whether the message is a claim about a member's status. */
export function isNews(message: Message): message is News {
  return message.type === 'suspect' || message.type === 'dead' || message.type === 'alive';
}
