// Decides when to exchange member lists with a peer over TCP (a "push-pull"), and builds the lists that this node
// sends. These exchanges repair whatever gossip has missed. sync.ts merges the lists that arrive.
//
// This file starts an exchange in three cases:
// - Periodically, with a random member.
// - When a peer's ack carries a different "digest", which is a checksum of the live members and their incarnations.
//   Routine acks carry the digest, so an incomplete list is usually repaired long before the next periodic exchange.
// - During a "rush", when members join faster than gossip can announce them (gossip.ts). This uses a cheaper form of
//   exchange, a "comparison", in which the peer returns only the members that this node lacks.
//
// "Live" members are those that are alive or suspect. A cluster can mix "grp members", which run this library, with
// agents of HashiCorp's Serf, which know neither digests nor comparisons.
import type { Address, Millis } from '@grp/core';
import { fraction } from '@grp/core/internal';
import type { NodeState, StreamMessage } from '@grp/memberlist-wire';
import { isLive, type MemberRecord } from '../membership/members.ts';
import { pushPullIntervalMs, scaledByMembers } from '../protocol/rules.ts';
import { localSerfState } from '../serf/layer.ts';
import { emit, nextTicket, type Exchange, type SwimState } from '../protocol/state.ts';

export type PushPull = Extract<StreamMessage, { type: 'push-pull' }>;
/** Up to this many members, an exchange is cheap, so no periodic exchange is skipped. */
const smallMembersMax = 32;
/** At most this many periodic exchanges in a row are skipped because digests are equal. */
const skippedMax = 3;
/**
 * A list's header holds either how long ago each of its dead members failed (its "age"), or the hashes of a comparison.
 * Each takes 4 bytes, and a peer refuses a header above 64 KiB, so at most this many are sent.
 */
const headerEntriesMax = 16_000;
/**
 * The special age, in seconds, that marks a failed member as "forced out": removed by `forget` or Serf's `force-leave`.
 */
const forcedOutAge = 0xffff_ffff;

/** Schedules the first periodic exchange at a random fraction of the interval, so that members don't act in step. */
export function startPushPull(swim: SwimState): void {
  const { config, random, deadlines, now } = swim;
  swim.sync.firstShare = fraction(random);
  if (config.pushPullIntervalMs > 0) deadlines.set('push-pull', now + swim.sync.firstShare * config.pushPullIntervalMs);
}

/**
 * Called when the timer for the periodic exchange fires. The first delay was chosen before the size of the cluster was
 * known, and larger clusters have longer intervals. So the first exchange may be postponed, to the same fraction of the
 * longer interval.
 */
export function onPushPullDue(swim: SwimState): void {
  const { config, deadlines, now, list } = swim;
  // `firstShare` is the fraction that `startPushPull` chose. After the first time it is unset, so `restMs` is 0.
  const share = swim.sync.firstShare ?? 0;
  swim.sync.firstShare = undefined;
  const intervalMs = pushPullIntervalMs(config.pushPullIntervalMs, list.liveCount);
  const restMs = share * (intervalMs - config.pushPullIntervalMs);
  if (restMs > 0) deadlines.set('push-pull', now + restMs);
  else if (decideToSkipExchange(swim)) deadlines.set('push-pull', now + intervalMs);
  else pushPullRound(swim);
}

/**
 * Returns true if this periodic exchange should be skipped, and counts the skips. A large cluster skips exchanges while
 * recent digests have matched, but only `skippedMax` in a row, because digests cover only live members and can match by
 * chance.
 *
 * A small cluster never skips, because the exchange is cheap and also ends suspicions and corrects addresses. Nor does
 * a cluster with Serf agents, which send no digests and need the Serf state that comes with the list.
 */
function decideToSkipExchange(swim: SwimState): boolean {
  const { now, config, list } = swim;
  const isAgreed = now - swim.sync.agreedAt <= 2 * config.probeIntervalMs;
  const isCostly = list.liveCount > smallMembersMax && !list.hasSerfAgents;
  swim.sync.skipped = isAgreed && isCostly && swim.sync.skipped < skippedMax ? swim.sync.skipped + 1 : 0;
  return swim.sync.skipped > 0;
}

/** Exchanges lists with a random alive member, and restarts the timer for the periodic exchange. */
export function pushPullRound(swim: SwimState): void {
  const { config, deadlines, now, list } = swim;
  // name-guard.ts and sleep.ts call this even if periodic exchanges are disabled. A timer with an interval of 0 would
  // then fire in an endless loop.
  if (config.pushPullIntervalMs > 0) {
    deadlines.set('push-pull', now + pushPullIntervalMs(config.pushPullIntervalMs, list.liveCount));
  }
  const [peer] = list.sampleLive(1, (record) => record.status === 'alive');
  if (peer !== undefined) exchangeLists(swim, peer.address);
}

/**
 * Starts an exchange of whole lists, and returns the ticket that identifies its reply. `join` marks it as part of a
 * join. `isRejoin` says that this node is returning to its own cluster, and so must not skip the user events it missed.
 */
