import { defined, sanitizeText, type Address, type GrpError, type NodeId } from '@grp/core';
import { foldName } from '../names.ts';
import type { Succession } from '../succession.ts';
import {
  namedMembersMax,
  shortKey,
  textLimits,
  type CommandBody,
  type GroupInfo,
  type LeaveReason,
  type Notice,
  type TrackerMember,
} from '../wire/messages.ts';

/** A view: the current members of a group. */
export interface TrackerView {
  /** It only rises. Two views of one group with the same number are equal. */
  readonly number: number;
  /** The member that joined first comes first. */
  readonly members: readonly TrackerMember[];
}

/** A group that this client is in. */
export interface JoinedGroup {
  readonly info: GroupInfo;
  readonly view: TrackerView;
  /** The ticket to send to peers; undefined until the tracker has sent the first one. */
  readonly ticket: string | undefined;
}

/** The session of this client at the tracker. */
export interface TrackerSession {
  readonly id: NodeId;
  readonly nick: string;
  /** The address from which this client connects, as the tracker sees it. */
  readonly observed: Address;
  /** The tracker's public key, 32 bytes, to check tickets. */
  readonly trackerKey: Uint8Array;
  readonly motd: string;
  /**
   * Store this token: with it, you can get the reserved nick back. Only present when the nick was reserved for the
   * first time.
   */
  readonly nickToken: string | undefined;
}

/** An event of the client. */
export type TrackerEvent =
  | {
      readonly type: 'view';
      readonly group: string;
      readonly view: TrackerView;
      readonly joined: readonly { readonly member: TrackerMember; readonly isBack: boolean }[];
      readonly left: readonly { readonly member: TrackerMember; readonly reason: LeaveReason; readonly text: string }[];
      /** True: this client has missed earlier views, so this is not the change from the last known one. */
      readonly isFresh: boolean;
    }
  /** A member has a new role, status message or address. */
  | { readonly type: 'member'; readonly group: string; readonly member: TrackerMember }
  /** `by` is empty if the topic has changed while this client was away. */
  | { readonly type: 'topic'; readonly group: string; readonly text: string; readonly by: string }
  | { readonly type: 'policy'; readonly group: string; readonly info: GroupInfo }
  /** Send this ticket to peers from now on. */
  | { readonly type: 'ticket'; readonly group: string; readonly ticket: string }
  | { readonly type: 'invite'; readonly group: string; readonly by: string }
  /** This client is no longer in the group. */
  | {
      readonly type: 'removed';
      readonly group: string;
      readonly reason: LeaveReason;
      readonly by: string;
      readonly text: string;
    }
  | { readonly type: 'relay'; readonly group: string; readonly from: NodeId; readonly payload: Uint8Array }
  /** Only with `openTrackerClient`: a value of `send`. It follows the event `relay` with its bytes. */
  | { readonly type: 'message'; readonly group: string; readonly from: NodeId; readonly payload: unknown }
  | { readonly type: 'motd'; readonly text: string }
  /** The tracker cannot be reached. Members can still reach each other. */
  | { readonly type: 'lost'; readonly reason: string }
  /** The tracker can be reached again, with the same session or with a new one and a new id. */
  | { readonly type: 'back'; readonly session: TrackerSession; readonly isResumed: boolean }
  /**
   * The tracker refuses this client, which tries again. `TRACKER_RECLAIMED`: another client with this key or nick token
   * has taken the nick. This one returns when the other one has left.
   */
  | { readonly type: 'refused'; readonly error: GrpError }
  /** The client has stopped because of an error. */
  | { readonly type: 'fault'; readonly error: Error };

export const eventNames: readonly TrackerEvent['type'][] = [
  'view',
  'member',
  'topic',
  'policy',
  'ticket',
  'invite',
  'removed',
  'relay',
  'motd',
  'lost',
  'back',
  'refused',
  'fault',
];

// The groups of a client, built from the tracker's notices. All texts in them are safe to print.

type NoticeOf<Name extends Notice['on']> = Extract<Notice, { on: Name }>;

