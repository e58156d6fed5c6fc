// Keeps Raft safe when a server starts with a corrupt log or hard state, and so may have lost entries that it had
// acknowledged, or its vote. This is protocol-aware recovery (Alagappan et al., FAST 2018). See also ADR 34.
//
// The "usable" log of such a server ends before its first corrupt entry. Its "held" position is the last entry that it
// is known to have ever stored. While it is recovering, these rules apply:
// - It must not help to elect a candidate that lacks an entry which this server has held and which may be committed.
//   For example, if entry 12 of 30 is corrupt, it can use 11 entries, but it votes and reports as a server with 30.
// - If it doesn't know where its log ended, it needs the held positions of all other voters. It then requires a
//   candidate's log to be at least as up to date as the best of them.
// - The leader doesn't count it for commits or leases.
//
// The server keeps sending `recovery-request` to all others, and each `recovery-response` reports a term and a held
// position. A leader also notes its own last index when it hears of the loss, and sends that index in its
// `append-request`s as the "goal". By leader completeness, the goal covers every committed entry that the server had
// acknowledged. The recovery ends when the server has stored the log up to the goal, or is elected itself.
//
// `recovery.isNeeded` is true during a recovery, and `recovery.isTermUnknown` while a lost "hard state" (the term and
// vote) is not settled yet. `recovery.damage` is what the storage found at startup:
// - `held`: the held position, if it lies beyond the usable log.
// - `isEndKnown`: the server is certain that it stored nothing after its held position.
// - `committed`: an index that is known to be committed. It is set only if more than a torn last write was lost.
// - `history`: the terms of the stored entries, including those after a corrupt one.
//
// While there is no leader, repair.ts fetches the missing entries from the other servers.
import { invariant } from '@grp/core';
import { below } from '@grp/core/internal';
import { allServers, allVoters } from './configurations.ts';
import type { AppendRequest, RecoveryResponse } from './messages.ts';
import { unnoticedLife } from './progress.ts';
import { becomeFollower } from './roles.ts';
import { emit, knownConfiguration, send, setVote, emitConfiguration, type RaftState } from './state.ts';
import { comparePositions, type LogIndex, type LogPosition, type ServerId } from './types.ts';

/** The status reports another voter as recovering for this many `recoveryIntervalMs` after its last request. */
const requestIntervalsMax = 20;

/** Starts the recovery if one is needed. The random `life` lets this server ignore responses to an earlier recovery. */
export function startRecovery(state: RaftState): void {
  if (!state.recovery.isNeeded) return;
  state.recovery.life = 1 + below(state.random, 0xffff_fffe);
  askForRecovery(state);
}

/** Sends a `recovery-request` to all other servers, and schedules the next attempt. */
export function askForRecovery(state: RaftState): void {
  const { recovery, term, deadlines, now, config } = state;
  if (!recovery.isNeeded) return;
  for (const to of otherServers(state)) send(state, to, { type: 'recovery-request', term, life: recovery.life });
  deadlines.set('recovery', now + config.recoveryIntervalMs);
  settleTerm(state);
}

/** Records another server's term and held position. */
export function onRecoveryResponse(state: RaftState, from: ServerId, response: RecoveryResponse): void {
  const { recovery } = state;
  if (!recovery.isNeeded || response.life !== recovery.life) return;
  if (response.term > state.term) becomeFollower(state, response.term, undefined);
  recovery.reports.set(from, response);
  settleTerm(state);
}

/**
 * Whether the recovery rules allow a vote for `candidate`, whose log ends at `last`. Without `candidate`, this says
 * whether this server may start an election itself. The caller still has to apply Raft's usual rules.
 */
export function mayVoteFor(state: RaftState, last: LogPosition, candidate = state.id): boolean {
  const { rules, recovery } = state;
  // `recoveringMayVote` is true only in tests that break this rule on purpose.
  if (!recovery.isNeeded || rules.recoveringMayVote) return true;
  // In two special cases, the candidate may lack entries that this server has held, because they are uncommitted.
  if (candidate === state.id ? lacksOnlyUncommitted(state) : hasAllCommitted(state, candidate, last)) return true;

  const bar = requiredPosition(state);
  return bar !== undefined && rules.isUpToDate(last, bar);
}

/**
 * Whether the entries that this server has lost are provably uncommitted, so that it may lead without them. This
 * matters if it has the only good snapshot.
 *
 * The proof has two parts. First, every other voter reports that it has held no more than this server's usable log.
 * Second, this server and the voters that are unsure where their log ended do not form a quorum together. Every quorum
 * therefore includes a voter that certainly never had the lost entries.
 */
