import { defined, GrpError, sanitizeText } from '@grp/core';
import { trackerError } from '../errors.ts';
import { checkName, foldName } from '../names.ts';
import { checkSuccession } from '../succession.ts';
import { textLimits, type CommandBody, type GroupRole, type PolicyChange } from '../wire/messages.ts';
import { isTrackerHost } from './hosts.ts';
import { floorKey, groupKey, saveGroup, totalsKey, viewKey } from './records.ts';
import {
  groupInfo,
  lineOf,
  newGroup,
  sessionsOf,
  type Actor,
  type Group,
  type MemberActor,
  type Reply,
  type Session,
  type TrackerState,
} from './state.ts';
import {
  adoptView,
  commitViews,
  hashGroupKey,
  join,
  matchesBan,
  memberChanged,
  memberOf,
  pack,
  rankOf,
  ranks,
  removeMember,
  sendSnapshot,
  sendTickets,
} from './views.ts';

// The commands about groups.

/** Finds a group. A secret group is unknown to everybody who is not a member. @throws GrpError TRACKER_GROUP_UNKNOWN */
function findGroup({ groups }: TrackerState, { session, isAdmin }: Actor, name: string): Group {
  const group = groups.get(foldName(name));
  const isHidden = group?.policy.secret === true && !isAdmin && session !== undefined && !knows(group, session);
  if (group === undefined || isHidden) throw unknownGroup(name);
  return group;
}

function knows(group: Group, { id, folded, key }: Session): boolean {
  return group.members.has(id) || group.invited.has(folded) || rankOf(group, key) >= ranks.moderator;
}

function unknownGroup(name: string): GrpError {
  return trackerError('TRACKER_GROUP_UNKNOWN', { group: shown(name) });
}

function shown(name: string): string {
  return sanitizeText(name, { lengthMax: 32 });
}

/** Finds a group of this session. @throws GrpError TRACKER_NOT_MEMBER */
function ownGroup({ id, groups }: Session, name: string): Group {
  const group = groups.get(foldName(name));
  if (group?.members.has(id) === true) return group;
  throw trackerError('TRACKER_NOT_MEMBER', { group: group?.name ?? '' });
}

function findMember(tracker: TrackerState, group: Group, nick: string): Session {
  const session = tracker.nicks.get(foldName(nick))?.session;
  if (session !== undefined && group.members.has(session.id)) return session;
  throw trackerError('TRACKER_MEMBER_UNKNOWN', { group: group.name });
}

/** `allowed` if the actor has this role or a higher one, otherwise the code of the error. */
function checkRole(group: Group, { session, isAdmin }: Actor, role: GroupRole) {
  const rank = isAdmin ? Infinity : session === undefined ? -1 : rankOf(group, session.key);
  const isInside = rank >= ranks.moderator || (session !== undefined && group.members.has(session.id));
  if (isInside && rank >= ranks[role]) return 'allowed';
  return isInside ? 'TRACKER_NOT_ALLOWED' : 'TRACKER_NOT_MEMBER';
}

/** @throws GrpError TRACKER_NOT_ALLOWED, TRACKER_NOT_MEMBER */
function requireRole(group: Group, actor: Actor, role: GroupRole): void {
  const problem = checkRole(group, actor, role);
  if (problem !== 'allowed') throw trackerError(problem, { group: group.name });
}

