// The key-value store beside etcd and NATS JetStream, in turns on one disk, each with three servers and an fsync before
// each response. grp has a cluster key, and the peers use TLS. grp and etcd get the same gRPC clients.
// `npm run bench -- kv [--seconds 1] [--turns 5] [--dir DIR] [--rows 0,2] [--alone] [--json]`.
// `--rows` takes indexes of `allCells`, and the next number for the row without encryption.
// Tables or one JSON document; exit code 8 when grp is slower than a peer in a row.
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { keyHolderTls } from '@grp/certificates';
import { clusterKey, writeKeyFile, type ClientTls } from '@grp/testkit/bench/encryption';
import { startEtcd } from '@grp/testkit/bench/etcd';
import type { KvLoadPlan } from '@grp/testkit/bench/kv-load-plan';
import {
  atLeast,
  clientsText,
  measureLoads,
  measureWithoutKey,
  report,
  startNodes,
  stoppedWith,
  throughputOf,
  warmUp,
  writeFiguresOf,
  writeRowsOf,
  type Cluster,
  type Load,
  type Loads,
} from '@grp/testkit/bench/measuring';
import { startNats } from '@grp/testkit/bench/nats';
import { figureOf, ratioOf, steadinessOf, turnOptions, type Figure } from '@grp/testkit/bench/turns';
import { until } from '@grp/testkit/until';
import { NodeClient } from '../src/client/http-client.ts';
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
const isWanted = (row: number): boolean => values.rows?.split(',').map(Number).includes(row) ?? true;
const cells = allCells.filter((_, index) => isWanted(index));

interface Servers {
  readonly leader: string;
  /** The HTTP API of the leader. */
  readonly http?: string;
  readonly pids: readonly number[];
  readonly tls: ClientTls | undefined;
  readonly keyFile?: string | undefined;
}

async function startGrp(parent: string, { hasKey = true } = {}): Promise<Servers & Pick<Cluster, 'stop'>> {
  const folder = mkdtempSync(join(parent, 'grp-'));
  const keyFile = hasKey ? writeKeyFile(folder) : undefined;
  const bases = await freeBasePorts('127.0.0.1', 3, portStep(['kv']));
  const joins = bases.flatMap((port) => ['--join', `127.0.0.1:${port}`]);
  const common = ['--role', 'kv', '--preset', 'local', '--expect', '3', ...joins];
  if (keyFile !== undefined) common.push('--key-file', keyFile);
  const argsOf = (port: number, index: number): readonly string[] => {
    const name = `n${index}`;
    return [...common, '--name', name, '--bind', `127.0.0.1:${port}`, '--data-dir', join(folder, name)];
  };
  const nodes = startNodes(folder, bases.map(argsOf));
  try {
    const { etcd: leader, http } = await findLeader(bases, keyFile);
    return { leader, http, keyFile, tls: hasKey ? await keyHolderTls(clusterKey) : undefined, ...nodes };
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
async function findLeader(bases: readonly number[], keyFile: string | undefined): Promise<ServerDocument> {
  const takeOverBy = performance.now() + takeOverMs;
  const clients = await Promise.all(
    bases.map((port) => NodeClient.open({ url: `http://127.0.0.1:${port + 7}`, timeoutMs: 10_000, keyFile })),
  );
  return until(
    async () => {
      const found = await Promise.all(
        clients.map(async (client) => {
          const status = await client.get('/v1/kv/status').catch(() => ({}));
          const { servers = [] } = status as { servers?: readonly ServerDocument[] };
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

function prepareLoad({ leader, http, pids, tls, keyFile }: Servers, what: Cell['what'], clients: number): Load {
  const target = what === 'connectKv' || what === 'kv.watch' ? http : leader;
  const valueBytes = what === 'txn' ? 100 : 256; // a transaction must fit into a frame of HTTP/2
  return { script, plan: { what, clients, target, valueBytes, watchers: 1_000, tls, keyFile }, pids };
}

async function prepareEtcdLoad(etcd: Cluster, what: Cell['what'], clients: number): Promise<Load> {
  const leader = etcd.endpoints[await etcd.leader()] as string;
  return prepareLoad({ leader, pids: etcd.pids, tls: etcd.tls }, what, clients);
}

async function measurePlain(folder: string, keyed: Servers): Promise<Figure> {
  await using stack = new AsyncDisposableStack();
  const grp = stoppedWith(stack, await startGrp(folder, { hasKey: false }));
  const etcd = values.alone ? undefined : stoppedWith(stack, await startEtcd(3, folder, { hasTls: false }));
  await warmUp((clients) => prepareLoad(grp, 'put', clients));
  return await measureWithoutKey('Key-value store: put', plan, {
    grp: prepareLoad(grp, 'put', 64),
    etcd: etcd && (await prepareEtcdLoad(etcd, 'put', 64)),
    keyed: prepareLoad(keyed, 'put', 64),
  });
}

await report({ name: 'kv', version: 3, isJson: values.json, dir: values.dir, plan }, async (folder) => {
  await using stack = new AsyncDisposableStack();
  const grp = stoppedWith(stack, await startGrp(folder));
  const etcd = values.alone ? undefined : stoppedWith(stack, await startEtcd(3, folder));
  const nats = values.alone ? undefined : stoppedWith(stack, await startNats(3, folder, 'bucket'));
  const openLoads = async (what: Cell['what'], clients: number): Promise<Loads> => {
    const own = prepareLoad(grp, what, clients);
    if (what === 'connectKv') {
      return { grp: own, 'gRPC client': prepareLoad(grp, 'put', clients), NATS: await nats?.load('kv.put', clients) };
    }
    const theirs = what === 'kv.watch' ? 'etcd3.watch' : what;
    return {
      grp: own,
      etcd: etcd && (await prepareEtcdLoad(etcd, theirs, clients)),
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
  if (isWanted(allCells.length)) table.push(await measurePlain(folder, grp));
  return { rows, promises, table };
});
