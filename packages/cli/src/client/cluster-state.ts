// The local cluster as its directory describes it: the nodes, their processes and their files.
import { readFileSync } from 'node:fs';
import { open, readFile, rm, writeFile, readdir } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isRecord, formatAddress, parseAddress, parseRecord, shellWord, unlessMissing } from '@grp/core';
import { withResolvers } from '@grp/core/compat';
import { checkValue, is } from '@grp/core/edge';
import { groupOfRole } from '@grp/core/judgement';
import { cliError, invocation } from '../frame/errors.ts';
import { parseNodeUrl, portOffsets } from '../frame/values.ts';

export interface ProcessMark {
  readonly pid: number;
  /** The start time of the process, in clock ticks of the kernel since boot. Null: unknown on this system. */
  readonly startTicks: number | null;
}

interface ProcessState {
  readonly startTicks: number | null;
  /** Stopped by SIGSTOP. */
  readonly paused: boolean;
}

/**
 * Information about a process. Undefined: there is none with this id, or it has ended. Without /proc (macOS, Windows),
 * only the existence is known.
 */
export function lookUp(pid: number): ProcessState | undefined {
  if (pid <= 0) return undefined; // for the system, these are process groups
  let line: string;
  try {
    line = readFileSync(`/proc/${pid}/stat`, 'latin1');
  } catch {
    if (process.platform === 'linux') return undefined;
    return exists(pid) ? { startTicks: null, paused: false } : undefined;
  }
  return parseStat(line);
}

/** Reads a line of /proc/PID/stat, see proc(5): the name in parentheses may itself contain spaces and parentheses. */
export function parseStat(line: string): ProcessState | undefined {
  const fields = line.slice(line.lastIndexOf(')') + 2).split(' ');
  const [state] = fields;
  const startTicks = Number(fields[19]); // field 22 of the line
  if (state === undefined || Number.isNaN(startTicks) || ['Z', 'X', 'x'].includes(state)) return undefined;
  return { startTicks, paused: state === 'T' || state === 't' };
}

