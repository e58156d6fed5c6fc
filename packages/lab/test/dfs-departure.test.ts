// An operator gives up one disk after the other, each as soon as the store allows it, while clients write.
import { below, chance, pick } from '@grp/core/internal';
import { missingCopies, writeQuorumOf, type Departure, type Intent } from '@grp/dfs/internal';
import { expect, test } from 'vitest';
import { DfsNode } from '../src/dfs/node.ts';
import { DfsRun } from '../src/dfs/run.ts';

/** How the operator decides. `joined` is the mistake of taking a server that has joined for one that has its copies. */
type Method = 'retire' | 'discard-disk' | 'new-disk' | 'joined';

/** The repair is slow, as in every large store. */
const master = { copiesMax: 1, retryMs: 200 };
const diskFaults = { slowMs: 25 };

function operate(method: Method, { seed, nodeCount, replicas }: { seed: number; nodeCount: number; replicas: number }) {
  const stages = new Map<string, 'moving' | 'closed'>();
  const retirement = (name: string) => stages.get(name);
  const run = new DfsRun({ seed, nodeCount, replicas, master, retirement, files: 24, clientCount: 2, pauseMs: 60 });
  const { world, random, servers } = run;
  const nodeOf = (name: string | undefined): DfsNode | undefined => {
    const app = name !== undefined && world.state(name) === 'running' ? world.node(name) : undefined;
    return app instanceof DfsNode ? app : undefined;
  };
  /** Lets time pass, with new leaders and false suspicions, until the condition holds. */
  const until = (holds: () => boolean): void => {
    for (const deadline = world.now + 60_000; !holds(); world.runFor(20 + below(random, 40))) {
      if (world.now > deadline) throw new Error(`seed ${seed}: the store never lets the operator go on`);
      if (chance(random, 0.02)) run.handOver(pick(random, servers) as string);
      if (chance(random, 0.01)) run.suspected.add(pick(random, servers) as string);
      else if (chance(random, 0.15)) run.suspected.clear();
    }
  };
  /** Returns in the moment of the response that allows it. */
  const untilAllowed = (node: string, intent: Intent, allows: (departure: Departure) => boolean): void => {
    let isAllowed = false;
    until(() => {
      nodeOf(run.leader())?.answer({ kind: 'repair-status', node, intent }, (reply) => {
        isAllowed ||= reply.kind === 'repair-status-reply' && reply.departure !== undefined && allows(reply.departure);
      });
      for (let ms = 0; ms < 60; ms += 2) if (!isAllowed) world.runFor(2);
      return isAllowed;
    });
  };
  const copiesWithout = (name: string, blob: string): number =>
    run.truth.state.inline.get(blob) === undefined
      ? servers.filter((one) => one !== name && run.disk(one).hasGood(blob)).length
      : replicas;

  world.runFor(2_000);
  for (const name of servers) run.disk(name).trouble = diskFaults;
  let fewestCopies = Infinity;
  for (const name of servers.slice(0, 3)) {
    if (method === 'retire') {
      stages.set(name, 'moving');
      world.at(world.now + below(random, 300), () => stages.set(name, 'closed'));
      untilAllowed(name, method, ({ versions, isClosed }) => versions === 0 && isClosed);
      // Puts continue until the platform stops the server.
      world.runFor(below(random, 300));
    } else if (method === 'discard-disk') untilAllowed(name, method, ({ versions }) => versions === 0);
    for (const blob of run.truth.state.blobs.keys()) fewestCopies = Math.min(fewestCopies, copiesWithout(name, blob));
    const life = run.truth.state.servers.get(name)?.life;
    run.crash(name, 'host');
    run.disk(name).wipe();
    stages.delete(name);
    world.runFor(below(random, 400));
    run.restart(name);
    until(() => {
      const state = nodeOf(name)?.meta.state;
      const own = state?.servers.get(name);
      if (state === undefined || own === undefined || own.life === life) return false;
      const missing = missingCopies(state, name, own.incarnation);
      return method === 'new-disk' ? missing?.versions === 0 && missing.lost === 0 : missing !== undefined;
    });
    run.inspect();
  }
  const { violations } = run.finish();
  return { violations: [...new Set(violations.map(({ checker }) => checker))], fewestCopies };
}

const seeds = Array.from({ length: Number(process.env['GRP_SEEDS'] ?? 2) }, (_, index) => index + 1);

test.each([
  ['new-disk', 3, 3],
  ['discard-disk', 3, 3],
  ['discard-disk', 4, 2],
] as const)(
  'disks that are replaced by the rule %s lose no file (%i servers, %i replicas)',
  (method, nodeCount, replicas) => {
    for (const seed of seeds) {
      expect({ seed, ...operate(method, { seed, nodeCount, replicas }) }).toMatchObject({ seed, violations: [] });
    }
  },
);

test('disks that are replaced as soon as the last server has joined lose files', () => {
  const loses = (seed: number) =>
    operate('joined', { seed, nodeCount: 3, replicas: 3 }).violations.includes('acknowledged is kept');
  expect([1, 2, 3, 4, 5].some(loses)).toBe(true);
});

test.each([
  [4, 3],
  [3, 1],
])(
  'when a server has retired, the others have a majority of all copies (%i servers, %i replicas)',
  (nodeCount, replicas) => {
    for (const seed of seeds) {
      const { violations, fewestCopies } = operate('retire', { seed, nodeCount, replicas });
      expect({ seed, violations }).toEqual({ seed, violations: [] });
      expect(fewestCopies).toBeGreaterThanOrEqual(writeQuorumOf(replicas));
    }
  },
);
