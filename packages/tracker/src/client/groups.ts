// The client's copy of the state of its groups, and the events that report changes to the application. The client's
// state machine (machine.ts) passes in the tracker's "notices", the messages that it sends on its own initiative.
//
// The most important state is a group's view, the numbered list of its members. A new view arrives in one of three
// ways:
// - A `view` notice lists the changes from the previous view. If the client doesn't have that view, it requests the
//   full list.
// - One or more `members` notices contain the full list.
// - A "succession" removes members by an agreement that was reached without the tracker (../succession.ts).
//
// Nicks, topics and other texts come from other users, so they are sanitized here to make them safe to print.
import { sanitizeText, type Address, type GrpError, type NodeId } from '@grp/core';
import { defined } from '@grp/core/internal';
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
  /** The view number, which only increases. Two views of a group with the same number have the same members. */
  readonly number: number;
  /** The members, in the order in which they joined. */
  readonly members: readonly TrackerMember[];
}

/** A group that this client is in. */
export interface JoinedGroup {
  readonly info: GroupInfo;
  readonly view: TrackerView;
  /** The signed proof of membership to show to peers. Undefined until the tracker has sent the first ticket. */
  readonly ticket: string | undefined;
}

/** The session of this client at the tracker. */
export interface TrackerSession {
  readonly id: NodeId;
  readonly nick: string;
  /** The address from which this client connects, as the tracker sees it. */
  readonly observed: Address;
  /** The tracker's public key (32 bytes), for verifying tickets. */
  readonly trackerKey: Uint8Array;
  /** The tracker's message of the day. */
  readonly motd: string;
  /**
   * The token with which you can get the reserved nick back later. Store it, because it is only given to the client
   * that first reserves the nick.
   */
  readonly nickToken: string | undefined;
}

/** An event of the client. */
export type TrackerEvent =
  | {
      readonly type: 'view';
      readonly group: string;
      readonly view: TrackerView;
      /**
       * The new members. `isBack` is true if the tracker has put a member's session back into the view, without a new
       * `join`. It is always false if `isFresh` is true.
       */
      readonly joined: readonly { readonly member: TrackerMember; readonly isBack: boolean }[];
      readonly left: readonly { readonly member: TrackerMember; readonly reason: LeaveReason; readonly text: string }[];
      /**
       * True if the tracker sent the full list of members, as it does after a join or when this client has missed
       * views. `joined` and `left` then compare it with the last known view, and every reason in `left` is `lost`.
       */
      readonly isFresh: boolean;
    }
  /** A member has a new role, status message or address. */
  | { readonly type: 'member'; readonly group: string; readonly member: TrackerMember }
  /** The topic has changed. `by` is empty if the change happened while this client was disconnected. */
  | { readonly type: 'topic'; readonly group: string; readonly text: string; readonly by: string }
  /** The group's settings have changed, for example who may join it. */
  | { readonly type: 'policy'; readonly group: string; readonly info: GroupInfo }
  /** The tracker has issued a new ticket. Show this one to peers from now on. */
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
  /** Another member has sent these bytes through the tracker. */
  | { readonly type: 'relay'; readonly group: string; readonly from: NodeId; readonly payload: Uint8Array }
  /**
   * A value that a member passed to `send`. Only clients from `openTrackerClient` emit this event, after the `relay`
   * event with the encoded bytes.
   */
  | { readonly type: 'message'; readonly group: string; readonly from: NodeId; readonly payload: unknown }
  /** The tracker has a new message of the day. */
  | { readonly type: 'motd'; readonly text: string }
  /** The connection to the tracker is lost, and the client is reconnecting. Members can still reach each other. */
  | { readonly type: 'lost'; readonly reason: string }
  /** The client has reconnected. If `isResumed` is false, it has a new session and therefore a new id. */
  | { readonly type: 'back'; readonly session: TrackerSession; readonly isResumed: boolean }
  /**
   * The tracker has refused this client, which keeps trying to connect. The code `TRACKER_RECLAIMED` means that another
   * client has taken the nick with the same key or nick token, and this client returns once that one has left. The
   * event also reports that the tracker no longer accepts the client's admin token, which is not tried again.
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

type NoticeOf<Name extends Notice['on']> = Extract<Notice, { on: Name }>;

/** A group that the client is in, or has asked to join. */
export interface ClientGroup extends JoinedGroup {
  info: GroupInfo;
  view: TrackerView;
  ticket: string | undefined;
  /**
   * The members that successions have removed since the tracker's last view. They may merely be cut off by a partition,
   * so `rejoinOf` still names them as members.
   */
  unreached: readonly TrackerMember[];
  /** The group's current key (its password), if this client knows it. It is needed to rejoin with a new session. */
  key: string | undefined;
  /** A full list of members that is still arriving. It has `count` parts, and `next` is the index of the next part. */
  parts:
    | { readonly number: number; readonly count: number; readonly members: TrackerMember[]; next: number }
    | undefined;
  /** The successions since the tracker's last view, oldest first. The tracker may not know them yet. */
  successions: readonly Succession[];
  /** False until the response to the join arrives. */
  isJoined: boolean;
}

