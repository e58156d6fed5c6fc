import { fraction, type Address, type Millis } from '@grp/core';
import type { NodeState, StreamMessage } from '@grp/memberlist-wire';
import { isLive, type MemberRecord } from '../membership/members.ts';
import { pushPullIntervalMs, scaledByMembers } from '../protocol/rules.ts';
import { localSerfState } from '../serf/layer.ts';
import { emit, nextTicket, type Exchange, type SwimState } from '../protocol/state.ts';

// When this member exchanges whole lists (push-pull): from time to time with a random member, and with members whose
// digest differs. So an incomplete list is complete again within one probe cycle. `sync.ts` merges the lists.

export type PushPull = Extract<StreamMessage, { type: 'push-pull' }>;
/**
 * Up to this many members, no periodic exchange is skipped, because it costs little. Above, the interval also grows.
 */
const smallMembersMax = 32;
/** At most this many periodic exchanges in a row are skipped because digests are equal. */
const skippedMax = 3;
/** The ages of more failures do not fit into the header of a list. */
const agesMax = 16_000;
/** The age in seconds of a failed member that was forced out. For 0.6.0, such a failure has expired. */
const forcedOutAge = 0xffff_ffff;

export function startPushPull(swim: SwimState): void {
  const { config, random, deadlines, now } = swim;
  swim.sync.firstShare = fraction(random);
  if (config.pushPullIntervalMs > 0) deadlines.set('push-pull', now + swim.sync.firstShare * config.pushPullIntervalMs);
}

/**
 * The interval is over. The first interval was chosen before the size of the cluster was known, so it may be too
 * short. Then the exchange is postponed.
 */
export function onPushPullDue(swim: SwimState): void {
  const { config, deadlines, now, list } = swim;
  const share = swim.sync.firstShare ?? 0;
  swim.sync.firstShare = undefined;
  const intervalMs = pushPullIntervalMs(config.pushPullIntervalMs, list.liveCount);
  const restMs = share * (intervalMs - config.pushPullIntervalMs);
  if (restMs > 0) deadlines.set('push-pull', now + restMs);
  else if (skipsExchange(swim)) deadlines.set('push-pull', now + intervalMs);
  else pushPullRound(swim);
}

/**
 * Whether to skip this exchange, because the list is long and digests are equal. Some exchanges take place
 * nevertheless, because digests contain only live members and can be equal by chance. Small lists cost little, and an
 * exchange also ends suspicions and corrects addresses. Serf agents send no digests and need more data than the
 * members.
 */
function skipsExchange(swim: SwimState): boolean {
  const { now, config, list } = swim;
  const isAgreed = now - swim.sync.agreedAt <= 2 * config.probeIntervalMs;
  const isCostly = list.liveCount > smallMembersMax && !list.hasSerfAgents;
  swim.sync.skipped = isAgreed && isCostly && swim.sync.skipped < skippedMax ? swim.sync.skipped + 1 : 0;
  return swim.sync.skipped > 0;
}

/** Periodic exchange with a random member. */
export function pushPullRound(swim: SwimState): void {
  const { config, deadlines, now, list } = swim;
  // The name guard can ask for a round even if there are no periodic ones. With an interval of 0, that round would
  // never end.
  if (config.pushPullIntervalMs > 0) {
    deadlines.set('push-pull', now + pushPullIntervalMs(config.pushPullIntervalMs, list.liveCount));
  }
  const [peer] = list.sampleLive(1, (record) => record.status === 'alive');
  if (peer !== undefined) exchangeLists(swim, peer.address);
}

/** Starts one exchange; returns its ticket. */
export function exchangeLists(swim: SwimState, to: Address, join = false, isRejoin = false): number {
  const isFirst = join && swim.now < swim.sync.newUntil;
  return startExchange(swim, { to, join, isFirst, isRejoin }, localList(swim, join));
}

function startExchange(swim: SwimState, exchange: Exchange, message: PushPull): number {
  const ticket = nextTicket(swim);
  swim.sync.exchanges.set(ticket, exchange);
  const { streamTimeoutMs: timeoutMs } = swim.config;
  emit(swim, { type: 'exchange', ticket, to: exchange.to, message, timeoutMs });
  return ticket;
}

