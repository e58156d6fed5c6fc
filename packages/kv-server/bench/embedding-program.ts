// A program with one server of `openKv` or `openRaft` inside; forked by `embedding-group.ts`.
import { openRaft } from '@grp/raft';
import { respondWith } from '@grp/testkit/bench/measuring';
import { pacedCalls, sendAtRate, timeCalls, watchEventLoop, type Pace } from '@grp/testkit/bench/timing';
import { openKv } from '../src/open-kv.ts';
import { busyKey, value, type Responses, type ProgramPlan } from './embedding-group.ts';
import { asking, probe, statusOf } from './probe-role.ts';

const plan = JSON.parse(process.argv[2] ?? '{}') as ProgramPlan;
const key = `key-${process.pid}`;

async function withRaft({ name: id, addresses: servers, dataDir, keyFile }: ProgramPlan): Promise<void> {
  const items = new Map<string, string>();
  const stateMachine = {
    apply: (command: { readonly key: string; readonly value: string }) => items.set(command.key, command.value).size,
    snapshot: () => [...items],
    restore(saved: readonly (readonly [string, string])[]) {
      items.clear();
      for (const item of saved) items.set(...item);
    },
  };
  const server = await openRaft({ id, servers, dataDir, keyFile, stateMachine });
  respondWith({
    status: () => statusOf(server.raft),
    calls: ({ forMs }: { readonly forMs: number }) => timeCalls(() => server.propose({ key, value }), forMs),
  });
}

async function withKv({ opener, name, addresses, dataDir, keyFile, isNew, snapshotBytes }: ProgramPlan): Promise<void> {
  const kv = await openKv({
    name,
    bind: addresses[name],
    join: Object.values(addresses),
    dataDir,
    keyFile,
    roles: [probe()],
    thread: opener === 'openKv with a thread',
    ...(isNew === true ? { neverVote: true } : { expect: 3 }),
    ...(snapshotBytes !== undefined && { raft: { snapshotBytes } }),
  });
  const calls = {
    put: () => kv.put(key, value),
    get: () => kv.get(key),
    lock: async () => (await kv.lock(`lock-${process.pid}`)).release(),
  };
  let stop: (() => Promise<Responses['stop']>) | undefined;
  await calls.put();
  respondWith({
    status: asking('status'),
    tls: asking('tls'),
    calls: ({ call, forMs }: { readonly call: keyof typeof calls; readonly forMs: number }) =>
      timeCalls(calls[call], forMs),
    start({ perSecond, keyCount }: { readonly perSecond: number; readonly keyCount: number }) {
      const stopWrites = sendAtRate(perSecond, (number) => kv.put(busyKey(number, keyCount), value));
      const stopWatch = watchEventLoop();
      stop = async () => ({ delay: stopWatch(), writes: await stopWrites() });
      return {};
    },
    stop: async () => ({ ...(await stop?.()) }),
    paced: (fields: Pace) => pacedCalls(calls.put, fields),
    snapshot: asking('snapshot'),
    scrub: asking('scrub'),
    verify: asking('verify'),
    remove: asking('remove'),
  });
}

await (plan.opener === 'openRaft' ? withRaft(plan) : withKv(plan));
