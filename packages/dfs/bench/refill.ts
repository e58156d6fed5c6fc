// How fast a file server with an emptied disk gets its replicas back, beside a plain copy of the same files with `tar` and `sync`:
// npm run bench -- refill [--turns 5] [--large 16] [--small 20000] [--json]
// The time runs from the moment at which the server has joined until every file has three replicas.
import { execFile } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs, promisify } from 'node:util';
import { figureOf, inTurns, tableText, turnOptions, type Figure } from '@grp/testkit/bench/turns';
import { contentOf, mebibyte, measureRate, withBench, type Bench, type Cluster } from './dfs-cluster.ts';

const { values } = parseArgs({
  options: {
    ...turnOptions,
    /** The numbers of files of 64 MiB and of 4 KiB. */
    large: { type: 'string', default: '16' },
    small: { type: 'string', default: '20000' },
  },
});
const shell = (script: string, ...args: readonly string[]) => promisify(execFile)('sh', ['-c', script, 'sh', ...args]);

await withBench(async (bench) => {
  const table: Figure[] = [];
  const [large, small] = [Number(values.large), Number(values.small)];
  if (large > 0) {
    const what = `Files: refill a server with ${large} files of 64 MiB`;
    const turns = await measure(bench, large, 64 * mebibyte);
    table.push(figureOf({ what, unit: 'MB/s' }, turns, (seconds) => (large * 64 * mebibyte) / 1e6 / seconds));
  }
  if (small > 0) {
    const what = `Files: refill a server with ${small.toLocaleString('en-US')} files of 4 KiB`;
    table.push(figureOf({ what, unit: '/s' }, await measure(bench, small, 4_096), (seconds) => small / seconds));
  }
  console.log(values.json ? JSON.stringify({ schema: 'grp.bench.refill/1', table }) : tableText(table));
});

/** The seconds of each turn. */
async function measure({ folder, startCluster }: Bench, count: number, bytes: number) {
  const cluster = await startCluster();
  const [from, to] = [join(folder, `from-${bytes}`), join(folder, 'to')];
  mkdirSync(from);
  await measureRate({ atOnce: bytes > mebibyte ? 1 : 64, count }, async (index) => {
    await cluster.client.put(`file/${index}`, contentOf(bytes));
    await writeFile(join(from, String(index)), contentOf(bytes));
  });
  await cluster.idle();
  await shell('sync -f "$1"', from);
  const copy = async (): Promise<number> => {
    mkdirSync(to);
    const startedAt = performance.now();
    await shell('tar -b 2048 -C "$1" -c . | tar -b 2048 -B -C "$2" -x && sync -f "$2"', from, to);
    const seconds = (performance.now() - startedAt) / 1_000;
    rmSync(to, { recursive: true });
    await shell('sync -f "$1"', from);
    return seconds;
  };
  const turns = await inTurns(Number(values.turns), {
    grp: () => refill(cluster),
    tar: values.alone ? undefined : copy,
  });
  await cluster.stop();
  return turns;
}

async function refill({ client, empty, idle }: Cluster): Promise<number> {
  const incarnation = async () => (await client.servers()).servers.find(({ id }) => id === 'n3')?.incarnation;
  const former = await incarnation();
  await empty();
  while ((await incarnation()) === former) await pause(20);
  const startedAt = performance.now();
  await idle();
  return (performance.now() - startedAt) / 1_000;
}
