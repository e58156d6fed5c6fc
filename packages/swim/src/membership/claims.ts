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

// Decides which messages about members are valid: alive, suspect, dead or left. SWIM §4.2, Lifeguard §IV-B.

type News = Extract<Message, { type: 'alive' | 'suspect' | 'dead' }>;
type Accusation = Omit<Extract<Message, { type: 'dead' }>, 'type'>;

/** How a claim came here. */
interface ClaimSource {
  /** This node found it first, so it notifies all members at once. */
  readonly origin?: boolean;
  /** The other members know it already, because this node learned it from them. */
  readonly known?: boolean;
  /** The member that said so, for a direct correction. */
  readonly sender?: Address | undefined;
  /** It is the sender's own entry in a list. */
  readonly isFirstHand?: boolean;
}

/**
 * Above this, only the member itself can raise its incarnation, and only in small steps, so that it can still refute a
 * forged maximum. Members start at the Unix time in seconds, which reaches this value in 2097.
 */
export const incarnationMax = 0xf000_0000;
/** By how much a member's own incarnation may exceed its known one or `incarnationMax`. */
const refutationsMax = 1_024;
/** No higher incarnation is accepted from anybody. It leaves room below the end of the 32 bits in a message. */
const incarnationEnd = 0xffff_0000;

/** A message or a list says that a member is alive. */
export function onAlive(
  swim: SwimState,
  facts: MemberFacts,
  { origin = false, known: isKnown = false, sender, isFirstHand = sender === facts.address }: ClaimSource = {},
): void {
  const { list, self, now } = swim;
  if (isOversized(facts)) return drop(swim, 'member-size');
  // With such a member in the list, all members would refuse each other's lists.
  if (!understands(facts.versions)) return drop(swim, 'versions');
  const record = list.get(facts.name);
  const known = record?.incarnation ?? 0;
  if (!isPlausible(swim, facts.incarnation, Math.max(known, incarnationMax) + refutationsMax)) return;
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
  else renew(swim, record, facts, origin);
}

function seemsEarlierStart({ status, address, startedAt = -Infinity }: MemberRecord, facts: MemberFacts): boolean {
  return isLive(status) && address === facts.address && (readMeta(facts.meta).startedAt ?? Infinity) < startedAt;
}

/**
 * Either this is old news of a start whose incarnation ran ahead of the clock, or the member has restarted with a clock
 * that was set back. Only the member knows which, so it gets the message and some time to refute it.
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

/** The time of `holdEarlierStart` is over. After a refutation, the data is stale. */
export function releaseEarlierStart(swim: SwimState, name: string): void {
  const facts = swim.claims.earlierStarts.get(name);
  invariant(facts !== undefined, 'the data of an earlier start is held until its deadline');
  swim.claims.earlierStarts.delete(name);
  onAlive(swim, facts, { isFirstHand: true });
}

/** A member suspects another one, or confirms a suspicion. */
export function onSuspect(
  swim: SwimState,
  { node, incarnation, from }: Accusation,
  { origin = false, sender }: ClaimSource = {},
): void {
  const record = accusedRecord(swim, node, incarnation, from);
  if (record === undefined) return;
  if (!isLive(record.status)) return correctSender(swim, record, sender);
  // A greater incarnation means that the member has refuted the old suspicion. This is a new one.
  if (incarnation > record.incarnation) endSuspicion(swim, record);
  const suspicion = swim.claims.suspicions.get(node);
  if (suspicion === undefined) {
    startSuspicion(swim, record, { node, incarnation, from }, origin);
    checkSuspicion(swim, record);
  } else if (suspicion.confirm(from)) {
    scheduleSuspicion(swim, record, suspicion);
    const part = encodeMessage({ type: 'suspect', node, incarnation, from });
    spread(swim, `${node}|${from}`, part, { urgent: origin });
  }
}

/** Probes a member as soon as another member suspects it. In a large cluster only a few members do this. */
function checkSuspicion(swim: SwimState, record: MemberRecord): void {
  if (isOverloaded(swim)) return;
  const { config, list, random } = swim;
  const share = config.confirmersMax / Math.max(1, list.liveCount);
  if (share >= 1 || random.nextU32() < share * 0x1_0000_0000) startProbe(swim, record, 'stream');
}

