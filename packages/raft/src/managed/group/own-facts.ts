// What a server tells its peers. Its "facts" describe the server and its group, and its "verdict" says what it knows
// about the peer that has asked. facts.ts defines both. These are functions of `GroupState` without side effects.
import { allServers, allVoters } from '../../protocol/configurations.ts';
import type { ServerId } from '../../protocol/types.ts';
import { serversWithId } from './copies.ts';
import { referralsMax, type GroupFacts, type PeerFacts, type PeerQuestion, type Verdict } from './facts.ts';
import { ancestorsOf, isUnchecked, peerOf } from './identity.ts';
import { mayLeave } from './leader.ts';
import { supersedes } from './rivals.ts';
import { hasServer, isFull, isMoved, phaseOf, type GroupState } from './state.ts';
import { isUnused, reportedCommandIndex } from './unused.ts';

/** The servers of the configuration that respond, including this one. */
export function runningServers(state: GroupState): readonly ServerId[] {
  const { status } = state;
  if (status === undefined) return [];
  return allServers(status.configuration).filter((id) => id === status.id || peerOf(state, id)?.reach === 'answers');
}

function voterAddresses(state: GroupState): readonly string[] {
  const { options, status } = state;
  if (status === undefined) return [];
  return allVoters(status.configuration).flatMap((id) => {
    if (id === status.id) return options.address;
    return peerOf(state, id)?.facts.peer ?? status.configuration.addresses[id] ?? [];
  });
}

/** This server's view of itself and its group, which is the main part of its facts. */
export function viewOf(state: GroupState): GroupFacts {
  const { options, status, identity, memory } = state;
  const leader = status?.leader;
  return {
    ...memory,
    phase: phaseOf(state),
    label: options.label,
    lineage: identity?.lineage,
    ancestors: ancestorsOf(state),
    isUnchecked: isUnchecked(state) || undefined,
    lastIndex: status?.lastIndex ?? 0,
    commandIndex: reportedCommandIndex(state),
    isUnused: isUnused(state) || undefined,
    leader,
    leaderlessMs: leader === undefined ? Math.ceil(state.now - state.ledAt) : 0,
    isMoved: isMoved(state),
    startedAt: options.voters === undefined ? Math.max(0, Math.floor(state.startedAt + state.wallOffsetMs)) : undefined,
    configurationIndex: status?.configurationIndex,
    isRecovering: status?.isRecovering,
    isFull: isFull(state),
    isAside: state.surroundings.isAside,
    isCaughtUp: status?.isCaughtUp === true && !status.isRecovering && options.neverVotes !== true,
    neverVotes: options.neverVotes === true,
    isLeaving: state.leavingSince !== undefined,
    isRetiring: state.isRetiring === true || undefined,
    hasSeeds: options.hasSeeds,
    votersMin: options.voters?.min ?? 0,
    runningCount: state.isRemoved ? 0 : runningServers(state).length,
    voters: voterAddresses(state).slice(0, referralsMax),
  };
}

/** What this server says about itself. */
export function factsOf(state: GroupState): PeerFacts {
  const { options, identity } = state;
  const view = viewOf(state);
  // A copy reports no id, so that no peer mistakes it for the original.
  const id = state.original === undefined ? (identity?.id ?? null) : null;
  return { node: options.name, id, peer: options.address, wantsIn: view.phase === 'new', view };
}

/** What this server says about the sender of a request. */
export function verdictOn(state: GroupState, request: PeerQuestion): Verdict {
  const { status, identity } = state;
  const { id, from } = request;
  if (id === undefined) return { hasRemovedYou: false };
  const isOtherLineage = from?.view !== undefined && from.view.lineage !== identity?.lineage;
  const isTwin = from !== undefined && serversWithId(state, id).some(({ facts }) => facts.peer === from.peer);
  const isLeaving = from?.view?.isLeaving === true && status?.role === 'leader';
  return {
    hasRemovedYou: !isOtherLineage && hasRemoved(state, id, request),
    isSuperseded: from !== undefined && supersedes(state, id, from),
    twinAt: isTwin ? serversWithId(state, id).find(({ facts }) => facts.peer !== from.peer)?.facts.peer : undefined,
    hasYou: hasServer(state, id),
    isVoter: status !== undefined && allVoters(status.configuration).includes(id),
    mayLeave: isLeaving && mayLeave(state, status, id),
  };
}

/** Whether to tell the sender of a request that it was removed from the group and will not be added again. */
function hasRemoved(state: GroupState, id: ServerId, request: PeerQuestion): boolean {
  const { status, memory, options } = state;
  if (status === undefined || request.configurationIndex === undefined) return false;
  const { index, configuration } = status.committedConfiguration;
  // This server cannot know of a removal if the group still has its first configuration (index 0), or if the sender's
  // configuration is newer than what is committed here. The sender's index may be that of a snapshot, so it is compared
  // with the commit index and not with `index`.
  const isOutdated = index === 0 || status.commitIndex < request.configurationIndex;
  if (isOutdated || allServers(configuration).includes(id)) return false;

  const view = request.from?.view;
  // A new server may have been added by the time that it gets this response.
  if (view !== undefined && view.phase !== 'member') return false;
  const theirs = view?.groupId;
  // Without the group's id, the sender cannot prove that it belongs here, so the leader won't add it again. An
  // `assigned` id is no proof, because it only stands in for an id that the sender may not know.
  if (theirs === undefined || theirs.state === 'assigned') return true;
  if (theirs.value !== memory.groupId?.value) return false;
  // If the leader manages the servers, it adds a dropped server again unless an operator has removed it.
  return options.voters === undefined || memory.removals?.ids.includes(id) === true;
}