export function exchangeLists(swim: SwimState, to: Address, { join = false, isRejoin = false } = {}): number {
  // Until `newUntil`, this node is treated as new to any cluster, and skips the user events from before its join.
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

/**
 * Starts a comparison: sends a 4-byte hash of each live member that this node knows, so that the peer can respond with
 * only the others. If the hashes don't all fit, the response merely repeats some known members. Serf agents don't
 * support this.
 */
export function compareLists(
  swim: SwimState,
  peer = swim.list.sampleLive(1, ({ status }) => status === 'alive')[0],
): void {
  const { list, self } = swim;
  if (peer === undefined || list.hasSerfAgents) return;
  startExchange(
    swim,
    { to: peer.address, join: false, compares: true },
    { ...partialList([self]), known: list.hashes().subarray(0, 4 * headerEntriesMax) },
  );
}

/**
 * Handles the digest in a grp member's ack. If it differs from ours, exchanges whole lists. If it is too early for that
 * and there has recently been a rush, starts a comparison instead.
 */
export function onDigest(swim: SwimState, peer: MemberRecord, digest: number): void {
  const { list, now, gossip } = swim;
  // A received digest is unsigned, whereas `list.digest` is signed.
  if (digest === list.digest >>> 0) swim.sync.agreedAt = now;
  else if (!onDifference(swim, peer) && now - gossip.rushAt < 4 * spreadMs(swim)) compareLists(swim, peer);
}

/**
 * Called when a peer's list is known to differ from ours. Returns true if it has started an exchange.
 *
 * Shortly after our list has changed, a difference is expected, because the news is still spreading. Later, it means
 * that one list is incomplete. These exchanges are rate-limited, more strictly for long lists, which cost more to send.
 */
export function onDifference(swim: SwimState, peer: MemberRecord): boolean {
  const { list, now, changedAt, config } = swim;
  if (now - changedAt < spreadMs(swim) || now < swim.sync.digestSyncAt) return false;
  // The next such exchange must wait 50 ms per member, for example 50 s in a cluster of 1,000.
  swim.sync.digestSyncAt = now + Math.max(config.digestSyncMinMs, 50 * list.size);
  exchangeLists(swim, peer.address);
  return true;
}

/** How long to allow for news to reach all members. It grows with log n, like the number of gossip rounds needed. */
function spreadMs(swim: SwimState): Millis {
  return scaledByMembers(swim.config.digestSyncMinMs, swim.list.liveCount);
}

/**
 * Builds this node's whole list for an exchange. `ages` has one entry for each dead node, in the same order: the
 * seconds since it failed.
 *
 * For a join, the list also includes the failures that this node only knows from other lists (reconnect.ts), so that
 * they are still remembered after a deploy has replaced every member.
 */
export function localList(swim: SwimState, join: boolean): PushPull {
  const records = [...swim.list.all()].filter(isPassedOn);
  const heard = join ? [...swim.reconnect.heard.values()] : [];
  const nodes = [...records.map(stateOf), ...heard.map(({ node }) => node)];

  const failures = [...records.filter(hasFailed), ...heard].slice(0, headerEntriesMax);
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
  /** How long ago the member failed, or 0 if the peer sent no age for it. */
  readonly ageMs: Millis;
  readonly isForcedOut: boolean;
}

/** Returns the dead entries of a peer's list, each paired with its age. */
export function failuresIn({ nodes, ages = new Uint8Array(0) }: PushPull): readonly Failure[] {
  const view = new DataView(ages.buffer, ages.byteOffset, ages.length);
  const dead = nodes.filter(({ state }) => state === 'dead');
  return dead.map((node, index) => {
    const age = 4 * index + 4 <= ages.length ? view.getUint32(4 * index) : 0;
    return { node, ageMs: 1_000 * age, isForcedOut: age === forcedOutAge };
  });
}

/**
 * Whether lists show the member as dead. One that was forced out has the status `left`, but did not leave by itself.
 */
function hasFailed({ status, isForcedOut }: MemberRecord): boolean {
  return status === 'down' || isForcedOut;
}

/**
 * Whether to include a member in a list. After a long pause of this process, live members are marked as outdated,
 * because they may have left meanwhile. They are withheld until there is fresh news of them (sleep.ts).
 */
function isPassedOn({ status, isOutdated }: MemberRecord): boolean {
  return !isOutdated || !isLive(status);
}

/** Builds a list of only these members, without Serf's state, for the request or the response of a comparison. */
export function partialList(members: readonly MemberRecord[]): PushPull {
  return {
    type: 'push-pull',
    join: false,
    nodes: members.filter(isPassedOn).map(stateOf),
    userState: new Uint8Array(0),
  };
}

/**
 * Converts a record to its entry in a list. If the object that this node received (`facts`) is still accurate, it is
 * reused, because it has already been encoded.
 */
function stateOf({ facts, name, address, meta, incarnation, versions, status, isForcedOut }: MemberRecord): NodeState {
  const state = status === 'down' || isForcedOut ? 'dead' : status;
  if (facts.state === state && facts.incarnation === incarnation) return facts as NodeState;
  return { name, address, meta, incarnation, versions, state };
}
