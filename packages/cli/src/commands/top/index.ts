import { stripVTControlCharacters } from 'node:util';
import { GrpError, listText, parseAddress, sanitizeText } from '@grp/core';
import { anySignal, groupBy } from '@grp/core/compat';
import { isLoopback } from '@grp/core/edge';
import { builtInGroups } from '@grp/core/judgement';
import {
  LastResponses,
  bytesText,
  clusterApi,
  documentsOneByOne,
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
import { firstResponse, isUnreachable } from '../../client/group-client.ts';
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

/** The state of one node. */
export interface TopNode {
  readonly name: string;
  /** The same as in `cluster status`, or `unreachable` if the node does not respond. */
  readonly state: string;
  readonly ready: boolean;
  /** Its first reason for not being ready. */
  readonly whyNotReady?: string;
  readonly http: string;
  readonly roles: readonly string[];
  /** By role, a few words about its state. Only some roles have them. */
  readonly summaries?: Readonly<Record<string, string>>;
  readonly uptimeMs: number | null;
  /** The number of members in its list, by status. Null without the role swim. */
  readonly members: ReturnType<typeof counted> | null;
  readonly group: GroupFigures | null;
  readonly raft: readonly RaftFigures[];
  /** The traffic of the membership since its counters were last reset. */
  readonly traffic: { readonly since: string; readonly bytesIn: number; readonly bytesOut: number } | null;
  /** Why this node has not reported its status. Only the membership knows its state then. */
  readonly unseen?: string;
  /** It runs, but on the smaller side of a partition. */
  readonly isCutOff?: boolean;
}

/** The state of a cluster at one time. */
export interface TopSample {
  readonly schema: string;
  readonly at: string;
  /** The node that has reported the others. Missing for a cluster on this machine. */
  readonly through?: { readonly name: string; readonly http: string };
  readonly nodes: readonly TopNode[];
  /** The problems of the cluster, the worst first, with what to do. Without a problem, one entry says so. */
  readonly findings?: readonly Finding[];
  /** The findings as the screen shows them: those about unreachable nodes are one. */
  readonly headlines?: readonly Headline[];
}

/** A node waits 0.8 s for the others, and 0.5 s for its own documents. After this time, the next node is asked. */
const responseTimeoutMs = 2_500;

/** The nodes of a local cluster share the CPU. If the next one were asked too early, it would ask all others once more. */
const localTimeoutMs = (nodeCount: number): number => Math.max(responseTimeoutMs, 200 * nodeCount);

/** Adds what this machine knows about the processes of a local cluster. */
async function sampleCluster(dir: string, ask: ClusterSource): Promise<TopSample> {
  const state = await requireState(dir);
  const observed = Promise.all(state.nodes.map(async (node) => observe(dir, node)));
  const complete = async (nodes: ClusterNodes): Promise<ClusterNodes> =>
    withLateReports(nodes, (await observed).filter(isRunning), ownDocumentsAt);
  const [seen, { through: _through, ...sample }] = await Promise.all([
    observed,
    // If no node reports on the others, the processes still have a state.
    ask(complete).catch(async () => sampleWithoutVerdict(await complete([]))),
  ]);
  const nodes = seen.map((node): TopNode => {
    const { id: name, http, roles, state: found } = node;
    if (!isRunning(node)) return silent({ name, http, roles, state: found });
    const reported = sample.nodes.find((one) => one.name === name);
    if (reported?.uptimeMs != null) return reported;
    return silent({ name, http, roles, state: found === 'starting' ? found : 'unreachable' });
  });
  return { ...sample, nodes };
}

/** A process that does not respond within a second counts as starting. */
function isRunning({ state }: { readonly state: string }): boolean {
  return ['starting', 'running', 'stopping'].includes(state);
}

/**
 * Asks the running nodes whose reports are missing. On a busy machine, some are always late, and the findings must come
 * from the same reports as the rows.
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

/** All nodes have the clock of this machine. Reports of different ages would look like clocks that differ. */
function withOwnClock(node: ClusterNodes[number]): ClusterNodes[number] {
  const status = node.documents['node.status'];
  if (status?.process === undefined) return node;
  const figures = { ...status.process, wallMs: Date.now() };
  return { ...node, documents: { ...node.documents, 'node.status': { ...status, process: figures } } };
}

/** Some older releases cannot send their documents together. */
async function ownDocumentsAt(http: string, timeoutMs: number): Promise<NodeDocuments | undefined> {
  const client = NodeClient.local(http, timeoutMs);
  try {
    const documents = (await client.ask(peerApi.self, { members: 'true' })).documents as NodeDocuments;
    return documents['node.status'] === undefined ? await documentsAt(client) : documents;
  } catch (cause) {
    return isUnreachable(cause) ? undefined : documentsAt(client);
  }
}

function sampleWithoutVerdict(nodes: ClusterNodes): TopSample {
  const finding: Finding =
    nodes.length === 0
      ? { level: 'trouble', loses: 'service', what: 'No node responds' }
      : { level: 'notice', what: 'It is not known whether the cluster works', why: 'no node reports on the others' };
  return sampleOf(nodes, '', { findings: [finding], nodes: [] });
}

const raftPrefix = 'raft.status ';

/** Converts the documents of a node to a row. */
function topNodeOf(documents: NodeDocuments, status: NodeStatusDocument, http: string): TopNode {
  const { 'swim.members': members, 'swim.bandwidth': traffic, 'gms.view': view } = documents;
  const reported = Object.keys(documents).flatMap((key) =>
    key.startsWith(raftPrefix) ? key.slice(raftPrefix.length) : [],
  );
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
    members: members === undefined ? null : counted(members),
    group: view === undefined ? null : groupOf(view),
    raft: raft.map(raftOf),
    traffic:
      traffic === undefined
        ? null
        : { since: traffic.since, bytesIn: traffic.total.bytesIn, bytesOut: traffic.total.bytesOut },
  };
}

