import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, openSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { defined, GrpError, type ErrorKind, exitCodes, isRecord, formatAddress, parseAddress } from '@grp/core';
import { checkOptions, checkValue, is } from '@grp/core/edge';
import { nodeApi, swimApi } from '@grp/node/api';
import { nodeStatus } from '../../client/node-status.ts';
import { NodeClient } from '../../client/http-client.ts';
import { document } from '../../frame/output.ts';
import { waitFor } from '../../frame/wait.ts';
import { downChecks, restartChecks } from './checks.ts';
import {
  isAlive,
  lookUp,
  makeFolder,
  nextRecording,
  nodeFiles,
  readJsonFile,
  readStateNow,
  requireNode,
  requireState,
  sendSignal,
  updateNode,
  updateState,
  writeAtomically,
  type ClusterNode,
  type ClusterState,
  type ProcessMark,
} from '../../client/cluster-state.ts';
import { isBusy, nodeEntry } from '../../entry.ts';
import { cliError, invocation } from '../../frame/errors.ts';
import type { NodeSpec, ReadyDocument } from '../node/run.ts';

/** The actual state of a node. */
export type NodeState = 'starting' | 'running' | 'stopping' | 'paused' | 'killed' | 'stopped' | 'exited';

/** A node of a cluster on this machine, with its present state. */
export interface ObservedNode extends Pick<ClusterNode, 'id' | 'pid' | 'roles' | 'http' | 'ports'> {
  readonly state: NodeState;
  /** The exit code of a process that has ended by itself. Null: unknown, for example after a signal. */
  readonly exitCode?: number | null;
  /** How many members it lists as alive. Missing if it did not respond. */
  readonly alive?: number;
}

/** The present state of a cluster and its nodes: `grp.cluster.status/1`. */
export interface ClusterDocument {
  readonly schema: string;
  readonly dir: string;
  readonly startedAt: string;
  readonly nodes: readonly ObservedNode[];
}

/** The document of `cluster status`. The state of a node comes from the system, and from the node itself if it runs. */
export async function clusterDocument(dir: string, state: ClusterState): Promise<ClusterDocument> {
  const nodes = await Promise.all(state.nodes.map((node) => observe(dir, node)));
  return document('grp.cluster.status/1', { dir, startedAt: state.startedAt, nodes });
}

/** Returns the state of one node, within a second. */
export async function observe(dir: string, node: ClusterNode): Promise<ObservedNode> {
  const { id, pid, roles, http, ports } = node;
  const seen = { id, pid, roles, http, ports };
  const running = lookUp(pid);
  if (running === undefined || !isAlive(node)) return { ...seen, ...(await ended(dir, node)) };
  if (isPaused(node)) return { ...seen, state: 'paused' };
  const client = NodeClient.local(http, 1_000);
  const [status, members] = await Promise.all([
    nodeStatus(client).catch(() => undefined),
    client.ask(swimApi.members, {}).catch(() => undefined),
  ]);
  if (status === undefined) return { ...seen, state: node.intended === 'stopped' ? 'stopping' : 'starting' };
  // Without /proc, another process may have this id now, so the node itself is asked.
  if (running.startTicks === null && (status.pid !== pid || status.name !== id)) {
    return { ...seen, ...(await ended(dir, node)) };
  }
  const alive = members?.members.filter((member) => member.status === 'alive').length;
  return { ...seen, state: status.state, ...defined({ alive }) };
}

/** Without /proc, the system does not report it, so the last command counts. */
function isPaused({ pid, intended }: ClusterNode): boolean {
  const running = lookUp(pid);
  return running !== undefined && (running.startTicks === null ? intended === 'paused' : running.paused);
}

async function ended(dir: string, node: ClusterNode): Promise<Pick<ObservedNode, 'state' | 'exitCode'>> {
  if (node.intended === 'killed') return { state: 'killed' };
  const exit = await readJsonFile(nodeFiles(dir, node.id).exit);
  const code = exit?.['pid'] === node.pid && typeof exit['code'] === 'number' ? exit['code'] : null;
  if (code === 0 || node.intended === 'stopped') return { state: 'stopped' };
  return { state: 'exited', exitCode: code };
}

