// Reads and writes the state of the "local cluster", the nodes that `grp cluster up` runs on this machine.
//
// The nodes are detached processes that can outlive the command that started them. Later commands find them through the
// cluster's directory (`--dir`):
//
//   state.json            each node's process id, addresses and roles
//   state.lock.PID        held by a command while it changes state.json
//   cluster_config.json   the first voters of the Raft groups
//   nodes/n1/             the options and data of node n1, and the files in which it reports its start and exit
//   logs/n1.log           its output
//   recordings/           the nodes' traces, if they record any
//
// state.json may be stale, because a node can crash and the system can reuse its process id. Check a node with
// `isAlive` before relying on its entry.
import { readFileSync } from 'node:fs';
import { readFile, rm, readdir, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatAddress } from '@grp/core';
import {
  isRecord,
  parseAddress,
  parseRecord,
  shellWord,
  unlessMissing,
  withResolvers,
  checkValue,
  is,
  groupOfRole,
} from '@grp/core/internal';
import { cliError, invocation } from '../frame/errors.ts';
import { parseNodeUrl, portOffsets } from '../frame/values.ts';

/** Identifies a process. The start time distinguishes it from a later process that reuses its id. */
export interface ProcessMark {
  readonly pid: number;
  /** The start time of the process, in kernel clock ticks since boot. Null if the system does not report it. */
  readonly startTicks: number | null;
}

interface ProcessState {
  readonly startTicks: number | null;
  /** Stopped by SIGSTOP. */
  readonly paused: boolean;
}

/**
 * Returns the state of a process, or undefined if it does not exist or has exited. Without /proc (macOS, Windows), only
 * its existence is known, and `paused` is always false.
 */
export function lookUp(pid: number): ProcessState | undefined {
  if (pid <= 0) return undefined; // `kill` would interpret these ids as process groups
  let line: string;
  try {
    line = readFileSync(`/proc/${pid}/stat`, 'latin1');
  } catch {
    if (process.platform === 'linux') return undefined;
    return exists(pid) ? { startTicks: null, paused: false } : undefined;
  }
  return parseStat(line);
}

/** Parses /proc/PID/stat, see proc(5). Returns undefined for a zombie, a dead process or an invalid line. */
export function parseStat(line: string): ProcessState | undefined {
  // The process name is in parentheses, and may itself contain spaces and parentheses.
  const fields = line.slice(line.lastIndexOf(')') + 2).split(' ');
  const [state] = fields;
  const startTicks = Number(fields[19]); // field 22 of the line
  if (state === undefined || Number.isNaN(startTicks) || ['Z', 'X', 'x'].includes(state)) return undefined;
  return { startTicks, paused: state === 'T' || state === 't' };
}

/** Whether the process is still running. Returns false if a different process has reused its id. */
export function isAlive(mark: ProcessMark): boolean {
  const running = lookUp(mark.pid);
  if (running === undefined) return false;
  if (mark.startTicks !== null && running.startTicks !== null) return running.startTicks === mark.startTicks;
  // Without start times, check that the process looks like a node. Its command line names `node-main` at first, and
  // becomes "grp node n1" once the node has set its process title.
  return /^grp node n\d+\b|[/\\]node-main\.[jt]s"? .*options\.json/.test(readCommandLine(mark.pid));
}

/** The command line of a process; empty if the system does not report it. */
function readCommandLine(pid: number): string {
  const query = `(Get-CimInstance Win32_Process -Filter 'ProcessId=${pid}').CommandLine`;
  const [program, ...args]: [string, ...string[]] =
    process.platform === 'win32'
      ? ['powershell', '-NoProfile', '-Command', query]
      : ['ps', '-ww', '-o', 'command=', '-p', String(pid)];
  try {
    if (process.platform === 'linux') return readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ');
    const { execFileSync } = process.getBuiltinModule('node:child_process');
    return execFileSync(program, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] });
  } catch {
    return '';
  }
}

/** Sends a signal to the process. Returns false if the process has exited or the signal cannot be sent. */
export function sendSignal(mark: ProcessMark, signal: NodeJS.Signals): boolean {
  if (!isAlive(mark)) return false;
  try {
    process.kill(mark.pid, signal);
    return true;
  } catch {
    return false;
  }
}

function exists(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (cause) {
    return (cause as NodeJS.ErrnoException).code === 'EPERM';
  }
}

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
  const unlock = await lock(dir);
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

/**
 * Resolves when the latest caller of `lock` in this process has released the lock. Callers within the process queue up
 * here without a timeout, so that a slow disk does not make them fail with CLUSTER_BUSY.
 */
let unlocked: Promise<void> = Promise.resolve();

