// Reads and writes the state of the "local cluster", the nodes that `grp cluster up` runs on this machine.
//
// The nodes are detached processes that can outlive the command that started them. Later commands find them through the
// cluster's directory (`--dir`):
//
//   state.json            each node's process id, addresses and roles
//   state.lock.PID        held by a command while it changes state.json (state-lock.ts)
//   cluster_config.json   the first voters of the Raft groups
//   nodes/n1/             the options and data of node n1, and the files in which it reports its start and exit
//   logs/n1.log           its output
//   recordings/           the nodes' traces, if they record any (recordings.ts)
//
// state.json may be stale, because a node can crash and the system can reuse its process id. Check a node with
// `isAlive` (processes.ts) before relying on its entry.
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { formatAddress } from '@grp/core';
import {
  isRecord,
  parseAddress,
  parseRecord,
  shellWord,
  unlessMissing,
  checkValue,
  is,
  groupOfRole,
} from '@grp/core/internal';
import { cliError, invocation } from '../frame/errors.ts';
import { parseNodeUrl, portOffsets } from '../frame/values.ts';
import { type ProcessMark, isAlive } from './processes.ts';
import { lockState } from './state-lock.ts';

const schema = 'grp.cluster.state/1';

/** The state in which the last command left a node. `observe` in commands/cluster/control.ts finds the actual state. */
type Intention = 'up' | 'paused' | 'killed' | 'stopped';

/** A node's entry in state.json. */
export interface ClusterNode extends ProcessMark {
  /** `n1`, `n2` and so on. This is also the node's name in the membership. */
  readonly id: string;
  readonly intended: Intention;
  /** The services that the node runs, such as `kv`. */
  readonly roles: readonly string[];
  /** True if the node runs a custom role that has a Raft log. */
  readonly hasOwnLog?: boolean;
  /** `host:port` of the base port, from which the node's other ports are derived. It is kept across restarts. */
  readonly bind: string;
  /** The URL of the node's HTTP API. */
  readonly http: string;
  /** The port of each role, by its name. */
  readonly ports: Readonly<Record<string, number>>;
}

/** The content of state.json. */
export interface ClusterState {
  readonly schema: typeof schema;
  /** ISO time of `cluster up`. */
  readonly startedAt: string;
  readonly nodes: readonly ClusterNode[];
}

/** Returns the directory for per-user state, such as chat logins. It does not depend on the working directory. */
export function userStateDir(): string {
  return join(process.env['XDG_STATE_HOME'] || join(homedir(), '.local', 'state'), 'grp');
}

function stateFile(dir: string): string {
  return join(dir, 'state.json');
}

/** Returns the paths of one node's files in the cluster's directory. */
export function nodeFiles(dir: string, id: string) {
  const folder = join(dir, 'nodes', id);
  return {
    folder,
    options: join(folder, 'options.json'),
    ready: join(folder, 'ready.json'),
    exit: join(folder, 'exit.json'),
    log: join(dir, 'logs', `${id}.log`),
    data: join(folder, 'data'),
  };
}

/**
 * Reads the state of the cluster in `dir`. Returns undefined if there is no cluster.
 * @throws GrpError CLUSTER_STATE_INVALID
 */
export async function readState(dir: string): Promise<ClusterState | undefined> {
  const file = stateFile(dir);
  const text = await readFile(file, 'utf8').catch(unlessMissing);
  if (text === undefined) return undefined;
  const value = parseRecord(text);
  if (!isState(value)) throw cliError('CLUSTER_STATE_INVALID', { context: { file } });
  return value;
}

/** Like `readState`, but also returns undefined if none of the nodes is running. */
export async function readRunningState(dir: string): Promise<ClusterState | undefined> {
  const state = await readState(dir);
  return state?.nodes.some((node) => isAlive(node)) === true ? state : undefined;
}

