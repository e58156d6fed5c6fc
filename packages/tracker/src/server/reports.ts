// Collects the measurements that members report about their groups, and computes the tracker's metrics from them.
//
// Members normally exchange messages directly, so the tracker only knows what they tell it with the `report` command. A
// report is cumulative: it covers one "stay", the time since the member joined the group. The tracker therefore keeps
// just the latest report of each session for each group, in memory. When the session ends or joins the group again,
// that report is added to the group's totals, which are stored in the journal. A group's metrics are these totals plus
// the latest reports of the current sessions.
//
// Groups are looked up by their "folded" names, which are the same for names that look alike (../names.ts).
import type { LogFields } from '@grp/core';
import { defined } from '@grp/core/internal';
import { trackerError } from '../errors.ts';
import { isBucket, LatencyHistogram, type LatencyBuckets } from '../histogram.ts';
import { foldName } from '../names.ts';
import type { CommandBody, GroupReport } from '../wire/messages.ts';
import { totalsKey } from './records.ts';
import type { Actor, Group, GroupTotals, MemberActor, Reply, Session, TrackerState } from './state.ts';
import { pack } from './views.ts';

/** The measurements of all current and former members of a group. */
export type GroupMetrics = ReturnType<typeof metricsOf>;
/** The tracker's own state: its uptime, how many connections, sessions and groups it has, and its event counters. */
export type TrackerHealth = ReturnType<typeof healthOf>;

/**
 * Handles the `report` command. Each report replaces the session's previous report for the same group. A report is
 * ignored unless the session is in the group or has reported on it before.
 */
export function report(tracker: TrackerState, { session }: MemberActor, { groups }: CommandBody<'report'>): Reply {
  const wrong = groups.map(findInvalidField).find((field) => field !== undefined);
  if (wrong !== undefined) throw trackerError('TRACKER_METRICS_INVALID', { field: wrong });
  const known = groups.filter(
    ({ group }) => session.groups.has(foldName(group)) || session.reports.has(foldName(group)),
  );
  for (const given of known) session.reports.set(foldName(given.group), given);
  tracker.counts.reports++;
  return { taken: known.length };
}

/**
 * Returns the name of a field whose value is impossible, if there is one. Decoding has already checked the counts, so
 * this only checks the histogram: its buckets must be valid and ascending, and it cannot hold more latencies than the
 * member has received messages.
 */
function findInvalidField({ latency, received }: GroupReport): string | undefined {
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

/**
 * Called before a join. A member that joins a group again counts from zero, so this moves the report of its previous
 * stay into the totals before the next report can overwrite it.
 */
export function beginStay(tracker: TrackerState, session: Session, name: string): void {
  const folded = foldName(name);
  if (!session.groups.has(folded)) addReport(tracker, session, folded);
}

/** Logs the session's last report on a group, and moves it into the group's totals. */
function addReport(tracker: TrackerState, { nick, reports }: Session, folded: string): void {
  const given = reports.get(folded);
  if (given === undefined) return;
  reports.delete(folded);
  const group = tracker.groups.get(folded);
  tracker.log('info', 'tracker.metrics', { nick, group: group?.name ?? folded, ...summaryOf(given) });
  if (group === undefined) return;
  addToTotals(group.metrics, given);
  tracker.persist(totalsKey(folded), group.metrics);
}

/** Summarizes a report for the log. `latencyMs` is the median, and is omitted if the member has measured nothing. */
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

/** Clients can report any numbers, so the sums are capped at the largest integer that can be stored and read back. */
function addToTotals(totals: GroupTotals, { latency, ...given }: GroupReport): void {
  for (const name of ['sent', 'received', 'bytesSent', 'bytesReceived', 'durationMs'] as const) {
    totals[name] = Math.min(totals[name] + given[name], Number.MAX_SAFE_INTEGER);
  }
  totals.reports++;
  totals.latency.merge(latency);
}

/**
 * Handles the `metrics` command, which returns one page of group metrics. The first page also contains the tracker's
 * health, so the page size leaves room for it within the maximum line length.
 */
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

/** Returns the metrics of all groups, sorted by folded name. */
export function groupMetrics({ groups, sessions }: TrackerState): readonly GroupMetrics[] {
  return [...groups.values()]
    .toSorted((a, b) => (a.folded < b.folded ? -1 : 1))
    .map((group) => metricsOf(group, sessions.values()));
}

function metricsOf({ name, folded, metrics: ended, members, number: view }: Group, sessions: Iterable<Session>) {
  const totals: GroupTotals = { ...ended, latency: LatencyHistogram.from(ended.latency.toJSON()) };
  for (const session of sessions) {
    const given = session.reports.get(folded);
    if (given !== undefined) addToTotals(totals, given);
  }
  const { latency, durationMs, ...sums } = totals;
  const p50 = latency.quantile(0.5);
  const p95 = latency.quantile(0.95);
  const p99 = latency.quantile(0.99);
  return {
    group: name,
    members: members.size,
    view,
    // The sums include `reports`, the number of reports that were added up.
    ...sums,
    /** The mean number of messages per second that a reporting member received. */
    receivedPerSecond: durationMs === 0 ? 0 : (sums.received * 1_000) / durationMs,
    latencyMs: { count: latency.count, ...defined({ p50, p95, p99 }) },
  };
}

/** @param now the current time. `tracker.now` is the time of the last step, which is stale if the tracker is idle. */
export function healthOf(tracker: TrackerState, now = tracker.now) {
  const { options, connections, sessions, groups, nicks, record, durable, counts, refused } = tracker;
  const lost = [...sessions.values()].filter(({ state }) => state === 'lost').length;
  return {
    uptimeMs: Math.round(now - options.now),
    connections: connections.size,
    /** The number of sessions that are active (`here`), and that have timed out but can still be resumed (`lost`). */
    sessions: { here: sessions.size - lost, lost },
    groups: groups.size,
    nicks: nicks.size,
    /** The number of journal records that have not been synced to disk yet. */
    recordsWaiting: record - durable,
    counts: { ...counts },
    /** The number of refused commands, by error code. */
    refused: Object.fromEntries(refused),
  };
}
