// One part of `slow-node.ts`, with hosts of its own. Its argument is a `SlowNodePlan`, and it prints its result as JSON.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { silentLogger as logger } from '@grp/core';
import { causeText } from '@grp/core/internal';
import { connectKv, type Kv } from '@grp/kv';
import { connectEtcd } from '@grp/kv/etcd';
import { pause, round } from '@grp/testkit/bench/measuring';
import { until } from '@grp/testkit/until';
import { addressOf, hosts, layOutCables, limitLines, startOn, type Direction } from './network-hosts.ts';
import { connectFiles, startEtcd, startGrp, termsOf } from './network-systems.ts';

export interface SlowNodePlan {
  readonly part: keyof typeof parts;
  readonly slow: 'leader' | 'follower';
  readonly direction: Direction;
  readonly megabits: number;
  readonly seconds: number;
  readonly folder: string;
}

export interface SlowNodeResult {
  readonly percentFrom20s: number;
  /** The median latency from 20 s on. A failure counts as the timeout. */
  readonly medianMs: number;
  /** Elections or view changes. */
  readonly changes: number;
  /** When the last call that failed began, and its error. */
  readonly lastFailure?: string;
  /** What `grp top` shows while the load runs. */
  readonly findings?: readonly string[] | undefined;
}

interface Subject {
  readonly slowHost: number;
  readonly call: (number: number) => Promise<unknown>;
  readonly changes: () => Promise<number>;
  readonly findings?: () => Promise<readonly string[]>;
}

const parts = { kv, etcd, gms, files };
const { part, slow, direction, megabits, seconds, folder } = JSON.parse(process.argv[2] ?? '') as SlowNodePlan;
const everyMs = 100;
const timeoutMs = 5_000;
const warmUpMs = 2_000;
const bytes = 20_000 * megabits;
/** The node with the highest name leads a Raft group. */
const slowNode = slow === 'leader' ? 3 : 2;

/** A client begins at a random server. Each call goes through one of so many clients, so that some use the slow one. */
const clientCount = 10;

/** A call is a put and a get of its value. */
function storeCalls(connect: () => Kv): Subject['call'] {
  const clients = Array.from({ length: clientCount }, connect);
  const value = randomBytes(bytes).toString('base64').slice(0, bytes);
  return async (number) => {
    const store = clients[number % clientCount] as Kv;
    await store.put(`load/${number}`, value);
    if ((await store.get(`load/${number}`)) === undefined) throw new Error('the value is missing');
  };
}

async function startNodes(roles: string) {
  const grp = await startGrp(folder, roles);
  const isLed = async () => (await grp.get<{ role: string }>(3, '/v1/raft/status'))?.role === 'leader';
  await until(isLed, 'the last server leads', 120_000);
  const subject = { slowHost: slowNode, changes: async () => termsOf(grp.said), findings: () => grp.findings() };
  return { grp, subject };
}

async function kv(): Promise<Subject> {
  const { grp, subject } = await startNodes('swim,kv');
  const servers = hosts.map((host) => `${addressOf(host)}:7953`);
  return { ...subject, call: storeCalls(() => connectKv({ servers, token: grp.token, insecure: true, logger })) };
}

async function etcd(): Promise<Subject> {
  const { leader, term } = await startEtcd(folder);
  const endpoint = await leader();
  const endpoints = hosts.map((host) => endpoint.replace(/^[^:]+/, addressOf(host)));
  const slowHost = hosts.find((host) => endpoint.startsWith(addressOf(host)) === (slow === 'leader')) as number;
  return { slowHost, changes: term, call: storeCalls(() => connectEtcd({ endpoints, logger })) };
}

async function files(): Promise<Subject> {
  const { grp, subject } = await startNodes('swim,dfs');
  const store = await connectFiles(grp);
  const call = async (number: number): Promise<void> => {
    await store.put(`load/${number}`, randomBytes(bytes));
    await store.read(`load/${number}`);
  };
  return { ...subject, call };
}

/** The first member leads, and the last one sends. A call succeeds when both healthy members have delivered it. */
async function gms(): Promise<Subject> {
  const script = fileURLToPath(new URL('../../lab/bench/slow-node-member.ts', import.meta.url));
  const slowHost = slow === 'leader' ? 1 : 2;
  const waiting = new Map<string, () => void>();
  let view = 0;
  const start = async (host: number) => {
    const command = [process.execPath, ...process.execArgv, script, addressOf(host), addressOf(1)];
    const member = startOn(host, command, ['ignore', 'ignore', 'inherit', 'ipc']);
    await once(member, 'message');
    return member.on('message', (delivery: { readonly number: number; readonly view: number }) => {
      view = Math.max(view, delivery.view);
      waiting.get(`${host} ${delivery.number}`)?.();
    });
  };
  await start(1);
  await start(2);
  const sender = await start(3);

  const healthy = hosts.filter((host) => host !== slowHost);
  const call = (number: number): Promise<unknown> => {
    sender.send({ number, bytes });
    return Promise.all(healthy.map((host) => new Promise<void>((done) => void waiting.set(`${host} ${number}`, done))));
  };
  return { slowHost, call, changes: async () => view };
}

interface Outcome {
  readonly atMs: number;
  readonly tookMs: number;
  readonly problem: string | undefined;
}

async function timed(call: Promise<unknown>, atMs: number): Promise<Outcome> {
  const from = performance.now();
  const late = pause(timeoutMs).then(() => 'no response in time');
  const problem = await Promise.race([call.then(() => undefined, causeText), late]);
  return { atMs, problem, tookMs: problem === undefined ? performance.now() - from : timeoutMs };
}

async function measure({ slowHost, call, changes, findings }: Subject): Promise<SlowNodeResult> {
  let number = 0;
  while (number < warmUpMs / everyMs) await Promise.all([call(number++), pause(everyMs)]);
  const changesBefore = await changes();

  limitLines([slowHost], megabits, direction);
  const from = performance.now();
  const calls: Promise<Outcome>[] = [];
  for (let atMs = 0; atMs < seconds * 1_000; atMs += everyMs) {
    await pause(Math.max(0, from + atMs - performance.now()));
    calls.push(timed(call(number++), atMs));
  }
  const [outcomes, found] = await Promise.all([Promise.all(calls), findings?.()]);

  const counted = outcomes.filter(({ atMs }) => atMs >= 20_000);
  const succeeded = counted.filter(({ problem }) => problem === undefined);
  const byLatency = counted.toSorted((a, b) => a.tookMs - b.tookMs);
  const failure = outcomes.findLast(({ problem }) => problem !== undefined);
  return {
    percentFrom20s: round((100 * succeeded.length) / counted.length, 1),
    medianMs: Math.round(byLatency[byLatency.length >> 1]?.tookMs ?? NaN),
    changes: (await changes()) - changesBefore,
    ...(failure && { lastFailure: `${failure.atMs / 1_000} s: ${failure.problem}` }),
    findings: found,
  };
}

layOutCables();
const result = await measure(await parts[part]());
// This is the first process of its namespace, so its end ends all others.
process.stdout.write(JSON.stringify(result), () => process.exit(0));
