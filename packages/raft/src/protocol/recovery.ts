// A server that may have lost entries which it acknowledged (protocol-aware recovery; Alagappan et al., FAST 2018).
//
// Invariant: it never helps to elect a log that lacks an entry which it has held, and which may be committed. Example: its
// entry 12 of 30 is corrupt. It can use 11 entries, but votes and reports as a server with 30. If it does not know where its
// log has ended, it asks all voters, and the best log that any of them has held is the minimum.
//
// It does not count for commits and leases until it is elected, or has received everything that a leader's log contained
// when the leader heard of the loss. This includes each committed entry that it has acknowledged (leader completeness).
import { below, invariant } from '@grp/core';
import { allServers, allVoters } from './configurations.ts';
import type { AppendRequest, RecoveryResponse } from './messages.ts';
import { unnoticedLife } from './progress.ts';
import { becomeFollower } from './roles.ts';
import { emit, knownConfiguration, send, setVote, emitConfiguration, type RaftState } from './state.ts';
import { comparePositions, type LogIndex, type LogPosition, type ServerId } from './types.ts';

/** A voter counts as recovering for so many intervals after its last request. */
const requestIntervalsMax = 20;

export function startRecovery(state: RaftState): void {
  if (!state.recovery.isNeeded) return;
  state.recovery.life = 1 + below(state.random, 0xffff_fffe);
  askForRecovery(state);
}

