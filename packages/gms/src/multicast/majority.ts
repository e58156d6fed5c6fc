// Finds out when a message is "secured", which is when `multicast()` resolves. A message is secured once a majority of
// the view has it, or once it lies before the cut of a decided view. Every view change collects the messages of a
// majority, and any two majorities overlap, so a secured message is in every later view (ADR 42).
//
// In a view of up to three members, a follower and the leader are a majority, so a follower's message is secured when
// it comes back. Any other sender depends on the acknowledgements that the leader collects:
//
//   sender → leader     ack, `wantsReceipts`   this member calls `multicast()`; repeated in each of its acks
//   leader → followers  stable, `secured`      for the rest of this view, acknowledge such senders immediately
//   leader → sender     stable, `secured`      a majority has the messages up to this one
//
// So a group that only uses `post()` sends nothing extra. If the leader's report is lost, the sender waits for the
// next one, or until its message is stable, which means that all members have it.
//
// multicast.ts calls these functions. A member's "rank" is its index in the view, and the leader has rank 0.
import type { StableMessage } from '../protocol/frames.ts';
import { emit, type GroupState } from '../protocol/state.ts';
import type { ViewTable } from '../views/view-table.ts';
import type { Batch } from './log.ts';
import { ofMajority } from './sequencer.ts';

/** Whether the messages of the member with this rank need acknowledgements to be secured. */
function needsAcks({ size }: ViewTable, rank: number): boolean {
  return size > (rank === 0 ? 1 : 3);
}

/** Whether this member has to learn from the acknowledgements when its messages are secured. */
export function wantsReceipts({ majority }: GroupState, table: ViewTable): boolean {
  return majority.hasMulticast && needsAcks(table, table.selfRank);
}

/** Called when this member enters a view. */
export function resetMajority({ majority }: GroupState, table: ViewTable): void {
  majority.secured = table.proposal.cut;
  majority.reported = 0;
  majority.hasAsked = false;
  majority.isUrgent = false;
  majority.senders.clear();
  majority.awaited.clear();
}

/** At the leader, remembers which senders wait for a majority to receive the frame that it has just ordered. */
export function awaitMajority({ majority, now }: GroupState, { first, last, segments }: Batch): void {
  const { senders, awaited } = majority;
  if (awaited.size === 0) majority.waitingSince = now;
  for (const { rank } of segments) {
    if (senders.has(rank)) awaited.set(rank, { first: awaited.get(rank)?.first ?? first, last });
  }
}

/** At a follower, notes whether a frame has a message that only acknowledgements can secure. */
export function noteReceived({ majority }: GroupState, { table, segments, last }: Batch): void {
  if (segments.some(({ rank }) => needsAcks(table, rank))) majority.lastNeedingAcks = last;
}

/** Whether a sender may be waiting for this follower's acknowledgement. */
export function isAckAwaited({ majority, multicast }: GroupState): boolean {
  return majority.isUrgent && majority.lastNeedingAcks > multicast.ackedAt;
}

/** At the leader, works out which messages a majority has, and tells the senders that are waiting for them. */
export function announceSecured(group: GroupState, table: ViewTable): void {
  const { majority, multicast, now } = group;
  if (majority.awaited.size === 0) return;
  const secured = ofMajority(multicast.acks);
  if (secured <= majority.secured) return;
  majority.secured = secured;
  majority.waitingSince = now;

  for (const [rank, { first, last }] of majority.awaited) {
    if (first > secured) continue;
    if (last > secured) majority.awaited.set(rank, { first: secured + 1, last });
    else majority.awaited.delete(rank);
    if (rank === table.selfRank) continue;
    emit(group, { type: 'send', to: table.memberAt(rank).address, message: stableMessage(group, table) });
  }
}

/** Builds the leader's `stable` message. */
export function stableMessage({ log, majority }: GroupState, table: ViewTable): StableMessage {
  const message = { kind: 'stable', ...table.stamp, stable: log.stable, last: log.received } as const;
  return majority.isUrgent ? { ...message, secured: majority.secured } : message;
}

/** Records that the messages up to `sequence` are secured. */
export function learnSecured({ majority }: GroupState, sequence: number): void {
  majority.secured = Math.max(majority.secured, sequence);
}

/**
 * Whether calls may be waiting only because the group is new. A group that was created without seeds gives no receipts
 * until a running group has had time to find it (`joinGroup` in lifecycle.ts).
 */
export function areReceiptsHeld({ majority, deadlines }: GroupState): boolean {
  return majority.hasMulticast && deadlines.get('receipts') !== undefined;
}

/** Tells the driver up to where the delivered messages are secured, so that it resolves their calls. */
export function reportSecured(group: GroupState): void {
  const { majority, table, log } = group;
  if (!majority.hasMulticast || table === undefined || areReceiptsHeld(group)) return;
  const secured = needsAcks(table, table.selfRank) ? Math.max(majority.secured, log.stable) : Infinity;
  const sequence = Math.min(secured, log.delivered);
  if (sequence <= majority.reported) return;
  majority.reported = sequence;
  emit(group, { type: 'secured', sequence });
}

/**
 * At the leader, whether calls have waited for `slowExcludeMs` although no data is moving. The failure detector may
 * not notice this, because its own messages can take another path. A view change then either replaces the silent
 * members or finds that the majority is lost, and both outcomes settle the calls.
 */
export function isMajoritySilent({ majority, blockedAt, advancedAt, now, config }: GroupState): boolean {
  if (majority.awaited.size === 0 || blockedAt !== undefined) return false;
  return now - Math.max(majority.waitingSince, advancedAt) >= config.slowExcludeMs;
}
