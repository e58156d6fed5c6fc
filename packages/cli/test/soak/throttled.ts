// Does a cluster that is short of CPU keep its leader? Starts three nodes with a key and the roles kv and dfs, each limited
// to a share of a core from its start on, and puts one key a second. Then it lifts the limit, and measures the pause in
// writes after the leader freezes and after it is killed. etcd gets the same treatment. Prints one JSON document; exit
// code 8 if fewer than 99 % of the puts succeed, or the pause after a freeze is longer than etcd's. The target is at most one
// election in each group. Needs Linux and etcd.
//
//   npm run soak -- throttled [--share 0.1] [--seconds 300] [--pauses 5]
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { silentLogger } from '@grp/core';
import { connectKv, type Kv } from '@grp/kv';
import { connectEtcd } from '@grp/kv/etcd';
import type { RaftStatusDocument } from '@grp/node/api';
import { mutualTls, writeKeyFile } from '@grp/testkit/bench/encryption';
import { startEtcd } from '@grp/testkit/bench/etcd';
import { freePorts, percentile, readCpuSeconds, startNodes } from '@grp/testkit/bench/measuring';
import { checkNeeds } from '@grp/testkit/needs';
import { until } from '@grp/testkit/until';
import { NodeClient } from '../../src/client/http-client.ts';

checkNeeds({ commands: ['etcd'] });

const { values } = parseArgs({
  options: {
    share: { type: 'string', default: '0.1' },
    seconds: { type: 'string', default: '300' },
    pauses: { type: 'string', default: '5' },
  },
});
const folder = mkdtempSync(join(tmpdir(), 'grp-throttled-'));

interface System {
  readonly pids: readonly number[];
  readonly kv: Kv;
  /** The current term of each group. */
  terms(): Promise<readonly number[]>;
  leaderPid(): Promise<number>;
  stop(): Promise<void>;
}

/** Lets each process use `share` of every 100 ms, as a quota of Linux does. Returns the function that ends this. */
function throttle(pids: readonly number[], share: number): () => void {
  const limits = new Map(pids.map((pid) => [pid, readCpuSeconds([pid])]));
  const refill = setInterval(() => {
    for (const [pid, limit] of limits) limits.set(pid, Math.min(limit, readCpuSeconds([pid])) + share / 10);
  }, 100);
  const check = setInterval(() => {
    for (const [pid, limit] of limits) process.kill(pid, readCpuSeconds([pid]) >= limit ? 'SIGSTOP' : 'SIGCONT');
  }, 4);
  return () => {
    for (const timer of [refill, check]) clearInterval(timer);
    for (const pid of limits.keys()) process.kill(pid, 'SIGCONT');
    limits.clear();
  };
}

async function startGrp(): Promise<System> {
  const keyFile = writeKeyFile(folder);
  const ports = await freePorts(3, 10);
  const seeds = ports.flatMap((port) => ['--join', `127.0.0.1:${port}`]);
  const common = ['--role', 'kv,dfs', '--expect', '3', '--key-file', keyFile, ...seeds];
  const nodes = startNodes(
    folder,
    ports.map((port) => [
      ...common,
      '--name',
      `n${port}`,
      '--bind',
      `127.0.0.1:${port}`,
      '--data-dir',
      join(folder, `n${port}`),
    ]),
  );
  const servers = ports.map((port) => `127.0.0.1:${port + 7}`);
  const statusOf = async (group: string): Promise<RaftStatusDocument> => {
    const client = await NodeClient.open({ url: `http://${servers[0]}`, timeoutMs: 30_000, keyFile });
    return client.get(`/v1/raft/status?group=${group}`);
  };
  const led = (group: string) =>
    until(
      () =>
        statusOf(group).then(
          (status) => (status.leader ? status : undefined),
          () => undefined,
        ),
      'a leader',
      300_000,
    );
  return {
    ...nodes,
    kv: connectKv({ servers, keyFile, logger: silentLogger }),
    terms: () => Promise.all(['kv', 'dfs-meta'].map(async (group) => (await led(group)).term)),
    async leaderPid() {
      const { leader } = await led('kv');
      return nodes.pids[ports.findIndex((port) => leader?.startsWith(`n${port}`))] as number;
    },
  };
}

async function startPeer(): Promise<System> {
  const etcd = await startEtcd(3, folder);
  if (etcd === undefined) throw new Error('etcd does not start');
  const { pids, endpoints, stop } = etcd;
  const kv = connectEtcd({ endpoints, tls: mutualTls, logger: silentLogger });
  return { pids, kv, stop, terms: async () => [], leaderPid: async () => pids[await etcd.leader()] as number };
}

function put(kv: Kv, timeoutMs?: number): Promise<boolean> {
  return kv.put('key', 'value', { timeoutMs }).then(
    () => true,
    () => false,
  );
}

/** The time from a signal to the leader until a put succeeds. Short timeouts keep a lost put from adding to it. */
async function pauseAfter(system: System, signal: 'SIGSTOP' | 'SIGKILL'): Promise<number> {
  await sleep(5_000);
  const pid = await system.leaderPid();
  await put(system.kv);
  const began = performance.now();
  process.kill(pid, signal);
  const puts: Promise<boolean>[] = [];
  let endedAt: number | undefined;
  const isOver = (): boolean => endedAt !== undefined;
  for (; !isOver(); await sleep(20)) {
    puts.push(put(system.kv, 1_000).then((isDone) => isDone && (endedAt ??= performance.now()) > 0));
  }
  if (signal === 'SIGSTOP') process.kill(pid, 'SIGCONT');
  await Promise.all(puts);
  return Math.round((endedAt as number) - began);
}

async function measure(start: () => Promise<System>) {
  const began = performance.now();
  const system = await start();
  const release = throttle(system.pids, Number(values.share));
  try {
    await until(async () => (await put(system.kv)) || undefined, 'the first put', 600_000);
    const firstPutSeconds = Math.round((performance.now() - began) / 1_000);
    // A new group hands over to the server with the highest priority, which is no failure.
    await system.terms();
    await sleep(20_000);
    const before = await system.terms();
    const puts: Promise<boolean>[] = [];
    for (; puts.length < Number(values.seconds); await sleep(1_000)) puts.push(put(system.kv));
    const done = (await Promise.all(puts)).filter(Boolean).length;
    const elections = (await system.terms()).map((term, index) => term - (before[index] as number));
    release();

    const frozen: number[] = [];
    while (frozen.length < Number(values.pauses)) frozen.push(await pauseAfter(system, 'SIGSTOP'));
    const frozenMs = percentile(frozen, 0.5);
    return {
      firstPutSeconds,
      puts: puts.length,
      done,
      elections,
      frozenMs,
      killedMs: await pauseAfter(system, 'SIGKILL'),
    };
  } finally {
    release();
    await system.kv.close();
    await system.stop();
  }
}

const [grp, etcd] = [await measure(startGrp), await measure(startPeer)];
rmSync(folder, { recursive: true });
const meetsTarget = grp.elections.every((count) => count <= 1);
const problems = [
  ...(grp.done < 0.99 * grp.puts ? ['fewer than 99 % of the puts succeeded'] : []),
  ...(grp.frozenMs > etcd.frozenMs ? ["the pause after a freeze is longer than etcd's"] : []),
];
process.stdout.write(
  `${JSON.stringify({ schema: 'grp.soak.throttled/1', ...values, grp, etcd, meetsTarget, problems })}\n`,
);
process.exitCode = problems.length > 0 ? 8 : 0;
