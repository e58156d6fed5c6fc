// Whether a group has data. Of two groups that meet, the one with data continues.
//
// Some groups write commands by themselves: each file server registers in its log. A group with only such commands is
// unused, and reports that it has no data.
//
// Invariant: both sides of a conflict judge a group by the same number, the `commandIndex` that it reports. So they agree,
// whichever release the other side runs. Example: a server of 0.7.0 in an unused group reports its last registration. It
// never says `isUnused`, so the other servers of its group report theirs, too.
import { allServers } from '../../protocol/configurations.ts';
import type { LogIndex } from '../../protocol/types.ts';
import { peerOf } from './identity.ts';
import type { GroupState, KnownPeer } from './state.ts';

/** Whether this replica has only had its group's own bookkeeping. As for `commandIndex`, only applied entries count. */
export function isUnused({ status, surroundings }: GroupState): boolean {
  return status !== undefined && surroundings.isUnused === true && !status.isRecovering;
}

/** The last command that this server or its leader has applied, or 0 if the group is unused. */
export function reportedCommandIndex(state: GroupState): LogIndex {
  const { status } = state;
  if (status === undefined) return 0;
  const ownIndex = status.commandIndex ?? 0;
  const leaderIndex = status.leader === undefined ? undefined : peerOf(state, status.leader)?.facts.view?.commandIndex;
  if (!isUnused(state)) return Math.max(ownIndex, leaderIndex ?? 0);
  // A follower may lack the facts of a server that is down. It goes by its leader, so that they report the same.
  if (leaderIndex !== undefined) return leaderIndex === 0 ? 0 : Math.max(ownIndex, leaderIndex);
  const others = allServers(status.configuration).filter((id) => id !== status.id);
  return others.some((id) => reportsData(peerOf(state, id))) ? ownIndex : 0;
}

/** A server that is unknown or starts does not count. Otherwise, each restart would give an unused group data. */
function reportsData(peer: KnownPeer | undefined): boolean {
  if (peer === undefined) return false;
  const { view } = peer.facts;
  return view === undefined || (view.phase === 'member' && view.isUnused !== true);
}