function lacksOnlyUncommitted(state: RaftState): boolean {
  const { recovery, repair, log, rules } = state;
  const { index, configuration } = knownConfiguration(state);
  // There is no proof if the newest configuration or an entry that is known to be committed is among the lost entries.
  if (recovery.isTermUnknown || log.lastIndex < Math.max(index, recovery.damage.committed ?? 0)) return false;

  const hasNoMore = (id: ServerId): boolean => {
    const report = repair.reports.get(id);
    return report !== undefined && rules.isUpToDate(log.last, report.held);
  };
  // `repair.reports` has only the other servers, so this server always counts as uncertain.
  const isUncertain = (id: ServerId): boolean => repair.reports.get(id)?.isEndKnown !== true;
  return otherVoters(state).every(hasNoMore) && !rules.isElected(configuration, isUncertain);
}

/**
 * A special case for a group of two voters: whether the other voter can be trusted to have all committed entries.
 *
 * Both voters are in every quorum. So if the candidate's log reaches the entry of this configuration, the candidate has
 * held every committed entry, and it only starts an election if it still has them. Anything that this server has held
 * beyond the candidate's log was never committed.
 */
function hasAllCommitted(state: RaftState, candidate: ServerId, last: LogPosition): boolean {
  const { committed = 0, isEndKnown, history = [] } = state.recovery.damage;
  const { index, configuration } = knownConfiguration(state);
  const { voters, outgoing } = configuration;
  const isPartner = voters.length === 2 && outgoing.length === 0 && otherVoters(state).includes(candidate);
  if (!isPartner || (isEndKnown !== true && requiredPosition(state) === undefined)) return false;

  // Find the term of the configuration's entry. If that is lost, the term of a later entry is a safe upper bound.
  // Index 0 is the group's initial configuration, which has no entry.
  const term =
    index === 0 ? 0 : (state.log.term(index) ?? history.find(({ to }) => to >= index)?.term ?? lastHeld(state).term);
  return last.index >= committed && comparePositions(last, { index, term }) >= 0;
}

/**
 * Starts a recovery if the leader says that this server lacks entries which it had acknowledged. A server cannot notice
 * that by itself if its disk was replaced by an older, intact copy. The leader signals this by sending a goal with the
 * placeholder `unnoticedLife`. If our log has meanwhile reached that goal, the request is stale.
 */
export function heedSetBack(state: RaftState, leader: ServerId, { recovery }: AppendRequest): void {
  if (recovery?.life !== unnoticedLife || state.recovery.isNeeded || state.following.verified >= recovery.through) {
    return;
  }
  state.recovery.isNeeded = true;
  state.recovery.goal = undefined;
  state.repair.reports.clear();
  // This server may also have forgotten its vote in this term, so it must not vote for anyone else.
  if (state.vote === undefined) setVote(state, leader);
  startRecovery(state);
}

/** Takes the goal from the leader's request, if the leader has set it for the current recovery. */
export function learnGoal({ recovery: own }: RaftState, { term, recovery }: AppendRequest): void {
  if (own.isNeeded && recovery?.life === own.life) own.goal = { term, through: recovery.through };
}

/** Ends the recovery if the goal is reached. The log is on disk and matches the leader's up to `match`. */
export function checkGoal(state: RaftState, match: LogIndex): void {
  const { isNeeded, isTermUnknown, goal } = state.recovery;
  if (isNeeded && goal?.term === state.term && match >= goal.through && !isTermUnknown) endRecovery(state);
}

/**
 * Called when the log has reached the goal, or when this server was elected, which makes its log the authoritative one.
 */
export function endRecovery(state: RaftState): void {
  const { recovery, deadlines } = state;
  if (!recovery.isNeeded) return;
  invariant(!recovery.isTermUnknown, 'who does not know its term has not recovered');
  recovery.isNeeded = false;
  const hadLoss = recovery.damage.committed !== undefined;
  recovery.damage = {};
  recovery.reports.clear();
  deadlines.delete('recovery');
  emit(state, { type: 'recovered' });
  // During the recovery, we may have reported a configuration from a lost entry that was never committed. Report the
  // one that is in the log now.
  if (hadLoss) emitConfiguration(state);
}

