// Decides which servers belong to this server's group, and protects a starting server from a lost or leftover disk.
// These are functions of `GroupState` without side effects, used mainly by machine.ts and manager.ts. See ADR 24.
//
// A group is known by its id, which is "final" once all voters have stored it (group-id.ts). A group that is restored,
// recovered or forked also gets a new "lineage", a tag that tells its log from the original. Servers with different
// final ids or lineages belong to different groups, and rivals.ts decides which of those continues.
//
// The rules read these parts of the state:
// - `identity` is this server's id and lineage, `memory` is what it has stored about its group, and `status` is Raft's
//   status, which is undefined while the log is not open.
// - A peer's `facts.view` describes the peer and its group. Its `verdict` is what it last said about this server, such
//   as whether its configuration lists this server (`hasYou`). Its `reach` says whether it responds.
// - A server's phase is `starting` while it reads its directory, `looking` while it has no server id, `new` while it
//   waits with an empty log to be added, and then `member`.
// - `surroundings.contacts` are the addresses that the seeds, the membership or a list of servers assign to this
//   cluster.
import { foundingPatienceMs, currentNodeOf, firstNodeOf, type NodeName } from '@grp/core/internal';
import { allVoters } from '../../protocol/configurations.ts';
import type { ServerId } from '../../protocol/types.ts';
import type { GroupFacts, GroupId, GroupMemory, PeerFacts } from './facts.ts';
import { isSearchingRestored } from './restored.ts';
import { hasServer, isKnown, knownPeers, phaseOf, type GroupState, type KnownPeer } from './state.ts';

export function isReading({ value }: Pick<GroupId, 'value'>): boolean {
  return /^f[\da-f]{19}$/.test(value);
}

/** The group id as it is sent when a Raft stream opens: `=ID` if final, `?ID` if not, and empty if there is none. */
export function greetingOf({ groupId }: GroupMemory): string {
  return groupId === undefined ? '' : `${groupId.state === 'final' ? '=' : '?'}${groupId.value}`;
}

/**
 * Whether to accept Raft messages from the server `from`, which has sent `greeting` (see `greetingOf`). Different ids
 * are accepted only while neither is final. The empty greeting of a server without an id passes that test.
 */
export function admits(state: GroupState, from: ServerId, greeting: string): boolean {
  const { status, memory } = state;
  if (status === undefined) return false;
  if (mayHaveLostDisk(state) && !hasConfirmedNonVoter(state, from)) return false;
  // Without Raft messages, nobody is elected. A sender with entries shows that the group has been created already.
  if (awaitedFounders(state) !== undefined && (peerOf(state, from)?.facts.view?.lastIndex ?? 0) === 0) return false;
  // No other server can lead a group whose only voter is this server, so an unknown sender must be from another group.
  // This check works even before the group has an id. It is skipped while this server recovers from losing log entries
  // (`loss`).
  const isOnlyVoter = allVoters(status.configuration).join(' ') === status.id && status.loss === undefined;
  if (isOnlyVoter && !hasServer(state, from)) return false;
  const own = greetingOf(memory);
  if (own === '' || greeting === '' || own.slice(1) === greeting.slice(1)) return true;
  return own.startsWith('?') && greeting.startsWith('?');
}

/**
 * While a group whose first voters come from a list must not begin, returns the voters that it waits for. The list is
 * empty while they all respond, and agree on the group's id. Returns undefined if the group may begin or has begun.
 *
 * A majority of empty servers must not be enough, because a silent server may have the data of an existing group, which
 * the new, empty group would fence. So the group waits for its final id, which takes every first voter.
 */
export function awaitedFounders({ status, memory, peers }: GroupState): readonly ServerId[] | undefined {
  if (status?.lastIndex !== 0 || status.loss !== undefined) return undefined;
  if (memory.groupId?.state !== 'founded' || memory.isAgreed === true) return undefined;

  const { voters, addresses } = status.configuration;
  const others = voters.filter((id) => id !== status.id);
  const responding = [...peers.values()].filter(({ reach }) => reach === 'answers');
  const viewOf = (id: ServerId): GroupFacts | undefined =>
    responding.find(({ address, facts }) => facts?.id === id || address === addresses[id])?.facts?.view;
  const missing = others.filter((id) => viewOf(id)?.phase !== 'member');
  // A listed server that only wants to be added never helps to make the id final, but it has shown that it has no data.
  const isEmpty = (id: ServerId): boolean => viewOf(id)?.phase === 'new' && viewOf(id)?.groupId === undefined;
  const mayBegin = others.length === 0 || (missing.length > 0 && missing.every(isEmpty));
  return mayBegin ? undefined : missing.filter((id) => !isEmpty(id));
}

