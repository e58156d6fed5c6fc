// Raft beside etcd and NATS JetStream, in turns on one disk, with an fsync before each response and each server in its
// own process. grp has a cluster key, and all clients and peers use TLS. `npm run bench -- raft [--full] [--json]
// [--sizes 3,5] [--clients 1,64,1000] [--over native,grpc,etcd,nats] [--seconds 1] [--turns 5] [--kills 10] [--dir DIR]
// [--alone]`. A few minutes; with --full, half an hour. Tables, or one JSON document; exit code 8 when a guarantee was
// violated.
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { systemClock } from '@grp/core';
import { until } from '@grp/testkit/until';
import { sealStreams } from '@grp/transport-udp';
import { dialStreams } from '@grp/transport-udp/internal';
import { encodeMapCommand, RaftClient } from '../src/index.ts';
import { newKeyring } from '@grp/testkit/bench/encryption';
import { startEtcd } from '@grp/testkit/bench/etcd';
import { Http2Client, putRequest } from '@grp/testkit/bench/http2-client';
import {
  atLeast,
  atMost,
  measureLoads,
  measureWithoutKey,
  pause,
  percentile,
  report,
  stoppedWith,
  warmUp,
  writeFiguresOf,
  writeOptions,
  writeRowsOf,
  throughputOf,
  type Loads,
  writePlanOf,
  type Cluster,
  type Promised,
  type WriteRow,
} from '@grp/testkit/bench/measuring';
import { startNats } from '@grp/testkit/bench/nats';
import { startRaft, writesTo } from '@grp/testkit/bench/raft-cluster';
import { figureOf, inTurns, type Figure, type Turns } from '@grp/testkit/bench/turns';

const { values } = parseArgs({
  options: {
    ...writeOptions,
    over: { type: 'string' },
    kills: { type: 'string' },
  },
});
const plan = {
  ...writePlanOf(values),
  over: (values.over ?? `${values.table ? '' : 'native,'}grpc${values.alone ? '' : ',etcd,nats'}`).split(','),
  kills: Number(values.kills ?? (values.table ? values.turns : values.full ? 50 : 10)),
};
const wantsEtcd = plan.over.includes('etcd');
const writes: WriteRow[] = [];
const table: Figure[] = [];

async function measureSize(servers: number, folder: string): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const raft = stoppedWith(stack, await startRaft(servers, join(folder, `raft-${servers}`)));
  const etcd = wantsEtcd ? stoppedWith(stack, await startEtcd(servers, folder)) : undefined;
  const nats = plan.over.includes('nats') ? stoppedWith(stack, await startNats(servers, folder, 'log')) : undefined;
  const openLoads = async (clients: number): Promise<Loads> => ({
    grp: plan.over.includes('grpc') ? await writesTo(raft, 'grpc', clients) : undefined,
    RaftClient: plan.over.includes('native') ? await writesTo(raft, 'native', clients) : undefined,
    etcd: etcd && (await writesTo(etcd, 'etcd', clients)),
    NATS: await nats?.load('publish', clients),
  });
  const what = servers === 3 ? 'Log: write' : `Log of ${servers} servers: write`;
  await warmUp((clients) => writesTo(raft, 'grpc', clients));
  for (const clients of plan.clients) {
    const turns = await measureLoads(plan, await openLoads(clients));
    writes.push(...writeRowsOf({ servers, clients }, turns, { grp: 'grpc', RaftClient: 'native', NATS: 'nats' }));
    table.push(...writeFiguresOf(what, clients, turns));
  }
  if (!plan.over.includes('grpc') || !plan.clients.includes(64)) return;

  const lax = nats && stoppedWith(stack, await startNats(servers, folder, 'log', { hasFsync: false }));
  if (lax !== undefined) {
    const loads = { grp: await writesTo(raft, 'grpc', 64), NATS: await lax.load('publish', 64) };
    const quantity = { what: `${what}, 64 clients, only grp waits for fsync`, unit: '/s' };
    table.push(figureOf(quantity, await measureLoads(plan, loads), throughputOf));
  }

  const plain = stoppedWith(stack, await startRaft(servers, join(folder, `plain-${servers}`), { hasKey: false }));
  const plainEtcd = etcd && stoppedWith(stack, await startEtcd(servers, folder, { hasTls: false }));
  await warmUp((clients) => writesTo(plain, 'grpc', clients));
  const loads = {
    grp: await writesTo(plain, 'grpc', 64),
    etcd: plainEtcd && (await writesTo(plainEtcd, 'etcd', 64)),
    keyed: await writesTo(raft, 'grpc', 64),
  };
  table.push(await measureWithoutKey(what, plan, loads));
}

// How long nobody can write when the leader dies, or leaves in good order.

/** Writes all the time, calls `note` after each acknowledgement, and returns how to stop. */
type StartWriting = (leader: number, note: () => void) => () => void;

