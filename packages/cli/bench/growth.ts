// How the cost of two tasks grows with the data of a node. A small and a large store take turns.
// `npm run bench -- growth [--parts restore,keys,files] [--restored 100000] [--listed 1000000] [--turns 5] [--command FILE] [--json]`
//   restore      `grp restore` of `--restored` keys and as many files, and the node's first start, beside a tenth of them
//   keys, files  a page of the console from the middle of `--listed` entries, beside 1,000 entries
// Exit code 8: the large restore takes more than 12 times as long, or the large store's page more than 1.25 times.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { atMost, report, round } from '@grp/testkit/bench/measuring';
import { packedCommand } from '@grp/testkit/bench/packed-command';
import { timeCalls } from '@grp/testkit/bench/timing';
import { inTurns, median, turnOptions } from '@grp/testkit/bench/turns';
import { measureStart, putFiles, putKeys, startCluster } from './local-cluster.ts';

const { values } = parseArgs({
  options: {
    ...turnOptions,
    parts: { type: 'string', default: 'restore,keys,files' },
    restored: { type: 'string', default: '100000' },
    listed: { type: 'string', default: '1000000' },
    command: { type: 'string' },
  },
});
const plan = { turns: Number(values.turns), restored: Number(values.restored), listed: Number(values.listed) };
const role = 'swim,kv,dfs';
const filesAtOnce = 512;
const pageSize = 25;

interface Setup {
  readonly command: string;
  readonly folder: string;
  readonly stack: DisposableStack;
}

/** Prepares a store with `count` entries. Returns the function that measures one turn, in ms. */
type Prepare = (setup: Setup, count: number) => Promise<() => Promise<number>>;

const prepareRestore: Prepare = async ({ command, folder }, count) => {
  using cluster = await startCluster(command, folder, { role, size: 1 });
  await Promise.all([putKeys(cluster, count), putFiles(cluster, count, filesAtOnce)]);
  const [backup, dataDir] = [mkdtempSync(join(folder, 'backup-')), join(folder, 'restored')];
  await cluster.grp('backup', backup);
  return async () => {
    rmSync(dataDir, { recursive: true, force: true });
    const startedAt = performance.now();
    execFileSync(process.execPath, [command, 'restore', backup, '--data-dir', dataDir, '--name', 'n1']);
    const restoreMs = performance.now() - startedAt;
    return restoreMs + (await measureStart(command, ['--role', role, '--data-dir', dataDir])).tookMs;
  };
};

/** Repeats a request of `console/src/live/data.ts` for a second, and returns its median time. */
async function timePage(url: string, field: 'kvs' | 'files', body?: object): Promise<number> {
  const request = body && {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  };
  const read = async (): Promise<void> => {
    const page = (await (await fetch(url, request)).json()) as Record<string, readonly unknown[] | undefined>;
    if (page[field]?.length !== pageSize) throw new Error(`not a full page: ${JSON.stringify(page)}`);
  };
  return (await timeCalls(read, 1_000)).p50Ms;
}

const prepareKeys: Prepare = async ({ command, folder, stack }, count) => {
  const cluster = stack.use(await startCluster(command, folder, { role, size: 1 }));
  await putKeys(cluster, count);
  const range = { key: btoa('key/5'), rangeEnd: btoa('\0'), limit: String(pageSize) };
  return () => timePage(`${cluster.http}/v1/kv/range`, 'kvs', range);
};

const prepareFiles: Prepare = async ({ command, folder, stack }, count) => {
  const cluster = stack.use(await startCluster(command, folder, { role, size: 1 }));
  await putFiles(cluster, count, filesAtOnce);
  return () => timePage(`${cluster.http}/v1/dfs/ls?after=small/5&limit=${pageSize}`, 'files');
};

const { restored, listed } = plan;
const parts = {
  restore: {
    what: 'Restore: # keys and files',
    prepare: prepareRestore,
    sizes: [restored, restored / 10],
    timesMax: 12,
  },
  keys: { what: 'Console: page of # keys', prepare: prepareKeys, sizes: [listed, 1_000], timesMax: 1.25 },
  files: { what: 'Console: page of # files', prepare: prepareFiles, sizes: [listed, 1_000], timesMax: 1.25 },
} as const;

async function measure(name: string, command: string, folder: string) {
  if (!Object.hasOwn(parts, name)) throw new Error(`--parts takes ${Object.keys(parts).join(', ')}, not ${name}`);
  const { what, prepare, sizes, timesMax } = parts[name as keyof typeof parts];
  using stack = new DisposableStack();
  const setup = { command, folder, stack };
  const sides = { large: await prepare(setup, sizes[0]), small: await prepare(setup, sizes[1]) };
  await inTurns(1, sides);
  const { large = [], small = [] } = await inTurns(plan.turns, sides);
  const title = what.replace('#', sizes[0].toLocaleString('en-US'));
  const peer = sizes[1].toLocaleString('en-US');
  return {
    figure: { what: title, unit: 'ms', isLessBetter: true, grp: large, peers: { [peer]: small } },
    promises: atMost(`${title}: times as long as with ${peer}`, timesMax, round(median(large) / median(small), 2)),
  };
}

await report({ name: 'growth', isJson: values.json, dir: tmpdir(), plan }, async (folder) => {
  const command = values.command ?? packedCommand(folder);
  const results = [];
  for (const name of values.parts.split(',')) results.push(await measure(name, command, folder));
  return { promises: results.flatMap(({ promises }) => promises), table: results.map(({ figure }) => figure) };
});
