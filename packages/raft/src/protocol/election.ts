import { below, type Millis } from '@grp/core';
import type { VoteRequest, VoteResponse } from './messages.ts';
import type { ServerId, Term } from './types.ts';
import { allVoters, comparePriorities, majority } from './configurations.ts';
import { beginLeading } from './leader.ts';
import { endRecovery, mayVoteFor } from './recovery.ts';
import { becomeFollower, electionTimeoutMs, wantsSlowBeats, stepDown, waitForElection } from './roles.ts';
import { reportedPriority } from './slowness.ts';
import { drop, send, setTerm, setVote, type RaftState } from './state.ts';

// Elections: terms, votes and timeouts (§5.2, §5.4.1), with pre-votes and priorities.

/** The writes of the candidate and of the voter, one after the other, and as much time again as one of them takes. */
const writesPerVote = 3;
/** One very slow write must not delay elections for long. After failed rounds, this is up to four times as much. */
const slowDiskMsMax = 3_000;
/** Later votes count as this late, because the network closes a stream that is silent for so long. */
const lateVoteMsMax = 1_500;

export function startElections(state: RaftState): void {
  const { now, configuration, id, election } = state;
  election.leaderHeardAt = now;
  // A single voter need not wait for others.
  const isAlone = allVoters(configuration).length === 1 && configuration.voters[0] === id;
  waitForElection(state, isAlone ? now : now + electionTimeoutMs(state));
}

/**
 * The connection to the leader was closed, so it has probably crashed. An election starts as soon as others may vote.
 */
export function onDisconnected(state: RaftState, peer: ServerId): void {
  const { leader, role, now, deadlines, election } = state;
  election.doubted.delete(peer);
  if (!election.connected.delete(peer) || peer !== leader || role !== 'follower') return;
  election.leaderMovesUntil = -Infinity;
  const at = Math.max(now, election.leaderHeardAt + electionTimeoutMs(state));
  if (at < (deadlines.get('election') ?? -Infinity)) waitForElection(state, at);
}

/** If a message arrives from a peer that counted as failed, and over the same connection, the peer was only late. */
export function trustAgain({ election: { doubted }, peerBackoff, now }: RaftState, from: ServerId): void {
  if (!doubted.has(from)) return;
  doubted.clear();
  peerBackoff.falseAlarm(now);
}

/**
 * This process was paused. It first reads the messages that arrived meanwhile. A leader on the same busy machine may
 * have been paused, too, so it gets as much additional time. The total is limited to the election timeout, because
 * there must also be an election on a machine that is always late.
 */
export function postponeElection(state: RaftState, stillMs: Millis): void {
  const { deadlines, now, config, election } = state;
  if ((deadlines.get('election') ?? Infinity) > now || election.postponedMs >= config.electionTimeoutMs) return;
  const leastMs = stillMs > config.heartbeatMs ? config.heartbeatMs : 0;
  const waitMs = Math.min(Math.max(stillMs, leastMs), config.electionTimeoutMs - election.postponedMs);
  election.postponedMs += waitMs;
  waitForElection(state, now + waitMs);
}

/** The leader was silent for too long, or a round of votes has failed. */
export function onElectionTimeout(state: RaftState): void {
  const { election, leader, role } = state;
  if (role === 'leader') return;
  if (!isElectable(state)) {
    if (leader !== undefined && election.connected.has(leader) && wantsSlowBeats(state)) election.doubted.add(leader);
    // A learner starts no election, but must not report a leader that it no longer hears.
    if (role !== 'follower' || !state.isVoter || state.isQuarantined || state.recovery.isNeeded) stepDown(state);
    return waitForElection(state, state.now + electionTimeoutMs(state));
  }
  if (role !== 'follower') election.failedRounds++;
  if (leader !== undefined && election.connected.has(leader)) election.doubted.add(leader);
  state.leader = undefined;
  if (state.config.preVote) preCampaign(state);
  else campaign(state, false);
}

/** Whether this server can lead: it is a voter, its log is complete, and its disk works. */
function isElectable(state: RaftState): boolean {
  return (
    state.isVoter &&
    state.installing === undefined &&
    !state.isLowOnSpace &&
    !state.isStalled &&
    !state.isQuarantined &&
    mayVoteFor(state, state.log.last)
  );
}

