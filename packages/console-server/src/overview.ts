// Builds the response to `/v1/cluster/overview`: the cluster's current state, and its incidents of the last hours.
//
// There is no central store for the cluster's history, because it would be unavailable during the outages that matter.
// Each node keeps its own events instead. For each request, the node that was asked collects the status of all nodes,
// fetches the events that it has not seen yet, and feeds them to its `IncidentLog`. See
// docs/adr/0017-nodes-judge-the-cluster.md.
import type { Clock } from '@grp/core';
import { parseRecord, settlesWithin } from '@grp/core/internal';
import type { History, HistoryKind } from '@grp/host/internal';
import { LastResponses } from './cluster/cluster-model.ts';
import type { NodeRow } from './cluster/cluster-state.ts';
import type { ClusterView } from './cluster/cluster.ts';
import { summarize, type ClusterSummary } from './health/summary.ts';
import { eventLines, type EventLine } from './history/event-lines.ts';
import { IncidentLog, type Incident } from './history/incidents.ts';
import { JobIncidents } from './history/job-incidents.ts';
import { number, type Json } from './cluster/read.ts';
import { timelineOf, type Timeline } from './history/timeline.ts';

/** The state of a cluster, as `/v1/cluster/overview` reports it. */
export interface ClusterOverview extends ClusterSummary {
  /** The failures of the last hours, the newest first. */
  readonly incidents: readonly Incident[];
  /** The periods in which services, nodes and jobs did not work. */
  readonly timeline: Timeline;
  /** The events of the node that was asked, the newest first. */
  readonly events: readonly EventLine[];
  /** A web page with the credentials of this request cannot change anything, such as pause a job. */
  readonly isReadOnly?: boolean;
}

const incidentsMax = 20;
const eventsMax = 200;
/** The maximum size of the history that this node returns in one response. The oldest lines are left out. */
const ownBytesMax = 262_144;
/** How long to wait for the list of a job's runs before continuing without it. */
const runsMs = 500;

interface OverviewParts {
  readonly cluster: ClusterView;
  readonly clock: Clock;
  readonly history: History;
  readonly name: () => string;
  /** Performs a GET on this node's own HTTP API, within the process. */
  readonly get: (path: string) => Promise<{ readonly body: string }>;
}

/** Provides the state and the history of the cluster. */
export type Overview = ReturnType<typeof createOverview>;

/** Creates a node's `Overview`, which remembers responses and incidents from one request to the next. */
export function createOverview({ cluster, clock, history, get, name: ownName }: OverviewParts) {
  const responses = new LastResponses();
  const incidents = new IncidentLog();
  const jobIncidents = new JobIncidents(async (job) => {
    const response = get(`/v1/jobs/${encodeURIComponent(job)}`);
    return (await settlesWithin(clock, response, { ms: runsMs }))
      ? parseRecord((await response).body)?.['runs']
      : undefined;
  });
  /** For each node, the time of the newest event fetched from it so far, by that node's clock. */
  const newestSeenAt = new Map<string, number>();
  const ownHistory = (kind: HistoryKind, since: number): string => history.since(kind, since, ownBytesMax);

  /** Fetches the events of each node whose status shows that it has new ones, and adds them to `incidents`. */
  async function readEvents(rows: readonly NodeRow[]): Promise<void> {
    const reported = await read('events', (name) => {
      const since = newestSeenAt.get(name) ?? 0;
      return (rows.find((row) => row.name === name)?.newestEventAt ?? 0) > since ? since : undefined;
    });
    const now = clock.wallMs();
    const all = reported.flatMap(({ name, lines }) => {
      const aheadMs = rows.find((row) => row.name === name)?.clock?.aheadMs ?? 0;
      newestSeenAt.set(name, Math.max(newestSeenAt.get(name) ?? 0, number(lines.at(-1)?.['at'])));
      // Convert the times to this node's clock, so that the events of all nodes can be sorted together. Ignore an
      // offset of less than 5 s, which may be just the delay of the response.
      const shift = Math.abs(aheadMs) < 5_000 ? 0 : aheadMs;
      return lines.map((event) => ({ name, event, at: number(event['at']) - shift }));
    });
    for (const { name, event, at } of all.toSorted((a, b) => a.at - b.at)) incidents.take(name, event, { at, now });
  }

  /**
   * Reads one kind of history from all nodes. Nodes that do not respond are left out.
   * @param sinceOf returns the time after which a node's lines are wanted, or undefined to skip that node
   */
  async function read(
    kind: HistoryKind,
    sinceOf: (name: string) => number | undefined,
  ): Promise<readonly { readonly name: string; readonly lines: readonly Json[] }[]> {
    const name = ownName();
    const own = sinceOf(name);
    const others = await cluster.others((node) => {
      const since = sinceOf(node);
      return since === undefined ? undefined : `/v1/cluster/self/history?kind=${kind}&since=${Math.floor(since)}`;
    });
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
      await readEvents(model.rows);
      incidents.observe(model, now);
      const failedJobs = await jobIncidents.of(model.jobs, now);
      return {
        ...summarize({ ...model, rows: incidents.withFailureTimes(model.rows) }),
        incidents: [...incidents.incidents(), ...failedJobs]
          .toSorted((a, b) => b.startedAt - a.startedAt)
          .slice(0, incidentsMax),
        timeline: timelineOf([...incidents.lanes(), ...jobIncidents.lanes()], now),
        events: eventLines(parseLines(ownHistory('events', 0))).slice(0, eventsMax),
      };
    },
  };
}

/** Parses a history, which has one JSON object per line. Invalid lines are skipped. */
function parseLines(history: unknown): readonly Json[] {
  if (typeof history !== 'string') return [];
  const entries = history.split('\n').map((line) => parseRecord(line));
  return entries.filter((entry) => entry !== undefined);
}
