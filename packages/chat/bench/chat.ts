// Messages per second through the chat's gRPC stream beside Debian's etcd, in one run on one disk, every write synced:
// `npm run bench -- chat [--full] [--json] [--sizes 3,5] [--clients 1,64,1000] [--seconds 1] [--turns 5] [--dir DIR] [--alone]`.
// The servers are whole nodes of the command line; each client has a stream of its own and waits for each response. A minute or two; a table or one JSON document; exit code 8 when a guarantee was violated.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { decodeShape, encodeShape } from '@grp/core/internal';
import { Http2Client } from '@grp/testkit/bench/http2-client';
import {
  atLeast,
  freePorts,
  isInstalled,
  measureLoads,
  report,
  startEtcd,
  startNodes,
  warmUp,
  writeFiguresOf,
  writeOptions,
  writeRowsOf,
  type Load,
  type Loads,
  writePlanOf,
  type WriteRow,
} from '@grp/testkit/bench/measuring';
import { writesTo } from '@grp/testkit/bench/raft-cluster';
import type { Figure } from '@grp/testkit/bench/turns';
import { until } from '@grp/testkit/until';
import { methods } from '../src/messages.ts';

const { values } = parseArgs({ options: writeOptions });
const plan = writePlanOf(values);
const hasEtcd = !values.alone && isInstalled('etcd');
const script = new URL('./chat-load.ts', import.meta.url);
const rows: WriteRow[] = [];
const table: Figure[] = [];

async function measureSize(servers: number, folder: string): Promise<void> {
  mkdirSync(folder, { recursive: true });
  await using stack = new AsyncDisposableStack();
  const { leader: target, token, pids } = stack.adopt(await startChat(servers, folder), (chat) => chat.stop());
  const etcd = stack.adopt(hasEtcd ? await startEtcd(servers, folder) : undefined, (cluster) => cluster?.stop());
  const chatLoadOf = (clients: number): Load => ({ script, plan: { clients, valueBytes: 256, target, token }, pids });
  const openLoads = async (clients: number): Promise<Loads> => ({
    grp: chatLoadOf(clients),
    etcd: etcd && (await writesTo(etcd, 'etcd', clients)),
  });
  const what = servers === 3 ? 'Chat: message' : `Chat of ${servers} servers: message`;
  await warmUp(chatLoadOf);
  for (const clients of plan.clients) {
    const turns = await measureLoads(plan, await openLoads(clients));
    rows.push(...writeRowsOf({ servers, clients }, turns, { grp: 'chat' }));
    table.push(...writeFiguresOf(what, clients, turns));
  }
}

await report({ name: 'chat', isJson: values.json, dir: values.dir, plan }, async (folder) => {
  for (const size of plan.sizes) await measureSize(size, join(folder, String(size)));
  const wanted: Readonly<Record<number, number>> = { 1: 1, 64: 1.5, 1_000: 1.5 };
  const promises = rows
    .filter(({ servers, over, clients }) => servers === 3 && over === 'chat' && clients in wanted)
    .flatMap(({ clients, ratio }) =>
      atLeast(`gRPC stream, ${clients} clients: times etcd`, wanted[clients] ?? 0, ratio),
    );
  return { rows, promises, table };
});

interface ChatServers {
  readonly pids: readonly number[];
  /** Of a session that every client of the measurement shares. */
  readonly token: string;
  /** Its gRPC address. */
  readonly leader: string;
  stop(): Promise<void>;
}

/** Starts servers and waits until the one with the greatest id leads: leaders do not change after that. */
async function startChat(size: number, folder: string): Promise<ChatServers> {
  const ports = await freePorts(size * 4);
  const ids = Array.from({ length: size }, (_, index) => `n${index + 1}`);
  const addresses = ids.map((_, index) => `127.0.0.1:${ports[index]}`);
  const servers = Object.fromEntries(
    ids.map((id, index) => [id, { client: addresses[index], peer: `127.0.0.1:${ports[size + index]}` }]),
  );
  const cluster = join(folder, 'cluster_config.json');
  writeFileSync(cluster, JSON.stringify({ servers }));
  const argsOf = (id: string, index: number): readonly string[] => {
    const common = ['--name', id, '--role', 'chat', '--cluster-config', cluster];
    return [...common, '--data-dir', join(folder, id), '--http', `127.0.0.1:${ports[2 * size + index]}`];
  };
  const nodes = startNodes(folder, ids.map(argsOf));
  try {
    const leader = addresses.at(-1) as string;
    return { ...nodes, leader, token: await session(leader) };
  } catch (cause) {
    await nodes.stop();
    throw cause;
  }
}

/** Registers and logs in at one server, as soon as it leads. */
function session(address: string): Promise<string> {
  const account = { name: 'bench', password: 'password of the bench' };
  const requestId = new Uint8Array(16).fill(1);
  return until(async () => {
    const client = new Http2Client(address);
    try {
      const register = encodeShape(methods.register[1], { requestId, ...account, invitation: '' });
      if ((await client.ask('/grp.chat.v1.Chat/Register', register)) === undefined) return undefined;
      const response = await client.ask('/grp.chat.v1.Chat/Login', encodeShape(methods.login[1], account));
      return response && decodeShape(methods.login[2], response)?.token;
    } finally {
      client.close();
    }
  }, `${address} leads`);
}
