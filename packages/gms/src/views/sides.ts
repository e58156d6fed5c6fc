// Handles the `excluded` message, by which a member learns that others have continued in a view without it.
//
// With `quorum: 'majority'`, this simply means that the member was excluded, and it joins again. With `quorum: 'none'`,
// both sides of a partition may have continued. They then exchange `excluded` messages, and `judgeView` in history.ts
// decides which side yields and joins the other.
//
// A side yields only to a newer view. So if the stronger side has the older view, it first "overtakes": it runs view
// changes until its view id is the higher one. Meanwhile it remembers the members of the other side as its "rivals".
import type { Address } from '@grp/core';
import { propose } from './flush.ts';
import { judgeView, type Side } from './history.ts';
import { acceptExclusion, onDepartureMessage, switchGroup } from './lifecycle.ts';
import type { ViewTable } from './view-table.ts';
import { isOut, markFailedAt } from './membership.ts';
import type { ControlMessage } from '../protocol/messages.ts';
import { tryRepeat, send, type GroupState } from '../protocol/state.ts';

type Excluded = Extract<ControlMessage, { kind: 'excluded' }>;

/**
 * Any member may start the view change that overtakes a rival, because it may be the only one that has heard of the
 * rival. Each rank waits this much longer, so that they do not all start together.
 */
const staggerMs = 100;

/** Tells a node that it is not in this view. */
export function sendExcluded(group: GroupState, table: ViewTable, to: Address): void {
  const { size, leader, strength } = sideOf(group, table);
  send(group, to, { kind: 'excluded', size, leader, ...(strength && { strength }) });
}

export function onExcluded(group: GroupState, from: Address, message: Excluded): void {
  const { table, options, self, meeting, config } = group;
  onDepartureMessage(group, from, message);
  if (table === undefined || message.lineage !== table.stamp.lineage) return;

  const rank = table.rankAt(from);
  const isLater = message.epoch > table.view.id;
  // With a majority rule, only a later view excludes. A member that still has its majority takes that only from its own
  // view. One that has lost it believes any node, because the group may have replaced all members that it knows.
  const isCredible = rank !== undefined || group.flush.isMinority;
  if (options.quorum === 'majority' && !(isLater && isCredible)) return;
  // `survivor` means that the whole group has ended, and gives the address of the group to join instead.
  if (message.survivor !== undefined && isLater) {
    return switchGroup(group, table, message.survivor);
  }
  if (message.leader === self.id) return;

  const verdict = judgeRival(group, table, from, message);
  if (verdict === 'yield') return yieldToSide(group, table, from, message.epoch);
  if (verdict === 'overtake') {
    // If this view still lists the sender, the view change must not wait for it.
    if (rank !== undefined) markFailedAt(group, rank);
    if (meeting.rivals.size < config.membersMax) meeting.rivals.set(from, message);
  } else if (rank === undefined && message.strength !== undefined && tryRepeat(group, `excluded ${from}`)) {
    // The sender has the older view, so its side has to yield or overtake. Tell it about this view.
    sendExcluded(group, table, from);
  }
}

/**
 * Yields if this side is no longer stronger than a rival. Runs in each step before a view change can finish, so that a
 * side overtakes only while it is the stronger one.
 *
 * Example: eve is paused in a view of three. Bob crashes, and ann continues alone. When eve hears of ann's view, she
 * still counts bob for her side, and starts to overtake. As soon as she suspects him, she yields.
 */
export function recheckRivals(group: GroupState): void {
  const { table } = group;
  const { rivals } = group.meeting;
  if (rivals.size === 0 || table === undefined) return;

  for (const [address, rival] of rivals) {
    if (judgeRival(group, table, address, rival) === 'yield') return yieldToSide(group, table, address, rival.epoch);
  }
}

/**
 * Called after all inputs of a step. Sends `excluded` to the rivals whose view is now the older one, which makes them
 * yield. Schedules another view change in case any rivals remain.
 */
export function overtakeRivals(group: GroupState): void {
  const { table, deadlines, now, config } = group;
  const { rivals } = group.meeting;
  if (rivals.size === 0 || table === undefined) return;

  for (const [address, { epoch }] of rivals) {
    if (epoch >= table.view.id) continue;
    rivals.delete(address);
    if (table.rankAt(address) === undefined) sendExcluded(group, table, address);
  }

  if (group.blockedAt !== undefined) deadlines.delete('overtake');
  else if (deadlines.get('overtake') === undefined) {
    deadlines.set('overtake', now + config.gatherMs + staggerMs * table.selfRank);
  }
}

export function onOvertakeDeadline(group: GroupState): void {
  if (group.meeting.rivals.size > 0 && group.blockedAt === undefined) propose(group, 'a weaker side has a newer view');
}

function judgeRival(group: GroupState, table: ViewTable, from: Address, other: Side): ReturnType<typeof judgeView> {
  const own = sideOf(group, table);
  const isOutdated = table.rankAt(from) !== undefined && other.epoch > own.epoch;
  return judgeView(isOutdated ? { ...own, size: remainingSize(group, table, other) } : own, other);
}

function sideOf({ options, opening, isSettled, log }: GroupState, table: ViewTable) {
  // A new member learns whether its group accepts messages only when it receives the state. Until then, assume so.
  const state = opening.isOpen || !isSettled ? 'open' : 'waiting';
  const history = log.received > 0 ? 'messages' : 'empty';
  const strength = options.quorum === 'none' ? ({ state, history } as const) : undefined;
  return { epoch: table.view.id, size: table.size, leader: table.leader.id, strength } satisfies Side;
}

/**
 * Estimates the size of this side when its view is stale, as after a pause, and still lists the members of the other
 * side. Neither those nor suspected members count for this side.
 */
function remainingSize(group: GroupState, table: ViewTable, other: Side): number {
  const liveCount = table.view.members.filter(({ id }) => !isOut(group, id)).length;
  return Math.min(liveCount, table.size - other.size);
}

function yieldToSide(group: GroupState, table: ViewTable, from: Address, epoch: number): void {
  // Tell the rest of this side not to wait for this member. Each of them finds out about the other side for itself.
  for (const peer of table.others) {
    if (peer !== from) send(group, peer, { kind: 'leave', id: group.self.id, isGone: true }, /* isRetry */ true);
  }

  // Without a majority rule, a sender outside this view means that this side had continued separately and has lost.
  // Otherwise, this member has merely been excluded.
  if (group.options.quorum === 'none' && table.rankAt(from) === undefined) switchGroup(group, table, from, epoch);
  else acceptExclusion(group, epoch, from);
}