/** A member is declared down. If `from` equals `node`, the member has left. */
export function onDead(swim: SwimState, accusation: Accusation, { origin = false, sender }: ClaimSource = {}): void {
  const { node, incarnation, from } = accusation;
  const record = accusedRecord(swim, node, incarnation, from);
  if (record === undefined) return;
  if (isOtherStart(record, accusation)) return onEndOfOtherStart(swim, record, accusation);
  if (!isLive(record.status) && !isLateLeave(record, accusation)) return;

  const { list, now } = swim;
  const intent = swim.claims.leaveIntents.get(node);
  const left = from === node || intent?.prune === false;
  if (!left && hasWaitedInSocket(swim, sender)) return onSuspect(swim, { node, incarnation, from }, { sender });
  swim.claims.leaveIntents.delete(node);
  record.isUnconfirmed = origin && !left && swim.claims.suspicions.get(node)?.wasInWideOutage === true;
  endSuspicion(swim, record);
  list.setStatus(record, left ? 'left' : 'down', incarnation, now);
  swim.changedAt = now;
  emitMember(swim, left ? 'leave' : 'down', record);
  const part = encodeDead(record, from);
  if (!record.isUnconfirmed) spread(swim, node, part, { urgent: origin, twice: true, alsoTo: record.address });
  if (left) tellLeaver(swim, record, part, sender);
  afterDeparture(swim, record);
  if (intent?.prune === true) noteLeaveIntent(swim, node, true);
}

/** Whether a verdict has arrived while this node was paused. The member may have been paused, too. */
function hasWaitedInSocket(swim: SwimState, sender: Address | undefined): boolean {
  return canSweep(swim) && sender !== undefined && swim.now - swim.resumedAt < swim.config.probeTimeoutMinMs;
}

/**
 * A member that has left gets no gossip, so it is sent its leave directly. If it has returned with an old incarnation, it
 * learns which one it must exceed.
 */
function tellLeaver(swim: SwimState, { address }: MemberRecord, leave: Uint8Array, sender: Address | undefined): void {
  if (sender !== undefined && sender !== address) sendDatagram(swim, address, [leave], { piggyback: false });
}

/** Serf agents and members of 0.5.0 do not say which start has ended. Then the incarnation alone decides. */
export function isOtherStart(record: MemberRecord, { startedAt }: Accusation): boolean {
  return startedAt !== undefined && startedAt !== record.startedAt;
}

/** A grp member was declared down during a pause, and has left afterwards. */
function isLateLeave(record: MemberRecord, { node, from, incarnation, startedAt }: Accusation): boolean {
  if (record.status !== 'down' || record.startedAt === undefined || from !== node) return false;
  return startedAt !== undefined || incarnation === record.incarnation;
}

/**
 * Invariant: an end changes only the start that it names. Example: bob sets many tags, leaves with incarnation 160, and
 * restarts with 130. The new start gets the old leave, so that it exceeds 160; nobody reports that it has left.
 */
function onEndOfOtherStart(swim: SwimState, record: MemberRecord, { incarnation, from, startedAt }: Accusation): void {
  const { name, address, status } = record;
  if (!isLive(status)) return;
  if (address !== swim.self.address) {
    sendDatagram(swim, address, [encodeDead({ name, incarnation, startedAt }, from)], { piggyback: false });
  }
  if ((startedAt ?? 0) < (record.startedAt ?? 0)) return;

  record.isSuperseded = true;
  startProbe(swim, record, 'stream');
}

/**
 * Returns true for known news. A member hears the same news many times, so this check comes first. Wrong news that
 * must be corrected does not count as known.
 */
export function isKnownNews(swim: SwimState, news: News): boolean {
  const { node, incarnation } = news;
  // There are few suspects and failed members, so their maps are faster to search than the list.
  if (news.type === 'dead') return news.from !== node && swim.list.down.get(node)?.incarnation === incarnation;
  if (news.type === 'suspect') return swim.claims.suspicions.get(node)?.knows(incarnation, news.from) === true;
  const id = messageId(news);
  const { list } = swim;
  if (list.redundantAlives.has(id)) return true;
  const isKnown = isKnownAlive(swim, node, incarnation);
  if (isKnown) list.redundantAlives.set(list.get(node) as MemberRecord, id);
  return isKnown;
}

/** Whether the message that this member is alive would change nothing. */
export function isKnownAlive(swim: SwimState, name: string, incarnation: number): boolean {
  const { list, self } = swim;
  const record = list.get(name);
  return record?.incarnation === incarnation && isLive(record.status) && record !== self;
}

