// Takes the "samples" of `grp top`. A `TopSample` is the state of the whole cluster at one moment:
// 1. `clusterSource` asks one node for the "documents" (JSON responses of the HTTP API) of all nodes. That node
//    collects them from the others. If it fails, the next node is asked.
// 2. `summarize`, which the web console uses too, derives "findings" from the documents. A finding describes a problem
//    of the cluster and what to do about it.
// 3. For a local cluster, one that `cluster up` has started on this machine, `sampleCluster` adds the state of the
//    processes. It can therefore tell a killed node from a paused one.
import { parseAddress, isLoopback, builtInGroups } from '@grp/core/internal';
import {
  LastResponses,
  clusterApi,
  peerApi,
  summarize,
  withoutGroupAdvice,
  type ClusterSummary,
  type Finding,
  type Headline,
  type MembersDocument,
  type RaftStatusDocument,
  type ViewDocument,
} from '@grp/node/api';
import { clusterNodes, type NodeDocuments, type NodesDocument } from '../../client/cluster-nodes.ts';
import { firstResponse } from '../../client/group-client.ts';
import { openTokenFile } from '../../frame/input.ts';
import { readRunningState, requireState } from '../../client/cluster-state.ts';
import type { NodeStatusDocument } from '../../client/node-status.ts';
import { NodeClient } from '../../client/http-client.ts';
import { observe } from '../cluster/control.ts';
import { document } from '../../frame/output.ts';
import { dirOf, type GrpCommand, type GlobalFlags } from '../../frame/base.ts';

/** The state of one node, which is one row of the table. */
export interface TopNode {
  readonly name: string;
  /**
   * The state as in `cluster status`. For a node that has sent no status, it can also be its status in the membership
   * (such as `alive` or `down`), `unknown` or `unreachable`.
   */
  readonly state: string;
  readonly ready: boolean;
  /** The first of the reasons that the node gives for not being ready. */
  readonly whyNotReady?: string;
  /** The URL of its HTTP API. Empty if that is unknown. */
  readonly http: string;
  readonly roles: readonly string[];
  /** A few words about the state of each role, by role name. Only some roles supply them. */
  readonly summaries?: Readonly<Record<string, string>>;
  readonly uptimeMs: number | null;
  /** The number of members in its membership list, by status. Null without a response or without the role swim. */
  readonly members: ReturnType<typeof countMembers> | null;
  /** Its multicast group. Null without a response or without the role gms. */
  readonly group: GroupFigures | null;
  readonly raft: readonly RaftFigures[];
  /** The traffic of the membership protocol since its counters were last reset, at the time `since`. */
  readonly traffic: { readonly since: string; readonly bytesIn: number; readonly bytesOut: number } | null;
  /** For a node that has sent no status, the outcome of the request (its `reach`), such as `silent` or `denied`. */
  readonly unseen?: string;
  /** True if the node is on the smaller side of a network partition. */
  readonly isCutOff?: boolean;
}

/** The state of a cluster at one time. */
export interface TopSample {
  readonly schema: string;
  /** When the sample was taken, as an ISO time in UTC. The screen shows `slice(11, 19)` of it, which is HH:MM:SS. */
  readonly at: string;
  /** The node that collected this sample. Absent for a local cluster. */
  readonly through?: { readonly name: string; readonly http: string };
  readonly nodes: readonly TopNode[];
  /** The cluster's problems and their remedies, worst first. If there is no problem, a single entry says so. */
  readonly findings?: readonly Finding[];
  /** The findings as the screen shows them, with those that result from unreachable nodes merged into one. */
  readonly headlines?: readonly Headline[];
}

/**
 * How long to wait for a node before asking the next one. This leaves room for the timeouts of the node itself, which
 * waits up to 0.8 s for the other nodes and 0.5 s for its own documents.
 */
const responseTimeoutMs = 2_500;

/**
 * The timeout for a local cluster grows with its size, because its nodes share the CPU. Giving up too early would add
 * to the load, since the next node would ask all the others again.
 */
const localTimeoutMs = (nodeCount: number): number => Math.max(responseTimeoutMs, 200 * nodeCount);

