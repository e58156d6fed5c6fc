// What a node takes: `npm run bench -- node [--keys 100000] [--files 100000] [--turns 5] [--json]`. It measures the start of the packed
// command, the disk space of an idle raft group after ten restarts, three idle nodes with the key-value store beside etcd, and
// then with very many keys, and three with very many small files. `--files 0` measures only the keys, and with `--objects COUNT`
// also the start of a file server with so many objects. `--command FILE` measures this installed `grp` instead.
// The nodes have a cluster key, and etcd uses TLS.
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { systemClock } from '@grp/core';
import { openLog } from '@grp/storage';
import { nodeDisk } from '@grp/storage/node';
import { writeKeyFile } from '@grp/testkit/bench/encryption';
import { startEtcd } from '@grp/testkit/bench/etcd';
import { readCpuSeconds } from '@grp/testkit/bench/measuring';
import { packedCommand } from '@grp/testkit/bench/packed-command';
import { figureOf, inTurns, tableText, turnOptions, type Figure, type Sides } from '@grp/testkit/bench/turns';
import { manyAtOnce, putFiles, putKeys, residentMegabytes, startCluster, type LocalCluster } from './local-cluster.ts';

const { values } = parseArgs({
  options: {
    ...turnOptions,
    keys: { type: 'string', default: '100000' },
    files: { type: 'string', default: '100000' },
    objects: { type: 'string', default: '0' },
    command: { type: 'string' },
  },
});
const [keyCount, fileCount, objectCount] = [Number(values.keys), Number(values.files), Number(values.objects)];
const turns = Number(values.turns);
const starts = 20;
/** Where memory is not measured, a fill need not be gentle. */
const hurriedAtOnce = 512;
const megabyte = 1_000_000;
/** After a start, Node.js frees memory for up to two minutes. */
const settleMs = 120_000;
const idleMs = 3_000;
const idlePercentMax = 15;

const folder = mkdtempSync(join(tmpdir(), 'grp-bench-node-'));
const keyFile = writeKeyFile(folder);
const table: Figure[] = [];
try {
  const command = values.command ?? packedCommand(folder);
  if (fileCount === 0) await measureKeys(command);
  else {
    table.push(await startFigure(command));
    // The idle nodes settle while the other rows are measured.
    await inCluster(command, 'kv', async ({ pids }) => {
      const etcd = values.alone ? undefined : await startEtcd(3, folder);
      const settled = setTimeout(settleMs);
      // These turns only wait, so they run at the same time.
      const disk = await Promise.all(Array.from({ length: turns }, idleDiskMegabytes));
      table.push({ what: 'Disk: idle raft group after 10 restarts', unit: 'MB', isLessBetter: true, grp: disk });
      await measureKeys(command);
      const what = `Memory: node with ${fileCount.toLocaleString('en-US')} files`;
      await measureSides([{ what, unit: 'MB' }], { grp: () => inCluster(command, 'swim,dfs', memoryWithFiles) });
      await settled;
      const idle = 'idle node with the key-value store';
      const quantities = [
        { what: `Memory: ${idle}`, unit: 'MB' },
        { what: `CPU: ${idle}`, unit: '%' },
        { what: `Memory: ${idle}, private`, unit: 'MB' },
      ];
      await measureSides(quantities, {
        grp: () => watchIdle(pids),
        etcd: etcd && (() => watchIdle(etcd.pids)),
      });
      await etcd?.stop();
    });
  }
  if (objectCount > 0) await inCluster(command, 'swim,dfs', measureObjects);
} finally {
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
}
console.log(values.json ? JSON.stringify({ schema: 'grp.bench.node/2', table }) : tableText(table));

/** Adds rows. A turn returns one value for each of them, of which less is better. */
async function measureSides(
  quantities: readonly Pick<Figure, 'what' | 'unit'>[],
  sides: Sides<readonly number[]>,
): Promise<void> {
  const results = await inTurns(turns, sides);
  for (const [index, quantity] of quantities.entries()) {
    table.push(figureOf({ ...quantity, isLessBetter: true }, results, (result) => result[index] as number));
  }
}

async function startFigure(command: string): Promise<Figure> {
  const timed = (args: readonly string[]) => async (): Promise<number> => {
    const startedAt = performance.now();
    execFileSync(process.execPath, args, { stdio: 'ignore' });
    return performance.now() - startedAt;
  };
  const results = await inTurns(starts, { grp: timed([command, '--version']), 'node -e 0': timed(['-e', '0']) });
  return figureOf({ what: 'Start: grp --version', unit: 'ms', isLessBetter: true }, results, (tookMs) => tookMs);
}

