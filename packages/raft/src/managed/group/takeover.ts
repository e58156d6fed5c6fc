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
// The opposite result is final too. A restored or recovered group that loses to a working group stores `gaveWay` itself
// (`noteDefeat`). Otherwise, a forgotten rehearsal of a restore would replace production at its next outage.
import type { Millis } from '@grp/core';
import { replacedMax, type GroupFacts, type PeerFacts, type Replacement } from './facts.ts';
import {
  compareGroups,
  groupKey,
  hasData,
  hasQuorum,
  maySucceed,
  rivalOf,
  foreignServersOf,
  viewNow,
} from './identity.ts';
import { knownPeers, phaseOf, type GroupState, type KnownPeer } from './state.ts';

/**
 * A defeat is final once the winner has kept its leader for this long. A server whose majority has just been lost still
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
  const keys = views.flatMap((view) => (hasLostQuorum(state, view) ? (groupKey(view) ?? []) : []));
  return keys.length === 0 ? undefined : [...new Set([...(own.replaced ?? []), ...keys])].slice(-replacedMax);
}

/**
 * Returns a server of a group that has no quorum, but would beat this group if it regained one. While there is such a
 * group, this server must not serve. The wait ends when that group is stored in `memory.replaced`.
 */
export function unreplacedRival(state: GroupState, own: GroupFacts): KnownPeer | undefined {
  return candidatesOf(state, own).find((peer) => compareGroups({ ...viewNow(state, peer), leaderlessMs: 0 }, own) < 0);
}

/**
 * Returns a server of a working group that beats this restored or recovered group at its full strength. A group that
 * loses while it starts, or while one of its voters is down, may win a moment later.
 */
function workingRival(state: GroupState, ownView: () => GroupFacts): KnownPeer | undefined {
  if (state.identity?.lineage === undefined || foreignServersOf(state).length === 0) return undefined;
  const own = ownView();
  const isAtFullStrength = own.leader !== undefined && hasData(own) && own.runningCount >= own.voters.length;
  const rival = isAtFullStrength ? rivalOf(state, own) : undefined;
  const view = rival?.reach === 'answers' ? rival.facts.view : undefined;
  // Ids decide a tie. Before both are final, each side could see itself as the loser.
  const areIdsFinal = own.groupId?.state === 'final' && view?.groupId?.state === 'final';
  if (!areIdsFinal || view.leader === undefined) return undefined;
  // This server must have been told to join that group. If it has only inherited an address that an unrelated cluster
  // still uses, the conflict ends when that cluster forgets the address.
  const isContact = ({ address, facts }: KnownPeer): boolean =>
    state.surroundings.contacts.includes(address) && groupKey(facts.view ?? {}) === groupKey(view);
  return knownPeers(state).some(isContact) ? rival : undefined;
}

/** Sets `gaveWay` if this restored or recovered group has been losing to a working group for `defeatMs`. */
export function noteDefeat(state: GroupState, ownView: () => GroupFacts): void {
  const rival = workingRival(state, ownView);
  state.losingSince = rival && (state.losingSince ?? state.now);
  if (rival === undefined || rival.heardAt < (state.losingSince ?? Infinity) + defeatMs) return;
  state.gaveWay ??= { cause: 'other-group', node: rival.facts.node, lineage: state.identity?.lineage };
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
