// How a restored or recovered group replaces another one permanently.
//
// Once it may have acknowledged writes, the other group must not serve again, even if its majority returns. So the winner
// decides, stores that before it serves, and says it in its facts. The losers store it too, and tell each other.
import { abilitiesOf } from '../older-releases.ts';
import { replacedMax, type GroupFacts, type PeerFacts, type Replacement } from './facts.ts';
import { compareGroups, groupKey, hasQuorum, maySucceed, rivalOf, foreignServersOf, viewNow } from './identity.ts';
import { knownPeers, phaseOf, type GroupState, type KnownPeer } from './state.ts';

/** The servers of other groups that seem to have no quorum, while this group may succeed them. */
function candidatesOf(state: GroupState, own: GroupFacts): readonly KnownPeer[] {
  return foreignServersOf(state).filter((peer) => {
    const view = viewNow(state, peer);
    return abilitiesOf(view).reportsQuorum && maySucceed(own, view) && !hasQuorum(view);
  });
}

/** The voters of the groups that this one may replace. One of them may still have a leader. */
export function voterAddressesOfRivalGroups(state: GroupState): readonly string[] {
  if (state.identity?.lineage === undefined) return [];
  return foreignServersOf(state).flatMap(({ facts }) => facts.view?.voters ?? []);
}

/** Whether a group's servers have said that it has no quorum. Silence proves nothing: this server may be cut off. */
function hasLostQuorum(state: GroupState, view: GroupFacts): boolean {
  const isAsked = (address: string): boolean =>
    address === state.options.address || (state.peers.get(address)?.reach ?? 'unknown') !== 'unknown';
  // A removed server counts no running servers, and never has a leader.
  const servers = knownPeers(state).filter(
    ({ facts }) =>
      facts.view?.phase === 'member' && facts.view.runningCount > 0 && groupKey(facts.view) === groupKey(view),
  );
  const responding = servers.filter(({ reach }) => reach === 'answers');
  const sources = responding.length > 0 ? responding : servers.toSorted((a, b) => b.heardAt - a.heardAt).slice(0, 1);
  const hasNone = ({ facts }: KnownPeer): boolean => !hasQuorum(facts.view as GroupFacts);
  return view.voters.every(isAsked) && sources.length > 0 && sources.every(hasNone);
}

/** The list `replaced` with the groups from which this one takes over now; undefined: there are none. */
export function nextReplaced(state: GroupState, ownView: () => GroupFacts): readonly string[] | undefined {
  if (state.identity?.lineage === undefined || state.status?.leader === undefined) return undefined;
  if (foreignServersOf(state).length === 0) return undefined;
  const own = ownView();
  if (rivalOf(state, own) !== undefined) return undefined;
  const views = candidatesOf(state, own).map(({ facts }) => facts.view as GroupFacts);
  const keys = views.flatMap((view) => (hasLostQuorum(state, view) ? (groupKey(view) ?? []) : []));
  return keys.length === 0 ? undefined : [...new Set([...(own.replaced ?? []), ...keys])].slice(-replacedMax);
}

/** A server whose group would win if its quorum returned. This server waits until it has stored that it replaces it. */
export function unreplacedRival(state: GroupState, own: GroupFacts): KnownPeer | undefined {
  return candidatesOf(state, own).find((peer) => compareGroups({ ...viewNow(state, peer), leaderlessMs: 0 }, own) < 0);
}

/** What the facts of another server say about the end of this server's group; undefined: nothing. */
export function replacementIn(state: GroupState, { node, view }: PeerFacts): Replacement | undefined {
  if (view === undefined || (view.gaveWay ?? view.replaced) === undefined) return undefined;
  const lineage = state.identity?.lineage;
  const key = groupKey({ groupId: state.memory.groupId, lineage });
  if (key === undefined || phaseOf(state) !== 'member') return undefined;
  if (groupKey(view) === key) return view.gaveWay;
  return view.replaced?.includes(key) === true ? { cause: 'other-group', node, lineage } : undefined;
}
