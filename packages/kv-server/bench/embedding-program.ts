// A program with one server of `openKv` or `openRaft` inside; forked by `embedding-group.ts`.
import type { Clock } from '@grp/core';
import { defineRole, type RoleContext } from '@grp/host';
import type { HostedGroup } from '@grp/host/raft';
import type { Raft } from '@grp/raft';
import { openRaft } from '@grp/raft/node';
import { answerWith } from '@grp/testkit/bench/measuring';
import { sendAtRate, timeCalls, watchEventLoop } from '@grp/testkit/bench/timing';
import { openKv } from '../src/open-kv.ts';
import { busyKey, value, type Answers, type ProgramPlan } from './embedding-group.ts';

const plan = JSON.parse(process.argv[2] ?? '{}') as ProgramPlan;
const key = `key-${process.pid}`;

function statusOf(raft: Raft): Answers['status'] {
  const { id, role, term, commitIndex, appliedIndex, snapshotIndex } = raft.status();
  return { id, leads: role === 'leader', term, commitIndex, appliedIndex, snapshotIndex };
}

async function withRaft({ name: id, addresses: servers, dataDir }: ProgramPlan): Promise<void> {
  const items = new Map<string, string>();
  const stateMachine = {
    apply: (command: { readonly key: string; readonly value: string }) => items.set(command.key, command.value).size,
    snapshot: () => [...items],
    restore(saved: readonly (readonly [string, string])[]) {
      items.clear();
      for (const item of saved) items.set(...item);
    },
  };
  const server = await openRaft({ id, servers, dataDir, stateMachine });
  answerWith({
    status: () => statusOf(server.raft),
    calls: ({ forMs }: { readonly forMs: number }) => timeCalls(() => server.propose({ key, value }), forMs),
  });
}

/**
 * A server scrubs once an hour, and has no command for it. So this takes over that timer. The returned function fires it,
 * and resolves when the pass has ended, which is when the server sets the timer again.
 */
function scrubbingOnDemand(clock: Clock): () => Promise<void> {
  const wakeAt = clock.wakeAt.bind(clock);
  let begin: (() => void) | undefined;
  let onEnd = (): void => {};
  const ownWakeAt: Clock['wakeAt'] = (at, callback) => {
    const isOfScrub = at - clock.now() > 600_000 && new Error('who asks').stack?.includes('scrubber') === true;
    if (!isOfScrub) return wakeAt(at, callback);
    begin = callback;
    onEnd();
    return () => {};
  };
  Object.assign(clock, { wakeAt: ownWakeAt });
  return () =>
    new Promise((resolve) => {
      if (begin === undefined) throw new Error('the server has set no timer for its scrub');
      onEnd = resolve;
      begin();
    });
}

async function withKv({ name, addresses, dataDir, isNew, snapshotBytes }: ProgramPlan): Promise<void> {
  let inside!: { readonly context: RoleContext; readonly scrub: () => Promise<void> };
  const probe = defineRole({
    name: 'probe',
    summary: 'Gives the benchmark the raft group of the store',
    open(context) {
      inside = { context, scrub: scrubbingOnDemand(context.clock) };
      return {};
    },
  });
  const kv = await openKv({
    name,
    bind: addresses[name],
    join: Object.values(addresses),
    dataDir,
    roles: [probe()],
    ...(isNew === true ? { neverVote: true } : { expect: 3 }),
    ...(snapshotBytes !== undefined && { raft: { snapshotBytes } }),
  });
  const { raft, overseer, keeper } = inside.context.host.groups()[0] as HostedGroup;
  const calls = {
    put: () => kv.put(key, value),
    get: () => kv.get(key),
    lock: async () => (await kv.lock(`lock-${process.pid}`)).release(),
  };
  let stop: (() => Promise<Answers['stop']>) | undefined;
  await calls.put();
  answerWith({
    status: () => statusOf(raft),
    calls: ({ call, forMs }: { readonly call: keyof typeof calls; readonly forMs: number }) =>
      timeCalls(calls[call], forMs),
    start({ perSecond, keyCount }: { readonly perSecond: number; readonly keyCount: number }) {
      const stopWrites = sendAtRate(perSecond, (number) => kv.put(busyKey(number, keyCount), value));
      const stopWatch = watchEventLoop();
      stop = async () => ({ delay: stopWatch(), writes: await stopWrites() });
      return {};
    },
    stop: async () => ({ ...(await stop?.()) }),
    snapshot() {
      raft.snapshot();
      return statusOf(raft);
    },
    scrub: () => inside.scrub().then(() => statusOf(raft)),
    verify: () => overseer.check.verify(),
    remove: ({ id }: { readonly id: string }) => keeper.changeByOperator([{ type: 'remove', id }], {}).then(() => ({})),
  });
}

await (plan.opener === 'openKv' ? withKv(plan) : withRaft(plan));
