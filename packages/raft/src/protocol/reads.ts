import type { Millis } from '@grp/core';
import type { Ticket } from './effects.ts';
import type { ReadIndexRequest, ReadIndexResponse } from './messages.ts';
import type { ServerId } from './types.ts';
import { beat, leaseUntil } from './leader.ts';
import { drop, emit, refuse, send, type RaftState, type UnprovenRead } from './state.ts';

// Linearizable reads without a log entry: ReadIndex and leases (§8; Ongaro 2014, §6.4).

function areTooMany({ reads: { unproven, forwarded, unapplied, unconfirmed }, config }: RaftState): boolean {
  return unproven.length + forwarded.size + unapplied.length + unconfirmed.size >= config.readsMax;
}

export function askToRead(state: RaftState, ticket: Ticket, mode: 'read-index' | 'lease'): void {
  const { leader, reads, term, now } = state;
  if (areTooMany(state)) return refuse(state, ticket, 'overloaded');
  if (state.role === 'leader') {
    reads.unproven.push({ ticket, from: undefined, mode, index: undefined, round: undefined });
    return;
  }
  if (leader === undefined) return refuse(state, ticket, 'not-leader');
  reads.forwarded.set(ticket, { leader, at: now });
  send(state, leader, { type: 'read-index-request', term, ticket });
}

export function onReadIndexRequest(state: RaftState, from: ServerId, { ticket }: ReadIndexRequest): void {
  if (state.role !== 'leader' || areTooMany(state)) {
    return send(state, from, { type: 'read-index-response', term: state.term, ticket });
  }
  state.reads.unproven.push({ ticket, from, mode: 'read-index', index: undefined, round: undefined });
}

export function onReadIndexResponse(state: RaftState, from: ServerId, { ticket, index }: ReadIndexResponse): void {
  const { forwarded, unapplied } = state.reads;
  const asked = forwarded.get(ticket);
  if (asked?.leader !== from) return drop(state, 'stale-read-index');
  forwarded.delete(ticket);
  state.reads.waitedMs = state.now - asked.at;
  if (index === undefined) return refuse(state, ticket, 'not-leader');
  unapplied.push({ ticket, index, mustConfirm: false });
}

/** The state machine was read under a lease: the response counts if the lease still holds now. */
export function onReadDone(state: RaftState, ticket: Ticket): void {
  const { role, rules, now, reads } = state;
  if (!reads.unconfirmed.delete(ticket)) return;
  if (role === 'leader' && rules.leaseStillHolds(now, leaseUntil(state))) {
    emit(state, { type: 'read-confirmed', ticket });
  } else askToRead(state, ticket, 'read-index');
}

/** Whether the state machine has everything that is committed now, and no other server can lead yet. */
export function isLeased(state: RaftState, now: Millis): boolean {
  const { role, rules, commitTerm, term, applied, commit, installing } = state;
  if (role !== 'leader' || !rules.mayRead(commitTerm, term) || applied < commit || installing !== undefined) {
    return false;
  }
  return rules.leaseHolds(now, leaseUntil(state));
}

/** Starts a round if reads need one. Call it before the leader sends its messages. */
export function prepareReads(state: RaftState): void {
  const { rules, reads, leading, now } = state;
  if (!rules.mayRead(state.commitTerm, state.term)) return;
  let isRoundWanted = false;
  const round = rules.roundOfRead(leading.round);
  for (const read of reads.unproven) {
    if (read.index !== undefined) continue;
    read.index = state.commit;
    if (read.mode === 'lease' && rules.leaseHolds(now, leaseUntil(state))) continue;
    read.round = round;
    isRoundWanted ||= round > leading.round;
  }
  if (!isRoundWanted) return;
  leading.usedAt = now;
  beat(state);
}

/** Releases the reads that are confirmed and whose index the state machine has reached. */
export function releaseReads(state: RaftState): void {
  const { reads } = state;
  if (reads.forwarded.size > 0) giveUpForwarded(state);
  if (reads.unproven.length > 0) reads.unproven = reads.unproven.filter((read) => !prove(state, read));
  if (reads.unapplied.length === 0) return;
  reads.unapplied = reads.unapplied.filter(({ ticket, index, mustConfirm }) => {
    if (index > state.applied || state.installing !== undefined) return true;
    if (mustConfirm) reads.unconfirmed.add(ticket);
    emit(state, { type: 'read-ready', ticket, mustConfirm });
    return false;
  });
}

/**
 * Ends forwarded reads whose leader has changed or does not respond. The limit grows with the last wait, because a read
 * takes two round trips, and a leader stays if one fits into `quorumTimeoutMs`. With a fixed limit of 400 ms, no read would
 * ever succeed over a link of 300 ms.
 */
function giveUpForwarded(state: RaftState): void {
  const { reads, now, config } = state;
  const limitMs = config.quorumTimeoutMs + 2 * Math.min(reads.waitedMs, 4 * config.quorumTimeoutMs);
  for (const [ticket, { leader, at }] of reads.forwarded) {
    if (leader === state.leader && now - at < limitMs) continue;
    reads.forwarded.delete(ticket);
    reads.waitedMs = now - at;
    refuse(state, ticket, 'not-leader');
  }
}

function prove(state: RaftState, { ticket, from, index, round }: UnprovenRead): boolean {
  if (index === undefined || (round !== undefined && round > state.leading.confirmedRound)) return false;
  if (from === undefined) state.reads.unapplied.push({ ticket, index, mustConfirm: round === undefined });
  else send(state, from, { type: 'read-index-response', term: state.term, ticket, index });
  return true;
}