/**
 * The limit for new objects in MiB. V8's default needs up to 96 MiB of memory, which is far more than a node otherwise
 * uses. Nodes need three times this value. A higher one means fewer garbage collections in busy nodes.
 */
const youngMiB = { busy: 8, other: 2 };

/**
 * Starts a node as a process that continues after this one has ended. Returns at once. The output of the node goes to
 * its log.
 */
export async function launch(dir: string, id: string, spec: NodeSpec): Promise<ProcessMark> {
  const files = nodeFiles(dir, id);
  // Other users of this machine must not read logs and options.
  await makeFolder(files.folder);
  await makeFolder(dirname(files.log));
  await Promise.all([rm(files.ready, { force: true }), rm(files.exit, { force: true })]);
  await writeAtomically(files.options, spec, 0o600);
  const log = openSync(files.log, 'a', 0o600);
  try {
    const youngSpace = `--max-semi-space-size=${youngMiB[isBusy(spec.options.roles) ? 'busy' : 'other']}`;
    const child = spawn(process.execPath, [youngSpace, ...nodeEntry(), files.options, files.exit], {
      // The node has its own process group, so that Ctrl-C in the terminal only ends the command, which then stops the
      // nodes.
      detached: true,
      stdio: ['ignore', log, log],
      env: childEnvironment(),
    });
    await once(child, 'spawn');
    const pid = child.pid as number;
    child.unref();
    return { pid, startTicks: lookUp(pid)?.startTicks ?? null };
  } catch (cause) {
    throw cliError('CLUSTER_START_FAILED', {
      context: { id, reason: (cause as Error).message, log: files.log },
      cause,
    });
  } finally {
    closeSync(log);
  }
}

/** The environment without the variables for this command. Nodes get all their options from a file. */
function childEnvironment(): NodeJS.ProcessEnv {
  const kept = Object.entries(process.env).filter(([name]) => !name.startsWith('GRP_') && name !== 'NODE_OPTIONS');
  return { ...Object.fromEntries(kept), NO_COLOR: '1' };
}

/**
 * Waits until a launched node has written its ready file.
 * @throws GrpError CLUSTER_START_TIMEOUT, CLUSTER_START_FAILED, or the error with which the node has ended
 */
export async function untilReady(
  dir: string,
  id: string,
  mark: ProcessMark,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined },
): Promise<ReadyDocument> {
  const files = nodeFiles(dir, id);
  const poll = async () => {
    const ready = await readJsonFile(files.ready);
    if (ready?.['pid'] === mark.pid) return ready as unknown as ReadyDocument;
    if (!isAlive(mark)) throw await startError(dir, id);
    return undefined;
  };
  const ready = await waitFor(poll, { timeoutMs, signal });
  if (ready === undefined) throw cliError('CLUSTER_START_TIMEOUT', { context: { id, timeoutMs, log: files.log } });
  return ready;
}

const kinds = Object.keys(exitCodes) as ErrorKind[];

async function startError(dir: string, id: string): Promise<GrpError> {
  const { exit, log } = nodeFiles(dir, id);
  const left = await readJsonFile(exit);
  const error = isRecord(left?.['error']) ? left['error'] : {};
  if (typeof error['code'] !== 'string' || typeof error['message'] !== 'string') {
    const reason =
      left === undefined ? 'its process died without a word.' : `it exited with code ${String(left['code'])}.`;
    return cliError('CLUSTER_START_FAILED', { context: { id, reason, log } });
  }
  return new GrpError({
    code: error['code'],
    message: `Node ${id}: ${error['message']}`,
    kind: kinds.find((kind) => exitCodes[kind] === left?.['code']) ?? 'failure',
    hint: typeof error['hint'] === 'string' ? error['hint'] : `Its log is ${log}`,
  });
}

/** Options of `bringDown`. */
export interface DownOptions {
  /** The directory that `bringUp` was given. */
  readonly dir: string;
  /** How long a graceful leave may take before the process is killed. */
  readonly timeoutMs: number;
}

/**
 * Stops every node gracefully. Kills those that have not ended in time.
 * @throws GrpError CLUSTER_NONE
 */
