// Decides whose application state continues when a member joins a view in which nobody can give it the state. The new
// member then continues with whatever its own application holds, which is one of two things:
// - A kept state is left over from an earlier view, for example from before the member was excluded.
// - A blank state did not come from the group. It stops being blank when the first message is applied to it.
//
// Invariant: a kept state replaces a blank state, but never a state that began blank and has had messages applied
// since.
//
// Example: ann only sends and keeps no state, and bob has the state. While bob is excluded, eve joins and starts with a
// blank state.
//
// 1. Bob returns, and mentions his kept state when he asks for the state. Ann and eve respond that they have none, so
//    he continues with his own.
// 2. Eve now knows that her state is outdated. She holds her messages back, offers her state to nobody, and probes the
//    other members.
// 3. Bob responds that he has the state. Eve stays in the view, and fetches the state as a new member would.
//
// A member is "settled" once it has finished its state transfer (state-transfer.ts) and delivers messages.
import type { Address } from '@grp/core';
import type { ControlBody } from '../protocol/messages.ts';
import { send, type GroupState } from '../protocol/state.ts';

type Request = Extract<ControlBody, { kind: 'state-request' }>;

/** How often a member with an outdated state asks the others whether they have the state. */
const probeMs = 100;
/**
 * How long to keep probing after the holder of the kept state has dropped out of the view. It may have passed the state
 * on to another member first.
 */
const successorMs = 2_000;

/** Whether this member's current or kept state is blank. Also true if it has neither. */
export function isBlank({ isSettled, log, kept, blankAt }: GroupState): boolean {
  const state = isSettled ? log : kept?.log;
  return state === undefined || state.delivered === blankAt;
}

/**
 * Returns one more than the last sequence number in the kept state, so that a newer state has a higher value. Returns 0
 * if there is no kept state, if it is blank, or if its group was fenced (ended in favour of another group).
 */
export function keptUntil(group: GroupState): number {
  const { kept } = group;
  if (kept === undefined || kept.view === 0 || isBlank(group)) return 0;
  return kept.log.delivered + 1;
}

/** Whether this member can give the state of the group to others. */
export function hasState({ isSettled, options, outdated }: GroupState): boolean {
  return isSettled && options.isStateless !== true && outdated === undefined;
}

/**
 * Whether this member should respond to `asker` that it has no state. An asker that gets this response from all other
 * members continues with its own state.
 *
 * If two new members ask each other, only one of them may get this response, or they would continue with different
 * states. The one with the newer kept state gets it, and in a tie the one that comes first in the view. The other
 * member gets an ordinary refusal and asks again.
 */
export function hasNoStateFor(group: GroupState, asker: Address, request: Request): boolean {
  const { options, isSettled, incoming, table, outdated } = group;
  if (options.isStateless === true) return true;
  if (isSettled) return outdated !== undefined || (isBlank(group) && (request.keptUntil ?? 0) > 0);
  // A member that is already receiving a state will soon be able to pass it on.
  if (incoming.head !== undefined || table === undefined) return false;

  const lead = (request.keptUntil ?? 0) - keptUntil(group);
  if (lead !== 0) return lead > 0;
  return (table.rankAt(asker) ?? Infinity) < table.selfRank;
}

/**
 * Called when this member responds that it has no state. If the asker has a kept state, this marks the local state as
 * outdated and starts probing, so that the group does not continue with two different states.
 */
export function giveWayToKept(group: GroupState, asker: Address, request: Request): void {
  if (group.options.isStateless === true || (request.keptUntil ?? 0) === 0) return;
  group.outdated = { holder: asker, seenAt: group.now };
  group.deadlines.set('outdated', group.now + probeMs);
}

/**
 * Probes the other members while the local state is outdated. An `echo` from a member that has the state leads to
 * `replaceOutdatedState` in lifecycle.ts. If the holder stays out of the view for `successorMs`, this member gives up
 * and continues with the state that it has.
 */
export function onOutdatedDeadline(group: GroupState): void {
  const { table, outdated, deadlines, now } = group;
  if (table === undefined || outdated === undefined) return;
  if (table.rankAt(outdated.holder) !== undefined) outdated.seenAt = now;
  if (now - outdated.seenAt >= successorMs) {
    group.outdated = undefined;
    return;
  }

  deadlines.set('outdated', now + probeMs);
  if (!group.isSettled) return;
  const isRetry = true;
  for (const to of table.others) send(group, to, { kind: 'probe', number: 0, bytes: new Uint8Array(0) }, isRetry);
}
