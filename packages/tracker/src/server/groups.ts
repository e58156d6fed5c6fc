import { defined, GrpError, sanitizeText, type NodeId } from '@grp/core';
import { receiverError, trackerError } from '../errors.ts';
import { checkName, foldName } from '../names.ts';
import { checkSuccession } from '../succession.ts';
import {
  shortKey,
  shownLimits,
  textLimits,
  type CommandBody,
  type GroupRole,
  type PolicyChange,
} from '../wire/messages.ts';
import { isTrackerHost } from '../hosts.ts';
import { isBanned, isTargetOfBan, rankOf, ranks } from './admission.ts';
import {
  absentOf,
  checkReturn,
  depart,
  departuresOf,
  expectMembers,
  expel,
  expelDenied,
  forgetMembers,
  hashGroupKey,
  isAbsent,
  join,
  peopleOf,
  rejoin,
} from './membership.ts';
import { departureKey, floorKey, groupKey, saveGroup, totalsKey, viewKey } from './records.ts';
import {
  groupInfo,
  isExpired,
  lineOf,
  newGroup,
  sessionsOf,
  type Actor,
  type Group,
  type MemberActor,
  type Person,
  type Reply,
  type Session,
  type TrackerState,
} from './state.ts';
import { adoptView, memberChanged, memberOf, pack, sendSnapshot, sendTickets } from './views.ts';

// The commands about groups.

/** Finds a group. A secret group is unknown to everybody who is not a member. @throws GrpError TRACKER_GROUP_UNKNOWN */
function findGroup({ groups }: TrackerState, { session, isAdmin }: Actor, name: string): Group {
  const group = groups.get(foldName(name));
  const isHidden = group?.policy.secret === true && !isAdmin && session !== undefined && !knows(group, session);
  if (group === undefined || isHidden) throw unknownGroup(name);
  return group;
}

function knows(group: Group, session: Session): boolean {
  return (
    session.groups.has(group.folded) || group.invited.has(session.folded) || rankOf(group, session) >= ranks.moderator
  );
}

function unknownGroup(name: string): GrpError {
  return trackerError('TRACKER_GROUP_UNKNOWN', { group: shown(name) });
}

function shown(name: string): string {
  return sanitizeText(name, { lengthMax: 32 });
}

/** Folding can make a text longer than the journal allows. No valid nick is that long. */
function foldNick(nick: string): string {
  return foldName(nick).slice(0, 512);
}

/** Finds a group of this session. @throws GrpError TRACKER_NOT_MEMBER */
function ownGroup({ id, groups }: Session, name: string): Group {
  const group = groups.get(foldName(name));
  if (group?.members.has(id) === true) return group;
  throw trackerError('TRACKER_NOT_MEMBER', { group: group?.name ?? '' });
}

/** Also finds an absent member. @throws GrpError TRACKER_MEMBER_UNKNOWN */
function findMember(tracker: TrackerState, group: Group, nick: string): Person {
  const folded = foldNick(nick);
  const member = peopleOf(tracker, group).findLast((person) => person.folded === folded);
  if (member !== undefined) return member;
  throw trackerError('TRACKER_MEMBER_UNKNOWN', { group: group.name });
}

/** `allowed` if the actor has this role or a higher one, otherwise the code of the error. */
function checkRole(group: Group, { session, isAdmin }: Actor, role: GroupRole) {
  const rank = isAdmin ? Infinity : session === undefined ? -1 : rankOf(group, session);
  const isInside = rank >= ranks.moderator || session?.groups.has(group.folded) === true;
  if (isInside && rank >= ranks[role]) return 'allowed';
  return isInside ? 'TRACKER_NOT_ALLOWED' : 'TRACKER_NOT_MEMBER';
}

/** @throws GrpError TRACKER_NOT_ALLOWED, TRACKER_NOT_MEMBER */
function requireRole(group: Group, actor: Actor, role: GroupRole): void {
  const problem = checkRole(group, actor, role);
  if (problem !== 'allowed') throw trackerError(problem, { group: group.name });
}

