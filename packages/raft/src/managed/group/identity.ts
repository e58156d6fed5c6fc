// Which group a server belongs to: how a group gets its id, and what happens when servers of two groups meet.
//
// The id is not in the log, because older releases must be able to apply every entry. Instead, each voter proposes one,
// and takes the smallest that it hears from another voter. When all voters have stored the same id, it is final.
// An id never changes and tells the group's age, so a proposal starts as a mere reading of one clock, until it is compared.
import { foundingPatienceMs, type Millis, type Random } from '@grp/core';
import { successorMark } from '@grp/core/internal';
import { currentNodeOf, firstNodeOf, type NodeName } from '@grp/core/judgement';
import { allVoters, majority } from '../../protocol/configurations.ts';
import type { ServerId } from '../../protocol/types.ts';
import { isLineage } from '../lineage.ts';
import { abilitiesOf, countsAsVoter, hasMutePeer } from '../older-releases.ts';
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

/** How long a majority of the listed servers waits for the others, one of which may have a group already. */
const listTimeoutMs: Millis = 3_000;

/** A group that has had no leader for this time counts as being without a quorum. Elections take less. */
export const noQuorumMs: Millis = 10_000;

/** Readings agree if they are this close. Servers start at different times, and each reads its clock then. */
const agreeingMs: Millis = 3_600_000;
/** After this time, a server no longer waits for the clocks of missing voters. */
const clockTimeoutMs: Millis = 60_000;

/** A reading of this server's clock. Its first digit makes it greater than every proposal, so no release takes it over. */
export function newGroupId(
  { random, now, wallOffsetMs }: Pick<GroupState, 'random' | 'now' | 'wallOffsetMs'>,
  state: GroupId['state'],
): GroupId {
  const time = Math.min(Math.max(0, Math.floor(now + wallOffsetMs)), 16 ** 11 - 1);
  const digits = (value: number, count: number): string => value.toString(16).padStart(count, '0');
  return { value: `f${digits(time, 11)}${digits(random.nextU32(), 8)}`, state };
}

/**
 * What a copied directory remembers after `grp raft fork`. Its voters agree on a new id, as founders do. Otherwise, a server
 * of an earlier fork with the same label would mix its log with theirs.
 */
export function forkedMemory(memory: GroupMemory, random: Random, wallMs: number): GroupMemory {
  return { ...memory, groupId: newGroupId({ random, now: 0, wallOffsetMs: wallMs }, 'founded') };
}

function isReading({ value }: Pick<GroupId, 'value'>): boolean {
  return /^f[\da-f]{19}$/.test(value);
}

/**
 * The proposal that follows from the median of the voters' readings; undefined: more of them are needed. Of two, the later
 * one counts, because a group that seems older than it is could beat the real one.
 */
function comparedId({ now, startedAt, identity }: GroupState, own: GroupId, others: readonly (GroupId | undefined)[]) {
  const values = [own, ...others].flatMap((id) => (id !== undefined && isReading(id) ? id.value : [])).toSorted();
  const median = values[values.length >> 1] as string;
  const parseTime = (value: string): number => Number.parseInt(value.slice(1, 12), 16);
  const agreeing = values.filter((value) => Math.abs(parseTime(value) - parseTime(median)) <= agreeingMs);
  const isEnough =
    values.length > others.length ||
    agreeing.length >= majority(others.length + 1) ||
    (values.length > 1 && now - startedAt >= clockTimeoutMs);
  if (!isEnough) return undefined;

  const mark = identity?.formerStore === undefined ? '' : successorMark(identity.formerStore);
  return { value: `0${median.slice(1)}${mark}`, state: others.length === 0 ? 'final' : own.state } satisfies GroupId;
}

/** The group's id in the greeting of a stream; empty: this server has none. */
export function greetingOf({ groupId }: GroupMemory): string {
  return groupId === undefined ? '' : `${groupId.state === 'final' ? '=' : '?'}${groupId.value}`;
}

/** Whether a server may send the messages of raft to this one. Older releases, and new servers, greet without an id. */
export function admits(state: GroupState, from: ServerId, greeting: string): boolean {
  const { status, memory } = state;
  if (status === undefined) return false;
  if (mayHaveLostDisk(state) && !hasCleared(state, from)) return false;
  // Nobody can lead a group without its only voter. This holds even before the group has an id.
  const isOnlyVoter = allVoters(status.configuration).join(' ') === status.id && status.loss === undefined;
  if (isOnlyVoter && !hasServer(state, from)) return false;
  const own = greetingOf(memory);
  if (own === '' || greeting === '' || own.slice(1) === greeting.slice(1)) return true;
  return own.startsWith('?') && greeting.startsWith('?');
}

