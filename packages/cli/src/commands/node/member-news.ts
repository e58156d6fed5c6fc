// Who joins, leaves, fails or returns, as lines for the screen of a node. Each role learns this in its own way.
import { formatAddress, isRecord, parseAddress, type LogFields } from '@grp/core';
import { portOffsets } from '../../frame/values.ts';
import type { ScreenMember } from './first-screen.ts';
import { safe } from './log-text.ts';

/** One line about a member. */
export interface MemberNews {
  readonly text: string;
  readonly isFailure?: boolean;
}

/** A member of the multicast group. Its `id` changes with each start. */
interface GroupMember {
  readonly id: string;
  readonly name: string;
  readonly address: string;
}

/** What the next lines depend on. */
export interface KnownMembers {
  /** The members of swim that are suspected now. */
  readonly suspects: Set<string>;
  /** The last view of the multicast group. */
  group: readonly GroupMember[];
  /** The names that were last in this group, oldest first. */
  readonly former: Set<string>;
}

/** A member that left before so many others counts as new when it returns. */
export const formerMax = 1_000;

export function noMembers(): KnownMembers {
  return { suspects: new Set(), group: [], former: new Set() };
}

/** For an event of swim. A suspicion gets no line, and so its end gets none. */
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

/** For a new view of the multicast group. A view does not say whether a member has left or failed. */
export function groupNews(known: KnownMembers, self: string, members: readonly GroupMember[]): MemberNews[] {
  const { group: before, former } = known;
  known.group = members;
  if (before.length === 0) {
    const names = members.map(({ name }) => safe(name));
    return names.length < 2 ? [] : [{ text: `Members of the multicast group: ${names.toSorted().join(', ')}.` }];
  }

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

/** The members of the multicast group, with their base ports. */
export function groupMembers({ group }: KnownMembers): readonly ScreenMember[] {
  return group.map(({ name, address }) => {
    const { host, port } = parseAddress(address);
    return { name, address: formatAddress(host, port - portOffsets.gms) };
  });
}

/** For a line of the log about another server of a Raft group. */
export function serverNews(event: string, { group, node }: LogFields): MemberNews[] {
  const server = `${safe(node)}, a server of ${safe(group)},`;
  if (event === 'raft.server-silent') return [{ text: `${server} does not respond.`, isFailure: true }];
  return event === 'raft.server-back' ? [{ text: `${server} is back.` }] : [];
}

/** For a line of the log about a person who uses the tracker. */
export function trackerNews(event: string, fields: LogFields): MemberNews[] {
  const { nick, host, wasLost, reason } = fields;
  const name = safe(nick);
  if (event === 'tracker.metrics') return [{ text: `${name} ${metricsText(fields)}` }];
  if (event === 'tracker.hello') return [{ text: `${name} has joined the tracker from ${safe(host)}.` }];
  if (event === 'tracker.lost') return [{ text: `${name} does not respond to the tracker.`, isFailure: true }];
  if (event === 'tracker.resume' && wasLost === true) return [{ text: `${name} is back at the tracker.` }];
  // A lost person has a line already, and one who reclaims the nick gets the next.
  if (event !== 'tracker.ended' || reason === 'lost' || reason === 'reclaimed') return [];
  return [{ text: `${name} has left the tracker.` }];
}

function metricsText({ group, sent, received, exchanged, throughputPerSecond, latencyMs }: LogFields): string {
  const counts = `${safe(sent)} sent, ${safe(received)} received, ${safe(exchanged)} in all`;
  const latency = latencyMs === undefined ? '' : `, latency ${safe(latencyMs)} ms`;
  return `in ${safe(group)}: ${counts}, ${safe(throughputPerSecond)}/s${latency}.`;
}
