// Decides whether a group reports that it has data. This matters when two groups of the same name meet, because a group
// with data beats one without (`compareGroups` in rivals.ts).
//
// A server reports the index of the last applied command as `commandIndex`, where 0 means no data. But some groups
// write commands for their own bookkeeping: each file server, for example, registers itself in the log. A group that
// has only such commands is "unused" and reports 0, so that an empty file store cannot beat the one that has the files.
//
// Both sides of a conflict must reach the same result. So they judge a group only by the `commandIndex` that it
// reports, and the servers of a group have to agree on whether that is 0, although they apply the log at different
// speeds. If one server does not report `isUnused`, the others therefore report their indexes too.
import { allServers } from '../../protocol/configurations.ts';
import type { LogIndex } from '../../protocol/types.ts';
import { peerOf } from './identity.ts';
import type { GroupState, KnownPeer } from './state.ts';

/**
 * Whether this replica has applied nothing but bookkeeping commands. Like `commandIndex`, this ignores entries that are
 * not applied yet.
 */
export function isUnused({ status, surroundings }: GroupState): boolean {
  return status !== undefined && surroundings.isUnused === true && !status.isRecovering;
}

/** Returns the index of the last command that this server or its leader has applied, or 0 if the group is unused. */
export function reportedCommandIndex(state: GroupState): LogIndex {
  const { status } = state;
  if (status === undefined) return 0;
  const ownIndex = status.commandIndex ?? 0;
  const leaderIndex = status.leader === undefined ? undefined : peerOf(state, status.leader)?.facts.view?.commandIndex;
  if (!isUnused(state)) return Math.max(ownIndex, leaderIndex ?? 0);
  // A follower may know nothing about a server that is down. It adopts its leader's answer, so that the two agree.
  if (leaderIndex !== undefined) return leaderIndex === 0 ? 0 : Math.max(ownIndex, leaderIndex);
  const others = allServers(status.configuration).filter((id) => id !== status.id);
  return others.some((id) => reportsData(peerOf(state, id))) ? ownIndex : 0;
}

/**
 * Whether a peer fails to confirm that the group is unused. A peer that is unknown or still starting is ignored,
 * because otherwise every restart would make an unused group appear to have data.
 */
function reportsData(peer: KnownPeer | undefined): boolean {
  if (peer === undefined) return false;
  const { view } = peer.facts;
  return view === undefined || (view.phase === 'member' && view.isUnused !== true);
}
