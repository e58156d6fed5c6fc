// The search of a restored or recovered server for others of its kind.
//
// Users of etcd restore a backup on every server. Here, each then has a group of its own, and all but one are fenced when
// they meet. Of equal groups, the one with the oldest id wins.
//
// Invariant: a server does not serve before it has asked each contact after its own id became final, and knows the final id
// of each restored one that responds. A contact that does not run yet will get a younger id.
//
// Example: a and b start together. a stores its id first, and b responds that it has no final one. b may have read its
// clock earlier, so a waits.
import type { Millis } from '@grp/core';
import { allVoters } from '../../protocol/configurations.ts';
import type { GroupState, Peer } from './state.ts';

/** A lost host delays the start by this much. */
const responseTimeoutMs: Millis = 1_000;
/** The search ends this long after the log was opened, even if a contact is still starting. */
const searchTimeoutMs: Millis = 5_000;

/** For a server with a lineage: whether it is the only voter, and another restored server may still fence it. */
export function isSearchingRestored(state: GroupState): boolean {
  const { hasChecked, status, surroundings, memory, peers, now, openedAt = now } = state;
  if (hasChecked || now - openedAt >= searchTimeoutMs) return false;
  if (status === undefined) return true;
  if (allVoters(status.configuration).join(' ') !== status.id) return false;
  if (surroundings.isLookingUp === true) return true;

  return surroundings.contacts.some((address) => {
    const peer = peers.get(address);
    return memory.groupId?.state !== 'final' || peer === undefined || isAwaited(state, peer) || mayBecomeRival(peer);
  });
}

function isAwaited({ now, openedAt = now }: GroupState, { reach, checkedAt, unconfirmedSince }: Peer): boolean {
  const isPending = unconfirmedSince === undefined ? reach === 'unknown' : checkedAt < unconfirmedSince;
  return isPending && now - (unconfirmedSince ?? openedAt) < responseTimeoutMs;
}

function mayBecomeRival({ facts }: Peer): boolean {
  const view = facts?.view;
  if (view?.phase !== 'member') return view?.phase === 'starting';
  return view.lineage !== undefined && view.voters.length <= 1 && view.groupId?.state !== 'final';
}
