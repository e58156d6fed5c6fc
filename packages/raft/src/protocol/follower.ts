// The follower's side of replication: it receives entries (Raft paper, §5.3) and snapshots (§7) from the leader.
//
// `onAppend` does not answer the current leader directly. It updates the log and `state.following`, and `acknowledge`
// sends at most one response at the end of the step. Entries are acknowledged only once they are on disk, which is
// usually a later step. Each response also echoes the leader's latest heartbeat round, which proves that we still
// follow it. That confirms its pending reads and renews its lease.
//
// A snapshot arrives one chunk at a time. We store each chunk, and then ask for the next. After the last chunk, the
// host installs the snapshot, and we acknowledge its index like an entry's.
//
// A follower that may have lost acknowledged entries is "recovering" (recovery.ts), and says so in its responses. The
// leader then sends it a "goal", which is the index up to which it must store the log for the recovery to end.
//
// `state.rules` holds Raft's safety rules, so that tests can break them on purpose. In production, `appendsWaitForDisk`
// is true and `appendsWhileInstalling` is false.
import { invariant } from '@grp/core';
import { graceAfter } from '@grp/core/internal';
import type { AppendRequest, SnapshotRequest } from './messages.ts';
import type { LogIndex, ServerId, Term } from './types.ts';
import { checkGoal, heedSetBack, learnGoal } from './recovery.ts';
import { becomeFollower, hearLeader, lagMsMax, leaderTimeoutMs, waitForElection, wantsSlowBeats } from './roles.ts';
import { reportedPriority } from './slowness.ts';
import { appendToLog, drop, emit, installed, type RaftState, send, setCommit, truncateFrom } from './state.ts';

/** Handles entries or a heartbeat from a leader. */
export function onAppend(state: RaftState, from: ServerId, request: AppendRequest): void {
  if (request.term < state.term) return rejectStaleLeader(state, from);
  follow(state, from, request.term);
  hearLeader(state, from, request.rank);
  // The request may tell us to start a recovery, because our disk is an old copy, and may carry a recovery's goal.
  heedSetBack(state, from, request);
  learnGoal(state, request);
  state.leaderCommit = request.commit;
  // `isChosen` announces a handover to us that should last: in the next term, we don't give way to equal priorities.
  state.handover.chosenTerm = request.isChosen === true ? request.term + 1 : undefined;
  hearRound(state, request.round);
  if (state.installing === undefined || state.rules.appendsWhileInstalling) takeEntries(state, request);
}

/**
 * Handles the report that a long message from the leader is still arriving, with the heartbeats stuck behind it. We
 * postpone our election, and repeat our last response so that the leader does not step down (ADR 38).
 *
 * That response carries the round of the last complete message, so it renews no lease and confirms no new read. For
 * example, 1 MB takes 8 s at 1 Mbit/s. The leader stays in office, but with the default settings its lease ends after
 * 162 ms, and its reads wait for the round that is queued behind the long message.
 */
export function onReceiving(state: RaftState, from: ServerId): void {
  const { following, election, term, now } = state;
  const lagMs = now - election.leaderHeardAt;
  const isFromOurLeader = following.verifiedTerm === term && following.source === from;
  // A leader that delivers no heartbeat for `lagMsMax` (a minute) has to be replaced, even if its message is moving.
  if (!isFromOurLeader || lagMs > lagMsMax) return;
  // The message stalled for long enough that we gave up on the leader. It is moving again, so resume following.
  if (election.doubted.has(from)) becomeFollower(state, term, from);
  if (state.leader !== from) return;

  // Refuse other servers' pre-votes too. `graceAfter` adds time for TCP to retransmit on a saturated link.
  election.leaderMovesUntil = now + state.config.electionTimeoutMs + graceAfter(lagMs);
  waitForElection(state, now + leaderTimeoutMs(state, from) + graceAfter(lagMs));
  following.mustRespond = true;
}