export async function bringDown(options: DownOptions): Promise<ClusterDocument> {
  const { dir, timeoutMs } = checkOptions('bringDown', options, downChecks);
  const state = await requireState(dir);
  const running = state.nodes.filter((node) => isAlive(node));
  const stopping = new Set((running.length > 0 ? running : state.nodes).map(({ id }) => id));
  await updateState(dir, (current) =>
    (current?.nodes ?? []).map((node): ClusterNode =>
      stopping.has(node.id) ? { ...node, intended: 'stopped' } : node,
    ),
  );
  await Promise.all(running.map((node) => stopProcess(node, timeoutMs)));
  return clusterDocument(dir, await requireState(dir));
}

/** Stops one process with SIGTERM (and SIGCONT, because it may be paused), then with SIGKILL. Resolves when it has ended. */
async function stopProcess(mark: ProcessMark, timeoutMs: number): Promise<void> {
  if (timeoutMs > 0) {
    sendSignal(mark, 'SIGTERM');
    sendSignal(mark, 'SIGCONT');
    if (await waitFor(() => !isAlive(mark), { timeoutMs })) return;
  }
  sendSignal(mark, 'SIGKILL');
  await waitFor(() => !isAlive(mark), { timeoutMs: 5_000 });
}

/** Kills the whole cluster at once, just before this process ends. */
export function killClusterNow(dir: string): void {
  for (const node of readStateNow(dir)?.nodes ?? []) sendSignal(node, 'SIGKILL');
}

/**
 * Crashes a node with SIGKILL. Resolves when the process has ended.
 * @throws GrpError CLUSTER_NODE_UNKNOWN, CLUSTER_NODE_STATE
 */
export async function killNode(dir: string, id: string): Promise<ObservedNode> {
  return signalNode(dir, id, 'killed', 'SIGKILL', (node) => !isAlive(node));
}

/**
 * Pauses a node with SIGSTOP. To the others, it seems to have crashed.
 * @throws GrpError CLUSTER_NODE_UNKNOWN, CLUSTER_NODE_STATE
 */
export async function pauseNode(dir: string, id: string): Promise<ObservedNode> {
  // Not every system tells whether a process is paused.
  const isDone = ({ pid }: ProcessMark): boolean => lookUp(pid)?.paused !== false || lookUp(pid)?.startTicks === null;
  return signalNode(dir, id, 'paused', 'SIGSTOP', isDone);
}

/** Lets a paused node continue (SIGCONT). @throws GrpError CLUSTER_NODE_UNKNOWN, CLUSTER_NODE_STATE */
export async function resumeNode(dir: string, id: string): Promise<ObservedNode> {
  const isDone = ({ pid }: ProcessMark): boolean => lookUp(pid)?.paused !== true;
  return signalNode(dir, id, 'up', 'SIGCONT', isDone);
}

/** @param isDone whether the signal has taken effect */
async function signalNode(
  dir: string,
  id: string,
  intended: ClusterNode['intended'],
  signal: NodeJS.Signals,
  isDone: (node: ProcessMark) => boolean,
): Promise<ObservedNode> {
  checkValue('The cluster', 'the id of a node', id, is.string);
  const node = requireNode(await requireState(dir), id);
  if (!isAlive(node)) {
    const { state } = await observe(dir, node);
    const hint = `Start it again with: ${invocation()} cluster restart ${id}`;
    throw cliError('CLUSTER_NODE_STATE', { context: { id, state, wanted: 'running' }, hint });
  }
  await updateNode(dir, id, { intended });
  sendSignal(node, signal);
  await waitFor(() => isDone(node), { timeoutMs: 5_000 });
  return observeNow(dir, id);
}

async function observeNow(dir: string, id: string): Promise<ObservedNode> {
  return observe(dir, requireNode(await requireState(dir), id));
}

/** Options of a restart. */
export interface RestartOptions {
  /** Start without the data of the last process. */
  readonly empty: boolean;
  readonly timeoutMs: number;
}

/**
 * Restarts a node with the same name and the same ports. If it still runs, it leaves first.
 * @throws GrpError CLUSTER_NODE_UNKNOWN, CLUSTER_START_FAILED, CLUSTER_START_TIMEOUT
 */