/** A probe of this node got no response. `refused`: the host responded that nothing listens at that address. */
export function accuse(swim: SwimState, record: MemberRecord, evidence: 'silent' | 'refused'): void {
  const { self, now } = swim;
  const claimant = swim.claims.claimants.get(record);
  if (claimant !== undefined && now <= claimant.until && claimant.facts.incarnation > record.incarnation) {
    // The member has restarted, and its old process does not respond. So there is no reason to wait.
    replaceFacts(swim, record, claimant.facts, true);
    return;
  }
  const accusation = { node: record.name, incarnation: record.incarnation, from: self.name };
  if (record.isSuperseded) return onDead(swim, accusation, { origin: true });
  onSuspect(swim, accusation, { origin: true });
  const suspicion = swim.claims.suspicions.get(record.name);
  if (suspicion === undefined) return;
  suspicion.witness(evidence);
  if (evidence === 'refused') record.refusal = 'seen';
  scheduleSuspicion(swim, record, suspicion);
}

/** The member responded to a probe, so another node cannot take its name. */
export function dismissClaimant(swim: SwimState, record: MemberRecord): void {
  swim.claims.claimants.delete(record);
  record.isSuperseded = false;
}

/** The suspicion's deadline has come without a refutation. */
export function expireSuspicion(swim: SwimState, name: string): void {
  const record = suspectNamed(swim, name);
  const suspicion = swim.claims.suspicions.get(name);
  invariant(suspicion !== undefined, 'a deadline ends with its suspicion');
  // An outage ends later if one of its members was heard in the meantime.
  if (suspicion.wasInOutage && swim.now < suspicionDeadline(swim, suspicion)) {
    return scheduleSuspicion(swim, record, suspicion);
  }
  const { name: node, incarnation } = record;
  onDead(swim, { node, incarnation, from: swim.self.name }, { origin: true });
}

/** This node was paused for `lostMs`. Suspects get this time in addition. */
export function postponeSuspicions(swim: SwimState, lostMs: number): void {
  swim.resumedAt = swim.now;
  for (const suspicion of swim.claims.suspicions.values()) suspicion.postpone(lostMs);
  scheduleSuspicions(swim);
}

function isPlausible(swim: SwimState, incarnation: number, max: number): boolean {
  if (incarnation <= Math.min(max, incarnationEnd)) return true;
  drop(swim, 'incarnation-limit');
  return false;
}

