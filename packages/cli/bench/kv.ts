// The key-value store beside Debian's etcd, in one run on one disk, each with three servers, every write synced, and with the same
// gRPC clients, after both were warmed up: `npm run bench -- kv [--seconds 3] [--dir FOLDER] [--json] [--rows 0,2]`.
// A table or one JSON document; exit code 8 when grp is slower than etcd in a row.
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { cpus, loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
// @boundaries-ignore the benches put the same load on both
import {
  measureLoad,
  startEtcd,
  startNodes,
  syncsPerSecond,
  until,
  type CellFigures,
} from '../../raft/bench/measuring.ts';
import { freeBasePorts, portStep } from '../src/cluster/up.ts';
// @boundaries-ignore the load is encoded with the schemas of that package
import type { KvLoadPlan } from '../../kv/bench/kv-load.ts';

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '3' },
    dir: { type: 'string', default: tmpdir() },
    json: { type: 'boolean', default: false },
    rows: { type: 'string' },
  },
});
const measureMs = Number(values.seconds) * 1_000;
const takeOverMs = 30_000;
/** So long that the logs have reached segments of their full size, which each server prepares while it runs. */
const warmUpMs = 8_000;
const loadScript = fileURLToPath(new URL('../../kv/bench/kv-load.ts', import.meta.url));

const allCells: readonly Pick<KvLoadPlan, 'what' | 'clients' | 'watchers'>[] = [
  { what: 'put', clients: 1, watchers: 0 },
  { what: 'put', clients: 64, watchers: 0 },
  { what: 'put', clients: 1_000, watchers: 0 },
  { what: 'get', clients: 64, watchers: 0 },
  { what: 'watch', clients: 1, watchers: 1_000 },
  { what: 'lock', clients: 1, watchers: 0 },
  { what: 'txn', clients: 16, watchers: 0 },
  { what: 'connectKv', clients: 64, watchers: 0 },
];
const wantedRows = values.rows?.split(',').map(Number);
const cells = allCells.filter((_, index) => wantedRows?.includes(index) ?? true);

interface Servers {
  readonly leader: string;
  /** The HTTP API of the leader. */
  readonly http?: string;
  readonly pids: readonly number[];
  stop(): Promise<void>;
}

async function startGrp(folder: string): Promise<Servers> {
  const bases = await freeBasePorts('127.0.0.1', 3, portStep(['kv']));
  const joins = bases.flatMap((port) => ['--join', `127.0.0.1:${port}`]);
  const common = ['--role', 'kv', '--preset', 'local', '--expect', '3', ...joins];
  const argsOf = (port: number, index: number): readonly string[] => {
    const name = `n${index}`;
    return [...common, '--name', name, '--bind', `127.0.0.1:${port}`, '--data-dir', join(folder, name)];
  };
  const nodes = startNodes(folder, bases.map(argsOf));
  try {
    const { etcd: leader, http } = await leaderOf(bases);
    return { leader, http, ...nodes };
  } catch (cause) {
    await nodes.stop();
    throw cause;
  }
}

interface ServerDocument {
  readonly id: string;
  readonly leader: boolean;
  readonly etcd: string;
  readonly http: string;
}

/** The server with the greatest id takes over once all are in good order; after that, nobody else does. */
function leaderOf(bases: readonly number[]): Promise<ServerDocument> {
  const takeOverBy = performance.now() + takeOverMs;
  return until('a leader of grp', 90, async () => {
    const found = await Promise.all(
      bases.map(async (port) => {
        const response = await fetch(`http://127.0.0.1:${port + 7}/v1/kv/status`).catch(() => undefined);
        const { servers = [] } = ((await response?.json()) ?? {}) as { servers?: readonly ServerDocument[] };
        return servers.length === bases.length ? servers.find((server) => server.leader) : undefined;
      }),
    );
    const [first] = found;
    if (first === undefined || found.some((one) => one?.id !== first.id)) return undefined;
    return first.id.startsWith(`n${bases.length - 1}`) || performance.now() > takeOverBy ? first : undefined;
  });
}

function measure({ leader, http, pids }: Servers, cell: (typeof cells)[number]): Promise<CellFigures> {
  const target = cell.what === 'connectKv' ? http : leader;
  const valueBytes = cell.what === 'txn' ? 100 : 256; // a transaction must fit into a frame of HTTP/2
  return measureLoad(loadScript, { ...cell, target, valueBytes, warmUpMs: 1_500, measureMs }, pids);
}

/** Servers run for weeks, and JavaScript is compiled while it runs: what is measured are not its first seconds. */
async function warmUp(servers: Servers): Promise<void> {
  const plan = { target: servers.leader, watchers: 0, valueBytes: 256, warmUpMs: 500, measureMs: warmUpMs };
  await measureLoad(loadScript, { ...plan, what: 'put', clients: 1_000 }, servers.pids);
}

const folder = mkdtempSync(join(values.dir, 'grp-bench-kv-'));
const running: Servers[] = [];
try {
  const loadBefore = loadavg()[0];
  const syncs = syncsPerSecond(folder);
  mkdirSync(join(folder, 'grp'));
  const grp = await startGrp(join(folder, 'grp'));
  running.push(grp);
  let etcd: Servers | undefined;
  if (spawnSync('etcd', ['--version']).status === 0) {
    const cluster = await startEtcd(3, folder);
    const leader = cluster.endpoints[await cluster.leader()] as string;
    etcd = { leader, pids: cluster.pids, stop: () => cluster.stop() };
    running.push(etcd);
  }
  for (const servers of running) await warmUp(servers);
  const rows = [];
  for (const cell of cells) {
    const mine = await measure(grp, cell);
    const other = etcd === undefined || cell.what === 'connectKv' ? undefined : await measure(etcd, cell);
    const timesEtcd = other && Math.round((100 * mine.writesPerSecond) / other.writesPerSecond) / 100;
    const { what, clients, watchers } = cell;
    rows.push({
      what: watchers > 0 ? `${what} (${watchers} watchers)` : what === 'txn' ? 'transaction of 100 puts' : what,
      clients,
      grpPerSecond: mine.writesPerSecond,
      etcdPerSecond: other?.writesPerSecond,
      timesEtcd,
      grpP50Ms: mine.p50Ms,
      etcdP50Ms: other?.p50Ms,
      grpUs: mine.serverUsPerWrite,
      clientUs: mine.clientUsPerWrite,
      etcdUs: other?.serverUsPerWrite,
    });
  }
  const ok = rows.every(({ timesEtcd = 1 }) => timesEtcd >= 1);
  const machine = { cores: cpus().length, loadBefore, loadAfter: loadavg()[0], syncsPerSecond: syncs };
  if (values.json) console.log(JSON.stringify({ schema: 'grp.bench.kv/2', ok, machine, rows }));
  else {
    console.log(`${machine.cores} cores, load ${loadBefore} before, the bare disk syncs ${syncs} times a second`);
    console.table(rows);
  }
  process.exitCode = ok ? 0 : 8;
} finally {
  await Promise.all(running.map((servers) => servers.stop()));
  rmSync(folder, { recursive: true, force: true });
}
