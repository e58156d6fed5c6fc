// Starts a local cluster: the node processes n1, n2, … on this machine. `grp cluster up`, the demo and users' tests
// call `bringUp`, which takes these steps:
//
// 1. Choose a base port for each node. A node's other ports are at fixed offsets from its base port.
// 2. Write the planned nodes to the state file and, if they run Raft, write the list of the initial voters.
// 3. Launch the processes (control.ts), and wait until each is ready.
// 4. Wait until the cluster has converged, which means that the nodes agree on who is in it (`untilComplete`).
//
// If step 3 or 4 fails, all nodes are killed. The functions that wait also implement `grp cluster wait`.
//
// A "role" is a service that a node runs, such as swim (membership), gms (the multicast group), dfs (the file store) or
// kv (the key-value store). A node's "list" is its SWIM member list, which is "complete" when it shows exactly the
// expected nodes as alive. Its "view" is its member list of the multicast group. The "state file", in the cluster's
// directory, records the nodes and their processes for later commands.
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { createServer } from 'node:net';
import { availableParallelism } from 'node:os';
import { resolve } from 'node:path';
import {
  filesGroup,
  firstNodeOf,
  groupOfRole,
  parseAddress,
  shellWord,
  shuffle,
  checkOptions,
  guarded,
  warn,
} from '@grp/core/internal';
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
import { formatAddress, GrpError, systemRandom } from '@grp/core';
import { NodeClient } from '../../client/http-client.ts';
import { cliError } from '../../frame/errors.ts';
import { waitFor } from '../../frame/wait.ts';
import { upChecks } from './checks.ts';
import {
  clusterConfigFile,
  firstVotersMax,
  hasRaft,
  nodeFiles,
  readState,
  requireState,
  updateNode,
  updateState,
  writeClusterConfig,
  type ClusterNode,
} from '../../client/cluster-state.ts';
import { isAlive } from '../../client/processes.ts';
import { clearRecordings, nextRecording } from '../../client/recordings.ts';
import type { NodeSpec, NodeTemplate, OwnRoleSpec } from '../node/run.ts';
import { bringDown, launch, untilReady, clusterDocument, type ClusterDocument } from './control.ts';

/** The number of consecutive ports reserved for a node, from its base port. The last of them is for HTTP. */
export const portsPerNode = 8;

/** The offset of the chat's web page from the base port. It reuses that of the role messenger, which no node runs. */
const pageAboveBase = 2;
/** The offset of the S3 endpoint. The role tracker has the same offset, so a node with that role gets no S3. */
const s3AboveBase = 3;

/** The offset of the role kv, which lies just beyond the eight ports that a node normally has. */
const kvAboveBase = 8;

/**
 * Returns the distance between the base ports of neighbouring nodes on one host. This is the smallest multiple of 8
 * that covers all ports of a node: normally 8, and 16 with the role kv.
 */
export function portStep(roles: readonly string[], ownRoles: readonly Pick<OwnRoleSpec, 'portOffset'>[] = []): number {
  const highest = Math.max(roles.includes('kv') ? kvAboveBase : 0, ...ownRoles.map(({ portOffset = 0 }) => portOffset));
  return (Math.floor(highest / portsPerNode) + 1) * portsPerNode;
}

/** Whether the port can be bound for both TCP and UDP. */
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

/** Returns the first port in use among the `count` ports that start at `base`, or undefined if all are free. */
export async function takenPort(host: string, base: number, count = portsPerNode): Promise<number | undefined> {
  for (let port = base; port < base + count; port++) {
    if (!(await isPortFree(host, port))) return port;
  }
  return undefined;
}

/**
 * Picks `count` random base ports, each of which starts a block of `step` free ports. The default range lies below the
 * ephemeral ports (from 32,768 on Linux), so that no outgoing connection takes a node's port while it restarts. The
 * variable `GRP_FREE_PORTS` overrides the range.
 * @throws GrpError CLUSTER_NO_FREE_PORTS
 */
