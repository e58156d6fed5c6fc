// Messages per second through the chat's gRPC stream beside Debian's etcd, in one run on one disk, every write synced:
// `npm run bench -- chat [--full] [--json] [--sizes 3,5] [--clients 1,64,1000] [--seconds 1] [--turns 5] [--dir DIR] [--alone]`.
// The servers are whole nodes of the command line with a cluster key, and etcd uses TLS. Each client has a stream of its
// own and waits for each response. A minute or two; a table or one JSON document; exit code 8 when a guarantee was violated.
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { keyHolderTls } from '@grp/certificates';
import { decodeShape, encodeShape } from '@grp/core/internal';
import { clusterKey, writeKeyFile, type ClientTls } from '@grp/testkit/bench/encryption';
import { startEtcd } from '@grp/testkit/bench/etcd';
import { Http2Client } from '@grp/testkit/bench/http2-client';
import {
  atLeast,
  freePorts,
  measureLoads,
  measureWithoutKey,
  report,
  startNodes,
  stoppedWith,
  warmUp,
  writeFiguresOf,
  writeOptions,
  writeRowsOf,
  type Load,
  writePlanOf,
  type WriteRow,
} from '@grp/testkit/bench/measuring';
import { writesTo } from '@grp/testkit/bench/raft-cluster';
import type { Figure } from '@grp/testkit/bench/turns';
import { until } from '@grp/testkit/until';
import { methods } from '../src/messages.ts';

const { values } = parseArgs({ options: writeOptions });
const plan = writePlanOf(values);
const script = new URL('./chat-load.ts', import.meta.url);
const rooms = Array.from({ length: 8 }, (_, index) => `room-${index}`);
const rows: WriteRow[] = [];
const table: Figure[] = [];

function messagesTo({ leader: target, token, tls, pids }: ChatServers, clients: number): Load {
  return { script, plan: { clients, valueBytes: 256, target, token, rooms, tls }, pids };
}

async function measureSize(servers: number, folder: string): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const startBoth = async (isEncrypted: boolean) => {
    const chat = stoppedWith(stack, await startChat(servers, folder, { hasKey: isEncrypted }));
    const etcd = values.alone ? undefined : await startEtcd(servers, folder, { hasTls: isEncrypted });
    stoppedWith(stack, etcd);
    await warmUp((clients) => messagesTo(chat, clients));
    return async (clients: number) => ({
      grp: messagesTo(chat, clients),
      etcd: etcd && (await writesTo(etcd, 'etcd', clients)),
    });
  };
  const what = servers === 3 ? 'Chat: message' : `Chat of ${servers} servers: message`;
  const encryptedLoads = await startBoth(true);
  for (const clients of plan.clients) {
    const turns = await measureLoads(plan, await encryptedLoads(clients));
    rows.push(...writeRowsOf({ servers, clients }, turns, { grp: 'chat' }));
    table.push(...writeFiguresOf(what, clients, turns));
  }
  if (!plan.clients.includes(64)) return;
  const plainLoads = await startBoth(false);
  table.push(await measureWithoutKey(what, plan, { ...(await plainLoads(64)), keyed: (await encryptedLoads(64)).grp }));
}

await report({ name: 'chat', isJson: values.json, dir: values.dir, plan }, async (folder) => {
  for (const size of plan.sizes) await measureSize(size, folder);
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
  readonly tls: ClientTls | undefined;
  stop(): Promise<void>;
}

/** Starts servers and waits until the one with the greatest id leads: leaders do not change after that. */
async function startChat(size: number, parent: string, { hasKey }: { readonly hasKey: boolean }): Promise<ChatServers> {
  const folder = mkdtempSync(join(parent, 'chat-'));
  const keyFlags = hasKey ? ['--key-file', writeKeyFile(folder)] : [];
  // The chat's users trust the cluster's CA, but don't have its key.
  const tls = hasKey ? { ca: (await keyHolderTls(clusterKey)).ca } : undefined;
  const ports = await freePorts(size * 4);
  const ids = Array.from({ length: size }, (_, index) => `n${index + 1}`);
  const addresses = ids.map((_, index) => `127.0.0.1:${ports[index]}`);
  const servers = Object.fromEntries(
    ids.map((id, index) => [id, { client: addresses[index], peer: `127.0.0.1:${ports[size + index]}` }]),
  );
  const cluster = join(folder, 'cluster_config.json');
  writeFileSync(cluster, JSON.stringify({ servers }));
  const argsOf = (id: string, index: number): readonly string[] => {
    const common = ['--name', id, '--role', 'chat', '--cluster-config', cluster, ...keyFlags];
    return [...common, '--data-dir', join(folder, id), '--http', `127.0.0.1:${ports[2 * size + index]}`];
  };
  const nodes = startNodes(folder, ids.map(argsOf));
  try {
    const leader = addresses.at(-1) as string;
    return { ...nodes, leader, tls, token: await session(leader, tls) };
  } catch (cause) {
    await nodes.stop();
    throw cause;
  }
}

/** Registers, logs in and joins the rooms at one server, as soon as it leads. */
function session(address: string, tls: ClientTls | undefined): Promise<string> {
  const account = { name: 'bench', password: 'password of the bench' };
  const requestId = new Uint8Array(16).fill(1);
  return until(async () => {
    const client = new Http2Client(address, tls);
    try {
      const register = encodeShape(methods.register[1], { requestId, ...account, invitation: '' });
      if ((await client.ask('/grp.chat.v1.Chat/Register', register)) === undefined) return undefined;
      const response = await client.ask('/grp.chat.v1.Chat/Login', encodeShape(methods.login[1], account));
      const token = response && decodeShape(methods.login[2], response)?.token;
      for (const [index, room] of rooms.entries()) {
        const join = encodeShape(methods.joinRoom[1], {
          requestId: requestId.with(0, 2 + index),
          room,
          invitation: '',
        });
        if (!(await client.ask('/grp.chat.v1.Chat/JoinRoom', join, { authorization: `Bearer ${token}` }))) {
          return undefined;
        }
      }
      return token;
    } finally {
      client.close();
    }
  }, `${address} leads`);
}
