// Two views of one group: a member learns that others have continued without it. With a majority rule, it has been
// excluded. Without one, its own side may have continued as well, and `judgeView` says which side yields.
import type { Address } from '@grp/core';
import { propose } from './flush.ts';
import { judgeView, type Side } from './history.ts';
import { acceptExclusion, onDepartureMessage, switchGroup } from './lifecycle.ts';
import type { ViewTable } from './view-table.ts';
import { isOut, markFailedAt } from './membership.ts';
import type { ControlMessage } from '../protocol/messages.ts';
import { tryRepeat, send, type GroupState } from '../protocol/state.ts';

type Excluded = Extract<ControlMessage, { kind: 'excluded' }>;

/** Any member may overtake, because no other one may have heard of the rival. Each rank waits this much longer. */
const staggerMs = 100;

/** Tells a node that it is not in this view. */
export function sendExcluded(group: GroupState, table: ViewTable, to: Address): void {
  const { size, leader, strength } = sideOf(group, table);
  send(group, to, { kind: 'excluded', size, leader, ...(strength && { strength }) });
}

export function onExcluded(group: GroupState, from: Address, message: Excluded): void {
  const { table, options, self, founding, meeting, config } = group;
  onDepartureMessage(group, from, message);
  if (table === undefined || message.lineage !== table.stamp.lineage) return;

  const rank = table.rankAt(from);
  const isLater = message.epoch > table.view.id;
  if (options.quorum === 'majority' && (rank === undefined || !isLater)) return;
  if (message.survivor !== undefined && founding !== undefined && isLater) {
    return switchGroup(group, table, message.survivor);
  }
  if (message.leader === self.id) return;

  const verdict = judgeRival(group, table, from, message);
  if (verdict === 'yield') return yieldToSide(group, table, from, message.epoch);
  if (verdict === 'overtake') {
    if (rank !== undefined) markFailedAt(group, rank);
    if (meeting.rivals.size < config.membersMax) meeting.rivals.set(from, message);
  } else if (rank === undefined && message.strength !== undefined && tryRepeat(group, `excluded ${from}`)) {
    sendExcluded(group, table, from);
  } // the side with the older view has to act
}

/**
 * Called in each step before a flush can end. Invariant: a side overtakes only while it is the stronger one.
 *
 * Example: eve is paused in a view of three. Bob crashes, and ann continues alone. When eve hears of ann's view, she still
 * counts bob for her side. As soon as she suspects him, she yields.
 */
export function recheckRivals(group: GroupState): void {
  const { table } = group;
  const { rivals } = group.meeting;
  if (rivals.size === 0 || table === undefined) return;

  for (const [address, rival] of rivals) {
    if (judgeRival(group, table, address, rival) === 'yield') return yieldToSide(group, table, address, rival.epoch);
  }
}

/** Called after all inputs of a step. Tells the rivals that are overtaken, and plans a further view for the others. */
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
  // A new member learns only with the state whether its group accepts messages.
  const state = opening.isOpen || !isSettled ? 'open' : 'waiting';
  const history = log.received > 0 ? 'messages' : 'empty';
  const strength = options.quorum === 'none' ? ({ state, history } as const) : undefined;
  return { epoch: table.view.id, size: table.size, leader: table.leader.id, strength } satisfies Side;
}

/** This view still has the members of the other side, as after a pause. They do not count for this side. */
function remainingSize(group: GroupState, table: ViewTable, other: Side): number {
  const liveCount = table.view.members.filter(({ id }) => !isOut(group, id)).length;
  return Math.min(liveCount, table.size - other.size);
}

function yieldToSide(group: GroupState, table: ViewTable, from: Address, epoch: number): void {
  // Other members on this side must not wait for this one. They ask the other side themselves.
  for (const peer of table.others) {
    if (peer !== from) send(group, peer, { kind: 'leave', id: group.self.id, isGone: true }, true);
  }

  if (table.rankAt(from) === undefined) switchGroup(group, table, from, epoch);
  else acceptExclusion(group, epoch, from);
}
