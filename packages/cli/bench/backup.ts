// The backup and the restore of files on three nodes, beside `rclone sync` with its defaults through their S3 port:
// npm run bench -- backup [--turns 5] [--small 20000] [--large 1024] [--command FILE] [--json]
// `--large` is the size of one file in MiB. A run with half of it shows whether memory grows with the content.
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { DfsClient } from '@grp/dfs/node';
import { atMost, isInstalled, report, round } from '@grp/testkit/bench/measuring';
import { packedCommand } from '@grp/testkit/bench/packed-command';
import { figureOf, inTurns, median, turnOptions, type Figure, type Turns } from '@grp/testkit/bench/turns';
import { until } from '@grp/testkit/until';
import { killClusterNow } from '../src/commands/cluster/control.ts';
import { readState } from '../src/client/cluster-state.ts';

const { values } = parseArgs({
  options: {
    ...turnOptions,
    small: { type: 'string', default: '20000' },
    large: { type: 'string', default: '1024' },
    command: { type: 'string' },
  },
});
const plan = { turns: Number(values.turns), small: Number(values.small), large: Number(values.large) };
const hasRclone = !values.alone && isInstalled('rclone');
const mebibyte = 1_048_576;
const putsAtOnce = 128;
/** With twice the content, garbage collections alone can move the peak by this factor. */
const growthMax = 1.3;
const run = promisify(execFile);

interface Setup {
  readonly folder: string;
  readonly command: string;
}

/** Files of equal length. Each has `pieces` times `pieceBytes`. */
interface Content {
  readonly count: number;
  readonly pieces: number;
  readonly pieceBytes: number;
}

type Cost = Awaited<ReturnType<typeof measureCost>>;

interface Turn {
  readonly restore: Cost;
  readonly backup: Cost;
  /** The highest peak of a node. */
  readonly nodeMegabytes: number;
}

/** The peak of the resident memory; 0: the process has ended. */
async function peakMegabytes(pid: number | undefined): Promise<number> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '');
  return (Number(/VmHWM:\s*(\d+)/.exec(status)?.[1] ?? 0) * 1_024) / 1e6;
}

async function measureCost(program: string, args: readonly string[], env = process.env) {
  const startedAt = performance.now();
  const running = run(program, args, { env });
  let megabytes = 0;
  const note = (peak: number): void => void (megabytes = Math.max(megabytes, peak));
  const watch = setInterval(() => void peakMegabytes(running.child.pid).then(note), 50);
  const { stdout } = await running.finally(() => clearInterval(watch));
  return { seconds: (performance.now() - startedAt) / 1_000, megabytes, stdout };
}

/** Three new nodes. */
async function openCluster({ folder, command }: Setup) {
  const dir = mkdtempSync(join(folder, 'cluster-'));
  const grp = (...args: string[]) => measureCost(process.execPath, [command, ...args, '--dir', dir]);
  const kill = (): void => killClusterNow(dir);
  process.prependListener('exit', kill);
  await grp('cluster', 'up', '-n', '3', '--role', 'dfs', '--base-port', '0', '--detach');

  const nodes = (await readState(dir))?.nodes ?? [];
  const client = new DfsClient({ servers: nodes.map(({ ports }) => `127.0.0.1:${ports['dfs']}`) });
  const settle = async (): Promise<void> => {
    await until(async () => (await client.repairStatus()).idle, 'all replicas', 300_000);
    await run('sync');
  };
  return {
    dir,
    grp,
    client,
    s3: `http://127.0.0.1:${nodes[0]?.ports['s3']}`,
    async turn(fill: () => Promise<Cost>, save: () => Promise<Cost>): Promise<Turn> {
      await settle();
      const restore = await fill();
      await settle();
      const backup = await save();
      return {
        restore,
        backup,
        nodeMegabytes: Math.max(...(await Promise.all(nodes.map(({ pid }) => peakMegabytes(pid))))),
      };
    },
    async [Symbol.asyncDispose]() {
      await client.close();
      process.off('exit', kill);
      kill();
      rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
    },
  };
}

