// Raft beside Debian's etcd, in one run on one disk, every write synced, all servers in processes of their own:
// `npm run bench -- raft [--full] [--json] [--sizes 3,5] [--clients 1,64,1000] [--over native,grpc,etcd] [--seconds 2]
// [--turns 1] [--kills 10] [--dir FOLDER]`. A minute or two; with --full, half an hour. Tables, or one JSON
// document; exit code 8 when a promise was not kept.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { systemClock } from '@grp/core';
import { dialStreams } from '@grp/transport-udp';
import { encodeMapCommand, RaftClient } from '../src/index.ts';
import { Http2Client, putRequest } from './http2-client.ts';
import {
  atLeast,
  atMost,
  measureInTurns,
  pause,
  percentile,
  report,
  startEtcd,
  until,
  writeOptions,
  writePlanOf,
  type Cluster,
  type Promised,
  type WriteRow,
} from './measuring.ts';
import { type LoadPlan, measureWrites, startRaft } from './raft-cluster.ts';

const { values } = parseArgs({
  options: {
    ...writeOptions,
    over: { type: 'string', default: 'native,grpc,etcd' },
    kills: { type: 'string' },
  },
});
const plan = {
  ...writePlanOf(values),
  over: values.over.split(',') as LoadPlan['over'][],
  kills: Number(values.kills ?? (values.full ? 50 : 10)),
};
const hasEtcd = plan.over.includes('etcd') && spawnSync('etcd', ['--version']).status === 0;
const ways = plan.over.filter((over) => over !== 'etcd' || hasEtcd);

async function measureSize(size: number, folder: string): Promise<readonly WriteRow[]> {
  const raft = await startRaft(size, join(folder, `raft-${size}`));
  const etcd = hasEtcd ? await startEtcd(size, join(folder, `etcd-${size}`)) : undefined;
  const measure = async (over: LoadPlan['over'], clients: number, measureMs: number) => {
    const cluster = over === 'etcd' ? (etcd as Cluster) : raft;
    const endpoints = over === 'grpc' ? raft.grpcEndpoints : cluster.endpoints;
    const targets = over === 'native' ? endpoints : [endpoints[await cluster.leader()] as string];
    return measureWrites({ over, targets, clients, measureMs }, cluster.pids);
  };
  try {
    return await measureInTurns(
      plan,
      size,
      Object.fromEntries(ways.map((over) => [over, (clients, measureMs) => measure(over, clients, measureMs)])),
    );
  } finally {
    await Promise.all([raft.stop(), etcd?.stop()]);
  }
}

// How long nobody can write when the leader dies, or leaves in good order.

type GapFigures = Awaited<ReturnType<typeof measureGaps>>;

/** Writes all the time, calls `note` after each acknowledgement, and returns how to stop. */
type StartWriting = (leader: number, note: () => void) => () => void;

/** Ends the leader again and again while others write. */
async function measureGaps(
  what: string,
  cluster: Cluster,
  startWriting: StartWriting,
  end: (leader: number) => Promise<void>,
) {
  const gaps: number[] = [];
  while (gaps.length < plan.kills) {
    const leader = await cluster.leader();
    const acknowledged: number[] = [];
    const stopWriting = startWriting(leader, () => acknowledged.push(performance.now()));
    await pause(1_000);
    const from = performance.now();
    const ended = end(leader);
    await until('a new leader accepts writes', 20, async () => {
      const now = performance.now();
      return now - from > 500 && now - (acknowledged.at(-1) ?? 0) < 100 ? true : undefined;
    });
    stopWriting();
    const times = [from, ...acknowledged.filter((at) => at > from)];
    gaps.push(Math.max(...times.slice(1).map((at, index) => at - (times[index] as number))));
    await ended;
    await cluster.restart(leader);
  }
  return {
    what,
    count: gaps.length,
    medianMs: Math.round(percentile(gaps, 0.5)),
    maxMs: Math.round(Math.max(...gaps)),
  };
}

async function measureRaftGaps(folder: string): Promise<readonly GapFigures[]> {
  const raft = await startRaft(3, folder);
  const streams = dialStreams();
  const write: StartWriting = (_leader, note) => {
    const client = new RaftClient({ streams, clock: systemClock() }, { servers: raft.endpoints, timeoutMs: 20_000 });
    let count = 0;
    const timer = setInterval(() => {
      const command = encodeMapCommand({ type: 'put', key: 'key', value: String(count++) });
      client.propose(command).then(note, () => {}); // unanswered when the client is closed
    }, 2);
    return () => {
      clearInterval(timer);
      client.close();
    };
  };
  try {
    return [
      await measureGaps('grp, SIGKILL', raft, write, raft.kill),
      await measureGaps('grp, in good order', raft, write, raft.leave),
    ];
  } finally {
    await Promise.all([raft.stop(), streams.close()]);
  }
}

async function measureEtcdGaps(folder: string): Promise<GapFigures> {
  const etcd = await startEtcd(3, folder);
  const write: StartWriting = (leader, note) => {
    const clients = etcd.endpoints.filter((_, index) => index !== leader).map((endpoint) => new Http2Client(endpoint));
    const puts = clients.map((client) => client.repeated('/etcdserverpb.KV/Put', putRequest('key', 256)));
    const timer = setInterval(() => puts.forEach((put) => put((isOk) => isOk && note())), 5);
    return () => {
      clearInterval(timer);
      for (const client of clients) client.close();
    };
  };
  try {
    return await measureGaps('etcd, SIGKILL', etcd, write, etcd.kill);
  } finally {
    await etcd.stop();
  }
}

function judge(rows: readonly WriteRow[], [killed, left]: readonly GapFigures[]): readonly Promised[] {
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
  const writes: WriteRow[] = [];
  for (const size of plan.sizes) writes.push(...(await measureSize(size, folder)));
  const gaps = plan.kills === 0 ? [] : [...(await measureRaftGaps(join(folder, 'raft-gaps')))];
  if (plan.kills > 0 && hasEtcd) gaps.push(await measureEtcdGaps(join(folder, 'etcd-gaps')));
  return { writes, gaps, promises: judge(writes, gaps) };
});
