// A follower receives entries (§5.3) and snapshots (§7) from the leader, and acknowledges what is on disk.
import { below, invariant } from '@grp/core';
import type { AppendRequest, RecoveryResponse, SnapshotRequest } from './messages.ts';
import type { LogIndex, LogPosition, ServerId, Term } from './types.ts';
import { allVoters } from './configurations.ts';
import { unnoticedLife } from './progress.ts';
import { becomeFollower, hearLeader, isPatient } from './roles.ts';
import {
  asidePriority,
  appendToLog,
  drop,
  emit,
  installed,
  type RaftState,
  send,
  setCommit,
  setVote,
  truncateFrom,
} from './state.ts';

export function onAppend(state: RaftState, from: ServerId, request: AppendRequest): void {
  if (!follow(state, from, request.term)) return tellTerm(state, from);
  hearLeader(state, from, request.rank);
  heedSetBack(state, from, request);
  learnGoal(state, request);
  state.leaderCommit = request.commit;
  state.catchUpIndex ??= request.commit;
  state.handover.chosenTerm = request.isChosen === true ? request.term + 1 : undefined;
  hearRound(state, request.round);
  if (state.installing === undefined || state.rules.appendsWhileInstalling) takeEntries(state, request);
}

/** Follows the leader of this term or a later one. False: the message is from an earlier term. */
function follow(state: RaftState, from: ServerId, term: Term): boolean {
  const { following } = state;
  if (term < state.term) return false;
  invariant(term > state.term || state.role !== 'leader', 'at most one leader per term (§5.2)');
  if (term > state.term || state.role !== 'follower') becomeFollower(state, term, from);
  if (following.verifiedTerm !== term) {
    following.verifiedTerm = term;
    following.verified = 0;
    following.round = 0;
    following.acknowledged = 0;
    following.mismatch = undefined;
    following.mustAnswer = false;
  }
  return true;
}

function takeEntries(state: RaftState, { previous, entries, commit }: AppendRequest): void {
  const { log, rules, following } = state;
  // Entries below the base are committed, so they equal the leader's.
  const isAfterBase = previous.index >= log.base.index;
  const news = isAfterBase ? entries : entries.filter(({ index }) => index > log.base.index);
  const before = isAfterBase ? previous : log.base;
  if (log.term(before.index) !== before.term) {
    const hint = log.lastPlace({ index: Math.min(previous.index, log.lastIndex), term: previous.term });
    following.mismatch = { previous: previous.index, hint };
    following.mustAnswer = true;
    return;
  }
  let verified = before.index;
  if (news.length > 0) {
    if (state.isLowOnSpace) following.mustAnswer = true;
    else verified = storeEntries(state, news);
  }
  following.verified = Math.max(following.verified, verified);
  if (verified <= log.durable && entries.length > 0) following.mustAnswer = true; // the first response was lost
  const through = Math.min(rules.followerCommit(commit, following.verified), log.lastIndex);
  if (through > state.commit) setCommit(state, through);
}

function storeEntries(state: RaftState, entries: AppendRequest['entries']): LogIndex {
  const { log, rules, following } = state;
  const conflict = rules.firstConflict(entries, (index) => log.term(index));
  if (conflict !== undefined) {
    truncateFrom(state, conflict);
    following.verified = Math.min(following.verified, conflict - 1);
    following.acknowledged = Math.min(following.acknowledged, conflict - 1);
  }
  const fresh = entries.filter(({ index }) => index > log.lastIndex);
  if (fresh.length > 0) appendToLog(state, fresh);
  return (entries.at(-1) as { index: LogIndex }).index;
}

export function onSnapshot(state: RaftState, from: ServerId, request: SnapshotRequest): void {
  const { following, rules } = state;
  if (!follow(state, from, request.term)) return tellTerm(state, from);
  hearLeader(state, from);
  hearRound(state, request.round);
  const { snapshot, offset, bytes } = request;
  if (state.installing?.id === snapshot.id) return tellOffset(state, from, snapshot.id, snapshot.sizeBytes);
  if (state.installing !== undefined) return;
  // This server already has these entries: its committed entries equal the leader's.
  if (!rules.isSnapshotNews(snapshot.index, state.commit)) return verifyThrough(state, state.commit);
  if (following.staging?.snapshot.id !== snapshot.id) {
    if (offset !== 0) return tellOffset(state, from, snapshot.id, 0);
    following.staging = { snapshot, offset: 0 };
  }
  if (following.staging.saving !== undefined) return; // the response follows when the current chunk is stored
  if (following.staging.offset !== offset) return tellOffset(state, from, snapshot.id, following.staging.offset);
  const saving = offset + bytes.length;
  if (saving > snapshot.sizeBytes || (bytes.length === 0 && saving < snapshot.sizeBytes))
    return drop(state, 'snapshot-chunk-beyond-end');
  emit(state, { type: 'save-chunk', snapshot, offset, bytes });
  following.staging = { snapshot, offset, saving };
}

