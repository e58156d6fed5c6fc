// The `grp cluster` commands, which run a cluster of node processes on this machine and inject faults into it.
//
// This file has the flags, the help texts and the output of the commands, and reads the nodes' logs. up.ts starts a
// cluster and waits for it to converge, and control.ts acts on its processes. The commands find the cluster through the
// state file in its directory (`--dir`), so they work from any terminal. For each node, that file has `intended`, the
// state in which the last command left it. If a node is dead although this is `up`, these commands have not ended it.
//
// Besides its help and flags, a command declares "traits" for the common code (frame/traits.ts):
// - `oneNode: false` means that the command is not tied to the first node in `--node`.
// - `shared` lists the flags that can also come from `GRP_*` variables or a config file. Such a value is used silently
//   for a flag in `sets`, and with a warning for a flag in `deletes`.
// - `startsNodes` makes the command load the roles in `--role`. Without `--all`, the help shows only `usualFlags`.
// - `onlyPrints` lets the command exit when stdout is closed.
import { open } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type Column, timeText } from '@grp/node/api';
import { shellWord, defined, parseRecord } from '@grp/core/internal';
import {
  bringDown,
  clusterDocument,
  heal,
  killClusterNow,
  killNode,
  observe,
  partition,
  pauseNode,
  restartNode,
  resumeNode,
  type ClusterDocument,
  type ObservedNode,
} from './control.ts';
import {
  entryText,
  type TableOptions,
  table,
  statusText,
  openProgress,
  type Progress,
  document,
} from '../../frame/output.ts';
import { cliError, invocation, unreadable } from '../../frame/errors.ts';
import { command, dirOf, GrpCommand, type GlobalFlags } from '../../frame/base.ts';
import { nodeFiles, requireState, requireNode } from '../../client/cluster-state.ts';
import { isAlive, lookUp } from '../../client/processes.ts';
import { absentVoters, bringUp, type UpProgress, untilAllReady, untilComplete, untilLed } from './up.ts';
import { consoleFolder, buildPage } from '../console/page.ts';
import { choice, toggle, whole, argument, duration } from '../../frame/flags.ts';
import { nodeFlags, sharedNodeFlags } from '../node/flags.ts';
import { sharedOptions } from '../node/index.ts';
import { builtInRoleFlags } from '../../roles/flags.ts';
import { ownRoleSpecs } from '../../roles/options.ts';
import type { Interruption } from '../../frame/exit.ts';
import { parseGroups } from '../../frame/values.ts';

/** Formats the nodes of a local cluster as a table. The SWIM columns are left out if no node runs SWIM. */
export function clusterText({ nodes }: Pick<ClusterDocument, 'nodes'>, options: TableOptions): string {
  const hasSwim = nodes.some(({ ports }) => ports['swim'] !== undefined);
  const columns: readonly Column<ObservedNode>[] = [
    { title: 'ID', text: ({ id }) => id },
    {
      title: 'STATE',
      text: ({ state, exitCode }) => (state === 'exited' ? `exited (${exitCode ?? 'no code'})` : state),
      paint: (cell, { state }) => statusText(state, options.colours).replace(state, cell),
    },
    { title: 'PID', text: ({ pid }) => String(pid), align: 'right' },
    { title: 'SEES ALIVE', text: ({ alive }) => (alive === undefined ? '' : String(alive)), align: 'right' },
    { title: 'ROLES', text: ({ roles }) => roles.join(',') },
    { title: 'SWIM PORT', text: ({ ports }) => String(ports['swim'] ?? ''), align: 'right' },
    { title: 'HTTP', text: ({ http }) => http },
  ];
  const shown = columns.filter(({ title }) => hasSwim || !['SEES ALIVE', 'SWIM PORT'].includes(title));
  return table(nodes, shown, options);
}

const tailBytesMax = 16 * 1_024 * 1_024;
const chunkBytes = 65_536;
const newline = 0x0a;

/**
 * Returns the last `count` complete lines of a log, reading at most its last 16 MiB. `end` is the byte offset after the
 * last complete line, from which `followLog` can continue.
 * @throws GrpError CLI_FILE_UNREADABLE
 */