/** Asks all other servers, until this server has recovered. */
export function askForRecovery(state: RaftState): void {
  const { recovery, term, deadlines, now, config } = state;
  if (!recovery.isNeeded) return;
  for (const to of otherServers(state)) send(state, to, { type: 'recovery-request', term, life: recovery.life });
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
export function mayVoteFor(state: RaftState, last: LogPosition, candidate = state.id): boolean {
  const { rules, recovery } = state;
  if (!recovery.isNeeded || rules.recoveringMayVote) return true;
  if (candidate === state.id ? lacksOnlyUncommitted(state) : hasAllCommitted(state, candidate, last)) return true;

  const bar = lowestLog(state);
  return bar !== undefined && rules.isUpToDate(last, bar);
}

/**
 * Whether no other voter has held more than this server's usable log, and each quorum has a voter that is certain of that.
 * Then the rest was never committed. This lets the server lead if it has the only good snapshot.
 */
function lacksOnlyUncommitted(state: RaftState): boolean {
  const { recovery, repair, log, rules } = state;
  const { index, configuration } = knownConfiguration(state);
  if (recovery.isTermUnknown || log.lastIndex < Math.max(index, recovery.damage.committed ?? 0)) return false;

  const hasNoMore = (id: ServerId): boolean => {
    const report = repair.reports.get(id);
    return report !== undefined && rules.isUpToDate(log.last, report.held);
  };
  const isUncertain = (id: ServerId): boolean => repair.reports.get(id)?.isEndKnown !== true;
  return otherVoters(state).every(hasNoMore) && !rules.isElected(configuration, isUncertain);
}

/**
 * Of two voters, each is in every quorum. So a candidate that has this configuration has held all committed entries, and it
 * stands only if it still has them. What this server has held beyond that was never committed.
 */
function hasAllCommitted(state: RaftState, candidate: ServerId, last: LogPosition): boolean {
  const { committed = 0, isEndKnown, history = [] } = state.recovery.damage;
  const { index, configuration } = knownConfiguration(state);
  const { voters, outgoing } = configuration;
  const isPartner = voters.length === 2 && outgoing.length === 0 && otherVoters(state).includes(candidate);
  if (!isPartner || (isEndKnown !== true && lowestLog(state) === undefined)) return false;

  // A later entry has at least the term of the configuration.
  const term =
    index === 0 ? 0 : (state.log.term(index) ?? history.find(({ to }) => to >= index)?.term ?? lastHeld(state).term);
  return last.index >= committed && comparePositions(last, { index, term }) >= 0;
}

/** The leader has seen that this server lacks entries that it has acknowledged. */
export function heedSetBack(state: RaftState, leader: ServerId, { recovery }: AppendRequest): void {
  if (recovery?.life !== unnoticedLife || state.recovery.isNeeded || state.following.verified >= recovery.through) {
    return;
  }
  state.recovery.isNeeded = true;
  state.recovery.goal = undefined;
  state.repair.reports.clear();
  // It may also have forgotten its vote in this term.
  if (state.vote === undefined) setVote(state, leader);
  startRecovery(state);
}

/** The leader sends the index at which this server is complete again. */
export function learnGoal({ recovery: own }: RaftState, { term, recovery }: AppendRequest): void {
  if (own.isNeeded && recovery?.life === own.life) own.goal = { term, through: recovery.through };
}

/** The log is durable and equal to the leader's up to here. */
export function checkGoal(state: RaftState, match: LogIndex): void {
  const { isNeeded, isTermUnknown, goal } = state.recovery;
  if (isNeeded && goal?.term === state.term && match >= goal.through && !isTermUnknown) endRecovery(state);
}

/** The log is complete again, or this server was elected, so its log is now the valid one. */
export function endRecovery(state: RaftState): void {
  const { recovery, deadlines } = state;
  if (!recovery.isNeeded) return;
  invariant(!recovery.isTermUnknown, 'who does not know its term has not recovered');
  recovery.isNeeded = false;
  const isLoss = recovery.damage.committed !== undefined;
  recovery.damage = {};
  recovery.reports.clear();
  deadlines.delete('recovery');
  emit(state, { type: 'recovered' });
  if (isLoss) emitConfiguration(state); // a lost configuration may never have been committed
}

/** The least up-to-date log that may get this server's vote; undefined: none may yet. */
function lowestLog(state: RaftState): LogPosition | undefined {
  const { recovery, rules } = state;
  const { committed, isEndKnown } = recovery.damage;
  if (recovery.isTermUnknown) return undefined;

  let bar = lastHeld(state);
  if (isEndKnown === true) return bar;

  const voters = otherVoters(state);
  for (const voter of voters) {
    const report = recovery.reports.get(voter);
    if (report === undefined || report.isLeader) return undefined;
    if (rules.isUpToDate(report.last, bar)) bar = report.last;
  }
  if (committed === undefined) return bar;
  return bar.index >= committed && voters.length > 0 ? bar : undefined;
}

/** This server cannot have voted in a term above all reported ones, because each candidate knows its own term. */
function settleTerm(state: RaftState): void {
  const { recovery, id } = state;
  if (!recovery.isTermUnknown) return;
  if (otherVoters(state).some((voter) => !recovery.reports.has(voter))) return;
  // This server may already have voted in this term, so it uses up its vote.
  if (state.vote === undefined) setVote(state, id);
  recovery.isTermUnknown = false;
}

/** The end of the most up-to-date log that this server is known to have held. */
export function lastHeld({ recovery, log }: RaftState): LogPosition {
  const { held } = recovery.damage;
  return held !== undefined && comparePositions(held, log.last) > 0 ? held : log.last;
}

/** Whether it has held entries that it cannot use now. */
export function lacksEntries(state: RaftState): boolean {
  return comparePositions(lastHeld(state), state.log.last) > 0;
}

export function otherServers(state: RaftState): ServerId[] {
  return allServers(knownConfiguration(state).configuration).filter((id) => id !== state.id);
}

export function otherVoters(state: RaftState): ServerId[] {
  return allVoters(knownConfiguration(state).configuration).filter((id) => id !== state.id);
}

export function onRecoveryRequest(state: RaftState, from: ServerId, life: number): void {
  const { term, role, recovery, now } = state;
  if (otherVoters(state).includes(from)) recovery.requestedAt.set(from, now);
  // The response need not wait for the disk, because it guarantees nothing.
  send(state, from, { type: 'recovery-response', term, life, last: lastHeld(state), isLeader: role === 'leader' });
}

/** What the status of a server says about corrupt logs. */
export interface RecoveryStatus {
  /** Set while it recovers from the loss of more than a torn write. Its log may look empty, but it is no new server. */
  readonly loss?: {
    /** The first entry that it has held and lacks. Absent: it knows of none. */
    readonly missingIndex?: LogIndex;
    /** The voters that have not responded since its start. */
    readonly silentVoters: readonly ServerId[];
  };
  /** While there is no leader: the other voters that run, and recover from a corrupt log. */
  readonly recoveringVoters?: readonly ServerId[];
}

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
