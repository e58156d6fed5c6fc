// Builds the `ClusterModel` (cluster-state.ts) from a response of `/v1/cluster/nodes`, which has each node's documents
// and the outcome of asking for them.
//
// `clusterModel` reads a row for each node (node-row.ts), marks the nodes that a partition has cut off (partition.ts),
// and merges the nodes' views of each Raft group. Callers that poll go through `LastResponses`, which hides brief
// timeouts.
import { bestInformed, groupBy } from '@grp/core/internal';
import { hasEnded, type ClusterModel, type NodeRow, type RaftGroup, type ScheduledJob } from './cluster-state.ts';
import { documentOf, lastResponsesOfServers, membersOf, rowOf } from './node-row.ts';
import { withSides } from './partition.ts';
import { number, optionalNumber, record, records, text, type Json } from './read.ts';

/** A node that has not responded for less than this long is considered slow, not failed. */
const slowMs = 3_000;
/** The maximum number of nodes that `LastResponses` reads from one response. */
const rememberedMax = 1_000;

/** A node's last response or, if it has never responded, the first request that failed. */
type Contact =
  | { readonly type: 'responded'; readonly at: number; readonly documents: unknown }
  | { readonly type: 'never-responded'; readonly at: number };

/**
 * Remembers each node's last response, so that one slow response does not make the diagnosis flap. If a request ends
 * as `silent` or `failed` within three seconds of the node's last response, the node is reported as `late`, with the
 * documents of that response. Other failures, such as a refused connection, are reported immediately.
 */
export class LastResponses {
  readonly #contacts = new Map<string, Contact>();