/** The groups by "folded" name: `foldName` maps names that differ only in case or look-alike letters to one key. */
export type ClientGroups = Map<string, ClientGroup>;

export function joinedGroups(groups: ClientGroups): readonly ClientGroup[] {
  return [...groups.values()].filter(({ isJoined }) => isJoined);
}

/** Finds a group whose join has completed. This runs for each message, so it first tries `name` without folding it. */
export function joinedGroup(groups: ClientGroups, name: string): ClientGroup | undefined {
  const group = groups.get(name) ?? groups.get(foldName(name));
  return group?.isJoined === true ? group : undefined;
}

/**
 * Returns the entry for a group that the client is joining, and creates it if necessary. The entry must exist early,
 * because the tracker sends the members and the ticket before its response to the join.
 */
export function expectGroup(groups: ClientGroups, request: CommandBody<'join'>): ClientGroup {
  const folded = foldName(request.group);
  const { group, order = 'fifo', access = 'open' } = request;
  const info = { group, order, access, moderated: false, secret: false, limit: 0, members: 0, topic: '' };
  // `info` and `view` are placeholders until the tracker sends the real ones. Any real view has a higher number.
  const view = { number: 0, members: [] };
  const fresh = { info, view, ticket: undefined, parts: undefined, successions: [], isJoined: false };
  const known = groups.get(folded) ?? { ...fresh, unreached: [], key: undefined };
  groups.set(folded, known);
  return known;
}

/**
 * Builds the command that rejoins a group with a new session. The tracker may have lost the group in a restart, so the
 * command carries what is needed to recreate it: the settings, the members, and the last view number (`after`), above
 * which the tracker must continue. See "Admission" in PROTOCOL.md.
 */
export function rejoinOf({ key, view, unreached, info }: ClientGroup): CommandBody<'join'> {
  const { group, order, isis, secret, keyChanges, limit } = info;
  // A client that doesn't know the group's key cannot recreate the group with that key. It asks for an invite-only
  // group instead, so that strangers still cannot join.
  const access = info.access === 'key' && key === undefined ? 'invite' : info.access;
  const members = [...view.members, ...unreached].slice(0, namedMembersMax).map((member) => shortKey(member.key));
  const rules = { order, access, secret, ...defined({ isis, key, keyChanges, limit }) };
  return { group, ...rules, members, after: view.number, back: true };
}

/** The fields of `GroupInfo` whose change causes a `policy` event. */
const settings = ['group', 'order', 'isis', 'access', 'keyChanges', 'moderated', 'secret', 'limit'] as const;

/** Stores a group's current settings and topic. If the group is already joined, returns events for what has changed. */
export function setInfo(entry: ClientGroup, received: GroupInfo): readonly TrackerEvent[] {
  const [before, info] = [entry.info, safeInfo(received)];
  entry.info = info;
  // `keyChanges` counts how often the group's key was replaced. If it differs, the stored key is stale.
  if (info.keyChanges !== before.keyChanges) entry.key = undefined;
  if (!entry.isJoined) return [];

  const events: TrackerEvent[] = [];
  if (settings.some((name) => info[name] !== before[name])) events.push({ type: 'policy', group: info.group, info });
  if (info.topic !== before.topic) events.push({ type: 'topic', group: info.group, text: info.topic, by: '' });
  return events;
}

/**
 * Applies a notice about a group, and returns the events to emit. Returns `resync` if the notice describes changes from
 * a view that the client doesn't have. The caller must then request the full view.
 */
export function onGroupNotice(
  groups: ClientGroups,
  notice: Exclude<Notice, NoticeOf<'greeting' | 'gap' | 'bye' | 'relay' | 'motd' | 'invite'>>,
): readonly TrackerEvent[] | 'resync' {
  const entry = groups.get(foldName(notice.group));
  if (entry === undefined) return [];
  const { group } = entry.info;
  switch (notice.on) {
    case 'view':
      if (notice.number <= entry.view.number) return [];
      // `base` is the number of the view to which the changes apply.
      return notice.base === entry.view.number ? [applyViewChange(entry, notice)] : 'resync';
    case 'members':
      return notice.number > entry.view.number ? addPart(entry, notice) : refreshMembers(entry, notice.members);
    case 'member':
      return [setMember(entry, safeMember(notice.member))];
    case 'ticket':
      entry.ticket = notice.ticket;
      return [{ type: 'ticket', group, ticket: notice.ticket }];
    case 'topic': {
      const text = safe(notice.text, textLimits.topic);
      entry.info = { ...entry.info, topic: text };
      return [{ type: 'topic', group, text, by: safe(notice.by, 64) }];
    }
    case 'policy': {
      const changeEvents = setInfo(entry, notice.info);
      // `back` marks the settings that the tracker sends to every returning member, whether or not they have changed.
      return notice.back === true ? changeEvents : [{ type: 'policy', group, info: entry.info }];
    }
    case 'removed': {
      groups.delete(foldName(group));
      if (!entry.isJoined) return []; // the response to the pending join will report the outcome
      const { reason, by, text } = notice;
      return [{ type: 'removed', group, reason, by: safe(by, 64), text: safe(text, textLimits.reason) }];
    }
    default:
      return [];
  }
}

