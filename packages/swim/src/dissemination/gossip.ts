import { fraction, pick, type Address, type Millis } from '@grp/core';
import { crcOverheadBytes, encodeMessage, partOverheadBytes } from '@grp/memberlist-wire';
import type { MemberFacts, MemberRecord } from '../membership/members.ts';
import { retransmitLimit } from '../protocol/rules.ts';
import { emit, type SwimState } from '../protocol/state.ts';

// How news reaches the other members: in gossip rounds, piggybacked on probes, or at once. SWIM §4.1.

/** More joins in a second are a rush. */
const joinsMax = 16;
/** The hashes of more members do not fit into one request. */
const hashesMax = 16_000;
/** Up to this many members, single messages about joins also arrive soon in a rush. */
const gossipMembersMax = 128;

interface SpreadOptions {
  readonly urgent?: boolean;
  readonly twice?: boolean;
  readonly alsoTo?: Address;
}

/**
 * Queues a message for gossip. With `urgent`, it is also sent to all live members at the end of this step if the
 * cluster is small, and always to `alsoTo`. With `twice`, it is sent again one gossip interval later, because a
 * member that missed it would be the only one with a wrong list.
 */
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
 * Notifies the others of a member that has joined or returned, unless they know of it already. In a rush, single
 * messages would need a minute to reach all members of a large cluster. So this member compares its list with others
 * instead.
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
  const isRush = ++swim.gossip.joins > joinsMax && canCompare;
  if (!isKnown && !(isRush && liveCount > gossipMembersMax)) spreadAlive(swim, record, urgent);
  if (!isRush) return;
  swim.gossip.rushAt = now;
  if (deadlines.get('compare') === undefined) {
    deadlines.set('compare', now + config.gossipIntervalMs * (1 + fraction(swim.random)));
  }
}

/** Passes on that another member is alive, unless this node has only old news of it. */
export function spreadAlive(swim: SwimState, record: MemberRecord, urgent: boolean): void {
  if (!record.isOutdated) spread(swim, record.name, encodeAlive(record), { urgent });
}

/** Sends the messages with `twice` again. */
export function repeatUrgent(swim: SwimState): void {
  swim.gossip.urgent.push(...swim.gossip.repeated);
  swim.gossip.repeated = [];
}

/** Sends a datagram. With `piggyback`, the rest of it is filled with gossip. */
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
 * One gossip round: sends the messages that were sent least often to a few members and to one that was declared down
 * recently.
 */
export function gossipRound(swim: SwimState): void {
  const { gossipFanout, gossipToDownMs, gossipIntervalMs } = swim.config;
  for (const { address } of swim.list.sampleLive(gossipFanout)) sendNews(swim, address, true);
  const recent = drawDown(swim, gossipFanout, gossipToDownMs);
  if (recent !== undefined) sendNews(swim, recent.address, false);
  if (swim.list.live().length === 0) swim.gossip.queue.clear(); // there are no receivers; new members get the whole list anyway
  if (swim.gossip.queue.size > 0) swim.deadlines.set('gossip', swim.now + gossipIntervalMs);
}

/**
 * Chooses a member that was declared down recently, so that it can refute. Each such member should hear from as many
 * members per round as a live one. So in a large cluster, only a few members send to it.
 */
function drawDown(swim: SwimState, fanout: number, recentMs: Millis): MemberRecord | undefined {
  const { list, random, now } = swim;
  if (list.down.size === 0) return undefined;
  const share = fanout / Math.max(1, list.live().length);
  const draw = fraction(random);
  if (draw >= share * list.down.size) return undefined; // the usual case, in which no member is checked
  const recent = [...list.down.values()].filter(({ changedAt }) => now - changedAt < recentMs);
  return draw < share * recent.length ? pick(random, recent) : undefined;
}

function sendsMax(swim: SwimState): number {
  return retransmitLimit(swim.config.retransmitFactor, swim.list.liveCount);
}

function sendNews(swim: SwimState, to: Address, counted: boolean): void {
  const parts = swim.gossip.queue.take(swim.datagramBytes - crcOverheadBytes, sendsMax(swim), counted);
  if (parts.length > 0) emit(swim, { type: 'send', to, parts, crc: true });
}

/** Ends a step: sends its urgent messages, packed into few datagrams. */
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

/** Encoded messages alive, because members pass on what they have received. */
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

/** The end of one start of a member. If `from` is its own name, it has left. */
export function encodeDead(
  { name: node, incarnation, startedAt = 0 }: Pick<MemberRecord, 'name' | 'incarnation' | 'startedAt'>,
  from: string,
): Uint8Array {
  return encodeMessage({ type: 'dead', node, incarnation, from, startedAt: startedAt > 0 ? startedAt : undefined });
}
