// Decides when a group is "open", which means that it accepts messages. With `expect`, a group opens once it has that
// many members. It closes again when so few members are left that the nodes outside it could create a second group.
//
// `table` is the current view (a numbered list of members), and `own` is the queue of this node's outgoing messages. A
// "candidate" is a node that looks for the group and may create it (founding.ts). machine.ts and lifecycle.ts call
// these functions. See "Creating a group" in PROTOCOL.md.
import { invariant } from '@grp/core';
import type { ViewTable } from './view-table.ts';
import { emit, type GroupState } from '../protocol/state.ts';

/** How long the multicasts of a new group wait for the other candidates to join it. See `awaitFounders`. */
const foundersMs = 10_000;

/** Returns how many more members the group needs before it can accept messages. */
export function missingMembers(group: GroupState): number {
  const { table } = group;
  return table === undefined ? 0 : Math.max(0, neededMembers(group) - table.size);
}

/** Called when this member creates or joins a group, which it treats as closed at first. */
export function resetOpening(group: GroupState): void {
  const { opening } = group;
  opening.isOpen = false;
  opening.hasOpened = false;
  opening.largest = 0;
  group.deadlines.delete('open');
}

/**
 * Called before the first view of a group that has just been created. Its candidates have seen each other, so the
 * missing members are about to join. For `foundersMs`, messages are therefore queued instead of refused.
 *
 * This applies only to a node that has never been in a view. While the deadline is set, none of its queued messages has
 * been sent, so `onFoundersDeadline` can safely discard them.
 */
export function awaitFounders(group: GroupState): void {
  if (group.lastEpoch === 0) group.deadlines.set('founders', group.now + foundersMs);
}

export function isAwaitingFounders({ deadlines }: GroupState): boolean {
  return deadlines.get('founders') !== undefined;
}

/**
 * The other candidates have not joined in time, so the waiting calls of `multicast()` fail. Messages from `post()` stay
 * in the queue until the group opens, because `post` has already told its caller that they were accepted.
 */
export function onFoundersDeadline(group: GroupState): void {
  const { own, table, opening } = group;
  if (opening.waitingMulticasts.size === 0) return;
  own.discard(opening.waitingMulticasts);
  opening.waitingMulticasts.clear();
  // `discard` has renumbered the posted messages. Report the number of the last one, or 0 if there is none.
  const lastPosted = own.isDrained ? 0 : own.nextNumber - 1;
  emit(group, { type: 'discarded', members: table?.size ?? 1, needed: neededMembers(group), lastPosted });
  // The queue may have room again, but `unblocked` must wait until the group opens.
  if (!own.isFull) group.multicast.isFlowBlocked = false;
}

/** Called when a new member has received the state, whose sender also says whether the group is open. */
export function learnOpening(group: GroupState, isOpen: boolean): void {
  if (isOpen && group.table !== undefined) {
    group.opening.hasOpened = true;
    if (missingMembers(group) === 0) openGroup(group);
  }
  reportOpening(group);
}

/** Called when the view or the join options change. Closes the group if it is too small, or arranges its opening. */
export function updateOpening(group: GroupState, table: ViewTable, joinedCount: number): void {
  const { deadlines, now, config, founding, opening } = group;
  opening.largest = Math.max(opening.largest, table.size);
  if (missingMembers(group) === 0) deadlines.delete('founders');
  if (founding.expect === 1) return openGroup(group);
  if (missingMembers(group) > 0) {
    deadlines.delete('open');
    opening.isOpen = false;
  } else if (!opening.isOpen && (joinedCount > 0 || deadlines.get('open') === undefined)) {
    // A new member may have crashed in another group and restarted here. That group still counts it until the crash is
    // detected, so wait before opening. Otherwise, both groups could be open at the same time.
    deadlines.set('open', now + config.openDelayMs);
  }
  reportOpening(group);
}

/** The delay that `updateOpening` has set is over. It would have been cancelled if the group had become too small. */
export function onOpenDeadline(group: GroupState): void {
  invariant(missingMembers(group) === 0, 'the wait ends when members go');
  openGroup(group);
}

function openGroup(group: GroupState): void {
  const { opening } = group;
  opening.isOpen = true;
  opening.hasOpened = true;
  group.deadlines.delete('open');
  group.deadlines.delete('founders');
  opening.waitingMulticasts.clear();
  reportOpening(group);
}

/** Emits `blocked` or `unblocked` if the group has closed or opened since the application was last told. */
function reportOpening(group: GroupState): void {
  const { opening } = group;
  // The application is told nothing until it has the state (`isSettled`). It is already up to date if the group is
  // open and not reported as blocked, or closed and reported as blocked.
  if (!group.isSettled || opening.isOpen !== opening.hasReportedBlocked) return;
  opening.hasReportedBlocked = !opening.isOpen;
  emit(group, opening.isOpen ? { type: 'unblocked' } : { type: 'blocked', reason: 'too-few' });
}

/** Returns how many members the group needs to be open: `expect` at first, and possibly fewer once it has opened. */
export function neededMembers(group: GroupState): number {
  const { founding, opening } = group;
  const { expect, nodes } = founding;
  return opening.hasOpened ? membersNeeded(expect, Math.max(nodes, opening.largest)) : expect;
}

/**
 * Returns how many members a group needs to stay open, if there are `nodes` nodes in total. With fewer members,
 * `expect` nodes could be outside the group and create a second one. For example, with `expect` 3 and 4 nodes, the
 * group needs 2 members. The result is capped at `expect`, because `nodes` may count a node twice.
 */
export function membersNeeded(expect: number, nodes: number): number {
  return Math.min(expect, Math.max(1, nodes - expect + 1));
}
