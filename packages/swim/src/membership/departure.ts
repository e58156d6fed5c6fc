import { invariant } from '@grp/core';
import { isLive, type MemberRecord } from './members.ts';
import { reportUnreachedJoiner } from '../detection/reachability.ts';
import { emitMember, type SwimState } from '../protocol/state.ts';

// What happens to a member after it has failed or left, until it is forgotten.

/** The member was declared down or has left. */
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

/** There is a failed member that this one should try to reach. */
export function scheduleHeal({ deadlines, now, config }: SwimState): void {
  if (deadlines.get('heal') === undefined) deadlines.set('heal', now + config.healIntervalMs);
}

/**
 * Somebody says that this member leaves. With `prune`, as from `forget`, it is also removed from the list. A member that
 * is down is forced out: the application gets `leave`, and this node no longer tries to reach it.
 *
 * Invariant: such a member is passed on as failed, never as left. Example: ann is cut off, lists bob as down, and forgets
 * him. The others would believe that bob has left, but they check a failure themselves.
 */
export function noteLeaveIntent(swim: SwimState, name: string, prune: boolean): void {
  const { list, now } = swim;
  const record = list.get(name);
  if (record === undefined) return;
  if (isLive(record.status)) {
    // Without Serf agents, no join intent would cancel it if it belongs to an earlier start.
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
 * Removes the member from the list at once. Its record stays for as long as that of other members that left. Without
 * it, old gossip would add the member again, and a Serf agent that returns would not learn which incarnation it must
 * exceed.
 */
function pruneMember(swim: SwimState, record: MemberRecord): void {
  if (swim.claims.pruned.has(record)) return;
  swim.claims.pruned.add(record);
  emitMember(swim, 'forget', record);
}

/** False for a member that was pruned: kept as one that left, shown to nobody. */
export function isListed(swim: SwimState, record: MemberRecord): boolean {
  return !swim.claims.pruned.has(record);
}

/** All members that the application may see, including this node and those that are gone. */
export function listedMembers(swim: SwimState): MemberRecord[] {
  return [...swim.list.all()].filter((record) => isListed(swim, record));
}

/** If the list is full, forgets the member that has been gone for longest. False: it is full of live members. */
export function makeRoomInList(swim: SwimState): boolean {
  const { list, config, self } = swim;
  if (list.size < config.membersMax) return true;
  if (list.size === list.liveCount) return false;

  const gone = [...list.all()].filter((record) => record !== self && !isLive(record.status));
  forgetMember(swim, gone.reduce((oldest, record) => (record.changedAt < oldest.changedAt ? record : oldest)).name);
  return true;
}

/** Removes a member that is gone from the list. */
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

/** The intent has had its effect. Its time still counts against older intents. */
function endLeaveIntent(swim: SwimState, name: string): void {
  const status = swim.intents.statuses.get(name);
  if (status?.leaving === true) swim.intents.statuses.set(name, { time: status.time, leaving: false });
}
