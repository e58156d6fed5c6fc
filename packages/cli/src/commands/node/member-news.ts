// Produces the lines ("news") with which the terminal view of `grp node start` reports that a member has joined, left,
// failed or returned. terminal-view.ts chooses which sources to use and prints the lines.
//
// Each role learns about members in its own way, so there is one function for each source:
// - `swimNews` takes the events of the membership protocol, SWIM.
// - `groupNews` compares consecutive views (member lists) of the multicast group.
// - `serverNews` takes the log lines about other servers of a Raft group.
// - `trackerNews` takes the log lines about people who are connected to the messenger's tracker.
import { formatAddress, type LogFields } from '@grp/core';
import { isRecord, parseAddress } from '@grp/core/internal';
import { portOffsets } from '../../frame/values.ts';
import type { ScreenMember } from './first-screen.ts';
import { safe } from './log-text.ts';

/** One line about a member. The view shows a failure in red. */
export interface MemberNews {
  readonly text: string;
  readonly isFailure?: boolean;
}

/** A member of the multicast group. When it restarts, it keeps its name but gets a new `id`. */
interface GroupMember {
  readonly id: string;
  readonly name: string;
  readonly address: string;
}

/** What `swimNews` and `groupNews` remember from earlier events. Both functions update it in place. */
export interface KnownMembers {
  /** The names of the members that SWIM currently suspects of having failed. */
  readonly suspects: Set<string>;
  /** The latest view of the multicast group. */
  group: readonly GroupMember[];
  /** The names of members that have dropped out of the multicast group and not returned, oldest first. */
  readonly former: Set<string>;
}

/**
 * The maximum size of `KnownMembers.former`. A member that has been evicted from it is reported as new if it returns.
 */
export const formerMax = 1_000;

export function noMembers(): KnownMembers {
  return { suspects: new Set(), group: [], former: new Set() };
}

/**
 * Returns the news for a SWIM event. A mere suspicion is not reported, and so neither is the event `alive` that refutes
 * it.
 */
export function swimNews({ suspects }: KnownMembers, self: string, type: unknown, member: unknown): MemberNews[] {
  if (!isRecord(member) || member['name'] === self || type === 'update') return [];
  const name = safe(member['name']);
  const wasSuspect = suspects.delete(name);
  if (type === 'suspect') suspects.add(name);

  if (type === 'join') return [{ text: `${name} has joined from ${safe(member['address'])}.` }];
  if (type === 'leave') return [{ text: `${name} has left.` }];
  if (type === 'down') return [{ text: `${name} is down.`, isFailure: true }];
  return type === 'alive' && !wasSuspect ? [{ text: `${name} is back.` }] : [];
}

/**
 * Records a new view of the multicast group, and returns how it differs from the previous one. For the first view,
 * lists the members instead. A view does not say whether a missing member has left or failed.
 */
export function groupNews(known: KnownMembers, self: string, members: readonly GroupMember[]): MemberNews[] {
  const { group: before, former } = known;
  known.group = members;
  if (before.length === 0) {
    const names = members.map(({ name }) => safe(name));
    return names.length < 2 ? [] : [{ text: `Members of the multicast group: ${names.toSorted().join(', ')}.` }];
  }

  // Departures are compared by name and arrivals by id. So a member that restarts between two views is reported as
  // back, without a line that it has left.
  const gone = before.filter(({ name }) => !members.some((member) => member.name === name));
  const joined = members.filter(({ id, name }) => name !== self && !before.some((member) => member.id === id));
  const arrivals = joined.map(({ name }) => {
    const isBack = former.delete(name) || before.some((member) => member.name === name);
    return { text: `${safe(name)} ${isBack ? 'is back in' : 'has joined'} the multicast group.` };
  });

  for (const { name } of gone) former.add(name);
  for (const name of former) if (former.size > formerMax) former.delete(name);
  const departures = gone.map(({ name }) => ({ text: `${safe(name)} has left the multicast group, or is down.` }));
  return [...departures, ...arrivals];
}

/** Returns the members of the multicast group for the first screen, each with the base port of its node. */
export function groupMembers({ group }: KnownMembers): readonly ScreenMember[] {
  return group.map(({ name, address }) => {
    const { host, port } = parseAddress(address);
    return { name, address: formatAddress(host, port - portOffsets.gms) };
  });
}

/** Returns the news for a log line that says that another server of a Raft group is silent or has returned. */
export function serverNews(event: string, { group, node }: LogFields): MemberNews[] {
  const server = `${safe(node)}, a server of ${safe(group)},`;
  if (event === 'raft.server-silent') return [{ text: `${server} does not respond.`, isFailure: true }];
  return event === 'raft.server-back' ? [{ text: `${server} is back.` }] : [];
}

/** Returns the news for a log line about a person who uses the tracker, including that person's metrics. */
export function trackerNews(event: string, fields: LogFields): MemberNews[] {
  const { nick, host, wasLost, reason } = fields;
  const name = safe(nick);
  if (event === 'tracker.metrics') return [{ text: `${name} ${metricsText(fields)}` }];
  if (event === 'tracker.hello') return [{ text: `${name} has joined the tracker from ${safe(host)}.` }];
  if (event === 'tracker.lost') return [{ text: `${name} does not respond to the tracker.`, isFailure: true }];
  if (event === 'tracker.resume' && wasLost === true) return [{ text: `${name} is back at the tracker.` }];
  // Two kinds of ended session need no line. A lost session was reported by `tracker.lost`. A reclaimed one is replaced
  // by a new session with the same nick, which `tracker.hello` reports.
  if (event !== 'tracker.ended' || reason === 'lost' || reason === 'reclaimed') return [];
  return [{ text: `${name} has left the tracker.` }];
}

function metricsText({ group, sent, received, exchanged, throughputPerSecond, latencyMs }: LogFields): string {
  const counts = `${safe(sent)} sent, ${safe(received)} received, ${safe(exchanged)} in all`;
  const latency = latencyMs === undefined ? '' : `, latency ${safe(latencyMs)} ms`;
  return `in ${safe(group)}: ${counts}, ${safe(throughputPerSecond)}/s${latency}.`;
}
