// How fast the balancer fills a fourth file server, beside the repair of a server whose disk was replaced, and how long a
// client waits for its puts and gets during each:
// npm run bench -- new-server [--turns 5] [--files 2500] [--kilobytes 200] [--json]
// The time runs from the moment at which the server has joined until nothing is left to copy or move. The client writes all
// the while, so the master throttles both kinds of copies as it would in production.
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { percentile } from '@grp/testkit/bench/measuring';
import { figureOf, inTurns, tableText, turnOptions } from '@grp/testkit/bench/turns';
import type { RepairStatus } from '../src/model.ts';
import { contentOf, measureRate, withBench, type Bench, type Cluster } from './dfs-cluster.ts';

const { values } = parseArgs({
  options: {
    ...turnOptions,
    files: { type: 'string', default: '2500' },
    /** The size of each file, up to 1,000. */
    kilobytes: { type: 'string', default: '200' },
  },
});
const [files, bytes] = [Number(values.files), 1_000 * Number(values.kilobytes)];
const pollMs = 20;
/** The client pauses this long after each pair of a put and a get. */
const clientPauseMs = 20;

interface Turn {
  readonly megabytesPerSecond: number;
  readonly putMs: readonly number[];
  readonly getMs: readonly number[];
}

await withBench(async (bench) => {
  const turns = await inTurns(Number(values.turns), {
    grp: () => measure(bench, 'n4'),
    repair: values.alone ? undefined : () => measure(bench, 'n3'),
  });
  const what = `Files: fill a new server, ${files.toLocaleString('en-US')} files of ${values.kilobytes} KB`;
  const table = [figureOf({ what, unit: 'MB/s' }, turns, (turn) => turn.megabytesPerSecond)];
  for (const call of ['put', 'get'] as const) {
    for (const [name, share] of Object.entries({ median: 0.5, p99: 0.99 })) {
      const quantity = { what: `Files: ${call} while a new server is filled, ${name}`, unit: 'ms', isLessBetter: true };
      table.push(figureOf(quantity, turns, (turn) => percentile(turn[`${call}Ms`], share)));
    }
  }
  console.log(values.json ? JSON.stringify({ schema: 'grp.bench.new-server/1', table }) : tableText(table));
});

/** Stores the files in a new cluster. Then it either replaces the disk of n3, or adds n4. */
async function measure({ startCluster, signal }: Bench, node: 'n3' | 'n4'): Promise<Turn> {
  const cluster = await startCluster();
  const { client } = cluster;
  await measureRate({ atOnce: 16, count: files }, (index) => client.put(`file/${index}`, contentOf(bytes)));
  await cluster.idle();

  const until = async (holds: (status: RepairStatus) => boolean): Promise<RepairStatus> => {
    for (; ; await pause(pollMs, undefined, { signal })) {
      const status = await client.repairStatus().catch(() => undefined);
      if (status !== undefined && holds(status)) return status;
    }
  };
  const serverIn = ({ servers }: RepairStatus) => servers.find(({ id }) => id === node);
  const before = await client.repairStatus();
  if (node === 'n3') await cluster.empty();
  else cluster.add();
  await until((status) => serverIn(status)?.incarnation !== serverIn(before)?.incarnation);

  const startedAt = performance.now();
  const stopClient = startClient(cluster);
  const end = await until((status) => {
    // The balancer knows of a server from its first heartbeat, which reports its free space.
    const isHeard = (serverIn(status)?.freeBytes ?? Infinity) < Number.MAX_SAFE_INTEGER;
    return isHeard && status.idle && status.movesRemaining === undefined;
  });
  const seconds = (performance.now() - startedAt) / 1_000;
  const latencies = await stopClient();
  await cluster.stop();

  const copiedBytes = node === 'n3' ? files * bytes : end.copyBytesDone - before.copyBytesDone;
  return { megabytesPerSecond: copiedBytes / 1e6 / seconds, ...latencies };
}

/** Puts new files and gets old ones, one at a time. The returned function stops that, and gives the latencies. */
function startClient({ client }: Cluster): () => Promise<Pick<Turn, 'putMs' | 'getMs'>> {
  const latencies = { putMs: [] as number[], getMs: [] as number[] };
  const stopped = new AbortController();
  const time = async (samples: number[], call: () => Promise<unknown>): Promise<void> => {
    const from = performance.now();
    await call();
    samples.push(performance.now() - from);
  };
  const run = async (): Promise<void> => {
    for (let index = 0; !stopped.signal.aborted; index++) {
      await time(latencies.putMs, () => client.put(`new/${index}`, contentOf(bytes)));
      await time(latencies.getMs, () => client.read(`file/${Math.floor(Math.random() * files)}`));
      await pause(clientPauseMs);
    }
  };
  const running = run();
  // A failure is thrown when the client is stopped. Until then it must not end the process, which would leave the nodes running.
  running.catch(() => undefined);
  return async () => {
    stopped.abort();
    await running;
    return latencies;
  };
}
