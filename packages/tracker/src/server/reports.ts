import { defined, type LogFields } from '@grp/core';
import { trackerError } from '../errors.ts';
import { isBucket, LatencyHistogram, type LatencyBuckets } from '../histogram.ts';
import { foldName } from '../names.ts';
import type { CommandBody, GroupReport } from '../wire/messages.ts';
import { totalsKey } from './records.ts';
import type { Actor, Group, GroupTotals, MemberActor, Reply, Session, TrackerState } from './state.ts';
import { pack } from './views.ts';

/** The measurements of all current and former members of a group. */
export type GroupMetrics = ReturnType<typeof metricsOf>;
/** The health of the tracker. */
export type TrackerHealth = ReturnType<typeof healthOf>;

/** Stores a member's measurements. A later report replaces an earlier one of the same session. */
export function report(tracker: TrackerState, { session }: MemberActor, { groups }: CommandBody<'report'>): Reply {
  const wrong = groups.map(impossible).find((field) => field !== undefined);
  if (wrong !== undefined) throw trackerError('TRACKER_METRICS_INVALID', { field: wrong });
  const known = groups.filter(
    ({ group }) => session.groups.has(foldName(group)) || session.reports.has(foldName(group)),
  );
  for (const given of known) session.reports.set(foldName(given.group), given);
  tracker.counts.reports++;
  return { taken: known.length };
}

/** The name of an impossible field. Counts were already checked to be whole and not negative. */
function impossible({ latency, received }: GroupReport): string | undefined {
  let last = -1;
  let count = 0;
  for (const [bucket, times] of latency as LatencyBuckets) {
    if (!isBucket(bucket) || bucket <= last) return 'latency';
    last = bucket;
    count += times;
  }
  return count > received ? 'latency' : undefined;
}

/** Adds the measurements of an ended session to the totals of its groups. */
export function addReports(tracker: TrackerState, session: Session): void {
  for (const folded of session.reports.keys()) addReport(tracker, session, folded);
}

/** A member that joins again counts from zero, so its next report must not replace that of its last stay. */
export function beginStay(tracker: TrackerState, session: Session, name: string): void {
  const folded = foldName(name);
  if (!session.groups.has(folded)) addReport(tracker, session, folded);
}

/** Logs the last report about a group, and adds it to the totals. */
function addReport(tracker: TrackerState, { nick, reports }: Session, folded: string): void {
  const given = reports.get(folded);
  if (given === undefined) return;
  reports.delete(folded);
  const group = tracker.groups.get(folded);
  tracker.log('info', 'tracker.metrics', { nick, group: group?.name ?? folded, ...summaryOf(given) });
  if (group === undefined) return;
  add(group.metrics, given);
  tracker.persist(totalsKey(folded), group.metrics);
}

/** The latency is the median. It is missing if the member has measured none. */
function summaryOf({ sent, received, durationMs, latency }: GroupReport): LogFields {
  const rounded = (value: number): number => Number(value.toPrecision(3));
  const exchanged = sent + received;
  const throughputPerSecond = durationMs === 0 ? 0 : rounded((exchanged * 1_000) / durationMs);
  const medianMs = LatencyHistogram.from(latency).quantile(0.5);
  return {
    sent,
    received,
    exchanged,
    throughputPerSecond,
    ...(medianMs !== undefined && { latencyMs: rounded(medianMs) }),
  };
}

/** False reports can make a sum useless, but it stays a number. */
function add(totals: GroupTotals, { latency, ...given }: GroupReport): void {
  for (const name of ['sent', 'received', 'bytesSent', 'bytesReceived', 'durationMs'] as const) {
    totals[name] = Math.min(totals[name] + given[name], Number.MAX_SAFE_INTEGER);
  }
  totals.reports++;
  totals.latency.merge(latency);
}

/** One page of metrics; the first has the tracker's own health, too. */
export function metrics(tracker: TrackerState, { isAdmin }: Actor, { after }: CommandBody<'metrics'>): Reply {
  if (!isAdmin) throw trackerError('TRACKER_ADMIN_ONLY', { command: 'metrics' });
  const listed = groupMetrics(tracker).filter(({ group }) => foldName(group) > foldName(after ?? ''));
  const [page = []] = pack(listed, 5_000);
  return {
    ...(after === undefined && { health: healthOf(tracker) }),
    groups: page,
    ...(page.length < listed.length && { next: page.at(-1)?.group ?? '' }),
  };
}

/** Of all groups, by folded name. */
export function groupMetrics({ groups, sessions }: TrackerState): readonly GroupMetrics[] {
  return [...groups.values()]
    .toSorted((a, b) => (a.folded < b.folded ? -1 : 1))
    .map((group) => metricsOf(group, sessions.values()));
}

function metricsOf({ name, folded, metrics: ended, members, number: view }: Group, sessions: Iterable<Session>) {
  const totals: GroupTotals = { ...ended, latency: LatencyHistogram.from(ended.latency.toJSON()) };
  for (const session of sessions) {
    const given = session.reports.get(folded);
    if (given !== undefined) add(totals, given);
  }
  const { latency, durationMs, ...sums } = totals;
  const p50 = latency.quantile(0.5);
  const p95 = latency.quantile(0.95);
  const p99 = latency.quantile(0.99);
  return {
    group: name,
    members: members.size,
    view,
    /** `reports`: members that reported. */
    ...sums,
    /** The mean number of messages per second that a reporting member received. */
    receivedPerSecond: durationMs === 0 ? 0 : (sums.received * 1_000) / durationMs,
    latencyMs: { count: latency.count, ...defined({ p50, p95, p99 }) },
  };
}

/** @param now the current time in ms, because an idle tracker does not know it */
export function healthOf(tracker: TrackerState, now = tracker.now) {
  const { options, connections, sessions, groups, nicks, record, durable, counts, refused } = tracker;
  const lost = [...sessions.values()].filter(({ state }) => state === 'lost').length;
  return {
    /** Since the start. */
    uptimeMs: Math.round(now - options.now),
    connections: connections.size,
    /** Connected and lost ones. */
    sessions: { here: sessions.size - lost, lost },
    groups: groups.size,
    nicks: nicks.size,
    recordsWaiting: record - durable,
    counts: { ...counts },
    /** Refused commands, by error code. */
    refused: Object.fromEntries(refused),
  };
}
