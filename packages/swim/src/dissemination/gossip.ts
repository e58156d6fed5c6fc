// Spreads news, such as a join, a suspicion or a user event, to the other members (SWIM §4.1).
//
// `spread` puts a message into the gossip queue. From there it travels in two ways, until it has been sent often
// enough:
// - In gossip rounds, which send datagrams to a few random members for as long as the queue is not empty.
// - Piggybacked on the pings and acks that this node sends anyway.
//
// In a small cluster, an "urgent" message is also sent directly to every live member, at the end of the machine's
// current step. This is mostly used for news that originates at this node.
//
// When many members join together (a "rush"), gossiping each join would take a minute to reach everyone in a large
// cluster. Members then fetch the entries that they lack from each other (`compareLists` in exchange.ts).
import type { Address, Millis } from '@grp/core';
import { fraction, pick } from '@grp/core/internal';
import { encodeMessage } from '@grp/memberlist-wire';
import { crcOverheadBytes, partOverheadBytes } from '@grp/memberlist-wire/internal';
import type { MemberFacts, MemberRecord } from '../membership/members.ts';
import { retransmitLimit } from '../protocol/rules.ts';
import { emit, type SwimState } from '../protocol/state.ts';

/** More than this many joins within a second are a rush. */
const joinsMax = 16;
/** `compareLists` sends a hash for each member, and at most this many fit into its request. */
const hashesMax = 16_000;
/** Up to this many members, gossip is fast enough even in a rush, so each join is still gossiped. */
const gossipMembersMax = 128;

interface SpreadOptions {
  /** In a small cluster, also send the message directly to all live members at the end of this step. */
  readonly urgent?: boolean;
  /**
   * Repeat an urgent send one gossip interval later, because a member that missed it would be the only one with a wrong
   * list.
   */
  readonly twice?: boolean;
  /** Also send an urgent message to this address, whatever the size of the cluster. */
  readonly alsoTo?: Address;
}

/** Queues an encoded message for gossip. It replaces any queued message with the same key. */
export function spread(
  swim: SwimState,
  key: string,
  part: Uint8Array,
  { urgent = false, twice = false, alsoTo }: SpreadOptions = {},
): void {
  swim.gossip.queue.add(key, part);
  if (urgent) swim.gossip.urgent.push({ part, alsoTo });
  if (urgent && twice) {
    swim.gossip.repeated.push({ part, alsoTo });
    swim.deadlines.set('repeat', swim.now + swim.config.gossipIntervalMs);
  }
  if (swim.deadlines.get('gossip') === undefined) swim.deadlines.set('gossip', swim.now + swim.config.gossipIntervalMs);
}

/**
 * Gossips that a member has joined or returned, unless `isKnown` says that the others know already. Also detects a
 * rush, and then schedules a comparison of lists. In a large cluster, the comparison replaces the gossip.
 */
export function spreadJoin(
  swim: SwimState,
  record: MemberRecord,
  { urgent, isKnown = false }: { urgent: boolean; isKnown?: boolean },
): void {
  const { now, list, deadlines, config } = swim;
  const { liveCount } = list;
  if (now - swim.gossip.joinsFrom > 1_000) {
    swim.gossip.joinsFrom = now;
    swim.gossip.joins = 0;
  }
  const canCompare = liveCount > config.broadcastMembersMax && liveCount <= hashesMax && !list.hasSerfAgents;
  swim.gossip.joins++;
  const isRush = swim.gossip.joins > joinsMax && canCompare;
  if (!isKnown && !(isRush && liveCount > gossipMembersMax)) spreadAlive(swim, record, urgent);
  if (!isRush) return;
  swim.gossip.rushAt = now;
  if (deadlines.get('compare') === undefined) {
    deadlines.set('compare', now + config.gossipIntervalMs * (1 + fraction(swim.random)));
  }
}

/** Gossips that another member is alive, unless this node's information predates a long pause (sleep.ts). */
export function spreadAlive(swim: SwimState, record: MemberRecord, urgent: boolean): void {
  if (!record.isOutdated) spread(swim, record.name, encodeAlive(record), { urgent });
}

/** Makes the messages that were spread with `twice` urgent again, for their second send. */
export function repeatUrgent(swim: SwimState): void {
  swim.gossip.urgent.push(...swim.gossip.repeated);
  swim.gossip.repeated = [];
}

/** Sends these messages in one datagram. With `piggyback`, its remaining space is filled with queued gossip. */
export function sendDatagram(
  swim: SwimState,
  to: Address,
  parts: readonly Uint8Array[],
  options: { readonly piggyback: boolean },
): void {
  if (!options.piggyback || swim.gossip.queue.size === 0) {
    emit(swim, { type: 'send', to, parts, crc: false });
    return;
  }
  const used = parts.reduce((sum, part) => sum + part.length + partOverheadBytes, 0);
  const news = swim.gossip.queue.take(swim.datagramBytes - used, sendsMax(swim), true);
  emit(swim, { type: 'send', to, parts: [...parts, ...news], crc: false });
}

