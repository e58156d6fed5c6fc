// The key-value store beside etcd and NATS JetStream, in turns on one disk, each with three servers and an fsync before each
// response. grp and etcd get the same gRPC clients.
// `npm run bench -- kv [--seconds 1] [--turns 5] [--dir DIR] [--rows 0,2] [--alone] [--json]`.
// Tables or one JSON document; exit code 8 when grp is slower than a peer in a row.
import { mkdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { KvLoadPlan } from '@grp/testkit/bench/kv-load-plan';
import {
  atLeast,
  clientsText,
  isInstalled,
  measureLoads,
  report,
  startEtcd,
  startNodes,
  throughputOf,
  warmUp,
  writeFiguresOf,
  writeRowsOf,
  type Load,
  type Loads,
} from '@grp/testkit/bench/measuring';
import { hasNats, startNats } from '@grp/testkit/bench/nats';
import { figureOf, ratioOf, steadinessOf, turnOptions, type Figure } from '@grp/testkit/bench/turns';
import { until } from '@grp/testkit/until';
import { freeBasePorts, portStep } from '../src/commands/cluster/up.ts';

const { values } = parseArgs({
  options: {
    ...turnOptions,
    seconds: { type: 'string', default: '1' },
    dir: { type: 'string', default: tmpdir() },
    rows: { type: 'string' },
  },
});
const plan = { turns: Number(values.turns), seconds: Number(values.seconds) };
const takeOverMs = 30_000;
const script = new URL('../../kv/bench/kv-load.ts', import.meta.url);

interface Cell extends Pick<KvLoadPlan, 'what' | 'clients'> {
  readonly name: string;
}

const allCells: readonly Cell[] = [
  { what: 'put', clients: 1, name: 'put' },
  { what: 'put', clients: 64, name: 'put' },
  { what: 'put', clients: 1_000, name: 'put' },
  { what: 'get', clients: 64, name: 'get' },
  { what: 'watch', clients: 1, name: 'put with 1,000 watchers' },
  { what: 'lock', clients: 1, name: 'hand over a lock' },
  { what: 'txn', clients: 16, name: 'transaction of 100 puts' },
  { what: 'connectKv', clients: 64, name: 'put with connectKv' },
  { what: 'kv.watch', clients: 1, name: 'put with 1,000 watches of connectKv or etcd3' },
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
    const { etcd: leader, http } = await findLeader(bases);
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
function findLeader(bases: readonly number[]): Promise<ServerDocument> {
  const takeOverBy = performance.now() + takeOverMs;
  return until(
    async () => {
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
    },
    'a leader of grp',
    90_000,
  );
}

function prepareLoad({ leader, http, pids }: Omit<Servers, 'stop'>, what: Cell['what'], clients: number): Load {
  const target = what === 'connectKv' || what === 'kv.watch' ? http : leader;
  const valueBytes = what === 'txn' ? 100 : 256; // a transaction must fit into a frame of HTTP/2
  return { script, plan: { what, clients, target, valueBytes, watchers: 1_000 }, pids };
}

await report({ name: 'kv', version: 3, isJson: values.json, dir: values.dir, plan }, async (folder) => {
  await using stack = new AsyncDisposableStack();
  const kept = <One extends Pick<Servers, 'stop'>>(servers: One): One => stack.adopt(servers, () => servers.stop());
  mkdirSync(join(folder, 'grp'));
  const grp = kept(await startGrp(join(folder, 'grp')));
  const etcd = !values.alone && isInstalled('etcd') ? kept(await startEtcd(3, folder)) : undefined;
  const nats = !values.alone && hasNats() ? kept(await startNats(3, folder)) : undefined;
  await nats?.create('bucket');
  const openLoads = async (what: Cell['what'], clients: number): Promise<Loads> => {
    const own = prepareLoad(grp, what, clients);
    if (what === 'connectKv') {
      return { grp: own, 'gRPC client': prepareLoad(grp, 'put', clients), NATS: await nats?.load('kv.put', clients) };
    }
    const theirs = what === 'kv.watch' ? 'etcd3.watch' : what;
    return {
      grp: own,
      etcd:
        etcd &&
        prepareLoad({ leader: etcd.endpoints[await etcd.leader()] as string, pids: etcd.pids }, theirs, clients),
      NATS: what === 'put' || what === 'get' ? await nats?.load(what, clients) : undefined,
    };
  };
  await warmUp((clients) => prepareLoad(grp, 'put', clients));
  const rows = [];
  const table: Figure[] = [];
  for (const { what, clients, name } of cells) {
    // These run other code on the server than a put over gRPC does.
    if (what === 'connectKv' || what === 'kv.watch' || what === 'lock') {
      await measureLoads({ turns: 0, seconds: 4 }, { grp: prepareLoad(grp, what, 1) });
    }
    const turns = await measureLoads(plan, await openLoads(what, clients));
    rows.push(...writeRowsOf({ servers: 3, clients }, turns, {}).map((row) => ({ what, ...row })));
    const title = `Key-value store: ${name}`;
    if (what === 'put') table.push(...writeFiguresOf(title, clients, turns));
    else table.push(figureOf({ what: `${title}, ${clientsText(clients)}`, unit: '/s' }, turns, throughputOf));
  }
  const promises = table.flatMap((figure) =>
    Object.entries(figure.peers ?? {}).flatMap(([peer, theirs]) =>
      atLeast(`${figure.what}: times ${peer}`, 1, ratioOf(figure, theirs)),
    ),
  );
  const many = table.findIndex(({ what }) => what.endsWith(': put, 64 clients'));
  if (many >= 0) table.splice(many + 1, 0, steadinessOf(table[many] as Figure));
  return { rows, promises, table };
});