/** The same content as a directory, and as a backup. */
async function prepared(setup: Setup, { count, pieces, pieceBytes }: Content) {
  await using cluster = await openCluster(setup);
  const files = mkdtempSync(join(setup.folder, 'files-'));
  const pieceOf = (name: number): Buffer => {
    const piece = randomBytes(pieceBytes);
    appendFileSync(join(files, String(name)), piece);
    return piece;
  };
  const piecesOf = async function* (name: number) {
    for (let index = 0; index < pieces; index++) yield pieceOf(name);
  };

  await cluster.grp('dfs', 'bucket', 'bench', '--owner', 'bench');
  let next = 0;
  const fill = async (): Promise<void> => {
    for (let name = next++; name < count; name = next++) {
      await cluster.client.put(`bench/${name}`, pieces === 1 ? pieceOf(name) : piecesOf(name));
    }
  };
  await Promise.all(Array.from({ length: putsAtOnce }, fill));

  await cluster.grp('dfs', 'backup', `${files}.backup`);
  return { files, backup: `${files}.backup` };
}

async function grpTurn(setup: Setup, backup: string): Promise<Turn> {
  await using cluster = await openCluster(setup);
  return await cluster.turn(
    () => cluster.grp('dfs', 'restore', backup),
    () => cluster.grp('dfs', 'backup', join(cluster.dir, 'saved')),
  );
}

/** rclone does less: it takes no instant, and does not fsync what it saves. */
async function rcloneTurn(setup: Setup, files: string): Promise<Turn> {
  await using cluster = await openCluster(setup);
  const key = JSON.parse((await cluster.grp('dfs', 'key', 'bench', '--json')).stdout) as { id: string; secret: string };
  const env = {
    PATH: process.env['PATH'],
    HOME: cluster.dir,
    RCLONE_S3_PROVIDER: 'Other',
    RCLONE_S3_ENDPOINT: cluster.s3,
    RCLONE_S3_ACCESS_KEY_ID: key.id,
    RCLONE_S3_SECRET_ACCESS_KEY: key.secret,
  };
  return await cluster.turn(
    () => measureCost('rclone', ['sync', files, ':s3:bench'], env),
    () => measureCost('rclone', ['sync', ':s3:bench', join(cluster.dir, 'saved')], env),
  );
}

async function measure(setup: Setup, content: Content, withRclone: boolean): Promise<Turns<Turn>> {
  if (content.count * content.pieces === 0) return {};
  const { files, backup } = await prepared(setup, content);
  return inTurns(plan.turns, {
    grp: () => grpTurn(setup, backup),
    'rclone sync': withRclone ? () => rcloneTurn(setup, files) : undefined,
  });
}

function timesOf(content: string, turns: Turns<Turn>): readonly Figure[] {
  return (['backup', 'restore'] as const).map((step) =>
    figureOf(
      { what: `Files: ${step} of ${content}`, unit: 's', isLessBetter: true },
      turns,
      (turn) => turn[step].seconds,
    ),
  );
}

const peaks: Readonly<Record<string, (turn: Turn) => number>> = {
  'grp dfs backup': ({ backup }) => backup.megabytes,
  'grp dfs restore': ({ restore }) => restore.megabytes,
  'a node': ({ nodeMegabytes }) => nodeMegabytes,
};

await report({ name: 'backup', isJson: values.json, dir: tmpdir(), plan }, async (folder) => {
  const setup = { folder, command: values.command ?? packedCommand(folder) };
  const small = await measure(setup, { count: plan.small, pieces: 1, pieceBytes: 4_096 }, hasRclone);
  const large = await measure(setup, { count: 1, pieces: plan.large, pieceBytes: mebibyte }, hasRclone);
  const half = await measure(setup, { count: 1, pieces: plan.large, pieceBytes: mebibyte / 2 }, false);

  const peakMegabytesOf = Object.entries(peaks).map(([of, peakOf]) => {
    const peakIn = ({ grp }: Turns<Turn>) => grp && Math.round(median(grp.map(peakOf)));
    return { of, small: peakIn(small), half: peakIn(half), large: peakIn(large) };
  });
  return {
    peakMegabytesOf,
    promises: peakMegabytesOf.flatMap((peak) =>
      atMost(
        `memory of ${peak.of} with twice the content, times`,
        growthMax,
        peak.large && peak.half && round(peak.large / peak.half, 2),
      ),
    ),
    table: [
      ...timesOf(`${plan.small.toLocaleString('en-US')} files of 4 KiB`, small),
      ...timesOf(`one file of ${plan.large.toLocaleString('en-US')} MiB`, large),
    ],
  };
});