export async function freeBasePorts(host: string, count: number, step = portsPerNode): Promise<readonly number[]> {
  const range = process.env['GRP_FREE_PORTS'] || '12000-31999';
  const [lowest = 0, highest = 0] = /^(\d+)-(\d+)$/.exec(range)?.slice(1).map(Number) ?? [];
  const first = Math.ceil(lowest / step) * step;
  // An invalid range has no slots, which leads to the error below.
  const slotCount = lowest > 0 && highest <= 65_535 ? Math.max(0, Math.floor((highest + 1 - first) / step)) : 0;
  const slots = Array.from({ length: slotCount }, (_, index) => first + index * step);
  const free: number[] = [];
  for (const base of shuffle(systemRandom(), slots)) {
    if (free.length === count) break;
    if ((await takenPort(host, base, step)) === undefined) free.push(base);
  }
  if (free.length < count) throw cliError('CLUSTER_NO_FREE_PORTS', { context: { range, count: count * step } });
  return free;
}

/** What the functions that wait need to know of a node. `hasOwnLog` is true if it has a custom role with a Raft log. */
type PolledNode = Pick<ClusterNode, 'id' | 'http' | 'roles' | 'hasOwnLog'>;

interface GoalOptions {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Called with the number of nodes that have reached the goal, whenever that number changes. */
  readonly onProgress?: (complete: number) => void;
}

/** Whether exactly the members in `names` are alive in a member list, and no member is suspected. */
export function isComplete({ members }: Pick<MembersDocument, 'members'>, names: ReadonlySet<string>): boolean {
  const alive = members.filter(({ status }) => status === 'alive').map(({ name }) => name);
  return (
    alive.length === names.size &&
    alive.every((name) => names.has(name)) &&
    !members.some(({ status }) => status === 'suspect')
  );
}

/**
 * Waits until the nodes have converged. Each node must meet the conditions for the roles that it has:
 * - swim: its member list is complete.
 * - gms: its view of the multicast group contains exactly the nodes with that role.
 * - dfs: it is ready, and the file store lists the file servers of all nodes with that role as up.
 * - A role with a Raft log: it knows a leader, unless it is still waiting to be added to its group.
 * @throws GrpError CLUSTER_WAIT_TIMEOUT with the names of the nodes that did not converge
 */
export async function untilComplete(nodes: readonly PolledNode[], options: GoalOptions): Promise<void> {
  const namesOf = (role: string) => new Set(nodes.filter(({ roles }) => roles.includes(role)).map(({ id }) => id));
  const swim = namesOf('swim');
  const gms = namesOf('gms');
  const dfs = namesOf('dfs');
  await untilAllHold('converged', nodes, options, async (node) => {
    const { id, http } = node;
    const client = NodeClient.local(http, 2_000);
    if (swim.has(id) && !isComplete(await client.ask(swimApi.members, {}), swim)) return false;
    if (gms.has(id) && !isViewComplete(await client.ask(gmsApi.view, {}), gms)) return false;
    // Check readiness as well, because after a restart the store's Raft log lists the file servers before they are
    // ready. `dfsApi.repair` only reads the repair status, which lists the file servers.
    if (dfs.has(id) && !(hasAllFileServers(await client.ask(dfsApi.repair, {}), dfs) && (await client.ready()))) {
      return false;
    }
    if (!hasRaft(node)) return true;
    const status = await raftStatus(http);
    return waitsToBeAdded(status) || status.leader !== null;
  });
}

/**
 * Waits until the nodes agree on a leader that is one of them, and returns the leader's name. This is the Raft leader
 * if any node runs Raft, and otherwise the leader of the multicast group.
 * @throws GrpError CLUSTER_WAIT_TIMEOUT, CLUSTER_NO_LEADER_ROLE
 */