export async function lastLines(
  file: string,
  count: number,
): Promise<{ readonly lines: readonly string[]; readonly end: number }> {
  const handle = await open(file, 'r').catch(unreadable(file));
  try {
    const { size } = await handle.stat();
    const from = Math.max(0, size - tailBytesMax);
    const bytes = Buffer.alloc(size - from);
    const { bytesRead } = await handle.read(bytes, 0, bytes.length, from);
    const completeBytes = bytes.subarray(0, bytesRead).lastIndexOf(newline) + 1;
    const lines = bytes.toString('utf8', 0, completeBytes).split('\n').slice(0, -1);
    return { lines: count === 0 ? [] : lines.slice(-count), end: from + completeBytes };
  } finally {
    await handle.close();
  }
}

/** Like `tail -f`: calls `onLine` for each complete line from the byte offset `from`, until `signal` is aborted. */
async function followLog(
  file: string,
  from: number,
  signal: AbortSignal,
  onLine: (line: string) => void,
): Promise<void> {
  const handle = await open(file, 'r').catch(unreadable(file));
  const chunk = Buffer.alloc(chunkBytes);
  let offset = from;
  let rest = Buffer.alloc(0);
  try {
    while (!signal.aborted) {
      const { bytesRead } = await handle.read(chunk, 0, chunk.length, offset);
      offset += bytesRead;
      rest = Buffer.concat([rest, chunk.subarray(0, bytesRead)]);
      for (let end = rest.indexOf(newline); end !== -1; end = rest.indexOf(newline)) {
        onLine(rest.toString('utf8', 0, end));
        rest = rest.subarray(end + 1);
      }
      if (rest.length > tailBytesMax) rest = Buffer.alloc(0); // drops a line that is too long
      if (bytesRead === 0) await sleep(100, undefined, { signal }).catch(() => {});
    }
  } finally {
    await handle.close();
  }
}

/** How long the nodes get to stop gracefully after Ctrl-C, before they are killed. */
const downTimeoutMs = 10_000;