async function idleDiskMegabytes(): Promise<number> {
  const path = mkdtempSync(join(folder, 'idle-'));
  for (let life = 1; life <= 10; life++) {
    const disk = nodeDisk(path);
    const log = await openLog({ disk, clock: systemClock() });
    const isDurable = new Promise<void>((done) => log.on(({ type }) => (type === 'durable' ? done() : undefined)));
    log.append([{ index: life, term: life, payload: new Uint8Array(20) }], new Uint8Array([life]));
    await isDurable;
    await setTimeout(200); // meanwhile it prepares what it needs next
    await log.close();
    disk.close();
  }
  const bytes = readdirSync(path, { recursive: true, encoding: 'utf8' })
    .map((name) => statSync(join(path, name)))
    .reduce((sum, { blocks }) => sum + blocks * 512, 0);
  return bytes / megabyte;
}

async function inCluster<Result>(
  command: string,
  role: string,
  measure: (cluster: LocalCluster) => Promise<Result>,
): Promise<Result> {
  using cluster = await startCluster(command, folder, { role, size: 3, keyFile });
  return await measure(cluster);
}

/** The memory, the share of a core that a node uses on average, and the private memory. */
async function watchIdle(pids: readonly number[]): Promise<readonly number[]> {
  const [before, from] = [readCpuSeconds(pids), performance.now()];
  await setTimeout(idleMs);
  const share = ((readCpuSeconds(pids) - before) * 1_000) / (performance.now() - from) / pids.length;
  return [residentMegabytes(pids), share * 100, Math.max(...pids.map(privateMegabytes))];
}

/** The memory of a process without the pages of its binary and libraries, which processes share. */
function privateMegabytes(pid: number): number {
  return (Number(/RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) * 1_024) / megabyte;
}

async function untilEachIsIdle(pids: readonly number[]): Promise<void> {
  for (;;) {
    const usages = await Promise.all(pids.map((pid) => watchIdle([pid])));
    if (usages.every(([, percent = 0]) => percent <= idlePercentMax)) return;
  }
}

/** Writes the keys in transactions of 100. Then one server crashes and starts again. */
async function measureKeys(command: string): Promise<void> {
  const what = `node with ${keyCount.toLocaleString('en-US')} keys`;
  const quantities = [
    { what: `Memory: ${what}`, unit: 'MB' },
    { what: `Start: ${what}`, unit: 's' },
  ];
  const grp = (): Promise<readonly number[]> =>
    inCluster(command, 'kv', async (cluster) => {
      await putKeys(cluster, keyCount);
      return [residentMegabytes(cluster.pids), await restartSeconds(cluster)];
    });
  await measureSides(quantities, { grp });
}

/** From the start of the first node after a crash until it is ready. */
async function restartSeconds({ grp, http }: LocalCluster): Promise<number> {
  await grp('cluster', 'kill', 'n1');
  const from = performance.now();
  await grp('cluster', 'restart', 'n1');
  // The command returns before the node has read its log.
  while (!(await fetch(`${http}/readyz`)).ok) await setTimeout(20);
  return (performance.now() - from) / 1_000;
}

/** Stores files with the names and attributes of S3 objects. In each turn, one server crashes and starts again. */
async function measureObjects(cluster: LocalCluster): Promise<void> {
  const client = cluster.connectFiles();
  const put = (number: number): Promise<unknown> => {
    // In 7,300 directories in turn, so that the names do not arrive in their order.
    const name = `bucket/${2_000 + (number % 20)}/${Math.floor(number / 20) % 365}/${String(number).padStart(9, '0')}`;
    const attributes = JSON.stringify({ e: randomBytes(16).toString('hex'), t: 'image/jpeg' });
    return client.put(name, randomBytes(100), { keep: 1, attributes });
  };
  await manyAtOnce(objectCount, put, hurriedAtOnce);
  const what = `Start: node with ${objectCount.toLocaleString('en-US')} objects`;
  const grp = async (): Promise<readonly number[]> => {
    // After a start, a server reports its replicas, and then all write a snapshot. Wait for the restarted server too.
    // If it crashed before its snapshot, each turn would replay the reports of all earlier turns.
    while ((await client.repairStatus().catch(() => undefined))?.idle !== true) await setTimeout(200);
    await untilEachIsIdle(await cluster.currentPids());
    return [await restartSeconds(cluster)];
  };
  await measureSides([{ what, unit: 's' }], { grp });
  await client.close();
}

async function memoryWithFiles(cluster: LocalCluster): Promise<readonly number[]> {
  await putFiles(cluster, fileCount);
  return [residentMegabytes(cluster.pids)];
}
