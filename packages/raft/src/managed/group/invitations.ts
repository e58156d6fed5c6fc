// Decides which servers are treated as part of this cluster, or "invited" (`Peer.isInvited`). Only the group of an
// invited server can stop this group from serving. A "contact" is an address from the seeds, the
// membership or a list of servers. A peer is normally invited because its address is a contact, or because its requests
// invite this server.
//
// Invariant: once an address is no longer a contact, its invitation holds only for the group that used to be there.
//
// Example: production loses two of its three hosts, and a recovered server of staging gets one of their addresses. The
// last server of production still sends requests there. If they invited whoever receives them, staging would fence
// that server.
import type { PeerFacts, PeerQuestion } from './facts.ts';
import { groupKey } from './identity.ts';
import { isAwaited } from './pinned.ts';
import type { GroupState, Peer } from './state.ts';

/** The `groupKey` of a server's group. Undefined if the server can still change its group, or the id is not final. */
function finalGroupOf({ view }: PeerFacts): string | undefined {
  return view?.phase === 'member' && view.groupId?.state === 'final' ? groupKey(view) : undefined;
}

/**
 * Whether an address may have passed to a different server between two messages. Comparing the node names is not
 * enough, because two clusters can use the same names.
 */
export function mayBeOtherServer(before: PeerFacts, now: PeerFacts): boolean {
  if (before.node !== now.node) return true;
  const group = finalGroupOf(before);
  return group !== undefined && group !== groupKey(now.view ?? {});
}

/**
 * The invitation to put into a request to `peer`. Contacts are always invited, and so are new servers that an operator
 * has added by name. Any other peer that is marked as invited gets an invitation only while this server has no leader.
 */
export function invitationFor(state: GroupState, peer: Peer): Pick<PeerQuestion, 'isInvited' | 'invitedGroup'> {
  const { address, facts } = peer;
  if (state.surroundings.contacts.includes(address)) return { isInvited: true };
  if (facts !== undefined && isAwaited(state, facts)) return { isInvited: true };
  if (!peer.isInvited || state.status?.leader !== undefined) return { isInvited: false };
  return { isInvited: true, invitedGroup: facts && finalGroupOf(facts) };
}

/** Whether a request carries an invitation that applies to this server's group. */
export function invitesThisServer(
  { memory, identity }: GroupState,
  { isInvited, invitedGroup }: PeerQuestion,
): boolean {
  if (isInvited !== true) return false;
  return (
    invitedGroup === undefined || invitedGroup === groupKey({ groupId: memory.groupId, lineage: identity?.lineage })
  );
}