/** Whether this empty server waits to be added under an id that an earlier disk of its node may have had. */
function mayHaveLostDisk(state: GroupState): boolean {
  const id = state.identity?.id ?? '';
  return phaseOf(state) === 'new' && firstNodeOf(id) === id;
}

/** Whether this peer has said, as the leader, that this server is no voter. A follower may not know the newest voters. */
function hasCleared(state: GroupState, id: ServerId): boolean {
  const peer = peerOf(state, id);
  if (peer === undefined) return hasMutePeer(state);
  const { verdict } = peer;
  if (verdict === undefined || countsAsVoter(verdict, state.options.address)) return false;
  return !abilitiesOf(verdict.view).reportsQuorum || verdict.view?.leader === id;
}

/** Whether another server counts the id under which this one has asked as a voter. */
export function isCountedAsVoter(state: GroupState): boolean {
  return knownPeers(state).some(
    ({ verdict }) => verdict !== undefined && countsAsVoter(verdict, state.options.address),
  );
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
  // A server with an assigned id may belong to the group with the final one, or may have been removed from it.
  if (own.state === 'assigned') return verdict?.hasYou === false && !verdict.hasRemovedYou;
  if (other.state === 'assigned') return !hasServer(state, facts.id) && status.configurationIndex === 0;
  return other.state === 'final' || unconfirmedSince === undefined;
}

/** Whether a server may hold the log of this group. Older releases report no view or no id, and proposals may differ. */
export function mayBeInGroup({ view }: PeerFacts, { groupId, lineage }: GroupFacts): boolean {
  if (view === undefined) return true;
  if (view.phase !== 'member' || view.lineage !== lineage) return false;
  if (view.groupId === undefined || groupId === undefined) return true;
  return view.groupId.value === groupId.value || (view.groupId.state !== 'final' && groupId.state !== 'final');
}

function hasMoved(peer: KnownPeer | undefined): boolean {
  return peer?.facts.view?.isMoved === true;
}

/** The newest news of a server of this group, from whichever address. */
export function peerOf(state: GroupState, id: ServerId): KnownPeer | undefined {
  let best: KnownPeer | undefined;
  // One pass without copies, because the leader of 50 servers asks this some thousand times a second.
  for (const peer of state.peers.values()) {
    if (!isKnown(peer) || peer.facts.id !== id || isOfOtherGroup(state, peer)) continue;
    const reachOrder = Number(peer.reach === 'answers') - Number(best?.reach === 'answers');
    // A copy of its directory may run at another address.
    const moveOrder = peer.reach === 'answers' ? Number(hasMoved(best)) - Number(hasMoved(peer)) : 0;
    if (best === undefined || (reachOrder || moveOrder || peer.heardAt - best.heardAt) > 0) best = peer;
  }
  return best;
}

/** The node that runs a server now, as far as this one knows. */
export function nodeOf(state: GroupState, id: ServerId): NodeName {
  return id === state.identity?.id ? state.options.name : currentNodeOf(id, [peerOf(state, id)?.facts]);
}

/** Tells a group from all others, also from its forks. Undefined: it has no id yet. */
export function groupKey({ groupId, lineage }: Pick<GroupFacts, 'groupId' | 'lineage'>): string | undefined {
  return groupId && `${groupId.value}+${lineage ?? ''}`;
}

/** Whether a server's group is the one that this one has left by `grp raft recover`, or has replaced. It must stop. */
export function supersedes(
  { identity, options, memory }: GroupState,
  id: ServerId,
  { view }: Pick<PeerFacts, 'view'>,
): boolean {
  if (view === undefined || view.label !== options.label || view.lineage === identity?.lineage) return false;
  if (view.phase === 'member' && memory.replaced?.includes(groupKey(view) ?? '') === true) return true;
  // A server with a third lineage was recovered or restored, too. Neither of the two replaces the other.
  const isOfFormerGroup = view.lineage === undefined || view.lineage === identity?.formerLineage;
  return isOfFormerGroup && identity?.former?.includes(id) === true && mayBeFormerStore(identity, view);
}

/**
 * Whether a server may belong to the store from which this one was recovered.
 *
 * Invariant: the ids of servers decide only if a store id is missing. Example: staging and production both have the servers
 * a, b and c. A recovery of staging must not stop production. But an early release has stored no id with its recovery.
 */
