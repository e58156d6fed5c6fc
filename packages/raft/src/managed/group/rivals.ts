// Decides which group continues when two groups with the same name meet in one cluster. These are functions of
// `GroupState` without side effects. See ADR 24.
//
// `compareGroups` ranks the groups. Unless the weaker one `isEstablished`, it is "fenced": it keeps running, but
// refuses to serve. Only "invited" peers, which are known to belong to this cluster, can cause that. A group that was
// restored, recovered or forked has a new "lineage", a tag that tells its log from the original. A group and its
// ancestor are not ranked: descent.ts decides between them, unless a recovered group `supersedes` a server.
//
// A peer's `facts.view` describes the peer and its group, and its `reach` says whether it responds.
import type { Millis } from '@grp/core';
import { successorMark } from '@grp/core/internal';
import type { ServerId } from '../../protocol/types.ts';
import type { GroupFacts, PeerFacts } from './facts.ts';
import { descendsFrom, isReading, isOfOtherGroup, groupKey } from './identity.ts';
import { knownPeers, type GroupState, type KnownPeer, type ServerIdentity } from './state.ts';

/** A group that has had no leader for this long is assumed to have lost its quorum. An election takes less time. */
export const noQuorumMs: Millis = 10_000;

/**
 * Whether the server `id` must stop, because this group was recovered from its group (`grp raft recover`), or has
 * replaced it under 0.10.0.
 */
export function supersedes(
  { identity, options, memory }: GroupState,
  id: ServerId,
  { view }: Pick<PeerFacts, 'view'>,
): boolean {
  if (view === undefined || view.label !== options.label || view.lineage === identity?.lineage) return false;
  if (view.phase === 'member' && memory.replaced?.includes(groupKey(view) ?? '') === true) return true;
  // A server with a third lineage comes from a separate recovery or restore. Neither group supersedes the other.
  const isOfFormerGroup = view.lineage === undefined || view.lineage === identity?.formerLineage;
  return isOfFormerGroup && identity?.former?.includes(id) === true && mayBeFormerStore(identity, view);
}

/**
 * Whether `view` may come from the group that this group was recovered from. `formerStore` is that group's `groupKey`.
 *
 * Matching server ids are not enough: staging and production may both have the servers a, b and c, and a recovery of
 * staging must not stop production. So the keys are compared where possible. If a key is missing or provisional,
 * this returns true and leaves the decision to the server ids.
 */
function mayBeFormerStore(identity: ServerIdentity, view: GroupFacts): boolean {
  const { formerStore } = identity;
  const key = groupKey(view);
  if (formerStore === undefined || key === undefined || view.groupId?.state === 'assigned') return true;
  // A key has the form `ID+LINEAGE`. Recovering the group `a+1` gives `b.a-1+2`, where `.a-1` is the successor mark.
  // Recovering that group gives `c.b-2+3`.
  if (isReading({ value: formerStore.slice(0, formerStore.indexOf('+')) })) return true;
  // 0.10.0 stores no ancestors. But a recovered group's id names its predecessor, which covers a second recovery.
  if (formerStore === key || formerStore.includes(`${successorMark(key)}+`)) return true;
  // `former` lists the servers of `formerLineage`. An ancestor from before a restore may have servers of the same names.
  return view.lineage === identity.formerLineage && descendsFrom(identity, view);
}

/** The invited peers that belong to another group, except those whose group has already been replaced. */
export function foreignServersOf(state: GroupState): readonly KnownPeer[] {
  return knownPeers(state).filter(
    (peer) =>
      peer.isInvited &&
      isOfOtherGroup(state, peer) &&
      peer.facts.view?.gaveWay === undefined &&
      !supersedes(state, peer.facts.id ?? '', peer.facts),
  );
}

export function hasData({ commandIndex = 0 }: GroupFacts): boolean {
  return commandIndex > 0;
}

