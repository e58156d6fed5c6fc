// Controls the node processes of a local cluster, which is a cluster that `grp cluster up` runs on this machine. These
// functions launch, inspect and stop nodes, and inject faults. The `cluster` commands and the demo call them, and the
// package exports several of them for users' tests. The code that starts a whole cluster is in up.ts.
//
// No process supervises the nodes. They outlive the command that launched them, so later commands learn about them from
// files in the cluster's directory (see client/cluster-state.ts):
// - The state file lists the nodes. For each node it has a `ProcessMark` (`pid`, and the start time `startTicks`,
//   which detects a reused pid) and `intended`, the state that the last command asked for: up, paused, killed or
//   stopped. `lookUp` reads the start time from /proc. On a system without /proc, it is null.
// - A node reads its options file when it starts, writes its ready file when it is ready, and writes its exit code and
//   error to its exit file when it ends.
//
// A command records `intended` before it sends a signal. Otherwise, another command could see the dead process first
// and report a deliberate kill as a crash.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, openSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { GrpError, type ErrorKind, formatAddress } from '@grp/core';
import { defined, exitCodes, isRecord, parseAddress, checkOptions, checkValue, is } from '@grp/core/internal';
import { nodeApi, swimApi } from '@grp/node/api';
import { nodeStatus } from '../../client/node-status.ts';
import { NodeClient } from '../../client/http-client.ts';
import { document } from '../../frame/output.ts';
import { waitFor } from '../../frame/wait.ts';
import { downChecks, restartChecks } from './checks.ts';
import {
  makeFolder,
  nodeFiles,
  readJsonFile,
  readStateNow,
  requireNode,
  requireState,
  updateNode,
  updateState,
  writeJsonFile,
  type ClusterNode,
  type ClusterState,
} from '../../client/cluster-state.ts';
import { isAlive, lookUp, sendSignal, type ProcessMark } from '../../client/processes.ts';
import { nextRecording } from '../../client/recordings.ts';
import { isBusy, nodeEntry } from '../../entry.ts';
import { cliError, invocation } from '../../frame/errors.ts';
import type { NodeSpec, ReadyDocument } from '../node/run.ts';

/**
 * The state of a node. `killed` means that the node was crashed on purpose, as by `killNode`, and `stopped` that it was
 * told to stop or ended with exit code 0. `exited` means that its process ended in any other way.
 */
export type NodeState = 'starting' | 'running' | 'stopping' | 'paused' | 'killed' | 'stopped' | 'exited';

/** A node of a cluster on this machine, with its present state. */
export interface ObservedNode extends Pick<ClusterNode, 'id' | 'pid' | 'roles' | 'http' | 'ports'> {
  readonly state: NodeState;
  /** The exit code of a node in the state `exited`. Null if the code is unknown, for example after a signal. */
  readonly exitCode?: number | null;
  /** The number of members that the node lists as alive. Absent if the node did not return a member list. */
  readonly alive?: number;
}

/** The present state of a cluster and its nodes: `grp.cluster.status/1`. */
export interface ClusterDocument {
  readonly schema: string;
  readonly dir: string;
  readonly startedAt: string;
  readonly nodes: readonly ObservedNode[];
}

/** Observes all nodes concurrently, and returns the result of `cluster status`. */
export async function clusterDocument(dir: string, state: ClusterState): Promise<ClusterDocument> {
  const nodes = await Promise.all(state.nodes.map((node) => observe(dir, node)));
  return document('grp.cluster.status/1', { dir, startedAt: state.startedAt, nodes });
}

/**
 * Returns the actual state of one node. The operating system tells whether the process is dead or paused. A running
 * node is asked over HTTP, with a timeout of one second.
 */
