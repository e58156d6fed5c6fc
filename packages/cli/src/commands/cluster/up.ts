import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { createServer } from 'node:net';
import { availableParallelism } from 'node:os';
import { resolve } from 'node:path';
import { filesGroup, firstNodeOf, groupOfRole } from '@grp/core/judgement';
import {
  dfsApi,
  gmsApi,
  raftApi,
  swimApi,
  type MembersDocument,
  type RaftStatusDocument,
  type RepairDocument,
  type ViewDocument,
} from '@grp/node/api';
import { formatAddress, GrpError, parseAddress, shellWord, shuffle, systemRandom } from '@grp/core';
import { checkOptions, guarded, warn } from '@grp/core/edge';
import { NodeClient } from '../../client/http-client.ts';
import { cliError } from '../../frame/errors.ts';
import { waitFor } from '../../frame/wait.ts';
import { upChecks } from './checks.ts';
import {
  clearRecordings,
  clusterConfigFile,
  firstVotersMax,
  hasRaft,
  isAlive,
  nextRecording,
  nodeFiles,
  readState,
  requireState,
  updateNode,
  updateState,
  writeClusterConfig,
  type ClusterNode,
} from '../../client/cluster-state.ts';
import type { NodeSpec, NodeTemplate, OwnRoleSpec } from '../node/run.ts';
import { bringDown, launch, untilReady, clusterDocument, type ClusterDocument } from './control.ts';

/** Ports that a node may use from its base port on: one for each role and one for HTTP. */
export const portsPerNode = 8;

/** The web page for people has the base port + 2, which no role of a node uses. */
const pageAboveBase = 2;
/** S3 clients use the port of the role tracker, unless the node has this role. */
const s3AboveBase = 3;

/** The role kv uses the port after that of HTTP. */
const kvAboveBase = 8;

/** The distance between the base ports of two nodes on one host: the next multiple of 8 that holds all ports of a node. */
export function portStep(roles: readonly string[], ownRoles: readonly Pick<OwnRoleSpec, 'portOffset'>[] = []): number {
  const highest = Math.max(roles.includes('kv') ? kvAboveBase : 0, ...ownRoles.map(({ portOffset = 0 }) => portOffset));
  return (Math.floor(highest / portsPerNode) + 1) * portsPerNode;
}

/** Whether a port can be bound here, by TCP and by UDP. */
async function isPortFree(host: string, port: number): Promise<boolean> {
  const tcp = createServer();
  const udp = createSocket(host.includes(':') ? 'udp6' : 'udp4');
  try {
    await once(tcp.listen({ host, port, exclusive: true }), 'listening');
    await once(udp.bind({ address: host, port, exclusive: true }), 'listening');
    return true;
  } catch {
    return false;
  } finally {
    tcp.close();
    udp.close();
  }
}

/** The first port in use among `count` ports from `base` on. Undefined: all are free. */
export async function takenPort(host: string, base: number, count = portsPerNode): Promise<number | undefined> {
  for (let port = base; port < base + count; port++) {
    if (!(await isPortFree(host, port))) return port;
  }
  return undefined;
}

/**
 * Base ports with all their ports free. By default, they are below the range for outgoing connections (from 32,768 on
 * Linux), so that they are still free after a restart.
 * @throws GrpError CLUSTER_NO_FREE_PORTS
 */
export async function freeBasePorts(host: string, count: number, step = portsPerNode): Promise<readonly number[]> {
  const range = process.env['GRP_FREE_PORTS'] || '12000-31999';
  const [lowest = 0, highest = 0] = /^(\d+)-(\d+)$/.exec(range)?.slice(1).map(Number) ?? [];
  const first = Math.ceil(lowest / step) * step;
  const slotCount = lowest > 0 && highest <= 65_535 ? Math.max(0, Math.floor((highest + 1 - first) / step)) : 0;
  const slots = Array.from({ length: slotCount }, (_, index) => first + index * step);
  const found: number[] = [];
  for (const base of shuffle(systemRandom(), slots)) {
    if (found.length === count) break;
    if ((await takenPort(host, base, step)) === undefined) found.push(base);
  }
  if (found.length < count) throw cliError('CLUSTER_NO_FREE_PORTS', { context: { range, count: count * step } });
  return found;
}

