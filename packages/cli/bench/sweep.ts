// Times everything once that has no benchmark of its own: `npm run bench -- sweep [--only WORDS] [--command FILE] [--json]`.
//
// Each command that handles a number of things, each page's main request and each package's main calls run on a small input,
// and on one a hundred times larger. A row has the CPU time of all processes, so it needs no idle machine. Beside it is its
// "floor": the same work through the fastest interface. For a call that is that interface, the floor is a hundred times the
// small input, which shows whether the cost grows faster than the input. The node is one process with a cluster key.
import { readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { parseArgs } from 'node:util';
import { writeKeyFile } from '@grp/testkit/bench/encryption';
import { readCpuSeconds, report } from '@grp/testkit/bench/measuring';
import { packedCommand } from '@grp/testkit/bench/packed-command';
import { turnOptions, type Figure } from '@grp/testkit/bench/turns';
import { startCluster } from './local-cluster.ts';
import { libraryTopics } from './sweep-libraries.ts';
import { storeTopics, type Topic, type Work } from './sweep-stores.ts';

const { values } = parseArgs({
  options: { ...turnOptions, command: { type: 'string' }, only: { type: 'string', default: '' } },
});
const factor = 100;

/** The CPU time of this process, of its children that have ended, and of the nodes. */
function cpuMs(nodes: readonly number[]): number {
  // After the command's name, the fields 13 and 14 are the user and system time of the children, in ticks of 10 ms.
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ')[1]?.split(' ') ?? [];
  const { user, system } = process.cpuUsage();
  return 10 * (Number(fields[13]) + Number(fields[14])) + (user + system) / 1_000 + 1_000 * readCpuSeconds(nodes);
}

async function measure(nodes: readonly number[], run: () => Promise<unknown>): Promise<number> {
  const before = cpuMs(nodes);
  await run();
  return cpuMs(nodes) - before;
}

/** Runs the works of a topic on both sizes. `startMs` is the cost of a command that does next to nothing. */
async function sweep({ things, smallCount, worksFor }: Topic, nodes: readonly number[], startMs: number) {
  const rows: Figure[] = [];
  const smallMs = new Map<string, number>();
  for (const count of [smallCount, smallCount * factor]) {
    const tookMs = new Map<string, number>();
    const floorOf = ({ name, floor }: Work): Readonly<Record<string, readonly number[]>> => {
      if (floor !== undefined) {
        return { [floor]: [(tookMs.get(floor) ?? NaN) + (name.startsWith('grp ') ? startMs : 0)] };
      }
      return count === smallCount ? {} : { [`${factor} times the small input`]: [factor * (smallMs.get(name) ?? NaN)] };
    };
    const works = worksFor(count);
    for (const { name, prepare, run } of works) {
      await prepare?.();
      tookMs.set(name, await measure(nodes, run));
    }
    for (const work of works) {
      const what = `Sweep: ${work.name}, ${count.toLocaleString('en-US')} ${things}, CPU`;
      rows.push({ what, unit: 'ms', isLessBetter: true, grp: [tookMs.get(work.name) ?? NaN], peers: floorOf(work) });
    }
    for (const [name, ms] of tookMs) smallMs.set(name, ms);
  }
  return rows;
}

await report({ name: 'sweep', isJson: values.json, dir: tmpdir(), plan: { factor } }, async (folder) => {
  const command = values.command ?? packedCommand(folder);
  const keyFile = writeKeyFile(folder);
  const node = {
    role: 'swim,kv,dfs,chat',
    size: 1,
    keyFile,
    flags: ['--dfs-replicas', '1', '--chat-open-registration'],
  };
  using cluster = await startCluster(command, folder, node);
  await using stack = new AsyncDisposableStack();
  const { topics, start } = await storeTopics({ command, cluster, folder, keyFile, stack });
  await start(); // fills the cache of compiled code
  const startMs = await measure(cluster.pids, start);

  const table: Figure[] = [];
  for (const topic of [...topics, ...libraryTopics(folder, keyFile)]) {
    if (values.only.split(',').some((word) => topic.things.includes(word))) {
      table.push(...(await sweep(topic, cluster.pids, startMs)));
    }
  }
  return { promises: [], table };
});