export async function restartNode(dir: string, id: string, options: RestartOptions): Promise<ObservedNode> {
  checkValue('restartNode', 'id', id, is.string);
  const { empty, timeoutMs } = checkOptions('restartNode', options, restartChecks);
  const state = await requireState(dir);
  // After a start with fewer nodes, the groups still wait for the others, and `top` advises to restart them.
  const count = Number(/^n(\d+)$/.exec(id)?.[1]);
  if (count > 0 && !state.nodes.some((one) => one.id === id) && existsSync(nodeFiles(dir, id).data)) {
    const hint = `It is from a larger cluster. Stop this one, and start it again with --nodes ${count}.`;
    throw cliError('CLUSTER_NODE_UNKNOWN', { context: { id, ids: state.nodes.map((one) => one.id).join(', ') }, hint });
  }

  const node = requireNode(state, id);
  if (isAlive(node)) {
    await updateNode(dir, id, { intended: 'stopped' });
    await stopProcess(node, Math.min(timeoutMs, 10_000));
  }
  const files = nodeFiles(dir, id);
  if (empty) await rm(files.data, { recursive: true, force: true });
  const spec = (await readJsonFile(files.options)) as unknown as NodeSpec | undefined;
  if (spec === undefined) {
    throw cliError('CLI_FILE_UNREADABLE', { context: { file: files.options, reason: 'missing' } });
  }
  const join = state.nodes.filter((other) => other.id !== id && isAlive(other)).map(({ bind }) => bind);
  // A raft server without its log must be a new one. With the old id, it could vote twice.
  const bootstrap = empty ? false : spec.options.bootstrap;
  const record = spec.options.record === undefined ? undefined : await nextRecording(resolve(dir), id);
  const mark = await launch(dir, id, { ...spec, options: { ...spec.options, join, bootstrap, record } });
  await updateNode(dir, id, { ...mark, intended: 'up' });
  await untilReady(dir, id, mark, { timeoutMs });
  return observeNow(dir, id);
}

/** The result of a partition. */
export interface PartitionResult {
  readonly sides: readonly (readonly string[])[];
  /** Nodes that do not run, so they were not changed. */
  readonly skipped: readonly string[];
}

/**
 * Splits the cluster. From now on, the sides cannot reach each other. Nodes in no side reach all others. Replaces an
 * earlier partition. A restart of a node ends the partition for this node.
 * @throws GrpError CLUSTER_NODE_UNKNOWN, and errors of the nodes
 */
export async function partition(dir: string, sides: readonly (readonly string[])[]): Promise<PartitionResult> {
  checkValue('partition', 'sides', sides, is.listOf(is.listOf(is.string)));
  const state = await requireState(dir);
  const nodes = sides.map((side) => side.map((id) => requireNode(state, id)));
  const skipped = await block(state, (id) => {
    const own = nodes.find((side) => side.some((node) => node.id === id));
    const others = own === undefined ? [] : nodes.filter((side) => side !== own).flat();
    return others.flatMap((node) => addressesOf(node));
  });
  return { sides, skipped };
}

/** Ends all partitions. */
export async function heal(dir: string): Promise<Pick<PartitionResult, 'skipped'>> {
  return { skipped: await block(await requireState(dir), () => []) };
}

async function block(state: ClusterState, addresses: (id: string) => readonly string[]): Promise<readonly string[]> {
  const reachable = state.nodes.filter((node) => isAlive(node) && !isPaused(node));
  await Promise.all(
    reachable.map(({ id, http }) => NodeClient.local(http, 5_000).ask(nodeApi.changeFaults, { block: addresses(id) })),
  );
  const notified = new Set(reachable.map(({ id }) => id));
  return state.nodes.map(({ id }) => id).filter((id) => !notified.has(id));
}

/** All addresses that a node uses for other nodes, without those for clients. */
function addressesOf({ bind, ports }: ClusterNode): readonly string[] {
  const { host } = parseAddress(bind);
  return Object.entries(ports)
    .filter(([role]) => !['http', 'web', 's3'].includes(role))
    .map(([, port]) => formatAddress(host, port));
}