type ListTarget = Pick<ClusterNode, 'id' | 'http' | 'roles' | 'hasOwnLog'>;

interface GoalOptions {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Called with the number of complete lists after each change. */
  readonly onProgress?: (complete: number) => void;
}

/** Whether a list has exactly these members alive and none suspected. */
export function isComplete({ members }: Pick<MembersDocument, 'members'>, names: ReadonlySet<string>): boolean {
  const alive = members.filter(({ status }) => status === 'alive').map(({ name }) => name);
  return (
    alive.length === names.size &&
    alive.every((name) => names.has(name)) &&
    !members.some(({ status }) => status === 'suspect')
  );
}

/**
 * Waits until each of these nodes lists exactly these nodes. If they have groups, the views must be complete, too, and
 * if they have file servers, the file store must have added them.
 * @throws GrpError CLUSTER_WAIT_TIMEOUT with the names of the nodes that were not ready
 */
export async function untilComplete(nodes: readonly ListTarget[], options: GoalOptions): Promise<void> {
  const namesOf = (role: string) => new Set(nodes.filter(({ roles }) => roles.includes(role)).map(({ id }) => id));
  const swim = namesOf('swim');
  const gms = namesOf('gms');
  const dfs = namesOf('dfs');
  await until('converged', nodes, options, async (node) => {
    const { id, http } = node;
    const client = NodeClient.local(http, 2_000);
    if (swim.has(id) && !isComplete(await client.ask(swimApi.members, {}), swim)) return false;
    if (gms.has(id) && !isWhole(await client.ask(gmsApi.view, {}), gms)) return false;
    // After a restart, the log lists the file servers before they are ready.
    if (dfs.has(id) && !(isServed(await client.ask(dfsApi.repair, {}), dfs) && (await client.ready()))) return false;
    if (!hasRaft(node)) return true;
    const status = await raftStatus(http);
    return waitsToBeAdded(status) || status.leader !== null;
  });
}

/**
 * Waits until all of these nodes with a group name the same leader, which must be one of them. Returns its name.
 * @throws GrpError CLUSTER_WAIT_TIMEOUT, CLUSTER_NO_LEADER_ROLE
 */
export async function untilLed(nodes: readonly ListTarget[], options: GoalOptions): Promise<string> {
  const servers = nodes.filter(hasRaft);
  const members = nodes.filter(({ roles }) => roles.includes('gms'));
  const [asked, leaderOf] = servers.length > 0 ? [servers, raftLeader] : [members, groupLeader];
  if (asked.length === 0) throw cliError('CLUSTER_NO_LEADER_ROLE');
  const { timeoutMs, signal } = options;
  const poll = () => leaderOf(asked).catch(() => undefined);
  const leader = await waitFor(poll, { timeoutMs, everyMs: 100, signal });
  if (leader === undefined) throw unmetError('leader', timeoutMs, asked);
  return leader;
}

/** The leader that all members name. Undefined: they do not agree yet. */
async function groupLeader(members: readonly ListTarget[]): Promise<string | undefined> {
  const views = await Promise.all(members.map(({ http }) => NodeClient.local(http, 2_000).ask(gmsApi.view, {})));
  const named = new Set(views.map(({ view, status }) => (status === 'joined' ? view?.members[0]?.name : undefined)));
  return named.size === 1 ? members.find(({ id }) => named.has(id))?.id : undefined;
}

/** The leader that all servers name. Undefined: they do not agree yet. */
async function raftLeader(servers: readonly ListTarget[]): Promise<string | undefined> {
  const all = await Promise.all(servers.map(({ http }) => raftStatus(http)));
  const statuses = all.filter((status) => !waitsToBeAdded(status));
  const named = new Set(statuses.map((status) => status.leader));
  return named.size === 1 ? statuses.find(({ role, id }) => role === 'leader' && named.has(id))?.name : undefined;
}

function raftStatus(http: string): Promise<RaftStatusDocument> {
  return NodeClient.local(http, 2_000).ask(raftApi.status, {});
}

/**
 * Whether a server must first be added to its group, because its disk was emptied. Until then, it does not know the
 * leader. The metadata of dfs adds its servers itself, so this does not apply to it.
 */
