// Converts the tracker's state (state.ts) to journal records, and restores it from them at the next start.
//
// The journal (journal.ts) is a persistent key-value store. A command handler changes the state in memory, and then
// calls one of the `save…` functions here. Nicks and group names appear in keys in their "folded" form, which is the
// same for names that look alike (../names.ts) and never contains a slash. The keys are:
// - `group/GROUP`: a group's settings, roles, bans and invitations.
// - `view/GROUP` and `member/GROUP/SESSION`: the group's current view (its numbered list of members), stored as the
//   view number and one record per member.
// - `totals/GROUP`: the sum of the measurements that former members have reported.
// - `session/SESSION`: a registered client. A session is `here`, or `lost` if its client has been silent for too long.
//   A lost session is taken out of its views, and returns to them if the client resumes it.
// - `nick/NICK`: the reservation of a nick.
// - `departure/GROUP/NICK/KEY`: why the person with this nick and public key is no longer in a group.
// - `floor`: the view number above which new groups start.
// - `motd`: the message of the day.
// - `run`: the "running time", which is how long the tracker has run in total. Empty groups and reserved nicks expire
//   by this time instead of the wall clock, which may be wrong.
import type { NodeId } from '@grp/core';
import { isRecord } from '@grp/core/internal';
import {
  flag,
  isWrong,
  listOf,
  nested,
  optional,
  pair,
  readShape,
  text,
  whole,
  type Shape,
  type ValueOf,
} from '../wire/fields.ts';
import {
  addressField,
  idField,
  nameField,
  orderField,
  publicKeyField,
  roleField,
  secretField,
  totalsShape,
} from '../wire/messages.ts';
import {
  addSession,
  banFields,
  departureFields,
  invitationFields,
  newGroup,
  policyFields,
  Session,
  type Departure,
  type Group,
  type Nick,
  type Person,
  type Stamp,
  type TrackerState,
} from './state.ts';

export const groupKey = (folded: string): string => `group/${folded}`;
export const viewKey = (folded: string): string => `view/${folded}`;
export const memberKey = (folded: string, id: NodeId): string => `member/${folded}/${id}`;
export const totalsKey = (folded: string): string => `totals/${folded}`;
export const departureKey = (group: string, { folded, key }: Person): string => `departure/${group}/${folded}/${key}`;
export const floorKey = 'floor';
export const motdKey = 'motd';
const runKey = 'run';

const sessionShape = {
  id: idField,
  nick: nameField,
  folded: text(512, 1),
  key: publicKeyField,
  /** The hash of the token with which the client resumes the session. */
  tokenHash: secretField,
  address: addressField,
  /** The client's address as seen from outside its own network. */
  reflexive: optional(addressField),
  /** The member's status message. */
  away: optional(text(256)),
  host: text(64),
  /** The folded names of the groups that the session will rejoin when it is resumed (see `isReturning`). */
  back: listOf(text(512, 1), 1_000),
  /** True if the record is only kept because a view still contains the session. */
  hasEnded: optional(flag),
};

const nickShape = {
  nick: nameField,
  /** A client may use the nick if it has the token with this hash, or this public key. */
  tokenHash: secretField,
  key: publicKeyField,
  /** When the nick was last used: `usedAt` by the wall clock, and `usedAtRun` in running time. */
  usedAt: whole(),
  usedAtRun: optional(whole()),
};

const groupShape = {
  name: nameField,
  order: orderField,
  /** Whether the members establish the total order with the ISIS algorithm. */
  isis: optional(flag),
  /** The hash of the token with which a client can claim the group as its owner. */
  ownerHash: secretField,
  /** A prefix of the public key of the client that created the group. */
  founder: optional(text(64)),
  /** The group's view number before its first view. */
  firstNumber: whole(),
  topic: text(1_000),
  ...policyFields,
  roles: listOf(pair(publicKeyField, roleField), 8_192),
  bans: listOf(nested(banFields), 4_096),
  invited: listOf(text(512), 4_096),
  /** The details of each entry in `invited`, in the same order. A stored record may lack them. */
  invitations: optional(listOf(nested(invitationFields), 4_096)),
  /** When the group became empty: `emptySince` by the wall clock, and `emptySinceRun` in running time. */
  emptySince: optional(whole()),
  emptySinceRun: optional(whole()),
};