export function onTimeoutNow(state: RaftState, from: ServerId, term: Term): void {
  if (term < state.term || state.role === 'leader') return drop(state, 'stale-timeout-now');
  if (term > state.term) becomeFollower(state, term, from);
  if (isElectable(state)) campaign(state, true);
}

export function onVoteRequest(state: RaftState, from: ServerId, request: VoteRequest): void {
  if (request.isPreVote) return onPreVoteRequest(state, from, request);
  const { rules, log, disk } = state;
  const refuse = (): void =>
    send(state, from, { type: 'vote-response', term: state.term, isPreVote: false, isGranted: false });
  if (request.term < state.term) return refuse();
  // The term is not adopted either. Otherwise, a removed server could end the leader's term again and again (§6).
  if (!request.isTransfer && heedsLeader(state)) return drop(state, 'vote-against-living-leader');
  if (request.term > state.term) becomeFollower(state, request.term, undefined);
  const isFree = state.vote === undefined || state.vote === from;
  if (!isFree || !mayVoteFor(state, request.last, from) || !rules.isUpToDate(request.last, log.last)) return refuse();
  setVote(state, from);
  waitForElection(state, state.now + electionTimeoutMs(state) + slowVoteMs(state));
  const response = { type: 'vote-response', term: state.term, isPreVote: false, isGranted: true } as const;
  if (rules.votesWaitForDisk) disk.hold(from, response);
  else send(state, from, response);
}

function onPreVoteRequest(state: RaftState, from: ServerId, request: VoteRequest): void {
  const isWelcome =
    state.now >= state.election.leaderMovesUntil &&
    request.term > state.term &&
    !heedsLeader(state) &&
    mayVoteFor(state, request.last, from) &&
    state.rules.isUpToDate(request.last, state.log.last);
  const isGranted = isWelcome && !objects(state, from, request);
  const term = isGranted ? request.term : state.term;
  send(state, from, { type: 'vote-response', term, isPreVote: true, isGranted });
}

function heedsLeader({ role, rules, now, election, config }: RaftState): boolean {
  return role === 'leader' || rules.heedsLeader(now, election.leaderHeardAt, config.electionTimeoutMs);
}

/**
 * Refuses the pre-vote of a server with a lower priority, at most once, and starts an election itself. The other server
 * soon asks again and then gets the vote, so priorities hardly delay an election.
 */
function objects(state: RaftState, from: ServerId, { priority, last }: VoteRequest): boolean {
  const { election, config, rules, log } = state;
  if (!config.priorityElections || election.hasObjected) return false;
  const self = { id: state.id, priority: reportedPriority(state) };
  if (comparePriorities(self, { id: from, priority }) > 0 || !isElectable(state)) return false;
  if (!rules.isUpToDate(log.last, last)) return false;
  election.hasObjected = true;
  if (state.role === 'follower') waitForElection(state, state.now);
  return true;
}

export function onVoteResponse(state: RaftState, from: ServerId, response: VoteResponse): void {
  const { term, isPreVote, isGranted } = response;
  if (!isPreVote && term === state.term) timeVote(state);
  if (isPreVote && isGranted) {
    if (state.role !== 'pre-candidate' || term !== state.term + 1) return drop(state, 'stale-vote');
  } else {
    if (term > state.term) return becomeFollower(state, term, undefined);
    const expected = isPreVote ? 'pre-candidate' : 'candidate';
    if (term < state.term || state.role !== expected) return drop(state, 'stale-vote');
  }
  state.election.votes.set(from, isGranted);
  countVotes(state);
}

/**
 * Invariant: rounds become longer than votes take. Example: on an overloaded host, a vote arrives after 1 s, when its round
 * has ended. The next round gets 2 s more, and its random part grows, too, so that candidates do not keep colliding.
 */
function timeVote({ election, vote, id, leader, now, config }: RaftState): void {
  if (vote !== id || leader !== undefined) return;
  const tookMs = Math.floor(now - election.campaignedAt);
  election.lateVoteMs = tookMs > config.electionTimeoutMs ? Math.min(tookMs, lateVoteMsMax) : 0;
}