function setMember(entry: ClientGroup, member: TrackerMember): TrackerEvent {
  entry.view = { ...entry.view, members: entry.view.members.map((old) => (old.id === member.id ? member : old)) };
  return { type: 'member', group: entry.info.group, member };
}

/**
 * Handles a list of members whose view number is not new. Roles, addresses (`reflexive`) and status messages (`away`)
 * change without a new view, so the list can still contain updates.
 */
function refreshMembers(entry: ClientGroup, members: readonly TrackerMember[]): readonly TrackerEvent[] {
  const hasChanged = ({ id, role, reflexive, away }: TrackerMember): boolean =>
    entry.view.members.some(
      (old) => old.id === id && (old.role !== role || old.reflexive !== reflexive || old.away !== away),
    );
  return members.map(safeMember).flatMap((member) => (hasChanged(member) ? [setMember(entry, member)] : []));
}

/** Switches to the view that a succession describes. The caller must have verified the succession. */
export function applySuccession(entry: ClientGroup, succession: Succession): TrackerEvent {
  const { successions } = entry;
  const unreached = [...entry.unreached, ...entry.view.members.filter(({ id }) => succession.removed.includes(id))];
  const left = succession.removed.map((id) => ({ id, nick: '', reason: 'agreed' as const }));
  const event = applyViewChange(entry, { number: succession.number, joined: [], left });
  // `applyViewChange` has cleared both lists. Keep them, because the tracker can only verify a succession after it has
  // adopted all earlier ones since its own last view.
  entry.successions = [...successions, succession];
  entry.unreached = unreached;
  return event;
}

/** Collects one part of a full list of members. After the last part, installs the view and returns its event. */
function addPart(entry: ClientGroup, { number, part, parts, members }: NoticeOf<'members'>): readonly TrackerEvent[] {
  const { view: before, info } = entry;
  if (part === 0) entry.parts = { number, count: parts, members: [], next: 0 };
  const list = entry.parts;
  // Ignore a part that doesn't continue the list that is being collected.
  if (list?.number !== number || list.next !== part || list.count !== parts) return [];
  list.members.push(...members.map((member) => safeMember(member)));
  if (++list.next < parts) return [];

  entry.parts = undefined;
  entry.view = { number, members: list.members };
  entry.unreached = [];
  entry.successions = entry.successions.filter((succession) => succession.number > number);

  const membersOnlyIn = (from: TrackerView, other: TrackerView): readonly TrackerMember[] => {
    const ids = new Set(other.members.map(({ id }) => id));
    return from.members.filter(({ id }) => !ids.has(id));
  };
  const joined = membersOnlyIn(entry.view, before).map((member) => ({ member, isBack: false }));
  const left = membersOnlyIn(before, entry.view).map((member) => ({ member, reason: 'lost' as const, text: '' }));
  return [{ type: 'view', group: info.group, view: entry.view, isFresh: true, joined, left }];
}

/** Builds the next view from the current one and the members that joined and left, and returns its event. */
function applyViewChange(
  entry: ClientGroup,
  { number, joined, left }: Pick<NoticeOf<'view'>, 'number' | 'joined' | 'left'>,
): TrackerEvent {
  const { members } = entry.view;
  const gone = left.flatMap(({ id, reason, text = '' }) => {
    const member = members.find((one) => one.id === id);
    return member === undefined ? [] : [{ member, reason, text: safe(text, textLimits.reason) }];
  });
  const came = joined.map(({ member, back }) => ({ member: safeMember(member), isBack: back }));
  const changed = new Set([...gone, ...came].map(({ member }) => member.id));
  const stayed = members.filter(({ id }) => !changed.has(id));
  entry.view = { number, members: [...stayed, ...came.map(({ member }) => member)] };
  entry.unreached = [];
  entry.parts = undefined;
  // A view from the tracker supersedes the successions before it, which all have lower numbers. The tracker counts in
  // steps of 1,000 (`viewStride`): after successions 3001 and 3002, its next view is 4000.
  entry.successions = entry.successions.filter((succession) => succession.number >= number);
  return { type: 'view', group: entry.info.group, view: entry.view, joined: came, left: gone, isFresh: false };
}

function safeMember(member: TrackerMember): TrackerMember {
  const { away, ...rest } = member;
  return { ...rest, nick: safe(member.nick, 64), ...(away !== undefined && { away: safe(away, textLimits.away) }) };
}

/** Returns a copy whose name and topic are safe to print. */
export function safeInfo(info: GroupInfo): GroupInfo {
  return { ...info, group: safe(info.group, 64), topic: safe(info.topic, textLimits.topic) };
}

/** Makes a text from another user safe to print, and limits its length. Names are limited to 64 characters. */
export function safe(text: string, lengthMax: number): string {
  return sanitizeText(text, { lengthMax });
}
