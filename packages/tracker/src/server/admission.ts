// Who may be in a group. These functions change nothing.
import { hostOfPattern } from '../hosts.ts';
import { namedMembersMax, type CommandBody, type GroupRole } from '../wire/messages.ts';
import type { Group, Person } from './state.ts';

export const ranks: Readonly<Record<GroupRole, number>> = { member: 0, voice: 1, moderator: 2, owner: 3 };

/** What somebody has who wants to be in a group. */
interface Credentials {
  /** It was in the group, and nothing but an outage has removed it. */
  readonly isMember: boolean;
  readonly hasKey: boolean;
  /** The member that has recreated the group knows it as a member. */
  readonly isExpected?: boolean;
}

type Admission = 'admitted' | 'TRACKER_BANNED' | 'TRACKER_GROUP_FULL' | 'TRACKER_GROUP_KEY' | 'TRACKER_INVITE_ONLY';

/** The largest view of `@grp/ordering`. If a group's limit protects this size, nobody may exceed it. */
const orderedMembersMax = 256;

/**
 * Decides on a join, on a return, and on an absent member when a rule changes.
 *
 * Invariant: an outage costs no member its place. Only a command does, at the time when it is given. Example: Bob joins an
 * open group, which then becomes invite-only. After an hour offline, he needs no invitation.
 */
export function admissionOf(group: Group, person: Person, given: Credentials, membersMax: number): Admission {
  const { access, allow, deny, limit } = group.policy;
  const isNewcomer = !given.isMember && rankOf(group, person) < ranks.moderator;
  if (isNewcomer ? isBanned(group, person) || isListed(deny, person) : isTargetOfBan(group, person)) {
    return 'TRACKER_BANNED';
  }

  const placesOfMembers = limit <= orderedMembersMax ? orderedMembersMax : membersMax;
  const places = isNewcomer && given.isExpected !== true ? limit : placesOfMembers;
  if (group.members.size + group.joining.size >= Math.min(places, membersMax)) return 'TRACKER_GROUP_FULL';

  if (!isNewcomer || access === 'open' || group.invited.has(person.folded)) return 'admitted';
  if (given.isExpected === true) return 'admitted';
  if (access === 'key') return given.hasKey ? 'admitted' : 'TRACKER_GROUP_KEY';
  return access === 'allow' && isListed(allow, person) ? 'admitted' : 'TRACKER_INVITE_ONLY';
}

/**
 * Whether a client would return from a closed group into another one that has only the same name.
 *
 * Invariant: a return never brings the history and the messages of a closed group to a stranger. Example: the tracker
 * restarts without a disk, and Eve creates the group first. Ann stays out, even if Eve closes the group and invites her.
 */
export function isForeignGroup(
  group: Group,
  person: Person,
  given: Credentials,
  command: CommandBody<'join'>,
): boolean {
  const { back, access = 'open', members } = command;
  if (back !== true || access === 'open') return false;
  if (given.isMember || group.roles.has(person.key)) return false;
  if (group.policy.access === 'open') return true;

  if (access === 'key' && given.hasKey) return false;
  if (group.founder === undefined || members?.includes(group.founder) === true) return false;

  // Clients up to 0.5.0 name no members, and the list of a large group is cut. Then the founder's list must do.
  const namesAll = members !== undefined && members.length < namedMembersMax;
  return namesAll || given.isExpected !== true;
}

/** A ban covers nick, key and host. Moderators are exempt from the bans of other people. */
export function isBanned(group: Group, person: Person): boolean {
  const { folded, key, host } = person;
  if (rankOf(group, person) >= ranks.moderator) return false;
  return group.bans.some((ban) => ban.folded === folded || ban.key === key || ban.host === host);
}

/** A ban without a key does not mean an owner, because a moderator could otherwise ban one who is absent. */
export function isTargetOfBan({ bans, roles }: Group, { folded, key }: Person): boolean {
  return bans.some((ban) => (ban.key === '' ? ban.folded === folded && roles.get(key) !== 'owner' : ban.key === key));
}

/** 0 for a member, 3 for an owner. The role of a banned person does not count. */
export function rankOf(group: Group, person: Person): number {
  const role = group.roles.get(person.key);
  return role === undefined || isTargetOfBan(group, person) ? ranks.member : ranks[role];
}

function isListed(patterns: readonly string[], { folded, key, host }: Person): boolean {
  return patterns.some((pattern) => pattern === folded || pattern === `key:${key}` || hostOfPattern(pattern) === host);
}
