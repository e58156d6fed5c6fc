// What a member keeps about the nodes outside its view (`table`):
// - the addresses of seeds and former members, at which meeting.ts looks for other groups of the same name;
// - counts and deadlines that keep messages from piling up for peers that never respond.
import type { Address, NodeId } from '@grp/core';
import type { ViewTable } from './view-table.ts';
import { emit, send, type GroupState } from '../protocol/state.ts';

/** The most addresses that `learnContacts` keeps. */
const contactsMax = 1_024;
/**
 * How many addresses of former members, which may have crashed or be cut off, a member keeps contacting. A single one
 * that is still running is enough to find the other side of a partition.
 */
const lostMax = 32;
/**
 * How many members that have left or were declared dead are remembered. A member that returns after an exclusion
 * receives this list with the application's state.
 */
const departedMax = 64;
/** The link to a node outside the view is dropped when nothing has been sent on it for this long. */
const unusedMs = 15_000;
/** After this many messages without a response, the queue to a peer is dropped. */
const sendsMax = 32;
/** The most peers for which unanswered messages are counted. */
const peersMax = 1_024;

/** Sets the addresses at which meeting.ts looks for other groups of the same name. */
export function learnContacts(group: GroupState, contacts: readonly Address[]): void {
  group.meeting.contacts = contacts.slice(0, contactsMax);
}

/**
 * Stops contacting a former member, because an unrelated deployment may reuse its address, and the two groups could
 * then merge. The member moves from `met`, whose addresses are contacted, to `departed`. An address that is also a seed
 * is still contacted. Does nothing if the member is in the view.
 */
export function forgetMember(
  { table, meeting: { met, departed } }: GroupState,
  id: NodeId,
  why: 'left' | 'dead',
): void {
  if (table?.rankOf(id) !== undefined) return;
  for (const [address, member] of met) if (member.id === id) met.delete(address);
  if (departed.get(id) !== 'dead') departed.set(id, why);
  if (departed.size > departedMax) departed.delete(departed.keys().next().value as NodeId);
}

/** Makes all members forget a member that was declared dead, unless it is still in the view. */
export function announceDead(group: GroupState, id: NodeId): void {
  if (group.table?.rankOf(id) !== undefined) return;
  forgetMember(group, id, 'dead');
  for (const to of group.table?.others ?? []) send(group, to, { kind: 'dead', id });
}

/**
 * Called for each new view. Forgets the members that have left, records the addresses of the current ones, and resets
 * any negotiation with another group.
 */
export function rememberMembers(group: GroupState, table: ViewTable, before: ViewTable | undefined): void {
  const { deadlines, now, meeting } = group;
  for (const [rank, { id }] of before?.view.members.entries() ?? []) {
    if (table.proposal.leavers?.ranks.includes(rank)) forgetMember(group, id, 'left');
  }
  for (const member of table.view.members) {
    if (member.id === group.self.id) continue;
    meeting.departed.delete(member.id);
    // Insert the member anew, so that the former members collect at the front of the map and are evicted first.
    meeting.met.delete(member.address);
    meeting.met.set(member.address, member);
    noteHeard(group, member.address);
  }
  while (meeting.met.size > table.others.length + lostMax) {
    meeting.met.delete(meeting.met.keys().next().value as Address);
  }

  meeting.offer = undefined;
  meeting.tiedSince = undefined;
  meeting.committedUntil = -Infinity;
  // The `meet` deadline makes meeting.ts look for other groups of the same name.
  if (deadlines.get('meet') === undefined) deadlines.set('meet', now);
}

// Peers that never respond. Links retransmit a message until it arrives, so their queues have to be dropped explicitly.

/**
 * Call this before sending a periodic message to a peer that may be gone. Such messages only repeat each other, so the
 * peer's queue is dropped after `sendsMax` of them without a response.
 */
export function noteSending(group: GroupState, to: Address): void {
  const count = (group.sentSinceHeard.get(to) ?? 0) + 1;
  group.sentSinceHeard.delete(to);
  group.sentSinceHeard.set(to, count > sendsMax ? 1 : count);
  if (count > sendsMax) emit(group, { type: 'forget', peer: to });
  if (group.sentSinceHeard.size > peersMax) {
    group.sentSinceHeard.delete(group.sentSinceHeard.keys().next().value as Address);
  }
}

/** The peer has responded, so the count of `noteSending` starts again. */
export function noteHeard(group: GroupState, from: Address): void {
  group.sentSinceHeard.delete(from);
}

/**
 * Called at the end of each step. For each node outside the view that was sent a message, restarts the deadline at
 * which its link is dropped. The links would otherwise keep messages to dead nodes for ever, and they have room for
 * only a few such nodes.
 */
export function watchOutsiders({ effects, table, deadlines, now }: GroupState): void {
  for (const effect of effects) {
    if (effect.type === 'send' && table?.rankAt(effect.to) === undefined) {
      deadlines.set(`unused ${effect.to}`, now + unusedMs);
    }
  }
}