/**
 * Responds to the leader, which only then sends the next chunk. So chunks never arrive faster than the disk stores
 * them.
 */
export function onChunkSaved(state: RaftState, id: string, isSaved: boolean): void {
  const { following, rules } = state;
  const { snapshot, saving } = following.staging ?? {};
  if (snapshot?.id !== id || saving === undefined) return;
  if (!isSaved) {
    following.staging = undefined; // the response to the next chunk asks for the first one
    return drop(state, 'snapshot-chunk-not-kept');
  }
  following.staging = { snapshot, offset: saving };
  if (state.role === 'follower' && state.leader !== undefined) tellOffset(state, state.leader, id, saving);
  if (saving < snapshot.sizeBytes) return;
  following.staging = undefined;
  if (!rules.isSnapshotNews(snapshot.index, state.commit)) return; // meanwhile, it has received these entries
  state.installing = snapshot;
  emit(state, { type: 'install-snapshot', snapshot });
}

export function onInstalled(state: RaftState, id: string, isWhole: boolean): void {
  const snapshot = state.installing;
  invariant(snapshot?.id === id, 'what is installed was asked for');
  state.installing = undefined;
  if (!isWhole) return drop(state, 'snapshot-damaged'); // the leader sends it again from the start
  installed(state, snapshot);
  verifyThrough(state, snapshot.index);
}

/** Acknowledges what is on disk, once per step. */
export function acknowledge(state: RaftState): void {
  const { leader, log, rules, disk, following, term, recovery, isLowOnSpace } = state;
  const priority = state.isAside ? asidePriority : state.priority;
  if (state.role !== 'follower' || leader === undefined || following.verifiedTerm !== term) return;
  const verified = Math.min(following.verified, log.lastIndex);
  const match = rules.appendsWaitForDisk ? Math.min(verified, log.durable) : verified;
  checkGoal(state, match);
  if (!following.mustAnswer && match <= following.acknowledged) return;
  // A response contains the term, so the term must be on disk first.
  if (rules.appendsWaitForDisk && !disk.isHardStateDurable) return;
  const { mismatch, round } = following;
  following.mustAnswer = false;
  following.acknowledged = match;
  following.mismatch = undefined;
  send(state, leader, {
    type: 'append-response',
    term,
    match,
    round,
    ...(mismatch !== undefined && { mismatch }),
    ...(recovery.isNeeded && { recoveringLife: recovery.life }),
    isLowOnSpace,
    ...(isPatient(state) && { isPatient: true }),
    priority,
  });
}

function verifyThrough({ following }: RaftState, through: LogIndex): void {
  following.verified = Math.max(following.verified, through);
  following.mustAnswer = true;
}

function hearRound({ following }: RaftState, round: number): void {
  if (round <= following.round) return;
  following.round = round;
  following.mustAnswer = true;
}

function tellTerm(state: RaftState, to: ServerId): void {
  const { term, isLowOnSpace, priority } = state;
  send(state, to, { type: 'append-response', term, match: 0, round: 0, isLowOnSpace, priority });
}

function tellOffset(state: RaftState, to: ServerId, id: string, nextOffset: number): void {
  const { term, following } = state;
  send(state, to, { type: 'snapshot-response', term, id, nextOffset, round: following.round });
}

// A server that may have lost entries which it acknowledged (protocol-aware recovery; Alagappan et al., FAST 2018). It
// does not vote or start elections, and does not count for commits and leases, until one of these happens:
//
// - It has received everything that a leader's log contained when the leader heard of the loss. This includes each
//   committed entry that this server has acknowledged: entries from this leader were in its log, and entries from
//   earlier leaders, too (leader completeness), because the leader was elected without the vote of this server.
// - All voters have responded, and none leads. Then the best log that any of them can read is the minimum. This server
//   votes for logs that are at least as up-to-date, and may lead if its own log is. If it has lost more than a torn
//   write, that log must be another voter's, and reach every entry that is known to be committed.
//
// A quorum of intact servers can elect a leader without it.

