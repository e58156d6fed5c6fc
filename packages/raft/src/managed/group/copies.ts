// What happens when a data directory was copied, so that two servers have the same id.
//
// A server that starts at a new address cannot know whether it was moved or copied. So it first asks its old address and
// the other servers, and takes no part in raft meanwhile. If an operator changes the servers, it asks at each start, because
// its log need not have its address. If two servers with one id ever meet, one stops permanently.
import { foundingPatienceMs } from '@grp/core';
import { firstNodeOf } from '@grp/core/judgement';
import { allServers, allVoters } from '../../protocol/configurations.ts';
import type { ServerId } from '../../protocol/types.ts';
import type { GroupFacts, PeerFacts } from './facts.ts';
import { isMoved, knownPeers, type GroupState, type KnownPeer } from './state.ts';

/** Whether a server has the log of this server's group, under whichever label. */
function hasSameGroup({ memory, identity }: GroupState, view: GroupFacts | undefined): view is GroupFacts {
  const isOpen = view?.phase === 'member' || view?.phase === 'new';
  const id = memory.groupId?.value;
  return isOpen && id !== undefined && view.groupId?.value === id && view.lineage === identity?.lineage;
}

/** The running servers of this group with this id, apart from this one. */
export function serversWithId(state: GroupState, id: ServerId): readonly KnownPeer[] {
  return knownPeers(state).filter(
    ({ facts, reach }) => facts.id === id && reach === 'answers' && hasSameGroup(state, facts.view),
  );
}

type Twin = PeerFacts & { readonly view: GroupFacts };

/** The reasons for which `a` continues and `b` is the copy, the strongest first. */
const claims: readonly ((a: Twin, b: Twin) => boolean)[] = [
  // A single voter has acknowledged commands that nobody else has.
  ({ view }, b) => view.voters.length === 1 && view.isMoved !== true && (view.commandIndex ?? 0) > b.view.lastIndex,
  // Of two servers of `openRaft`, the later one has taken no part yet.
  (a, b) => (a.view.startedAt ?? 0) < (b.view.startedAt ?? 0),
  ({ id, node }) => firstNodeOf(id ?? '') === (node as string),
  ({ view }) => view.isMoved !== true,
  (a, b) => `${a.peer} ${a.node}` < `${b.peer} ${b.node}`,
];

/** Whether a server of `openRaft` is the whole group. A program may open a copy of its directory, for example to read it. */
function isAloneInProgram({ options, status }: GroupState): boolean {
  return options.voters === undefined && status !== undefined && allServers(status.configuration).length <= 1;
}

/** The server with this one's id that continues instead of it; undefined: there is none. */
export function originalOf(state: GroupState, own: () => PeerFacts): PeerFacts | undefined {
  if (state.status === undefined || isAloneInProgram(state)) return undefined;
  const beats = (a: Twin, b: Twin): boolean => claims.find((has) => has(a, b) !== has(b, a))?.(a, b) === true;
  return serversWithId(state, state.status.id).find(({ facts }) => beats(facts as Twin, own() as Twin))?.facts;
}

/**
 * Whether this response shows that the cluster from which this server's directory comes still runs under another label.
 */
export function isOriginWithOtherLabel(state: GroupState, from: string, { id, view }: PeerFacts): boolean {
  const { status, options } = state;
  if (!isMoved(state) || !hasSameGroup(state, view) || view.label === options.label) return false;
  return id !== null && status?.configuration.addresses[id] === from;
}

/**
 * A server of this group that has another leader, although this server is the only voter. Then this server's directory was
 * copied before the group grew or changed its server.
 */
export function successorOf(state: GroupState): PeerFacts | undefined {
  const { status, options } = state;
  if (status === undefined || options.voters === undefined) return undefined;
  if (allVoters(status.configuration).join(' ') !== status.id) return undefined;
  return knownPeers(state).find(({ reach, facts: { view } }) => {
    if (reach !== 'answers' || !hasSameGroup(state, view) || (view.leader ?? status.id) === status.id) return false;
    // A leader that hands this server the only vote has two voters for a moment, and its last facts may be from then.
    if (view.leader === state.followed && view.lastIndex <= status.configurationIndex) return false;
    return view.voters.length > 1 || view.lastIndex > status.lastIndex;
  })?.facts;
}

/** The addresses at which other servers have seen this server's id. */
function reportedTwins(state: GroupState): readonly string[] {
  return knownPeers(state).flatMap(({ reach, verdict }) => (reach === 'answers' ? (verdict?.twinAt ?? []) : []));
}

/** The addresses at which the original of this server may run. */
export function addressesOfOriginal(state: GroupState): readonly string[] {
  const logged = state.hasCheckedMove ? [] : Object.values(state.status?.configuration.addresses ?? {});
  return [...logged, ...reportedTwins(state)].filter((address) => address !== state.options.address);
}

/** Whether a server of the group has a leader and has responded. Its `twinAt` then says whether the original runs. */
function hasSeenNoTwin({ verdict, facts }: KnownPeer): boolean {
  return verdict?.hasYou === true && facts.view?.leader !== undefined;
}

/** Whether this server must still take no part in raft, because its directory may also run elsewhere. */
export function isCheckingMove(state: GroupState): boolean {
  const { hasCheckedMove, status, peers, now, openedAt = now } = state;
  if (hasCheckedMove) return false;
  if (status === undefined) return true;
  const isInProgram = state.options.voters === undefined;
  if (isInProgram ? isAloneInProgram(state) : !isMoved(state)) return false;
  // This also holds if only the others reach the original.
  if (reportedTwins(state).length > 0) return true;
  if (now - openedAt >= foundingPatienceMs) return false;
  // One server that has seen no twin is enough, so that a restart does not wait for a host that is down.
  if (isInProgram && knownPeers(state).some(hasSeenNoTwin)) return false;
  const old = peers.get(status.configuration.addresses[status.id] ?? '');
  if (old?.reach === 'answers' && old.facts?.view?.phase === 'starting') return true;
  return addressesOfOriginal(state).some((address) => (peers.get(address)?.checkedAt ?? -Infinity) === -Infinity);
}

/** Whether this server neither sends nor accepts the messages of raft. */
export function isIsolated(state: GroupState): boolean {
  return state.original !== undefined || state.gaveWay !== undefined || isCheckingMove(state);
}
