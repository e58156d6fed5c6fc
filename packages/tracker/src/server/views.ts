import { below, defined, type NodeId } from '@grp/core';
import { utf8 } from '@grp/core/wire';
import { trackerError } from '../errors.ts';
import { viewStride } from '../succession.ts';
import { signTicket } from '../ticket.ts';
import { lineBytesMax, type LeaveReason, type TrackerMember } from '../wire/messages.ts';
import { departureKey, forgetDeparture, memberKey, saveGroup, saveSession, viewKey } from './records.ts';
import {
  groupInfo,
  sessionsOf,
  type Group,
  type Joining,
  type Leaving,
  type Session,
  type TrackerState,
} from './state.ts';

// The next view of a group, and what its members are told.

/** Bytes for the content of one notice. */
const noticeBytesMax = lineBytesMax - 1_024;

/** A client could send any number as `after`. With this limit, 2^53 is never reached. */
const afterMax = 2 ** 48;

/**
 * An earlier group with this name has used the numbers up to `after`, and this client ignores views with them. Members that
 * return later may know higher ones, also from another restart, so the tracker skips a random number of further views.
 */
export function skipForgottenViews({ options }: TrackerState, group: Group, after: number): void {
  if (after <= Math.max(group.number, group.forgottenNumber ?? 0) || after > afterMax) return;
  group.forgottenNumber = after + (100 + below(options.random, 900)) * viewStride;
}

/** Puts a session into a group with the next view. */
export function addMember(tracker: TrackerState, group: Group, joiner: Joining): void {
  const { session, done } = joiner;
  session.groups.set(group.folded, group);
  const earlier = group.joining.get(session.id);
  if (earlier === undefined) group.joining.set(session.id, joiner);
  else earlier.done.push(...done);
  schedule(tracker, group);
}

export interface Removal {
  readonly reason: LeaveReason;
  readonly by?: string;
  readonly text?: string;
  readonly done?: () => void;
  /** The member returns to the group when its session is resumed. */
  readonly mayReturn?: boolean;
}

/** Takes a session out of a group with the next view. */
export function removeMember(tracker: TrackerState, group: Group, session: Session, removal: Removal): void {
  const { reason, text = '', done = () => {}, mayReturn = false } = removal;
  const { id } = session;
  if (!mayReturn) {
    session.groups.delete(group.folded);
    session.ticketsAt.delete(group.folded);
  }
  const joining = group.joining.get(id);
  group.joining.delete(id);
  if (joining?.isBack === true) saveSession(tracker, session);
  for (const call of joining?.done ?? []) call(trackerError('TRACKER_NOT_MEMBER', { group: group.name }));
  if (!group.members.has(id)) return done();
  const earlier = group.leaving.get(id);
  if (earlier === undefined) group.leaving.set(id, { reason, text, done: [done] });
  else earlier.done.push(done);
  schedule(tracker, group);
}

function schedule({ deadlines, now, config }: TrackerState, { folded, viewedAt, members, changes }: Group): void {
  if (deadlines.get(`view/${folded}`) !== undefined) return;
  // If several members joined with the last view, more of them will follow.
  const paceMs = (config.viewPaceMs * members.size * (changes > 1 ? 10 : 1)) / 100;
  deadlines.set(`view/${folded}`, Math.max(now + config.viewDelayMs, viewedAt + paceMs));
}

/** Creates the next views. Each contains as many changes as fit into one notice. */
export function commitViews(tracker: TrackerState, group: Group): void {
  tracker.deadlines.delete(`view/${group.folded}`);
  while (group.joining.size > 0 || group.leaving.size > 0) commitView(tracker, group);
}

function commitView(tracker: TrackerState, group: Group): void {
  const number = (Math.floor(Math.max(group.number, group.forgottenNumber ?? 0) / viewStride) + 1) * viewStride;
  let room = noticeBytesMax;
  const leaving: (readonly [NodeId, Leaving])[] = [];
  for (const [id, leaver] of group.leaving) {
    room -= sizeOf({ ...leaver, nick: group.members.get(id)?.session.nick }) + 80;
    if (room < 0 && leaving.length > 0) break;
    leaving.push([id, leaver]);
  }
  const joining: Joining[] = [];
  for (const joiner of group.joining.values()) {
    room -= sizeOf(memberOf(group, joiner.session, number)) + 40;
    if (room < 0 && joining.length + leaving.length > 0) break;
    joining.push(joiner);
  }
  for (const [id] of leaving) group.leaving.delete(id);
  for (const { session } of joining) group.joining.delete(session.id);
  install(tracker, group, number, joining, leaving);
}

/** Uses a view on which members agreed without the tracker. */
export function adoptView(tracker: TrackerState, group: Group, number: number, removed: readonly NodeId[]): void {
  const gone: Leaving = { reason: 'agreed', text: '', done: [] };
  const leavers = removed.map((id) => [id, group.leaving.get(id) ?? gone] as const);
  for (const id of removed) group.leaving.delete(id);
  tracker.counts.adopted++;
  install(tracker, group, number, [], leavers);
}