  /**
   * Builds the model from a response of `/v1/cluster/nodes`. Call it with every response.
   * @param now the current time in Unix ms
   */
  take(document: unknown, now: number): ClusterModel {
    const nodes = records(record(document)['nodes']).slice(0, rememberedMax);
    const names = new Set(nodes.map((node) => node['name']));
    for (const name of this.#contacts.keys()) if (!names.has(name)) this.#contacts.delete(name);
    return clusterModel({ nodes: nodes.map((node) => this.#applyGracePeriod(node, now)) }, now);
  }

  #applyGracePeriod(node: Json, now: number): Json {
    const name = text(node['name'], '?');
    if (node['reach'] === 'ok') {
      this.#contacts.set(name, { type: 'responded', at: now, documents: node['documents'] });
      return node;
    }
    const contact = this.#contacts.get(name) ?? { type: 'never-responded', at: now };
    this.#contacts.set(name, contact);
    const response = contact.type === 'responded' ? contact : undefined;
    const isSlow = (node['reach'] === 'silent' || node['reach'] === 'failed') && Math.abs(now - contact.at) < slowMs;
    return {
      ...node,
      ...(isSlow && { reach: 'late', reason: '', documents: response?.documents ?? {} }),
      silentSince: response?.at,
    };
  }
}

/** Builds the model from a single response of `/v1/cluster/nodes`, without the grace period of `LastResponses`. */
export function clusterModel(document: unknown, now: number): ClusterModel {
  const nodes = records(record(document)['nodes']);
  const self = nodes.find((node) => node['isSelf'] === true);
  const members = membersOf(self);
  const respondedAt = lastResponsesOfServers(self);
  const settings = documentOf(self, 'node.settings');

  // A member that is missing from the response gets a row too.
  const unasked = [...members.keys()].filter((name) => !nodes.some((node) => node['name'] === name));
  const reported = [...nodes, ...unasked.map((name) => ({ name, reach: 'skipped' }))]
    .map((node) => rowOf(node, { members, respondedAt, now }))
    .toSorted((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
  const sided = withSides(reported, hasEnded); // adds `isAcross` and `isCutOff`
  const rows = sided.map((row) => withCrashTime(row, sided));

  return {
    rows,
    raft: raftGroups(rows),
    jobs: jobsOf(nodes),
    repair: nodes.map((node) => documentOf(node, 'dfs.repair')).find((one) => Object.keys(one).length > 0) ?? {},
    trackerGroups: nodes.flatMap((node) => records(documentOf(node, 'tracker.groups')['groups'])).length,
    files: { key: text(settings['keyFile']) || undefined, token: text(settings['tokenFile']) || undefined },
    // 3 is the default replication factor.
    dfsReplicas: 'node.settings' in record(self?.['documents']) ? number(settings['dfsReplicas'], 3) : undefined,
  };
}

/**
 * Corrects the time of a node that has crashed behind a partition. The node that was asked has listed it as down ever
 * since the partition began. It was still running when it last responded, and until its own side declared it down.
 */
function withCrashTime(row: NodeRow, rows: readonly NodeRow[]): NodeRow {
  const { name, state, changedAt, silentSince = 0 } = row;
  const self = rows.find(({ isSelf }) => isSelf)?.name ?? '';
  if (state !== 'down' || changedAt === undefined || row.isAcross === true) return row;
  const declaredAt = rows.flatMap(({ sees, seenSince, startedAt = 0 }) => {
    // A node on the other side has lost the node that was asked, and may have found it again since.
    const wasAcross = sees.get(self) === 'down' || (seenSince?.get(self) ?? 0) > changedAt;
    return wasAcross && startedAt < changedAt && sees.get(name) === 'down' ? (seenSince?.get(name) ?? []) : [];
  });
  return { ...row, changedAt: Math.max(changedAt, silentSince, ...declaredAt) };
}

/** Merges the servers' reports into one entry for each Raft group. */
function raftGroups(rows: readonly NodeRow[]): readonly RaftGroup[] {
  const groups = groupBy(
    rows.flatMap(({ raft }) => raft),
    ({ group }) => group,
  );
  return [...groups].map(([name, servers]) => {
    const term = Math.max(...servers.map((server) => server.term));
    const inNewestTerm = servers.filter((server) => server.term === term);
    const leaderSource =
      inNewestTerm.find(({ role }) => role === 'leader') ?? inNewestTerm.find(({ leader }) => leader !== undefined);
    // If the leader's own report is missing, take the word of a follower.
    const followed = leaderSource?.role === 'leader' ? leaderSource.node : leaderSource?.leader;
    // Followers go on naming a leader for a while after it has stepped down or its process has ended.
    const hasSteppedDown = inNewestTerm.some(
      (one) => one.node === followed && one.role !== 'leader' && one.leader === undefined,
    );
    const hasDied = rows.some((row) => row.name === followed && hasEnded(row));
    const leader = hasSteppedDown || hasDied ? undefined : followed;

    // Take the voters from the server with the most trustworthy configuration, preferably the leader.
    const informed = bestInformed(servers.flatMap(({ node, facts }) => (facts ? { ...facts, node, ageMs: 0 } : [])));
    return {
      name,
      term,
      leader,
      voters: (informed?.servers ?? leaderSource ?? inNewestTerm[0])?.voters ?? [],
      servers,
    };
  });
}

/** Returns the scheduled jobs, from the first node that lists any. */
function jobsOf(nodes: readonly Json[]): readonly ScheduledJob[] {
  const list = nodes.map((node) => records(documentOf(node, 'job.ls')['jobs'])).find((jobs) => jobs.length > 0) ?? [];
  return list.map((job) => {
    const run = record(job['run']);
    const [startedAt, endedAt] = [optionalNumber(run['startedAt']), optionalNumber(run['endedAt'])];
    return {
      name: text(job['name'], '?'),
      schedule: `${text(job['cron'])} ${text(job['timeZone'])}`,
      next: optionalNumber(job['next']),
      isPaused: job['paused'] === true,
      isRunning: job['isRunning'] === true,
      last:
        startedAt === undefined
          ? undefined
          : { host: text(run['host'], '?'), startedAt, tookMs: endedAt && endedAt - startedAt },
      result: text(run['result']),
      error: text(run['error']),
      ...(typeof job['problem'] === 'string' && { problem: job['problem'] }),
      failingSince: optionalNumber(job['failingSince']),
    };
  });
}