/** A row for a node that does not respond. */
function silent(known: Pick<TopNode, 'name' | 'http' | 'roles' | 'state'>): TopNode {
  return { ...known, ready: false, uptimeMs: null, members: null, group: null, raft: [], traffic: null };
}

function counted({ members }: MembersDocument) {
  const count = (wanted: string): number => members.filter(({ status }) => status === wanted).length;
  return { alive: count('alive'), suspect: count('suspect'), down: count('down') };
}

interface GroupFigures {
  readonly name: string;
  readonly status: ViewDocument['status'];
  readonly view: number | null;
  readonly leads: boolean;
  readonly size: number;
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

/** The differences between two samples, one line each, for people. */
export function changesBetween(before: TopSample, after: TopSample): readonly string[] {
  const known = new Map(before.nodes.map((node) => [node.name, node]));
  const lines: string[] = [];
  const lost = before.through;
  const found = after.through;
  if (lost !== undefined && found !== undefined && lost.http !== found.http) {
    lines.push(`${lost.name} does not respond: ${found.name} tells of the cluster now (${found.http})`);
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

type ClusterNodes = NodesDocument['nodes'];

/** Reads the state of a cluster. `complete` can add reports before they are checked. */
type ClusterSource = (complete?: (nodes: ClusterNodes) => Promise<ClusterNodes>) => Promise<TopSample>;

/** A node that can be asked for the cluster. */
interface Endpoint {
  readonly url: string;
  readonly ask: () => Promise<NodesDocument>;
}

/** Asks a node for all nodes. Some older releases cannot report on the others, so those are only known as members. */
async function nodesAt(client: NodeClient): Promise<NodesDocument> {
  try {
    return await clusterNodes(client);
  } catch (cause) {
    const isOld = cause instanceof GrpError && ['NODE_INTERNAL', 'NODE_ROUTE_UNKNOWN'].includes(cause.code);
    const documents = isOld ? await documentsAt(client) : undefined;
    const name = documents?.['node.status']?.name;
    if (documents === undefined || name === undefined) throw cause;
    const members = documents['swim.members']?.members.filter((member) => member.name !== name) ?? [];
    const others = members.map((one) => ({
      name: one.name,
      isSelf: false,
      http: null,
      reach: 'unseen' as const,
      documents: {},
    }));
    return { nodes: [{ name, isSelf: true, http: client.url, reach: 'ok', documents }, ...others] };
  }
}

function documentsAt(client: NodeClient): Promise<NodeDocuments | undefined> {
  return documentsOneByOne((one) => client.get(one).catch(() => undefined)) as Promise<NodeDocuments | undefined>;
}

/**
 * Reads the state of a cluster from one of its nodes. If that node does not respond, the next one is asked, first those
 * from the user, then those from earlier responses. If none responds, the error is that of the first. @param clients
 * one for each node that the user named, at least one
 */
export function clusterSource(
  clients: readonly [NodeClient, ...NodeClient[]],
  token: string | undefined,
): ClusterSource {
  const given = clients.map((client): Endpoint => ({ url: client.url, ask: () => nodesAt(client) }));
  /** Nodes from earlier responses, by name. They are kept even if they are silent for a while. */
  const learned = new Map<string, Endpoint>();
  const lastResponses = new LastResponses();
  let current = given[0] as Endpoint;

  /** Never sends the token to an address from a member, unless a certificate proves the node's identity. */
  const askLearned = async (url: string, node: string, aheadMs: number): Promise<NodesDocument> => {
    if (token === undefined || url.startsWith('https:')) return clusterNodes(clients[0].at(url));
    const { provePeer } = await import('@grp/node');
    const { method, path } = clusterApi.nodes;
    const authorization = provePeer(token, { method, path, node }, Date.now() + aheadMs);
    return clusterNodes(NodeClient.local(url, 2_000, authorization));
  };

  /** Nodes that another one reaches by an address that is not its own loopback are likely to be reached from here, too. */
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
    firstResponse([current, ...given, ...learned.values()], async (endpoint) => {
      const nodes = await complete((await endpoint.ask()).nodes);
      current = endpoint;
      const model = lastResponses.take({ nodes }, Date.now());
      learn(nodes, model);
      return sampleOf(nodes, endpoint.url, summarize(model));
    });
}

/** With these, a node may run although it reports nothing. */
const unseenReaches: readonly string[] = ['unseen', 'denied', 'failed', 'skipped'];

function sampleOf(
  nodes: ClusterNodes,
  url: string,
  summary: Pick<ClusterSummary, 'findings' | 'headlines' | 'nodes'>,
): TopSample {
  const { findings, headlines = findings } = summary;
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
      return { ...silent({ name, http: http ?? '', roles: [], state }), unseen: reach, ...side };
    }),
  });
}