/** The record that an accusation is about, unless it is this node (which refutes), unknown, or of an older run. */
function accusedRecord(swim: SwimState, node: string, incarnation: number, from: string): MemberRecord | undefined {
  const { list, self, leaving } = swim;
  const record = list.get(node);
  if (!isPlausible(swim, incarnation, Math.max(record?.incarnation ?? 0, incarnationMax))) return undefined;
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

function suspicionDeadline(swim: SwimState, suspicion: Suspicion): Millis {
  const [first = suspicion] = swim.claims.suspicions.values();
  const outage = currentOutage(swim, first.startedAt);
  suspicion.wasInOutage ||= outage !== undefined;
  suspicion.wasInWideOutage ||= outage?.isWide === true;
  return suspicion.deadline(swim.health.intervalFactor, outage);
}

function endSuspicion(swim: SwimState, record: MemberRecord): void {
  swim.claims.claimants.delete(record);
  const suspicion = swim.claims.suspicions.get(record.name);
  invariant((suspicion !== undefined) === (record.status === 'suspect'), 'each suspect has a suspicion');
  if (suspicion === undefined) return;
  swim.claims.suspicions.delete(record.name);
  swim.deadlines.delete(`suspicion:${record.name}`);
  for (const accuser of suspicion.accusers()) swim.gossip.queue.drop(`${record.name}|${accuser}`);
}

/** Tells the application and the other members of a new member, or of a new run of a known one. */
function announceMember(swim: SwimState, record: MemberRecord, origin: boolean, isKnown = false): void {
  swim.changedAt = swim.now;
  swim.claims.leaveIntents.delete(record.name);
  swim.claims.pruned.delete(record);
  swim.reconnect.heard.delete(record.name);
  swim.sync.newUntil = Math.min(swim.sync.newUntil, swim.now + swim.config.streamTimeoutMs);
  noteCurrent(swim, record);
  emitMember(swim, 'join', record);
  spreadJoin(swim, record, { urgent: origin, isKnown });
  afterJoin(swim, record);
}

/** A member joined or returned. After a partition, others are probably reachable again as well. */
function afterJoin(swim: SwimState, record: MemberRecord): void {
  const { deadlines, now, config } = swim;
  applyEarlyIntent(swim, record.name);
  const healAt = deadlines.get('heal');
  if (healAt !== undefined) deadlines.set('heal', Math.min(healAt, now + config.gossipIntervalMs));
}

/** A greater incarnation: a refutation, new tags, a return, or a new run under the same name. */
function renew(swim: SwimState, record: MemberRecord, facts: MemberFacts, origin: boolean): void {
  if (isLive(record.status) && !isSameRun(record, facts) && record.address !== facts.address) {
    // Either two living nodes have the same name, or the known one has crashed unnoticed. So the known one is probed
    // first.
    drop(swim, 'name-conflict');
    // A grp member insists on its name only after it has probed the known one. A Serf agent does not check, so it
    // must wait until the known one is down.
    if (readMeta(facts.meta).startedAt !== undefined) noteClaimant(swim, record, facts);
    startProbe(swim, record);
    return;
  }
  replaceFacts(swim, record, facts, origin);
}

function noteClaimant(swim: SwimState, record: MemberRecord, facts: MemberFacts): void {
  const { now, config } = swim;
  swim.claims.claimants.set(record, { facts, until: now + 2 * config.probeIntervalMs });
}

/** Replaces the known data of a member by new data. */
function replaceFacts(swim: SwimState, record: MemberRecord, facts: MemberFacts, origin: boolean): void {
  const { list, now } = swim;
  invariant(facts.incarnation > record.incarnation, 'only a greater incarnation makes a member alive again');
  const { startedAt } = readMeta(facts.meta);
  const sameRun = isSameRun(record, facts);
  const before = record.status;
  endSuspicion(swim, record);
  const changed = record.address !== facts.address || memberId(record) !== memberId({ name: facts.name, startedAt });
  if (isLive(before) && !sameRun) {
    list.setStatus(record, 'down', record.incarnation, now); // nobody had noticed the end of the old process
    emitMember(swim, 'down', record);
    afterDeparture(swim, record);
  }
  if (!sameRun) record.refusal = 'none';
  else if (record.refusal === 'seen' && startedAt !== undefined) record.refusal = 'blocked';
  const oldMeta = record.meta;
  list.refresh(record, facts);
  list.setStatus(record, 'alive', facts.incarnation, now);
  record.heardAt = now; // only the member itself raises its incarnation, so it was running a moment ago
  record.isSuperseded = false;
  noteCurrent(swim, record);
  if (before === 'suspect' && canSweep(swim)) scheduleSuspicions(swim); // an outage may have ended
  swim.deadlines.delete(`forget:${record.name}`);
  if (!sameRun || before === 'left') return announceMember(swim, record, origin);
  swim.changedAt = now;
  if (before !== 'alive') {
    noteFalseAlarm(swim, record.name);
    emitMember(swim, 'alive', record);
  }
  if (changed || oldMeta !== record.meta) emitMember(swim, 'update', record);
  if (before !== 'down') return spreadAlive(swim, record, origin);
  spreadJoin(swim, record, { urgent: origin });
  afterJoin(swim, record);
}

/**
 * Corrects a member that still believes a failed member to be alive or suspect. The failed member itself is notified,
 * too: a Serf agent restarts with incarnation 1 and must exceed its old one.
 */
function correctSender(swim: SwimState, record: MemberRecord, sender: Address | undefined): void {
  if (sender === undefined) return;
  const { name, status } = record;
  if (status === 'down' && record.isUnconfirmed) return;
  if (record.isForcedOut && sender !== record.address) return; // the sender may still reach it
  const from = status === 'left' && !record.isForcedOut ? name : swim.self.name;
  sendDatagram(swim, sender, [encodeDead(record, from)], { piggyback: false });
}

function isSameRun(record: MemberRecord, { address, meta }: MemberFacts): boolean {
  const { startedAt } = readMeta(meta);
  return startedAt === record.startedAt && (startedAt !== undefined || record.address === address);
}

/** Ids from 1 for `alive` messages, as keys of `RedundantAlives`. Equal messages usually are the same object. */
const messageIds = new WeakMap<Message, number>();
let lastMessageId = 0;

function messageId(message: Message): number {
  let id = messageIds.get(message);
  if (id === undefined) messageIds.set(message, (id = ++lastMessageId));
  return id;
}

/** The results of `factsOf`, because the members of a simulation receive the same messages. */
const knownFacts = new WeakMap<Message, MemberFacts>();

/** The data about a member in an alive message. */
export function factsOf(message: Extract<Message, { type: 'alive' }>): MemberFacts {
  let facts = knownFacts.get(message);
  if (facts !== undefined) return facts;
  const { node: name, address, incarnation, meta, versions } = message;
  facts = { name, address, meta, incarnation, state: 'alive', versions };
  knownFacts.set(message, facts);
  return facts;
}

/** Whether the message is about the status of a member. */
export function isNews(message: Message): message is News {
  return message.type === 'suspect' || message.type === 'dead' || message.type === 'alive';
}
