import { below, invariant, type Millis } from '@grp/core';
import type { ServerId, Term } from './types.ts';
import { allVoters, comparePriorities, smallGroupMax } from './configurations.ts';
import { emit, refuse, send, setTerm, type RaftState } from './state.ts';

// A server follows a leader, or none, and waits for the time at which it starts an election.

export function becomeFollower(state: RaftState, term: Term, leader: ServerId | undefined): void {
  const wasLeader = state.role === 'leader';
  if (term > state.term) setTerm(state, term, undefined);
  state.role = 'follower';
  state.leader = leader;
  if (wasLeader) {
    endLeadership(state);
    state.election.rank = undefined;
  }
  if (wasLeader || state.deadlines.get('election') === undefined) {
    waitForElection(state, state.now + electionTimeoutMs(state));
  }
}

export function stepDown(state: RaftState): void {
  becomeFollower(state, state.term, undefined);
}

function endLeadership(state: RaftState): void {
  const { leading, reads, deadlines } = state;
  leading.followers.clear();
  deadlines.delete('heartbeat');
  deadlines.delete('news');
  endHandover(state, true);
  // This server cannot confirm reads any more.
  for (const { ticket, from } of reads.unproven) {
    if (from === undefined) refuse(state, ticket, 'not-leader');
    else send(state, from, { type: 'read-index-response', term: state.term, ticket });
  }
  reads.unproven = [];
}

/** `isDone`: this server no longer leads, because of the handover or for another reason. */
export function endHandover(state: RaftState, isDone: boolean): void {
  const { target } = state.handover;
  state.handover.target = undefined;
  state.deadlines.delete('transfer');
  if (target?.ticket !== undefined) emit(state, { type: 'transferred', ticket: target.ticket, isDone });
}

/** A message from the leader of this term has arrived. */
export function hearLeader(state: RaftState, leader: ServerId, rank?: number): void {
  const { election, peerBackoff, now } = state;
  if (state.role !== 'follower') becomeFollower(state, state.term, leader);
  invariant(state.leader === undefined || state.leader === leader, 'one leader per term');
  state.leader = leader;
  election.leaderHeardAt = now;
  election.leaderMovesUntil = -Infinity;
  election.hasObjected = false;
  election.failedRounds = 0;
  election.lateVoteMs = 0;
  election.postponedMs = 0;
  peerBackoff.calm(now);
  if (rank !== undefined) election.rank = rank;
  waitForElection(state, now + leaderTimeoutMs(state, leader));
}

/** How long the leader may be silent. */
export function leaderTimeoutMs(state: RaftState, leader: ServerId): Millis {
  const { election, config, peerBackoff } = state;
  // A crash would close the connection to the leader, so while it is open, this server waits longer.
  const graceMs = election.connected.has(leader) ? config.leaderPatienceMs + peerBackoff.extraMs : 0;
  const slowBeatsMs = election.connected.has(leader) && wantsSlowBeats(state) ? 2 * slowBeatMs : 0;
  return electionTimeoutMs(state) + graceMs + slowBeatsMs;
}

/** Progress delays suspicion at most this long. A leader whose heartbeats take longer is of no use. */
export const lagMsMax: Millis = 60_000;

/** The heartbeat interval with `wantsSlowBeats`. It is no setting, because the leader must have the same value. */
export const slowBeatMs: Millis = 400;

/** Whether this server asks for fewer heartbeats. No election and no commit waits for a learner. */
export function wantsSlowBeats(state: RaftState): boolean {
  // Each read of `peers` builds a list, and a voter gets here with each message.
  return !state.isVoter && state.peers.length >= smallGroupMax;
}

export function waitForElection(state: RaftState, at: Millis): void {
  if (state.role !== 'leader') state.deadlines.set('election', at);
}

/** How long this server waits for the leader: the minimum, more for each rank, and a random time. */
export function electionTimeoutMs(state: RaftState): Millis {
  const { config, random } = state;
  const { electionTimeoutMs: leastMs, priorityElections, electionStaggerMs, electionJitterMs } = config;
  const staggerMs = priorityElections ? Math.min(ownRank(state), 8) * electionStaggerMs : 0;
  return leastMs + staggerMs + below(random, (priorityElections ? electionJitterMs : leastMs) + 1);
}

/** The rank that the last leader sent. Before the first leader, it follows from the ids. */
function ownRank({ election, id, priority, configuration }: RaftState): number {
  if (election.rank !== undefined) return election.rank;
  // The priorities of the others are not known yet.
  return allVoters(configuration).filter((other) => comparePriorities({ id: other, priority }, { id, priority }) < 0)
    .length;
}