/** Stores a session, or deletes its record if the session has ended and no view contains it any more. */
export function saveSession(tracker: TrackerState, session: Session): void {
  const { id, nick, folded, key, tokenHash, address, reflexive, away, host } = session;
  const back = [...session.groups.values()].filter((group) => isReturning(group, session)).map((group) => group.folded);
  const hasEnded = !tracker.sessions.has(id);
  // Keep an ended session for as long as a view contains it, so that a restart can restore that view unchanged.
  const record = { id, nick, folded, key, tokenHash, address, reflexive, away, host, back, hasEnded };
  tracker.persist(`session/${id}`, hasEnded && session.viewCount === 0 ? undefined : record);
}

/**
 * Whether the session is temporarily out of the group's view, or about to be because it has timed out (`lost`). The
 * session's own record must then name the group, because no `member/` record will.
 *
 * `joining` holds the sessions that wait for the next view. There, `isBack` is true for a resumed session, and false
 * for a `join` command, which is not treated as a return.
 */
function isReturning({ members, joining }: Group, { id, state }: Session): boolean {
  return state === 'lost' || (!members.has(id) && joining.get(id)?.isBack !== false);
}

/** Stores the reservation of a nick, or deletes the record if the nick is not reserved. */
export function saveNick(tracker: TrackerState, folded: string, { nick, reserved }: Nick): void {
  const record = reserved && { nick, ...reserved, usedAt: reserved.usedAt.wallMs, usedAtRun: reserved.usedAt.runMs };
  tracker.persist(`nick/${folded}`, record);
  if (reserved !== undefined) scheduleRunTimeSave(tracker);
}

export function saveGroup(tracker: TrackerState, group: Group): void {
  const { name, folded, order, isis, ownerHash, founder, firstNumber, topic, policy, bans, emptySince } = group;
  const { roles, invited } = group;
  const lists = { bans, roles: [...roles], invited: [...invited.keys()], invitations: [...invited.values()] };
  const times = { emptySince: emptySince?.wallMs, emptySinceRun: emptySince?.runMs };
  tracker.persist(groupKey(folded), {
    name,
    order,
    ...(isis && { isis }),
    ownerHash,
    founder,
    firstNumber,
    topic,
    ...policy,
    ...lists,
    ...times,
  });
  if (emptySince !== undefined) scheduleRunTimeSave(tracker);
}

/**
 * Records why a person is no longer in a group, in memory and in the journal. If there are already `departuresMax`
 * departures, the least needed one is dropped.
 */
export function saveDeparture(
  tracker: TrackerState,
  group: Group,
  { id, nick, folded, key, host }: Person,
  { reason, by = '', text: said = '' }: Pick<Departure, 'reason'> & Partial<Departure>,
): Departure {
  const { departures, config } = tracker;
  const departure = { group: group.folded, name: group.name, id, nick, folded, key, host, reason, by, text: said };
  const recordKey = departureKey(group.folded, departure);
  // Departures are ordered by age. Delete any earlier record first, so that the new one comes last, both in memory and
  // in the journal.
  forgetDeparture(tracker, recordKey);
  // An automated client may use a new key for each connection. When it leaves, drop the nick's earlier departures
  // from this group (see `isDispensable`), because a ban needs only the latest one.
  for (const old of hasLeft(departure) ? departures.values() : []) {
    if (old.folded === folded && old.group === group.folded && isDispensable(tracker, old)) {
      forgetDeparture(tracker, departureKey(old.group, old));
    }
  }
  if (departures.size >= config.departuresMax) forgetDeparture(tracker, leastNeededDeparture(tracker));

  departures.set(recordKey, departure);
  tracker.persist(recordKey, departure);
  return departure;
}

/** Whether the person left voluntarily, as opposed to timing out or being removed. */
function hasLeft({ reason }: Departure): boolean {
  return reason === 'leave' || reason === 'quit';
}

/**
 * Whether the person left voluntarily and holds no role. The departure of a role holder is still needed: roles belong
 * to keys, but the `role` command names a nick, so revoking the role requires this record to find the key.
 */
function isDispensable({ groups }: TrackerState, departure: Departure): boolean {
  return hasLeft(departure) && groups.get(departure.group)?.roles.has(departure.key) !== true;
}

