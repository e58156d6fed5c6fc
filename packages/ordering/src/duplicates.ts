import type { NodeId } from '@grp/core';
import { crc32 } from '@grp/core/wire';
import type { Delivery, OrderingMember } from './api.ts';
import { membersMax } from './messages.ts';
import type { HeldRound } from './orders.ts';
import { runsOf } from './sequencer.ts';
import type { Epoch, MemberState } from './state.ts';

// With a sequencer, a member can deliver a message without its sender's knowledge.
//
// Invariant: a member delivers each message once, even if the group orders it twice.
//
// Example: the sequencer Ann delivers Bob's message, and is cut off before anybody hears of it. Bob submits it again in his
// next view. If Ann is back by then, she skips it.

/**
 * This member parts from all members of the view but `staying`. Remembers their messages that are delivered here, by now
 * or by `plan`, and are not stable. The sequencer's window limits them.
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

/** Members that join a view of this one send none of their earlier messages again. */
export function forgetJoiners({ deliveredApart }: MemberState, { view }: Epoch, next: readonly OrderingMember[]): void {
  for (const { id } of next) {
    if (deliveredApart.has(id) && view.members.every((member) => member.id !== id)) deliveredApart.delete(id);
  }
}

/** The checksum protects the messages of a sender that has restarted with its old id, and counts from 1 again. */
export function isDuplicate({ deliveredApart }: MemberState, { sender, sequence, payload }: Delivery): boolean {
  const checksums = deliveredApart.get(sender);
  if (checksums === undefined) return false;
  if (checksums.get(sequence) === crc32(payload)) return true;

  deliveredApart.delete(sender); // its repeated messages come before its new ones
  return false;
}
