// What `openKv({ thread: true })` gives and costs:
// `npm run bench -- thread [--parts busy,memory] [--blocks 300,1000] [--settle 120] [--turns 5] [--alone] [--json]`
//   busy    Three programs each put 50 times a second. One after the other blocks its event loop, once in 2 s. The figure is
//           the p99 of the puts of the other two, beside programs without a thread, and beside programs that use etcd.
//   memory  The resident memory of an idle program with the built packages, after `--settle` seconds.
// `embedded` and `million` have the other rows of the thread.
// Exit code 8: there was an election, the p99 is above that of etcd by more than a quarter, or the thread takes more than 40 MB.
import { execFile } from 'node:child_process';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { percentile } from '@grp/host/internal';
import { atLeast, atMost, report, round } from '@grp/testkit/bench/measuring';
import { figureOf, inTurns, median, ratioOf, turnOptions, type Figure } from '@grp/testkit/bench/turns';
import { startEtcdCallers, startGroup, type Program } from './embedding-group.ts';

const { values } = parseArgs({
  options: {
    ...turnOptions,
    parts: { type: 'string', default: 'busy,memory' },
    blocks: { type: 'string', default: '300,1000' },
    /** After a start, Node.js frees memory for up to two minutes. */
    settle: { type: 'string', default: '120' },
    dir: { type: 'string', default: tmpdir() },
  },
});
const plan = {
  parts: values.parts.split(','),
  blocksMs: values.blocks.split(',').map(Number),
  settleMs: Number(values.settle) * 1_000,
  turns: Number(values.turns),
};
if (!plan.parts.every((part) => ['busy', 'memory'].includes(part))) {
  throw new Error(`--parts takes busy, memory, not ${values.parts}`);
}
const peer = 'etcd3 on etcd';
const run = promisify(execFile);

/** Each program blocks once. Returns the p99 of the others. */
async function busyTurn({ all }: { readonly all: readonly Program[] }, blockMs: number): Promise<number> {
  const tookMs: number[] = [];
  for (const busy of all) {
    const ask = async (one: Program) =>
      one.ask('paced', { forMs: 1_000 + Math.max(1_000, blockMs), blockMs: one === busy ? blockMs : 0 });
    const responses = await Promise.all(all.map(ask));
    tookMs.push(...responses.flatMap((response, at) => (all[at] === busy ? [] : response.tookMs)));
  }
  return percentile(tookMs, 0.99);
}

async function measureBusy(folder: string) {
  await using stack = new AsyncDisposableStack();
  const etcd = values.alone ? undefined : await startEtcdCallers(folder, stack);
  const plain = values.alone ? undefined : stack.use(await startGroup(folder, { opener: 'openKv' }));
  const own = stack.use(await startGroup(folder, { opener: 'openKv with a thread' }));
  for (const { all } of [own, plain, etcd].flatMap((side) => side ?? [])) {
    await Promise.all(all.map((one) => one.ask('calls', { call: 'put', forMs: 2_000 })));
  }
  const fetchTerm = async (): Promise<number> => (await own.leader.ask('status')).term;
  const firstTerm = await fetchTerm();
  const table: Figure[] = [];
  for (const blockMs of plan.blocksMs) {
    const turns = await inTurns(plan.turns, {
      grp: () => busyTurn(own, blockMs),
      [peer]: etcd && (() => busyTurn(etcd, blockMs)),
      'no thread': plain && (() => busyTurn(plain, blockMs)),
    });
    const what = `In the process, with a thread: put while another program blocks for ${blockMs.toLocaleString('en-US')} ms, p99`;
    table.push(figureOf({ what, unit: 'ms', isLessBetter: true }, turns, (p99Ms) => p99Ms));
  }
  const ratios = table.flatMap((figure) => {
    const theirs = figure.peers?.[peer];
    return atLeast(`${figure.what}, beside etcd`, 0.8, theirs && ratioOf(figure, theirs));
  });
  const elections = (await fetchTerm()) - firstTerm;
  const what = 'In the process, with a thread: elections while programs block';
  return {
    promises: [...ratios, ...atMost(what, 0, elections)],
    table: [...table, { what, unit: '', grp: [elections] }],
  };
}

const idleProgram = `
import { openKv } from '@grp/kv-server';
const [dataDir, thread, settleMs] = JSON.parse(process.argv[1]);
const kv = await openKv({ bind: '127.0.0.1:0', dataDir, thread });
await kv.put('a', 'b');
await new Promise((resolve) => setTimeout(resolve, settleMs));
console.log(process.memoryUsage.rss());
await kv.close();`;

/** From sources, each thread would also need memory for removing the types. */
async function measureMemory(folder: string) {
  const cwd = join(import.meta.dirname, '..');
  await run(process.execPath, ['scripts/run.mjs', 'pack', 'kv-server', '--to', folder], { cwd: join(cwd, '../..') });
  const megabytes = async (thread: boolean, turn: number): Promise<number> => {
    const given = JSON.stringify([join(folder, `idle-${thread}-${turn}`), thread, plan.settleMs]);
    const { stdout } = await run(process.execPath, ['--input-type=module', '-e', idleProgram, given], { cwd });
    return Number(stdout) / 1_000_000;
  };
  // These turns only wait, so they run at the same time.
  const turnsOf = (thread: boolean) =>
    Promise.all(Array.from({ length: plan.turns }, (_, turn) => megabytes(thread, turn)));
  const [grp, without] = await Promise.all([turnsOf(true), turnsOf(false)]);
  const what = 'Memory: idle program with openKv and a thread';
  return {
    promises: atMost(`${what}, more than without, MB`, 40, round(median(grp) - median(without), 1)),
    table: [{ what, unit: 'MB', isLessBetter: true, grp, peers: { 'no thread': without } }],
  };
}

await report({ name: 'thread', isJson: values.json, dir: values.dir, plan }, async (folder) => {
  const parts = [
    ...(plan.parts.includes('busy') ? [await measureBusy(folder)] : []),
    ...(plan.parts.includes('memory') ? [await measureMemory(folder)] : []),
  ];
  return { promises: parts.flatMap(({ promises }) => promises), table: parts.flatMap<Figure>(({ table }) => table) };
});