/**
 * Returns the key of the departure to drop at the limit: the oldest dispensable one, or else the oldest voluntary one,
 * or else the oldest of all.
 */
function leastNeededDeparture(tracker: TrackerState): string {
  const { departures } = tracker;
  for (const [key, departure] of departures) if (isDispensable(tracker, departure)) return key;
  for (const [key, departure] of departures) if (hasLeft(departure)) return key;
  return departures.keys().next().value ?? '';
}

export function forgetDeparture(tracker: TrackerState, key: string): void {
  if (tracker.departures.delete(key)) tracker.persist(key, undefined);
}

/**
 * Stores the running time and schedules the next save. Does nothing while there are no empty groups or reserved nicks,
 * so that an idle tracker doesn't keep writing to its disk.
 */
export function saveRunTime(tracker: TrackerState): void {
  if (!isAnythingAging(tracker)) return;
  tracker.persist(runKey, tracker.runMs);
  scheduleRunTimeSave(tracker);
}

function isAnythingAging({ groups, nicks }: TrackerState): boolean {
  return (
    [...groups.values()].some(({ emptySince }) => emptySince !== undefined) ||
    [...nicks.values()].some(({ reserved }) => reserved !== undefined)
  );
}

/**
 * The longest interval between two saves of the running time. A crash loses the time since the last save, which only
 * delays the expiry of groups and nicks by as much.
 */
const runSaveMsMax = 600_000;

function scheduleRunTimeSave({ deadlines, now, config }: TrackerState): void {
  // With short expiry times, save more often, so that a crash delays an expiry by at most 1/64 of its time.
  const waitMs = Math.min(runSaveMsMax, config.groupKeepMs / 64, config.nickKeepMs / 64);
  if (deadlines.get('run/') === undefined) deadlines.set('run/', now + waitMs);
}

/**
 * Restores the state from the journal's entries. Every session is treated as if its client had just been heard from,
 * which gives the clients the usual time to reconnect.
 *
 * Returns the keys of the entries that were skipped because they are invalid or refer to a missing group or session.
 * Such entries have passed the journal's checksum, so they were probably written by a different release.
 */
export function restore(tracker: TrackerState, entries: ReadonlyMap<string, unknown>): readonly string[] {
  const { groups, nicks } = tracker;
  const refused: string[] = [];
  /**
   * Passes each valid entry under `prefix` to `take`, along with the rest of its key. `take` returns false if the entry
   * refers to a group or session that doesn't exist.
   */
  function each<S extends Shape>(prefix: string, shape: S, take: (rest: string, value: ValueOf<S>) => boolean): void {
    for (const [key, value] of entries) {
      if (!key.startsWith(prefix)) continue;
      const read = isRecord(value) ? readShape(shape, value) : { wrong: '' };
      if (isWrong(read) || !take(key.slice(prefix.length), read)) refused.push(key);
    }
  }

  const stampOf = restoreRunTime(tracker, whole().read(entries.get(runKey)) ?? 0);
  tracker.viewFloor = whole().read(entries.get(floorKey)) ?? 0;
  const motd = entries.get(motdKey);
  if (typeof motd === 'string') tracker.motd = motd;

  // The order matters: sessions refer to groups and nicks, and members refer to groups and sessions.
  each('group/', groupShape, (folded, read) => {
    groups.set(folded, groupOf(folded, read, stampOf));
    return true;
  });
  each('nick/', nickShape, (folded, { nick, usedAt, usedAtRun, ...owner }) => {
    nicks.set(folded, { nick, session: undefined, reserved: { ...owner, usedAt: stampOf(usedAt, usedAtRun) } });
    return true;
  });
  each('departure/', departureFields, (_, departure) => {
    tracker.departures.set(departureKey(departure.group, departure), departure);
    return true;
  });

  // Unlike `tracker.sessions`, this map includes the ended sessions that a view still contains.
  const restoredSessions = new Map<NodeId, Session>();
  each('session/', sessionShape, (_, read) => {
    const session = new Session(tracker, read);
    restoredSessions.set(session.id, session);
    if (read.hasEnded !== true) addSession(tracker, session);
    session.reflexive = read.reflexive;
    session.away = read.away;
    if (read.back.length > 0) session.state = 'lost';
    for (const folded of read.back) {
      const group = groups.get(folded);
      if (group !== undefined) session.groups.set(folded, group);
    }
    return true;
  });
  each('view/', { number: whole() }, (folded, { number }) => {
    const group = groups.get(folded);
    if (group !== undefined) group.number = number;
    return group !== undefined;
  });
  // `since` is the number of the view in which the member joined.
  each('member/', { since: whole() }, (rest, { since }) => {
    const slash = rest.lastIndexOf('/');
    const group = groups.get(rest.slice(0, slash));
    const session = restoredSessions.get(rest.slice(slash + 1) as NodeId);
    if (group === undefined || session === undefined) return false;
    group.members.set(session.id, { session, since });
    session.viewCount++;
    session.groups.set(group.folded, group);
    return true;
  });
  each('totals/', { reports: whole(), ...totalsShape }, (folded, { latency, ...sums }) => {
    const metrics = groups.get(folded)?.metrics;
    if (metrics !== undefined) Object.assign(metrics, sums).latency.merge(latency);
    return metrics !== undefined;
  });
  for (const group of groups.values()) finishRemovals(tracker, group);
  noteUnreadableGroups(tracker, refused);
  return refused;
}