/** Takes a sample of a local cluster. Combines what the nodes report with the state of their processes. */
async function sampleCluster(dir: string, ask: ClusterSource): Promise<TopSample> {
  const state = await requireState(dir);
  const observed = Promise.all(state.nodes.map(async (node) => observe(dir, node)));
  const complete = async (nodes: ClusterNodes): Promise<ClusterNodes> =>
    withLateReports(nodes, (await observed).filter(isRunning), ownDocumentsAt);
  const [processes, { through: _through, ...sample }] = await Promise.all([
    observed,
    // Even if no node can report on the whole cluster, we can still show the state of each process.
    ask(complete).catch(async () => sampleWithoutVerdict(await complete([]))),
  ]);
  const nodes = processes.map((node): TopNode => {
    const { id: name, http, roles, state: processState } = node;
    if (!isRunning(node)) return silentRow({ name, http, roles, state: processState });
    const reported = sample.nodes.find((one) => one.name === name);
    // Only a row that was built from the node's own status has an uptime.
    if (reported?.uptimeMs != null) return reported;
    return silentRow({ name, http, roles, state: processState === 'starting' ? processState : 'unreachable' });
  });
  return { ...sample, nodes };
}

/**
 * Whether the process is alive and not paused. `observe` reports one that does not respond within a second as
 * `starting` or `stopping`.
 */
function isRunning({ state }: { readonly state: string }): boolean {
  return ['starting', 'running', 'stopping'].includes(state);
}

/**
 * Fills the gaps in `nodes` by directly asking each running node whose status is missing. On a busy machine, some nodes
 * respond too late for the node that collects the documents. This has to happen before the findings are computed, or
 * they would contradict the rows.
 */
export async function withLateReports(
  nodes: ClusterNodes,
  running: readonly { readonly id: string; readonly http: string }[],
  read: (http: string, timeoutMs: number) => Promise<NodeDocuments | undefined>,
): Promise<ClusterNodes> {
  const byName = new Map(nodes.map((node) => [node.name, node]));
  const late = running.filter(({ id }) => byName.get(id)?.documents['node.status'] === undefined);
  if (late.length === 0) return nodes;
  const asked = late.map(async ({ id: name, http }) => {
    const documents = await read(http, localTimeoutMs(late.length));
    if (documents?.['node.status']?.name !== name) return;
    const { isSelf = false, documents: known } = byName.get(name) ?? {};
    byName.set(name, { name, isSelf, http, reach: 'ok', documents: { ...known, ...documents } });
  });
  await Promise.all(asked);
  return [...byName.values()].map(withOwnClock);
}

/**
 * Replaces the time that a node has reported with the current time. Local nodes all use this machine's clock, but their
 * reports were made at different moments, which would be misdiagnosed as clock skew.
 */
function withOwnClock(node: ClusterNodes[number]): ClusterNodes[number] {
  const status = node.documents['node.status'];
  if (status?.process === undefined) return node;
  const figures = { ...status.process, wallMs: Date.now() };
  return { ...node, documents: { ...node.documents, 'node.status': { ...status, process: figures } } };
}

/** Fetches the documents of one local node, or returns undefined if it does not respond. */
async function ownDocumentsAt(http: string, timeoutMs: number): Promise<NodeDocuments | undefined> {
  const request = NodeClient.local(http, timeoutMs).ask(peerApi.self, { members: 'true' });
  return (await request.catch(() => undefined))?.documents as NodeDocuments | undefined;
}

/** Builds a sample for when no node could report on the whole cluster, so that its health cannot be judged. */
function sampleWithoutVerdict(nodes: ClusterNodes): TopSample {
  const finding: Finding =
    nodes.length === 0
      ? { level: 'trouble', loses: 'service', what: 'No node responds' }
      : { level: 'notice', what: 'It is not known whether the cluster works', why: 'no node reports on the others' };
  // No node has collected this sample, so there is no URL. The caller drops `through`.
  return sampleOf(nodes, '', { findings: [finding], headlines: [finding], nodes: [] });
}

/** The status document of a Raft group is named with this prefix and the group's name. */
const raftPrefix = 'raft.status ';

