import { parseRecord, type Clock } from '@grp/core';
import { settlesWithin } from '@grp/core/edge';
import type { History, HistoryKind } from '@grp/host/internal';
import { LastResponses, type NodeRow } from './cluster/cluster-state.ts';
import type { ClusterView } from './cluster/cluster.ts';
import { summarize, type ClusterSummary } from './health/health.ts';
import { eventLines, IncidentLog, type EventLine, type Incident } from './history/incidents.ts';
import { JobIncidents } from './history/job-incidents.ts';
import { number, type Json } from './cluster/read.ts';
import { timelineOf, type Timeline } from './history/timeline.ts';

/** The state of a cluster, as `/v1/cluster/overview` reports it. */
export interface ClusterOverview extends ClusterSummary {
  /** The failures of the last hours, the newest first. */
  readonly incidents: readonly Incident[];
  /** When services, nodes and jobs did not work. Older releases do not report it. */
  readonly timeline?: Timeline;
  /** The events of the node that was asked, the newest first. */
  readonly events: readonly EventLine[];
}

const incidentsMax = 20;
const eventsMax = 200;
const runsMs = 500;

interface OverviewParts {
  readonly cluster: ClusterView;
  readonly clock: Clock;
  readonly history: History;
  readonly name: () => string;
  /** Responds to a GET of this node's HTTP API. */
  readonly get: (path: string) => Promise<{ readonly body: string }>;
}

/** The state and the history of the cluster. */
export type Overview = ReturnType<typeof createOverview>;

/** Puts the reports of all nodes together, with what has happened in the last hours. */
export function createOverview({ cluster, clock, history, get, name: ownName }: OverviewParts) {
  const responses = new LastResponses();
  const incidents = new IncidentLog();
  const jobIncidents = new JobIncidents(async (job) => {
    const response = get(`/v1/jobs/${encodeURIComponent(job)}`);
    return (await settlesWithin(clock, response, { ms: runsMs }))
      ? parseRecord((await response).body)?.['runs']
      : undefined;
  });
  /** For each node: the time of its newest event that is known here. */
  const known = new Map<string, number>();
  const ownHistory = (kind: HistoryKind, since: number): string => history.since(kind, since, ownBytesMax);

  /** Reads the new events of all nodes. */
  async function readEvents(rows: readonly NodeRow[], token: string | undefined): Promise<void> {
    const reported = await read('events', token, (name) => {
      const since = known.get(name) ?? 0;
      return (rows.find((row) => row.name === name)?.newestEventAt ?? 0) > since ? since : undefined;
    });
    const now = clock.wallMs();
    const all = reported.flatMap(({ name, lines }) => {
      const aheadMs = rows.find((row) => row.name === name)?.clock?.aheadMs ?? 0;
      known.set(name, Math.max(known.get(name) ?? 0, number(lines.at(-1)?.['at'])));
      // Less than a few seconds can come from the time of the response.
      const shift = Math.abs(aheadMs) < 5_000 ? 0 : aheadMs;
      return lines.map((event) => ({ name, event, at: number(event['at']) - shift }));
    });
    for (const { name, event, at } of all.toSorted((a, b) => a.at - b.at)) incidents.take(name, event, { at, now });
  }

  /** Reads the history of all nodes for which `sinceOf` has a time. */
  async function read(
    kind: HistoryKind,
    token: string | undefined,
    sinceOf: (name: string) => number | undefined,
  ): Promise<readonly { readonly name: string; readonly lines: readonly Json[] }[]> {
    const name = ownName();
    const own = sinceOf(name);
    const others = await cluster.others((node) => {
      const since = sinceOf(node);
      return since === undefined ? undefined : `/v1/cluster/self/history?kind=${kind}&since=${Math.floor(since)}`;
    }, token);
    return [
      ...(own === undefined ? [] : [{ name, lines: parseLines(ownHistory(kind, own)) }]),
      ...others.flatMap(({ name: node, reach, documents }) =>
        reach === 'ok' ? [{ name: node, lines: parseLines(documents['history']) }] : [],
      ),
    ];
  }

  return {
    read,
    ownHistory,
    async state(token: string | undefined): Promise<ClusterOverview> {
      const nodes = await cluster.nodes(token);
      const now = clock.wallMs();
      const model = responses.take({ nodes }, now);
      await readEvents(model.rows, token);
      incidents.observe(model, now);
      const failedJobs = await jobIncidents.of(model.jobs, now);
      return {
        ...summarize(model),
        incidents: [...incidents.incidents(), ...failedJobs]
          .toSorted((a, b) => b.startedAt - a.startedAt)
          .slice(0, incidentsMax),
        timeline: timelineOf([...incidents.lanes(), ...jobIncidents.lanes()], now),
        events: eventLines(parseLines(ownHistory('events', 0))).slice(0, eventsMax),
      };
    },
  };
}

const ownBytesMax = 262_144;

function parseLines(history: unknown): readonly Json[] {
  if (typeof history !== 'string') return [];
  const entries = history.split('\n').map((line) => parseRecord(line));
  return entries.filter((entry) => entry !== undefined);
}
