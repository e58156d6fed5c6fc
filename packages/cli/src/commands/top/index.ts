// The command `grp top`, a dashboard with one row for each node of a cluster.
//
// Each update takes a "sample" (`TopSample`), which is the state of the whole cluster at one moment:
// 1. `clusterSource` asks one node for the "documents" (JSON responses of the HTTP API) of all nodes. That node
//    collects them from the others. If it fails, the next node is asked.
// 2. `summarize`, which the web console uses too, derives "findings" from the documents. A finding describes a problem
//    of the cluster and what to do about it.
// 3. For a local cluster, one that `cluster up` has started on this machine, `sampleCluster` adds the state of the
//    processes. It can therefore tell a killed node from a paused one.
//
// A node runs one or more "roles" (services). The table has columns for the SWIM membership list (the role swim), for
// the multicast group (the role gms), and for the Raft groups of any other roles, which the screen calls "logs".
//
// `topText` renders a sample. On a terminal, `watchSamples` repeats all this and lists the recent changes between
// samples. Otherwise the command prints one sample, as text or JSON.
import { stripVTControlCharacters } from 'node:util';
import { sanitizeText } from '@grp/core';
import { listText, parseAddress, anySignal, groupBy, isLoopback, builtInGroups } from '@grp/core/internal';
import {
  LastResponses,
  bytesText,
  clusterApi,
  findingText,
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
import { readKeys } from '../../frame/keyboard.ts';
import { openTokenFile } from '../../frame/input.ts';
import { readRunningState, requireState } from '../../client/cluster-state.ts';
import type { NodeStatusDocument } from '../../client/node-status.ts';
import { NodeClient } from '../../client/http-client.ts';
import { observe } from '../cluster/control.ts';
import {
  cutToHeight,
  document,
  type Colours,
  table,
  type TableColumn,
  tableWidth,
  watchLive,
  wrap,
} from '../../frame/output.ts';
import { command, dirOf, GrpCommand, type GlobalFlags } from '../../frame/base.ts';
import { duration, toggle } from '../../frame/flags.ts';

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
interface GroupFigures {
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

type RaftFigures = Pick<RaftStatusDocument, 'group' | 'role' | 'term' | 'leader' | 'commitIndex' | 'appliedIndex'>;

function raftOf({ group, role, term, leader, commitIndex, appliedIndex }: RaftStatusDocument): RaftFigures {
  return { group, role, term, leader, commitIndex, appliedIndex };
}

/** Describes what has changed between two samples, in one line of text for each change. */
export function changesBetween(before: TopSample, after: TopSample): readonly string[] {
  const known = new Map(before.nodes.map((node) => [node.name, node]));
  const lines: string[] = [];
  const oldCollector = before.through;
  const newCollector = after.through;
  if (oldCollector !== undefined && newCollector !== undefined && oldCollector.http !== newCollector.http) {
    lines.push(
      `${oldCollector.name} does not respond: ${newCollector.name} tells of the cluster now (${newCollector.http})`,
    );
  }
  for (const node of after.nodes) {
    const old = known.get(node.name);
    known.delete(node.name);
    lines.push(...(old === undefined ? [`${node.name} is there: ${node.state}`] : nodeChanges(old, node)));
  }
  for (const name of known.keys()) lines.push(`${name} is gone`);
  return lines;
}

function nodeChanges(old: TopNode, node: TopNode): readonly string[] {
  const { name } = node;
  const lines: string[] = [];
  if (old.state !== node.state) lines.push(`${name}: ${old.state}, now ${node.state}`);
  if (node.members !== null && old.members !== null && JSON.stringify(old.members) !== JSON.stringify(node.members)) {
    const { alive, suspect, down } = node.members;
    lines.push(`${name} lists ${alive} alive, ${suspect} suspect, ${down} down`);
  }
  const { group } = node;
  if (group !== null && old.group !== null) {
    if (group.status !== old.group.status) lines.push(`${name} in group ${group.name}: ${group.status}`);
    if (group.leads && (!old.group.leads || group.view !== old.group.view)) {
      lines.push(`${name} leads view ${group.view ?? '-'} of ${group.size}`);
    }
  }
  for (const { group: log, role, term } of node.raft) {
    const was = old.raft.find((one) => one.group === log);
    if (role === 'leader' && (was?.role !== 'leader' || was.term !== term)) {
      lines.push(`${name} leads the log ${log} in term ${term}`);
    }
  }
  return lines;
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

interface ScreenOptions {
  readonly colours: Colours;
  readonly width: number | undefined;
  /** The previous sample, for calculating rates. Without it, rates are averages since the counters were reset. */
  readonly before?: TopSample | undefined;
  /** The recent changes, one line each, oldest first. */
  readonly log?: readonly string[];
}

/** A node with its traffic in bytes per second. */
interface Row extends TopNode {
  readonly rates: { readonly bytesIn: number; readonly bytesOut: number } | undefined;
}

/** Renders the dashboard: a title line, the worst problems, a row for each node, and the recent changes. */
export function topText(sample: TopSample, { colours, width, before, log = [] }: ScreenOptions): string {
  const rows = sample.nodes.map((node): Row => ({ ...node, rates: ratesOf(node, sample, before) }));
  const changeLines = log.map((line) => sanitizeText(line).slice(0, (width ?? 100) - 1));
  return [
    titleLine(sample, colours, width),
    ...findingLines(sample, colours, width),
    ...reasonLines(sample, colours, width),
    '',
    table(rows, columns(rows, colours), { colours, width }),
    ...(changeLines.length === 0 ? [] : ['', colours.dim('LATELY'), ...changeLines]),
  ].join('\n');
}

const findingsMax = 3;

/** Renders the worst `findingsMax` problems, each with its advice and the commands that the user can copy. */
function findingLines(
  { findings = [], headlines = findings }: TopSample,
  { green, yellow, red }: Colours,
  width = 100,
): readonly string[] {
  const paints = { well: green, notice: yellow, trouble: red };
  const timeOf = (ms: number): string => new Date(ms).toISOString().slice(11, 19);
  const wrapped = (sentence: string): readonly string[] => wrap(sentence, width - 1).split('\n');
  const lines = headlines.slice(0, findingsMax).flatMap((one) => {
    const [sentence = '', ...others] = findingText(one, timeOf)
      .split('\n')
      .map((line) => sanitizeText(line));
    return [
      // Trouble that costs only redundancy is yellow, not red, because every service still works.
      ...wrapped(sentence).map(one.loses === 'redundancy' ? yellow : paints[one.level]),
      // An indented line is a command. Do not wrap it, so that it can be copied.
      ...others.flatMap((line) => (line.startsWith(' ') ? line : wrapped(line))),
    ];
  });
  const more = headlines.length - findingsMax;
  return more > 0 ? [...lines, yellow(`And ${more} more. See all with: grp doctor`)] : lines;
}

function whyNotReady({
  notReady: [first] = [],
}: Partial<Pick<NodeStatusDocument, 'notReady'>>): Pick<TopNode, 'whyNotReady'> {
  return first === undefined ? {} : { whyNotReady: `${first.role}: ${withoutGroupAdvice(first.reason)}` };
}

/**
 * Says why nodes are not ready, unless a finding on the screen already names them. For example, a node that has just
 * started has no finding yet. Nodes with the same reason share a line.
 */
function reasonLines(
  { nodes, findings = [], headlines = findings }: TopSample,
  { yellow }: Colours,
  width = 100,
): readonly string[] {
  const named = new Set(headlines.slice(0, findingsMax).flatMap((finding) => finding.nodes ?? []));
  const unreported = nodes.filter((node) => node.whyNotReady !== undefined && !named.has(node.name));
  return [...groupBy(unreported, (node) => node.whyNotReady)].slice(0, findingsMax).flatMap(([why, same]) => {
    const who = `${listText(same.map(({ name }) => name))} ${same.length === 1 ? 'is' : 'are'}`;
    return wrap(sanitizeText(`${who} not ready: ${why}`), width - 1)
      .split('\n')
      .map((line) => yellow(line));
  });
}

function titleLine({ at, nodes, through }: TopSample, { bold, green, yellow }: Colours, width = 100): string {
  const running = nodes.filter(({ state }) => state === 'running').length;
  const ready = nodes.filter((node) => node.ready).length;
  const unknown = nodes.filter(isUnknown).length;
  const counts = `${running} running, ${ready} ready${unknown === 0 ? '' : `, ${unknown} unknown`}`;
  const whole = `${nodes.length} node${nodes.length === 1 ? '' : 's'}, ${counts}`;
  const paint = ready === nodes.length ? green : yellow;
  const line = `${bold('grp top')}  ${at.slice(11, 19)} UTC  ${paint(whole)}`;
  if (through === undefined) return line;
  const source = `as ${sanitizeText(through.name)} sees them`;
  const fits = stripVTControlCharacters(`${line}  ${source}`).length < width;
  return `${line}${fits ? '  ' : '\n'}${source}`;
}

type TopColumn = TableColumn<Row>;

/**
 * Defines a column. In a narrow terminal, the columns with the highest `spare` are dropped first. Those with 0 are kept
 * for as long as possible.
 */
const column = (
  title: string,
  spare: number,
  text: TopColumn['text'],
  more: Pick<TopColumn, 'align' | 'paint'> = {},
): TopColumn => ({ title, spare, text, ...more });
const right = { align: 'right' } as const;

/** Returns the columns of the table, leaving out those for which no node has data. */
function columns(rows: readonly Row[], colours: Colours): readonly TopColumn[] {
  const any = (has: (row: Row) => boolean): boolean => rows.some((row) => has(row));
  return [
    ...nodeColumns(colours),
    ...(any(({ members }) => members !== null) ? [membershipColumn(colours)] : []),
    ...(any(({ group }) => group !== null) ? groupColumns(colours) : []),
    ...(any(({ raft }) => raft.length > 0) ? raftColumns(rows, colours) : []),
    ...(any(({ traffic }) => traffic !== null)
      ? [rateColumn('IN/S', 1, 'bytesIn'), rateColumn('OUT/S', 1, 'bytesOut')]
      : []),
    ...(any(({ summaries }) => summaries !== undefined) ? [column('SUMMARY', 1, summaryText)] : []),
    column('ROLES', 5, ({ roles }) => roles.join(','), { paint: colours.dim }),
  ];
}

function summaryText({ summaries = {} }: Row): string {
  return Object.values(summaries).join('; ') || '-';
}

/**
 * Whether the node may be up and running, so that its state is shown in yellow instead of red. `alive` and `suspect`
 * are states in the membership, which are used for a node that has sent no status.
 */
function mayBeRunning(state: string): boolean {
  return ['running', 'alive', 'suspect', 'unknown'].includes(state);
}

/** Whether the node has sent no status, although nothing suggests that it has failed. */
function isUnknown({ state, unseen }: TopNode): boolean {
  return unseen !== undefined && (state === 'alive' || state === 'unknown');
}

function stateText(node: TopNode): string {
  if (node.isCutOff === true) return 'cut off';
  if (isUnknown(node)) return 'unknown';
  return node.state === 'running' && !node.ready ? 'not ready' : node.state;
}

function nodeColumns({ green, yellow, red }: Colours): readonly TopColumn[] {
  return [
    column('NODE', 0, ({ name }) => name),
    column('STATE', 0, stateText, {
      paint: (cell, { state, ready, isCutOff = false }) =>
        ready && !isCutOff ? green(cell) : mayBeRunning(state) ? yellow(cell) : red(cell),
    }),
    column('UP', 4, ({ uptimeMs }) => (uptimeMs === null ? '-' : shortTime(uptimeMs)), right),
  ];
}

/**
 * The column that counts the members in a node's membership list. `4` means four alive, and `3 1? 1x` means three
 * alive, one suspect and one down.
 */
function membershipColumn({ yellow }: Colours): TopColumn {
  const textOf = ({ alive, suspect, down }: NonNullable<Row['members']>): string =>
    `${alive}${suspect > 0 ? ` ${suspect}?` : ''}${down > 0 ? ` ${down}x` : ''}`;
  return column('LIST', 1, ({ members }) => (members === null ? '-' : textOf(members)), {
    paint: (cell, { members }) => (members !== null && members.suspect + members.down > 0 ? yellow(cell) : cell),
  });
}

/** The columns for the multicast group: the view (`7/3` is view 7 with three members), and the delivered messages. */
function groupColumns({ yellow }: Colours): readonly TopColumn[] {
  const textOf = ({ status, view, size, leads }: GroupFigures): string =>
    status === 'joined' ? `${view ?? '-'}/${size}${leads ? ' leads' : ''}` : status;
  return [
    column('VIEW', 0, ({ group }) => (group === null ? '-' : textOf(group)), {
      paint: (cell, { group }) => (group !== null && group.status !== 'joined' ? yellow(cell) : cell),
    }),
    column('MSGS', 2, ({ group }) => (group === null ? '-' : String(group.delivered)), right),
  ];
}

/** A column for each Raft group with the node's role and term (`leader t4`), and one with its applied indexes. */
function raftColumns(rows: readonly Row[], { green }: Colours): readonly TopColumn[] {
  const groups = [...new Set(rows.flatMap(({ raft }) => raft.map(({ group }) => group)))];
  const applied = ({ raft }: Row): string => raft.map(({ appliedIndex }) => appliedIndex).join(' ') || '-';
  return [
    ...groups.map((group): TopColumn => {
      const logOf = ({ raft }: Row) => raft.find((log) => log.group === group);
      const textOf = (log: RaftFigures | undefined): string => (log ? `${log.role} t${log.term}` : '-');
      return column(groups.length === 1 ? 'LOG' : group.toUpperCase(), 0, (row) => textOf(logOf(row)), {
        paint: (cell, row) => (logOf(row)?.role === 'leader' ? green(cell) : cell),
      });
    }),
    column('APPLIED', 3, applied, right),
  ];
}

function rateColumn(title: string, spare: number, pick: 'bytesIn' | 'bytesOut'): TopColumn {
  return column(title, spare, ({ rates }) => (rates === undefined ? '-' : bytesText(rates[pick])), right);
}

/**
 * Returns a node's traffic in bytes per second since the sample `before`. If there is no such sample, or the node has
 * reset its counters since then, returns the average since the reset.
 */
export function ratesOf(node: TopNode, now: TopSample, before?: TopSample): Row['rates'] {
  const { traffic, uptimeMs } = node;
  if (traffic === null) return undefined;
  const old = before?.nodes.find(({ name }) => name === node.name)?.traffic;
  const isSameCounter = old !== undefined && old !== null && old.since === traffic.since;
  const from = isSameCounter ? old : { bytesIn: 0, bytesOut: 0 };
  const since = Date.parse(isSameCounter && before !== undefined ? before.at : traffic.since);
  const ageMs = Date.parse(now.at) - since;
  if (isSameCounter && ageMs < 0) return undefined; // this host's clock was set back
  // Here `ageMs` may compare our clock with the node's. The counters cannot be from the future or older than the node,
  // so such an age means that the clocks differ. Use the node's uptime instead.
  const isClockWrong = !isSameCounter && uptimeMs !== null && (ageMs < 0 || ageMs > uptimeMs + 1_000);
  const seconds = Math.max(0.001, (isClockWrong ? uptimeMs : ageMs) / 1_000);
  return {
    bytesIn: Math.max(0, traffic.bytesIn - from.bytesIn) / seconds,
    bytesOut: Math.max(0, traffic.bytesOut - from.bytesOut) / seconds,
  };
}

/** Formats a duration compactly: `45s`, `3m20s`, `2h05m`, `12d`. */
export function shortTime(ms: number): string {
  const seconds = Math.floor(ms / 1_000);
  const two = (value: number): string => String(value).padStart(2, '0');
  if (seconds < 60) return `${seconds}s`;
  if (seconds < 3_600) return `${Math.floor(seconds / 60)}m${two(seconds % 60)}s`;
  if (seconds < 86_400) return `${Math.floor(seconds / 3_600)}h${two(Math.floor((seconds % 3_600) / 60))}m`;
  return `${Math.floor(seconds / 86_400)}d`;
}

const logLinesMax = 8;

export const Top = command(GrpCommand, {
  summary: 'Watch a cluster in the terminal',
  description: `Shows the local cluster in --dir, or the cluster of the node on this host or in --node. Each row describes one node:
  STATE        whether the node is running and ready
  LIST         its member list; "3 1? 1x" is 3 alive, 1 suspect and 1 down
  VIEW         its multicast group; "7/3" is view number 7, with 3 members
  MSGS         how many multicast messages it has delivered
  LOG          its Raft role and term; with several Raft groups, there is one
               column for each, named after the group
  APPLIED      the last entry that it has applied from each Raft log
  IN/S, OUT/S  the bytes that it receives and sends per second

If the cluster spans several hosts, you can run this on any of them, because nodes with the same cluster key share their status. Without a terminal, or with --once or --json, the command prints the state once and exits.`,
  examples: {
    'Watch the local cluster': 'grp top',
    'Print the state once, as JSON': 'grp top --json',
    'Watch from a host that runs no node': 'grp top --node server1,server2 --key-file cluster.key',
  },
  flags: {
    interval: duration('how often the output is updated (default: 1s; at least 250ms)'),
    once: toggle('print the state once and exit'),
  },
  // Any node can report on the cluster, so the command may fail over between the nodes in `--node`.
  oneNode: false,
  // These flags may also be set by their `GRP_*` variables or the file in `GRP_CONFIG`, which all commands share.
  shared: { sets: ['interval', 'once'] },
  async run({ flags }) {
    const fetch = await sampleSource(this, flags);
    if (flags.once || this.jsonEnabled() || !process.stdout.isTTY) {
      const sample = await fetch();
      return this.show(sample, () => topText(sample, this.terminal));
    }
    await watchSamples(this, fetch, Math.max(250, flags.interval ?? 1_000));
    return undefined;
  },
});

/**
 * Returns a function that takes a sample. It watches the local cluster if that is running and `--node` is not given.
 * Otherwise it asks the nodes in `--node`, or the default node.
 */
async function sampleSource(grp: GrpCommand, flags: GlobalFlags): Promise<() => Promise<TopSample>> {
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

/**
 * Cuts the text to the height of the terminal, allowing for lines that the terminal wraps. We leave commands on one
 * line so that they can be copied, so a line can take several rows. If those rows were not counted, the top of the
 * dashboard would scroll out of view.
 */
export function cutToScreen(text: string, size: { readonly columns?: number; readonly rows?: number }): string {
  const { columns: width = 0, rows = 24 } = size;
  if (width === 0) return text;
  const rowsOf = (line: string): number => Math.max(1, Math.ceil(stripVTControlCharacters(line).length / width));
  const heightOf = (shown: string): number => shown.split('\n').reduce((sum, line) => sum + rowsOf(line), 0);
  // `cutToHeight` counts lines, not rows, so lower its limit until the result fits. At 3, it keeps only the title.
  let room = rows;
  while (room > 3 && heightOf(cutToHeight(text, room)) >= rows) room--;
  return cutToHeight(text, room);
}

/** Redraws the dashboard until q or a signal. The space bar holds (freezes) the display, and resumes it. */
async function watchSamples(grp: GrpCommand, fetch: () => Promise<TopSample>, intervalMs: number): Promise<void> {
  const { colours } = grp;
  const log: string[] = [];
  // `shown` is the sample on the screen, and `before` is its predecessor, from which the rates are calculated.
  let before: TopSample | undefined;
  let shown: TopSample | undefined;
  let isHeld = false;
  const { signal } = grp.armSignals();
  const ended = new AbortController();
  const hasKeys = process.stdin.isTTY;
  const releaseKeys = hasKeys
    ? readKeys<'quit' | 'hold'>({ q: 'quit', space: 'hold' }, (action) => {
        if (action === 'quit') ended.abort();
        else isHeld = !isHeld;
      })
    : () => {};
  try {
    await watchLive({
      signal: anySignal([signal, ended.signal]),
      intervalMs,
      terminal: true,
      fetch: async () => (isHeld && shown) || fetch(),
      draw: (sample) => {
        // While the display is held, the same sample is drawn again. Keep `before`, so that the rates don't change.
        if (sample !== shown) {
          if (shown !== undefined) {
            for (const line of changesBetween(shown, sample)) log.push(`${sample.at.slice(11, 19)}  ${line}`);
          }
          log.splice(0, log.length - logLinesMax);
          before = shown;
          shown = sample;
        }
        const text = topText(sample, { colours, width: tableWidth(process.stdout), before, log });
        const hint = isHeld ? 'held: space continues · q quit' : 'space hold · q quit';
        return cutToScreen(hasKeys ? `${text}\n\n${colours.dim(hint)}` : text, process.stdout);
      },
      drawError: (error) => colours.red(sanitizeText((error as Error).message)),
      // `write` and `key` matter only without a terminal.
      write: () => {},
      key: ({ at }) => at,
    });
  } finally {
    releaseKeys();
  }
}

export const topCommands = { top: Top };