/** Like `readState`, but synchronous. Returns undefined instead of throwing. */
export function readStateNow(dir: string): ClusterState | undefined {
  try {
    const value = parseRecord(readFileSync(stateFile(dir), 'utf8'));
    return isState(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

/** Like `readState`, but the cluster must exist. @throws GrpError CLUSTER_NONE, CLUSTER_STATE_INVALID */
export async function requireState(dir: string): Promise<ClusterState> {
  checkValue('The cluster', 'dir', dir, is.string);
  const state = await readState(dir);
  if (state === undefined) throw cliError('CLUSTER_NONE', { context: { dir } });
  return state;
}

/** @throws GrpError CLUSTER_NODE_UNKNOWN */
export function requireNode(state: ClusterState, id: string): ClusterNode {
  const node = state.nodes.find((one) => one.id === id);
  if (node !== undefined) return node;
  const ids = state.nodes.map((one) => one.id).join(', ');
  throw cliError('CLUSTER_NODE_UNKNOWN', { context: { id: id.slice(0, 80), ids } });
}

/**
 * Replaces the list of nodes with the result of `change`. A lock prevents concurrent commands from losing each other's
 * updates. Readers need no lock, because the file is replaced atomically.
 * @throws GrpError CLUSTER_BUSY if another command holds the lock for 5 s
 */
export async function updateState(
  dir: string,
  change: (state: ClusterState | undefined) => readonly ClusterNode[],
): Promise<ClusterState> {
  await makeFolder(dir, { isPlain: true });
  const unlock = await lockState(dir);
  try {
    const before = await readState(dir);
    const nodes = change(before);
    // Process id 0 marks a node that is planned but not started. If all nodes have it, this is a new cluster.
    const isNewCluster = before === undefined || nodes.every(({ pid }) => pid === 0);
    const startedAt = isNewCluster ? new Date().toISOString() : before.startedAt;
    const state: ClusterState = { schema, startedAt, nodes };
    await writeJsonFile(stateFile(dir), state);
    return state;
  } finally {
    await unlock();
  }
}

/** Changes some fields of one node's entry, as `updateState` does. */
export async function updateNode(dir: string, id: string, change: Partial<ClusterNode>): Promise<ClusterState> {
  return updateState(dir, (state) =>
    (state?.nodes ?? []).map((node) => (node.id === id ? { ...node, ...change } : node)),
  );
}

/**
 * Calls `makeFolder` of @grp/storage. The package is imported lazily, because most commands create no directory. The
 * new directory is private to its owner and synced to disk, unless `isPlain` is set.
 */
export async function makeFolder(folder: string, options?: { readonly isPlain: boolean }): Promise<void> {
  await (await import('@grp/storage/internal/node')).makeFolder(folder, options);
}

/** Writes `value` as JSON. Readers never see a partly written file. */
export async function writeJsonFile(file: string, value: unknown, mode = 0o666): Promise<void> {
  const { replaceFile } = await import('@grp/storage/internal/node');
  await replaceFile(file, `${JSON.stringify(value, null, 2)}\n`, mode);
}

/** Reads a JSON file that another process writes. Returns undefined if the file is missing or incomplete. */
export async function readJsonFile(file: string): Promise<Record<string, unknown> | undefined> {
  return parseRecord(await readFile(file, 'utf8').catch(() => ''));
}

function isState(value: unknown): value is ClusterState {
  if (!isRecord(value) || value['schema'] !== schema || !Array.isArray(value['nodes'])) return false;
  return value['nodes'].every(
    (node) =>
      isRecord(node) &&
      typeof node['id'] === 'string' &&
      typeof node['pid'] === 'number' &&
      typeof node['http'] === 'string',
  );
}

/** The offset of a node's Raft port from its base port. */
const raftOffset = 4;

/** Returns the path of the file that lists the local cluster's servers, in the format of `--cluster-config`. */
export function clusterConfigFile(dir: string): string {
  return join(dir, 'cluster_config.json');
}

/** Whether a node runs a role with a Raft log, and therefore needs the `clusterConfigFile`. */
export function hasRaft({ roles, hasOwnLog }: Pick<ClusterNode, 'roles' | 'hasOwnLog'>): boolean {
  return hasOwnLog === true || roles.some((role) => groupOfRole(role) !== undefined);
}

/** The maximum number of voters that a Raft group gets automatically. */
export const firstVotersMax = 7;

/**
 * Writes the `clusterConfigFile`, which makes the first `firstVotersMax` nodes the initial voters. The other nodes join
 * as learners. The metadata group of dfs is an exception: `--dfs-voters` names its voters. Each entry has the address
 * for clients of the chat (`client`), and the one for other Raft servers (`peer`).
 */
export async function writeClusterConfig(dir: string, nodes: readonly ClusterNode[]): Promise<void> {
  const servers = nodes.slice(0, firstVotersMax).map(({ id, bind }) => {
    const { host, port } = parseAddress(bind);
    return [id, { client: formatAddress(host, port + portOffsets.chat), peer: formatAddress(host, port + raftOffset) }];
  });
  await writeJsonFile(clusterConfigFile(dir), { servers: Object.fromEntries(servers) });
}

/**
 * Returns the URL of the HTTP API that a command should use. The first case that applies wins:
 * 1. The node in `--node`: a URL, a host with or without a port, or the id of a node of the local cluster.
 * 2. The first running node of the local cluster in `dir`.
 * 3. The default port on this host.
 *
 * `isInstead` is true if the default port is used instead of a local cluster that ended without `cluster down`. The
 * caller then tells the user which node it is talking to.
 * @throws GrpError CLI_VALUE, CLUSTER_NONE, CLUSTER_NODE_UNKNOWN, and CLI_NODE_UNREACHABLE if the chosen local node is
 *   not running
 */
export async function resolveNode(
  node: string | undefined,
  dir: string,
): Promise<{ readonly url: string; readonly isInstead: boolean }> {
  if (node !== undefined) {
    const isLocalId = /^n\d+$/.test(node);
    const url = isLocalId ? urlOfRunning(requireNode(await requireState(dir), node), dir) : parseNodeUrl(node);
    return { url, isInstead: false };
  }

  const nodes = (await readState(dir))?.nodes ?? [];
  // If the user has killed all nodes, commands still address this cluster until `cluster down`, and fail. Falling back
  // to the default port could send a write to a different cluster.
  const isKilled = nodes.every(({ intended }) => intended === 'killed');
  const first = nodes.find((one) => isAlive(one)) ?? (isKilled ? nodes[0] : undefined);
  if (first !== undefined) return { url: urlOfRunning(first, dir), isInstead: false };
  return { url: parseNodeUrl('127.0.0.1'), isInstead: nodes.some(({ intended }) => intended !== 'stopped') };
}

/** @throws GrpError CLI_NODE_UNREACHABLE if the node is not running */
function urlOfRunning(node: ClusterNode, dir: string): string {
  if (isAlive(node)) return node.http;
  const reason = `${node.id} of the cluster in ${dir} does not run`;
  const hint = `Start it again: ${invocation()} cluster restart ${node.id} --dir ${shellWord(dir)}`;
  throw cliError('CLI_NODE_UNREACHABLE', { context: { url: node.http, reason }, hint });
}
