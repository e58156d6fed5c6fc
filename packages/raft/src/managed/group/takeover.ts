// Decides when a restored or recovered group permanently replaces another group of the same name. Such a group is
// marked by a "lineage". machine.ts and conflict.ts apply these rules, and ADR 24 gives the background.
//
// Once the new group may have acknowledged writes, the old group must never serve again, even if its majority comes
// back. A takeover therefore has three steps:
// 1. The new group, which has a leader, learns from the old group's servers that they have no quorum (`nextReplaced`).
// 2. It adds the old group to `memory.replaced`. If the old group could still win by regaining its quorum, the new
//    group does not serve until that list is on disk (`unreplacedRival`).
// 3. The old group's servers find their group in the `replaced` list that the winner sends with its facts. They store
//    that as `gaveWay`, and pass it on to each other (`replacementIn`).
//
// A restored or recovered group that has lost to a working group never replaces it. Otherwise, a forgotten rehearsal of
// a restore would replace production at its next outage. The loser stores `gaveWay` itself, or adds the winner to
// `memory.defeats` if it may yet serve on its own (`noteDefeat`).
import type { Millis } from '@grp/core';
import { replacedMax, type GroupFacts, type PeerFacts, type Replacement } from './facts.ts';
import { groupKey } from './identity.ts';
import { compareGroups, hasData, hasQuorum, maySucceed, rivalOf, foreignServersOf, viewNow } from './rivals.ts';
import { knownPeers, phaseOf, type GroupState, type KnownPeer } from './state.ts';

/**
 * A defeat is recorded once the winner has kept its leader for this long. A server whose majority has just been lost still
 * names a leader until its election timeout, and a restore must be able to replace that server's group.
 */
const defeatMs: Millis = 1_000;

/** Returns the servers of other groups that this group could replace, and that appear to have no quorum. */
function candidatesOf(state: GroupState, own: GroupFacts): readonly KnownPeer[] {
  return foreignServersOf(state).filter((peer) => {
    const view = viewNow(state, peer);
    return maySucceed(own, view) && !hasQuorum(view);
  });
}

/**
 * Returns the addresses of the voters in groups that this group might replace. They are all polled before a takeover,
 * because one of them may still have a leader.
 */
export function voterAddressesOfRivalGroups(state: GroupState): readonly string[] {
  if (state.identity?.lineage === undefined) return [];
  return foreignServersOf(state).flatMap(({ facts }) => facts.view?.voters ?? []);
}

/**
 * Whether the group that `view` describes has lost its quorum, according to its own servers. Each of its voters must
 * have been polled, and all servers that respond must report the loss. If none responds, the most recent report
 * decides. Silence alone proves nothing, because this server may be the one that is cut off.
 */
function hasLostQuorum(state: GroupState, view: GroupFacts): boolean {
  const isAsked = (address: string): boolean =>
    address === state.options.address || (state.peers.get(address)?.reach ?? 'unknown') !== 'unknown';
  // Ignore servers that were removed from that group, which report a `runningCount` of 0. They never have a leader,
  // even if the group works.
  const servers = knownPeers(state).filter(
    ({ facts }) =>
      facts.view?.phase === 'member' && facts.view.runningCount > 0 && groupKey(facts.view) === groupKey(view),
  );
  const responding = servers.filter(({ reach }) => reach === 'answers');
  const sources = responding.length > 0 ? responding : servers.toSorted((a, b) => b.heardAt - a.heardAt).slice(0, 1);
  const hasNone = ({ facts }: KnownPeer): boolean => !hasQuorum(facts.view as GroupFacts);
  return view.voters.every(isAsked) && sources.length > 0 && sources.every(hasNone);
}

/**
 * Returns the new value of `memory.replaced` if this group should take over from other groups now, and otherwise
 * undefined.
 */
export function nextReplaced(state: GroupState, ownView: () => GroupFacts): readonly string[] | undefined {
  if (state.identity?.lineage === undefined || state.status?.leader === undefined) return undefined;
  if (foreignServersOf(state).length === 0) return undefined;
  const own = ownView();
  if (rivalOf(state, own) !== undefined) return undefined;
  const views = candidatesOf(state, own).map(({ facts }) => facts.view as GroupFacts);
  const isReplaceable = (view: GroupFacts): boolean => !hasLostTo(state, view) && hasLostQuorum(state, view);
  const keys = views.filter(isReplaceable).flatMap((view) => groupKey(view) ?? []);
  return keys.length === 0 ? undefined : [...new Set([...(own.replaced ?? []), ...keys])].slice(-replacedMax);
}

