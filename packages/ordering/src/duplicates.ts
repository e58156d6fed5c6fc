// Prevents a member from delivering a message twice when the group orders it twice. This can happen only in views with
// a sequencer (sequencer.ts), where a member can deliver a message without its sender learning that it was ordered.
//
// For example, the sequencer Ann delivers Bob's message, and is cut off before anybody else receives it. Bob submits
// the message again in his next view. If Ann has rejoined by then, she must skip it.
//
// So when a member is separated from a sender, it records that sender's recently delivered messages in
// `MemberState.deliveredApart`. views.ts checks later deliveries against this record.
import type { NodeId } from '@grp/core';
import { crc32 } from '@grp/core/internal';
import type { Delivery, OrderingMember } from './api.ts';
import { membersMax } from './messages.ts';
import type { HeldRound } from './orders.ts';
import { runsOf } from './sequencer.ts';
import type { Epoch, MemberState } from './state.ts';

/**
 * Records the messages that might be ordered again when this member is separated from all members except `staying`.
 * A message is recorded if its sender is not staying, and it has been delivered here but perhaps not everywhere (it is
 * "unstable"). The sequencer's send window limits the number of such messages.
 * @param plan the rounds that this member delivers as the view ends
 */
export function rememberUnstable(
  { deliveredApart }: MemberState,
  { isSequenced, logs: [log], view }: Epoch,
  staying: readonly OrderingMember[],
  plan: readonly HeldRound[] = [],
): void {
  if (!isSequenced || log === undefined) return;

  const stays = new Set(staying.map(({ id }) => id));
  const rounds = Array.from({ length: log.delivered - log.floor }, (_, at) => log.get(log.floor + 1 + at) as HeldRound);
  for (const { rank, first, payloads } of [...rounds, ...plan].flatMap(runsOf)) {
    const { id } = view.members[rank] as OrderingMember;
    if (stays.has(id)) continue;
    const checksums = deliveredApart.get(id) ?? new Map<number, number>();
    for (const [index, payload] of payloads.entries()) checksums.set(first + index, crc32(payload));
    deliveredApart.set(id, checksums);
  }

  while (deliveredApart.size > membersMax) deliveredApart.delete(deliveredApart.keys().next().value as NodeId);
}

/**
 * Drops the records of members that join this member's side in the view `next`. A joining member gives up its earlier
 * messages instead of sending them again.
 */
export function forgetJoiners({ deliveredApart }: MemberState, { view }: Epoch, next: readonly OrderingMember[]): void {
  for (const { id } of next) {
    if (deliveredApart.has(id) && view.members.every((member) => member.id !== id)) deliveredApart.delete(id);
  }
}

/**
 * Returns whether this member has delivered the message before. It compares checksums because a sender that restarts
 * with its old id reuses sequence numbers for new messages.
 *
 * The first new message from a sender also deletes that sender's record, because repeated messages come before new
 * ones.
 */
export function isDuplicate({ deliveredApart }: MemberState, { sender, sequence, payload }: Delivery): boolean {
  const checksums = deliveredApart.get(sender);
  if (checksums === undefined) return false;
  if (checksums.get(sequence) === crc32(payload)) return true;

  deliveredApart.delete(sender);
  return false;
}
