// Decides what happens when a restored or recovered group meets one of its ancestors. These are the only meetings that
// can stop a group for good. machine.ts and conflict.ts apply the rules, and ADR 24 gives the background.
//
// A backup names its group and that group's ancestors, and so does a recovery. The new group is their "descendant".
// 1. A restored server is "unchecked" at its first start. It does not serve, and adds no servers. If an ancestor then
//    confirms that it has a leader with a quorum, the restored server is a rehearsal, and stops (`replacementBy`).
// 2. Otherwise, it stores that it has passed (`mayPass`). From then on, no ancestor can stop it.
// 3. An ancestor stops if its own seeds lead to a descendant that has passed (`replacementBy`). A recovered group needs
//    no check, and stops the other servers that its group had wherever it meets them (`supersedes` in rivals.ts).
//
// A descendant stops only before it has passed, and an ancestor only afterwards, so no meeting stops both. In any other
// meeting of the two, both keep serving and warn.
import type { Millis } from '@grp/core';
import { allServers } from '../../protocol/configurations.ts';
import { keysMax, type GroupFacts, type PeerAnswer, type PeerFacts, type Replacement } from './facts.ts';
import { ancestorsOf, descendsFrom, groupKey, isUnchecked } from './identity.ts';
import { isSearchingRestored } from './restored.ts';
import { hasQuorum } from './rivals.ts';
import { knownPeers, phaseOf, type GroupState, type KnownPeer, type Peer } from './state.ts';

/**
 * An unchecked server waits at least this long. A cluster that has this server's address among its seeds polls it every
 * second, so the server finds that cluster even if it has no seeds of its own. A DNS name may take longer to lead here.
 */
const listenMs: Millis = 2_000;

/** Returns the ancestors of a group that is restored or recovered from this server's data, oldest first. */
export function ancestryOf(server: Pick<GroupState, 'identity' | 'memory'>): readonly string[] {
  const { groupId } = server.memory;
  const inherited = isUnchecked(server) ? undefined : ancestorsOf(server);
  const own = groupId?.state === 'final' ? groupKey({ groupId, lineage: server.identity?.lineage }) : undefined;
  return [...(inherited ?? []), ...(own === undefined ? [] : [own])].slice(-keysMax);
}

/** The servers of this group's ancestors that an unchecked server has met. Empty once it has passed. */
function ancestorsMet(state: GroupState): readonly KnownPeer[] {
  const own = { ancestors: isUnchecked(state) ? ancestorsOf(state) : [] };
  return knownPeers(state).filter(
    ({ facts: { view } }) => view?.gaveWay === undefined && descendsFrom(own, view ?? {}),
  );
}

/** An unchecked server also asks these addresses, because the server that it has met may be cut off from its leader. */
export function votersOfAncestors(state: GroupState): readonly string[] {
  return ancestorsMet(state).flatMap(({ facts }) => facts.view?.voters ?? []);
}

/**
 * Returns a server for whose verdict an unchecked server waits, because its group has recently had a leader. Silence
 * does not end the wait, because this server may be the one that is cut off.
 */
export function awaitedAncestor(state: GroupState): KnownPeer | undefined {
  return ancestorsMet(state).find(({ facts }) => hasQuorum(facts.view as GroupFacts));
}

/** Whether an unchecked server has asked everybody that it knows of, and has found no ancestor that may be at work. */
export function mayPass(state: GroupState): boolean {
  const { now, openedAt = now, options, peers, status, surroundings } = state;
  if (!isUnchecked(state) || status === undefined) return false;
  // The group has grown under 0.10.0, which makes no check.
  if (allServers(status.configuration).length > 1) return true;

  const isAsked = (address: string): boolean =>
    address === options.address || (peers.get(address)?.reach ?? 'unknown') !== 'unknown';
  const hasSearched =
    now - openedAt >= listenMs &&
    surroundings.isLookingUp !== true &&
    !isSearchingRestored(state) &&
    [...surroundings.contacts, ...votersOfAncestors(state)].every(isAsked);
  return hasSearched && awaitedAncestor(state) === undefined;
}

/** Whether the sender of these facts is checking whether this server's group is at work. */
export function isCheckedBy({ identity, memory }: GroupState, { view }: PeerFacts): boolean {
  return view?.isUnchecked === true && descendsFrom(view, { groupId: memory.groupId, lineage: identity?.lineage });
}

/** Whether `peer` runs at one of this server's own seeds, and belongs to a descendant of `group` that has passed. */
export function isSeededDescendant(
  { surroundings }: GroupState,
  { address, facts }: Peer,
  group: Pick<GroupFacts, 'groupId' | 'lineage'>,
): boolean {
  const view = facts?.view;
  const hasPassed = view?.phase === 'member' && view.isUnchecked !== true;
  return hasPassed && surroundings.seeds?.includes(address) === true && descendsFrom(view, group);
}

/** Returns the verdict if a response shows that this server's group must stop for good. */
export function replacementBy(state: GroupState, peer: Peer, response: PeerAnswer): Replacement | undefined {
  const { identity, memory, isSaving } = state;
  const lineage = identity?.lineage;
  if (response.isSuperseded === true) return { cause: 'superseded', node: response.node, lineage };
  // The write in flight may be the one that says that this server has passed. If it is not, the peer is asked again.
  const isRehearsal = response.isAtWork === true && isUnchecked(state) && !isSaving;
  const isReplaced = isSeededDescendant(state, peer, { groupId: memory.groupId, lineage });
  return isRehearsal || isReplaced ? { cause: 'other-group', node: response.node, lineage } : undefined;
}

/**
 * Returns a verdict that another server has stored: a server of this group that has already stopped, or a server of a
 * group that has replaced this one under 0.10.0.
 */
export function replacementIn(state: GroupState, { node, view }: PeerFacts): Replacement | undefined {
  if (view === undefined || (view.gaveWay ?? view.replaced) === undefined) return undefined;
  const lineage = state.identity?.lineage;
  const key = groupKey({ groupId: state.memory.groupId, lineage });
  if (key === undefined || phaseOf(state) !== 'member') return undefined;
  if (groupKey(view) === key) return view.gaveWay;
  return view.replaced?.includes(key) === true ? { cause: 'other-group', node, lineage } : undefined;
}
