// Puts and gets of S3 objects with three replicas, durable, over loopback:
// npm run bench -- s3 [--peers all] [--turns 3] [--small 5000] [--middle 300] [--large 2] [--json]
// It starts three nodes. --peers measures other servers with the same client on the same disk in the same run: all that are
// installed, or some of ceph,garage,minio,seaweedfs. --ceph is the same as --peers ceph.
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs, promisify } from 'node:util';
import { Connection, sentOf } from '@grp/testkit/s3-connection';
import { peers, type Server } from './peers.ts';

const { values } = parseArgs({
  options: {
    ceph: { type: 'boolean', default: false },
    peers: { type: 'string', default: '' },
    turns: { type: 'string', default: '3' },
    small: { type: 'string', default: '5000' },
    middle: { type: 'string', default: '300' },
    large: { type: 'string', default: '2' },
    json: { type: 'boolean', default: false },
  },
});
const mebibyte = 1_048_576;
const cells = [
  { size: '4 KiB', bytes: 4_096, count: Number(values.small), atOnce: 32 },
  { size: '1 MiB', bytes: mebibyte, count: Number(values.middle), atOnce: 4 },
  { size: '256 MiB', bytes: 256 * mebibyte, count: Number(values.large), atOnce: 1 },
].filter(({ count }) => count > 0);
type Cell = (typeof cells)[number];

interface Row {
  readonly of: string;
  readonly what: string;
  readonly perSecond: number;
  readonly megabytesPerSecond: number;
  /** CPU time of all servers for one request. On a busy machine, this says more than the rate. */
  readonly cpuMs: number;
}

/** The CPU time of these processes until now, from their 14th and 15th field in hundredths of a second. */
function readCpuMs(pids: readonly number[]): number {
  const ticks = pids.flatMap((pid) => {
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? [];
    return [Number(fields[11]), Number(fields[12])];
  });
  return 10 * ticks.reduce((sum, one) => sum + one, 0);
}

/** Waits until the servers have finished what they do after their responses, so that it does not slow down the next one. */
async function untilIdle(servers: readonly Server[]): Promise<void> {
  await promisify(execFile)('sync');
  const pids = servers.flatMap((server) => server.pids);
  for (let tries = 0; tries < 40; tries++) {
    const before = readCpuMs(pids);
    await pause(500);
    if (readCpuMs(pids) - before <= 50) return;
  }
}

/** A connection to each node of a server. */
function connectTo({ host, ports, key }: Server): readonly Connection[] {
  return ports.map((port) => new Connection({ host, port, key, keptBytesMax: 0 }));
}

async function measure(of: string, server: Server, { size, bytes, count, atOnce }: Cell, turn: number) {
  // Each object has its own content, because some servers store equal content only once.
  const random = randomBytes(bytes + count);
  const bodies = Array.from({ length: count }, (_, index) => sentOf(random.subarray(index, index + bytes)));
  const clients = Array.from({ length: atOnce }, () => connectTo(server));
  const run = async (method: string, total: number): Promise<Row> => {
    let next = 0;
    const [from, cpuMs] = [performance.now(), readCpuMs(server.pids)];
    const worker = async (nodes: readonly Connection[]): Promise<void> => {
      for (let number = next++; number < total; number = next++) {
        const path = `/bench/${bytes}-${turn}-${number % count}`;
        const node = nodes[(number + turn) % nodes.length] as Connection;
        const response = await node.send(method, path, method === 'PUT' ? bodies[number] : undefined);
        if (response.status !== 200 || (method === 'GET' && response.bytes !== bytes)) {
          throw new Error(`${of}: ${method} ${path}: status ${response.status}, ${response.bytes} bytes`);
        }
      }
    };
    await Promise.all(clients.map(worker));
    const perSecond = (total / (performance.now() - from)) * 1_000;
    const what = `${method.toLowerCase()} ${size}`;
    const perRequest = (readCpuMs(server.pids) - cpuMs) / total;
    return { of, what, perSecond, megabytesPerSecond: (perSecond * bytes) / 1e6, cpuMs: perRequest };
  };
  try {
    const put = await run('PUT', count);
    await run('GET', 3 * count); // all read from warm caches
    return [put, await run('GET', 3 * count)];
  } finally {
    for (const connection of clients.flat()) connection.close();
  }
}