/** Accepts `from` as the leader of `term`, and forgets what we knew about the log of any earlier leader. */
function follow(state: RaftState, from: ServerId, term: Term): void {
  const { following } = state;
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
}

/** Checks that the request's entries connect to our log, stores them, and advances the commit index. */
function takeEntries(state: RaftState, request: AppendRequest): void {
  const { log, rules, following } = state;
  const { previous, entries } = skipCompacted(state, request);
  if (log.term(previous.index) !== previous.term) return rejectMismatch(state, request);

  let verified = previous.index;
  if (entries.length > 0) {
    // With a nearly full disk, we store nothing. The response tells the leader to stop sending entries.
    if (state.isLowOnSpace) following.mustRespond = true;
    else verified = storeEntries(state, entries);
  }
  following.verified = Math.max(following.verified, verified);
  // The leader sends entries again if our first response was lost.
  const isRetransmission = request.entries.length > 0 && verified <= log.durable;
  if (isRetransmission) following.mustRespond = true;

  // Commit only entries that are known to match the leader's.
  const through = Math.min(rules.followerCommit(request.commit, following.verified), log.lastIndex);
  if (through > state.commit) setCommit(state, through);
}

/** Returns the part of a request that follows our compacted entries. Those were committed, so they need no check. */
function skipCompacted({ log }: RaftState, request: AppendRequest): Pick<AppendRequest, 'previous' | 'entries'> {
  if (request.previous.index >= log.base.index) return request;
  return { previous: log.base, entries: request.entries.filter(({ index }) => index > log.base.index) };
}

/** Makes the next response a rejection. Its hint tells the leader where to try next: see `onMismatch` in leader.ts. */
function rejectMismatch({ log, following }: RaftState, { previous }: AppendRequest): void {
  const hint = log.lastPlace({ index: Math.min(previous.index, log.lastIndex), term: previous.term });
  following.mismatch = { previous: previous.index, hint };
  following.mustRespond = true;
}

/** Truncates our log at the first conflict, and appends the entries that it lacks. Returns the last entry's index. */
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

/** Handles one chunk of a snapshot from a leader. */
export function onSnapshot(state: RaftState, from: ServerId, request: SnapshotRequest): void {
  if (request.term < state.term) return rejectStaleLeader(state, from);
  follow(state, from, request.term);
  hearLeader(state, from);
  hearRound(state, request.round);
  const { snapshot } = request;
  // While a snapshot is being installed, we report it as fully received, and ignore any other snapshot.
  if (state.installing?.id === snapshot.id) return sendOffset(state, from, snapshot.id, snapshot.sizeBytes);
  if (state.installing !== undefined) return;
  // We have already committed everything in the snapshot. Committed entries match the leader's, so acknowledge those.
  if (!state.rules.isSnapshotNews(snapshot.index, state.commit)) return verifyThrough(state, state.commit);
  takeChunk(state, from, request);
}

/** Stores a chunk if it is the one that we expect, and otherwise tells the leader which offset we need. */
function takeChunk(state: RaftState, from: ServerId, { snapshot, offset, bytes }: SnapshotRequest): void {
  const { following } = state;
  // A new snapshot has to start at offset 0. It replaces any snapshot that was partly received.
  if (following.staging?.snapshot.id !== snapshot.id) {
    if (offset !== 0) return sendOffset(state, from, snapshot.id, 0);
    following.staging = { snapshot, offset: 0 };
  }
  // A chunk is still being stored, and `onChunkSaved` will respond.
  if (following.staging.saving !== undefined) return;
  if (following.staging.offset !== offset) return sendOffset(state, from, snapshot.id, following.staging.offset);

  const end = offset + bytes.length;
  const isEmptyBeforeEnd = bytes.length === 0 && end < snapshot.sizeBytes;
  if (end > snapshot.sizeBytes || isEmptyBeforeEnd) return drop(state, 'snapshot-chunk-beyond-end');
  emit(state, { type: 'save-chunk', snapshot, offset, bytes });
  following.staging = { snapshot, offset, saving: end };
}