const ClusterUp = command(GrpCommand, {
  summary: 'Run a cluster on this machine until Ctrl-C',
  description: `Starts the nodes n1, n2 and so on as separate processes, and waits until they all know each other. With --detach, the command then returns, and you stop the nodes with "cluster down".
Logs, data and recordings are stored in --dir. With --record, a node records at most 64 MiB each time it starts. "lab replay" and "lab export" read the recordings.
Each node uses 8 ports, or 16 if it has the role kv. The ports of n1 start at --base-port.`,
  usage: 'cluster up [-n N] [--role ROLE,...] [FLAGS]',
  examples: {
    'Five nodes in the foreground': 'grp cluster up',
    'Three in the background, on free ports, recorded for "lab replay .grp"':
      'grp cluster up -n 3 --base-port 0 --detach --record',
    'With a role of your own': 'grp cluster up -n 3 --role swim,./my-role.js',
    'With packet loss and delay': 'grp cluster up -n 5 --loss 2% --delay 20ms --dir /tmp/lossy',
  },
  flags: {
    nodes: whole('number of nodes (default: 5)', 1, 200, 'n'),
    'base-port': whole('first port of the first node; 0 picks free ports (default: 7946)', 0, 65_000),
    detach: toggle('return when the cluster is ready, and leave it running'),
    record: toggle('record all nodes, for "lab replay" and "lab export"'),
    ...nodeFlags,
    // Leave out the flags for the web page and S3, because `bringUp` sets these up separately for each node.
    ...builtInRoleFlags(['web', 'web-files', 'web-behind-proxy', 'web-proxy', 's3', 's3-domain']),
  },
  oneNode: false,
  shared: { sets: [...sharedNodeFlags, 'record', 'nodes', 'base-port', 'detach'] },
  startsNodes: { usualFlags: ['nodes', 'role', 'detach', 'base-port', 'dir'] },
  async run({ flags }) {
    const dir = dirOf(flags);
    // The first Ctrl-C aborts `interruption.signal`. A second one kills the nodes and exits immediately.
    const interruption = this.armSignals(() => killClusterNow(dir));
    if (flags['token-file'] !== undefined) {
      this.say('The nodes of a local cluster listen on loopback and have no tokens, so --token-file is not used.');
    }
    // Chat nodes serve a web page, which may have to be built first if grp runs from its sources.
    if (flags.role?.includes('chat') === true) await buildPage(this);

    const progress = await openProgress(!this.jsonEnabled());
    try {
      const up = await bringUp({
        dir,
        count: flags.nodes ?? 5,
        basePort: flags['base-port'] ?? 7_946,
        template: await sharedOptions(this, flags),
        ownRoles: await ownRoleSpecs(this, flags),
        record: flags.record,
        logFormat: flags['log-format'] ?? 'pretty',
        timeoutMs: flags.timeout ?? 60_000,
        signal: interruption.signal,
        onProgress: progressWriter(progress),
      });
      progress.close();

      if (this.jsonEnabled()) this.emit(up);
      else {
        this.print(clusterText(up, this.terminal));
        this.print(`\n${pagesText(up, dirHint(flags), flags)}`);
      }

      // If a larger cluster has used this directory before, the Raft groups may still list its other nodes as voters.
      const absent = await absentVoters(dir, up.nodes);
      if (absent !== undefined) {
        this.say(
          `${dir} has the data of a larger cluster. Its voters ${absent.names} count as failed, so this one tolerates fewer failures. To run them too, start it with -n ${absent.count}. For a new cluster, use another --dir.`,
        );
      }
      if (flags.record) this.say(`Recording. See it at any time: ${invocation()} lab replay ${shellWord(dir)}`);
      if (flags.detach) {
        this.say(`Running in the background. Stop it with: ${invocation()} cluster down${dirHint(flags)}`);
      } else await watchInForeground(this, dir, interruption, dirHint(flags));
    } catch (cause) {
      progress.close();
      // If Ctrl-C interrupted the start, `bringUp` has already stopped the nodes. That is the normal way to end the
      // command in the foreground. With `--detach` it is a failure, because the caller expects a running cluster.
      if (!interruption.signal.aborted) throw cause;
      if (flags.detach) throw interruption.cutShort('the cluster has not started', 'Its nodes are stopped.');
    }
  },
});

/**
 * Tells the user where to reach the first node's console, chat page and S3 endpoint.
 * @param dirFlag the result of `dirHint`, which is appended to the suggested commands
 */
function pagesText({ nodes }: ClusterDocument, dirFlag: string, flags: Readonly<Record<string, unknown>>): string {
  const [first] = nodes;
  if (first === undefined) return '';
  const isByInvitation = flags['chat-invited-only'] === true;
  const hasKey = flags['key-file'] !== undefined;
  const isBuilt = existsSync(join(consoleFolder(), 'index.html'));
  const { web, s3 } = first.ports;
  // When grp runs from its sources, the pages may not be built yet. `grp console` builds them. It also lets the
  // browser into a cluster with a key.
  const lines = [
    isBuilt && !hasKey ? `Console: ${first.http}/` : `Open the console with: ${invocation()} console${dirFlag}`,
  ];
  const chat = first.roles.includes('dfs') && !hasKey ? 'Chat and files' : 'Chat';
  if (web !== undefined && isBuilt) {
    lines.push(
      `${chat}: http://127.0.0.1:${web}/`,
      `  Make an account first: ${invocation()} chat ${isByInvitation ? 'create-account' : 'register'} NAME${dirFlag}`,
    );
  }
  if (s3 !== undefined) {
    lines.push(`S3 clients: http://127.0.0.1:${s3}`, `  Make a key first: ${invocation()} dfs key NAME${dirFlag}`);
  }
  return lines.join('\n');
}

/**
 * Keeps `cluster up` in the foreground. Reports each node that ends unexpectedly, and stops all nodes on Ctrl-C. Also
 * returns when no node is running any more, unless a node was killed on purpose, because the user may restart it.
 */