/** Asks another member only for those that this one does not know. */
export function compareLists(
  swim: SwimState,
  peer = swim.list.sampleLive(1, ({ status }) => status === 'alive')[0],
): void {
  const { list, self } = swim;
  if (peer === undefined || list.hasSerfAgents) return;
  startExchange(
    swim,
    { to: peer.address, join: false, compares: true },
    { ...differences([self]), known: list.hashes() },
  );
}

/** A grp member has sent an ack with the digest of its list. */
export function onDigest(swim: SwimState, peer: MemberRecord, digest: number): void {
  const { list, now, gossip } = swim;
  if (digest === list.digest >>> 0) swim.sync.agreedAt = now;
  else if (!onDifference(swim, peer) && now - gossip.rushAt < 4 * spreadMs(swim)) compareLists(swim, peer);
}

/**
 * The list of a member differs from this one. Shortly after a change of this list, that means nothing. Later, one of the
 * two lists is incomplete. Exchanges of longer lists cost more, so they are rarer. True: an exchange has started.
 */
export function onDifference(swim: SwimState, peer: MemberRecord): boolean {
  const { list, now, changedAt, config } = swim;
  if (now - changedAt < spreadMs(swim) || now < swim.sync.digestSyncAt) return false;
  swim.sync.digestSyncAt = now + Math.max(config.digestSyncMinMs, 50 * list.size);
  exchangeLists(swim, peer.address);
  return true;
}

/** Messages need log n rounds to reach all members. */
function spreadMs(swim: SwimState): Millis {
  return scaledByMembers(swim.config.digestSyncMinMs, swim.list.liveCount);
}

/** In a join, it also has the failures of which this member has only heard, so that they outlast the next deploy. */
export function localList(swim: SwimState, join: boolean): PushPull {
  const records = [...swim.list.all()].filter(isPassedOn);
  const heard = join ? [...swim.reconnect.heard.values()] : [];
  const nodes = [...records.map(stateOf), ...heard.map(({ node }) => node)];

  const failures = [...records.filter(hasFailed), ...heard].slice(0, agesMax);
  const ages = new Uint8Array(4 * failures.length);
  const view = new DataView(ages.buffer);
  for (const [index, failure] of failures.entries()) {
    const isForcedOut = 'isForcedOut' in failure && failure.isForcedOut;
    view.setUint32(4 * index, isForcedOut ? forcedOutAge : Math.ceil((swim.now - failure.changedAt) / 1_000));
  }

  return { type: 'push-pull', join, nodes, userState: localSerfState(swim), ...(ages.length > 0 && { ages }) };
}

/** A dead entry in the list of a peer. */
export interface Failure {
  readonly node: NodeState;
  /** 0 if the peer sends no ages. */
  readonly ageMs: Millis;
  readonly isForcedOut: boolean;
}

export function failuresIn({ nodes, ages = new Uint8Array(0) }: PushPull): readonly Failure[] {
  const view = new DataView(ages.buffer, ages.byteOffset, ages.length);
  const dead = nodes.filter(({ state }) => state === 'dead');
  return dead.map((node, index) => {
    const age = 4 * index + 4 <= ages.length ? view.getUint32(4 * index) : 0;
    return { node, ageMs: 1_000 * age, isForcedOut: age === forcedOutAge };
  });
}

function hasFailed({ status, isForcedOut }: MemberRecord): boolean {
  return status === 'down' || isForcedOut;
}

function isPassedOn({ status, isOutdated }: MemberRecord): boolean {
  return !isOutdated || !isLive(status);
}

/** A list without the state of the protocol above. */
export function differences(members: readonly MemberRecord[]): PushPull {
  return {
    type: 'push-pull',
    join: false,
    nodes: members.filter(isPassedOn).map(stateOf),
    userState: new Uint8Array(0),
  };
}

/** A member as other members receive it. It is the received object if possible, because that is already encoded. */
function stateOf({ facts, name, address, meta, incarnation, versions, status, isForcedOut }: MemberRecord): NodeState {
  const state = status === 'down' || isForcedOut ? 'dead' : status;
  if (facts.state === state && facts.incarnation === incarnation) return facts as NodeState;
  return { name, address, meta, incarnation, versions, state };
}