export function waitsToBeAdded({
  group,
  voters,
  learners,
}: Pick<RaftStatusDocument, 'group' | 'voters' | 'learners'>): boolean {
  return group !== filesGroup && voters.length === 0 && learners.length === 0;
}

/** Whether the file store uses the file servers of all these nodes. */
function isServed({ servers }: RepairDocument, names: ReadonlySet<string>): boolean {
  return [...names].every((name) => servers.some(({ node, up }) => node === name && up));
}

/** Whether a node is in a view of exactly these members. */
function isWhole({ view, status }: ViewDocument, names: ReadonlySet<string>): boolean {
  const members = view?.members ?? [];
  return status === 'joined' && members.length === names.size && members.every(({ name }) => names.has(name));
}

/** Waits until all of these nodes are ready. @throws GrpError CLUSTER_WAIT_TIMEOUT */
export async function untilAllReady(nodes: readonly ListTarget[], options: GoalOptions): Promise<void> {
  await until('ready', nodes, options, ({ http }) => NodeClient.local(http, 2_000).ready());
}

/** What is wrong on the nodes that have not reached a goal. */
const unmet = {
  ready: 'some roles still cannot work',
  converged: 'the lists still differ from the running nodes',
  leader: 'the leader is still not known',
} as const;

function unmetError(goal: keyof typeof unmet, timeoutMs: number, nodes: readonly ListTarget[]): Error {
  const reason = `${unmet[goal]} on ${nodes.map(({ id }) => id).join(', ')}`;
  return cliError('CLUSTER_WAIT_TIMEOUT', { context: { goal, timeoutMs, reason } });
}

/** The nodes share the CPU with these requests. So those of a larger cluster are asked in turns, until each has said yes. */
const askedAtOnceMax = 5;

async function until(
  goal: keyof typeof unmet,
  nodes: readonly ListTarget[],
  { timeoutMs, signal, onProgress }: GoalOptions,
  holds: (node: ListTarget) => Promise<boolean>,
): Promise<void> {
  let missing = nodes;
  let reported = -1;
  const poll = async (): Promise<boolean> => {
    const asked = nodes.length <= askedAtOnceMax ? nodes : missing.slice(0, askedAtOnceMax);
    const done = await Promise.all(asked.map((node) => holds(node).catch(() => false)));
    const rest = missing.filter((node) => !asked.includes(node));
    missing = [...rest, ...asked.filter((_, index) => done[index] !== true)];
    const complete = nodes.length - missing.length;
    if (complete !== reported) onProgress?.(complete);
    reported = complete;
    return missing.length === 0;
  };
  if (await waitFor(poll, { timeoutMs, everyMs: 100, signal })) return;
  throw unmetError(
    goal,
    timeoutMs,
    nodes.filter((node) => missing.includes(node)),
  );
}

const host = '127.0.0.1';

/** Options of `bringUp`. */
export interface UpOptions {
  /** The directory for the state, the logs and the data of the nodes. */
  readonly dir: string;
  /** The number of nodes. Their names are `n1`, `n2`, and so on. */
  readonly count: number;
  /** The base port of the first node. 0: free ports. */
  readonly basePort: number;
  /** The options of `createNode` that all nodes get. */
  readonly template: NodeTemplate;
  /** Roles that do not belong to grp. Each node imports them. */
  readonly ownRoles?: readonly OwnRoleSpec[] | undefined;
  /** Each node records its messages and decisions in the directory. Recordings of an earlier cluster are deleted. */
  readonly record?: boolean | undefined;
  /** The format of the nodes' logs. */
  readonly logFormat: NodeSpec['logFormat'];
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Called for each step of the start. */
  readonly onProgress?: (progress: UpProgress) => void;
}

/** The progress of a start. */
export type UpProgress =
  | { readonly type: 'launched' | 'ready'; readonly id: string }
  | { readonly type: 'lists'; readonly complete: number; readonly count: number };

/**
 * Starts a cluster on this machine and waits until all lists are complete. If this fails, all nodes are stopped. If another
 * process has taken one of the free ports meanwhile, tries others.
 * @throws GrpError CLUSTER_EXISTS, CLUSTER_PORT_IN_USE, CLUSTER_START_FAILED, CLUSTER_START_TIMEOUT,
 * CLUSTER_TOO_SMALL, CLUSTER_WAIT_TIMEOUT
 */
