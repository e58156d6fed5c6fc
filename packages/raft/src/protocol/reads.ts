// Linearizable reads that write nothing to the log: ReadIndex and leases (Raft §8; Ongaro 2014, §6.4). machine.ts calls
// these functions. A read passes through the queues in `state.reads`:
//
// 1. `unproven`: the leader takes its commit index as the read's index. It then proves that it still leads, by waiting
//    until a quorum has responded to a round of heartbeats that began after the read arrived.
// 2. `unapplied`: the read waits until the state machine has applied that index. The effect `read-ready` then tells the
//    caller to read the state machine.
//
// A follower replaces step 1 with a `read-index-request` to the leader. The read waits in `forwarded` until the leader
// has done step 1 and responds with the index.
//
// A read in `lease` mode needs no heartbeats while the leader holds its lease, which is the time during which no other
// leader can be elected. It has a third step instead: it waits in `unconfirmed` while the caller reads the state
// machine, and then the lease is checked again.
import type { Millis } from '@grp/core';
import type { Ticket } from './effects.ts';
import type { ReadIndexRequest, ReadIndexResponse } from './messages.ts';
import type { ServerId } from './types.ts';
import { beat, leaseUntil } from './leader.ts';
import { drop, emit, refuse, send, type RaftState, type UnprovenRead } from './state.ts';

function hasTooManyReads({ reads: { unproven, forwarded, unapplied, unconfirmed }, config }: RaftState): boolean {
  return unproven.length + forwarded.size + unapplied.length + unconfirmed.size >= config.readsMax;
}

/** Starts a read for a client of this server. `ticket` identifies the read in the effects that follow. */
export function askToRead(state: RaftState, ticket: Ticket, mode: 'read-index' | 'lease'): void {
  const { leader, reads, term, now } = state;
  if (hasTooManyReads(state)) return refuse(state, ticket, 'overloaded');
  if (state.role === 'leader') {
    reads.unproven.push({ ticket, from: undefined, mode, index: undefined, round: undefined });
    return;
  }
  if (leader === undefined) return refuse(state, ticket, 'not-leader');
  reads.forwarded.set(ticket, { leader, at: now });
  send(state, leader, { type: 'read-index-request', term, ticket });
}

/** Queues a read that a follower has forwarded. A response without an index is a refusal. */
export function onReadIndexRequest(state: RaftState, from: ServerId, { ticket }: ReadIndexRequest): void {
  if (state.role !== 'leader' || hasTooManyReads(state)) {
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

/**
 * Called after the state machine was read under a lease. The process may have been paused meanwhile, so the result is
 * valid only if the lease still holds. Otherwise, the read starts again in `read-index` mode.
 */
export function onReadDone(state: RaftState, ticket: Ticket): void {
  const { role, rules, now, reads } = state;
  if (!reads.unconfirmed.delete(ticket)) return;
  if (role === 'leader' && rules.leaseStillHolds(now, leaseUntil(state))) {
    emit(state, { type: 'read-confirmed', ticket });
  } else askToRead(state, ticket, 'read-index');
}

/** Whether the state machine can be read right now: it has applied all committed entries, and the lease holds. */
export function isLeased(state: RaftState, now: Millis): boolean {
  const { role, rules, commitTerm, term, applied, commit, installing } = state;
  if (role !== 'leader' || !rules.mayRead(commitTerm, term) || applied < commit || installing !== undefined) {
    return false;
  }
  return rules.leaseHolds(now, leaseUntil(state));
}

/**
 * Gives each new read its index, and starts one round of heartbeats for all reads that need it. Call it before the
 * leader sends its messages, so that the heartbeats go out in the same step.
 */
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

/** Moves reads on through the queues, and emits `read-ready` for those whose index the state machine has reached. */
export function releaseReads(state: RaftState): void {
  const { reads } = state;
  if (reads.forwarded.size > 0) giveUpForwarded(state);
  if (reads.unproven.length > 0) reads.unproven = reads.unproven.filter((read) => !advanceIfProven(state, read));
  if (reads.unapplied.length === 0) return;
  reads.unapplied = reads.unapplied.filter(({ ticket, index, mustConfirm }) => {
    if (index > state.applied || state.installing !== undefined) return true;
    if (mustConfirm) reads.unconfirmed.add(ticket);
    emit(state, { type: 'read-ready', ticket, mustConfirm });
    return false;
  });
}

/**
 * Refuses forwarded reads whose leader has changed or has not responded in time.
 *
 * The timeout grows with the duration of the previous wait. A forwarded read takes two round trips, but a leader keeps
 * its role as long as one round trip fits into `quorumTimeoutMs`. With a fixed timeout of 400 ms, no read would ever
 * succeed over a link with a round trip of 300 ms.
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

/**
 * If a confirmed round or the lease covers the read, moves it to `unapplied`, or sends its index to the follower that
 * asked. Returns false if the read has to keep waiting.
 */
function advanceIfProven(state: RaftState, { ticket, from, index, round }: UnprovenRead): boolean {
  if (index === undefined || (round !== undefined && round > state.leading.confirmedRound)) return false;
  if (from === undefined) state.reads.unapplied.push({ ticket, index, mustConfirm: round === undefined });
  else send(state, from, { type: 'read-index-response', term: state.term, ticket, index });
  return true;
}