function mayBeFormerStore({ formerStore, formerLineage = '' }: ServerIdentity, view: GroupFacts): boolean {
  const key = groupKey(view);
  if (formerStore === undefined || key === undefined || view.groupId?.state === 'assigned') return true;
  if (isReading({ value: formerStore.slice(0, formerStore.indexOf('+')) })) return true;
  // A recovered store names the one before it, whose servers a repeated recovery still fences.
  if (formerStore === key || formerStore.includes(`${successorMark(key)}+`)) return true;
  // After three recoveries in a row, the id of the first store is no longer known.
  const isKnownStore = formerStore.endsWith(`+${formerLineage}`) || formerStore.includes(`-${formerLineage}+`);
  return !isKnownStore && (view.lineage ?? '') === formerLineage;
}

/** The servers of other groups that claim to belong to this cluster. */
export function foreignServersOf(state: GroupState): readonly KnownPeer[] {
  return knownPeers(state).filter(
    (peer) =>
      peer.isInvited &&
      isOfOtherGroup(state, peer) &&
      peer.facts.view?.gaveWay === undefined &&
      !supersedes(state, peer.facts.id ?? '', peer.facts),
  );
}

function hasData({ commandIndex = 0 }: GroupFacts): boolean {
  return commandIndex > 0;
}

export function hasQuorum({ leaderlessMs = 0 }: GroupFacts): boolean {
  return leaderlessMs < noQuorumMs;
}

/** Whether `a` was restored or recovered and has a quorum, so that it may be the successor of `b`. */
export function maySucceed(a: GroupFacts, b: GroupFacts): boolean {
  return a.lineage !== undefined && a.lineage !== b.lineage && hasQuorum(a);
}

/** Whether `a` has data, a quorum and at least three voters, and no restore or recovery lies between it and `b`. */
function isEstablished(a: GroupFacts, b: GroupFacts): boolean {
  return hasData(a) && hasQuorum(a) && a.voters.length >= 3 && a.lineage === b.lineage;
}

/** The reasons for which group `a` beats group `b`, the strongest first. */
const merits: readonly ((a: GroupFacts, b: GroupFacts) => boolean)[] = [
  hasData,
  (a, b) => maySucceed(a, b) && !hasQuorum(b),
  isEstablished,
];

/**
 * Negative: when two groups meet, `a` continues and `b` refuses to serve. So one stray server cannot stop a cluster.
 * After `merits`, the group with more running servers wins, then the one with more voters, then the one that was
 * joined, then the older one.
 */
export function compareGroups(a: GroupFacts, b: GroupFacts): number {
  const one = a.groupId?.value ?? '';
  const other = b.groupId?.value ?? '';
  // Both sides must reach the same result.
  const known = abilitiesOf(a).reportsQuorum && abilitiesOf(b).reportsQuorum ? merits : [];
  return (
    known.reduce((order, has) => order || Number(has(b, a)) - Number(has(a, b)), 0) ||
    b.runningCount - a.runningCount ||
    b.voters.length - a.voters.length ||
    Number(a.hasSeeds) - Number(b.hasSeeds) ||
    (one < other ? -1 : Number(one > other))
  );
}

/** The view of a peer that has one. The time for which it has been silent counts as time without a leader. */
export function viewNow({ now }: GroupState, { facts, reach, heardAt }: KnownPeer): GroupFacts {
  const view = facts.view as GroupFacts;
  return reach === 'answers' ? view : { ...view, leaderlessMs: (view.leaderlessMs ?? 0) + now - heardAt };
}

/** The server of the strongest group among these. */
function strongest(state: GroupState, peers: readonly KnownPeer[]): KnownPeer | undefined {
  return peers.toSorted((a, b) => compareGroups(viewNow(state, a), viewNow(state, b)))[0];
}

/** A server of the group that fences this one; undefined: this server's group continues. */
export function rivalOf(state: GroupState, own: GroupFacts): KnownPeer | undefined {
  const foreignServers = foreignServersOf(state);
  const groupOf = ({ facts }: KnownPeer): string | undefined => facts.view?.groupId?.value;
  const responding = new Set(foreignServers.filter(({ reach }) => reach === 'answers').map(groupOf));
  const stronger = foreignServers.filter((peer) => {
    // The last facts of a silent server may show its group stronger than its other servers do now.
    if (peer.reach !== 'answers' && responding.has(groupOf(peer))) return false;
    const view = viewNow(state, peer);
    return !isEstablished(own, view) && compareGroups(view, own) < 0;
  });
  return strongest(state, stronger);
}