async function watchInForeground(
  grp: GrpCommand,
  dir: string,
  { signal }: Interruption,
  dirFlag: string,
): Promise<void> {
  const hasSwim = (await requireState(dir)).nodes.every(({ roles }) => roles.includes('swim'));
  const next = hasSwim ? 'swim members --watch' : 'cluster status';
  grp.say(`Up. Ctrl-C stops it. In another terminal: ${invocation()} ${next}${dirFlag}`);

  // The pids of the ended processes that the user has been told about.
  const reported = new Set<number>();
  while (!signal.aborted) {
    const { nodes } = await requireState(dir);
    if (!nodes.some((node) => isAlive(node) || node.intended === 'killed')) return grp.say('No node is left.');
    for (const node of nodes.filter((one) => !isAlive(one) && one.intended === 'up' && !reported.has(one.pid))) {
      reported.add(node.pid);
      const { exitCode } = await observe(dir, node);
      // `exitCode` is undefined if the node stopped cleanly, and null if its exit code is unknown.
      if (exitCode !== undefined) {
        grp.say(`${node.id} ended by itself (${exitCode ?? 'no code'}); its log: ${nodeFiles(dir, node.id).log}`);
      }
    }
    await sleep(500, undefined, { signal }).catch(() => {});
  }
  grp.say('Stopping …');
  await bringDown({ dir, timeoutMs: downTimeoutMs });
}

/**
 * Returns a handler that shows the progress of `bringUp`: first the state of each node, and then how many nodes have a
 * "complete list", which means that they know the whole cluster.
 */
function progressWriter(progress: Progress): (event: UpProgress) => void {
  const states = new Map<string, string>();
  return (event) => {
    if (event.type === 'lists') return progress.show(`${event.complete} of ${event.count} lists complete`);
    states.set(event.id, event.type === 'ready' ? 'ready' : 'starting');
    progress.show([...states].map(([id, state]) => `${id} ${state}`).join(' · '));
    if (event.type === 'ready') progress.note(`${event.id} is ready`);
  };
}

/** Returns the `--dir` flag to append to a suggested command, so that the command finds the same cluster. */
function dirHint({ dir }: GlobalFlags): string {
  return dir === undefined ? '' : ` --dir ${shellWord(dir)}`;
}

const nodeArgs = { id: argument('id of the node: n1, n2, …') };

/** Builds a command that applies `change` to one node and shows the resulting state: kill, pause or resume. */
function signalCommand(
  schema: 'grp.cluster.kill/1' | 'grp.cluster.pause/1' | 'grp.cluster.resume/1',
  change: (dir: string, id: string) => Promise<ObservedNode>,
  texts: Pick<Parameters<typeof command>[1], 'summary' | 'description' | 'examples'>,
) {
  return command(GrpCommand, {
    ...texts,
    args: nodeArgs,
    oneNode: false,
    async run({ args, flags }) {
      const changed = await change(dirOf(flags), args.id);
      return this.show(document(schema, changed), () => nodeText(changed));
    },
  });
}