export async function observe(dir: string, node: ClusterNode): Promise<ObservedNode> {
  const { id, pid, roles, http, ports } = node;
  const recorded = { id, pid, roles, http, ports };
  const running = lookUp(pid);
  if (running === undefined || !isAlive(node)) return { ...recorded, ...(await observeEnded(dir, node)) };
  if (isPaused(node)) return { ...recorded, state: 'paused' };

  const client = NodeClient.local(http, 1_000);
  const [status, members] = await Promise.all([
    nodeStatus(client).catch(() => undefined),
    client.ask(swimApi.members, {}).catch(() => undefined),
  ]);
  // The process is alive but does not respond, so assume that its HTTP API is not open yet, or already closed.
  if (status === undefined) return { ...recorded, state: node.intended === 'stopped' ? 'stopping' : 'starting' };
  // Without /proc there is no start time to compare, so the pid may have been reused. Check that the node that
  // responded is the expected one.
  if (running.startTicks === null && (status.pid !== pid || status.name !== id)) {
    return { ...recorded, ...(await observeEnded(dir, node)) };
  }
  const alive = members?.members.filter((member) => member.status === 'alive').length;
  return { ...recorded, state: status.state, ...defined({ alive }) };
}

/** Whether the process is paused. Without /proc the system does not report this, so we rely on `intended`. */
function isPaused({ pid, intended }: ClusterNode): boolean {
  const running = lookUp(pid);
  return running !== undefined && (running.startTicks === null ? intended === 'paused' : running.paused);
}

/** Returns the state of a node whose process is gone. An exit file from an earlier process is ignored. */
async function observeEnded(dir: string, node: ClusterNode): Promise<Pick<ObservedNode, 'state' | 'exitCode'>> {
  if (node.intended === 'killed') return { state: 'killed' };
  const exit = await readJsonFile(nodeFiles(dir, node.id).exit);
  const code = exit?.['pid'] === node.pid && typeof exit['code'] === 'number' ? exit['code'] : null;
  if (code === 0 || node.intended === 'stopped') return { state: 'stopped' };
  return { state: 'exited', exitCode: code };
}

/**
 * The size in MiB of a semi-space of V8's young generation, which holds newly allocated objects. The young generation
 * takes three times this value. With V8's default it grows to 96 MiB, which is far more than a node otherwise uses.
 * Nodes with roles that allocate a lot (see `isBusy`) get a larger size, so that they collect garbage less often.
 */
const youngMiB = { busy: 8, other: 2 };

/**
 * Spawns a node process that outlives this process, with its output appended to the node's log. Does not wait until the
 * node is ready; `untilReady` does that.
 */