/** A moderator can remove only members with a lower role. @throws GrpError TRACKER_NOT_ALLOWED, TRACKER_NOT_MEMBER */
function requireAbove(group: Group, actor: Actor, target: Person): void {
  requireRole(group, actor, 'moderator');
  const { session, isAdmin } = actor;
  if (!isAdmin && session !== undefined && rankOf(group, session) <= rankOf(group, target)) {
    throw trackerError('TRACKER_NOT_ALLOWED', { group: group.name });
  }
}

function byWhom({ session }: Actor): string {
  return session?.nick ?? 'the tracker';
}

export function safeReason(text = ''): string {
  return sanitizeText(text, { lengthMax: textLimits.reason }).trim();
}

function safeTopic(text: string): string {
  return sanitizeText(text, { lengthMax: textLimits.topic }).trim();
}

export function create(tracker: TrackerState, actor: Actor, command: CommandBody<'create'>): Reply {
  const { group, ownerToken } = makeGroup(tracker, actor, command);
  const [unreserved = []] = pack(unreservedOf(tracker, group), listsBytesMax);
  return { ...groupInfo(group), ownerToken, ...(unreserved.length > 0 && { unreserved }) };
}

/** Joins a group, and first creates it if it does not exist and the command allows this. */
export function joinOrCreate(tracker: TrackerState, actor: MemberActor, given: CommandBody<'join'>): Reply {
  const folded = foldName(given.group);
  const command = { ...given, back: checkReturn(tracker, actor.session, folded, given) };

  // Not `findGroup`, because a client with the key or an invitation can join a secret group.
  const group = tracker.groups.get(folded);
  if (group === undefined) {
    if (command.create !== true) throw unknownGroup(command.group);
    const { group: name, order, isis, key, limit, secret, access = key === undefined ? 'open' : 'key' } = command;
    const made = makeGroup(tracker, actor, { group: name, access, ...defined({ order, isis, key, limit, secret }) });
    if (command.back) expectMembers(made.group, command);
    const answer: Actor['answer'] = (body) => actor.answer({ ...body, ownerToken: made.ownerToken });
    return join(tracker, { ...actor, answer }, made.group, command);
  }
  try {
    return join(tracker, actor, group, command);
  } catch (cause) {
    // A refusal must not reveal that a secret group exists.
    const isHidden = group.policy.secret && !knows(group, actor.session);
    const revealsGroup = cause instanceof GrpError && cause.code !== 'TRACKER_RATE';
    throw isHidden && revealsGroup ? unknownGroup(command.group) : cause;
  }
}

export function leave(tracker: TrackerState, actor: MemberActor, { group: name, reason }: CommandBody<'leave'>): Reply {
  const { session, answer } = actor;
  const group = tracker.groups.get(foldName(name));
  const departure = tracker.departures.get(departureKey(foldName(name), session));
  const isMember = session.groups.has(foldName(name)) || (departure !== undefined && isAbsent(departure));
  if (group === undefined || !isMember) throw trackerError('TRACKER_NOT_MEMBER', { group: shown(name) });

  depart(tracker, group, session, { reason: 'leave', text: safeReason(reason), done: () => answer({}) });
  return 'later';
}

export function policy(
  tracker: TrackerState,
  actor: Actor,
  command: CommandBody<'policy'> & { readonly do?: 'policy' },
): Reply {
  const { do: _verb, group: name, after = 0, ...change } = command;
  const group = findGroup(tracker, actor, name);
  if (Object.keys(change).length > 0) {
    requireRole(group, actor, 'owner');
    changePolicy(tracker, group, change);
    saveGroup(tracker, group);
    tracker.notify(sessionsOf(group), 'policy', { group: group.name, info: groupInfo(group) });
    if (change.deny !== undefined) expelDenied(tracker, group, byWhom(actor));
  }

  const isModerator = checkRole(group, actor, 'moderator') === 'allowed';
  return { ...groupInfo(group), ...(isModerator && pageOfLists(tracker, group, after)) };
}

/** The rest of a line is for the group's name and topic. */
const listsBytesMax = 6_000;

