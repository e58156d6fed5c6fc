// Leader election (Raft paper, §5.2 and §5.4.1), for both the candidate and the voter. machine.ts calls these functions
// for vote messages and when the election timer fires. "Ongaro 2014" is the Raft dissertation.
//
// 1. A follower's election timer fires. It becomes a pre-candidate and asks the voters whether they would vote for it.
//    This pre-vote changes no term, so a server that cannot win does not disrupt the group (Ongaro 2014, §9.6).
// 2. With a quorum of pre-votes, it becomes a candidate. It increments its term, votes for itself, and requests real
//    votes once that is on disk.
// 3. Each voter writes its vote to disk before it responds. With a quorum of votes, the candidate becomes the leader.
//
// Each attempt to collect votes or pre-votes is a "round". If the timer fires again before a round succeeds, the server
// starts over. A server that receives `timeout-now` from a leader that is handing over skips the pre-vote.
//
// There are three further rules:
// - A server that has recently heard from a leader votes for nobody, except in a handover. The leader relies on this
//   for its "lease", the time during which it may serve reads without asking anyone.
// - Servers with a higher priority are preferred: see `objectToLowerPriority`.
// - Timeouts adapt to slow disks, late votes and process pauses, so that an overloaded group still elects a leader.
//
// `state.rules` holds Raft's safety rules, so that tests can break them on purpose. In production, `votesWaitForDisk`
// is always true. `disk.hold` sends a message once all changes so far are on disk.
import type { Millis } from '@grp/core';
import { below } from '@grp/core/internal';
import type { VoteRequest, VoteResponse } from './messages.ts';
import type { ServerId, Term } from './types.ts';
import { allVoters, comparePriorities, majority } from './configurations.ts';
import { beginLeading } from './leader.ts';
import { endRecovery, mayVoteFor } from './recovery.ts';
import { becomeFollower, electionTimeoutMs, wantsSlowBeats, stepDown, waitForElection } from './roles.ts';
import { reportedPriority } from './slowness.ts';
import { drop, send, setTerm, setVote, type RaftState } from './state.ts';

/** How many disk writes a round allows time for: the candidate's, then the voter's, and one more as a margin. */
const writesPerVote = 3;
/**
 * Caps the extra time for a slow disk, so that one very slow write does not delay elections for long. After failed
 * rounds, the cap grows to at most four times this value.
 */
const slowDiskMsMax = 3_000;
/** Caps the measured delay of a vote. The network closes a connection that has been silent for this long. */
const lateVoteMsMax = 1_500;

/** Starts the election timer when the server starts. */
export function startElections(state: RaftState): void {
  const { now, configuration, id, election } = state;
  // We may have heard from a leader just before a restart, and its lease may rely on our not voting yet. So treat the
  // start as a heartbeat.
  election.leaderHeardAt = now;
  // A single voter need not wait for others.
  const isAlone = allVoters(configuration).length === 1 && configuration.voters[0] === id;
  waitForElection(state, isAlone ? now : now + electionTimeoutMs(state));
}

/**
 * Handles a closed connection. If it led to our leader, the leader has probably crashed. We then skip the extra time
 * that a connected leader gets (`leaderPatienceMs`), and start an election as soon as the others are allowed to vote.
 */
export function onDisconnected(state: RaftState, peer: ServerId): void {
  const { leader, role, now, deadlines, election } = state;
  election.doubted.delete(peer);
  if (!election.connected.delete(peer) || peer !== leader || role !== 'follower') return;
  // No long message from the leader can be arriving any more, so stop refusing pre-votes because of one.
  election.leaderMovesUntil = -Infinity;
  const at = Math.max(now, election.leaderHeardAt + electionTimeoutMs(state));
  if (at < (deadlines.get('election') ?? -Infinity)) waitForElection(state, at);
}

/**
 * Detects a false alarm. A peer is "doubted" if we timed out on it while its connection was open. If a message then
 * arrives over that same connection, the peer was only late, so we lengthen our timeouts.
 */
export function trustAgain({ election: { doubted }, peerBackoff, now }: RaftState, from: ServerId): void {
  if (!doubted.has(from)) return;
  doubted.clear();
  peerBackoff.falseAlarm(now);
}

/**
 * Postpones an election that became due while this process was paused, so that we first read the messages that arrived
 * in the meantime. We wait as long as the pause lasted, because a leader on the same busy computer may have been paused
 * too. The postponements add up to at most one election timeout. Otherwise, a server whose timers are always late
 * would never hold an election.
 */
export function postponeElection(state: RaftState, pausedMs: Millis): void {
  const { deadlines, now, config, election } = state;
  if ((deadlines.get('election') ?? Infinity) > now || election.postponedMs >= config.electionTimeoutMs) return;
  const waitMs = Math.min(pausedMs, config.electionTimeoutMs - election.postponedMs);
  election.postponedMs += waitMs;
  waitForElection(state, now + waitMs);
}

