import { isRecord, type NodeId } from '@grp/core';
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

// How the state is written to the journal, and read again at the next start.

// Keys of the journal. Folded names have no slash.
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
  tokenHash: secretField,
  address: addressField,
  reflexive: optional(addressField),
  away: optional(text(256)),
  host: text(64),
  back: listOf(text(512, 1), 1_000),
  hasEnded: optional(flag),
};

const nickShape = {
  nick: nameField,
  tokenHash: secretField,
  key: publicKeyField,
  usedAt: whole(),
  usedAtRun: optional(whole()),
};

const groupShape = {
  name: nameField,
  order: orderField,
  isis: optional(flag),
  ownerHash: secretField,
  founder: optional(text(64)),
  firstNumber: whole(),
  topic: text(1_000),
  ...policyFields,
  roles: listOf(pair(publicKeyField, roleField), 8_192),
  bans: listOf(nested(banFields), 4_096),
  invited: listOf(text(512), 4_096),
  /** In the order of `invited`. Releases up to 0.5.0 do not store them. */
  invitations: optional(listOf(nested(invitationFields), 4_096)),
  emptySince: optional(whole()),
  emptySinceRun: optional(whole()),
};

export function saveSession(tracker: TrackerState, session: Session): void {
  const { id, nick, folded, key, tokenHash, address, reflexive, away, host } = session;
  const back = [...session.groups.values()].filter((group) => isReturning(group, session)).map((group) => group.folded);
  const hasEnded = !tracker.sessions.has(id);
  // An ended session is stored while views contain it, so that the views are the same after a restart.
  const record = { id, nick, folded, key, tokenHash, address, reflexive, away, host, back, hasEnded };
  tracker.persist(`session/${id}`, hasEnded && session.viewCount === 0 ? undefined : record);
}

/** Whether a session is out of one of its groups for now. No stored view shows that it belongs there. */
function isReturning({ members, joining }: Group, { id, state }: Session): boolean {
  return state === 'lost' || (!members.has(id) && joining.get(id)?.isBack !== false);
}

export function saveNick(tracker: TrackerState, folded: string, { nick, reserved }: Nick): void {
  const record = reserved && { nick, ...reserved, usedAt: reserved.usedAt.wallMs, usedAtRun: reserved.usedAt.runMs };
  tracker.persist(`nick/${folded}`, record);
  if (reserved !== undefined) watchRunTime(tracker);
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
  if (emptySince !== undefined) watchRunTime(tracker);
}

export function saveDeparture(
  tracker: TrackerState,
  group: Group,
  { id, nick, folded, key, host }: Person,
  { reason, by = '', text: said = '' }: Pick<Departure, 'reason'> & Partial<Departure>,
): Departure {
  const { departures, config } = tracker;
  const departure = { group: group.folded, name: group.name, id, nick, folded, key, host, reason, by, text: said };
  const recordKey = departureKey(group.folded, departure);
  forgetDeparture(tracker, recordKey); // the new one comes last, also in the journal
  // A script can come with a new key each time. A ban needs only the last one.
  for (const old of hasLeft(departure) ? departures.values() : []) {
    if (old.folded === folded && old.group === group.folded && isDispensable(tracker, old)) {
      forgetDeparture(tracker, departureKey(old.group, old));
    }
  }
  if (departures.size >= config.departuresMax) forgetDeparture(tracker, leastNeeded(tracker));

  departures.set(recordKey, departure);
  tracker.persist(recordKey, departure);
  return departure;
}

function hasLeft({ reason }: Departure): boolean {
  return reason === 'leave' || reason === 'quit';
}

/** A role belongs to a key. To take it from somebody who has left, a command needs the nick of that key. */
function isDispensable({ groups }: TrackerState, departure: Departure): boolean {
  return hasLeft(departure) && groups.get(departure.group)?.roles.has(departure.key) !== true;
}

function leastNeeded(tracker: TrackerState): string {
  const { departures } = tracker;
  for (const [key, departure] of departures) if (isDispensable(tracker, departure)) return key;
  for (const [key, departure] of departures) if (hasLeft(departure)) return key;
  return departures.keys().next().value ?? '';
}

export function forgetDeparture(tracker: TrackerState, key: string): void {
  if (tracker.departures.delete(key)) tracker.persist(key, undefined);
}

/** Stores how long the tracker has run, as long as anything ages. */
export function saveRunTime(tracker: TrackerState): void {
  if (!isAnythingAging(tracker)) return;
  tracker.persist(runKey, tracker.runMs);
  watchRunTime(tracker);
}

function isAnythingAging({ groups, nicks }: TrackerState): boolean {
  return (
    [...groups.values()].some(({ emptySince }) => emptySince !== undefined) ||
    [...nicks.values()].some(({ reserved }) => reserved !== undefined)
  );
}

/** A crash loses at most this much of the running time, so things are kept that much longer. */
const runSaveMsMax = 600_000;

function watchRunTime({ deadlines, now, config }: TrackerState): void {
  const waitMs = Math.min(runSaveMsMax, config.groupKeepMs / 64, config.nickKeepMs / 64);
  if (deadlines.get('run/') === undefined) deadlines.set('run/', now + waitMs);
}

/**
 * Restores the state from the journal. Sessions count as heard just now, so their clients have the usual time to
 * return. Invalid values are skipped, and their keys are returned. Their checksums were correct, so another version has
 * written them.
 */
export function restore(tracker: TrackerState, entries: ReadonlyMap<string, unknown>): readonly string[] {
  const { groups, nicks } = tracker;
  const refused: string[] = [];
  /** `take` returns false if something is missing to which the value belongs. */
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
  const all = new Map<NodeId, Session>();
  each('session/', sessionShape, (_, read) => {
    const session = new Session(tracker, read);
    all.set(session.id, session);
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
  each('member/', { since: whole() }, (rest, { since }) => {
    const slash = rest.lastIndexOf('/');
    const group = groups.get(rest.slice(0, slash));
    const session = all.get(rest.slice(slash + 1) as NodeId);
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
  return refused;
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
 * Returns a function that reads stored times. A record of release 0.1.0 has no running time; it is never older than the
 * running time that was counted since.
 */
function restoreRunTime(tracker: TrackerState, ranMs: number): (wallMs: number, runMs: number | undefined) => Stamp {
  tracker.ranMs = ranMs;
  return (wallMs, stored) => {
    const ageMs = tracker.wallMs - wallMs;
    const runMs = stored ?? (ageMs < 0 ? 0 : Math.max(0, ranMs - ageMs));
    tracker.ranMs = Math.max(tracker.ranMs, runMs);
    watchRunTime(tracker);
    return { runMs, wallMs };
  };
}

/** Sorts members by the view in which they joined. The next view removes those that were leaving at the last stop. */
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
