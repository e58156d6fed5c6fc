// One caller in a program that has a server inside, beside a program that uses etcd through the npm package `etcd3`:
// `npm run bench -- embedded [--rows put,get,lock,thread-put,thread-get,propose] [--seconds 0.4] [--warm-up 5]
//   [--turns 5] [--alone] [--json]`
// Each system has three servers in processes of their own. Where grp's caller is on the leader or on a follower, that of
// etcd is connected to it. grp has a cluster key, and etcd uses TLS.
import { tmpdir } from 'node:os';
import { parseArgs } from 'node:util';
import { report } from '@grp/testkit/bench/measuring';
import { figureOf, inTurns, turnOptions, type Figure } from '@grp/testkit/bench/turns';
import { startEtcdCallers, startGroup, type Program } from './embedding-group.ts';

const allRows = {
  put: { opener: 'openKv', call: 'put', title: 'put' },
  get: { opener: 'openKv', call: 'get', title: 'get' },
  lock: { opener: 'openKv', call: 'lock', title: 'lock and unlock' },
  'thread-put': { opener: 'openKv with a thread', call: 'put', title: 'put' },
  'thread-get': { opener: 'openKv with a thread', call: 'get', title: 'get' },
  propose: { opener: 'openRaft', call: 'put', title: 'propose' },
} as const;
const places = { leader: 'the leader', follower: 'a follower' } as const;
type Callers = Readonly<Record<keyof typeof places, Program>>;

const { values } = parseArgs({
  options: {
    ...turnOptions,
    rows: { type: 'string', default: Object.keys(allRows).join(',') },
    seconds: { type: 'string', default: '0.4' },
    'warm-up': { type: 'string', default: '5' },
    dir: { type: 'string', default: tmpdir() },
  },
});
const plan = { turns: Number(values.turns), seconds: Number(values.seconds), warmUp: Number(values['warm-up']) };
const rows = values.rows.split(',').map((name) => {
  if (!Object.hasOwn(allRows, name)) throw new Error(`--rows takes ${Object.keys(allRows).join(', ')}, not ${name}`);
  return allRows[name as keyof typeof allRows];
});

/** V8 needs thousands of calls to compile their code. */
async function warmUp(callers: Callers | undefined, call: string, seconds: number): Promise<void> {
  const both = callers === undefined ? [] : [callers.leader, callers.follower];
  await Promise.all(both.map((one) => one.ask('calls', { call, forMs: seconds * 1_000 })));
}

await report({ name: 'embedded', isJson: values.json, dir: values.dir, plan }, async (folder) => {
  await using stack = new AsyncDisposableStack();
  const etcd = values.alone ? undefined : await startEtcdCallers(folder, stack);
  await warmUp(etcd, 'put', plan.warmUp);
  const table: Figure[] = [];
  for (const [opener, own] of Map.groupBy(rows, (row) => row.opener)) {
    await using group = await startGroup(folder, { opener });
    await warmUp(group, 'put', plan.warmUp);
    for (const { call, title } of own) {
      for (const callers of [group, etcd]) await warmUp(callers, call, plan.warmUp / 5);
      for (const place of ['leader', 'follower'] as const) {
        const turnOf = (callers: Callers) => () => callers[place].ask('calls', { call, forMs: plan.seconds * 1_000 });
        const turns = await inTurns(plan.turns, { grp: turnOf(group), 'etcd3 on etcd': etcd && turnOf(etcd) });
        const what = `In the process: ${opener}, ${title} on ${places[place]}, latency`;
        table.push(figureOf({ what, unit: 'ms', isLessBetter: true }, turns, ({ p50Ms }) => p50Ms));
      }
    }
    await group.checkLeader();
  }
  return { promises: [], table };
});