export function hasQuorum({ leaderlessMs = 0 }: GroupFacts): boolean {
  return leaderlessMs < noQuorumMs;
}

/** Whether the two groups have an ancestor in common, or may have one because a backup has not named its group. */
function mayBeRelated(a: GroupFacts, b: GroupFacts): boolean {
  const isUnknown = ({ lineage, ancestors }: GroupFacts): boolean => lineage !== undefined && ancestors === undefined;
  return isUnknown(a) || isUnknown(b) || b.ancestors?.some((key) => a.ancestors?.includes(key)) === true;
}

/** Whether `a` was restored or recovered and has a quorum, so that it may be meant to take the place of `b`. */
export function maySucceed(a: GroupFacts, b: GroupFacts): boolean {
  if (a.lineage === undefined || a.lineage === b.lineage || !hasQuorum(a)) return false;
  const hasLost = a.defeats?.includes(`${a.lineage}<${groupKey(b)}`) === true;
  return !hasLost && (descendsFrom(a, b) || mayBeRelated(a, b));
}

/** Whether a group has data, a quorum and at least three voters. Such a group is never fenced. */
function isEstablished(group: GroupFacts): boolean {
  return hasData(group) && hasQuorum(group) && group.voters.length >= 3;
}

/** The reasons why group `a` wins against group `b`. The first that holds for only one of them decides. */
const merits: readonly ((a: GroupFacts, b: GroupFacts) => boolean)[] = [
  hasData,
  (a, b) => maySucceed(a, b) && !hasQuorum(b),
  isEstablished,
];

/**
 * Ranks two groups that have met. A negative result means that `a` is the stronger. The order is chosen so that one
 * stray server cannot stop a cluster. If `merits` don't decide, the group with more running servers wins, then the one
 * with more voters, then the one without seeds (the other was told to join it), and then the older one.
 */
export function compareGroups(a: GroupFacts, b: GroupFacts): number {
  const one = a.groupId?.value ?? '';
  const other = b.groupId?.value ?? '';
  return (
    merits.reduce((order, has) => order || Number(has(b, a)) - Number(has(a, b)), 0) ||
    b.runningCount - a.runningCount ||
    b.voters.length - a.voters.length ||
    Number(a.hasSeeds) - Number(b.hasSeeds) ||
    (one < other ? -1 : Number(one > other))
  );
}

/**
 * Returns a peer's last view, which must exist. If the peer is silent, the time since it was last heard is added to its
 * time without a leader.
 */
export function viewNow({ now }: GroupState, { facts, reach, heardAt }: KnownPeer): GroupFacts {
  const view = facts.view as GroupFacts;
  return reach === 'answers' ? view : { ...view, leaderlessMs: (view.leaderlessMs ?? 0) + now - heardAt };
}

/** The peer whose group ranks highest by `compareGroups`. */
export function strongest(state: GroupState, peers: readonly KnownPeer[]): KnownPeer | undefined {
  return peers.toSorted((a, b) => compareGroups(viewNow(state, a), viewNow(state, b)))[0];
}

/** Returns a server of the group that fences this server's group, or undefined if this group may serve. */
export function rivalOf(state: GroupState, own: GroupFacts): KnownPeer | undefined {
  if (isEstablished(own)) return undefined;
  const foreignServers = foreignServersOf(state);
  const groupOf = ({ facts }: KnownPeer): string | undefined => facts.view?.groupId?.value;
  const responding = new Set(foreignServers.filter(({ reach }) => reach === 'answers').map(groupOf));
  const stronger = foreignServers.filter((peer) => {
    // Ignore a silent server if others of its group respond. Its stale facts may make the group look too strong.
    if (peer.reach !== 'answers' && responding.has(groupOf(peer))) return false;
    const view = viewNow(state, peer);
    return !descendsFrom(own, view) && !descendsFrom(view, own) && compareGroups(view, own) < 0;
  });
  return strongest(state, stronger);
}