/** Fills `unreadableGroups` from the keys of the skipped entries. */
function noteUnreadableGroups({ unreadableGroups }: TrackerState, refused: readonly string[]): void {
  for (const key of refused.filter((one) => one.startsWith('group/'))) {
    const folded = key.slice('group/'.length);
    const members = refused.filter((one) => one.startsWith(`member/${folded}/`));
    unreadableGroups.set(folded, [key, viewKey(folded), totalsKey(folded), ...members]);
  }
}

function groupOf(folded: string, read: ValueOf<typeof groupShape>, stampOf: ReturnType<typeof restoreRunTime>): Group {
  const { name, order, isis = false, ownerHash, founder, firstNumber, topic, ...rest } = read;
  const { roles, bans, invited, invitations, emptySince: wallMs, emptySinceRun, ...policy } = rest;
  const emptySince = wallMs === undefined ? undefined : stampOf(wallMs, emptySinceRun);
  const guests = invited.map((nick, index) => [nick, invitations?.[index] ?? { nick }] as const);
  const lists = { bans, roles: new Map(roles), invited: new Map(guests) };
  return newGroup({ name, folded, order, isis, ownerHash, founder, firstNumber, topic, policy, emptySince, ...lists });
}

/**
 * Restores the running time, and returns a function that converts the stored times of a group or nick to a `Stamp`,
 * which is one moment in both running time and wall-clock time. `ranMs` is the running time before this start.
 *
 * A stored record may have only a wall-clock time. Its age is taken from the wall clock, but is capped at the
 * running time counted since the upgrade, so that a wrong clock cannot expire it immediately.
 */
function restoreRunTime(tracker: TrackerState, ranMs: number): (wallMs: number, runMs: number | undefined) => Stamp {
  tracker.ranMs = ranMs;
  return (wallMs, stored) => {
    const ageMs = tracker.wallMs - wallMs;
    const runMs = stored ?? (ageMs < 0 ? 0 : Math.max(0, ranMs - ageMs));
    // The running time is only saved periodically, so a record can contain a later value.
    tracker.ranMs = Math.max(tracker.ranMs, runMs);
    scheduleRunTimeSave(tracker);
    return { runMs, wallMs };
  };
}

/**
 * Sorts the restored members by the view in which they joined. Then schedules a view that removes the members whose
 * sessions have ended or are `lost`, because the tracker may have stopped before it could issue that view.
 */
function finishRemovals({ sessions, deadlines, now }: TrackerState, { folded, members, leaving }: Group): void {
  const sorted = [...members.values()].toSorted((a, b) => a.since - b.since);
  members.clear();
  for (const member of sorted) {
    const { session } = member;
    const hasEnded = !sessions.has(session.id);
    members.set(session.id, member);
    if (!hasEnded && session.state === 'here') continue;
    if (hasEnded) session.groups.delete(folded);
    leaving.set(session.id, { reason: 'lost', text: '', done: [] });
    deadlines.set(`view/${folded}`, now);
  }
}