/** Locks the state against other processes and other callers in this one. Returns a function that unlocks it. */
async function lock(dir: string): Promise<() => Promise<void>> {
  const before = unlocked;
  const { promise, resolve } = withResolvers<void>();
  unlocked = promise;
  await before;
  try {
    const file = await createLockFile(dir);
    return () => rm(file, { force: true }).finally(resolve);
  } catch (cause) {
    resolve();
    throw cause;
  }
}

const lockFileOf = (dir: string, pid: number): string => join(dir, `state.lock.${pid}`);

/**
 * Creates this process's lock file, and returns its path once no other running process has one. Each process creates
 * its file before it looks for others, so of two that try concurrently, at least one sees the other and tries again.
 * @throws GrpError CLUSTER_BUSY after 5 s
 */
async function createLockFile(dir: string): Promise<string> {
  const file = lockFileOf(dir, process.pid);
  const deadline = performance.now() + 5_000;
  for (;;) {
    // The file may exist already, because a container can give this process the id of a command that was killed.
    await writeFile(file, '');
    const [rival] = await sweepLockFiles(dir);
    if (rival === undefined) return file;
    await rm(file, { force: true });
    if (performance.now() > deadline) throw cliError('CLUSTER_BUSY', { context: { file: rival } });
    await sleep(10 + Math.random() * 20); // random, so that two processes don't keep colliding
  }
}

/** Removes the lock files that killed commands have left behind, and returns those of other running processes. */
async function sweepLockFiles(dir: string): Promise<readonly string[]> {
  const pids = (await readdir(dir)).flatMap((name) => /^state\.lock\.(\d+)$/.exec(name)?.[1] ?? []).map(Number);
  const held: string[] = [];
  for (const pid of pids.filter((one) => one !== process.pid)) {
    if (lookUp(pid) === undefined) await rm(lockFileOf(dir, pid), { force: true });
    else held.push(lockFileOf(dir, pid));
  }
  return held;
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

/** The subdirectory in which the nodes of a cluster write their traces. */
const recordingsFolder = 'recordings';

const recordingSuffix = '.trace';

/** Removes the recordings of the last cluster in this directory, and creates an empty directory for new ones. */
export async function clearRecordings(dir: string): Promise<void> {
  const folder = join(dir, recordingsFolder);
  await rm(folder, { recursive: true, force: true });
  await makeFolder(folder);
}

/** Returns the path for a node's next recording. Each start of the node gets a new file, such as `n1-2.trace`. */
export async function nextRecording(dir: string, id: string): Promise<string> {
  const folder = join(dir, recordingsFolder);
  const runs = (await listRecordings(folder)).filter((file) => file.startsWith(`${id}-`)).length;
  return join(folder, `${id}-${runs + 1}${recordingSuffix}`);
}

/**
 * Returns the paths of the recordings in `folder`, which is either a cluster's directory or a plain directory of
 * recordings. They are in natural order, so n2 comes before n10.
 */
export async function findRecordings(folder: string): Promise<readonly string[]> {
  const inner = join(folder, recordingsFolder);
  const innerFiles = await listRecordings(inner);
  const [base, files] = innerFiles.length > 0 ? [inner, innerFiles] : [folder, await listRecordings(folder)];
  return files.map((file) => join(base, file));
}

async function listRecordings(folder: string): Promise<readonly string[]> {
  const files = await readdir(folder).catch((): string[] => []);
  return files
    .filter((file) => file.endsWith(recordingSuffix))
    .toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }));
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
  if (node !== undefined && !/^n\d+$/.test(node)) return { url: parseNodeUrl(node), isInstead: false };
  const state = await readState(dir);
  const nodes = state?.nodes ?? [];
  // If the user has killed all nodes, commands still address this cluster until `cluster down`, and fail below. Falling
  // back to the default port could send a write to a different cluster.
  const isKilled = nodes.every(({ intended }) => intended === 'killed');
  const first = nodes.find((one) => isAlive(one)) ?? (isKilled ? nodes[0] : undefined);
  if (node === undefined && first === undefined) {
    return { url: parseNodeUrl('127.0.0.1'), isInstead: nodes.some(({ intended }) => intended !== 'stopped') };
  }
  if (state === undefined) throw cliError('CLUSTER_NONE', { context: { dir } });
  const target = node === undefined && first !== undefined ? first : requireNode(state, node ?? '');
  if (isAlive(target)) return { url: target.http, isInstead: false };
  const reason = `${target.id} of the cluster in ${dir} does not run`;
  const hint = `Start it again: ${invocation()} cluster restart ${target.id} --dir ${shellWord(dir)}`;
  throw cliError('CLI_NODE_UNREACHABLE', { context: { url: target.http, reason }, hint });
}