export async function untilLed(nodes: readonly PolledNode[], options: GoalOptions): Promise<string> {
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

/**
 * Returns the leader of the multicast group, which is the first member of its view, or undefined if the members do not
 * agree on one yet.
 */
async function groupLeader(members: readonly PolledNode[]): Promise<string | undefined> {
  const views = await Promise.all(members.map(({ http }) => NodeClient.local(http, 2_000).ask(gmsApi.view, {})));
  const leaders = new Set(views.map(({ view, status }) => (status === 'joined' ? view?.members[0]?.name : undefined)));
  return leaders.size === 1 ? members.find(({ id }) => leaders.has(id))?.id : undefined;
}

/** Returns the node name of the Raft leader, or undefined if the servers do not agree on one yet. */
async function raftLeader(servers: readonly PolledNode[]): Promise<string | undefined> {
  const all = await Promise.all(servers.map(({ http }) => raftStatus(http)));
  const statuses = all.filter((status) => !waitsToBeAdded(status));
  const leaders = new Set(statuses.map((status) => status.leader));
  return leaders.size === 1 ? statuses.find(({ role, id }) => role === 'leader' && leaders.has(id))?.name : undefined;
}

function raftStatus(http: string): Promise<RaftStatusDocument> {
  return NodeClient.local(http, 2_000).ask(raftApi.status, {});
}

/**
 * Whether a Raft server is waiting for somebody to add it to its group, as it does after its data was deleted. It
 * cannot know the leader until then, so callers do not wait for it. The metadata group of dfs is an exception, because
 * it adds its servers automatically.
 */
export function waitsToBeAdded({
  group,
  voters,
  learners,
}: Pick<RaftStatusDocument, 'group' | 'voters' | 'learners'>): boolean {
  return group !== filesGroup && voters.length === 0 && learners.length === 0;
}

/** Whether the file store lists a file server that is up for each of the named nodes. */
function hasAllFileServers({ servers }: RepairDocument, names: ReadonlySet<string>): boolean {
  return [...names].every((name) => servers.some(({ node, up }) => node === name && up));
}

/** Whether a node has joined the multicast group, and its view contains exactly the named members. */
function isViewComplete({ view, status }: ViewDocument, names: ReadonlySet<string>): boolean {
  const members = view?.members ?? [];
  return status === 'joined' && members.length === names.size && members.every(({ name }) => names.has(name));
}

/**
 * Waits until all of these nodes are ready.
 * @throws GrpError CLUSTER_WAIT_TIMEOUT
 */
export async function untilAllReady(nodes: readonly PolledNode[], options: GoalOptions): Promise<void> {
  await untilAllHold('ready', nodes, options, ({ http }) => NodeClient.local(http, 2_000).ready());
}

/** For each goal, the reason that the timeout error gives. */
const unmet = {
  ready: 'some roles still cannot work',
  converged: 'the lists still differ from the running nodes',
  leader: 'the leader is still not known',
} as const;

function unmetError(goal: keyof typeof unmet, timeoutMs: number, nodes: readonly PolledNode[]): Error {
  const reason = `${unmet[goal]} on ${nodes.map(({ id }) => id).join(', ')}`;
  return cliError('CLUSTER_WAIT_TIMEOUT', { context: { goal, timeoutMs, reason } });
}

/** The maximum number of nodes that one poll asks. The limit leaves the CPU to the nodes, which share this machine. */
const nodesPerPollMax = 5;

/**
 * Polls until `holds` is true for all nodes. A failed request is treated as false.
 *
 * In a small cluster, each poll asks every node, so all nodes must pass in the same poll. In a cluster of more than
 * `nodesPerPollMax` nodes, the nodes take turns: a node that fails goes to the back of the queue, and a node that
 * passes is not asked again.
 */
async function untilAllHold(
  goal: keyof typeof unmet,
  nodes: readonly PolledNode[],
  { timeoutMs, signal, onProgress }: GoalOptions,
  holds: (node: PolledNode) => Promise<boolean>,
): Promise<void> {
  let missing = nodes;
  let reported = -1; // the last count passed to `onProgress`, or -1 before the first poll
  const poll = async (): Promise<boolean> => {
    const asked = nodes.length <= nodesPerPollMax ? nodes : missing.slice(0, nodesPerPollMax);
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
  /** The base port of the first node. Pass 0 to have free ports chosen. */
  readonly basePort: number;
  /** The options of `createNode` that all nodes get. */
  readonly template: NodeTemplate;
  /** Roles of your own, in addition to the built-in roles in `template`. Each node imports them. */
  readonly ownRoles?: readonly OwnRoleSpec[] | undefined;
  /**
   * Whether each node records its messages and decisions in `dir`. If true, the recordings of an earlier cluster are
   * deleted.
   */
  readonly record?: boolean | undefined;
  /** The format of the nodes' logs. */
  readonly logFormat: NodeSpec['logFormat'];
  /** How long to wait for each node to become ready, and then for the nodes to know each other. */
  readonly timeoutMs: number;
  /** Cancels the start. */
  readonly signal?: AbortSignal | undefined;
  /** Called for each step of the start. */
  readonly onProgress?: (progress: UpProgress) => void;
}

/**
 * A step in the start of a cluster. Each node is first `launched` and then `ready`. After that, `lists` reports that
 * `complete` of the `count` nodes know the whole cluster.
 */
export type UpProgress =
  | { readonly type: 'launched' | 'ready'; readonly id: string }
  | { readonly type: 'lists'; readonly complete: number; readonly count: number };

/**
 * Starts a cluster on this machine, waits until all nodes know each other, and returns the state of the cluster. The
 * nodes keep running after this process ends, so stop them with `bringDown`. If the start fails, all nodes are killed.
 * @param tries the maximum number of attempts. The start is retried only if `basePort` is 0 and another process takes
 * a chosen port before a node has bound it.
 * @throws GrpError CLUSTER_EXISTS, CLUSTER_PORT_IN_USE, CLUSTER_START_FAILED, CLUSTER_START_TIMEOUT, CLUSTER_TOO_SMALL,
 * CLUSTER_WAIT_TIMEOUT
 */
export async function bringUp(given: UpOptions, tries = 3): Promise<ClusterDocument> {
  const { onProgress, ...checked } = checkOptions('bringUp', given, upChecks);
  const options: UpOptions = { ...checked, ...(onProgress && { onProgress: guarded(warn, 'onProgress', onProgress) }) };
  const { dir, count } = options;

  const previous = (await readState(dir))?.nodes ?? [];
  const alive = previous.filter((node) => isAlive(node)).length;
  if (alive > 0) throw cliError('CLUSTER_EXISTS', { context: { dir, running: alive, count: previous.length } });

  const ports = await basePorts(options);
  const planned = ports.map((port, index) => planNode(options, `n${index + 1}`, port));
  await updateState(dir, () => planned);
  if (planned.some(hasRaft)) await writeClusterConfig(dir, planned);
  if (options.record === true) await clearRecordings(dir);

  try {
    await startAll(options, planned);
    // Without a majority of its voters, a Raft group cannot elect a leader, so fail now instead of timing out.
    const absent = await absentVoters(dir, planned);
    if (absent?.lacksMajority === true) throw cliError('CLUSTER_TOO_SMALL', { context: { dir, ...absent } });
    await untilComplete(planned, {
      timeoutMs: options.timeoutMs,
      signal: options.signal,
      onProgress: (complete) => options.onProgress?.({ type: 'lists', complete, count }),
    });
    return await clusterDocument(dir, await requireState(dir));
  } catch (cause) {
    // A timeout of 0 kills the nodes without a graceful stop.
    await bringDown({ dir, timeoutMs: 0 });
    const isTaken = cause instanceof GrpError && cause.code.endsWith('_PORT_IN_USE');
    if (isTaken && options.basePort === 0 && tries > 1) return bringUp(options, tries - 1);
    throw cause;
  }
}

/**
 * Raft voters that are not part of this cluster, because the directory was last used by a larger cluster. For example,
 * if a cluster of five is started again with three nodes, its logs still list n4 and n5 as voters.
 */
interface AbsentVoters {
  /** The names of the absent nodes, for a message: `n4, n5`. */
  readonly names: string;
  /** The smallest cluster size that includes all of the absent voters. */
  readonly count: number;
  /** Whether some Raft group has no majority without the absent voters. */
  readonly lacksMajority: boolean;
}

/**
 * Asks the first node for the voters of its Raft groups, and returns those that are not among `nodes`. Returns
 * undefined if there are none. The node is asked only if a larger cluster has left a folder behind, such as that of n4
 * when `nodes` has three entries.
 */
export async function absentVoters(
  dir: string,
  nodes: readonly Pick<ClusterNode, 'http' | 'roles'>[],
): Promise<AbsentVoters | undefined> {
  const [first] = nodes;
  if (first === undefined || !existsSync(nodeFiles(dir, `n${nodes.length + 1}`).folder)) return undefined;

  // A user-defined role's Raft group has the name of the role. For a role without a group, the request fails and is
  // ignored.
  const client = NodeClient.local(first.http, 2_000);
  const asked = first.roles.map((role) => client.ask(raftApi.status, { group: groupOfRole(role) ?? role }));
  const statuses = (await Promise.allSettled(asked)).flatMap((one) => (one.status === 'fulfilled' ? one.value : []));

  // The numbers of a group's absent nodes. For example, the voters `n4` and `n4.d36f29c2` both give 4.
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

/**
 * Returns the base port of each node: consecutive blocks from `basePort`, or any free blocks if that is 0.
 * @throws GrpError CLUSTER_PORT_IN_USE, CLUSTER_NO_FREE_PORTS
 */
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

/**
 * Returns the base ports of the previous cluster in this directory, if it had as many nodes, and its ports are far
 * enough apart and still free. We prefer these ports because the Raft servers know each other by them.
 */
async function formerPorts(dir: string, count: number, step: number): Promise<readonly number[] | undefined> {
  const nodes = (await readState(dir))?.nodes ?? [];
  const ports = nodes.map(({ bind }) => parseAddress(bind).port);
  const isTooClose = ports.some((port) => ports.some((other) => other > port && other - port < step));
  if (ports.length !== count || isTooClose) return undefined;
  for (const port of ports) if ((await takenPort(host, port, step)) !== undefined) return undefined;
  return ports;
}

/** Returns the entry in the state file for a node that has not been launched yet. */
function planNode({ template, ownRoles = [] }: UpOptions, id: string, port: number): ClusterNode {
  // Only nodes with the role chat serve the web page, because its users log in with chat accounts.
  const page = template.roles.includes('chat') ? { web: port + pageAboveBase } : {};
  const hasS3 = template.roles.includes('dfs') && !template.roles.includes('tracker');
  const ports = { swim: port, http: port + portsPerNode - 1, ...page, ...(hasS3 && { s3: port + s3AboveBase }) };
  const http = `http://${host}:${ports.http}`;
  // The pid 0 and the start time -1 match no process. `startOne` replaces them once the node is launched.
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
 * Starts the nodes in three stages:
 * 1. The first node starts alone, because the others join through it.
 * 2. The next nodes, up to `firstVotersMax` in all, start concurrently, because the initial voters of a Raft group
 *    wait for each other.
 * 3. The remaining nodes start a few at a time, leaving one core free.
 *
 * If the nodes that are starting took all of the CPU, the running nodes would respond late and suspect each other, and
 * handling those suspicions would delay them further.
 */
async function startAll(options: UpOptions, planned: readonly ClusterNode[]): Promise<void> {
  const [first] = planned;
  if (first === undefined) return;
  await startOne(options, first, []);
  await startEach(options, planned.slice(1, firstVotersMax), first, Infinity);
  await startEach(options, planned.slice(firstVotersMax), first, Math.max(1, availableParallelism() - 1));
}

/** Starts the nodes, at most `concurrency` at a time. They join the cluster through `seed`. */
async function startEach(
  options: UpOptions,
  nodes: readonly ClusterNode[],
  seed: ClusterNode,
  concurrency: number,
): Promise<void> {
  const waiting = [...nodes];
  const work = async (): Promise<void> => {
    try {
      for (let node = waiting.shift(); node; node = waiting.shift()) await startOne(options, node, [seed.bind]);
    } finally {
      waiting.length = 0; // after a failure, no further node starts
    }
  };

  const started = await Promise.allSettled(Array.from({ length: Math.min(concurrency, nodes.length) }, work));
  // Throw only after every start has settled. Otherwise, a node could be launched after the caller has stopped the
  // cluster.
  const failure = started.find((result) => result.status === 'rejected');
  if (failure !== undefined) throw failure.reason;
}

/** Launches a node and waits until it is ready. Records its process, and then its actual ports, in the state file. */
async function startOne(options: UpOptions, node: ClusterNode, join: readonly string[]): Promise<void> {
  const { dir, template, ownRoles, logFormat, timeoutMs, signal } = options;
  const { id, bind, http, roles } = node;
  const { web, s3 } = node.ports;
  const folder = resolve(dir); // absolute, because `cluster restart` may run from another working directory
  const files = nodeFiles(folder, id);
  const mark = await launch(dir, id, {
    options: {
      ...template,
      keyFile: template.keyFile && resolve(template.keyFile),
      name: id,
      bind,
      http: new URL(http).host,
      join,
      dataDir: files.data,
      // The command that hints suggest for starting a node that is down.
      startCommand: `grp cluster restart {name} --dir ${shellWord(folder)}`,
      record: options.record === true ? await nextRecording(folder, id) : undefined,
      ...(hasRaft(node) && { clusterConfig: clusterConfigFile(folder) }),
      // `webFiles` lets anybody with a chat account read and change the files outside rooms and buckets. That is safe
      // without a key, because only this machine can reach the page, and the HTTP API offers the files to anybody too.
      ...(web !== undefined && {
        web: formatAddress(host, web),
        webFiles: roles.includes('dfs') && template.keyFile === undefined,
      }),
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
