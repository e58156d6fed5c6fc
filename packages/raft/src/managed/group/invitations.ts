// Which servers count as part of this cluster (`Peer.isInvited`). Only their groups can fence this one, or be replaced by it.
//
// Invariant: once an address is no contact any more, its invitation holds only for the group that was there.
//
// Example: production loses two of its three hosts, and a recovered server of staging gets one of their addresses. The last
// server of production still asks there. If that were an invitation, staging would replace production permanently.
import type { PeerFacts, PeerQuestion } from './facts.ts';
import { groupKey } from './identity.ts';
import { isAwaited } from './pinned.ts';
import type { GroupState, Peer } from './state.ts';

/** Undefined: the server can still change its group, or has a release without ids. */
function finalGroupOf({ view }: PeerFacts): string | undefined {
  return view?.phase === 'member' && view.groupId?.state === 'final' ? groupKey(view) : undefined;
}

/** Whether an address may have passed to another server. Two clusters can have the same names of nodes. */
export function mayBeOtherServer(before: PeerFacts, now: PeerFacts): boolean {
  if (before.node !== now.node) return true;
  const group = finalGroupOf(before);
  return group !== undefined && group !== groupKey(now.view ?? {});
}

/** What a request to this peer says. A server with a leader does not invite one back that has merely invited it. */
export function invitationFor(state: GroupState, peer: Peer): Pick<PeerQuestion, 'isInvited' | 'invitedGroup'> {
  const { address, facts } = peer;
  if (state.surroundings.contacts.includes(address)) return { isInvited: true };
  if (facts !== undefined && isAwaited(state, facts)) return { isInvited: true };
  if (!peer.isInvited || state.status?.leader !== undefined) return { isInvited: false };
  return { isInvited: true, invitedGroup: facts && finalGroupOf(facts) };
}

/** Whether a request has an invitation that is meant for this server. */
export function invitesThisServer(
  { memory, identity }: GroupState,
  { isInvited, invitedGroup }: PeerQuestion,
): boolean {
  if (isInvited !== true) return false;
  return (
    invitedGroup === undefined || invitedGroup === groupKey({ groupId: memory.groupId, lineage: identity?.lineage })
  );
}
