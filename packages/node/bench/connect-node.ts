// The files of `connectNode`, beside `DfsClient`, which talks to the file server directly:
// `npm run bench -- connect-node [--seconds 0.5] [--turns 5] [--alone] [--json]`
// The node and each client are processes of their own, with a cluster key. Each stream gets a new client, whose peak memory
// must not depend on the length of the file.
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { BenchProcess, freePorts, report } from '@grp/testkit/bench/measuring';
import type { Durations } from '@grp/testkit/bench/timing';
import { figureOf, inTurns, turnOptions, type Figure } from '@grp/testkit/bench/turns';
import type { Calls, ProgramPlan } from './connect-node-program.ts';

type Program = BenchProcess<{
  readonly ready: object;
  readonly calls: Durations;
  readonly stream: { readonly peakBytes: number };
}>;

const mebibyte = 1_048_576;
const sizes = { '4 KiB': 4_096, '128 MiB': 128 * mebibyte };
const streamSizes = { '100 MiB': 100 * mebibyte, '1 GiB': 1_024 * mebibyte };

const { values } = parseArgs({
  options: { ...turnOptions, seconds: { type: 'string', default: '0.5' }, dir: { type: 'string', default: tmpdir() } },
});
const plan = { turns: Number(values.turns), seconds: Number(values.seconds) };

await report({ name: 'connect-node', isJson: values.json, dir: values.dir, plan }, async (folder) => {
  const [keyFile, dataDir] = [join(folder, 'cluster.key'), join(folder, 'data')];
  writeFileSync(keyFile, randomBytes(32).toString('base64'), { mode: 0o600 });
  const [port] = (await freePorts(1, 10)) as [number];
  await using stack = new AsyncDisposableStack();
  const start = async (way: ProgramPlan['way']): Promise<Program> => {
    const own: ProgramPlan = { way, keyFile, dataDir, port };
    const program: Program = new BenchProcess(new URL('./connect-node-program.ts', import.meta.url), own);
    await stack.adopt(program, () => program.end()).response('ready');
    return program;
  };
  await start('node');
  const sides = new Map([['grp', await start('connectNode')]]);
  if (!values.alone) sides.set('DfsClient', await start('DfsClient'));

  const table: Figure[] = [];
  for (const [size, bytes] of Object.entries(sizes)) {
    for (const call of ['put', 'read'] as const) {
      const calls: Calls = { call, bytes, forMs: plan.seconds * 1_000 };
      for (const program of sides.values()) await program.ask('calls', calls);
      const runs = [...sides].map(([name, program]) => [name, () => program.ask('calls', calls)] as const);
      const turns = await inTurns(plan.turns, Object.fromEntries(runs));
      const what = `Files through connectNode: ${call} of ${size}, latency`;
      table.push(figureOf({ what, unit: 'ms', isLessBetter: true }, turns, ({ p50Ms }) => p50Ms));
    }
  }
  for (const [size, bytes] of Object.entries(streamSizes)) {
    const turns = await inTurns(1, { grp: async () => (await start('connectNode')).ask('stream', { bytes }) });
    const what = `Files through connectNode: peak memory for a put and a get of ${size} as streams`;
    table.push(figureOf({ what, unit: 'MB', isLessBetter: true }, turns, ({ peakBytes }) => peakBytes / 1e6));
  }
  return { promises: [], table };
});