/** Counts the votes again, after a vote has arrived or this server's own vote is on disk. */
export function countVotes(state: RaftState): void {
  const { rules, configuration, id, election, disk, config, now } = state;
  const { votes } = election;
  if (state.role !== 'candidate' && state.role !== 'pre-candidate') return;
  const isCandidate = state.role === 'candidate';
  const isOwnVoteKept = !isCandidate || !rules.votesWaitForDisk || disk.isConfirmed(election.ownVoteNumber);
  const granted = (voter: ServerId): boolean =>
    voter === id ? isOwnVoteKept && state.isVoter : votes.get(voter) === true;
  if (rules.isElected(configuration, granted)) return isCandidate ? lead(state) : campaign(state, false);
  const isLost = [configuration.voters, configuration.outgoing].some((side) => {
    const refusals = side.filter((voter) => votes.get(voter) === false).length;
    return side.length > 0 && side.length - refusals < majority(side.length);
  });
  // A lost round ends at once. The next one starts after a random time, so that two candidates do not collide again.
  if (isLost && (state.deadlines.get('election') ?? 0) > now + config.heartbeatMs * 3) {
    waitForElection(
      state,
      now + config.heartbeatMs + below(state.random, (config.heartbeatMs + election.lateVoteMs) * 2),
    );
  }
}

function preCampaign(state: RaftState): void {
  state.role = 'pre-candidate';
  state.election.votes = new Map();
  waitForElection(state, state.now + roundMs(state));
  for (const [to, request] of voteRequests(state, true)) send(state, to, request);
  countVotes(state);
}

function campaign(state: RaftState, isTransfer: boolean): void {
  const { election, disk, rules } = state;
  setTerm(state, state.term + 1, state.id);
  state.role = 'candidate';
  state.leader = undefined;
  election.isTransfer = isTransfer;
  election.campaignedAt = state.now;
  election.votes = new Map();
  election.ownVoteNumber = disk.number;
  waitForElection(state, state.now + roundMs(state) + slowVoteMs(state));
  // The term must be on disk first. A candidate that forgot it could start a second election in the same term, with a
  // shorter log and the old votes.
  for (const [to, request] of voteRequests(state, false)) {
    if (rules.votesWaitForDisk) disk.hold(to, request);
    else send(state, to, request);
  }
  countVotes(state);
}

function voteRequests(state: RaftState, isPreVote: boolean): (readonly [ServerId, VoteRequest])[] {
  const { configuration, id, log, election } = state;
  const priority = reportedPriority(state);
  const term = isPreVote ? state.term + 1 : state.term;
  const isTransfer = !isPreVote && election.isTransfer;
  const request = { type: 'vote-request', term, isPreVote, isTransfer, last: log.last, priority } as const;
  return allVoters(configuration).flatMap((to) => (to === id ? [] : [[to, request]]));
}

function lead(state: RaftState): void {
  const { election, handover } = state;
  state.role = 'leader';
  state.leader = state.id;
  election.failedRounds = 0;
  election.lateVoteMs = 0;
  election.hasObjected = false;
  state.deadlines.delete('election');
  endRecovery(state);
  handover.ledSince = state.now;
  beginLeading(state);
}

/** Longest time for one round of votes. It grows with each failure, so that candidates stop colliding. */
function roundMs({ config, random, election }: RaftState): Millis {
  const spreadMs = config.electionTimeoutMs * Math.min(1 + election.failedRounds, 4) + election.lateVoteMs;
  return config.electionTimeoutMs / 2 + below(random, Math.ceil(spreadMs));
}

/**
 * Additional time for votes, which must be on the disks of the candidate and of the voter. If all rounds were shorter
 * than that, there would never be a leader. 0 if the disk and the last vote were fast enough for the usual time.
 */
function slowVoteMs({ config, disk, now, election }: RaftState): Millis {
  const neededMs = Math.max(0, writesPerVote * disk.writeMs(now) - config.electionTimeoutMs / 2);
  const diskMs = Math.min(neededMs, slowDiskMsMax * Math.min(1 + election.failedRounds, 4));
  return Math.max(diskMs, 2 * election.lateVoteMs);
}
