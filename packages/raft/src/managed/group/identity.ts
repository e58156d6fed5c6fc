// Decides which group a server belongs to: how a group gets its id, and what happens when two groups with the same name
// meet. These are functions of `GroupState` without side effects, used mainly by machine.ts and manager.ts. See ADR 24,
// and "The id of a group" in PROTOCOL.md.
//
// The id is not in the log. The voters agree on it through the status messages ("facts") that they exchange:
// 1. Each voter stores a "reading": `f`, the time on its clock, and random digits.
// 2. A voter turns the median of the voters' readings into a "proposal", which starts with `0`. The id also tells the
//    group's age, and the median keeps a single wrong clock from deciding that.
// 3. Each server adopts the smallest proposal that it hears from a voter.
// 4. When all voters have stored the same proposal, the id is final and never changes.
//
// Until then, the id's `state` is `founded` on a server that has just founded the group, and `assigned` on a server
// whose group may already have an id that the server doesn't know.
//
// A group that is restored, recovered or forked also gets a new "lineage", a tag that tells its log from the original.
// Servers with different final ids or lineages belong to different groups. If two groups meet in one cluster,
// `compareGroups` ranks them. Unless the weaker one `isEstablished`, it is "fenced": it keeps running, but refuses to
// serve. Only "invited" peers, which are known to belong to this cluster, can cause that.
//
// The last functions, from `mustStartOver` on, protect a starting server from a lost or leftover disk.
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
import type { Millis, Random } from '@grp/core';
import { foundingPatienceMs, successorMark, currentNodeOf, firstNodeOf, type NodeName } from '@grp/core/internal';
import { allVoters, majority } from '../../protocol/configurations.ts';
import type { ServerId } from '../../protocol/types.ts';
import { isLineage } from '../lineage.ts';
import type { GroupFacts, GroupId, GroupMemory, PeerFacts } from './facts.ts';
import { isSearchingRestored } from './restored.ts';
import {
  hasServer,
  isKnown,
  knownPeers,
  phaseOf,
  type GroupState,
  type KnownPeer,
  type ServerIdentity,
} from './state.ts';

/** A group that has had no leader for this long is assumed to have lost its quorum. An election takes less time. */
export const noQuorumMs: Millis = 10_000;

/**
 * Two readings agree if they are this close. The limit is generous because each server reads its clock when it starts.
 */
const agreeingMs: Millis = 3_600_000;
/** This long after its start, a server makes a proposal from as few as two readings. */
const clockTimeoutMs: Millis = 60_000;

/**
 * Creates a reading of this server's clock. The leading `f` makes it greater than every proposal, so that it is never
 * adopted as the smallest id.
 */
export function newGroupId(
  { random, now, wallOffsetMs }: Pick<GroupState, 'random' | 'now' | 'wallOffsetMs'>,
  state: GroupId['state'],
): GroupId {
  // The time has 11 hex digits, so that comparing the strings compares the times.
  const time = Math.min(Math.max(0, Math.floor(now + wallOffsetMs)), 16 ** 11 - 1);
  const digits = (value: number, count: number): string => value.toString(16).padStart(count, '0');
  return { value: `f${digits(time, 11)}${digits(random.nextU32(), 8)}`, state };
}

/**
 * Returns what a copied directory stores after `grp raft fork`. Its id is reset, so that the voters agree on a new one
 * as founders do. Otherwise, a server from an earlier fork with the same label could mix its log with theirs.
 */
export function forkedMemory(memory: GroupMemory, random: Random, wallMs: number): GroupMemory {
  return { ...memory, groupId: newGroupId({ random, now: 0, wallOffsetMs: wallMs }, 'founded') };
}

function isReading({ value }: Pick<GroupId, 'value'>): boolean {
  return /^f[\da-f]{19}$/.test(value);
}

/**
 * Makes a proposal from the median of the voters' readings, or returns undefined if more readings are needed. Of two
 * middle readings, the later is used, because a group that seems older than it is could win against the real group. A
 * sole voter's proposal is final immediately.
 * @param others the id of each other voter, or undefined where it is not known
 */