/** A moderator can remove only members with a lower role. @throws GrpError TRACKER_NOT_ALLOWED, TRACKER_NOT_MEMBER */
function requireAbove(group: Group, actor: Actor, key: string): void {
  requireRole(group, actor, 'moderator');
  const { session, isAdmin } = actor;
  if (!isAdmin && session !== undefined && rankOf(group, session.key) <= rankOf(group, key))
    throw trackerError('TRACKER_NOT_ALLOWED', { group: group.name });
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

export function isInside(tracker: TrackerState, { id }: Session, name: string): boolean {
  return tracker.groups.get(foldName(name))?.members.has(id) === true;
}

export function create(tracker: TrackerState, actor: Actor, command: CommandBody<'create'>): Reply {
  const { group, ownerToken } = makeGroup(tracker, actor, command);
  return { ...groupInfo(group), ownerToken };
}

/** Joins a group, and first creates it if it does not exist and the command allows this. */
export function joinOrCreate(tracker: TrackerState, actor: MemberActor, command: CommandBody<'join'>): Reply {
  // Not `findGroup`, because a client with the key or an invitation can join a secret group.
  const group = tracker.groups.get(foldName(command.group));
  if (group === undefined) {
    if (command.create !== true) throw unknownGroup(command.group);
    const { group: name, order, isis, key, limit, access = key === undefined ? 'open' : 'key' } = command;
    const made = makeGroup(tracker, actor, { group: name, access, ...defined({ order, isis, key, limit }) });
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
  const group = session.groups.get(foldName(name));
  if (group === undefined) throw trackerError('TRACKER_NOT_MEMBER', { group: shown(name) });
  removeMember(tracker, group, session, { reason: 'leave', text: safeReason(reason), done: () => answer({}) });
  return 'later';
}

export function policy(
  tracker: TrackerState,
  actor: Actor,
  command: CommandBody<'policy'> & { readonly do?: 'policy' },
): Reply {
  const { do: _verb, group: name, ...change } = command;
  const group = findGroup(tracker, actor, name);
  if (Object.keys(change).length > 0) {
    requireRole(group, actor, 'owner');
    changePolicy(tracker, group, change);
    saveGroup(tracker, group);
    tracker.notify(sessionsOf(group), 'policy', { group: group.name, info: groupInfo(group) });
  }
  if (checkRole(group, actor, 'moderator') !== 'allowed') return { ...groupInfo(group) };
  const first = (items: readonly string[]): readonly string[] =>
    items.slice(0, shownMax).map((item) => item.slice(0, shownLengthMax));
  const { allow, deny } = group.policy;
  const bans = group.bans.map(({ nick }) => nick);
  return { ...groupInfo(group), allow: first(allow), deny: first(deny), bans: first(bans) };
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
  const target = findMember(tracker, group, command.nick);
  const isForOwners = Math.max(ranks[command.role], rankOf(group, target.key)) >= ranks.moderator;
  requireRole(group, actor, isForOwners ? 'owner' : 'moderator');
  setRole(tracker, group, target, command.role);
  return {};
}

export function kick(tracker: TrackerState, actor: Actor, command: CommandBody<'kick'>): Reply {
  const group = findGroup(tracker, actor, command.group);
  const target = findMember(tracker, group, command.nick);
  requireAbove(group, actor, target.key);
  const text = safeReason(command.reason);
  removeMember(tracker, group, target, { reason: 'kick', by: byWhom(actor), text, done: () => actor.answer({}) });
  return 'later';
}

export function ban(tracker: TrackerState, actor: Actor, command: CommandBody<'ban'>): Reply {
  const group = findGroup(tracker, actor, command.group);
  const folded = foldName(command.nick);
  const known = tracker.nicks.get(folded);
  const target = known?.session;
  const key = target?.key ?? known?.reserved?.key ?? '';
  requireAbove(group, actor, key);
  const { listedMax } = tracker.config;
  if (group.bans.length >= listedMax) throw trackerError('TRACKER_LIMIT', { max: listedMax, what: 'bans' });
  const host = target === undefined || isTrackerHost(target.host) ? undefined : target.host;
  const nick = target?.nick ?? shown(command.nick);
  group.bans = [...group.bans.filter((old) => old.folded !== folded), { nick, folded, key, ...defined({ host }) }];
  group.invited.delete(folded);
  saveGroup(tracker, group);
  const removal = { reason: 'ban', by: byWhom(actor), text: safeReason(command.reason) } as const;
  // A ban also covers the host. Other members at this host are removed, too, except moderators and owners.
  const hit = sessionsOf(group).filter(
    (session) => matchesBan(group, session) && rankOf(group, session.key) < ranks.moderator,
  );
  for (const session of hit) removeMember(tracker, group, session, removal);
  commitViews(tracker, group);
  const others = hit.flatMap((session) => (session === target ? [] : [session.nick])).slice(0, shownMax);
  return { ...defined({ host }), ...(others.length > 0 && { others }) };
}

/**
 * Responses show only the start of a list, and of each entry, so that they fit into a line. The whole list still
 * applies.
 */
const shownMax = 24;
const shownLengthMax = 80;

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
  const left = group.bans.filter(({ folded }) => folded !== foldName(nick));
  if (left.length === group.bans.length) throw notListed('ban', nick, group);
  group.bans = left;
  saveGroup(tracker, group);
  return {};
}

export function invite(tracker: TrackerState, actor: Actor, { group: name, nick }: CommandBody<'invite'>): Reply {
  const group = findGroup(tracker, actor, name);
  requireRole(group, actor, group.policy.access === 'open' ? 'member' : 'moderator');
  const folded = foldName(nick);
  const { listedMax: max } = tracker.config;
  if (group.invited.size >= max && !group.invited.has(folded))
    throw trackerError('TRACKER_LIMIT', { max, what: 'invitations' });
  group.invited.add(folded);
  saveGroup(tracker, group);
  const guest = tracker.nicks.get(folded)?.session;
  if (guest !== undefined) tracker.notify([guest], 'invite', { group: group.name, by: byWhom(actor) });
  return { isHere: guest !== undefined };
}

export function uninvite(tracker: TrackerState, actor: Actor, { group: name, nick }: CommandBody<'uninvite'>): Reply {
  const group = findGroup(tracker, actor, name);
  requireRole(group, actor, 'moderator');
  if (!group.invited.delete(foldName(nick))) throw notListed('invitation', nick, group);
  saveGroup(tracker, group);
  return {};
}

export function claim(tracker: TrackerState, { session }: MemberActor, command: CommandBody<'claim'>): Reply {
  const group = tracker.groups.get(foldName(command.group));
  if (group === undefined || tracker.hashOf(command.ownerToken) !== group.ownerHash)
    throw trackerError('TRACKER_OWNER_TOKEN', { group: shown(command.group) });
  for (const [key, held] of group.roles) if (held === 'owner') group.roles.set(key, 'moderator');
  setRole(tracker, group, session, 'owner');
  return {};
}

export function drop(tracker: TrackerState, actor: Actor, { group: name }: CommandBody<'drop'>): Reply {
  const group = findGroup(tracker, actor, name);
  requireRole(group, actor, 'owner');
  forgetGroup(tracker, group, byWhom(actor));
  return {};
}

/** Deletes a group: removes its members, and does not use its view numbers again. */
export function forgetGroup(tracker: TrackerState, group: Group, by: string): void {
  const { folded } = group;
  for (const { session } of [...group.members.values(), ...group.joining.values()])
    removeMember(tracker, group, session, { reason: 'kick', by, text: 'the group has ended' });
  for (const session of tracker.sessions.values()) session.groups.delete(folded);
  commitViews(tracker, group);
  tracker.groups.delete(folded);
  for (const key of [groupKey, viewKey, totalsKey]) tracker.persist(key(folded), undefined);
  tracker.deadlines.delete(`group/${folded}`);
  tracker.deadlines.delete(`view/${folded}`);
  tracker.viewFloor = Math.max(tracker.viewFloor, group.number);
  tracker.persist(floorKey, tracker.viewFloor);
  tracker.log('info', 'tracker.group-ended', { group: group.name });
}

function makeGroup(
  tracker: TrackerState,
  { session, connection, isAdmin }: Actor,
  { group: given, order = 'fifo', isis = false, topic: text = '', ...change }: CommandBody<'create'>,
): { readonly group: Group; readonly ownerToken: string } {
  const name = checkName(given);
  if (typeof name === 'string') throw trackerError('TRACKER_GROUP_INVALID', { problem: name });
  if (isis && order !== 'total') throw trackerError('TRACKER_COMMAND_INVALID', { field: 'order', command: 'create' });
  const { folded } = name;
  const { groupsMax, groupsPerHostPerHour: burst, groupMembersMax: limit, groupKeepMs } = tracker.config;
  const known = tracker.groups.get(folded);
  if (known !== undefined && !(known.name === name.name && isUnused(known, session)))
    throw trackerError('TRACKER_GROUP_TAKEN', { group: name.name });
  if (known === undefined && tracker.groups.size >= groupsMax) throw trackerError('TRACKER_BUSY', { what: 'groups' });
  if (!isAdmin && connection !== undefined) {
    const bucket = tracker.bucketOf(`groups/${connection.host}`, burst);
    const retryAfterMs = bucket.take(tracker.now, { perSecond: burst / 3_600, burst });
    if (retryAfterMs > 0) throw trackerError('TRACKER_RATE', { what: 'new channels', retryAfterMs });
  }
  const ownerToken = tracker.newSecret();
  const group = newGroup({
    name: name.name,
    folded,
    order,
    isis,
    ownerHash: tracker.hashOf(ownerToken),
    policy: { access: 'open', allow: [], deny: [], limit, moderated: false, secret: false },
    topic: safeTopic(text),
    roles: new Map(session === undefined ? [] : [[session.key, 'owner']]),
    bans: [],
    invited: new Set(),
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
  if (access === 'key' && keyHash === undefined)
    throw trackerError('TRACKER_COMMAND_INVALID', { field: 'key', command: 'policy' });
  const limit = Math.min(change.limit ?? old.limit, tracker.config.groupMembersMax);
  const allow = change.allow?.map(foldPattern) ?? old.allow;
  const deny = change.deny?.map(foldPattern) ?? old.deny;
  group.policy = { ...old, ...change, access, limit, allow, deny, ...defined({ keyHash }) };
}

function foldPattern(pattern: string): string {
  return /^(?:key|host):/.test(pattern) ? pattern : foldName(pattern);
}

function setRole(tracker: TrackerState, group: Group, target: Session, to: GroupRole): void {
  const { listedMax: max } = tracker.config;
  const { roles } = group;
  if (to !== 'member' && roles.size >= max && !roles.has(target.key))
    throw trackerError('TRACKER_LIMIT', { max, what: 'roles' });
  if (to === 'member') roles.delete(target.key);
  else roles.set(target.key, to);
  saveGroup(tracker, group);
  if (!group.members.has(target.id)) return;
  memberChanged(tracker, target, [group]);
  target.ticketsAt.delete(group.folded); // the ticket contains the role
  sendTickets(tracker, target);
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
 * Forwards bytes to a member that the sender cannot reach. The tracker adds the sender's id. If the receiver is not
 * connected or reads too slowly, the bytes are dropped.
 */
export function relay(tracker: TrackerState, { session }: MemberActor, command: CommandBody<'relay'>): Reply {
  const { config, now, counts, effects } = tracker;
  const group = ownGroup(session, command.group);
  const { name } = group;
  const { length } = command.payload;
  // Other members check the same with the sender's ticket.
  if (group.policy.moderated && rankOf(group, session.key) < ranks.voice)
    throw trackerError('TRACKER_NOT_ALLOWED', { group: name });
  const connection = group.members.get(command.to)?.session.connection;
  if (connection === undefined) throw trackerError('TRACKER_MEMBER_UNKNOWN', { group: name });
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
  adoptView(tracker, group, command.number, command.removed);
  tracker.log('info', 'tracker.adopt', { group: name, number: group.number, removed: command.removed.length });
  return { isAdopted: true, number: group.number };
}