/** Whether the marked process still runs, and not another one with the same id. */
export function isAlive(mark: ProcessMark): boolean {
  const running = lookUp(mark.pid);
  if (running === undefined) return false;
  if (mark.startTicks !== null && running.startTicks !== null) return running.startTicks === mark.startTicks;
  // A node runs `node-main`, which then changes the title of its process.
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

/** Sends a signal to the marked process. False: it has ended. */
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

/** The wanted state of a node, from the last command. `observe` returns the actual one. */
type Intention = 'up' | 'paused' | 'killed' | 'stopped';

export interface ClusterNode extends ProcessMark {
  /** `n1` … `nN`; also its name in the membership. */
  readonly id: string;
  readonly intended: Intention;
  readonly roles: readonly string[];
  /** True: one of the roles does not belong to grp, and keeps a replicated log. */
  readonly hasOwnLog?: boolean;
  /** `host:port` of the base port. It stays the same after restarts. */
  readonly bind: string;
  readonly http: string;
  readonly ports: Readonly<Record<string, number>>;
}

export interface ClusterState {
  readonly schema: typeof schema;
  /** ISO time of `cluster up`. */
  readonly startedAt: string;
  readonly nodes: readonly ClusterNode[];
}

/** The directory for what a user keeps between commands, wherever they run. */
export function userStateDir(): string {
  return join(process.env['XDG_STATE_HOME'] || join(homedir(), '.local', 'state'), 'grp');
}

function stateFile(dir: string): string {
  return join(dir, 'state.json');
}

/** The files of one node below the cluster's directory. */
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

/** The state in a directory; undefined when there is no cluster. @throws GrpError CLUSTER_STATE_INVALID */
export async function readState(dir: string): Promise<ClusterState | undefined> {
  const file = stateFile(dir);
  const text = await readFile(file, 'utf8').catch(unlessMissing);
  if (text === undefined) return undefined;
  const value = parseRecord(text);
  if (!isState(value)) throw cliError('CLUSTER_STATE_INVALID', { context: { file } });
  return value;
}

/** Like `readState`, but also undefined if no node of the cluster runs. */
export async function readRunningState(dir: string): Promise<ClusterState | undefined> {
  const state = await readState(dir);
  return state?.nodes.some((node) => isAlive(node)) === true ? state : undefined;
}

/** Like `readState`, but synchronous. Also undefined if the file cannot be read. */
export function readStateNow(dir: string): ClusterState | undefined {
  try {
    const value = parseRecord(readFileSync(stateFile(dir), 'utf8'));
    return isState(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

/** Like `readState`. @throws GrpError as `readState`, and CLUSTER_NONE */
export async function requireState(dir: string): Promise<ClusterState> {
  checkValue('The cluster', 'dir', dir, is.string);
  const state = await readState(dir);
  if (state === undefined) throw cliError('CLUSTER_NONE', { context: { dir } });
  return state;
}

/** The node with an id. @throws GrpError CLUSTER_NODE_UNKNOWN */
export function requireNode(state: ClusterState, id: string): ClusterNode {
  const node = state.nodes.find((one) => one.id === id);
  if (node !== undefined) return node;
  const ids = state.nodes.map((one) => one.id).join(', ');
  throw cliError('CLUSTER_NODE_UNKNOWN', { context: { id: id.slice(0, 80), ids } });
}

/**
 * Replaces the state. Only one command at a time can do this, and readers see the old or the new file.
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
    // If no node has a process yet, this is a new cluster.
    const nodes = change(before);
    const fresh = before === undefined || nodes.every(({ pid }) => pid === 0);
    const startedAt = fresh ? new Date().toISOString() : before.startedAt;
    const state: ClusterState = { schema, startedAt, nodes };
    await writeAtomically(stateFile(dir), state);
    return state;
  } finally {
    await unlock();
  }
}

/** Changes one node's entry. */
export async function updateNode(dir: string, id: string, change: Partial<ClusterNode>): Promise<ClusterState> {
  return updateState(dir, (state) =>
    (state?.nodes ?? []).map((node) => (node.id === id ? { ...node, ...change } : node)),
  );
}

/** Creates a directory and its parents. Most commands create none, and so do not load the package. */
export async function makeFolder(folder: string, options?: { readonly isPlain: boolean }): Promise<void> {
  await (await import('@grp/storage/node')).makeFolder(folder, options);
}

/** Writes a document so that readers see the complete file or none. */
export async function writeAtomically(file: string, value: unknown, mode = 0o666): Promise<void> {
  const part = `${file}.${process.pid}.part`;
  await writeFile(part, `${JSON.stringify(value, null, 2)}\n`, { mode });
  await (await import('@grp/storage/node')).renameFile(part, file);
}

/** Reads a JSON file that another process writes. Undefined: it is missing or incomplete. */
export async function readJsonFile(file: string): Promise<Record<string, unknown> | undefined> {
  return parseRecord(await readFile(file, 'utf8').catch(() => ''));
}

/** Resolves when this process has no lock. Its own changes wait for each other without a limit, as a slow disk needs. */
let unlocked: Promise<void> = Promise.resolve();

async function lock(dir: string): Promise<() => Promise<void>> {
  const file = join(dir, 'state.lock');
  const before = unlocked;
  const { promise, resolve } = withResolvers<void>();
  unlocked = promise;
  await before;
  try {
    await createLockFile(file);
  } catch (cause) {
    resolve();
    throw cause;
  }
  return () => rm(file, { force: true }).finally(resolve);
}

async function createLockFile(file: string): Promise<void> {
  const deadline = performance.now() + 5_000;
  for (;;) {
    try {
      const handle = await open(file, 'wx');
      await handle.writeFile(String(process.pid));
      return await handle.close();
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code !== 'EEXIST') throw cause;
    }
    const holder = Number(await readFile(file, 'utf8').catch(() => ''));
    // A killed command leaves its lock file, in a container even with our id. An empty file is just being written.
    if (holder === process.pid || (holder > 0 && lookUp(holder) === undefined)) await rm(file, { force: true });
    else if (performance.now() > deadline) throw cliError('CLUSTER_BUSY', { context: { file } });
    else await sleep(20);
  }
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

/** Where the nodes of a cluster record, below its directory. */
const recordingsFolder = 'recordings';

const ending = '.trace';

/** Removes the recordings of the last cluster in this directory, and creates an empty directory for new ones. */
export async function clearRecordings(dir: string): Promise<void> {
  const folder = join(dir, recordingsFolder);
  await rm(folder, { recursive: true, force: true });
  await makeFolder(folder);
}

/** The file for the next recording of a node. Each start has its own file. */
export async function nextRecording(dir: string, id: string): Promise<string> {
  const folder = join(dir, recordingsFolder);
  const runs = (await listRecordings(folder)).filter((file) => file.startsWith(`${id}-`)).length;
  return join(folder, `${id}-${runs + 1}${ending}`);
}

/**
 * The recordings in a directory, or in the directory of a cluster, sorted by name. Numbers in names are compared as numbers.
 */
export async function findRecordings(folder: string): Promise<readonly string[]> {
  const inner = join(folder, recordingsFolder);
  const own = await listRecordings(inner);
  const [base, files] = own.length > 0 ? [inner, own] : [folder, await listRecordings(folder)];
  return files.map((file) => join(base, file));
}

async function listRecordings(folder: string): Promise<readonly string[]> {
  const files = await readdir(folder).catch((): string[] => []);
  return files.filter((file) => file.endsWith(ending)).toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }));
}

const raftOffset = 4;

/** The file with the servers of the local cluster, for `--cluster-config` of other commands. */
export function clusterConfigFile(dir: string): string {
  return join(dir, 'cluster_config.json');
}

/** Whether a node has a role with a raft log, and so needs the file. */
export function hasRaft({ roles, hasOwnLog }: Pick<ClusterNode, 'roles' | 'hasOwnLog'>): boolean {
  return hasOwnLog === true || roles.some((role) => groupOfRole(role) !== undefined);
}

/** As many voters as a Raft group gets by itself. */
export const firstVotersMax = 7;

/**
 * The first nodes of a new cluster are its first voters, and the others join as learners. For the metadata of dfs, the
 * voters are the nodes of `--dfs-voters`.
 */
export async function writeClusterConfig(dir: string, nodes: readonly ClusterNode[]): Promise<void> {
  const servers = nodes.slice(0, firstVotersMax).map(({ id, bind }) => {
    const { host, port } = parseAddress(bind);
    return [id, { client: formatAddress(host, port + portOffsets.chat), peer: formatAddress(host, port + raftOffset) }];
  });
  await writeAtomically(clusterConfigFile(dir), { servers: Object.fromEntries(servers) });
}

/**
 * Finds the node for a command: the one of `--node` (a URL, a host with or without a port, or the id of a local node),
 * otherwise the first running node of the cluster in `dir`, otherwise the default address on this host.
 * `isInstead`: the directory has a cluster that has ended without `cluster down`.
 * @throws GrpError CLI_VALUE, CLUSTER_NONE, CLUSTER_NODE_UNKNOWN, CLI_NODE_UNREACHABLE for a local node that does not
 * run
 */
export async function resolveNode(
  node: string | undefined,
  dir: string,
): Promise<{ readonly url: string; readonly isInstead: boolean }> {
  if (node !== undefined && !/^n\d+$/.test(node)) return { url: parseNodeUrl(node), isInstead: false };
  const state = await readState(dir);
  const nodes = state?.nodes ?? [];
  // Until `cluster down`, a cluster whose nodes were all killed is still meant. A write must not go to another one.
  const isKilled = nodes.every(({ intended }) => intended === 'killed');
  const first = nodes.find((one) => isAlive(one)) ?? (isKilled ? nodes[0] : undefined);
  if (node === undefined && first === undefined) {
    return { url: parseNodeUrl('127.0.0.1'), isInstead: nodes.some(({ intended }) => intended !== 'stopped') };
  }
  if (state === undefined) throw cliError('CLUSTER_NONE', { context: { dir } });
  const meant = node === undefined && first !== undefined ? first : requireNode(state, node ?? '');
  if (isAlive(meant)) return { url: meant.http, isInstead: false };
  const reason = `${meant.id} of the cluster in ${dir} does not run`;
  const hint = `Start it again: ${invocation()} cluster restart ${meant.id} --dir ${shellWord(dir)}`;
  throw cliError('CLI_NODE_UNREACHABLE', { context: { url: meant.http, reason }, hint });
}