/**
 * Whether this empty server waits to be added under its node's plain name. An earlier disk of the node may have voted
 * under that id, and this server would not remember those votes.
 */
function mayHaveLostDisk(state: GroupState): boolean {
  const id = state.identity?.id ?? '';
  return phaseOf(state) === 'new' && firstNodeOf(id) === id;
}

/**
 * Whether the peer `id` has confirmed that this server is not a voter, which makes its empty log harmless. The peer
 * must be the leader, because a follower may not know the newest voters.
 */
function hasConfirmedNonVoter(state: GroupState, id: ServerId): boolean {
  const verdict = peerOf(state, id)?.verdict;
  return verdict?.isVoter === false && verdict.view?.leader === id;
}

/** Whether some peer has responded that this server's id belongs to a voter. */
export function isCountedAsVoter(state: GroupState): boolean {
  return knownPeers(state).some(({ verdict }) => verdict?.isVoter === true);
}

/** Whether a peer is known to hold the log of another group with the same name. */
export function isOfOtherGroup(state: GroupState, { facts, verdict, unconfirmedSince }: KnownPeer): boolean {
  const { memory, identity, status } = state;
  const { view } = facts;
  const own = memory.groupId;
  const other = view?.groupId;
  if (view?.phase !== 'member' || own === undefined || other === undefined) return false;
  if (status === undefined || status.lastIndex === 0 || view.lastIndex === 0) return false;
  if (view.lineage !== identity?.lineage) return true;
  if (own.value === other.value || (own.state !== 'final' && other.state !== 'final')) return false;

  // From here on, the ids differ and at least one is final. A server with an `assigned` id may just not have learned
  // the final id yet. So it is foreign only if the side with the final id doesn't list it and has not removed it. If
  // that side is this server, a removal is ruled out only while the group has its first configuration (index 0).
  if (own.state === 'assigned') return verdict?.hasYou === false && !verdict.hasRemovedYou;
  if (other.state === 'assigned') return !hasServer(state, facts.id) && status.configurationIndex === 0;
  // A founder with a different proposal may have adopted our final id since it was last heard. So it is foreign only
  // once it has responded to a request sent after our id became final, which clears `unconfirmedSince`.
  return other.state === 'final' || unconfirmedSince === undefined;
}

/**
 * Whether a server may belong to the group that the second argument describes. The answer is yes in case of doubt:
 * a server may report no view or no id yet, and ids may differ while neither is final.
 */
export function mayBeInGroup({ view }: PeerFacts, { groupId, lineage }: GroupFacts): boolean {
  if (view === undefined) return true;
  if (view.phase !== 'member' || view.lineage !== lineage) return false;
  if (view.groupId === undefined || groupId === undefined) return true;
  return view.groupId.value === groupId.value || (view.groupId.state !== 'final' && groupId.state !== 'final');
}

function hasMoved(peer: KnownPeer | undefined): boolean {
  return peer?.facts.view?.isMoved === true;
}

/**
 * Finds the peer that is the server `id` of this group. If several addresses have claimed that id, prefers one that
 * responds, then one that has not moved, and then the one that was heard last.
 */
export function peerOf(state: GroupState, id: ServerId): KnownPeer | undefined {
  let best: KnownPeer | undefined;
  // A single pass without allocations, because the leader of 50 servers calls this thousands of times a second.
  for (const peer of state.peers.values()) {
    if (!isKnown(peer) || peer.facts.id !== id || isOfOtherGroup(state, peer)) continue;
    const reachOrder = Number(peer.reach === 'answers') - Number(best?.reach === 'answers');
    // If two addresses respond, the server that has moved is probably a copy of the other.
    const moveOrder = peer.reach === 'answers' ? Number(hasMoved(best)) - Number(hasMoved(peer)) : 0;
    if (best === undefined || (reachOrder || moveOrder || peer.heardAt - best.heardAt) > 0) best = peer;
  }
  return best;
}

/** The node that currently runs the server `id`, as far as this server knows. */
export function nodeOf(state: GroupState, id: ServerId): NodeName {
  return id === state.identity?.id ? state.options.name : currentNodeOf(id, [peerOf(state, id)?.facts]);
}

/** Combines id and lineage into a key that tells a group even from its forks. Undefined if the group has no id yet. */
export function groupKey({ groupId, lineage }: Pick<GroupFacts, 'groupId' | 'lineage'>): string | undefined {
  return groupId && `${groupId.value}+${lineage ?? ''}`;
}