/** Whether a URL is on the loopback of this machine. */
function isLoopbackUrl(url: string): boolean {
  return isLoopback(parseAddress(new URL(url).host, 80).host);
}

interface ScreenOptions {
  readonly colours: Colours;
  readonly width: number | undefined;
  /**
   * The previous sample. Rates are calculated for the time since then, or without it, since the counters were reset.
   */
  readonly before?: TopSample | undefined;
  /** Lines about changes, the latest last. */
  readonly log?: readonly string[];
}

interface Row extends TopNode {
  readonly rates: { readonly bytesIn: number; readonly bytesOut: number } | undefined;
}

/** The dashboard: a line about the cluster, a row for each node, and the last changes. */
export function topText(sample: TopSample, { colours, width, before, log = [] }: ScreenOptions): string {
  const rows = sample.nodes.map((node): Row => ({ ...node, rates: ratesOf(node, sample, before) }));
  const happened = log.map((line) => sanitizeText(line).slice(0, (width ?? 100) - 1));
  return [
    headline(sample, colours, width),
    ...findingLines(sample, colours, width),
    ...reasonLines(sample, colours, width),
    '',
    table(rows, columns(rows, colours), { colours, width }),
    ...(happened.length === 0 ? [] : ['', colours.dim('LATELY'), ...happened]),
  ].join('\n');
}

const findingsMax = 3;

/** The worst problems, with commands to copy. */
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
      ...wrapped(sentence).map(one.loses === 'redundancy' ? yellow : paints[one.level]),
      // A command is indented, and must stay on one line to be copied.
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

/** The reasons of nodes that no finding on the screen explains, for example because they have just started. */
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

function headline({ at, nodes, through }: TopSample, { bold, green, yellow }: Colours, width = 100): string {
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

const column = (
  title: string,
  spare: number,
  text: TopColumn['text'],
  more: Pick<TopColumn, 'align' | 'paint'> = {},
): TopColumn => ({ title, spare, text, ...more });
const right = { align: 'right' } as const;

function columns(rows: readonly Row[], colours: Colours): readonly TopColumn[] {
  const any = (has: (row: Row) => boolean): boolean => rows.some((row) => has(row));
  return [
    ...nodeColumns(colours),
    ...(any(({ members }) => members !== null) ? [listColumn(colours)] : []),
    ...(any(({ group }) => group !== null) ? groupColumns(colours) : []),
    ...(any(({ raft }) => raft.length > 0) ? logColumns(rows, colours) : []),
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

/** Whether the node runs. `alive` and `suspect` come from the membership alone. */
function isThere(state: string): boolean {
  return ['running', 'alive', 'suspect', 'unknown'].includes(state);
}

/** Whether the node may run, but has not reported its status. */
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
        ready && !isCutOff ? green(cell) : isThere(state) ? yellow(cell) : red(cell),
    }),
    column('UP', 4, ({ uptimeMs }) => (uptimeMs === null ? '-' : shortTime(uptimeMs)), right),
  ];
}