/** The entries of each list from the index `after` on, as many as fit into a response. */
function pageOfLists(tracker: TrackerState, group: Group, after: number) {
  const { allow, deny, allowTyped = allow, denyTyped = deny } = group.policy;
  const nicksOf = (items: Iterable<{ readonly nick: string }>) => [...new Set(Array.from(items, ({ nick }) => nick))];
  const lists = Object.entries({
    allow: allowTyped,
    deny: denyTyped,
    bans: nicksOf(group.bans),
    invited: nicksOf(group.invited.values()),
    absent: nicksOf(absentOf(tracker, group)),
    unreserved: unreservedOf(tracker, group),
  });

  const rows = Array.from({ length: shownLimits.count }, (_, row) =>
    lists.flatMap(([, list]) => list[after + row] ?? []),
  );
  const next = after + (pack(rows, listsBytesMax)[0]?.length ?? 0);
  const pageOf = (list: readonly string[]) =>
    list.slice(after, next).map((entry) => entry.slice(0, shownLimits.length));
  return {
    ...Object.fromEntries(lists.map(([name, list]) => [name, pageOf(list)])),
    ...(lists.some(([, list]) => list.length > next) && { next }),
  };
}

/** The allowed nicks that anybody can take. */
function unreservedOf(tracker: TrackerState, { policy: { allow, allowTyped = allow } }: Group): readonly string[] {
  return allowTyped.filter((pattern) => {
    const known = tracker.nicks.get(foldNick(pattern));
    return isNickPattern(pattern) && (known?.reserved === undefined || isExpired(tracker, known));
  });
}

export function topic(tracker: TrackerState, actor: Actor, { group: name, text }: CommandBody<'topic'>): Reply {
  const group = findGroup(tracker, actor, name);
  if (text !== undefined) {
    requireRole(group, actor, group.policy.moderated ? 'moderator' : 'member');
    group.topic = safeTopic(text);
    saveGroup(tracker, group);
    tracker.notify(sessionsOf(group), 'topic', { group: group.name, text: group.topic, by: byWhom(actor) });
  }
  return { topic: group.topic };
}

export function role(tracker: TrackerState, actor: Actor, command: CommandBody<'role'>): Reply {
  const group = findGroup(tracker, actor, command.group);
  const targets = targetsOfRole(tracker, group, command);
  const highestRank = Math.max(ranks[command.role], ...targets.map((target) => rankOf(group, target)));
  requireRole(group, actor, highestRank >= ranks.moderator ? 'owner' : 'moderator');
  for (const key of new Set(targets.map((target) => target.key))) setRole(tracker, group, key, command.role);
  return {};
}

/**
 * Only a member can get a higher role, but a role can also be taken from those who have had this nick. Example: the
 * moderator Bob quits, and somebody else joins as Bob. The role `member` for Bob then means the first one.
 * @throws GrpError TRACKER_MEMBER_UNKNOWN
 */
function targetsOfRole(
  tracker: TrackerState,
  group: Group,
  { nick, role: to }: CommandBody<'role'>,
): readonly Person[] {
  const folded = foldNick(nick);
  const hasNick = (person: Person): boolean => person.folded === folded;
  const member = peopleOf(tracker, group).findLast(hasNick);
  if (member !== undefined && (to !== 'member' || group.roles.has(member.key))) return [member];

  const users = [...departuresOf(tracker, group).filter(hasNick), lastUserOf(tracker, group, nick)];
  const demoted = users.filter((person) => rankOf(group, person) > ranks[to]);
  return demoted.length > 0 ? demoted : [findMember(tracker, group, nick)];
}

export function kick(tracker: TrackerState, actor: Actor, command: CommandBody<'kick'>): Reply {
  const group = findGroup(tracker, actor, command.group);
  const target = findMember(tracker, group, command.nick);
  requireAbove(group, actor, target);

  if (group.invited.delete(target.folded)) saveGroup(tracker, group);
  // Absent members can have the same nick, with other keys.
  const hit = peopleOf(tracker, group).filter(
    (one) => one.folded === target.folded && rankOf(group, one) <= rankOf(group, target),
  );
  expel(tracker, group, hit, { reason: 'kick', by: byWhom(actor), text: safeReason(command.reason) });
  return {};
}

