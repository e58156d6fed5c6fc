// A small operation takes at most twice the CPU time in a store that is ten times as large, and so do jobs in time zones
// against jobs in UTC. The time is that of the client and all servers together.
import assert from 'node:assert/strict';
import { changeJob, openJobs } from '@grp/jobs';
import { until } from '@grp/testkit/until';
import { openBucket, connectChatClient, dfsOf, kvOf, putKeys } from './clients.ts';
import { watchesAt } from './keys.ts';
import type { Part } from './page.ts';
import { readCpuMs, forEach, type Cluster, type Rig } from './rig.ts';

const factorMax = 2;

interface Workload {
  readonly cluster: Cluster;
  /** Adds the items with these numbers. */
  readonly grow: (range: readonly [number, number]) => Promise<unknown>;
  readonly operate: () => Promise<unknown>;
  /** Operations in one round. */
  readonly times: number;
}

/**
 * The CPU time of one operation, in the cheapest of some rounds. The others have also paid for compiling, a snapshot or a
 * garbage collection.
 */
async function measureCost({ cluster, operate, times }: Omit<Workload, 'grow'>): Promise<number> {
  const costs: number[] = [];
  for (let round = 0; round < 8; round++) {
    const from = await readCpuMs(cluster);
    await forEach([0, times], 1, operate);
    costs.push(((await readCpuMs(cluster)) - from) / times);
  }
  return Math.min(...costs);
}

function judge(rig: Rig, [baseMs, otherMs]: readonly [number, number]): void {
  const rounded = (value: number): number => Number(value.toPrecision(3));
  rig.note({ cpuMs: [rounded(baseMs), rounded(otherMs)], factor: rounded(otherMs / baseMs) });
  assert.ok(otherMs <= factorMax * baseMs, `the CPU time rises from ${rounded(baseMs)} to ${rounded(otherMs)} ms`);
}

async function compare(rig: Rig, count: number, workload: Workload): Promise<void> {
  await workload.grow([0, count]);
  // Cold code would make the small store dear, and so hide the growth.
  await forEach([0, 40 * workload.times], 1, workload.operate);
  const baseMs = await measureCost(workload);

  await workload.grow([count, 10 * count]);
  judge(rig, [baseMs, await measureCost(workload)]);
}

/** One server, because the fixed cost of replication would hide the growth. */
async function openStore(rig: Rig) {
  const cluster = await rig.fresh({ role: 'kv', size: 1, isQuiet: true });
  return { cluster, kv: kvOf(rig, cluster) };
}

const oneFileServer = { role: 'dfs', size: 1, isQuiet: true, config: { dfs: { replicas: 1 } } } as const;

async function keys(rig: Rig, count: number): Promise<void> {
  const { cluster, kv } = await openStore(rig);
  const operate = async (): Promise<void> => {
    await kv.put('key/0000500/new', 'v');
    assert.equal((await kv.list({ prefix: 'key/0000500' })).length, 2);
    await kv.delete('key/0000500/new');
  };
  await compare(rig, count, { cluster, grow: (range) => putKeys(kv, 'key/', range), operate, times: 40 });
}

async function holders(rig: Rig, count: number): Promise<void> {
  const { cluster, kv } = await openStore(rig);
  const operate = async (): Promise<void> => (await kv.lock('report')).close();
  // Each holder leaves a deleted key below the name. To take the lock so often would take minutes.
  const grow = async (range: readonly [number, number]): Promise<void> => {
    await putKeys(kv, 'report/', range);
    await kv.delete({ prefix: 'report/' });
  };
  await compare(rig, count, { cluster, grow, operate, times: 30 });
}

async function prefixWatches(rig: Rig, count: number): Promise<void> {
  const { cluster, kv } = await openStore(rig);
  const watcher = kvOf(rig, cluster);
  const grow = async ([from, to]: readonly [number, number]): Promise<void> => {
    for (let index = from; index < to; index++) {
      watcher
        .watch({ prefix: `watched/${index}/` })
        .next()
        .catch(() => {});
    }
    await until(async () => (await watchesAt(cluster))[0] === to, 'all watches have begun', 120_000);
  };
  await compare(rig, count, { cluster, grow, operate: () => kv.put('watched/5x', 'v'), times: 100 });
}

/** A daily schedule that is not due during the soak, in UTC and in zones from -5 to +9 hours. */
const idleCron = `0 ${(new Date().getUTCHours() + 14) % 24} * * *`;
const zones = ['Europe/Berlin', 'America/New_York', 'Asia/Tokyo', 'Europe/London', 'America/Sao_Paulo'];