/** Handles the election timer: either the leader has been silent for too long, or a round has failed. */
export function onElectionTimeout(state: RaftState): void {
  const { election, leader, role } = state;
  if (role === 'leader') return;
  if (!isElectable(state)) {
    // A learner that has asked for fewer heartbeats also adapts its timeout to false alarms: see `trustAgain`.
    if (leader !== undefined && election.connected.has(leader) && wantsSlowBeats(state)) election.doubted.add(leader);
    // This server starts no election. A candidate gives up, and a learner or a quarantined or recovering server forgets
    // its leader, so that it does not report a leader that it no longer hears.
    if (role !== 'follower' || !state.isVoter || state.isQuarantined || state.recovery.isNeeded) stepDown(state);
    return waitForElection(state, state.now + electionTimeoutMs(state));
  }

  if (role !== 'follower') election.failedRounds++;
  if (leader !== undefined && election.connected.has(leader)) election.doubted.add(leader);
  state.leader = undefined;
  if (state.config.preVote) preCampaign(state);
  else campaign(state, { isTransfer: false });
}

/**
 * Whether this server may stand for election. It must be a voter that is not installing a snapshot, and its disk must
 * be neither nearly full nor stalled on a write. It must not be "quarantined", which means that its state differs from
 * the majority's. If it is "recovering" from a corrupt log, the rules in recovery.ts must allow it too.
 */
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

/** The leader is handing over to this server, so start an election immediately, without a pre-vote. */
export function onTimeoutNow(state: RaftState, from: ServerId, term: Term): void {
  if (term < state.term || state.role === 'leader') return drop(state, 'stale-timeout-now');
  if (term > state.term) becomeFollower(state, term, from);
  if (isElectable(state)) campaign(state, { isTransfer: true });
}

/** Grants at most one vote per term, and only to a candidate whose log is at least as up to date as ours. */
export function onVoteRequest(state: RaftState, from: ServerId, request: VoteRequest): void {
  if (request.isPreVote) return onPreVoteRequest(state, from, request);
  const { rules, log, disk } = state;
  const refuse = (): void =>
    send(state, from, { type: 'vote-response', term: state.term, isPreVote: false, isGranted: false });
  if (request.term < state.term) return refuse();
  // Ignore the request while we have a live leader, and don't adopt its term either. Otherwise, a removed server could
  // depose the leader again and again (§6).
  if (!request.isTransfer && heedsLeader(state)) return drop(state, 'vote-against-living-leader');
  if (request.term > state.term) becomeFollower(state, request.term, undefined);
  const isFree = state.vote === undefined || state.vote === from;
  // `mayVoteFor` only restricts a server that may have lost entries to corruption (recovery.ts).
  if (!isFree || !mayVoteFor(state, request.last, from) || !rules.isUpToDate(request.last, log.last)) return refuse();

  setVote(state, from);
  waitForElection(state, state.now + electionTimeoutMs(state) + slowVoteMs(state));
  const response = { type: 'vote-response', term: state.term, isPreVote: false, isGranted: true } as const;
  if (rules.votesWaitForDisk) disk.hold(from, response);
  else send(state, from, response);
}

/**
 * Says whether we would vote for the sender, without changing our term or vote. Unlike a real vote, a pre-vote is also
 * refused while a long message from our leader is still arriving (`leaderMovesUntil`).
 */
function onPreVoteRequest(state: RaftState, from: ServerId, request: VoteRequest): void {
  const isWelcome =
    state.now >= state.election.leaderMovesUntil &&
    request.term > state.term &&
    !heedsLeader(state) &&
    mayVoteFor(state, request.last, from) &&
    state.rules.isUpToDate(request.last, state.log.last);
  const isGranted = isWelcome && !objectToLowerPriority(state, from, request);
  const term = isGranted ? request.term : state.term;
  send(state, from, { type: 'vote-response', term, isPreVote: true, isGranted });
}

/** Whether this server is the leader, or has heard from one too recently to vote for anybody else. */
function heedsLeader({ role, rules, now, election, config }: RaftState): boolean {
  return role === 'leader' || rules.heedsLeader(now, election.leaderHeardAt, config.electionTimeoutMs);
}

/**
 * Objects to the pre-vote of a server with a lower priority if this server could win instead, and starts our own
 * election. Returns true if the pre-vote should be refused.
 *
 * We object only once until there is a leader again. If we don't win, the other server soon asks again and gets the
 * pre-vote, so priorities hardly delay an election.
 */
function objectToLowerPriority(state: RaftState, from: ServerId, { priority, last }: VoteRequest): boolean {
  const { election, config, rules, log } = state;
  if (!config.priorityElections || election.hasObjected) return false;
  const self = { id: state.id, priority: reportedPriority(state) };
  if (comparePriorities(self, { id: from, priority }) > 0 || !isElectable(state)) return false;
  if (!rules.isUpToDate(log.last, last)) return false;
  election.hasObjected = true;
  if (state.role === 'follower') waitForElection(state, state.now);
  return true;
}