export function startRecovery(state: RaftState): void {
  if (!state.recovery.isNeeded) return;
  state.recovery.life = 1 + below(state.random, 0xffff_fffe);
  askForRecovery(state);
}

/** Asks all other servers, until this server has recovered. */
export function askForRecovery(state: RaftState): void {
  const { recovery, term, deadlines, now, config } = state;
  if (!recovery.isNeeded) return;
  for (const to of state.peers) send(state, to, { type: 'recovery-request', term, life: recovery.life });
  deadlines.set('recovery', now + config.recoveryIntervalMs);
  settleTerm(state);
}

export function onRecoveryResponse(state: RaftState, from: ServerId, response: RecoveryResponse): void {
  const { recovery } = state;
  if (!recovery.isNeeded || response.life !== recovery.life) return;
  if (response.term > state.term) becomeFollower(state, response.term, undefined);
  recovery.reports.set(from, response);
  settleTerm(state);
}

/** Whether this server may vote for a log that ends here, or start an election with it. */
export function mayVoteFor(state: RaftState, last: LogPosition): boolean {
  const { rules, recovery } = state;
  if (!recovery.isNeeded || rules.recoveringMayVote) return true;
  const bar = lowestLog(state);
  return bar !== undefined && rules.isUpToDate(last, bar);
}

/** The leader has seen that this server lacks entries that it has acknowledged. */
function heedSetBack(state: RaftState, leader: ServerId, { recovery }: AppendRequest): void {
  if (recovery?.life !== unnoticedLife || state.recovery.isNeeded || state.following.verified >= recovery.through)
    return;
  state.recovery.isNeeded = true;
  state.recovery.goal = undefined;
  // It may also have forgotten its vote in this term.
  if (state.vote === undefined) setVote(state, leader);
  startRecovery(state);
}

/** The leader sends the index at which this server is complete again. */
function learnGoal({ recovery: own }: RaftState, { term, recovery }: AppendRequest): void {
  if (own.isNeeded && recovery?.life === own.life) own.goal = { term, through: recovery.through };
}

/** The log is durable and equal to the leader's up to here. */
function checkGoal(state: RaftState, match: LogIndex): void {
  const { isNeeded, isTermUnknown, goal } = state.recovery;
  if (isNeeded && goal?.term === state.term && match >= goal.through && !isTermUnknown) endRecovery(state);
}

/** The log is complete again, or this server was elected, so its log is now the valid one. */
export function endRecovery(state: RaftState): void {
  const { recovery, deadlines } = state;
  if (!recovery.isNeeded) return;
  invariant(!recovery.isTermUnknown, 'who does not know its term has not recovered');
  recovery.isNeeded = false;
  recovery.reports.clear();
  deadlines.delete('recovery');
  emit(state, { type: 'recovered' });
}

/** The end of the best log that any voter can read; undefined until all have responded, or if one of them leads. */
function lowestLog({ recovery, configuration, id, log, rules }: RaftState): LogPosition | undefined {
  if (recovery.isTermUnknown) return undefined;
  let bar = log.last;
  for (const voter of allVoters(configuration)) {
    if (voter === id) continue;
    const report = recovery.reports.get(voter);
    if (report === undefined || report.isLeader) return undefined;
    if (rules.isUpToDate(report.last, bar)) bar = report.last;
  }
  if (recovery.committed === undefined) return bar;
  return bar.index >= recovery.committed && allVoters(configuration).some((voter) => voter !== id) ? bar : undefined;
}

/** This server cannot have voted in a term above all reported ones, because each candidate knows its own term. */
function settleTerm(state: RaftState): void {
  const { recovery, id, configuration } = state;
  if (!recovery.isTermUnknown) return;
  if (allVoters(configuration).some((voter) => voter !== id && !recovery.reports.has(voter))) return;
  // This server may already have voted in this term, so it uses up its vote.
  if (state.vote === undefined) setVote(state, id);
  recovery.isTermUnknown = false;
}