/** The keys of the groups from which this server's group descends. Undefined if it has none, or does not know them. */
export function ancestorsOf({
  identity,
  memory,
}: Pick<GroupState, 'identity' | 'memory'>): readonly string[] | undefined {
  return memory.ancestors ?? identity?.ancestors;
}

/** Whether the first group was restored or recovered from the second, directly or in several steps. */
export function descendsFrom(
  { ancestors = [] }: Pick<GroupFacts, 'ancestors'>,
  other: Pick<GroupFacts, 'groupId' | 'lineage'>,
): boolean {
  const key = groupKey(other);
  return key !== undefined && ancestors.includes(key);
}

/**
 * Whether this server was restored from a backup that names its group, and has yet to pass the check of its first start
 * (descent.ts). A recovery, which sets `former`, has made its check before it changed the directory.
 */
export function isUnchecked({ identity, memory }: Pick<GroupState, 'identity' | 'memory'>): boolean {
  return (identity?.ancestors?.length ?? 0) > 0 && identity?.former === undefined && memory.ancestors === undefined;
}

/** The invited peers that respond and are members of a group, whether this one or another. */
export function invitedMembers(state: GroupState): readonly KnownPeer[] {
  return knownPeers(state).filter(
    ({ isInvited, reach, facts }) => isInvited && reach === 'answers' && facts.view?.phase === 'member',
  );
}

/**
 * Whether this server must give up its id and join as a new server, which is possible because its log is empty. There
 * are two cases:
 * - It waits to be added under the id of a voter, whose disk must therefore have been lost.
 * - It began as a first voter because no other server responded, and has now found that the group already exists.
 */
export function mustStartOver(state: GroupState): boolean {
  // A server that has lost its log to corruption may look empty, but must keep its id.
  if (state.status?.loss !== undefined) return false;

  const { groupId: own } = state.memory;
  if (mayHaveLostDisk(state)) return isCountedAsVoter(state);
  if (own?.state !== 'founded' || state.status?.lastIndex !== 0) return false;
  return invitedMembers(state).some(
    ({ facts: { view } }) => view?.groupId?.state === 'final' && view.groupId.value !== own.value,
  );
}

/** Whether the server at `address` has yet to say which group it has, if any. */
function isUndecided(state: GroupState, address: string): boolean {
  const peer = state.peers.get(address);
  return peer?.reach !== 'answers' || peer.facts?.view?.phase === 'starting';
}

/**
 * Decides how a server with an empty directory begins if a list names it as one of the group's first voters. Returns
 * undefined if it must wait for more responses. If the group already exists, this server may have lost its disk, and
 * must not vote again under the same id (Ongaro 2014, §11.7.2).
 */
export function listedBeginning(state: GroupState): 'first-voter' | 'new-server' | undefined {
  const { surroundings, peers } = state;
  const hasGroup = knownPeers(state).some(
    ({ isInvited, facts: { view }, verdict }) =>
      isInvited &&
      (verdict?.isSuperseded === true ||
        view?.groupId?.state === 'final' ||
        (view?.phase === 'member' && verdict?.hasYou === false)),
  );
  if (hasGroup) return 'new-server';

  // Wait until each contact has responded or has failed to. The log then stays empty until the silent ones respond too
  // (`awaitedFounders`), and if one of them has the group, `mustStartOver` applies.
  const contacts = surroundings.contacts.map((address) => peers.get(address));
  return contacts.some((peer) => peer === undefined || peer.reach === 'unknown') ? undefined : 'first-voter';
}

/**
 * Whether a sole voter must still wait for its contacts to respond before it serves. It needs no other server for a
 * quorum, but its directory may be left over from a trial run, while the other nodes have the real group. The wait ends
 * at most `foundingPatienceMs` after startup, or after the seeds' names have been resolved (`isLookingUp`) if that is
 * later. A server with a lineage instead waits for other restored servers, which might fence it (restored.ts), and for
 * its ancestors (descent.ts).
 */
export function isChecking(state: GroupState): boolean {
  if (state.identity?.lineage !== undefined) return isSearchingRestored(state) || isUnchecked(state);
  const { hasChecked, status, surroundings, now, startedAt, lookingUpAt = startedAt, memory } = state;
  if (hasChecked || now - lookingUpAt >= foundingPatienceMs) return false;
  if (status === undefined) return true;
  if (allVoters(status.configuration).length !== 1) return false;
  if (surroundings.isLookingUp === true) return true;
  if (surroundings.contacts.length === 0) return false;
  return (
    memory.groupId?.state !== 'final' ||
    status.lastIndex === 0 ||
    surroundings.contacts.some((address) => isUndecided(state, address))
  );
}