export function ban(tracker: TrackerState, actor: Actor, command: CommandBody<'ban'>): Reply {
  const group = findGroup(tracker, actor, command.group);
  const target = lastUserOf(tracker, group, command.nick);
  requireAbove(group, actor, target);

  // A nick can have several entries, so a second ban only adds to the first.
  const { nick, folded, key } = target;
  const host = target.host === '' || isTrackerHost(target.host) ? undefined : target.host;
  const isKnown = group.bans.some(
    (old) => old.folded === folded && (key === '' || (old.key === key && old.host === host)),
  );
  const { listedMax: max } = tracker.config;
  if (!isKnown && group.bans.length >= max) throw trackerError('TRACKER_LIMIT', { max, what: 'bans' });
  if (!isKnown) group.bans = [...group.bans, { nick, folded, key, ...defined({ host }) }];
  group.roles.delete(key);
  group.invited.delete(folded);
  saveGroup(tracker, group);

  const hit = peopleOf(tracker, group).filter((person) => isBanned(group, person));
  expel(tracker, group, hit, { reason: 'ban', by: byWhom(actor), text: safeReason(command.reason) });
  const [others = []] = pack(
    hit.flatMap((one) => (one.folded === folded ? [] : [one.nick])).slice(0, shownLimits.count),
  );
  return { ...defined({ host }), ...(others.length > 0 && { others }) };
}

/** Who has this nick, or had it last in this group. What the tracker does not know is empty. */
function lastUserOf(tracker: TrackerState, group: Group, nick: string): Person {
  const folded = foldNick(nick);
  const { session, reserved } = tracker.nicks.get(folded) ?? {};
  const former = departuresOf(tracker, group).findLast(
    (one) => one.folded === folded && one.key === (reserved?.key ?? one.key),
  );
  return (
    session ?? former ?? { id: '' as NodeId, nick: shown(nick) || '?', folded, key: reserved?.key ?? '', host: '' }
  );
}

function notListed(what: 'ban' | 'invitation', nick: string, group: Group): GrpError {
  return new GrpError({
    code: 'TRACKER_MEMBER_UNKNOWN',
    kind: 'not-found',
    message: `${group.name} has no ${what} for ${shown(nick)}.`,
    hint: what === 'ban' ? 'A ban of an address has the nick of the member that was banned.' : 'Check the nick.',
  });
}

export function unban(tracker: TrackerState, actor: Actor, { group: name, nick }: CommandBody<'unban'>): Reply {
  const group = findGroup(tracker, actor, name);
  requireRole(group, actor, 'moderator');
  const left = group.bans.filter(({ folded }) => folded !== foldNick(nick));
  if (left.length === group.bans.length) throw notListed('ban', nick, group);
  group.bans = left;
  saveGroup(tracker, group);
  return {};
}

export function invite(tracker: TrackerState, actor: Actor, { group: name, nick }: CommandBody<'invite'>): Reply {
  const group = findGroup(tracker, actor, name);
  requireRole(group, actor, group.policy.access === 'open' ? 'member' : 'moderator');
  const folded = foldNick(nick);
  const { listedMax: max } = tracker.config;
  if (group.invited.size >= max && !group.invited.has(folded)) {
    throw trackerError('TRACKER_LIMIT', { max, what: 'invitations' });
  }

  if (checkRole(group, actor, 'moderator') === 'allowed') group.invited.set(folded, { nick: shown(nick) });
  else if (!group.invited.has(folded)) group.invited.set(folded, { nick: shown(nick), byMember: byWhom(actor) });
  saveGroup(tracker, group);
  const guest = tracker.nicks.get(folded)?.session;
  if (guest !== undefined) tracker.notify([guest], 'invite', { group: group.name, by: byWhom(actor) });
  return { isHere: guest !== undefined };
}

