// Three nodes with the file store on loopback, for as long as a measurement lasts. By default, they have a cluster key.
import { randomBytes } from 'node:crypto';
import { appendFileSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { writeKeyFile } from '@grp/testkit/bench/encryption';
import { BenchProcess, freePorts, runCommand, startNodes } from '@grp/testkit/bench/measuring';
import { DfsClient } from '../src/nodejs/index.ts';
import type { BareResponses, BareLoad, BarePlan } from './bare-process.ts';

export const mebibyte = 1_048_576;
const portsPerNode = 10;
/** The content of all files. */
const block = randomBytes(mebibyte);
const dfsAboveBase = 6;
const httpAboveBase = 8;
const s3AboveBase = 9;
const idleWithinMs = 180_000;

export interface Cluster {
  readonly pids: readonly number[];
  readonly client: DfsClient;
  /** Runs the `grp` command against the first node, and returns its output. */
  readonly grp: (...args: readonly string[]) => Promise<string>;
  readonly s3Ports: readonly number[];
  /** Stops the node n3, and starts it again with an empty directory. */
  readonly empty: () => Promise<void>;
  /** Starts a fourth node, n4. Call it at most once. */
  readonly add: () => void;
  readonly stop: () => Promise<unknown>;
  /** Resolves when all servers are up, every file has its replicas, and nothing waits to be deleted. */
  readonly idle: () => Promise<void>;
}

export interface Bench {
  readonly folder: string;
  /** Aborted at the end, and by a signal. */
  readonly signal: AbortSignal;
  readonly startCluster: (options?: {
    readonly hasKey?: boolean;
    readonly flags?: readonly string[];
  }) => Promise<Cluster>;
}

/** Runs a benchmark in a new directory. Afterwards, its clusters are stopped, and the directory is gone. */
export async function withBench(measure: (bench: Bench) => Promise<void>): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'grp-bench-dfs-'));
  const over = new AbortController();
  const { signal } = over;
  // Not `once`: a second signal would end this process before its nodes have stopped.
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(name, () => over.abort());
  const ends: (() => Promise<unknown>)[] = [];

  const startCluster: Bench['startCluster'] = async ({ hasKey = true, flags = [] } = {}) => {
    const dir = join(folder, `cluster-${ends.length}`);
    mkdirSync(dir);
    const keyFile = hasKey ? writeKeyFile(dir) : undefined;
    const keyFlags = keyFile === undefined ? [] : ['--key-file', keyFile];
    const allBases = await freePorts(4, portsPerNode);
    const bases = allBases.slice(0, 3);
    const joins = bases.flatMap((port) => ['--join', `127.0.0.1:${port}`]);
    const common = ['--role', 'swim,dfs', '--expect', '3', ...joins, ...flags, ...keyFlags];
    const start = (index: number) => {
      const name = `n${index + 1}`;
      mkdirSync(join(dir, name));
      const own = ['--name', name, '--bind', `127.0.0.1:${allBases[index]}`, '--data-dir', join(dir, name, 'data')];
      const at = (above: number): string => `127.0.0.1:${(allBases[index] ?? 0) + above}`;
      const fronts = ['--http', at(httpAboveBase), '--s3', at(s3AboveBase)];
      return startNodes(join(dir, name), [[...common, ...own, ...fronts]]);
    };
    const nodes = bases.map((_, index) => start(index));
    const stop = () => Promise.all(nodes.map((node) => node.stop()));
    ends.push(stop);
    const empty = async (): Promise<void> => {
      await nodes[2]?.stop();
      rmSync(join(dir, 'n3'), { recursive: true });
      nodes[2] = start(2);
    };
    const add = (): void => void nodes.push(start(3));
    const servers = bases.map((port) => `127.0.0.1:${port + dfsAboveBase}`);
    const client = new DfsClient({ servers, keyFile });
    signal.addEventListener('abort', () => void client.close());
    const idle = async (): Promise<void> => {
      for (const endsAt = performance.now() + idleWithinMs; performance.now() < endsAt; await pause(20)) {
        signal.throwIfAborted();
        const status = await client.repairStatus().catch(() => undefined);
        if (status?.idle === true && status.servers.filter(({ up }) => up).length === nodes.length) return;
      }
      throw new Error('The nodes have not started, or replicas are still missing.');
    };
    await idle();
    const url = `http://127.0.0.1:${(bases[0] ?? 0) + httpAboveBase}`;
    const grp: Cluster['grp'] = (...args) => runCommand(...args, '--node', url, ...keyFlags);
    const s3Ports = bases.map((port) => port + s3AboveBase);
    return { pids: nodes.flatMap(({ pids }) => pids), client, grp, s3Ports, idle, empty, add, stop };
  };

  try {
    await measure({ folder, signal, startCluster });
  } finally {
    over.abort();
    await Promise.all(ends.map((end) => end()));
    rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
  }
}

/** The gets a second of a bare Node.js server and client: see `bare-process.ts`. */
export type Limit = (load: BareLoad) => Promise<number>;

/** Starts both processes, with a file of this size. They end with the benchmark. */
export async function startLimit({ folder, signal }: Bench, fileMib: number): Promise<Limit> {
  const file = join(folder, 'bare');
  // On the disk now, so that the system does not write it during a turn.
  for (let mib = 1; mib <= fileMib; mib++) appendFileSync(file, block, { flush: mib === fileMib });
  const start = (plan: BarePlan): BenchProcess<BareResponses> => {
    const child = new BenchProcess<BareResponses>(new URL('./bare-process.ts', import.meta.url), plan);
    signal.addEventListener('abort', () => void child.end());
    return child;
  };
  const { port } = await start({ file }).response('listening');
  const client = start({ port, crc: crc32(block) });
  return async (load) => (await client.ask('get', load)).perSecond;
}

/** Bytes up to 1 MiB, and a stream of whole MiB above. */
export function contentOf(bytes: number): Buffer | Readable {
  if (bytes <= mebibyte) return block.subarray(0, bytes);
  const blocks = Array.from({ length: bytes / mebibyte }, () => block);
  return Readable.from(blocks, { objectMode: false });
}

/** Calls `run` with 0, 1, 2 …, `atOnce` at a time, until `count` calls or `seconds`. Resolves with the calls a second. */
export async function measureRate(
  { atOnce, count = Infinity, seconds = Infinity }: { atOnce: number; count?: number; seconds?: number },
  run: (index: number) => Promise<unknown>,
): Promise<number> {
  const from = performance.now();
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < count && performance.now() - from < seconds * 1_000) await run(next++);
  };
  await Promise.all(Array.from({ length: atOnce }, worker));
  return (next * 1_000) / (performance.now() - from);
}
