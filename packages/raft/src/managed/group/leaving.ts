// Decides when a server that is giving up its vote may stop. `GroupManager.leave` waits for this.
import type { Millis } from '@grp/core';
import { allVoters, majority } from '../../protocol/configurations.ts';
import type { ServerId } from '../../protocol/types.ts';
import { isIsolated } from './copies.ts';
import { peerOf } from './identity.ts';
import { mayLeave } from './leader.ts';
import { runningServers } from './own-facts.ts';
import { hasServer, knownPeers, type GroupState } from './state.ts';

/** How long a leaving server waits for a leader that can take its vote. */
const electionMs: Millis = 2_000;
/** Whether a leaving server can stop now: it has given up its vote, or no change of the voters can be expected. */
export function hasLeft(state: GroupState): boolean {
  const { status, leavingSince, now, ledAt, options } = state;
  if (status === undefined || leavingSince === undefined || options.voters === undefined) return true;
  if (state.isRemoved || isIsolated(state) || !hasServer(state, status.id)) return true;

  const running = runningServers(state);
  const voters = allVoters(status.configuration);
  const isHeard = (id: ServerId): boolean => running.includes(id) || status.followers[id]?.mode === 'replicate';
  const hasMajority = voters.filter(isHeard).length >= majority(voters.length);
  if (status.role === 'leader') return !hasMajority || mayLeave(state, status, status.id);
  // Without a leader, a voter waits briefly for an election, provided that one can succeed.
  if (status.leader === undefined) {
    const hasVote = [...voters, ...allVoters(status.committedConfiguration.configuration)].includes(status.id);
    return !hasVote || !hasMajority || now - ledAt >= electionMs;
  }

  // A follower waits for the leader's permission.
  const leader = peerOf(state, status.leader);
  // A leader that does not respond to polls cannot give it, so wait only briefly.
  if (leader === undefined) return now - leavingSince >= electionMs || knownPeers(state).length === 0;
  return leader.heardAt >= leavingSince && leader.verdict?.mayLeave === true;
}