export const clusterCommands = {
  'cluster:up': ClusterUp,
  'cluster:status': command(GrpCommand, {
    summary: 'Show the nodes of the local cluster',
    description: `A node's state is starting, running, stopping, paused, killed (by "cluster kill"), stopped, or exited (it ended by itself; the exit code is shown).
--watch keeps the table up to date. With --json, or if the output is not a terminal, it prints one line of JSON for each change instead.`,
    examples: {
      Once: 'grp cluster status',
      'Updated until Ctrl-C': 'grp cluster status --watch',
      'For a script': 'grp cluster status --json --dir /tmp/lossy',
    },
    flags: {
      watch: toggle('update the output until Ctrl-C'),
      interval: duration('how often --watch updates (default: 500ms)'),
    },
    oneNode: false,
    shared: { sets: ['watch', 'interval'] },
    async run({ flags }) {
      const dir = dirOf(flags);
      const fetch = async () => clusterDocument(dir, await requireState(dir));
      const draw = (value: Awaited<ReturnType<typeof fetch>>): string => clusterText(value, this.terminal);
      return this.showLive(flags, { fetch, draw, intervalMs: Math.max(250, flags.interval ?? 500) });
    },
  }),
  'cluster:down': command(GrpCommand, {
    summary: 'Stop the local cluster',
    description:
      'The nodes leave the cluster gracefully. Any that are still running after --timeout (default: 10s) are killed. Logs and data are kept.',
    examples: {
      'The cluster in .grp': 'grp cluster down',
      'Another cluster, with a shorter timeout': 'grp cluster down --dir /tmp/lossy --timeout 1s',
    },
    oneNode: false,
    async run({ flags }) {
      const down = await bringDown({ dir: dirOf(flags), timeoutMs: flags.timeout ?? 10_000 });
      return this.show({ ...down, schema: 'grp.cluster.down/1' }, () =>
        down.nodes.length === 1 ? '1 node is stopped.' : `${down.nodes.length} nodes are stopped.`,
      );
    },
  }),
  'cluster:kill': signalCommand('grp.cluster.kill/1', killNode, {
    summary: 'Crash a node (SIGKILL)',
    description: 'Returns when the process has ended. "cluster restart" starts the node again.',
    examples: { 'Crash the third node': 'grp cluster kill n3', 'In a script': 'grp cluster kill n3 --json' },
  }),
  'cluster:pause': signalCommand('grp.cluster.pause/1', pauseNode, {
    summary: 'Pause a node (SIGSTOP)',
    description: 'The node stops responding, but keeps its state in memory. "cluster resume" lets it continue.',
    examples: { 'Pause the second node': 'grp cluster pause n2', 'In a script': 'grp cluster pause n2 --json' },
  }),
  'cluster:resume': signalCommand('grp.cluster.resume/1', resumeNode, {
    summary: 'Resume a paused node (SIGCONT)',
    description: 'If the other nodes have declared it down in the meantime, it rejoins automatically.',
    examples: { 'Resume the second node': 'grp cluster resume n2', 'In a script': 'grp cluster resume n2 --json' },
  }),
  'cluster:restart': command(GrpCommand, {
    summary: 'Restart a node with the same name and ports',
    description:
      'If the node is running, it first leaves the cluster. The command waits until the node is running again, for at most --timeout (default: 30s).',
    examples: {
      'Bring a killed node back': 'grp cluster restart n3',
      'With an empty data directory': 'grp cluster restart n3 --empty --json',
    },
    args: nodeArgs,
    flags: { empty: toggle("delete the node's data before starting it") },
    oneNode: false,
    shared: { deletes: ['empty'] },
    async run({ args, flags }) {
      const timeoutMs = flags.timeout ?? 30_000;
      const changed = await restartNode(dirOf(flags), args.id, { empty: flags.empty, timeoutMs });
      return this.show(document('grp.cluster.restart/1', changed), () => nodeText(changed));
    },
  }),
  'cluster:partition': command(GrpCommand, {
    summary: 'Split the local cluster into parts that cannot reach each other',
    description: `The nodes of each part ignore the addresses of the other parts. The operating system's network settings are not changed. A node that you do not list can still reach all nodes.
The command replaces any earlier partition, and "cluster heal" ends it. A node that restarts forgets the partition, and is then only partly cut off: the other parts still drop its datagrams and do not connect to it, but they accept its TCP connections.`,
    examples: {
      'Separate two nodes from the other three': 'grp cluster partition n1,n2/n3,n4,n5',
      'Cut n1 off from n2 and n3': 'grp cluster partition n1/n2,n3 --json',
    },
    args: { sides: argument('node ids, with commas within a part and / between parts') },
    oneNode: false,
    async run({ args, flags }) {
      const result = await partition(dirOf(flags), parseGroups(args.sides));
      return this.show(
        document('grp.cluster.partition/1', result),
        () => `Cut: ${result.sides.map((side) => side.join(',')).join(' | ')}${skippedText(result)}`,
      );
    },
  }),
  'cluster:heal': command(GrpCommand, {
    summary: 'Connect all nodes again after "cluster partition"',
    description:
      'The nodes then find each other again automatically. To wait until they have, run "cluster wait --for converged".',
    examples: { Heal: 'grp cluster heal', 'In a script': 'grp cluster heal --dir /tmp/lossy --json' },
    oneNode: false,
    async run({ flags }) {
      const result = await heal(dirOf(flags));
      return this.show(document('grp.cluster.heal/1', result), () => `Healed.${skippedText(result)}`);
    },
  }),
  'cluster:logs': command(GrpCommand, {
    summary: 'Show the log of a local node',
    description:
      'With --json, each log line is printed as one JSON document. If the log itself is in JSON, the parsed line is in the field "entry".',
    examples: {
      'The last hundred lines': 'grp cluster logs n3',
      'The last ten lines, and then new lines as they are written': 'grp cluster logs n3 --follow --lines 10',
    },
    args: nodeArgs,
    flags: {
      follow: toggle('show new lines until Ctrl-C'),
      lines: whole('number of lines (default: 100)', 0, 1_000_000),
    },
    oneNode: false,
    onlyPrints: true,
    shared: { sets: ['follow', 'lines'] },
    async run({ args, flags }) {
      const dir = dirOf(flags);
      const { id } = requireNode(await requireState(dir), args.id);
      const file = nodeFiles(dir, id).log;
      const { lines, end } = await lastLines(file, flags.lines ?? 100);
      const write = (line: string): void => {
        const entry = parseRecord(line);
        if (!this.jsonEnabled()) this.print(entryText(line));
        else this.emit(document('grp.cluster.log/1', entry === undefined ? { id, line } : { id, entry }));
      };
      const interruption = flags.follow ? this.armSignals() : undefined;
      for (const line of lines) write(line);
      if (interruption !== undefined) await followLog(file, end, interruption.signal, write);
    },
  }),
  'cluster:wait': command(GrpCommand, {
    summary: 'Wait until the local cluster is ready',
    description: `--for selects the condition to wait for:
ready: every running node reports that it is ready.
converged: all member lists and multicast group views contain exactly the running nodes, and all servers of each Raft group know its leader.
leader: all nodes agree on a running leader, either of the Raft group (for roles such as chat, dfs and kv) or of the multicast group (for the role gms).
Exit code 5: the condition was not met within --timeout (default: 30s).`,
    examples: {
      'After a kill or a heal': 'grp cluster wait --for converged',
      'At most ten seconds, in a script': 'grp cluster wait --for ready --timeout 10s --json',
    },
    flags: { for: choice('what to wait for (default: ready)', ['ready', 'converged', 'leader']) },
    oneNode: false,
    shared: { sets: ['for'] },
    async run({ flags }) {
      const dir = dirOf(flags);
      const goal = flags.for ?? 'ready';
      const state = await requireState(dir);
      const targets = state.nodes.filter((one) => isAlive(one) && lookUp(one.pid)?.paused !== true);
      if (targets.length === 0) throw cliError('CLUSTER_NONE', { context: { dir }, hint: 'None of its nodes runs.' });
      const began = performance.now();
      const wait = { ready: untilAllReady, converged: untilComplete, leader: untilLed }[goal];
      // Only `untilLed` returns a value, the name of the leader.
      const leader = await wait(targets, { timeoutMs: flags.timeout ?? 30_000 });
      const elapsedMs = Math.round(performance.now() - began);
      const nodes = targets.map(({ id }) => id);
      return this.show(
        document('grp.cluster.wait/1', { goal, nodes, elapsedMs, ...defined({ leader }) }),
        () => `${goal}: ${leader ?? nodes.join(', ')} (after ${timeText(elapsedMs)})`,
      );
    },
  }),
};

function nodeText({ id, pid, state }: { readonly id: string; readonly pid: number; readonly state: string }): string {
  return `${id} (process ${pid}): ${state}.`;
}

function skippedText({ skipped }: { readonly skipped: readonly string[] }): string {
  if (skipped.length === 0) return '';
  return `\nNot told, since they do not run: ${skipped.join(', ')}. Repeat this command after "cluster resume".`;
}