/**
 * Returns the position that a candidate's log must reach to get this server's vote, or undefined if this server must
 * not vote yet.
 */
function requiredPosition(state: RaftState): LogPosition | undefined {
  const { recovery, rules } = state;
  const { committed, isEndKnown } = recovery.damage;
  if (recovery.isTermUnknown) return undefined;

  let bar = lastHeld(state);
  if (isEndKnown === true) return bar;

  // The log may have gone further than this server knows, so use the best held position of all voters.
  const voters = otherVoters(state);
  for (const voter of voters) {
    const report = recovery.reports.get(voter);
    // Don't vote until every voter has responded, or while one of them reports that it leads.
    if (report === undefined || report.isLeader) return undefined;
    if (rules.isUpToDate(report.last, bar)) bar = report.last;
  }
  if (committed === undefined) return bar;
  // If that position is below a known commit index, committed entries are lost. A sole voter has nobody to ask.
  return bar.index >= committed && voters.length > 0 ? bar : undefined;
}

/**
 * Resolves the uncertainty about a lost term and vote, once all other voters have responded. This server has adopted
 * the highest term that they reported. It cannot have voted in a later term, because the candidate for which it voted
 * would have reported that term.
 */
function settleTerm(state: RaftState): void {
  const { recovery, id } = state;
  if (!recovery.isTermUnknown) return;
  if (otherVoters(state).some((voter) => !recovery.reports.has(voter))) return;
  // This server may already have voted in this term. Voting for itself prevents a second vote for another candidate.
  if (state.vote === undefined) setVote(state, id);
  recovery.isTermUnknown = false;
}

/** Returns the held position: the end of the most up-to-date log that this server is known to have stored. */
export function lastHeld({ recovery, log }: RaftState): LogPosition {
  const { held } = recovery.damage;
  return held !== undefined && comparePositions(held, log.last) > 0 ? held : log.last;
}

/** Whether this server's usable log ends before its held position. */
export function lacksEntries(state: RaftState): boolean {
  return comparePositions(lastHeld(state), state.log.last) > 0;
}

export function otherServers(state: RaftState): ServerId[] {
  return allServers(knownConfiguration(state).configuration).filter((id) => id !== state.id);
}

export function otherVoters(state: RaftState): ServerId[] {
  return allVoters(knownConfiguration(state).configuration).filter((id) => id !== state.id);
}

/** Tells a recovering server this server's term and held position. */
export function onRecoveryRequest(state: RaftState, from: ServerId, life: number): void {
  const { term, role, recovery, now } = state;
  if (otherVoters(state).includes(from)) recovery.requestedAt.set(from, now);
  // Unlike a vote or an acknowledgement, this response promises nothing, so it need not wait for the disk.
  send(state, from, { type: 'recovery-response', term, life, last: lastHeld(state), isLeader: role === 'leader' });
}

/** The part of a server's status that describes corrupt logs. */
export interface RecoveryStatus {
  /**
   * Set while this server recovers from losing more than a torn last write. Its log may look empty, but it must not be
   * mistaken for a new server.
   */
  readonly loss?: {
    /** The first entry that this server once had and now lacks. Absent if it knows of no such entry. */
    readonly missingIndex?: LogIndex;
    /** The voters that have not responded since this server started. */
    readonly silentVoters: readonly ServerId[];
  };
  /** The other voters that are running and recovering from a corrupt log. Set only while there is no leader. */
  readonly recoveringVoters?: readonly ServerId[];
}

/** Returns undefined if this server has a leader and is not recovering. */
export function recoveryStatus(state: RaftState): RecoveryStatus | undefined {
  const { recovery, log, leader, term, now, config } = state;
  if (leader !== undefined && !recovery.isNeeded) return undefined;

  const voters = otherVoters(state);
  const since = now - requestIntervalsMax * config.recoveryIntervalMs;
  const recoveringVoters = voters.filter((id) => (recovery.requestedAt.get(id) ?? -Infinity) > since);

  const { committed } = recovery.damage;
  const isMissing = lacksEntries(state) || log.lastIndex < (committed ?? 0);
  const silentVoters = voters.filter((id) => !recovery.reports.has(id));
  const loss = { ...(isMissing && { missingIndex: log.lastIndex + 1 }), silentVoters };
  return {
    // Before its first term, a server has nothing to lose.
    ...(committed !== undefined && term > 0 && { loss }),
    ...(leader === undefined && recoveringVoters.length > 0 && { recoveringVoters }),
  };
}
