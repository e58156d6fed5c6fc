// What years do to three real nodes of each store. Prints one JSON document for each part and store; exit code 8: a check has failed.
//
// full    The nodes have little memory, and the store is filled until it refuses. Then a node gets a snapshot, a host is
//         replaced, and data is deleted.
// steady  The data stays the same. Memory, disk and the time of a start are measured after one round of operations, clients
//         and replaced hosts, and after `--rounds`. Logs and tables are made short, so that the first round fills them.
//
//   npm run soak -- years [--parts full,steady] [--stores kv,chat,dfs,own] [--heap 80] [--rounds 10] [--operations 2000]
//                         [--clients 20] [--hosts 1] [--port 29000]
import { once } from 'node:events';
import { readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { until } from '@grp/testkit/until';
import { Cluster, httpOf, type Host } from './support/platform.ts';
import { forEach, itemsAtOnce, request, stores, type Store, type User } from './support/store-users.ts';
import type { Usage } from './support/usage.ts';

const { values } = parseArgs({
  options: {
    parts: { type: 'string', default: 'full,steady' },
    stores: { type: 'string', default: Object.keys(stores).join() },
    /** In MiB. The node n3 has a tenth less. */
    heap: { type: 'string', default: '80' },
    rounds: { type: 'string', default: '10' },
    /** These three count for each round. */
    operations: { type: 'string', default: '2000' },
    clients: { type: 'string', default: '20' },
    hosts: { type: 'string', default: '1' },
    port: { type: 'string', default: '29000' },
  },
});
const mebibyte = 1_048_576;
const inMiB = (bytes: number): number => Math.round((10 * bytes) / mebibyte) / 10;
const timeoutMs = 60_000;
/** The items of the steady data. */
const itemCount = 2 * itemsAtOnce;
/** By how much a figure may grow: a share, and an amount for what comes in steps, such as the segments of a log. */
const growthMax = { memoryMiB: [0.1, 4], diskMiB: [0.1, 8], startCpuMs: [0.3, 300] } as const;

async function open(store: Store, settings: object, heapOf: (name: string) => number): Promise<Cluster> {
  const usage = new URL('support/usage.ts', import.meta.url).href;
  // Messages and files lie outside the heap, so only a container keeps their stores small.
  const container = (name: string): string =>
    `data:text/javascript,process.constrainedMemory=()=>${(128 + heapOf(name)) * mebibyte}`;
  const cluster = new Cluster({
    role: store.role,
    port: Number(values.port),
    flags: (dir) => ['--config', join(dir, 'node.json')],
    execArgv: (name) => [
      `--max-old-space-size=${heapOf(name)}`,
      '--expose-gc',
      '--import',
      usage,
      '--import',
      container(name),
    ],
  });
  process.stderr.write(`${store.group}: in ${cluster.dir}\n`);
  writeFileSync(join(cluster.dir, 'node.json'), JSON.stringify(settings));
  await cluster.add();
  await Promise.all([cluster.add(), cluster.add()]);
  return cluster;
}

async function readUsage({ child }: Host): Promise<Usage> {
  const response = once(child as NonNullable<typeof child>, 'message', { signal: AbortSignal.timeout(timeoutMs) });
  child?.send('usage');
  return ((await response) as [Usage])[0];
}

/** The use of a limit by the metrics of a node, and whether the node warns of it. */
async function fetchLimit(host: Host, limit: string) {
  const lines = (await (await fetch(`${httpOf(host)}/metrics`)).text()).split('\n');
  const value = (name: string, label: string): number =>
    Number(
      lines
        .find((line) => line.startsWith(`${name}{`) && line.includes(label))
        ?.split(' ')
        .at(-1),
    );
  const [used, max] = [value('grp_node_limit_used', `"${limit}"`), value('grp_node_limit_max', `"${limit}"`)];
  return { used, max, isWarned: value('grp_node_warning', `"${limit}-limit"`) === 1 };
}

async function snapshot(host: Host, { group }: Store): Promise<void> {
  await request(host, 'POST', '/v1/raft/snapshot', { group });
}

/** Writes until the store refuses. */
async function fill(store: Store, user: User, host: Host) {
  let [count, warnedAt] = [0, Infinity];
  for (;;) {
    const refusal = await forEach(count, count + itemsAtOnce, (number) => user.write(number)).catch(
      (cause: unknown) => cause,
    );
    if (refusal !== undefined) return { count, warnedAt, refusal: refusal as Error & { code?: string; hint?: string } };
    count += itemsAtOnce;
    const { used, max, isWarned } = await fetchLimit(host, store.limit);
    if (isWarned) warnedAt = Math.min(warnedAt, used / max);
    if (used > 1.1 * max) throw new Error(`the store has ${used} of ${max} bytes, and does not refuse`);
  }
}

async function full(store: Store) {
  const heap = Number(values.heap);
  const heapOf = (name: string): number => (name === 'n3' ? Math.floor(0.9 * heap) : heap);
  const cluster = await open(store, { host: { raft: { trailingEntries: 0 } } }, heapOf);
  const named = (name: string): Host => cluster.hosts.find((host) => host.name === name) as Host;
  const [first, small] = [named('n1'), named('n3')];
  const user = await store.connect([first]);
  const { count, warnedAt, refusal } = await fill(store, user, first);
  const { used, max } = await fetchLimit(first, store.limit);
  const whenFull = await readUsage(small);
  await user.keepAlive?.();
  await until(
    async () =>
      JSON.stringify(await request(first, 'GET', '/v1/cluster/overview')).includes(`out of room for ${store.limit}`),
    'the console has a finding',
    timeoutMs,
  );

  // The smallest node holds its own full state while it gets that of the leader.
  await user.remove(0, itemsAtOnce);
  await snapshot(small, store);
  await cluster.end(small, 'SIGKILL');
  await forEach(0, itemsAtOnce / 2, (number) => user.write(number));
  for (const host of cluster.hosts) await snapshot(host, store);
  await cluster.start({ ...small, seeds: cluster.seeds() });
  await cluster.add();
  await cluster.remove(named('n2'));
  const { peakBytes } = await readUsage(named('n3'));

  await user.remove(itemsAtOnce, itemsAtOnce * Math.ceil(count / itemsAtOnce / 3));
  await forEach(count + itemsAtOnce, count + 2 * itemsAtOnce, (number) => user.write(number));
  await until(async () => !(await fetchLimit(first, store.limit)).isWarned, 'the warning ends', timeoutMs);
  await user.keepAlive?.();
  await user.close();
  const said = `${refusal.code}: ${refusal.message} ${refusal.hint}`;
  const problems = [
    refusal.code !== store.refusal && 'the refusal has another code',
    !said.includes('memory of n3') && 'the refusal does not name the smallest node',
    !(warnedAt < 0.9) && 'no warning came before 90 %',
    !(Math.abs(used / max - 1) < 0.02) && 'the metrics do not show a full store',
  ];
  const memory = { liveMiB: inMiB(whenFull.liveBytes), peakMiB: inMiB(Math.max(whenFull.peakBytes, peakBytes)) };
  const figures = { heapMiB: heapOf('n3'), items: count, stateMiB: inMiB(used), ...memory };
  return { cluster, problems, figures: { ...figures, warnedAtPercent: Math.round(100 * warnedAt), said } };
}

function sumBytes(folder: string): number {
  const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((one) => one.isFile());
  const readSize = (file: string): number => statSync(file, { throwIfNoEntry: false })?.size ?? 0;
  return files.reduce((sum, { parentPath, name }) => sum + readSize(join(parentPath, name)), 0);
}

/** The node n1 runs all the time, so that it has everything that piles up. A start is that of another node. */
async function measure(cluster: Cluster, store: Store) {
  const [first, other] = cluster.hosts as [Host, Host];
  await sleep(3_000); // leases end, and deleted content goes
  for (const host of [first, other]) await snapshot(host, store);
  const { liveBytes } = await readUsage(first);
  const diskMiB = inMiB(sumBytes(join(cluster.dir, first.name)));
  await cluster.end(other, 'SIGKILL');
  const again = { ...other, seeds: cluster.seeds() };
  await cluster.start(again);
  return { memoryMiB: inMiB(liveBytes), diskMiB, startCpuMs: Math.round((await readUsage(again)).cpuMs) };
}

async function steady(store: Store) {
  const raft = { snapshotEntries: 1_000, snapshotBytes: 2 * mebibyte, trailingEntries: 100, cacheBytesMax: 262_144 };
  const host = { raft, raftLog: { segmentBytes: 4 * mebibyte, cacheBytesMax: 262_144 }, historyBytesMax: 65_536 };
  const own = Object.keys(store.shortTables).length === 0 ? {} : { [store.role]: { limits: store.shortTables } };
  const cluster = await open(store, { host, ...own }, () => Number(values.heap));
  const [rounds, operations, clients] = [Number(values.rounds), Number(values.operations), Number(values.clients)];
  const samples: Awaited<ReturnType<typeof measure>>[] = [];
  for (let round = 0; round < rounds; round++) {
    const user = await store.connect(cluster.hosts);
    for (let done = 0; done < operations; done += itemCount) {
      if (store.isAppending === true && round + done > 0) await user.remove(0, itemCount);
      await forEach(0, itemCount, (number) => user.write(number));
    }
    for (let number = 0; number < clients; number++) await user.visit(round * clients + number);
    await user.close();
    for (let count = 0; count < Number(values.hosts); count++) {
      await cluster.add();
      await cluster.remove(cluster.hosts[1] as Host);
    }
    if (round === 0 || round === rounds - 1) samples.push(await measure(cluster, store));
  }
  const [before, after = before] = samples as [(typeof samples)[number], (typeof samples)[number]?];
  const problems = Object.entries(growthMax).map(([name, [share, amount]]) => {
    const figure = name as keyof typeof growthMax;
    return after[figure] > before[figure] * (1 + share) + amount && `${name} has grown`;
  });
  const totals = { operations: rounds * operations, clients: rounds * clients, hosts: rounds * Number(values.hosts) };
  return { cluster, problems, figures: { ...totals, afterOneRound: before, atTheEnd: after } };
}

for (const part of values.parts.split(',')) {
  for (const name of values.stores.split(',')) {
    const [run, store] = [{ full, steady }[part], stores[name]];
    if (run === undefined || store === undefined) throw new Error(`There is no part ${part} for a store ${name}.`);
    const { cluster, figures, problems: checks } = await run(store);
    for (const host of cluster.hosts) await cluster.end(host, 'SIGKILL');
    const problems = checks.filter((problem) => problem !== false);
    console.log(JSON.stringify({ part, store: name, ...figures, problems }));
    if (problems.length === 0) rmSync(cluster.dir, { recursive: true });
    else process.exitCode = 8;
  }
}