/** Records a vote or pre-vote, unless it is stale or reveals a later term. */
export function onVoteResponse(state: RaftState, from: ServerId, response: VoteResponse): void {
  const { term, isPreVote, isGranted } = response;
  if (!isPreVote && term === state.term) recordVoteDelay(state);
  if (isPreVote && isGranted) {
    // A granted pre-vote carries the term that we asked for, which is one above ours. We must not adopt it.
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
 * Measures how long a response to our vote request took, so that later rounds last longer than votes take.
 *
 * For example, on an overloaded host a vote arrives after 1 s, when its round is already over. The next round gets 2 s
 * more. Its random part grows too, so that candidates don't keep colliding.
 */
function recordVoteDelay({ election, vote, id, leader, now, config }: RaftState): void {
  // Measure only if we stood in this term, and it has no leader yet.
  if (vote !== id || leader !== undefined) return;
  const tookMs = Math.floor(now - election.campaignedAt);
  election.lateVoteMs = tookMs > config.electionTimeoutMs ? Math.min(tookMs, lateVoteMsMax) : 0;
}

/**
 * Checks whether the round is won or lost. Called when a vote arrives, and when our own vote may have reached the disk.
 */
export function countVotes(state: RaftState): void {
  const { rules, configuration, id, election, disk, config, now } = state;
  const { votes } = election;
  if (state.role !== 'candidate' && state.role !== 'pre-candidate') return;
  const isCandidate = state.role === 'candidate';
  // Our own vote only counts once it is on disk. A pre-vote is never stored.
  const isOwnVoteValid = !isCandidate || !rules.votesWaitForDisk || disk.isConfirmed(election.ownVoteNumber);
  const granted = (voter: ServerId): boolean =>
    voter === id ? isOwnVoteValid && state.isVoter : votes.get(voter) === true;
  if (rules.isElected(configuration, granted)) {
    return isCandidate ? lead(state) : campaign(state, { isTransfer: false });
  }

  // The round is lost if no majority is left. During a joint change, that can be among the new or the old voters.
  const isLost = [configuration.voters, configuration.outgoing].some((side) => {
    const refusals = side.filter((voter) => votes.get(voter) === false).length;
    return side.length > 0 && side.length - refusals < majority(side.length);
  });
  // If too many voters have refused, don't wait for the round to time out. Retry after a short random delay, which
  // keeps two candidates from colliding again.
  if (isLost && (state.deadlines.get('election') ?? 0) > now + config.heartbeatMs * 3) {
    waitForElection(
      state,
      now + config.heartbeatMs + below(state.random, (config.heartbeatMs + election.lateVoteMs) * 2),
    );
  }
}

/** Starts a round of pre-votes (step 1). */
function preCampaign(state: RaftState): void {
  state.role = 'pre-candidate';
  state.election.votes = new Map();
  waitForElection(state, state.now + roundMs(state));
  for (const [to, request] of voteRequests(state, { isPreVote: true })) send(state, to, request);
  countVotes(state);
}

/** Starts a round of real votes in a new term (step 2). `isTransfer` means that the leader has asked for it. */
function campaign(state: RaftState, { isTransfer }: { isTransfer: boolean }): void {
  const { election, disk, rules } = state;
  setTerm(state, state.term + 1, state.id);
  state.role = 'candidate';
  state.leader = undefined;
  election.isTransfer = isTransfer;
  election.campaignedAt = state.now;
  election.votes = new Map();
  election.ownVoteNumber = disk.number;
  waitForElection(state, state.now + roundMs(state) + slowVoteMs(state));
  // Hold the requests until the new term is on disk. A candidate that forgot the term in a crash could run a second
  // election in it, with a shorter log, and count the votes from the first election.
  for (const [to, request] of voteRequests(state, { isPreVote: false })) {
    if (rules.votesWaitForDisk) disk.hold(to, request);
    else send(state, to, request);
  }
  countVotes(state);
}

function voteRequests(state: RaftState, { isPreVote }: { isPreVote: boolean }): (readonly [ServerId, VoteRequest])[] {
  const { configuration, id, log, election } = state;
  const priority = reportedPriority(state);
  const term = isPreVote ? state.term + 1 : state.term;
  const isTransfer = !isPreVote && election.isTransfer;
  const request = { type: 'vote-request', term, isPreVote, isTransfer, last: log.last, priority } as const;
  return allVoters(configuration).flatMap((to) => (to === id ? [] : [[to, request]]));
}

/** Takes office after a won election. A recovery ends too, because the leader's log is the authoritative one. */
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

/** Picks a random timeout for a round. The range grows with failed rounds, so that candidates stop colliding. */
function roundMs({ config, random, election }: RaftState): Millis {
  const spreadMs = config.electionTimeoutMs * Math.min(1 + election.failedRounds, 4) + election.lateVoteMs;
  return config.electionTimeoutMs / 2 + below(random, Math.ceil(spreadMs));
}

/**
 * Returns the extra time that a round needs because disk writes are slow or the last vote was late, or 0 if the usual
 * timeout is enough. If every round timed out before its votes were written and delivered, no leader would be elected.
 */
function slowVoteMs({ config, disk, now, election }: RaftState): Millis {
  const neededMs = Math.max(0, writesPerVote * disk.writeMs(now) - config.electionTimeoutMs / 2);
  const diskMs = Math.min(neededMs, slowDiskMsMax * Math.min(1 + election.failedRounds, 4));
  return Math.max(diskMs, 2 * election.lateVoteMs);
}