/** A group that the client is in, or has asked to join. */
export interface ClientGroup extends JoinedGroup {
  info: GroupInfo;
  view: TrackerView;
  ticket: string | undefined;
  /** The members that agreements have removed since the tracker's last view. They may only be cut off. */
  unreached: readonly TrackerMember[];
  /** The group's present key, if this client has it. */
  key: string | undefined;
  /** The parts so far of a view that arrives in several lines. */
  parts:
    | { readonly number: number; readonly count: number; readonly members: TrackerMember[]; next: number }
    | undefined;
  /** Views from agreements without the tracker, which it may not know yet. */
  successions: readonly Succession[];
  /** False until the response to the join. */
  isJoined: boolean;
}

/** By folded name. */
export type ClientGroups = Map<string, ClientGroup>;

export function joinedGroups(groups: ClientGroups): readonly ClientGroup[] {
  return [...groups.values()].filter(({ isJoined }) => isJoined);
}

/** Fast if the name is already folded, because this is called for each message. */
export function joinedGroup(groups: ClientGroups, name: string): ClientGroup | undefined {
  const group = groups.get(name) ?? groups.get(foldName(name));
  return group?.isJoined === true ? group : undefined;
}

/** A join was sent, so notices about this group count from now on. */
export function expectGroup(groups: ClientGroups, request: CommandBody<'join'>): ClientGroup {
  const folded = foldName(request.group);
  const { group, order = 'fifo', access = 'open' } = request;
  const info = { group, order, access, moderated: false, secret: false, limit: 0, members: 0, topic: '' };
  const view = { number: 0, members: [] };
  const fresh = { info, view, ticket: undefined, parts: undefined, successions: [], isJoined: false };
  const known = groups.get(folded) ?? { ...fresh, unreached: [], key: undefined };
  groups.set(folded, known);
  return known;
}

/** The command to join a group again with a new session. View numbers continue above the known ones. */
export function rejoinOf({ key, view, unreached, info }: ClientGroup): CommandBody<'join'> {
  const { group, order, isis, secret, keyChanges, limit } = info;
  const access = info.access === 'key' && key === undefined ? 'invite' : info.access;
  const members = [...view.members, ...unreached].slice(0, namedMembersMax).map((member) => shortKey(member.key));
  const rules = { order, access, secret, ...defined({ isis, key, keyChanges, limit }) };
  return { group, ...rules, members, after: view.number, back: true };
}

const settings = ['group', 'order', 'isis', 'access', 'keyChanges', 'moderated', 'secret', 'limit'] as const;

/** Takes the present settings of a group. Returns an event for each change that a member has missed. */
export function setInfo(held: ClientGroup, given: GroupInfo): readonly TrackerEvent[] {
  const [before, info] = [held.info, safeInfo(given)];
  held.info = info;
  if (info.keyChanges !== before.keyChanges) held.key = undefined;
  if (!held.isJoined) return [];

  const events: TrackerEvent[] = [];
  if (settings.some((name) => info[name] !== before[name])) events.push({ type: 'policy', group: info.group, info });
  if (info.topic !== before.topic) events.push({ type: 'topic', group: info.group, text: info.topic, by: '' });
  return events;
}

/**
 * Uses a notice about a group. `resync`: it describes a change of another view than the known one, so the whole view is
 * needed.
 */
export function onGroupNotice(
  groups: ClientGroups,
  notice: Exclude<Notice, NoticeOf<'greeting' | 'gap' | 'bye' | 'relay' | 'motd' | 'invite'>>,
): readonly TrackerEvent[] | 'resync' {
  const held = groups.get(foldName(notice.group));
  if (held === undefined) return [];
  const { group } = held.info;
  switch (notice.on) {
    case 'view':
      if (notice.number <= held.view.number) return [];
      return notice.base === held.view.number ? [follow(held, notice)] : 'resync';
    case 'members':
      return notice.number > held.view.number ? addPart(held, notice) : refreshMembers(held, notice.members);
    case 'member':
      return [setMember(held, safeMember(notice.member))];
    case 'ticket':
      held.ticket = notice.ticket;
      return [{ type: 'ticket', group, ticket: notice.ticket }];
    case 'topic': {
      const text = safe(notice.text, textLimits.topic);
      held.info = { ...held.info, topic: text };
      return [{ type: 'topic', group, text, by: safe(notice.by, 64) }];
    }
    case 'policy': {
      const missed = setInfo(held, notice.info);
      return notice.back === true ? missed : [{ type: 'policy', group, info: held.info }];
    }
    case 'removed': {
      groups.delete(foldName(group));
      if (!held.isJoined) return []; // the response to the join decides
      const { reason, by, text } = notice;
      return [{ type: 'removed', group, reason, by: safe(by, 64), text: safe(text, textLimits.reason) }];
    }
    default:
      return [];
  }
}

