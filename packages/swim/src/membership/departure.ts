// Handles a member from the time it is declared down or leaves until it is forgotten.
//
// A departed member stays in the list for `forgetDownMs` or `forgetLeftMs`, so that stale gossip cannot add it again
// and so that this node can try to reconnect to a failed one. Two things can happen to it before then:
// - It is "forced out": it was down, and a leave intent (serf/intents.ts) changes its status to `left`.
// - It is "pruned": it is hidden from the application, although its record stays. `swim.forget()` causes both.
import { invariant } from '@grp/core';
import { isLive, type MemberRecord } from './members.ts';
import { reportUnreachedJoiner } from '../detection/reachability.ts';
import { emitMember, type SwimState } from '../protocol/state.ts';

/** Cleans up after a member was declared down or has left, and schedules when it is forgotten. */
export function afterDeparture(swim: SwimState, record: MemberRecord): void {
  const { deadlines, now, config } = swim;
  invariant(record !== swim.self && !isLive(record.status), 'only another member that is down or has left is gone');
  endLeaveIntent(swim, record.name);
  reportUnreachedJoiner(swim, record);
  swim.coordinates.forget(record.name);
  const keptMs = record.status === 'left' ? config.forgetLeftMs : config.forgetDownMs;
  deadlines.set(`forget:${record.name}`, now + keptMs);
  if (record.status === 'down') scheduleHeal(swim);
}

/** Schedules the next attempt to reach a failed member (`heal` in reconnect.ts), unless one is already scheduled. */
export function scheduleHeal({ deadlines, now, config }: SwimState): void {
  if (deadlines.get('heal') === undefined) deadlines.set('heal', now + config.healIntervalMs);
}

/**
 * Applies a leave intent to a member. A live member keeps its status, and if the cluster has Serf agents, the intent is
 * saved until the member's dead claim arrives. A member that is down is forced out: the application gets `leave`, and
 * this node stops trying to reach it. With `prune`, a departed member is also pruned.
 *
 * A member that was forced out is reported to peers as failed, never as left, because peers verify a failure but simply
 * believe a leave. For example, ann is cut off, lists bob as down, and forgets him. If she later reported that he had
 * left, the others would remove him although he is running.
 */
export function noteLeaveIntent(swim: SwimState, name: string, { prune }: { prune: boolean }): void {
  const { list, now } = swim;
  const record = list.get(name);
  if (record === undefined) return;
  if (isLive(record.status)) {
    // The intent may predate a restart of the member, in which case a join intent must cancel it. Join intents are only
    // sent while the cluster has Serf agents, so without agents the leave intent is ignored.
    if (list.hasSerfAgents) swim.claims.leaveIntents.set(name, { prune });
    return;
  }
  if (record.status === 'down') {
    list.setStatus(record, 'left', record.incarnation, now);
    record.isForcedOut = true;
    emitMember(swim, 'leave', record);
    afterDeparture(swim, record);
  }
  if (prune) pruneMember(swim, record);
}

/**
 * Hides a departed member from the application immediately. Its record stays as long as that of any member that left.
 * Without the record, stale gossip would add the member again, and a Serf agent that returns would not learn which
 * incarnation it must exceed.
 */
function pruneMember(swim: SwimState, record: MemberRecord): void {
  if (swim.claims.pruned.has(record)) return;
  swim.claims.pruned.add(record);
  emitMember(swim, 'forget', record);
}

/** Whether the application may see this member, which is the case unless it was pruned. */
export function isListed(swim: SwimState, record: MemberRecord): boolean {
  return !swim.claims.pruned.has(record);
}

/** All members that the application may see, including this node and departed members. */
export function listedMembers(swim: SwimState): MemberRecord[] {
  return [...swim.list.all()].filter((record) => isListed(swim, record));
}

/** If the list is full, forgets the member that departed longest ago. Returns false if all its members are live. */
export function makeRoomInList(swim: SwimState): boolean {
  const { list, config, self } = swim;
  if (list.size < config.membersMax) return true;
  if (list.size === list.liveCount) return false;

  const gone = [...list.all()].filter((record) => record !== self && !isLive(record.status));
  forgetMember(swim, gone.reduce((oldest, record) => (record.changedAt < oldest.changedAt ? record : oldest)).name);
  return true;
}

/** Deletes the record of a departed member. The application gets `forget`, unless it already did at a prune. */
export function forgetMember(swim: SwimState, name: string): void {
  const { list, claims, intents } = swim;
  const record = list.get(name);
  invariant(record !== undefined && !isLive(record.status), 'only a member that is gone is forgotten');
  claims.claimants.delete(record);
  claims.leaveIntents.delete(name);
  swim.deadlines.delete(`forget:${name}`);
  list.forget(record);
  if (!claims.pruned.delete(record)) emitMember(swim, 'forget', record);
  intents.statuses.delete(name);
}

/** Marks the member's leave intent as used. Its Lamport time is kept, so that older intents are still ignored. */
function endLeaveIntent(swim: SwimState, name: string): void {
  const status = swim.intents.statuses.get(name);
  if (status?.leaving === true) swim.intents.statuses.set(name, { time: status.time, leaving: false });
}
