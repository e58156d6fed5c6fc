// A follower receives entries (§5.3) and snapshots (§7) from the leader, and acknowledges what is on disk.
import { invariant } from '@grp/core';
import { graceAfter } from '@grp/core/internal';
import type { AppendRequest, SnapshotRequest } from './messages.ts';
import type { LogIndex, ServerId, Term } from './types.ts';
import { checkGoal, heedSetBack, learnGoal } from './recovery.ts';
import { becomeFollower, hearLeader, lagMsMax, leaderTimeoutMs, waitForElection, wantsSlowBeats } from './roles.ts';
import { reportedPriority } from './slowness.ts';
import { appendToLog, drop, emit, installed, type RaftState, send, setCommit, truncateFrom } from './state.ts';

export function onAppend(state: RaftState, from: ServerId, request: AppendRequest): void {
  if (!follow(state, from, request.term)) return sendTerm(state, from);
  hearLeader(state, from, request.rank);
  heedSetBack(state, from, request);
  learnGoal(state, request);
  state.leaderCommit = request.commit;
  state.handover.chosenTerm = request.isChosen === true ? request.term + 1 : undefined;
  hearRound(state, request.round);
  if (state.installing === undefined || state.rules.appendsWhileInstalling) takeEntries(state, request);
}

/**
 * A long message of the leader is arriving, and its heartbeats wait behind it. This server starts no election, and
 * repeats its last response, so that the leader does not step down.
 *
 * Invariant: progress only delays suspicion. The response has the round of the last whole message, so it renews no lease
 * and confirms no read. Example: 1 MB takes 8 s at 1 Mbit/s. The leader stays, its lease ends after 162 ms, and its
 * reads wait for the round behind that message.
 */
export function onReceiving(state: RaftState, from: ServerId): void {
  const { following, election, term, now } = state;
  const lagMs = now - election.leaderHeardAt;
  if (following.verifiedTerm !== term || following.source !== from || lagMs > lagMsMax) return;
  // The message had stalled for so long that this server has begun to ask for pre-votes.
  if (election.doubted.has(from)) becomeFollower(state, term, from);
  if (state.leader !== from) return;

  election.leaderMovesUntil = now + state.config.electionTimeoutMs + graceAfter(lagMs);
  waitForElection(state, now + leaderTimeoutMs(state, from) + graceAfter(lagMs));
  following.mustRespond = true;
}

/** Follows the leader of this term or a later one. False: the message is from an earlier term. */
function follow(state: RaftState, from: ServerId, term: Term): boolean {
  const { following } = state;
  if (term < state.term) return false;
  invariant(term > state.term || state.role !== 'leader', 'at most one leader per term (§5.2)');
  if (term > state.term || state.role !== 'follower') becomeFollower(state, term, from);
  if (following.verifiedTerm !== term) {
    following.verifiedTerm = term;
    following.source = from;
    following.verified = 0;
    following.round = 0;
    following.acknowledged = 0;
    following.mismatch = undefined;
    following.mustRespond = false;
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
    following.mustRespond = true;
    return;
  }
  let verified = before.index;
  if (news.length > 0) {
    if (state.isLowOnSpace) following.mustRespond = true;
    else verified = storeEntries(state, news);
  }
  following.verified = Math.max(following.verified, verified);
  if (verified <= log.durable && entries.length > 0) following.mustRespond = true; // the first response was lost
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
  if (!follow(state, from, request.term)) return sendTerm(state, from);
  hearLeader(state, from);
  hearRound(state, request.round);
  const { snapshot, offset, bytes } = request;
  if (state.installing?.id === snapshot.id) return sendOffset(state, from, snapshot.id, snapshot.sizeBytes);
  if (state.installing !== undefined) return;
  // This server already has these entries: its committed entries equal the leader's.
  if (!rules.isSnapshotNews(snapshot.index, state.commit)) return verifyThrough(state, state.commit);
  if (following.staging?.snapshot.id !== snapshot.id) {
    if (offset !== 0) return sendOffset(state, from, snapshot.id, 0);
    following.staging = { snapshot, offset: 0 };
  }
  if (following.staging.saving !== undefined) return; // the response follows when the current chunk is stored
  if (following.staging.offset !== offset) return sendOffset(state, from, snapshot.id, following.staging.offset);
  const saving = offset + bytes.length;
  if (saving > snapshot.sizeBytes || (bytes.length === 0 && saving < snapshot.sizeBytes)) {
    return drop(state, 'snapshot-chunk-beyond-end');
  }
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
  if (state.role === 'follower' && state.leader !== undefined) sendOffset(state, state.leader, id, saving);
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
  const priority = reportedPriority(state);
  if (state.role !== 'follower' || leader === undefined || following.verifiedTerm !== term) return;
  const verified = Math.min(following.verified, log.lastIndex);
  const stored = rules.appendsWaitForDisk ? Math.min(verified, log.durable) : verified;
  // Leaders up to 0.4.0 commit only when a match rises. So it must rise with the response that ends a recovery.
  const match = recovery.isNeeded && recovery.goal?.term !== term ? 0 : stored;
  checkGoal(state, match);
  if (!following.mustRespond && match <= following.acknowledged) return;
  // A response contains the term, so the term must be on disk first.
  if (rules.appendsWaitForDisk && !disk.isHardStateDurable) return;
  const { mismatch, round } = following;
  following.mustRespond = false;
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
    ...(wantsSlowBeats(state) && { isPatient: true }),
    priority,
  });
}

function verifyThrough({ following }: RaftState, through: LogIndex): void {
  following.verified = Math.max(following.verified, through);
  following.mustRespond = true;
}

function hearRound({ following }: RaftState, round: number): void {
  if (round <= following.round) return;
  following.round = round;
  following.mustRespond = true;
}

function sendTerm(state: RaftState, to: ServerId): void {
  const { term, isLowOnSpace, priority } = state;
  send(state, to, { type: 'append-response', term, match: 0, round: 0, isLowOnSpace, priority });
}

function sendOffset(state: RaftState, to: ServerId, id: string, nextOffset: number): void {
  const { term, following } = state;
  send(state, to, { type: 'snapshot-response', term, id, nextOffset, round: following.round });
}