/** Converts the documents of a node to a row. */
function topNodeOf(documents: NodeDocuments, status: NodeStatusDocument, http: string): TopNode {
  const { 'swim.members': members, 'swim.bandwidth': traffic, 'gms.view': view } = documents;
  const reported = Object.keys(documents).flatMap((key) =>
    key.startsWith(raftPrefix) ? key.slice(raftPrefix.length) : [],
  );
  // List grp's built-in groups first, in a fixed order.
  const raft = [...new Set([...builtInGroups, ...reported])].flatMap(
    (group) => documents[`raft.status ${group}`] ?? [],
  );
  return {
    name: status.name,
    state: status.state,
    ready: status.ready,
    ...(!status.ready && whyNotReady(status)),
    http,
    roles: status.roles,
    ...(status.summaries && { summaries: status.summaries }),
    uptimeMs: status.uptimeMs,
    members: members === undefined ? null : countMembers(members),
    group: view === undefined ? null : groupOf(view),
    raft: raft.map(raftOf),
    traffic:
      traffic === undefined
        ? null
        : { since: traffic.since, bytesIn: traffic.total.bytesIn, bytesOut: traffic.total.bytesOut },
  };
}

/** Returns the row for a node that has sent no status. */
function silentRow(known: Pick<TopNode, 'name' | 'http' | 'roles' | 'state'>): TopNode {
  return { ...known, ready: false, uptimeMs: null, members: null, group: null, raft: [], traffic: null };
}

function countMembers({ members }: MembersDocument) {
  const count = (wanted: string): number => members.filter(({ status }) => status === wanted).length;
  return { alive: count('alive'), suspect: count('suspect'), down: count('down') };
}

/** A node's state in its multicast group (the role gms). A "view" is a numbered list of the group's members. */
export interface GroupFigures {
  readonly name: string;
  readonly status: ViewDocument['status'];
  readonly view: number | null;
  /** Whether this node is the leader of the view. */
  readonly leads: boolean;
  readonly size: number;
  /** The sequence number of the last message that the node has delivered. */
  readonly delivered: number;
}

function groupOf({ group: name, status, view, self, delivered }: ViewDocument): GroupFigures {
  return {
    name,
    status,
    view: view?.id ?? null,
    leads: view !== null && view.leader === self,
    size: view?.members.length ?? 0,
    delivered: delivered.sequence,
  };
}

export type RaftFigures = Pick<
  RaftStatusDocument,
  'group' | 'role' | 'term' | 'leader' | 'commitIndex' | 'appliedIndex'
>;

function raftOf({ group, role, term, leader, commitIndex, appliedIndex }: RaftStatusDocument): RaftFigures {
  return { group, role, term, leader, commitIndex, appliedIndex };
}

/** For each node, its documents by name, and its `reach`: `ok`, or the way in which the request for them failed. */
type ClusterNodes = NodesDocument['nodes'];

/** Takes a sample. `complete` can add missing documents before the findings are computed. */
type ClusterSource = (complete?: (nodes: ClusterNodes) => Promise<ClusterNodes>) => Promise<TopSample>;

/** A node that can be asked for the documents of the whole cluster. */
interface Endpoint {
  readonly url: string;
  readonly ask: () => Promise<NodesDocument>;
}

/**
 * Returns a function that takes a sample through any node that responds. It tries the node that responded last time,
 * then the nodes that the user named, and then those learnt from earlier responses. If all of them fail, it throws the
 * first error that is not of kind `unreachable`, or else the first error.
 * @param clients a client for each node that the user named
 * @param token the token of the HTTP API, if any
 */