/** The middle one of the turns. `grpTimes`: how many times as fast grp is. */
function sideBySide(all: readonly Row[]) {
  const middles = [...Map.groupBy(all, ({ of, what }) => `${of} ${what}`).values()].map(
    (rows) => rows.toSorted((a, b) => a.perSecond - b.perSecond)[rows.length >> 1] as Row,
  );
  return [...Map.groupBy(middles, ({ what }) => what).values()].flatMap((rows) => {
    const own = rows.find(({ of }) => of === 'grp') as Row;
    return rows.map((row) => {
      const fields = Object.entries({ ...row, ...(row !== own && { grpTimes: own.perSecond / row.perSecond }) });
      return Object.fromEntries(
        fields.map(([name, value]) => [name, typeof value === 'number' ? Number(value.toPrecision(3)) : value]),
      );
    });
  });
}

const folder = mkdtempSync(join(tmpdir(), 'grp-bench-s3-'));
const over = new AbortController();
// Not `once`: a second signal would end this process before its nodes have stopped.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => over.abort());
const command = fileURLToPath(new URL('../../cli/bin/dev.ts', import.meta.url));
const grp = async (...args: readonly string[]): Promise<string> =>
  (await promisify(execFile)(process.execPath, [...process.execArgv, command, ...args, '--dir', folder])).stdout;

async function startGrp(): Promise<Server> {
  await grp('cluster', 'up', '-n', '3', '--role', 'dfs', '--base-port', '0', '--detach');
  const { nodes } = JSON.parse(readFileSync(join(folder, 'state.json'), 'utf8')) as {
    readonly nodes: readonly { readonly pid: number; readonly ports: { readonly s3: number } }[];
  };
  const key = JSON.parse(await grp('dfs', 'key', 'bench', '--json')) as Server['key'];
  const [ports, pids] = [nodes.map((node) => node.ports.s3), nodes.map(({ pid }) => pid)];
  return { version: `Node.js ${process.versions.node}`, ports, key, pids };
}

/** Creates the bucket, and waits until every node stores objects. Some servers accept connections before they are ready. */
async function untilReady(name: string, server: Server): Promise<void> {
  for (const deadline = performance.now() + 120_000; performance.now() < deadline; await pause(200)) {
    over.signal.throwIfAborted();
    const nodes = connectTo(server);
    await nodes[0]?.send('PUT', '/bench').catch(() => {});
    const responses = await Promise.all(nodes.map((node) => node.send('PUT', '/bench/ready').catch(() => undefined)));
    for (const node of nodes) node.close();
    if (responses.every((response) => response?.status === 200)) return;
  }
  throw new Error(`${name} stores no objects after two minutes`);
}

const wanted = values.peers === 'all' ? Object.keys(peers) : values.peers.split(',').filter((name) => name !== '');
try {
  const servers = new Map([['grp', await startGrp()]]);
  for (const name of new Set(values.ceph ? ['ceph', ...wanted] : wanted)) {
    const peer = peers[name];
    const whyNot = peer === undefined ? `choose from ${Object.keys(peers).join(', ')}` : peer.whyNot(folder);
    if (peer === undefined || whyNot !== undefined) {
      process.stderr.write(`${name} is not measured: ${whyNot}\n`);
      continue;
    }
    mkdirSync(join(folder, name));
    servers.set(name, await peer.start(join(folder, name), over.signal));
  }
  for (const [name, server] of servers) await untilReady(name, server);
  const rows: Row[] = [];
  // All servers in each cell, one right after the other: the speed of a machine drifts. Turn 0 does not count,
  // because compilers and caches are warm in servers that have run for a minute.
  for (const cell of cells) {
    for (let turn = 0; turn <= Number(values.turns); turn++) {
      for (const [name, server] of turn % 2 === 0 ? servers : [...servers].toReversed()) {
        over.signal.throwIfAborted();
        await untilIdle([...servers.values()]);
        const measured = await measure(name, server, cell, turn);
        if (turn > 0) rows.push(...measured);
      }
    }
  }
  const versions = Object.fromEntries([...servers].map(([name, { version }]) => [name, version]));
  const report = { schema: 'grp.bench.s3/2', versions, rows: sideBySide(rows) };
  if (values.json) console.log(JSON.stringify(report, undefined, 2));
  else for (const table of [report.rows, versions]) console.table(table);
} finally {
  over.abort();
  await grp('cluster', 'down').catch(() => {}); // it may not have started
  rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
}