export async function bringUp(given: UpOptions, tries = 3): Promise<ClusterDocument> {
  const { onProgress, ...checked } = checkOptions('bringUp', given, upChecks);
  const options: UpOptions = { ...checked, ...(onProgress && { onProgress: guarded(warn, 'onProgress', onProgress) }) };
  const { dir, count } = options;
  const running = (await readState(dir))?.nodes ?? [];
  const alive = running.filter((node) => isAlive(node)).length;
  if (alive > 0) throw cliError('CLUSTER_EXISTS', { context: { dir, running: alive, count: running.length } });
  const ports = await basePorts(options);
  const planned = ports.map((port, index) => plan(options, `n${index + 1}`, port));
  await updateState(dir, () => planned);
  if (planned.some(hasRaft)) await writeClusterConfig(dir, planned);
  if (options.record === true) await clearRecordings(dir);
  try {
    await startAll(options, planned);
    const absent = await absentVoters(dir, planned);
    if (absent?.lacksMajority === true) throw cliError('CLUSTER_TOO_SMALL', { context: { dir, ...absent } });
    await untilComplete(planned, {
      timeoutMs: options.timeoutMs,
      signal: options.signal,
      onProgress: (complete) => options.onProgress?.({ type: 'lists', complete, count }),
    });
    return await clusterDocument(dir, await requireState(dir));
  } catch (cause) {
    await bringDown({ dir, timeoutMs: 0 });
    const isTaken = cause instanceof GrpError && cause.code.endsWith('_PORT_IN_USE');
    if (isTaken && options.basePort === 0 && tries > 1) return bringUp(options, tries - 1);
    throw cause;
  }
}

/** The voters that are left from a larger cluster in the same directory. */
interface AbsentVoters {
  readonly names: string;
  /** A cluster of so many nodes has them all. */
  readonly count: number;
  /** A Raft group cannot work without them. */
  readonly lacksMajority: boolean;
}

/** Asks the first of these running nodes for its voters. Undefined: all voters are among the nodes. */
export async function absentVoters(
  dir: string,
  nodes: readonly Pick<ClusterNode, 'http' | 'roles'>[],
): Promise<AbsentVoters | undefined> {
  const [first] = nodes;
  if (first === undefined || !existsSync(nodeFiles(dir, `n${nodes.length + 1}`).folder)) return undefined;

  // The group of a role of the user's own has that role's name. A role without a group gives an error.
  const client = NodeClient.local(first.http, 2_000);
  const asked = first.roles.map((role) => client.ask(raftApi.status, { group: groupOfRole(role) ?? role }));
  const statuses = (await Promise.allSettled(asked)).flatMap((one) => (one.status === 'fulfilled' ? one.value : []));

  const absentOf = ({ voters }: RaftStatusDocument): readonly number[] =>
    voters.map((id) => Number(firstNodeOf(id).slice(1))).filter((number) => number > nodes.length);
  const numbers = [...new Set(statuses.flatMap(absentOf))].toSorted((a, b) => a - b);
  if (numbers.length === 0) return undefined;
  return {
    names: numbers.map((number) => `n${number}`).join(', '),
    count: Math.max(...numbers),
    lacksMajority: statuses.some((status) => absentOf(status).length >= Math.max(1, status.voters.length / 2)),
  };
}

async function basePorts({ dir, basePort, count, template, ownRoles }: UpOptions): Promise<readonly number[]> {
  const step = portStep(template.roles, ownRoles);
  if (basePort === 0) return (await formerPorts(dir, count, step)) ?? freeBasePorts(host, count, step);
  const ports = Array.from({ length: count }, (_, index) => basePort + index * step);
  for (const base of ports) {
    const port = await takenPort(host, base, step);
    if (port !== undefined) throw cliError('CLUSTER_PORT_IN_USE', { context: { host, port } });
  }
  return ports;
}

