// The way into a group and the ways out. A membership outlasts its session: see `Departure`.
import { GrpError } from '@grp/core';
import { toWire, trackerError } from '../errors.ts';
import { viewStride } from '../succession.ts';
import { shortKey, type CommandBody } from '../wire/messages.ts';
import { admissionOf, isForeignGroup, isTargetOfBan } from './admission.ts';
import { departureKey, forgetDeparture, saveDeparture, saveGroup, saveSession } from './records.ts';
import {
  groupInfo,
  Session,
  sessionsOf,
  type Departure,
  type Group,
  type MemberActor,
  type Person,
  type Reply,
  type TrackerState,
} from './state.ts';
import { addMember, commitViews, removeMember, sendState, skipForgottenViews, type Removal } from './views.ts';

// Allows some typing errors, and then one attempt per second for each host.
const guesses = { perSecond: 1, burst: 20 };

/**
 * Whether a client joins by itself, because it has a new session. Clients up to 0.5.0 send no `back`, but always `after`
 * and `access`.
 * @throws GrpError TRACKER_NOT_MEMBER if it was expelled meanwhile
 */
export function checkReturn(tracker: TrackerState, session: Session, folded: string, command: CommandBody<'join'>) {
  const departure = tracker.departures.get(departureKey(folded, session));
  const { back, after, access } = command;
  const isReturn = back ?? (after !== undefined && access !== undefined && departure?.id !== session.id);
  if (!isReturn || departure === undefined || !isExpelled(departure)) return isReturn;

  if (back === true) notifyRemoved(tracker, session, departure);
  throw trackerError('TRACKER_NOT_MEMBER', { group: departure.name });
}

/** Adds a session that may join. The command gets its response after the next view. */
export function join(tracker: TrackerState, actor: MemberActor, group: Group, command: CommandBody<'join'>): Reply {
  const { session, answer } = actor;
  const { key, back: isReturn = false } = command;
  const { groupsPerSessionMax: max, groupMembersMax } = tracker.config;
  if (!session.groups.has(group.folded) && session.groups.size >= max) {
    throw trackerError('TRACKER_LIMIT', { max, what: 'channels at a time' });
  }

  const isExpected = takeExpected(tracker, group, session, command);
  const { keyHash, hasKey, retryAfterMs } = tryKey(tracker, group, session, key);

  const respond = (refusal?: GrpError): void => {
    const lacksKey = key !== undefined && keyHash !== group.policy.keyHash;
    if (refusal !== undefined) answer({ error: toWire(refusal) });
    else answer({ ...groupInfo(group), number: group.number, ...(lacksKey && { lacksKey }) });
  };

  if (isInView(tracker, group, session)) {
    // An earlier join has succeeded, but the client has cancelled it or missed its response.
    sendState(tracker, group, session, isReturn);
    respond();
    return 'later';
  }

  const departure = tracker.departures.get(departureKey(group.folded, session));
  const isMember = session.groups.has(group.folded) || (isReturn && departure !== undefined && isAbsent(departure));
  const credentials = { isMember, hasKey, isExpected };
  const admission = admissionOf(group, session, credentials, groupMembersMax);
  if (admission === 'TRACKER_GROUP_KEY' && retryAfterMs > 0) {
    throw trackerError('TRACKER_RATE', { what: 'wrong keys', retryAfterMs });
  }
  if (admission !== 'admitted') {
    if (isMember && isReturn) saveDeparture(tracker, group, session, { reason: 'leave' });
    throw trackerError(admission, { group: group.name });
  }
  if (isForeignGroup(group, session, credentials, command)) throw foreignGroupError(group);

  skipForgottenViews(tracker, group, command.after ?? 0);
  addMember(tracker, group, { session, isBack: false, isReturn, done: [respond] });
  return 'later';
}

/** Members learn whether their key is right, too, so their attempts count as well. */
function tryKey(tracker: TrackerState, group: Group, { host }: Person, key: string | undefined) {
  const bucket = tracker.bucketOf(`guess/${host}`, guesses.burst);
  const retryAfterMs = bucket.wait(tracker.now, guesses);
  const keyHash = key === undefined || retryAfterMs > 0 ? '' : hashGroupKey(tracker, group.folded, key);
  const hasKey = keyHash === group.policy.keyHash;
  if (!hasKey && key !== undefined && group.policy.keyHash !== undefined) bucket.take(tracker.now, guesses);
  return { keyHash, hasKey, retryAfterMs };
}

function foreignGroupError({ name }: Group): GrpError {
  return new GrpError({
    code: 'TRACKER_GROUP_TAKEN',
    kind: 'conflict',
    message: `The channel ${name} was closed, but now it is open or belongs to somebody else. Strangers may be in it.`,
    hint: 'Check its members before you join it again, or use another name.',
  });
}

/** Brings a session back into the view of one of its groups, or tells it that it is out. */
export function rejoin(tracker: TrackerState, group: Group, session: Session): void {
  // In a journal of 0.5.0, a banned moderator can still be in the view.
  if ((isInView(tracker, group, session) || group.joining.has(session.id)) && !isTargetOfBan(group, session)) return;

  const admission = admissionOf(group, session, { isMember: true, hasKey: false }, tracker.config.groupMembersMax);
  if (admission === 'admitted') addMember(tracker, group, { session, isBack: true, isReturn: true, done: [] });
  else if (admission === 'TRACKER_BANNED') expel(tracker, group, [session], { reason: 'ban' });
  else expel(tracker, group, [session], { reason: 'kick', text: 'the group is full' });
}

