// Three hosts go from the last release to this checkout and back, one at a time and under writes. They run the key-value
// store, the chat, the file store, a multicast group, a tracker, and a program with `openRaft` and clients. Both releases
// lead in turn, and restore each other's snapshots. After each step, every host must serve everything that was
// acknowledged, and the replicas must be equal.
//
//   npm run soak -- upgrades [--only VARIANT,…] [--from CHECKOUT] [--base-port N]
//
// VARIANT: plain or key. CHECKOUT is a clone of the last release in which `npm run grp -- --version` has run. Without
// it, the soak makes one.
import assert from 'node:assert/strict';
import { resolve } from 'node:path';
import { eventually } from '@grp/testkit/until';
import {
  ask,
  askProgram,
  Cluster,
  groups,
  hosts,
  http,
  lead,
  snapshot,
  values,
  type Name,
  type Variant,
} from './support/mixed-cluster.ts';
import { Data } from './support/mixed-data.ts';
import { cloneLastRelease, releaseIn } from './support/releases.ts';

const variants: Readonly<Record<string, Variant>> = {
  plain: { hasKey: false },
  key: { hasKey: true },
};
const last = values.from === undefined ? cloneLastRelease() : releaseIn('the last release', values.from);
const today = releaseIn('today', resolve(import.meta.dirname, '../../../..'));

async function expectLevel(level: number): Promise<void> {
  for (const name of hosts) {
    await eventually(async () => {
      const metrics = await (await http(name, '/metrics')).text();
      const levels = metrics.match(/(?<=^grp_raft_format_level\{.*\} )\d+/gm) ?? [];
      const isReached = levels.length === groups.length && levels.every((found) => Number(found) === level);
      if (!isReached) throw new Error(`${name} has the format levels ${levels.join(', ')} instead of ${level}`);
    });
  }
}

async function compareReplicas(): Promise<void> {
  const ofNodes = groups.map((group) => () => ask('c', '/v1/raft/verify', { group }));
  for (const verify of [...ofNodes, () => askProgram('c', 'verify')]) {
    await eventually(async () => {
      const { digests } = await verify();
      const compared = Object.values(digests as Record<string, string | null>).filter((digest) => digest !== null);
      assert.ok(new Set(compared).size <= 1, `the replicas differ: ${JSON.stringify(digests)}`);
      if (compared.length !== hosts.length) throw new Error(`a digest is missing: ${JSON.stringify(digests)}`);
    });
  }
}

async function goUpAndBack(title: string, variant: Variant): Promise<void> {
  const cluster = new Cluster(variant);
  const data = new Data();
  const startedAt = performance.now();

  /** Does `action` under writes, lets a host lead, and checks everything. */
  const step = async (what: string, leader: Name, action: () => Promise<unknown>): Promise<void> => {
    await data.writeDuring(async () => {
      await action();
      await lead(leader);
    });
    await data.writeDuring(compareReplicas);
    await data.check();
    for (const name of hosts) assert.doesNotMatch(cluster.readLog(name), /replicas-differ|raft\.fault/);
    process.stdout.write(`${title}, ${Math.round((performance.now() - startedAt) / 1_000)} s: ${what}\n`);
  };

  try {
    await cluster.start(hosts, last);
    await data.begin();
    await step('all hosts have the last release', 'a', () => expectLevel(6));

    await step('up: a has replayed its log, and the last release leads', 'c', async () => {
      await cluster.restart('a', today, 'SIGKILL');
      await expectLevel(6);
      await lead('c');
      await data.useNewerLevels('c');
    });
    await step('a has restarted from its snapshot, and leads', 'a', async () => {
      await snapshot('a');
      await cluster.restart('a', today);
    });
    await step('up: b has restored a snapshot of the last release', 'b', async () => {
      await snapshot('b');
      await data.useNewerLevels('a');
      await cluster.restart('b', today);
    });
    await step('c has missed writes, and has returned with the last release', 'c', async () => {
      await snapshot('c');
      await cluster.stop('c', 'SIGKILL');
      await snapshot('b');
      await cluster.start(['c'], last);
    });
    await step("up: all hosts have today's release", 'c', () => cluster.restart('c', today));

    await step("back: a has restored a snapshot of today's release, and leads", 'a', async () => {
      await data.useNewerLevels('b');
      await snapshot('a');
      await cluster.restart('a', last);
    });
    await step("back: c was emptied, and has caught up with today's leader", 'c', async () => {
      await lead('b');
      await snapshot('b');
      await cluster.stop('c');
      cluster.empty('c');
      await cluster.start(['c'], last);
    });
    await step('back: all hosts have the last release', 'b', async () => {
      await cluster.restart('b', last, 'SIGKILL');
      await data.useNewerLevels('b');
    });
  } catch (cause) {
    cluster.explain();
    throw cause;
  } finally {
    await data.close();
    await cluster.remove();
  }
}

for (const title of values.only?.split(',') ?? Object.keys(variants)) {
  const variant = variants[title];
  assert.ok(variant !== undefined, `There is no variant ${title}; there are ${Object.keys(variants).join(', ')}.`);
  await goUpAndBack(title, variant);
}
