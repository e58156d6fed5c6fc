// Keys and files through `openNode`, beside the separate openers:
// `npm run bench -- open-node [--ways plain,thread] [--servers 3] [--seconds 0.4] [--warm-up 2] [--turns 5] [--alone]
//   [--json]`
// Each side has programs in processes of their own, with a cluster key. A turn takes the mean of their median latencies,
// so it does not matter which of them leads.
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { BenchProcess, freePorts, report } from '@grp/testkit/bench/measuring';
import type { Durations } from '@grp/testkit/bench/timing';
import { figureOf, inTurns, turnOptions, type Figure } from '@grp/testkit/bench/turns';
import type { Call, Opener, ProgramPlan } from './open-node-program.ts';

type Program = BenchProcess<{ readonly ready: object; readonly calls: Durations }>;

const calls: readonly Call[] = ['kv put', 'kv get', 'put of 4 KiB', 'read of 4 KiB', 'put of 1 MiB', 'read of 1 MiB'];
/** `openDfs` has no thread, so the way with a thread has a second peer, whose files are on the thread too. */
const peersOf: Readonly<Record<string, readonly Opener[]>> = {
  plain: ['openKv and openDfs'],
  thread: ['openKv and openDfs', 'openKv with dfs() and DfsClient'],
};
/** Room for the ports of two nodes. */
const portCount = 20;

const { values } = parseArgs({
  options: {
    ...turnOptions,
    ways: { type: 'string', default: 'plain,thread' },
    servers: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '0.4' },
    'warm-up': { type: 'string', default: '2' },
    dir: { type: 'string', default: tmpdir() },
  },
});
const plan = {
  servers: Number(values.servers),
  turns: Number(values.turns),
  seconds: Number(values.seconds),
  warmUp: Number(values['warm-up']),
};

async function startSide(
  stack: AsyncDisposableStack,
  folder: string,
  shared: Pick<ProgramPlan, 'opener' | 'thread' | 'keyFile'>,
): Promise<readonly Program[]> {
  const ports = await freePorts(plan.servers, portCount);
  return Promise.all(
    ports.map(async (port) => {
      const own: ProgramPlan = { ...shared, port, ports, dataDir: join(folder, `${shared.thread}-${port}`) };
      const program: Program = new BenchProcess(new URL('./open-node-program.ts', import.meta.url), own);
      await stack.adopt(program, () => program.end()).response('ready');
      return program;
    }),
  );
}

async function latencyOf(programs: readonly Program[], call: Call, seconds: number): Promise<number> {
  const forMs = (seconds * 1_000) / programs.length;
  let sum = 0;
  for (const program of programs) sum += (await program.ask('calls', { call, forMs })).p50Ms;
  return sum / programs.length;
}

await report({ name: 'open-node', isJson: values.json, dir: values.dir, plan }, async (folder) => {
  const keyFile = join(folder, 'cluster.key');
  writeFileSync(keyFile, randomBytes(32).toString('base64'), { mode: 0o600 });
  const table: Figure[] = [];
  for (const way of values.ways.split(',')) {
    const peers = peersOf[way];
    if (peers === undefined) throw new Error(`--ways takes ${Object.keys(peersOf).join(', ')}, not ${way}`);
    const thread = way === 'thread';
    await using stack = new AsyncDisposableStack();
    const sides = new Map([['grp', await startSide(stack, folder, { opener: 'openNode', thread, keyFile })]]);
    for (const opener of values.alone ? [] : peers) {
      sides.set(opener, await startSide(stack, folder, { opener, thread, keyFile }));
    }

    for (const call of calls) {
      for (const programs of sides.values()) await latencyOf(programs, call, plan.warmUp);
      const runs = [...sides].map(([name, programs]) => [name, () => latencyOf(programs, call, plan.seconds)] as const);
      const turns = await inTurns(plan.turns, Object.fromEntries(runs));
      const what = `In the process: openNode${thread ? ' with a thread' : ''}, ${call}, latency`;
      table.push(figureOf({ what, unit: 'ms', isLessBetter: true }, turns, (ms) => ms));
    }
  }
  return { promises: [], table };
});