export async function launch(dir: string, id: string, spec: NodeSpec): Promise<ProcessMark> {
  const files = nodeFiles(dir, id);
  // Other users of this machine must not read the log or the options, so the folders and files are private.
  await makeFolder(files.folder);
  await makeFolder(dirname(files.log));
  await Promise.all([rm(files.ready, { force: true }), rm(files.exit, { force: true })]);
  await writeJsonFile(files.options, spec, 0o600);
  const log = openSync(files.log, 'a', 0o600);
  try {
    const youngSpace = `--max-semi-space-size=${youngMiB[isBusy(spec.options.roles) ? 'busy' : 'other']}`;
    const child = spawn(process.execPath, [youngSpace, ...nodeEntry(), files.options, files.exit], {
      // Give the node its own process group, so that Ctrl-C in the terminal reaches only the command, which then stops
      // the nodes itself.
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

/**
 * Returns the environment for a node, without the variables meant for this command. A node gets all its options from
 * its options file.
 */
function childEnvironment(): NodeJS.ProcessEnv {
  const kept = Object.entries(process.env).filter(([name]) => !name.startsWith('GRP_') && name !== 'NODE_OPTIONS');
  return { ...Object.fromEntries(kept), NO_COLOR: '1' };
}

/**
 * Waits until a launched node has written its ready file, and returns the file's content.
 * @throws GrpError CLUSTER_START_TIMEOUT, CLUSTER_START_FAILED, or the error with which the node ended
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

/**
 * Returns the error for a node that died while starting. If the node left an error in its exit file, that error is
 * rebuilt, with the kind that corresponds to the exit code.
 */
async function startError(dir: string, id: string): Promise<GrpError> {
  const { exit, log } = nodeFiles(dir, id);
  const exitRecord = await readJsonFile(exit);
  const error = isRecord(exitRecord?.['error']) ? exitRecord['error'] : {};
  if (typeof error['code'] !== 'string' || typeof error['message'] !== 'string') {
    const reason =
      exitRecord === undefined
        ? 'its process died without a word.'
        : `it exited with code ${String(exitRecord['code'])}.`;
    return cliError('CLUSTER_START_FAILED', { context: { id, reason, log } });
  }
  return new GrpError({
    code: error['code'],
    message: `Node ${id}: ${error['message']}`,
    kind: kinds.find((kind) => exitCodes[kind] === exitRecord?.['code']) ?? 'failure',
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
 * Stops all nodes of a local cluster gracefully, and kills those that are still running after `timeoutMs`. Logs and
 * data are kept. Returns the state of the cluster afterwards.
 * @throws GrpError CLUSTER_NONE if no cluster was started in `dir`
 */
export async function bringDown(options: DownOptions): Promise<ClusterDocument> {
  const { dir, timeoutMs } = checkOptions('bringDown', options, downChecks);
  const state = await requireState(dir);
  const running = state.nodes.filter((node) => isAlive(node));
  // If no node is running, mark all nodes as stopped. Otherwise, `resolveNode` would keep directing commands to a
  // cluster whose nodes were all killed.
  const stopping = new Set((running.length > 0 ? running : state.nodes).map(({ id }) => id));
  await updateState(dir, (current) =>
    (current?.nodes ?? []).map((node): ClusterNode =>
      stopping.has(node.id) ? { ...node, intended: 'stopped' } : node,
    ),
  );
  await Promise.all(running.map((node) => stopProcess(node, timeoutMs)));
  return clusterDocument(dir, await requireState(dir));
}

/**
 * Asks a process to stop with SIGTERM, and sends SIGKILL if it is still alive after `timeoutMs`. With a timeout of 0,
 * it is killed immediately. The SIGCONT lets a paused process handle the SIGTERM.
 */
async function stopProcess(mark: ProcessMark, timeoutMs: number): Promise<void> {
  if (timeoutMs > 0) {
    sendSignal(mark, 'SIGTERM');
    sendSignal(mark, 'SIGCONT');
    if (await waitFor(() => !isAlive(mark), { timeoutMs })) return;
  }
  sendSignal(mark, 'SIGKILL');
  await waitFor(() => !isAlive(mark), { timeoutMs: 5_000 });
}

/** Sends SIGKILL to all nodes. This is synchronous, so that it can run just before this process exits. */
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
 * Pauses a node with SIGSTOP. To the other nodes, it seems to have crashed.
 * @throws GrpError CLUSTER_NODE_UNKNOWN, CLUSTER_NODE_STATE
 */
export async function pauseNode(dir: string, id: string): Promise<ObservedNode> {
  // Without /proc (`startTicks` is null), the system does not report a pause, so there is nothing to wait for.
  const isDone = ({ pid }: ProcessMark): boolean => lookUp(pid)?.paused !== false || lookUp(pid)?.startTicks === null;
  return signalNode(dir, id, 'paused', 'SIGSTOP', isDone);
}

/**
 * Resumes a paused node with SIGCONT.
 * @throws GrpError CLUSTER_NODE_UNKNOWN, CLUSTER_NODE_STATE
 */
export async function resumeNode(dir: string, id: string): Promise<ObservedNode> {
  const isDone = ({ pid }: ProcessMark): boolean => lookUp(pid)?.paused !== true;
  return signalNode(dir, id, 'up', 'SIGCONT', isDone);
}

/**
 * Records the intended state, sends the signal, and waits up to 5 s for it to take effect. Returns the node's state.
 * @param isDone whether the signal has taken effect
 */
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

/** Options of `restartNode`. */
export interface RestartOptions {
  /** Whether to delete the node's data directory before the node starts again. */
  readonly empty: boolean;
  /** How long to wait for the new process to become ready. */
  readonly timeoutMs: number;
}

/**
 * Restarts a node with the same name and ports, and resolves when it is ready. If the node is still running, it is
 * first stopped gracefully. It is killed if it has not stopped after `timeoutMs` or 10 s, whichever is shorter.
 * @throws GrpError CLUSTER_NODE_UNKNOWN, CLUSTER_START_FAILED, CLUSTER_START_TIMEOUT
 */
export async function restartNode(dir: string, id: string, options: RestartOptions): Promise<ObservedNode> {
  checkValue('restartNode', 'id', id, is.string);
  const { empty, timeoutMs } = checkOptions('restartNode', options, restartChecks);
  const state = await requireState(dir);
  // If a directory that had five nodes is started again with three, its Raft groups still include n4 and n5, and
  // `grp top` advises restarting them. The state file no longer lists them, so explain how to get them back.
  const nodeNumber = Number(/^n(\d+)$/.exec(id)?.[1]);
  if (nodeNumber > 0 && !state.nodes.some((one) => one.id === id) && existsSync(nodeFiles(dir, id).data)) {
    const hint = `It is from a larger cluster. Stop this one, and start it again with --nodes ${nodeNumber}.`;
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

  // Reuse the node's options, but let it join through the nodes that are running now.
  const join = state.nodes.filter((other) => other.id !== id && isAlive(other)).map(({ bind }) => bind);
  // A Raft server that has lost its log must join its group as a new server. `bootstrap` would let it create the group
  // again under its old id, and it could then vote twice in one term.
  const bootstrap = empty ? false : spec.options.bootstrap;
  // If the node records its messages for `grp lab replay`, each start writes a new file.
  const record = spec.options.record === undefined ? undefined : await nextRecording(resolve(dir), id);
  const mark = await launch(dir, id, { ...spec, options: { ...spec.options, join, bootstrap, record } });
  await updateNode(dir, id, { ...mark, intended: 'up' });
  await untilReady(dir, id, mark, { timeoutMs });
  return observeNow(dir, id);
}

/** The result of `partition`. */
export interface PartitionResult {
  readonly sides: readonly (readonly string[])[];
  /** The nodes that were not told of the change, because they are paused or not running. */
  readonly skipped: readonly string[];
}

/**
 * Splits the cluster into sides that cannot reach each other, by telling each node to ignore the addresses of the other
 * sides. A node that is on no side can still reach all nodes. Replaces any earlier partition. A node that restarts
 * forgets which addresses to ignore, but the nodes on the other sides keep ignoring it.
 * @throws GrpError CLUSTER_NODE_UNKNOWN, or the error of a request to a node
 */
export async function partition(dir: string, sides: readonly (readonly string[])[]): Promise<PartitionResult> {
  checkValue('partition', 'sides', sides, is.listOf(is.listOf(is.string)));
  const state = await requireState(dir);
  const nodes = sides.map((side) => side.map((id) => requireNode(state, id)));
  const skipped = await setBlocked(state, (id) => {
    const ownSide = nodes.find((side) => side.some((node) => node.id === id));
    const others = ownSide === undefined ? [] : nodes.filter((side) => side !== ownSide).flat();
    return others.flatMap((node) => addressesOf(node));
  });
  return { sides, skipped };
}

/** Ends the partition that `partition` has created. Nodes that are paused or not running are skipped. */
export async function heal(dir: string): Promise<Pick<PartitionResult, 'skipped'>> {
  return { skipped: await setBlocked(await requireState(dir), () => []) };
}

/**
 * Replaces the list of addresses that each node ignores. Returns the ids of the nodes that were skipped because they
 * are paused or dead.
 */
async function setBlocked(
  state: ClusterState,
  addresses: (id: string) => readonly string[],
): Promise<readonly string[]> {
  const reachable = state.nodes.filter((node) => isAlive(node) && !isPaused(node));
  await Promise.all(
    reachable.map(({ id, http }) => NodeClient.local(http, 5_000).ask(nodeApi.changeFaults, { block: addresses(id) })),
  );
  const notified = new Set(reachable.map(({ id }) => id));
  return state.nodes.map(({ id }) => id).filter((id) => !notified.has(id));
}

/**
 * Returns the addresses to block in order to cut off a node. The HTTP API, the web page and S3 are left out, because
 * they are for clients.
 */
function addressesOf({ bind, ports }: ClusterNode): readonly string[] {
  const { host } = parseAddress(bind);
  return Object.entries(ports)
    .filter(([role]) => !['http', 'web', 's3'].includes(role))
    .map(([, port]) => formatAddress(host, port));
}