/** Ends the leader while others write, and starts it again. Returns the longest time without a write, in ms. */
async function measureGap(
  cluster: Cluster,
  startWriting: StartWriting,
  end: (leader: number) => Promise<void>,
): Promise<number> {
  const leader = await cluster.leader();
  const acknowledged: number[] = [];
  const stopWriting = startWriting(leader, () => acknowledged.push(performance.now()));
  await pause(1_000);
  const from = performance.now();
  const ended = end(leader);
  await until(
    async () => {
      const now = performance.now();
      return now - from > 500 && now - (acknowledged.at(-1) ?? 0) < 100 ? true : undefined;
    },
    'a new leader accepts writes',
    20_000,
  );
  stopWriting();
  await ended;
  await cluster.restart(leader);
  const times = [from, ...acknowledged.filter((at) => at > from)];
  return Math.max(...times.slice(1).map((at, index) => at - (times[index] as number)));
}

async function measureGaps(folder: string): Promise<Turns<number>> {
  await using stack = new AsyncDisposableStack();
  const raft = stoppedWith(stack, await startRaft(3, join(folder, 'gaps')));
  const etcd = wantsEtcd ? stoppedWith(stack, await startEtcd(3, folder)) : undefined;
  const streams = sealStreams({ streams: dialStreams(), keyring: newKeyring() });
  stack.defer(() => streams.close());
  const writeToRaft: StartWriting = (_leader, note) => {
    const client = new RaftClient({ streams, clock: systemClock() }, { servers: raft.endpoints, timeoutMs: 20_000 });
    let count = 0;
    const timer = setInterval(() => {
      const command = encodeMapCommand({ type: 'put', key: 'key', value: String(count++) });
      client.propose(command).then(note, () => {}); // pending when the client is closed
    }, 2);
    return () => {
      clearInterval(timer);
      void client.close();
    };
  };
  const writeToEtcd: StartWriting = (leader, note) => {
    const followers = etcd?.endpoints.filter((_, index) => index !== leader) ?? [];
    const clients = followers.map((endpoint) => new Http2Client(endpoint, etcd?.tls));
    const puts = clients.map((client) => client.repeated('/etcdserverpb.KV/Put', putRequest('key', 256)));
    const timer = setInterval(() => puts.forEach((put) => put((isOk) => isOk && note())), 5);
    return () => {
      clearInterval(timer);
      for (const client of clients) client.close();
    };
  };
  const killed = await inTurns(plan.kills, {
    grp: () => measureGap(raft, writeToRaft, raft.kill),
    etcd: etcd && (() => measureGap(etcd, writeToEtcd, etcd.kill)),
  });
  const what = 'Log: pause in writes after the leader is killed';
  table.push(figureOf({ what, unit: 'ms', isLessBetter: true }, killed, (gapMs) => gapMs));
  const left = await inTurns(values.table ? 0 : plan.kills, { grp: () => measureGap(raft, writeToRaft, raft.leave) });
  return {
    'grp, SIGKILL': killed['grp'] ?? [],
    'grp, in good order': left['grp'] ?? [],
    'etcd, SIGKILL': killed['etcd'] ?? [],
  };
}

type GapFigures = ReturnType<typeof gapFiguresOf>;

function gapFiguresOf([what, gaps]: readonly [string, readonly number[]]) {
  return {
    what,
    count: gaps.length,
    medianMs: Math.round(percentile(gaps, 0.5)),
    maxMs: Math.round(Math.max(...gaps)),
  };
}

function judge(rows: readonly WriteRow[], gaps: readonly GapFigures[]): readonly Promised[] {
  const [killed, left] = gaps.filter(({ what }) => what.startsWith('grp'));
  const ratio = (over: string, clients: number): number | undefined =>
    rows.find((row) => row.servers === 3 && row.over === over && row.clients === clients)?.ratio;
  return [
    ...atLeast('gRPC stream, 1 client: times etcd', 1, ratio('grpc', 1)),
    ...atLeast('gRPC stream, 64 clients: times etcd', 1.5, ratio('grpc', 64)),
    ...atLeast('gRPC stream, 1,000 clients: times etcd', 1.5, ratio('grpc', 1_000)),
    ...atLeast('native, 1 client: times etcd', 1.2, ratio('native', 1)),
    ...atMost('leader killed: median without writes, ms', 250, killed?.medianMs),
    ...atMost('leader leaves: median without writes, ms', 30, left?.medianMs),
  ];
}

await report({ name: 'raft', isJson: values.json, dir: values.dir, plan }, async (folder) => {
  for (const size of plan.sizes) await measureSize(size, folder);
  const turns = plan.kills === 0 ? {} : await measureGaps(folder);
  const gaps = Object.entries(turns)
    .map(gapFiguresOf)
    .filter(({ count }) => count > 0);
  return { writes, gaps, promises: judge(writes, gaps), table };
});
