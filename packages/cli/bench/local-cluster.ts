// Runs nodes of an installed `grp` command on loopback, and fills their stores, for the benchmarks of the command.
import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import { DfsClient } from '@grp/dfs/node';
import { connectKv } from '@grp/kv';
import { endingWithUs, freePorts, over } from '@grp/testkit/bench/measuring';
import { readState } from '../src/client/cluster-state.ts';
import { killClusterNow } from '../src/commands/cluster/control.ts';

interface ClusterPlan {
  readonly role: string;
  readonly size: number;
  readonly keyFile?: string | undefined;
  /** Further flags for the nodes. */
  readonly flags?: readonly string[];
}

export type LocalCluster = Awaited<ReturnType<typeof startCluster>>;

/** Runs `grp cluster up` in a new directory below `parent`. Disposing of the result kills the nodes and deletes it. */
export async function startCluster(command: string, parent: string, plan: ClusterPlan) {
  const { role, size, keyFile, flags = [] } = plan;
  const dir = mkdtempSync(join(parent, 'cluster-'));
  const grp = (...args: readonly string[]) => promisify(execFile)(process.execPath, [command, ...args, '--dir', dir]);
  const kill = (): void => killClusterNow(dir);
  process.prependListener('exit', kill);
  const keyFlags = keyFile === undefined ? [] : ['--key-file', keyFile];
  await grp('cluster', 'up', '-n', String(size), '--role', role, ...keyFlags, ...flags, '--base-port', '0', '--detach');

  const nodes = (await readState(dir))?.nodes ?? [];
  return {
    grp,
    keyFlags,
    /** The ids of the processes that were started first. After a restart, use `currentPids`. */
    pids: nodes.map(({ pid }) => pid),
    currentPids: async () => ((await readState(dir))?.nodes ?? []).map(({ pid }) => pid),
    /** The HTTP API of the first node. */
    http: nodes[0]?.http ?? '',
    connectKv: () => connectKv({ servers: nodes.map(({ http }) => http), keyFile }),
    connectFiles: () => new DfsClient({ servers: nodes.map(({ ports }) => `127.0.0.1:${ports['dfs']}`), keyFile }),
    [Symbol.dispose](): void {
      process.off('exit', kill);
      kill();
      rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
    },
  };
}

/** Starts one node with these flags, and kills it when it is ready. Returns the time until then, and its memory. */
export async function measureStart(command: string, flags: readonly string[]) {
  const [port = 0] = await freePorts(1, 10);
  const args = [command, 'node', 'start', '--name', 'n1', '--bind', `127.0.0.1:${port}`, ...flags];
  const isReady = async (): Promise<boolean> =>
    (await fetch(`http://127.0.0.1:${port + 7}/readyz`).catch(() => undefined))?.ok === true;
  const startedAt = performance.now();
  const child = endingWithUs(spawn(process.execPath, args, { stdio: 'ignore' }));
  while (!(await isReady())) {
    if (child.exitCode !== null) throw new Error(`${args.join(' ')} has exited with ${child.exitCode}`);
    await setTimeout(10);
  }
  const figures = { tookMs: performance.now() - startedAt, megabytes: residentMegabytes([child.pid ?? 0]) };
  await over(child, () => child.kill('SIGKILL'));
  return figures;
}

/** Writes `count` small keys, in transactions of 100. */
export async function putKeys(cluster: LocalCluster, count: number): Promise<void> {
  await using client = cluster.connectKv();
  await manyAtOnce(count / 100, (number) =>
    client.txn({ do: Array.from({ length: 100 }, (_, index) => ({ put: `key/${number}/${index}`, value: 'small' })) }),
  );
}

export async function manyAtOnce(
  count: number,
  write: (number: number) => Promise<unknown>,
  length = 128,
): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < count) await write(next++);
  };
  await Promise.all(Array.from({ length }, worker));
}

/** The memory of the largest of these processes. */
export function residentMegabytes(pids: readonly number[]): number {
  const residentKiB = pids.map((pid) =>
    Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]),
  );
  return (Math.max(...residentKiB) * 1_024) / 1e6;
}

/** Writes `count` files of 100 random bytes, with a replica on each node. */
export async function putFiles(cluster: LocalCluster, count: number, atOnce?: number): Promise<void> {
  await using client = cluster.connectFiles();
  const options = { replicas: cluster.pids.length };
  await manyAtOnce(count, (number) => client.put(`small/${number}`, randomBytes(100), options), atOnce);
}