/**
 * Asks the leader for the next chunk, and installs the snapshot after the last one. The leader waits for this response,
 * so chunks never arrive faster than the disk stores them.
 */
export function onChunkSaved(state: RaftState, id: string, isSaved: boolean): void {
  const { following, rules } = state;
  const { snapshot, saving: end } = following.staging ?? {};
  if (snapshot?.id !== id || end === undefined) return;
  if (!isSaved) {
    // Start over. When the leader sends a chunk again, `onSnapshot` asks for offset 0.
    following.staging = undefined;
    return drop(state, 'snapshot-chunk-not-kept');
  }
  following.staging = { snapshot, offset: end };
  if (state.role === 'follower' && state.leader !== undefined) sendOffset(state, state.leader, id, end);
  if (end < snapshot.sizeBytes) return;
  following.staging = undefined;
  // Our commit index may have passed the snapshot during the transfer. Installing it could then remove committed
  // entries.
  if (!rules.isSnapshotNews(snapshot.index, state.commit)) return;
  state.installing = snapshot;
  emit(state, { type: 'install-snapshot', snapshot });
}

/** Completes the installation of a snapshot. `isWhole` is false if the host could not install it. */
export function onInstalled(state: RaftState, id: string, isWhole: boolean): void {
  const snapshot = state.installing;
  invariant(snapshot?.id === id, 'what is installed was asked for');
  state.installing = undefined;
  if (!isWhole) return drop(state, 'snapshot-damaged'); // The leader will send it again from the start.
  installed(state, snapshot);
  verifyThrough(state, snapshot.index);
}

/** Responds to the leader if more entries are on disk or a response is due. Called at the end of every step. */
export function acknowledge(state: RaftState): void {
  const { leader, rules, disk, following, term, recovery, isLowOnSpace } = state;
  const priority = reportedPriority(state);
  if (state.role !== 'follower' || leader === undefined || following.verifiedTerm !== term) return;

  const match = reportableMatch(state);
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
    // `life` is a random number that identifies this recovery.
    ...(recovery.isNeeded && { recoveringLife: recovery.life }),
    isLowOnSpace,
    // A learner in a large group asks for fewer heartbeats.
    ...(wantsSlowBeats(state) && { isPatient: true }),
    priority,
  });
}

/** Returns the index up to which we may tell the leader that we have stored its log. */
function reportableMatch({ log, rules, following, recovery, term }: RaftState): LogIndex {
  // While we recover from a corrupt log, report 0 until this leader has sent the goal. Our match index then rises in
  // the same response that ends the recovery.
  if (recovery.isNeeded && recovery.goal?.term !== term) return 0;
  const verified = Math.min(following.verified, log.lastIndex);
  return rules.appendsWaitForDisk ? Math.min(verified, log.durable) : verified;
}

/** Records that our log matches the leader's up to `through`, and makes a response due. */
function verifyThrough({ following }: RaftState, through: LogIndex): void {
  following.verified = Math.max(following.verified, through);
  following.mustRespond = true;
}

function hearRound({ following }: RaftState, round: number): void {
  if (round <= following.round) return;
  following.round = round;
  following.mustRespond = true;
}

/** Sends our term to the leader of an earlier term, which makes it step down. */
function rejectStaleLeader(state: RaftState, to: ServerId): void {
  const { term, isLowOnSpace, priority } = state;
  send(state, to, { type: 'append-response', term, match: 0, round: 0, isLowOnSpace, priority });
}

/** Tells the leader which offset of the snapshot `id` we need next. */
function sendOffset(state: RaftState, to: ServerId, id: string, nextOffset: number): void {
  const { term, following } = state;
  send(state, to, { type: 'snapshot-response', term, id, nextOffset, round: following.round });
}
