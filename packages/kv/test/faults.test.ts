// Three processes with faults: what clients see is linearizable, watches are whole and in order, and a lock has one holder. Each
// checker also finds a mistake that is planted.
import type { Random } from '@grp/core';
import { below, chance } from '@grp/core/internal';
import { OperationHistory } from '@grp/sim';
import { checkLinearizability, registerModel } from '@grp/sim/checkers';
import { expect, test } from 'vitest';
import type { Version } from '../src/store.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { Group, type GroupOptions, type Mistakes, type Process } from './group.ts';

interface RunOptions {
  readonly seed: number;
  readonly mistakes?: Mistakes;
  /** The clock of the server that ends leases runs this much faster. */
  readonly fastLeader?: number;
  /** A watcher continues so many revisions behind the last that it has seen. */
  readonly resumesBehind?: number;
}

interface Report {
  readonly problems: readonly string[];
  readonly counts: Readonly<Record<string, number>>;
}

const durationMs = 12_000;

async function run({ seed, mistakes = {}, fastLeader = 1, resumesBehind = 1 }: RunOptions): Promise<Report> {
  const problems: string[] = [];
  const counts: Record<string, number> = { locked: 0, written: 0, restarts: 0, watched: 0 };
  const count = (what: string): void => void (counts[what] = (counts[what] ?? 0) + 1);
  const seen = new Map<string, { next: number; received: string[] }>();
  const history = new OperationHistory(() => group.world.now);
  let tokenMax = 0;

  const use = async ({ kv, host }: Process, random: Random): Promise<void> => {
    for (let number = 0; ; number++) {
      await sleep(host, below(random, 60));
      const key = `r/${below(random, 3)}`;
      const process = `${host.name}${host.incarnation}`;
      const value = `${process}:${number}`;
      if (chance(random, 0.5)) {
        const operation = history.begin({ process, f: 'read', key });
        await kv.get(key).then(
          (entry) => operation.ok(entry?.value ?? null),
          () => operation.fail(),
        );
      } else {
        const operation = history.begin({ process, f: 'write', key, value });
        await kv.put(key, value).then(
          () => operation.ok(),
          () => operation.info(),
        );
        count('written');
      }
    }
  };

  /** Does the job whenever it has the lock; each piece of work carries the fencing token. */
  const work = async ({ kv, host }: Process, random: Random): Promise<void> => {
    for (;;) {
      try {
        const lock = await kv.lock('job', { ttlMs: 2_000 });
        count('locked');
        const until = host.clock.now() + below(random, 1_500);
        while (lock.isHeld && host.clock.now() < until) {
          if (lock.token < tokenMax) problems.push(`${host.name} works with token ${lock.token} after ${tokenMax}`);
          tokenMax = Math.max(tokenMax, lock.token);
          await sleep(host, 10);
        }
        if (chance(random, 0.7)) await lock.release();
        else await sleep(host, 3_000);
      } catch {
        await sleep(host, 100);
      }
    }
  };

  const watch = async ({ kv, host }: Process): Promise<void> => {
    const own = seen.get(host.name) ?? { next: 1, received: [] };
    seen.set(host.name, own);
    for (;;) {
      try {
        for await (const { revision, changes } of kv.watch({ prefix: 'r/' }, { fromRevision: own.next })) {
          own.received.push(
            ...changes.map(
              (change) => `${change.type} ${change.key} ${change.type === 'put' ? change.entry.value : ''}`,
            ),
          );
          own.next = revision + resumesBehind;
          count('watched');
          if (resumesBehind !== 1) break;
        }
      } catch {
        await sleep(host, 100);
      }
    }
  };

  const start: GroupOptions['onStart'] = (process, name) => {
    const random = process.host.random.fork(`app ${name}`);
    void use(process, random.fork('use'));
    void work(process, random.fork('work'));
    void watch(process);
  };
  const group = new Group({ seed, mistakes, onStart: start });
  const { world } = group;
  const random = world.random.fork('faults');
  group.loss = 0.05;
  while (world.now < durationMs) {
    await world.run(200 + below(random, 800));
    const name = group.names[below(random, 3)] as string;
    const fault = below(random, 6);
    if (fault === 0) group.cut(name);
    else if (fault === 1) group.heal();
    else if (fault === 2 && world.state(name) === 'running') {
      world.pause(name);
      world.at(world.now + below(random, 4_000), () => world.resume(name));
    } else if (fault === 3 && world.state(name) === 'running') {
      world.restart(name);
      count('restarts');
    } else if (fault === 4) {
      const jumpMs = ([-8_760, -5, 5, 8_760][below(random, 4)] as number) * 3_600_000;
      world.setClock(name, { jumpMs });
      world.at(world.now + 2_000, () => world.setClock(name, { jumpMs: -jumpMs }));
    } else group.elect();
    for (const one of group.names) world.setClock(one, { rate: one === group.leader ? fastLeader : 1 });
  }
  group.heal();
  group.loss = 0;
  world.calm();
  await world.run(5_000);

  for (const { message } of checkLinearizability(history.all(), registerModel).violations) problems.push(message);
  const wanted = changesOf(group.log);
  for (const [name, { received }] of seen) {
    const at = received.findIndex((one, position) => one !== wanted[position]);
    if (at >= 0) problems.push(`the watch of ${name} tells ${received[at]} as change ${at}, which was ${wanted[at]}`);
    if (received.length < wanted.length - 20) problems.push(`the watch of ${name} ends early`);
  }
  return { problems, counts };
}

function sleep({ clock }: Process['host'], ms: number): Promise<void> {
  return new Promise((resolve) => void clock.wakeAt(clock.now() + ms, resolve));
}

/** What a server says that was never away. */
function changesOf(log: readonly Uint8Array[]): readonly string[] {
  const machine = new KvMachine();
  const all: Version[] = [];
  machine.onApplied(({ changes }) => all.push(...changes.filter(({ key }) => key.startsWith('r/'))));
  for (const command of log) machine.apply(command);
  return all.map(({ key, value }) => `put ${key} ${Buffer.from(value).toString()}`);
}

test('under faults, clients see one order, watches are whole, and a lock has one holder', async () => {
  const total: Record<string, number> = {};
  for (let seed = 1; seed <= 4; seed++) {
    const { problems, counts } = await run({ seed });
    expect({ seed, problems }).toEqual({ seed, problems: [] });
    for (const [what, count] of Object.entries(counts)) total[what] = (total[what] ?? 0) + count;
  }
  expect(Object.entries(total).filter(([, count]) => count === 0)).toEqual([]);
}, 300_000);

test.each([
  ['a read that does not wait for former writes', { mistakes: { readsDoNotWait: true } }, /no order/],
  ['a request that is carried out twice', { mistakes: { forgetsRequests: true } }, /no order/],
  ['a leader whose clock runs three times too fast', { fastLeader: 3 }, /works with token/],
  ['a watcher that skips a revision', { resumesBehind: 2 }, /the watch of/],
])(
  '%s is found',
  async (_, mistake, message) => {
    const found: string[] = [];
    for (let seed = 1; seed <= 30 && !found.some((problem) => message.test(problem)); seed++) {
      found.push(...(await run({ seed, ...mistake })).problems);
    }
    expect(found.some((problem) => message.test(problem))).toBe(true);
  },
  300_000,
);