export function uninvite(tracker: TrackerState, actor: Actor, { group: name, nick }: CommandBody<'uninvite'>): Reply {
  const group = findGroup(tracker, actor, name);
  requireRole(group, actor, 'moderator');
  if (!group.invited.delete(foldNick(nick))) throw notListed('invitation', nick, group);
  saveGroup(tracker, group);
  return {};
}

export function claim(tracker: TrackerState, { session }: MemberActor, command: CommandBody<'claim'>): Reply {
  const group = tracker.groups.get(foldName(command.group));
  if (group === undefined || tracker.hashOf(command.ownerToken) !== group.ownerHash) {
    throw trackerError('TRACKER_OWNER_TOKEN', { group: shown(command.group) });
  }
  if (isTargetOfBan(group, session)) throw trackerError('TRACKER_BANNED', { group: group.name });

  setRole(tracker, group, session.key, 'owner');
  for (const [key, held] of group.roles) {
    if (held === 'owner' && key !== session.key) setRole(tracker, group, key, 'moderator');
  }
  return {};
}

export function drop(tracker: TrackerState, actor: Actor, { group: name }: CommandBody<'drop'>): Reply {
  const group = findGroup(tracker, actor, name);
  requireRole(group, actor, 'owner');
  forgetGroup(tracker, group, byWhom(actor));
  return {};
}

/** Deletes a group that has been empty for too long. Nobody has removed its absent members, so they may create it again. */
export function expireGroup(tracker: TrackerState, group: Group): void {
  forgetMembers(tracker, group);
  forgetGroup(tracker, group, 'the tracker');
}

/** Deletes a group: removes its members, and does not use its view numbers again. */
function forgetGroup(tracker: TrackerState, group: Group, by: string): void {
  const { folded } = group;
  expel(tracker, group, peopleOf(tracker, group), { reason: 'kick', by, text: 'the group has ended' });
  forgetMembers(tracker, group);
  tracker.groups.delete(folded);
  for (const key of [groupKey, viewKey, totalsKey]) tracker.persist(key(folded), undefined);
  tracker.deadlines.delete(`group/${folded}`);
  tracker.deadlines.delete(`view/${folded}`);
  tracker.viewFloor = Math.max(tracker.viewFloor, group.number);
  tracker.persist(floorKey, tracker.viewFloor);
  tracker.log('info', 'tracker.group-ended', { group: group.name });
}

/** @throws GrpError TRACKER_RATE if this host has created too many groups */
function limitCreations(tracker: TrackerState, { connection, isAdmin }: Actor): void {
  if (isAdmin || connection === undefined) return;
  const burst = tracker.config.groupsPerHostPerHour;
  const bucket = tracker.bucketOf(`groups/${connection.host}`, burst);
  const retryAfterMs = bucket.take(tracker.now, { perSecond: burst / 3_600, burst });
  if (retryAfterMs > 0) throw trackerError('TRACKER_RATE', { what: 'new channels', retryAfterMs });
}

function makeGroup(
  tracker: TrackerState,
  actor: Actor,
  { group: given, order = 'fifo', isis = false, topic: text = '', ...change }: CommandBody<'create'>,
): { readonly group: Group; readonly ownerToken: string } {
  const name = checkName(given);
  if (typeof name === 'string') throw trackerError('TRACKER_GROUP_INVALID', { problem: name });
  if (isis && order !== 'total') throw trackerError('TRACKER_COMMAND_INVALID', { field: 'order', command: 'create' });
  const { folded } = name;
  const { session, isAdmin } = actor;
  const { groupsMax, groupMembersMax: limit, groupKeepMs } = tracker.config;
  const known = tracker.groups.get(folded);
  if (known !== undefined && !(known.name === name.name && isUnused(known, session))) {
    throw trackerError('TRACKER_GROUP_TAKEN', { group: name.name });
  }
  if (known === undefined && tracker.groups.size >= groupsMax) throw trackerError('TRACKER_BUSY', { what: 'groups' });
  limitCreations(tracker, actor);
  const ownerToken = tracker.newSecret();
  const group = newGroup({
    name: name.name,
    folded,
    order,
    isis,
    ownerHash: tracker.hashOf(ownerToken),
    founder: isAdmin || session === undefined ? undefined : shortKey(session.key),
    policy: { access: 'open', allow: [], deny: [], limit, moderated: false, secret: false },
    topic: safeTopic(text),
    roles: new Map(session === undefined ? [] : [[session.key, 'owner']]),
    bans: [],
    invited: new Map(),
    firstNumber: known?.firstNumber ?? tracker.viewFloor,
    number: known?.number ?? tracker.viewFloor,
    emptySince: tracker.stamp,
  });
  changePolicy(tracker, group, change);
  tracker.groups.set(folded, group);
  tracker.deadlines.set(`group/${folded}`, tracker.now + groupKeepMs);
  saveGroup(tracker, group);
  tracker.persist(viewKey(folded), { number: group.number });
  tracker.log('info', 'tracker.group', { group: group.name, order });
  return { group, ownerToken };
}