/**
 * Runs one gossip round: sends queued messages to a few random live members, and sometimes to a member that was
 * recently declared down.
 */
export function gossipRound(swim: SwimState): void {
  const { gossipFanout, gossipToDownMs, gossipIntervalMs } = swim.config;
  for (const { address } of swim.list.sampleLive(gossipFanout)) sendNews(swim, address, { counted: true });
  const recent = drawDown(swim, gossipFanout, gossipToDownMs);
  if (recent !== undefined) sendNews(swim, recent.address, { counted: false });
  // If there is nobody to tell, discard the news. A member that joins later gets the whole list anyway.
  if (swim.list.live().length === 0) swim.gossip.queue.clear();
  if (swim.gossip.queue.size > 0) swim.deadlines.set('gossip', swim.now + gossipIntervalMs);
}

/**
 * Sometimes picks a member that was recently declared down, so that it hears of this and can refute. Each such member
 * should get about as much gossip per round as a live one, so it is picked with a probability of `fanout` divided by
 * the number of live members.
 */
function drawDown(swim: SwimState, fanout: number, recentMs: Millis): MemberRecord | undefined {
  const { list, random, now } = swim;
  if (list.down.size === 0) return undefined;
  const share = fanout / Math.max(1, list.live().length);
  const draw = fraction(random);
  if (draw >= share * list.down.size) return undefined; // the usual case, which avoids the scan below
  const recent = [...list.down.values()].filter(({ changedAt }) => now - changedAt < recentMs);
  return draw < share * recent.length ? pick(random, recent) : undefined;
}

function sendsMax(swim: SwimState): number {
  return retransmitLimit(swim.config.retransmitFactor, swim.list.liveCount);
}

function sendNews(swim: SwimState, to: Address, { counted }: { counted: boolean }): void {
  const parts = swim.gossip.queue.take(swim.datagramBytes - crcOverheadBytes, sendsMax(swim), counted);
  if (parts.length > 0) emit(swim, { type: 'send', to, parts, crc: true });
}

/**
 * Called at the end of a step. Sends the step's urgent messages, packed into as few datagrams as their order allows.
 */
export function sendUrgent(swim: SwimState): void {
  const everyone = new Set<Address>();
  if (swim.list.liveCount <= swim.config.broadcastMembersMax) {
    for (const { address } of swim.list.live()) everyone.add(address);
  }
  const whole = swim.gossip.urgent.map(({ part }) => part);
  for (const to of everyone) sendPacked(swim, to, whole);
  for (const { part, alsoTo } of swim.gossip.urgent) {
    if (alsoTo !== undefined && !everyone.has(alsoTo)) sendPacked(swim, alsoTo, [part]);
  }
  swim.gossip.urgent = [];
}

function sendPacked(swim: SwimState, to: Address, parts: readonly Uint8Array[]): void {
  let packed: Uint8Array[] = [];
  let room = swim.datagramBytes - crcOverheadBytes;
  for (const part of parts) {
    const size = part.length + partOverheadBytes;
    // memberlist's compound message stores the number of its parts in one byte.
    if (packed.length > 0 && (size > room || packed.length === 255)) {
      emit(swim, { type: 'send', to, parts: packed, crc: true });
      packed = [];
      room = swim.datagramBytes - crcOverheadBytes;
    }
    packed.push(part);
    room -= size;
  }
  emit(swim, { type: 'send', to, parts: packed, crc: true });
}

/** Caches encoded `alive` messages by the received data (`facts`), because members mostly forward that unchanged. */
const aliveMessages = new WeakMap<MemberFacts, Uint8Array>();

export function encodeAlive({ facts, incarnation }: Pick<MemberRecord, 'facts' | 'incarnation'>): Uint8Array {
  const isReceived = facts.incarnation === incarnation; // otherwise, this node has refuted a suspicion
  let part = isReceived ? aliveMessages.get(facts) : undefined;
  if (part !== undefined) return part;
  const { name: node, address, meta, versions } = facts;
  part = encodeMessage({ type: 'alive', incarnation, node, address, meta, versions });
  if (isReceived) aliveMessages.set(facts, part);
  return part;
}

/**
 * Encodes the message that one run of a member has ended. If `from` is the member's own name, the member has left.
 */
export function encodeDead(
  { name: node, incarnation, startedAt = 0 }: Pick<MemberRecord, 'name' | 'incarnation' | 'startedAt'>,
  from: string,
): Uint8Array {
  return encodeMessage({ type: 'dead', node, incarnation, from, startedAt: startedAt > 0 ? startedAt : undefined });
}