/** First completes a removal that waits for the next view. */
function isInView(tracker: TrackerState, group: Group, { id }: Session): boolean {
  if (group.leaving.has(id)) commitViews(tracker, group);
  return group.members.has(id);
}

/** Takes a session out of a group, and remembers why. */
export function depart(tracker: TrackerState, group: Group, session: Session, removal: Removal): void {
  saveDeparture(tracker, group, session, removal);
  removeMember(tracker, group, session, removal);
}

/** Removes members, present or absent, in one write of the journal. Each learns it now or when it returns. */
export function expel(tracker: TrackerState, group: Group, people: readonly Person[], removal: Removal): void {
  for (const person of people) {
    const departure = saveDeparture(tracker, group, person, removal);
    if (!(person instanceof Session)) continue;
    notifyRemoved(tracker, person, departure);
    removeMember(tracker, group, person, removal);
    saveSession(tracker, person);
  }
  commitViews(tracker, group);
}

/** A new list `deny` removes nobody from the view, but absent members on it do not return. */
export function expelDenied(tracker: TrackerState, group: Group, by: string): void {
  const isDenied = (person: Person): boolean =>
    admissionOf(group, person, { isMember: false, hasKey: false }, Infinity) === 'TRACKER_BANNED';
  expel(tracker, group, absentOf(tracker, group).filter(isDenied), { reason: 'ban', by });
}

/** For a session whose notices are lost. */
export function repeatRemovals(tracker: TrackerState, session: Session): void {
  for (const departure of tracker.departures.values()) {
    if (departure.id === session.id && isExpelled(departure) && !session.groups.has(departure.group)) {
      notifyRemoved(tracker, session, departure);
    }
  }
}

function notifyRemoved(tracker: TrackerState, session: Session, { name, reason, by, text }: Departure): void {
  tracker.notify([session], 'removed', { group: name, reason, by, text });
}

/** All members of a group, also those that are out of its view because of an outage. Those with a session come last. */
export function peopleOf(tracker: TrackerState, group: Group): readonly Person[] {
  const sessions = [...tracker.sessions.values()].filter(({ groups }) => groups.has(group.folded));
  return [...departuresOf(tracker, group).filter(isAbsent), ...sessions];
}

export function absentOf(tracker: TrackerState, group: Group): readonly Person[] {
  return peopleOf(tracker, group).filter(({ id }) => !group.members.has(id));
}

/** Oldest first. */
export function departuresOf({ departures }: TrackerState, { folded }: Group): readonly Departure[] {
  return [...departures.values()].filter(({ group }) => group === folded);
}

/** The group has ended. Expelled members may still have to learn that they are out. */
export function forgetMembers(tracker: TrackerState, group: Group): void {
  for (const departure of departuresOf(tracker, group)) {
    if (!isExpelled(departure)) forgetDeparture(tracker, departureKey(group.folded, departure));
  }
}

export function isAbsent({ reason }: Departure): boolean {
  return reason === 'lost' || reason === 'reclaimed';
}

function isExpelled({ reason }: Departure): boolean {
  return reason === 'kick' || reason === 'ban';
}

/** The stored form of a group's key. It includes the name, so equal keys of two groups have different hashes. */
export function hashGroupKey(tracker: TrackerState, folded: string, key: string): string {
  return tracker.hashOf(`group-key\0${folded}\0${key}`);
}

// A tracker without a disk forgets its groups. The first member that returns, the founder, recreates a group and names the
// members of its last view. It owns the new group, so it could as well invite them.

export function expectMembers(group: Group, { members = [], after = 0, keyChanges = 0 }: CommandBody<'join'>): void {
  group.founding = { expected: [...members], view: after, keyChanges, keyHash: group.policy.keyHash };
}

/**
 * Takes a person off the founder's list, and returns whether it may pass `access`. Each entry counts once, so a later kick
 * holds.
 *
 * Invariant: the list brings nobody into the group of a founder who may have been removed. Example: Ann kicks Eve, who is
 * offline and then returns first. Ann knows a later view of the tracker, so she stays out, and Eve gets no history.
 */
function takeExpected(tracker: TrackerState, group: Group, { key }: Person, command: CommandBody<'join'>): boolean {
  const { founding } = group;
  const { back, after = 0, keyChanges = 0, secret = false } = command;
  const index = founding?.expected.indexOf(shortKey(key)) ?? -1;
  if (founding === undefined || index < 0) return false;

  founding.expected.splice(index, 1);
  if (back !== true) return false;

  // The founder may have missed a change. Other members can only make the rules stricter.
  const before = group.policy;
  if (keyChanges > founding.keyChanges && before.keyHash === founding.keyHash) group.policy = withoutKey(before);
  if (secret && !before.secret) group.policy = { ...group.policy, secret };
  if (group.policy !== before) {
    saveGroup(tracker, group);
    tracker.notify(sessionsOf(group), 'policy', { group: group.name, info: groupInfo(group) });
  }

  return Math.floor(after / viewStride) <= Math.floor(founding.view / viewStride);
}

function withoutKey(policy: Group['policy']): Group['policy'] {
  const { keyHash, keyChanges = 0, access, ...rest } = policy;
  if (keyHash === undefined) return policy;
  return { ...rest, access: access === 'key' ? 'invite' : access, keyChanges: keyChanges + 1 };
}
