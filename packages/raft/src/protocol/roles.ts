// The transition to the follower role, and the election timer. The election, leader, follower and recovery code all use
// these functions.
//
// A follower starts an election when its timer expires, and each message from the leader restarts the timer. With
// `priorityElections`, the timeouts are staggered by "rank", which is the number of voters that should start an
// election before this one. The preferred voter thus times out first, and usually wins without a split vote.
import { invariant, type Millis } from '@grp/core';
import { below } from '@grp/core/internal';
import type { ServerId, Term } from './types.ts';
import { allVoters, comparePriorities, smallGroupMax } from './configurations.ts';
import { emit, refuse, send, setTerm, type RaftState } from './state.ts';

/**
 * Makes this server a follower of `leader`, or of nobody yet, and adopts `term` if it is newer. An election timer that
 * is already running is not restarted.
 */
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

/** Makes this server a follower without a leader, in the same term. */
export function stepDown(state: RaftState): void {
  becomeFollower(state, state.term, undefined);
}

function endLeadership(state: RaftState): void {
  const { leading, reads, deadlines } = state;
  leading.followers.clear();
  deadlines.delete('heartbeat');
  deadlines.delete('news');
  endHandover(state, /* isDone */ true);
  // This server cannot confirm reads any more.
  for (const { ticket, from } of reads.unproven) {
    if (from === undefined) refuse(state, ticket, 'not-leader');
    else send(state, from, { type: 'read-index-response', term: state.term, ticket });
  }
  reads.unproven = [];
}

/**
 * Ends the leadership handover, if there is one, and reports the result to the caller that requested it.
 * @param isDone true if this server has stopped leading, whether through the handover or for another reason
 */
export function endHandover(state: RaftState, isDone: boolean): void {
  const { target } = state.handover;
  state.handover.target = undefined;
  state.deadlines.delete('transfer');
  if (target?.ticket !== undefined) emit(state, { type: 'transferred', ticket: target.ticket, isDone });
}

/** Records a message from the leader of the current term, and restarts the election timer. */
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

/** How long the leader may be silent before this server suspects it. */
export function leaderTimeoutMs(state: RaftState, leader: ServerId): Millis {
  const { election, config, peerBackoff } = state;
  // A crash of the leader's process would close the connection. While it is open, the leader is probably just late.
  const graceMs = election.connected.has(leader) ? config.leaderPatienceMs + peerBackoff.extraMs : 0;
  const slowBeatsMs = election.connected.has(leader) && wantsSlowBeats(state) ? 2 * slowBeatMs : 0;
  return electionTimeoutMs(state) + graceMs + slowBeatsMs;
}

/**
 * On a slow link, heartbeats queue up behind entries. Servers don't suspect each other while data keeps arriving
 * (ADR 38), but only up to this delay. A leader whose heartbeats take even longer is of no use.
 */
export const lagMsMax: Millis = 60_000;

/**
 * The heartbeat interval for servers that ask for fewer heartbeats. It is not a setting, because the leader and the
 * follower must use the same value.
 */
export const slowBeatMs: Millis = 400;

/**
 * Whether this server asks for fewer heartbeats. The learners of a large group do, which takes load off the leader. It
 * is harmless, because neither elections nor commits wait for a learner.
 */
export function wantsSlowBeats(state: RaftState): boolean {
  // Check `isVoter` first: this runs for every message, and the getter `peers` builds a new list.
  return !state.isVoter && state.peers.length >= smallGroupMax;
}

/** Sets the election timer to expire at the time `at`, unless this server is the leader. */
export function waitForElection(state: RaftState, at: Millis): void {
  if (state.role !== 'leader') state.deadlines.set('election', at);
}

/** Draws an election timeout: the configured minimum, plus a delay for this server's rank, plus random jitter. */
export function electionTimeoutMs(state: RaftState): Millis {
  const { config, random } = state;
  const { electionTimeoutMs: leastMs, priorityElections, electionStaggerMs, electionJitterMs } = config;
  const staggerMs = priorityElections ? Math.min(ownRank(state), 8) * electionStaggerMs : 0;
  return leastMs + staggerMs + below(random, (priorityElections ? electionJitterMs : leastMs) + 1);
}

/**
 * Returns the rank that the last leader assigned to this server. Without one, the rank follows from the voters' ids.
 */
function ownRank({ election, id, priority, configuration }: RaftState): number {
  if (election.rank !== undefined) return election.rank;
  // The priorities of the other voters are unknown, so assume that they equal this server's.
  return allVoters(configuration).filter((other) => comparePriorities({ id: other, priority }, { id, priority }) < 0)
    .length;
}