function proposalOf({ now, startedAt, identity }: GroupState, own: GroupId, others: readonly (GroupId | undefined)[]) {
  const values = [own, ...others].flatMap((id) => (id !== undefined && isReading(id) ? id.value : [])).toSorted();
  const median = values[values.length >> 1] as string;
  const parseTime = (value: string): number => Number.parseInt(value.slice(1, 12), 16);
  const agreeing = values.filter((value) => Math.abs(parseTime(value) - parseTime(median)) <= agreeingMs);
  // Wait for the readings of all voters, or for a majority that agrees with the median, or for the timeout.
  const isEnough =
    values.length > others.length ||
    agreeing.length >= majority(others.length + 1) ||
    (values.length > 1 && now - startedAt >= clockTimeoutMs);
  if (!isEnough) return undefined;

  // A recovered group's id also names the group that it came from, so that clients recognize it as the successor.
  const mark = identity?.formerStore === undefined ? '' : successorMark(identity.formerStore);
  return { value: `0${median.slice(1)}${mark}`, state: others.length === 0 ? 'final' : own.state } satisfies GroupId;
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
function isOfOtherGroup(state: GroupState, { facts, verdict, unconfirmedSince }: KnownPeer): boolean {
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

/**
 * Whether the server `id` must stop, because this group was recovered from its group (`grp raft recover`) or has taken
 * over from it (takeover.ts).
 */
export function supersedes(
  { identity, options, memory }: GroupState,
  id: ServerId,
  { view }: Pick<PeerFacts, 'view'>,
): boolean {
  if (view === undefined || view.label !== options.label || view.lineage === identity?.lineage) return false;
  // After a takeover, `replaced` holds the key of the old group. After a recovery, `former` lists its servers.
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
function mayBeFormerStore({ formerStore, formerLineage = '' }: ServerIdentity, view: GroupFacts): boolean {
  const key = groupKey(view);
  if (formerStore === undefined || key === undefined || view.groupId?.state === 'assigned') return true;
  // A key has the form `ID+LINEAGE`. Recovering the group `a+1` gives `b.a-1+2`, where `.a-1` is the successor mark.
  // Recovering that group gives `c.b-2+3`.
  if (isReading({ value: formerStore.slice(0, formerStore.indexOf('+')) })) return true;
  // A recovered group's id names its predecessor, so a second recovery still fences the servers of the first group.
  if (formerStore === key || formerStore.includes(`${successorMark(key)}+`)) return true;
  // After three recoveries in a row, `formerStore` no longer names the first group, although `formerLineage` may still
  // be that group's lineage. If `formerStore` has that lineage neither as its own nor in its mark, compare only
  // lineages.
  const namesFormerLineage = formerStore.endsWith(`+${formerLineage}`) || formerStore.includes(`-${formerLineage}+`);
  return !namesFormerLineage && (view.lineage ?? '') === formerLineage;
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

/** Whether `a` was restored or recovered and has a quorum, so that it may be the successor of `b`. */
export function maySucceed(a: GroupFacts, b: GroupFacts): boolean {
  return a.lineage !== undefined && a.lineage !== b.lineage && hasQuorum(a);
}

/**
 * Whether `a` has data, a quorum and at least three voters, and has the same lineage as `b`. Such a group is never
 * fenced by `b`.
 */
function isEstablished(a: GroupFacts, b: GroupFacts): boolean {
  return hasData(a) && hasQuorum(a) && a.voters.length >= 3 && a.lineage === b.lineage;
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
function strongest(state: GroupState, peers: readonly KnownPeer[]): KnownPeer | undefined {
  return peers.toSorted((a, b) => compareGroups(viewNow(state, a), viewNow(state, b)))[0];
}

/** Returns a server of the group that fences this server's group, or undefined if this group may serve. */
export function rivalOf(state: GroupState, own: GroupFacts): KnownPeer | undefined {
  const foreignServers = foreignServersOf(state);
  const groupOf = ({ facts }: KnownPeer): string | undefined => facts.view?.groupId?.value;
  const responding = new Set(foreignServers.filter(({ reach }) => reach === 'answers').map(groupOf));
  const stronger = foreignServers.filter((peer) => {
    // Ignore a silent server if others of its group respond. Its stale facts may make the group look too strong.
    if (peer.reach !== 'answers' && responding.has(groupOf(peer))) return false;
    const view = viewNow(state, peer);
    return !isEstablished(own, view) && compareGroups(view, own) < 0;
  });
  return strongest(state, stronger);
}

/** The invited peers that respond and are members of a group, whether this one or another. */
export function invitedMembers(state: GroupState): readonly KnownPeer[] {
  return knownPeers(state).filter(
    ({ isInvited, reach, facts }) => isInvited && reach === 'answers' && facts.view?.phase === 'member',
  );
}

/** The group id that this server should store next. It equals the stored id if there is nothing to do. */
export function nextGroupId(state: GroupState): GroupId | undefined {
  const { groupId: own } = state.memory;
  const phase = phaseOf(state);
  if (phase === 'new') {
    // A new server chooses its group before it is added, so that two groups cannot both add it.
    const offered = strongest(state, invitedMembers(state))?.facts.view;
    if (offered === undefined) return own;
    return offered.groupId?.state === 'final' ? offered.groupId : undefined;
  }
  if (phase !== 'member' || own?.state === 'final') return own;
  if (own === undefined) return newGroupId(state, 'assigned');
  // The voters of a fork agree on an id without its learners, so a learner must be ready to accept any final id.
  if (own.state === 'founded' && isLearnerOfFork(state)) return { ...own, state: 'assigned' };
  return agreedId(state, own);
}

/**
 * For a new server: returns the view of the group that it has chosen, as soon as that group has added it.
 *
 * The server must then adopt this group's lineage, even if it already has another. Example: a and b are both recovered,
 * and a contacts the empty server c first. Then b wins and adds c. If c kept a's lineage, it would wait forever.
 */
export function addingGroup(state: GroupState): GroupFacts | undefined {
  const { groupId: own } = state.memory;
  if (phaseOf(state) !== 'new' || own?.state !== 'final') return undefined;
  const chosen = strongest(state, invitedMembers(state));
  const view = chosen?.facts.view;
  if (view?.groupId?.value !== own.value || chosen?.verdict?.hasYou !== true) return undefined;
  return view.lineage === undefined || isLineage(view.lineage) ? view : undefined;
}

function isLearnerOfFork({ identity, status }: GroupState): boolean {
  return identity?.lineage !== undefined && status?.configuration.learners.includes(status.id) === true;
}

/** Takes the next step towards a final id (steps 2 to 4 in the overview). Returns `own` if none is possible yet. */
function agreedId(state: GroupState, own: GroupId): GroupId {
  const { identity, status } = state;
  const groupPeers = knownPeers(state).filter(
    ({ facts, verdict }) =>
      facts.view?.phase === 'member' && facts.view.lineage === identity?.lineage && verdict?.hasYou === true,
  );
  // Adopt a peer's final id. A founder does so only if the value is its own: its group cannot finalize an id without
  // it, so any other final id belongs to another group.
  const final = groupPeers
    .map(({ facts }) => facts.view?.groupId)
    .find((id) => id?.state === 'final' && (id.value === own.value || own.state === 'assigned'));
  if (final !== undefined) return final;

  // Step 4: the id is final if all other voters have stored this server's proposal.
  const voters = status === undefined ? [] : allVoters(status.configuration).filter((id) => id !== status.id);
  const proposals = voters.map((id) => groupPeers.find(({ facts }) => facts.id === id)?.facts.view?.groupId);
  if (!isReading(own) && hasServer(state, status?.id) && proposals.every((id) => id?.value === own.value)) {
    return { value: own.value, state: 'final' };
  }

  // Step 3: adopt the smallest proposal. Step 2: if there is none yet, a voter makes one from the readings.
  const smallest = proposals.reduce<GroupId>(
    (best, id) => (id !== undefined && id.state !== 'final' && !isReading(id) && id.value < best.value ? id : best),
    own,
  );
  const isVoter = status !== undefined && allVoters(status.configuration).includes(status.id);
  return (isReading(smallest) && isVoter ? proposalOf(state, own, proposals) : undefined) ?? smallest;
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
 * later. A server with a lineage instead waits for other restored servers, which might fence it (restored.ts).
 */
export function isChecking(state: GroupState): boolean {
  if (state.identity?.lineage !== undefined) return isSearchingRestored(state);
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