async function jobRuns(rig: Rig, count: number): Promise<void> {
  const { cluster, kv } = await openStore(rig);
  const jobs = openJobs(kv);
  rig.defer(() => jobs.close());
  let run = Promise.withResolvers<void>();
  jobs.schedule('measured', { cron: idleCron }, () => {});
  jobs.on('ended', () => run.resolve());

  const operate = async (): Promise<void> => {
    run = Promise.withResolvers();
    await Promise.all([run.promise, changeJob(kv, 'measured', 'run')]);
  };
  const grow = async ([from, to]: readonly [number, number]): Promise<void> => {
    for (let index = from; index < to; index++) jobs.schedule(`idle-${index}`, { cron: idleCron }, () => {});
    await jobs.ready();
  };
  await compare(rig, count, { cluster, grow, operate, times: 10 });
}

async function scrape(rig: Rig, count: number): Promise<void> {
  const costWith = async (timeZones: readonly string[]): Promise<number> => {
    const { cluster, kv } = await openStore(rig);
    const jobs = openJobs(kv);
    for (let index = 0; index < count; index++) {
      const cron = idleCron.replace('0', String(index % 60));
      jobs.schedule(`job-${index}`, { cron, timeZone: timeZones[index % timeZones.length] }, () => {});
    }
    await jobs.ready().finally(() => jobs.close());
    await kv.close();

    const operate = async (): Promise<void> => {
      const text = await (await fetch(`http://${cluster.addresses('http')[0]}/metrics`)).text();
      assert.ok(text.includes(`"job-${count - 1}"`), 'the metrics lack the last job');
    };
    await forEach([0, 10], 1, operate);
    return measureCost({ cluster, operate, times: 3 });
  };
  judge(rig, [await costWith(['UTC']), await costWith(zones)]);
}

async function rooms(rig: Rig, count: number): Promise<void> {
  const cluster = await rig.fresh({ role: 'chat', size: 1, isQuiet: true });
  const chat = await connectChatClient(rig, cluster);
  const grow = (range: readonly [number, number]) =>
    forEach(range, 64, (index) => chat.join(`room-${index}`).then(() => chat.send(`room-${index}`, 'first')));
  const operate = async (): Promise<void> => {
    await chat.send('room-0', 'hello');
    assert.equal((await chat.history('room-1')).length, 1);
  };
  await compare(rig, count, { cluster, grow, operate, times: 40 });
}

async function files(rig: Rig, count: number): Promise<void> {
  const cluster = await rig.fresh(oneFileServer);
  const dfs = dfsOf(rig, cluster);
  const put = (name: string) => dfs.put(name, Buffer.from('small'));
  const grow = (range: readonly [number, number]) => forEach(range, 128, (index) => put(`files/${index}/a`));
  const operate = async (): Promise<void> => {
    await put('files/500/b');
    await dfs.read('files/500/b');
    assert.equal((await dfs.list('files/500/')).files.length, 2);
  };
  await compare(rig, count, { cluster, grow, operate, times: 40 });
}

async function uploads(rig: Rig, count: number): Promise<void> {
  const cluster = await rig.fresh(oneFileServer);
  const bucket = await openBucket(cluster, 'uploads', '--quota', '1GB');
  const begin = async (index: number): Promise<void> => {
    const query = { uploadId: await bucket.begin(`unfinished-${index}`), partNumber: '1' };
    await bucket.send('PUT', `unfinished-${index}`, { query, body: 'part' });
  };
  const operate = () => bucket.send('PUT', 'small', { body: 'small' });
  await compare(rig, count, { cluster, grow: (range) => forEach(range, 8, begin), operate, times: 30 });
}

export const costParts: readonly Part[] = [
  { name: 'cost/keys', run: (rig) => keys(rig, 20_000) },
  { name: 'cost/holders', run: (rig) => holders(rig, 4_500) },
  { name: 'cost/watches', run: (rig) => prefixWatches(rig, 5_000) },
  { name: 'cost/jobs', run: (rig) => jobRuns(rig, 100) },
  { name: 'cost/rooms', run: (rig) => rooms(rig, 2_000) },
  { name: 'cost/files', run: (rig) => files(rig, 5_000) },
  { name: 'cost/uploads', run: (rig) => uploads(rig, 100) },
  { name: 'cost/scrape', run: (rig) => scrape(rig, 1_000) },
];