/**
 * Returns a server of a group that has no quorum, but would beat this group if it regained one. While there is such a
 * group, this server must not serve. The wait ends when that group is stored in `memory.replaced`.
 */
export function unreplacedRival(state: GroupState, own: GroupFacts): KnownPeer | undefined {
  return candidatesOf(state, own).find((peer) => compareGroups({ ...viewNow(state, peer), leaderlessMs: 0 }, own) < 0);
}

/** An entry of `memory.defeats`. It includes this group's lineage, so that it no longer applies after a recovery. */
function defeatBy(state: GroupState, winner: GroupFacts): string {
  return `${state.identity?.lineage}<${groupKey(winner)}`;
}

/** Whether this group has lost to the group that `view` describes while that group was working. */
export function hasLostTo(state: GroupState, view: GroupFacts): boolean {
  return state.memory.defeats?.includes(defeatBy(state, view)) === true;
}

/** Returns a server of a group that has a leader and beats this restored or recovered group, which has one too. */
function workingRival(state: GroupState, ownView: () => GroupFacts): KnownPeer | undefined {
  if (state.identity?.lineage === undefined || foreignServersOf(state).length === 0) return undefined;
  const own = ownView();
  const rival = own.leader !== undefined && hasData(own) ? rivalOf(state, own) : undefined;
  const view = rival?.reach === 'answers' ? rival.facts.view : undefined;
  // Ids decide a tie. Before both are final, each side could see itself as the loser.
  const areIdsFinal = own.groupId?.state === 'final' && view?.groupId?.state === 'final';
  return areIdsFinal && view.leader !== undefined ? rival : undefined;
}

/**
 * The `successorMark` in the id of a recovered group, which names its predecessor. Other groups have none, and nor do
 * those that an early release recovered.
 */
function predecessorOf({ groupId }: GroupFacts): string | undefined {
  return groupId?.value.split('.')[1];
}

/**
 * Whether a defeat stops this group for good. In three cases, it does not:
 * - This group was recovered, and the winner does not come from the same predecessor. It may be an unrelated group that
 *   this one has met through a misplaced disk. A restored group does not know its origin, so it cannot tell.
 * - A voter is down, and the group may win with that voter.
 * - This server was not told to join the winner. It may only have inherited an address that an unrelated cluster still
 *   uses, and that conflict ends when the cluster forgets the address.
 */
function isFinalDefeat(state: GroupState, own: GroupFacts, winner: GroupFacts): boolean {
  const predecessor = predecessorOf(own);
  if (predecessor !== undefined && predecessor !== predecessorOf(winner)) return false;
  const isContact = ({ address, facts }: KnownPeer): boolean =>
    state.surroundings.contacts.includes(address) && groupKey(facts.view ?? {}) === groupKey(winner);
  return own.runningCount >= own.voters.length && knownPeers(state).some(isContact);
}

/**
 * Acts if this restored or recovered group has been losing to a working group for `defeatMs`. Sets `gaveWay` if the
 * defeat is final. Otherwise, returns the new value of `memory.defeats` if that lacks the winner.
 */
export function noteDefeat(state: GroupState, ownView: () => GroupFacts): readonly string[] | undefined {
  const rival = workingRival(state, ownView);
  state.losingSince = rival && (state.losingSince ?? state.now);
  if (rival === undefined || rival.heardAt < (state.losingSince ?? Infinity) + defeatMs) return undefined;

  const winner = rival.facts.view as GroupFacts;
  if (isFinalDefeat(state, ownView(), winner)) {
    state.gaveWay ??= { cause: 'other-group', node: rival.facts.node, lineage: state.identity?.lineage };
    return undefined;
  }
  if (hasLostTo(state, winner)) return undefined;
  return [...(state.memory.defeats ?? []), defeatBy(state, winner)].slice(-replacedMax);
}

/**
 * Checks whether a peer's facts show that this server's group has been replaced. The peer can be a server of this group
 * that already knows, or a server of the winning group. Returns undefined if they show no such thing.
 */
export function replacementIn(state: GroupState, { node, view }: PeerFacts): Replacement | undefined {
  if (view === undefined || (view.gaveWay ?? view.replaced) === undefined) return undefined;
  const lineage = state.identity?.lineage;
  const key = groupKey({ groupId: state.memory.groupId, lineage });
  if (key === undefined || phaseOf(state) !== 'member') return undefined;
  if (groupKey(view) === key) return view.gaveWay;
  return view.replaced?.includes(key) === true ? { cause: 'other-group', node, lineage } : undefined;
}