/** The members of the list: `4` alive, `3 1?` with one suspect, `3 1? 1x` with another one down. */
function listColumn({ yellow }: Colours): TopColumn {
  const textOf = ({ alive, suspect, down }: NonNullable<Row['members']>): string =>
    `${alive}${suspect > 0 ? ` ${suspect}?` : ''}${down > 0 ? ` ${down}x` : ''}`;
  return column('LIST', 1, ({ members }) => (members === null ? '-' : textOf(members)), {
    paint: (cell, { members }) => (members !== null && members.suspect + members.down > 0 ? yellow(cell) : cell),
  });
}

/** The view's number and size, and how many messages were delivered. */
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

/** The role of each node in each replicated log. */
function logColumns(rows: readonly Row[], { green }: Colours): readonly TopColumn[] {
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

/** Bytes per second, between two samples or since the counters were reset. */
export function ratesOf(node: TopNode, now: TopSample, before?: TopSample): Row['rates'] {
  const { traffic, uptimeMs } = node;
  if (traffic === null) return undefined;
  const old = before?.nodes.find(({ name }) => name === node.name)?.traffic;
  const isSameCount = old !== undefined && old !== null && old.since === traffic.since;
  const from = isSameCount ? old : { bytesIn: 0, bytesOut: 0 };
  const since = Date.parse(isSameCount && before !== undefined ? before.at : traffic.since);
  const ageMs = Date.parse(now.at) - since;
  if (isSameCount && ageMs < 0) return undefined; // this host's clock was set back
  // The clock of the node may be wrong. Its counters are at most as old as the node.
  const isWrong = !isSameCount && uptimeMs !== null && (ageMs < 0 || ageMs > uptimeMs + 1_000);
  const seconds = Math.max(0.001, (isWrong ? uptimeMs : ageMs) / 1_000);
  return {
    bytesIn: Math.max(0, traffic.bytesIn - from.bytesIn) / seconds,
    bytesOut: Math.max(0, traffic.bytesOut - from.bytesOut) / seconds,
  };
}

/** A duration in four or five letters: `45s`, `3m20s`, `2h05m`, `12d`. */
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
  description: `Shows the local cluster in --dir, or the cluster of the node on this host or in --node. Columns: state, members in its list (3 1? 1x: three alive, one suspect, one down), group view, delivered messages, role and term in each replicated log, applied entries, and bytes per second.
On several hosts, run it on any of them: nodes with the same cluster key tell each other their status.
Without a terminal, or with --once or --json, it prints the state once.`,
  examples: {
    'The local cluster': 'grp top',
    'Once, for a script': 'grp top --json',
    'From a host without a node': 'grp top --node 10.0.0.5:7953,10.0.0.6:7953 --token-file cluster.token',
  },
  flags: {
    interval: duration('how often the output is updated (default: 1s; at least 250ms)'),
    once: toggle('print the state once'),
  },
  oneNode: false,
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
 * Cuts the text to the height of the terminal. A command stays on one line so that it can be copied, but it takes
 * several rows if the terminal has to wrap it. If those rows were not counted, the first line would scroll away.
 */
export function cutToScreen(text: string, size: { readonly columns?: number; readonly rows?: number }): string {
  const { columns: width = 0, rows = 24 } = size;
  if (width === 0) return text;
  const rowsOf = (line: string): number => Math.max(1, Math.ceil(stripVTControlCharacters(line).length / width));
  const heightOf = (shown: string): number => shown.split('\n').reduce((sum, line) => sum + rowsOf(line), 0);
  let room = rows;
  while (room > 3 && heightOf(cutToHeight(text, room)) >= rows) room--;
  return cutToHeight(text, room);
}

async function watchSamples(grp: GrpCommand, fetch: () => Promise<TopSample>, intervalMs: number): Promise<void> {
  const { colours } = grp;
  const log: string[] = [];
  let before: TopSample | undefined;
  let shown: TopSample | undefined;
  let isHeld = false;
  const { signal } = grp.armSignals();
  const ended = new AbortController();
  const hasKeys = process.stdin.isTTY;
  const release = hasKeys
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
        // While the screen is held, the same data is drawn again, with the same rates.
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
      write: () => {},
      key: ({ at }) => at,
    });
  } finally {
    release();
  }
}

export const topCommands = { top: Top };