/** The ports of the last cluster in this directory, if they are free. Its servers know each other by these ports. */
async function formerPorts(dir: string, count: number, step: number): Promise<readonly number[] | undefined> {
  const nodes = (await readState(dir))?.nodes ?? [];
  const ports = nodes.map(({ bind }) => parseAddress(bind).port);
  const isTooClose = ports.some((port) => ports.some((other) => other > port && other - port < step));
  if (ports.length !== count || isTooClose) return undefined;
  for (const port of ports) if ((await takenPort(host, port, step)) !== undefined) return undefined;
  return ports;
}

function plan({ template, ownRoles = [] }: UpOptions, id: string, port: number): ClusterNode {
  // The web page is for people with chat accounts.
  const page = template.roles.includes('chat') ? { web: port + pageAboveBase } : {};
  const hasS3 = template.roles.includes('dfs') && !template.roles.includes('tracker');
  const ports = { swim: port, http: port + portsPerNode - 1, ...page, ...(hasS3 && { s3: port + s3AboveBase }) };
  const http = `http://${host}:${ports.http}`;
  // Process id 0 means that the node is planned but not running.
  return {
    id,
    pid: 0,
    startTicks: -1,
    intended: 'up',
    roles: [...template.roles, ...ownRoles.map(({ name }) => name)],
    ...(ownRoles.some(({ isReplicated }) => isReplicated) && { hasOwnLog: true }),
    bind: formatAddress(host, port),
    http,
    ports,
  };
}

/**
 * Starts the first node alone, because the others join through it. The other first voters start together, because they
 * wait for each other. Of the rest, one starts for each core but one: if they took all the CPU, the running nodes
 * would respond late and suspect each other, and that work would keep them late.
 */
async function startAll(options: UpOptions, planned: readonly ClusterNode[]): Promise<void> {
  const [first] = planned;
  if (first === undefined) return;
  await startOne(options, first, []);
  await startEach(options, planned.slice(1, firstVotersMax), first, Infinity);
  await startEach(options, planned.slice(firstVotersMax), first, Math.max(1, availableParallelism() - 1));
}

async function startEach(
  options: UpOptions,
  nodes: readonly ClusterNode[],
  seed: ClusterNode,
  atOnce: number,
): Promise<void> {
  const waiting = [...nodes];
  const work = async (): Promise<void> => {
    try {
      for (let node = waiting.shift(); node; node = waiting.shift()) await startOne(options, node, [seed.bind]);
    } finally {
      waiting.length = 0; // after a failure, no further node starts
    }
  };

  const started = await Promise.allSettled(Array.from({ length: Math.min(atOnce, nodes.length) }, work));
  // Checked only after all starts have ended, so that no new node appears while the others are stopped.
  const failure = started.find((result) => result.status === 'rejected');
  if (failure !== undefined) throw failure.reason;
}

async function startOne(options: UpOptions, node: ClusterNode, join: readonly string[]): Promise<void> {
  const { dir, template, ownRoles, logFormat, timeoutMs, signal } = options;
  const { id, bind, http, roles } = node;
  const { web, s3 } = node.ports;
  const folder = resolve(dir); // `cluster restart` may run in another directory
  const files = nodeFiles(folder, id);
  const mark = await launch(dir, id, {
    options: {
      ...template,
      name: id,
      bind,
      http: new URL(http).host,
      join,
      dataDir: files.data,
      startCommand: `grp cluster restart {name} --dir ${shellWord(folder)}`,
      record: options.record === true ? await nextRecording(folder, id) : undefined,
      ...(hasRaft(node) && { clusterConfig: clusterConfigFile(folder) }),
      // Only this machine can reach the web page, and it shows nothing that the HTTP API does not show without a password.
      ...(web !== undefined && { web: formatAddress(host, web), webFiles: roles.includes('dfs') }),
      ...(s3 !== undefined && { s3: formatAddress(host, s3) }),
    },
    ownRoles,
    logFormat,
    readyFile: files.ready,
    joinTimeoutMs: timeoutMs,
  });
  await updateNode(dir, id, mark);
  options.onProgress?.({ type: 'launched', id });
  const ready = await untilReady(dir, id, mark, { timeoutMs, signal });
  await updateNode(dir, id, { ports: ready.ports, http: ready.http });
  options.onProgress?.({ type: 'ready', id });
}