function install(
  tracker: TrackerState,
  group: Group,
  number: number,
  joining: readonly Joining[],
  leaving: readonly (readonly [NodeId, Leaving])[],
): void {
  const { name, folded, members, number: base } = group;
  const removed: { readonly session: Session; readonly leaver: Leaving }[] = [];
  for (const [id, leaver] of leaving) {
    const session = members.get(id)?.session;
    if (session === undefined) continue;
    members.delete(id);
    session.notices.dropViews(name);
    tracker.persist(memberKey(folded, id), undefined);
    removed.push({ session, leaver });
    // Deletes an ended session when no view contains it any more.
    if (--session.viewCount === 0 && !tracker.sessions.has(id)) saveSession(tracker, session);
    else if (session.state === 'here' && session.groups.has(folded)) saveSession(tracker, session); // it may return
  }
  const stayed = sessionsOf(group);
  for (const { session, isBack } of joining) {
    members.set(session.id, { session, since: number });
    session.viewCount++;
    tracker.persist(memberKey(folded, session.id), { since: number });
    forgetDeparture(tracker, departureKey(folded, session));
    if (isBack) saveSession(tracker, session);
  }
  group.number = number;
  group.viewedAt = tracker.now;
  group.changes = joining.length + leaving.length;
  tracker.persist(viewKey(folded), { number });
  noteEmpty(tracker, group);
  tracker.counts.views++;
  const came = joining.map(({ session, isBack }) => ({ member: memberOf(group, session, number), back: isBack }));
  const left = removed.map(({ session: { id, nick }, leaver: { reason, text } }) => ({
    id,
    nick,
    reason,
    ...(text !== '' && { text }),
  }));
  tracker.notify(stayed, 'view', { group: name, number, base, joined: came, left });
  for (const { session, isReturn } of joining) sendState(tracker, group, session, isReturn);
  tracker.log('info', 'tracker.view', { group: name, number, members: members.size });
  for (const [, { done }] of leaving) for (const call of done) call();
  for (const { done } of joining) for (const call of done) call();
}

function noteEmpty(tracker: TrackerState, group: Group): void {
  const isEmpty = group.members.size === 0;
  if (isEmpty === (group.emptySince !== undefined)) return;
  group.emptySince = isEmpty ? tracker.stamp : undefined;
  if (isEmpty) tracker.deadlines.set(`group/${group.folded}`, tracker.now + tracker.config.groupKeepMs);
  else tracker.deadlines.delete(`group/${group.folded}`);
  saveGroup(tracker, group);
}

/** Informs a group, or all groups of the member, about its new data. */
export function memberChanged(tracker: TrackerState, session: Session, groups: Iterable<Group>): void {
  for (const group of groups) {
    const since = group.members.get(session.id)?.since;
    if (since === undefined) continue;
    tracker.notify(sessionsOf(group), 'member', { group: group.name, member: memberOf(group, session, since) });
  }
}

export function memberOf(group: Group, session: Session, since: number): TrackerMember {
  const { id, nick, key, address, reflexive, away } = session;
  return { id, nick, key, address, since, role: group.roles.get(key) ?? 'member', ...defined({ reflexive, away }) };
}

/** Sends new tickets if they are missing or have passed half of their time, or if the clock was set. */
export function sendTickets(tracker: TrackerState, session: Session): void {
  const { config, wallMs, options, counts } = tracker;
  const { id, nick, key, address, reflexive = '', ticketsAt } = session;
  for (const { name: group, folded, members, roles, number: view } of session.groups.values()) {
    const isFresh = Math.abs(wallMs - (ticketsAt.get(folded) ?? -Infinity)) < config.ticketMs / 2;
    if (isFresh || !members.has(id)) continue;
    ticketsAt.set(folded, wallMs);
    counts.tickets++;
    const expiresAt = wallMs + config.ticketMs;
    const member = { group, id, nick, key, address, reflexive, role: roles.get(key) ?? 'member' };
    tracker.notify([session], 'ticket', { group, ticket: signTicket({ ...member, view, expiresAt }, options.signer) });
  }
}

/** Sends the whole present state of a group. A newcomer finds the settings in the response to its join. */
export function sendState(tracker: TrackerState, group: Group, session: Session, isReturn: boolean): void {
  if (isReturn) tracker.notify([session], 'policy', { group: group.name, info: groupInfo(group), back: true });
  sendSnapshot(tracker, group, session);
  session.ticketsAt.delete(group.folded);
  sendTickets(tracker, session);
}

/** Sends the whole view, in as many lines as necessary. */
export function sendSnapshot(tracker: TrackerState, group: Group, session: Session): void {
  const { name, number } = group;
  const parts = pack([...group.members.values()].map((member) => memberOf(group, member.session, member.since)));
  for (const [part, members] of parts.entries()) {
    tracker.notify([session], 'members', { group: name, number, part, parts: parts.length, members });
  }
}

/** Splits a list into parts that each fit into one notice. Returns at least one part, which can be empty. */
export function pack<Item>(items: readonly Item[], bytesMax = noticeBytesMax): readonly (readonly Item[])[] {
  const parts: Item[][] = [[]];
  let room = bytesMax;
  for (const item of items) {
    const size = sizeOf(item) + 1;
    let part = parts.at(-1) as Item[];
    if (size > room && part.length > 0) {
      part = [];
      parts.push(part);
      room = bytesMax;
    }
    part.push(item);
    room -= size;
  }
  return parts;
}

function sizeOf(value: unknown): number {
  return utf8(JSON.stringify(value) ?? '').length;
}
