// The rules of one channel, as the manual states them. The model knows no sessions, views or connections.
import type { GroupRole } from '@grp/tracker';
import type { GroupAccess } from '@grp/tracker/internal';

export interface Settings {
  access: GroupAccess;
  key?: string;
  allow: readonly string[];
  deny: readonly string[];
  limit: number;
  moderated: boolean;
  secret: boolean;
}

export interface Channel {
  readonly settings: Settings;
  topic: string;
  /** Each member, with the present key if it has that. */
  readonly members: Map<string, string | undefined>;
  readonly roles: Map<string, GroupRole>;
  bans: readonly { readonly nick: string; readonly host: string }[];
  /** True: by a moderator. */
  readonly invited: Map<string, boolean>;
}

export interface Model {
  channel: Channel | undefined;
  readonly hosts: Record<string, string>;
  /** The member whose outage the tracker has noticed. */
  absent: string | undefined;
}

export type Action =
  | { readonly do: 'join'; readonly key: string | undefined }
  | { readonly do: 'leave' | 'drop' }
  | { readonly do: 'kick' | 'ban' | 'unban' | 'invite'; readonly nick: string }
  | { readonly do: 'role'; readonly nick: string; readonly role: GroupRole }
  | { readonly do: 'topic'; readonly text: string }
  | ({ readonly do: 'policy' } & Partial<Settings>);

export const operator = 'operator';
const ranks = { member: 0, voice: 1, moderator: 2, owner: 3 };

export function roleOf({ roles }: Channel, nick: string): GroupRole {
  return roles.get(nick) ?? 'member';
}

function rankOf(channel: Channel, nick: string): number {
  return nick === operator ? Infinity : ranks[roleOf(channel, nick)];
}

function newChannel(owner: string, key: string | undefined): Channel {
  const rules = { allow: [], deny: [], limit: 256, moderated: false, secret: false };
  return {
    settings: key === undefined ? { ...rules, access: 'open' } : { ...rules, access: 'key', key },
    topic: '',
    members: new Map([[owner, key]]),
    roles: new Map([[owner, 'owner']]),
    bans: [],
    invited: new Map(),
  };
}

function isBanned({ hosts }: Model, channel: Channel, nick: string): boolean {
  return (
    rankOf(channel, nick) < ranks.moderator && channel.bans.some((ban) => ban.nick === nick || ban.host === hosts[nick])
  );
}

function isBarred(model: Model, channel: Channel, nick: string): boolean {
  return (
    isBanned(model, channel, nick) || (rankOf(channel, nick) < ranks.moderator && channel.settings.deny.includes(nick))
  );
}

function join(model: Model, nick: string, key: string | undefined): boolean {
  const channel = (model.channel ??= newChannel(nick, key));
  const { settings, members, invited } = channel;
  const passes = { open: true, key: key === settings.key, allow: settings.allow.includes(nick), invite: false };
  const isWelcome = members.size < settings.limit && (passes[settings.access] || invited.has(nick));
  if (isBarred(model, channel, nick) || (!isWelcome && rankOf(channel, nick) < ranks.moderator)) return false;

  members.set(nick, passes.key ? key : undefined);
  return true;
}

function isAllowed(channel: Channel, by: string, action: Action): boolean {
  const { members, settings, bans } = channel;
  const rank = rankOf(channel, by);
  const isModerator = rank >= ranks.moderator;
  switch (action.do) {
    case 'leave':
      return members.has(by);
    case 'topic':
      return isModerator || (members.has(by) && !settings.moderated);
    case 'invite':
      return isModerator || (members.has(by) && settings.access === 'open');
    case 'unban':
      return isModerator && bans.some(({ nick }) => nick === action.nick);
    case 'kick':
    case 'ban':
      return isModerator && rank > rankOf(channel, action.nick) && (action.do === 'ban' || members.has(action.nick));
    case 'role': {
      const isForOwners = Math.max(ranks[action.role], rankOf(channel, action.nick)) >= ranks.moderator;
      const isDemotion = ranks[action.role] < rankOf(channel, action.nick);
      return (members.has(action.nick) || isDemotion) && (isForOwners ? rank >= ranks.owner : isModerator);
    }
    default:
      return rank >= ranks.owner;
  }
}

/** False: the action is refused. */
export function apply(model: Model, by: string, action: Action): boolean {
  if (action.do === 'join') return join(model, by, action.key);
  const { channel } = model;
  if (channel === undefined || !isAllowed(channel, by, action)) return false;

  const { members, roles, invited } = channel;
  if (action.do === 'leave') members.delete(by);
  else if (action.do === 'drop') model.channel = undefined;
  else if (action.do === 'topic') channel.topic = action.text;
  else if (action.do === 'role') roles.set(action.nick, action.role);
  else if (action.do === 'policy') changeSettings(model, channel, by, action);
  else if (action.do === 'unban') channel.bans = channel.bans.filter(({ nick }) => nick !== action.nick);
  else if (action.do === 'kick') for (const list of [members, invited]) list.delete(action.nick);
  else if (action.do === 'invite') {
    invited.set(action.nick, invited.get(action.nick) === true || rankOf(channel, by) >= ranks.moderator);
  } else if (action.do === 'ban') {
    channel.bans = [...channel.bans, { nick: action.nick, host: model.hosts[action.nick] ?? '' }];
    for (const list of [roles, invited]) list.delete(action.nick);
    for (const nick of members.keys()) if (isBanned(model, channel, nick)) members.delete(nick);
  }
  return true;
}

function changeSettings(model: Model, channel: Channel, by: string, change: Partial<Settings>): void {
  const { settings, members, invited } = channel;
  const { absent } = model;
  Object.assign(settings, change);

  if (change.key !== undefined && members.has(by)) members.set(by, change.key);
  for (const [nick, key] of members) if (key !== settings.key) members.set(nick, undefined);
  for (const [nick, isByModerator] of invited) if (!isByModerator && settings.access !== 'open') invited.delete(nick);
  if (change.deny !== undefined && absent !== undefined && isBarred(model, channel, absent)) members.delete(absent);
}

/** The tracker has lost its data, and this member returns first. */
export function recreate(model: Model, { members, settings: { access, secret, limit } }: Channel, first: string): void {
  const key = members.get(first);
  model.channel = newChannel(first, key);
  Object.assign(model.channel.settings, {
    secret,
    limit,
    access: access === 'key' && key === undefined ? 'invite' : access,
  });
  for (const [nick, own] of members) model.channel.members.set(nick, own === key ? own : undefined);
}