/**
 * Whether nobody has joined the group since its owner created it. Creating it again is then allowed, because the client
 * may not have received the first response.
 */
function isUnused({ number, firstNumber, joining, roles }: Group, session: Session | undefined): boolean {
  return number === firstNumber && joining.size === 0 && session !== undefined && roles.get(session.key) === 'owner';
}

/** Changes everything, or nothing if a part is invalid. */
function changePolicy(tracker: TrackerState, group: Group, { key, ...change }: PolicyChange): void {
  const { policy: old, folded } = group;
  const access = change.access ?? (key === undefined ? old.access : 'key');
  const keyHash = key === undefined ? old.keyHash : hashGroupKey(tracker, folded, key);
  if (access === 'key' && keyHash === undefined) {
    throw trackerError('TRACKER_COMMAND_INVALID', { field: 'key', command: 'policy' });
  }
  const limit = Math.min(change.limit ?? old.limit, tracker.config.groupMembersMax);
  const allow = change.allow?.map(foldPattern) ?? old.allow;
  const deny = change.deny?.map(foldPattern) ?? old.deny;
  const keyChanges = old.keyHash === undefined || old.keyHash === keyHash ? undefined : (old.keyChanges ?? 0) + 1;
  const optional = defined({ keyHash, keyChanges, allowTyped: change.allow, denyTyped: change.deny });
  group.policy = { ...old, ...change, access, limit, allow, deny, ...optional };

  if (access === 'open') return;
  for (const [guest, { byMember }] of group.invited) if (byMember !== undefined) group.invited.delete(guest);
}

function isNickPattern(pattern: string): boolean {
  return !/^(?:key|host):/.test(pattern);
}

function foldPattern(pattern: string): string {
  return isNickPattern(pattern) ? foldNick(pattern) : pattern;
}

function setRole(tracker: TrackerState, group: Group, key: string, to: GroupRole): void {
  const { listedMax: max } = tracker.config;
  const { roles } = group;
  if (to !== 'member' && roles.size >= max && !roles.has(key)) {
    throw trackerError('TRACKER_LIMIT', { max, what: 'roles' });
  }
  if (to === 'member') roles.delete(key);
  else roles.set(key, to);
  saveGroup(tracker, group);

  for (const session of sessionsOf(group).filter((one) => one.key === key)) {
    memberChanged(tracker, session, [group]);
    session.ticketsAt.delete(group.folded); // the ticket contains the role
    sendTickets(tracker, session);
  }
}

/** A page of groups, sorted by name. Pass `next` as `after` to get the next page. */
export function groups(tracker: TrackerState, { session, isAdmin }: Actor, { after = '' }: CommandBody<'groups'>) {
  const isVisible = ({ policy: { secret }, members: inside, roles }: Group): boolean =>
    !secret || isAdmin || session === undefined || inside.has(session.id) || roles.has(session.key);
  const infos = [...tracker.groups.values()]
    .filter((group) => group.folded > foldName(after) && isVisible(group))
    .toSorted((a, b) => (a.folded < b.folded ? -1 : 1))
    .map((group) => groupInfo(group));
  const [page = []] = pack(infos);
  return { groups: page, ...(page.length < infos.length && { next: page.at(-1)?.group ?? '' }) };
}

