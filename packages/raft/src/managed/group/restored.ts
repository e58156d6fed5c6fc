// Makes a server that was restored from a backup, or recovered after the loss of a quorum, look for other such servers
// before it serves. `isChecking` in identity.ts calls this.
//
// Users who know etcd tend to restore a backup on every server. In grp, that gives each server a group of its own. When
// these groups meet, one of them continues and the others are fenced (they stop serving), so any writes that those have
// acknowledged are lost. Between otherwise equal groups, the one with the oldest group id wins. An id begins with the
// time of its creation, and is only a proposal until it becomes "final" (group-id.ts).
//
// A restored server therefore waits until its own id is final, then polls each contact (each address that is known to
// belong to the cluster) again, and waits for the final id of every restored server that responds. It need not wait for
// a contact that is not running yet, because that contact will get a younger id.
//
// For example, a and b start together. a stores its final id first, and b responds that it has none yet. b may still
// have read its clock before a did, and would then win, so a keeps waiting.
import type { Millis } from '@grp/core';
import { allVoters } from '../../protocol/configurations.ts';
import type { GroupState, Peer } from './state.ts';

/** How long to wait for a contact's response. A host that is down delays the start by this long. */
const responseTimeoutMs: Millis = 1_000;
/** The search ends this long after the log was opened, even if a contact is still starting. */
const searchTimeoutMs: Millis = 5_000;

/**
 * Whether this server must keep waiting, because it is its group's only voter and another restored server may still
 * fence it. Applies only to servers with a lineage, which marks a restored, recovered or forked group.
 */
export function isSearchingRestored(state: GroupState): boolean {
  const { hasChecked, status, surroundings, memory, peers, now, openedAt = now } = state;
  if (hasChecked || now - openedAt >= searchTimeoutMs) return false;
  if (status === undefined) return true;
  if (allVoters(status.configuration).join(' ') !== status.id) return false;
  if (surroundings.isLookingUp === true) return true;

  return surroundings.contacts.some((address) => {
    const peer = peers.get(address);
    return memory.groupId?.state !== 'final' || peer === undefined || isPending(state, peer) || mayBecomeRival(peer);
  });
}

/**
 * Whether to keep waiting for a peer's response. Once this server's id has become final (`unconfirmedSince`), only a
 * request that was sent after that moment is good enough.
 */
function isPending({ now, openedAt = now }: GroupState, { reach, checkedAt, unconfirmedSince }: Peer): boolean {
  const isUnanswered = unconfirmedSince === undefined ? reach === 'unknown' : checkedAt < unconfirmedSince;
  return isUnanswered && now - (unconfirmedSince ?? openedAt) < responseTimeoutMs;
}

/** Whether a peer is still starting, or is a restored single server whose group id is not final yet. */
function mayBecomeRival({ facts }: Peer): boolean {
  const view = facts?.view;
  if (view?.phase !== 'member') return view?.phase === 'starting';
  return view.lineage !== undefined && view.voters.length <= 1 && view.groupId?.state !== 'final';
}