/** The servers of this cluster that belong to some group and respond. */
export function invitedMembers(state: GroupState): readonly KnownPeer[] {
  return knownPeers(state).filter(
    ({ isInvited, reach, facts }) => isInvited && reach === 'answers' && facts.view?.phase === 'member',
  );
}

/** The id that this server should store next. It equals the stored one if there is nothing to do. */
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
  // The voters of a fork do not wait for its learners.
  if (own.state === 'founded' && isLearnerOfFork(state)) return { ...own, state: 'assigned' };
  return agreedId(state, own);
}

/**
 * The group that this new server has chosen, once that group has added it.
 *
 * Invariant: a server with an empty log takes the lineage of this group, whichever it had. Example: a and b are both
 * recovered, and a calls the empty c first. Then b wins, and adds c. With the lineage of a, c would wait for ever.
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

function agreedId(state: GroupState, own: GroupId): GroupId {
  const { identity, status } = state;
  const fellows = knownPeers(state).filter(
    ({ facts, verdict }) =>
      facts.view?.phase === 'member' && facts.view.lineage === identity?.lineage && verdict?.hasYou === true,
  );
  // A server that has founded the group has helped to make its id final. So another final id is that of another group.
  const final = fellows
    .map(({ facts }) => facts.view?.groupId)
    .find((id) => id?.state === 'final' && (id.value === own.value || own.state === 'assigned'));
  if (final !== undefined) return final;
  const voters = status === undefined ? [] : allVoters(status.configuration).filter((id) => id !== status.id);
  const proposals = voters.map((id) => fellows.find(({ facts }) => facts.id === id)?.facts.view?.groupId);
  if (!isReading(own) && hasServer(state, status?.id) && proposals.every((id) => id?.value === own.value)) {
    return { value: own.value, state: 'final' };
  }
  const least = proposals.reduce<GroupId>(
    (best, id) => (id !== undefined && id.state !== 'final' && !isReading(id) && id.value < best.value ? id : best),
    own,
  );
  const isVoter = status !== undefined && allVoters(status.configuration).includes(status.id);
  return (isReading(least) && isVoter ? comparedId(state, own, proposals) : undefined) ?? least;
}

/**
 * Whether this server has the id of a voter whose disk is lost, or has begun as a first voter although the group exists,
 * because no other server responded when it started. It has stored nothing, so it can still become a new server.
 */
export function mustStartOver(state: GroupState): boolean {
  if (state.status?.loss !== undefined) return false;

  const { groupId: own } = state.memory;
  if (mayHaveLostDisk(state)) return isCountedAsVoter(state);
  if (own?.state !== 'founded' || state.status?.lastIndex !== 0) return false;
  return invitedMembers(state).some(
    ({ facts: { view } }) => view?.groupId?.state === 'final' && view.groupId.value !== own.value,
  );
}

/** Whether a contact has not said yet which group it has. */
function isUndecided(state: GroupState, address: string): boolean {
  const peer = state.peers.get(address);
  return peer?.reach !== 'answers' || peer.facts?.view?.phase === 'starting';
}

/**
 * What a server with an empty directory becomes if a list names it as a first voter; undefined: it must wait. If the group
 * exists, this server may have lost its disk, and must not vote again with the same id (Ongaro 2014, §11.7.2).
 */
export function listedBeginning(state: GroupState): 'first-voter' | 'new-server' | undefined {
  const { surroundings, peers, now, startedAt, search } = state;
  const hasGroup = knownPeers(state).some(
    ({ isInvited, facts: { view }, verdict }) =>
      isInvited &&
      (verdict?.isSuperseded === true ||
        view?.groupId?.state === 'final' ||
        (view?.phase === 'member' && verdict?.hasYou === false)),
  );
  if (hasGroup) return 'new-server';
  const contacts = surroundings.contacts.map((address) => peers.get(address));
  if (contacts.some((peer) => peer === undefined || peer.reach === 'unknown')) return undefined;
  const presentCount = 1 + contacts.filter((peer) => peer?.reach === 'answers' && peer.facts !== undefined).length;
  // A minority cannot elect a leader, so it can still start over.
  if (presentCount < majority(search?.listedCount ?? 1)) return 'first-voter';
  const isMissing = surroundings.contacts.some((address) => isUndecided(state, address));
  return isMissing && now - startedAt < listTimeoutMs ? undefined : 'first-voter';
}

/**
 * Whether a single voter still waits for the responses of its contacts. It needs nobody to serve, but its directory may
 * be left from a trial, while the other nodes have the real group.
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