/** A page of a group's members, in the order of joining. Only members of the group get addresses and keys. */
export function members(tracker: TrackerState, actor: Actor, { group: name, after }: CommandBody<'members'>): Reply {
  const group = findGroup(tracker, actor, name);
  const isInside = checkRole(group, actor, 'member') === 'allowed';
  const all = [...group.members.values()];
  const listed = all.slice(all.findIndex(({ session }) => session.id === after) + 1).map(({ session, since }) => {
    const member = memberOf(group, session, since);
    if (isInside) return { ...member, idleMs: Math.round(Math.max(0, tracker.now - session.heardAt)) };
    const { id, nick, role: held, away } = member;
    return { id, nick, role: held, since, ...defined({ away }) };
  });
  const [page = []] = pack(listed);
  const next = page.length < listed.length && { next: page.at(-1)?.id ?? '' };
  return { group: group.name, number: group.number, members: page, ...next };
}

/** Sends the whole view again, for a client that has missed changes. */
export function view(tracker: TrackerState, { session }: MemberActor, { group: name }: CommandBody<'view'>): Reply {
  const group = ownGroup(session, name);
  sendSnapshot(tracker, group, session);
  return { number: group.number };
}

/**
 * Forwards bytes to a member that the sender cannot reach. The tracker adds the sender's id. If the receiver reads too
 * slowly, the bytes are dropped.
 * @throws GrpError TRACKER_MEMBER_UNKNOWN if no connected member has this id
 */
export function relay(tracker: TrackerState, { session }: MemberActor, command: CommandBody<'relay'>): Reply {
  const { config, now, counts, effects } = tracker;
  const group = ownGroup(session, command.group);
  const { name } = group;
  const { length } = command.payload;
  const { connection, enforcesModeration = false } = group.members.get(command.to)?.session ?? {};
  // A listener must acknowledge messages, and only the receiver can tell that from speaking.
  if (group.policy.moderated && rankOf(group, session) < ranks.voice && !enforcesModeration) {
    throw trackerError('TRACKER_NOT_ALLOWED', { group: name });
  }
  if (connection === undefined) throw receiverError(name, command.to);
  const all = config.relayTotalBytesPerSecond;
  const retryAfterMs =
    session.relays.take(now, { perSecond: config.relayBytesPerSecond, burst: config.relayBytesBurst }, length) ||
    tracker.bucketOf('relay', all).take(now, { perSecond: all, burst: all }, length);
  if (retryAfterMs > 0) throw trackerError('TRACKER_RATE', { what: 'bytes to relay', retryAfterMs });
  counts.relayed++;
  counts.relayedBytes += length;
  const line = lineOf(undefined, { on: 'relay', group: name, from: session.id, payload: command.payload });
  effects.push({ type: 'send', connection: connection.number, line, isDroppable: true });
  return {};
}

/** Uses a view on which members agreed without the tracker, if its signatures are valid. */
export function adopt(tracker: TrackerState, { session }: MemberActor, command: CommandBody<'adopt'>): Reply {
  const group = ownGroup(session, command.group);
  const { name, number } = group;
  // Another member has already sent this view, or the tracker has a newer one.
  if (command.number <= number) return { isAdopted: false, number };
  const inside = [...group.members.values()].map((member) => ({ id: member.session.id, key: member.session.key }));
  const verdict = checkSuccession({ ...command, group: name }, { number, members: inside }, tracker.options.crypto);
  if (verdict !== 'valid') throw trackerError('TRACKER_PROOF_INVALID', { problem: verdict.problem });

  const stranded = command.removed.flatMap((id) => group.members.get(id)?.session ?? []);
  adoptView(tracker, group, command.number, command.removed);
  // These members were removed although they are running. They return with the next view.
  for (const one of stranded) {
    if (one.connection !== undefined && one.groups.has(group.folded)) rejoin(tracker, group, one);
  }
  tracker.log('info', 'tracker.adopt', { group: name, number: group.number, removed: command.removed.length });
  return { isAdopted: true, number: group.number };
}