function setMember(held: ClientGroup, member: TrackerMember): TrackerEvent {
  held.view = { ...held.view, members: held.view.members.map((old) => (old.id === member.id ? member : old)) };
  return { type: 'member', group: held.info.group, member };
}

/** Roles, addresses and status messages change without a new view, so a known view can have news. */
function refreshMembers(held: ClientGroup, members: readonly TrackerMember[]): readonly TrackerEvent[] {
  const hasChanged = ({ id, role, reflexive, away }: TrackerMember): boolean =>
    held.view.members.some(
      (old) => old.id === id && (old.role !== role || old.reflexive !== reflexive || old.away !== away),
    );
  return members.map(safeMember).flatMap((member) => (hasChanged(member) ? [setMember(held, member)] : []));
}

/** Uses a valid succession. */
export function succeed(held: ClientGroup, succession: Succession): TrackerEvent {
  const { successions } = held;
  const unreached = [...held.unreached, ...held.view.members.filter(({ id }) => succession.removed.includes(id))];
  const left = succession.removed.map((id) => ({ id, nick: '', reason: 'agreed' as const }));
  const event = follow(held, { number: succession.number, joined: [], left });
  // The tracker needs all successions since its own last view, one after the other.
  held.successions = [...successions, succession];
  held.unreached = unreached;
  return event;
}

function addPart(held: ClientGroup, { number, part, parts, members }: NoticeOf<'members'>): readonly TrackerEvent[] {
  const { view: before, info } = held;
  if (part === 0) held.parts = { number, count: parts, members: [], next: 0 };
  const found = held.parts;
  if (found?.number !== number || found.next !== part || found.count !== parts) return [];
  found.members.push(...members.map((member) => safeMember(member)));
  if (++found.next < parts) return [];
  held.parts = undefined;
  held.view = { number, members: found.members };
  held.unreached = [];
  held.successions = held.successions.filter((succession) => succession.number > number);
  const missing = (from: TrackerView, other: TrackerView): readonly TrackerMember[] => {
    const ids = new Set(other.members.map(({ id }) => id));
    return from.members.filter(({ id }) => !ids.has(id));
  };
  const joined = missing(held.view, before).map((member) => ({ member, isBack: false }));
  const left = missing(before, held.view).map((member) => ({ member, reason: 'lost' as const, text: '' }));
  return [{ type: 'view', group: info.group, view: held.view, isFresh: true, joined, left }];
}

function follow(
  held: ClientGroup,
  { number, joined, left }: Pick<NoticeOf<'view'>, 'number' | 'joined' | 'left'>,
): TrackerEvent {
  const { members } = held.view;
  const gone = left.flatMap(({ id, reason, text = '' }) => {
    const member = members.find((one) => one.id === id);
    return member === undefined ? [] : [{ member, reason, text: safe(text, textLimits.reason) }];
  });
  const came = joined.map(({ member, back }) => ({ member: safeMember(member), isBack: back }));
  const changed = new Set([...gone, ...came].map(({ member }) => member.id));
  const stayed = members.filter(({ id }) => !changed.has(id));
  held.view = { number, members: [...stayed, ...came.map(({ member }) => member)] };
  held.unreached = [];
  held.parts = undefined;
  // Numbers of the tracker are above those that members can use.
  held.successions = held.successions.filter((succession) => succession.number >= number);
  return { type: 'view', group: held.info.group, view: held.view, joined: came, left: gone, isFresh: false };
}

function safeMember(member: TrackerMember): TrackerMember {
  const { away, ...rest } = member;
  return { ...rest, nick: safe(member.nick, 64), ...(away !== undefined && { away: safe(away, textLimits.away) }) };
}

/** Makes all texts in it safe to print. */
export function safeInfo(info: GroupInfo): GroupInfo {
  return { ...info, group: safe(info.group, 64), topic: safe(info.topic, textLimits.topic) };
}

export function safe(text: string, lengthMax: number): string {
  return sanitizeText(text, { lengthMax });
}