export function clusterSource(
  clients: readonly [NodeClient, ...NodeClient[]],
  token: string | undefined,
): ClusterSource {
  const named = clients.map((client): Endpoint => ({ url: client.url, ask: () => clusterNodes(client) }));
  /** The nodes learnt from earlier responses, by name. A node stays here while it is listed, even if it is silent. */
  const learned = new Map<string, Endpoint>();
  /** Builds the input of `summarize`. It hides a brief timeout by reusing the node's previous documents. */
  const lastResponses = new LastResponses();
  /** The node that responded last. */
  let current = named[0] as Endpoint;

  /**
   * Asks a node at a learnt address. A member can announce any address, so the token is sent only over HTTPS, where a
   * certificate proves the server's identity. Over plain HTTP, we send a short-lived proof that we know the token. The
   * proof contains the time by the node's clock, which is `aheadMs` ahead of ours.
   */
  const askLearned = async (url: string, node: string, aheadMs: number): Promise<NodesDocument> => {
    if (token === undefined || url.startsWith('https:')) return clusterNodes(clients[0].at(url));
    const { provePeer } = await import('@grp/node/internal');
    const { method, path } = clusterApi.nodes;
    const authorization = provePeer(token, { method, path, node }, Date.now() + aheadMs);
    return clusterNodes(NodeClient.local(url, 2_000, authorization));
  };

  /**
   * Remembers the nodes that the current node has reached, because we can probably reach them too. Skips loopback
   * addresses unless the current node is on this machine, because they would lead us to the wrong host.
   */
  const learn = (nodes: ClusterNodes, { rows }: ReturnType<LastResponses['take']>): void => {
    const isLocal = isLoopbackUrl(current.url);
    for (const { name, http, reach, isSelf } of nodes) {
      if (isSelf || http === null || reach !== 'ok' || (isLoopbackUrl(http) && !isLocal)) continue;
      const aheadMs = rows.find((row) => row.name === name)?.clock?.aheadMs ?? 0;
      learned.set(name, { url: http, ask: () => askLearned(http, name, aheadMs) });
    }
    const names = new Set(nodes.map(({ name }) => name));
    for (const name of learned.keys()) if (!names.has(name)) learned.delete(name);
  };

  return (complete = async (nodes) => nodes) =>
    firstResponse([current, ...named, ...learned.values()], async (endpoint) => {
      const nodes = await complete((await endpoint.ask()).nodes);
      current = endpoint;
      const model = lastResponses.take({ nodes }, Date.now());
      learn(nodes, model);
      return sampleOf(nodes, endpoint.url, summarize(model));
    });
}

/**
 * A node's `reach` is the outcome of the request to it. After these outcomes, the node may well be running, although it
 * has sent no status. For example, it may have rejected the token (`denied`), or not been asked (`skipped`).
 */
const unseenReaches: readonly string[] = ['unseen', 'denied', 'failed', 'skipped'];

/** Builds a sample from the documents that the node at `url` has collected, and the findings derived from them. */
function sampleOf(
  nodes: ClusterNodes,
  url: string,
  summary: Pick<ClusterSummary, 'findings' | 'headlines' | 'nodes'>,
): TopSample {
  const { findings, headlines } = summary;
  const cutOff = new Set(summary.nodes.filter(({ shownState }) => shownState === 'cut').map(({ name }) => name));
  const self = nodes.find(({ isSelf }) => isSelf);
  const members = new Map(self?.documents['swim.members']?.members.map(({ name, status }) => [name, status]));
  return document('grp.top.sample/1', {
    at: new Date().toISOString(),
    through: { name: self?.name ?? url, http: url },
    findings,
    headlines,
    nodes: nodes.map(({ name, http, reach, documents, isSelf }) => {
      const status = documents['node.status'];
      const side = cutOff.has(name) && { isCutOff: true };
      if (status !== undefined) return { ...topNodeOf(documents, status, isSelf ? url : (http ?? '')), ...side };
      const state = members.get(name) ?? (unseenReaches.includes(reach) ? 'unknown' : 'unreachable');
      return { ...silentRow({ name, http: http ?? '', roles: [], state }), unseen: reach, ...side };
    }),
  });
}

function isLoopbackUrl(url: string): boolean {
  return isLoopback(parseAddress(new URL(url).host, 80).host);
}

function whyNotReady({
  notReady: [first] = [],
}: Partial<Pick<NodeStatusDocument, 'notReady'>>): Pick<TopNode, 'whyNotReady'> {
  return first === undefined ? {} : { whyNotReady: `${first.role}: ${withoutGroupAdvice(first.reason)}` };
}

/**
 * Returns a function that takes a sample. It watches the local cluster if that is running and `--node` is not given.
 * Otherwise it asks the nodes in `--node`, or the default node.
 */
export async function sampleSource(grp: GrpCommand, flags: GlobalFlags): Promise<() => Promise<TopSample>> {
  const dir = dirOf(flags);
  const local = flags.node === undefined ? await readRunningState(dir) : undefined;
  if (local !== undefined) {
    const [one, ...more] = local.nodes.map(({ http }) => NodeClient.local(http, localTimeoutMs(local.nodes.length)));
    const ask = clusterSource([one as NodeClient, ...more], undefined);
    return () => sampleCluster(dir, ask);
  }
  return clusterSource(
    await grp.namedClients(flags, responseTimeoutMs),
    (await openTokenFile(flags['token-file']))?.token,
  );
}
