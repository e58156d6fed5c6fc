// Copied disks, rollbacks, and groups that meet after a disaster, on simulated hosts. The operator follows the advice.
import { describe, expect, test, vi } from 'vitest';
import { RaftClient } from '../src/index.ts';
import { Platform, type GroupHost, type Image } from './support/group-hosts.ts';
import { Operator, playOperator } from './support/operator.ts';

const staging = { cluster: 'staging', label: 'staging', join: true } as const;

async function three(flags: object = {}): Promise<Operator> {
  const operator = new Operator(1);
  operator.flags = { ...operator.flags, ...flags };
  await operator.found('expect');
  await operator.untilWritten();
  return operator;
}

async function lone(): Promise<Operator> {
  const operator = new Operator(1);
  await operator.untilReady([operator.add({ cluster: 'main' })]);
  await operator.untilWritten();
  return operator;
}

async function findingsOf(operator: Operator): Promise<readonly unknown[]> {
  await operator.judge();
  return [...operator.violations, ...operator.platform.faults];
}

const conflictsOf = ({ nodes, platform }: Operator) =>
  nodes.map((name) => {
    const conflict = platform.host(name).keeper.conflict();
    return conflict && `${conflict.cause}: ${conflict.advice.action} ${conflict.advice.node}`;
  });

describe('a copy of a directory', () => {
  test('stops beside its original, and joins as a new server; if it continues, the checks notice', async () => {
    expect((await playOperator(1, { names: ['clone'], count: 1 })).violations).toEqual([]);
    const { violations } = await playOperator(1, { mistakes: { ignoresOriginal: true }, names: ['clone'], count: 1 });
    expect(violations.map(({ checker }) => checker)).toContain('one group');
  });

  test('of a single server does not become a second store', async () => {
    const operator = await lone();
    const image = await operator.platform.image('n1');
    operator.platform.start('n1', operator.flags);
    for (let count = 0; count < 2; count++) await operator.addCopy(image);
    await operator.world.run(2_000);
    expect(conflictsOf(operator)).toEqual([undefined, 'copy: set-aside n2', 'copy: set-aside n3']);
    await operator.followAdvice();
    expect(await findingsOf(operator)).toEqual([]);
  });

  test('that runs alone counts as moved, and as single server keeps its writes when the old disk returns', async () => {
    const operator = await lone();
    await operator.untilReady([await operator.addCopy(await operator.platform.image('n1'))]);
    await operator.untilWritten();
    await operator.untilWritten();
    operator.platform.start('n1', operator.flags);
    await operator.world.run(2_000);
    expect(conflictsOf(operator)).toEqual(['copy: set-aside n1', undefined]);
  });

  test('that was taken for moved stops when the server with the stored name returns', async () => {
    const operator = await three();
    await operator.untilReady([await operator.addCopy(await operator.platform.image('n3'))]);
    await operator.untilWritten();
    operator.platform.start('n3');
    await operator.untilReady(['n1', 'n2', 'n3']);
    await operator.world.run(1_000);
    expect(conflictsOf(operator)).toEqual([undefined, undefined, undefined, 'copy: set-aside n4']);
  });

  test('takes no part while only the others reach its original', async () => {
    const operator = await three();
    const image = await operator.platform.image('n3');
    operator.platform.start('n3');
    await operator.untilReady();
    await operator.addCopy(image);
    operator.world.network.cut({ from: 'n3', to: 'n4' });
    operator.world.network.cut({ from: 'n4', to: 'n3' });
    await operator.world.run(8_000);
    const addresses = Object.values(operator.configuration?.addresses ?? {});
    expect(addresses).toContain(operator.world.address('n3', 7_950));
    const copy = operator.platform.host('n4');
    expect([copy.keeper.isChecking, copy.status()?.leader]).toEqual([true, undefined]);
  });

  test('from before the group grew does not serve, also if its original is down', async () => {
    const operator = await lone();
    const image = await operator.platform.image('n1');
    operator.platform.start('n1', operator.flags);
    await operator.untilReady([operator.add(), operator.add()]);
    await operator.until('three voters', () => operator.voters.length === 3);
    await operator.world.run(500);
    operator.world.crash('n1', 'host');
    await operator.untilWritten();
    await operator.addCopy(image);
    await operator.world.run(6_000);
    expect(operator.platform.host('n4').keeper.conflict()).toMatchObject({ cause: 'copy', isFinal: false });
  });

  test('under another label stops, and is a cluster of its own after a fork', async () => {
    const operator = await three({ label: 'production' });
    const { platform, world } = operator;
    const production = [...operator.nodes];
    for (const name of production) world.crash(name);
    const images = [];
    for (const name of production) images.push(await platform.image(name));
    for (const name of production) platform.start(name);
    await operator.untilReady();
    for (const image of images) await operator.addCopy(image, { cluster: 'staging', label: 'staging', join: true });
    await world.run(2_000);
    expect(conflictsOf(operator).slice(2, 4)).toEqual([undefined, 'other-label: fork n4']);
    await operator.followAdvice();
    await world.run(1_000);
    const clustersIn = (name: string) => new Set(platform.host(name).commands.map((one) => one.split(' ')[0]));
    expect([clustersIn('n1'), clustersIn('n4')]).toEqual([new Set(['main']), new Set(['main', 'staging'])]);
    expect([...operator.violations, ...platform.faults]).toEqual([]);
  });

  test('of a learner joins its fork, also after the voters have agreed on their id', async () => {
    const operator = await three();
    const { platform, world } = operator;
    await operator.untilReady([operator.add()]);
    await world.run(2_000);
    const [learner = ''] = operator.nodes.filter(
      (name) => platform.host(name).status()?.id === operator.configuration?.learners[0],
    );
    const voters = operator.nodes.filter((name) => name !== learner);
    const before = platform.host('n1').keeper.finalId;
    for (const name of operator.nodes) world.crash(name);
    for (const name of operator.nodes) platform.flags.set(name, staging);
    for (const name of operator.nodes) await platform.fork(name);
    for (const name of voters) platform.start(name);
    await operator.until('a final id', () => voters.every((name) => platform.host(name).keeper.finalId !== undefined));
    platform.start(learner);
    await operator.untilReady();
    await world.run(1_000);
    const ids = new Set(operator.nodes.map((name) => platform.host(name).keeper.finalId));
    expect([ids.size, ids.has(before)]).toEqual([1, false]);
  });

  test.each([
    [['n1', 'n2'], 'n3'],
    [['n1'], 'n1'],
  ])('that is forked on %j does not mix with an earlier fork with its label: %s gives way', async (fresh, loser) => {
    const operator = await three();
    const { platform, world, nodes } = operator;
    for (const name of nodes) world.crash(name);
    const images = new Map<string, Image>();
    for (const name of nodes) images.set(name, await platform.image(name));
    for (const name of nodes) platform.flags.set(name, staging);
    for (const name of nodes) await platform.fork(name);
    for (const name of nodes) platform.start(name);
    await operator.untilReady();
    await world.run(1_000);
    for (const name of nodes) world.crash(name);
    for (const name of fresh) await platform.install(name, images.get(name) as Image);
    for (const name of fresh) await platform.fork(name);
    for (const name of nodes) platform.start(name);
    await world.run(15_000);
    expect(conflictsOf(operator)).toEqual(
      nodes.map((name) => (name === loser ? `other-group: set-aside ${name}` : undefined)),
    );
    const obstacle = (await operator.judgementOf('n2'))?.obstacleTo(loser);
    expect(obstacle).toMatchObject({ isUnknown: true, reason: expect.stringContaining('has another group') });
    platform.start(loser, staging, { disk: 'empty' });
    await operator.untilReady();
    await operator.until('a final id', () => nodes.every((name) => platform.host(name).keeper.finalId !== undefined));
  });

  test('that is older than what a follower has acknowledged puts it into recovery, under the same leader', async () => {
    const operator = await three();
    const { platform } = operator;
    const name = operator.nodes.find((one) => platform.host(one).status()?.role === 'follower') ?? '';
    const image = await platform.image(name);
    platform.start(name);
    await operator.untilReady();
    await operator.untilWritten();
    const term = platform.host(name).status()?.term;
    await platform.install(name, image);
    platform.start(name);
    await operator.until('recovered', () => platform.host(name).hasRecovered && platform.host(name).isReady(), 3_000);
    expect(platform.host(name).status()?.term).toBe(term);
    expect(await findingsOf(operator)).toEqual([]);
  });
});

test('labels are compared on the connections of servers and of clients', async () => {
  const operator = await three({ label: 'production' });
  const { platform, world } = operator;
  operator.isWriting = false;
  platform.start('n3', { ...operator.flags, label: 'staging' });
  await world.run(2_000);
  expect(platform.host('n3').status()?.leader).toBeUndefined();
  const { clock, random } = world.host('n3');
  const ports = { streams: world.host('n3').streams(1), clock, random };
  const servers = ['n1', 'n2'].map((name) => world.address(name, 7_950));
  for (const label of ['staging', 'production']) {
    new RaftClient(ports, { servers, group: 'g', label })
      .propose(new TextEncoder().encode(`"from ${label}"`))
      .catch(() => {});
  }
  await world.run(2_000);
  expect(platform.host('n1').commands.filter((command) => command.startsWith('from'))).toEqual(['from production']);
});

describe('when two groups meet', () => {
  test('one server with data beats three without', async () => {
    const operator = await lone();
    operator.isWriting = false;
    const empty = [1, 2, 3].map(() => operator.add({ cluster: 'new', expect: 3 }));
    await operator.untilReady();
    await operator.world.run(1_000);
    for (const name of empty) operator.platform.start(name, operator.flags);
    await operator.followAdvice();
    operator.isWriting = true;
    expect(await findingsOf(operator)).toEqual([]);
  });

  test('a working group of three with data continues, also beside a larger one', async () => {
    const operator = await three();
    const foreignServers = [1, 2, 3, 4].map(() => operator.add({ cluster: 'staging', expect: 3 }));
    await operator.untilReady();
    await operator.world.run(1_000);
    operator.platform.start('n1', { ...operator.flags, listed: [...operator.nodes] });
    await operator.world.run(3_000);
    const { keeper } = operator.platform.host('n1');
    expect([keeper.strangers().length, keeper.conflict()]).toEqual([foreignServers.length, undefined]);
  });

  test.each(['names', 'does not name'])(
    'a restored group waits, and then beats a survivor without a quorum, if its backup %s that group',
    async (how) => {
      const operator = await three();
      const ancestry = how === 'names' ? operator.ancestry : undefined;
      operator.nodes = ['n1', 'n3'];
      operator.world.crash('n2');
      await operator.platform.restore('n1', operator.acknowledged, ancestry);
      operator.platform.start('n1');
      await operator.world.run(3_000);
      expect(conflictsOf(operator)).toEqual(['other-group: wait n1', undefined]);
      await operator.world.run(10_000);
      expect(conflictsOf(operator)).toEqual([undefined, 'other-group: set-aside n3']);
      expect(operator.platform.host('n3').keeper.isSuperseded).toBe(how === 'names');
    },
  );

  test('a group from a backup of 0.10.0 is fenced while its origin has a quorum, but not for good', async () => {
    const operator = await three();
    await operator.platform.restore('n1', operator.acknowledged);
    operator.platform.start('n1');
    await operator.world.run(12_000);
    expect(conflictsOf(operator)).toEqual(['other-group: set-aside n1', undefined, undefined]);
    expect(operator.platform.host('n1').keeper.isSuperseded).toBe(false);
  });

  test('a second restore on the same node is another group than a survivor of the first', async () => {
    const operator = await lone();
    const { platform, world } = operator;
    const backup = [...operator.acknowledged];
    operator.isWriting = false;
    await platform.restore('n1', backup);
    platform.start('n1', operator.flags);
    await operator.untilReady([operator.add(), operator.add()]);
    await operator.until('three voters', () => operator.voters.length === 3);
    await world.run(500);
    world.crash('n2');
    operator.nodes = ['n1', 'n3'];
    await platform.restore('n1', backup);
    platform.start('n1');
    operator.add();
    await world.run(3_000);
    expect(platform.host('n1').keeper.finalId).not.toBe(platform.host('n3').keeper.finalId);
    await operator.followAdvice();
    operator.isWriting = true;
    expect(await findingsOf(operator)).toEqual([]);
  });

  test('of two recovered servers one continues, and a server of the former group stops', async () => {
    const operator = await three();
    for (const name of operator.nodes) operator.world.crash(name);
    for (const name of ['n1', 'n2']) await operator.platform.recover(name);
    for (const name of operator.nodes) {
      operator.platform.start(name);
      await operator.world.run(700);
    }
    expect(conflictsOf(operator)).toEqual([undefined, 'other-group: set-aside n2', 'superseded: set-aside n3']);
  });
});

describe('a group that was replaced', () => {
  const readyOf = ({ platform }: Operator) => platform.running.filter((name) => platform.host(name).isReady());

  /** n1 is recovered and takes writes. Then these servers of the old group meet it, and all nodes stop. */
  async function recovered(...returning: readonly string[]): Promise<Operator> {
    const operator = await three();
    const { platform, world } = operator;
    for (const name of operator.nodes) world.crash(name);
    await platform.recover('n1');
    platform.start('n1');
    await operator.untilWritten();
    operator.isWriting = false;
    for (const name of returning) platform.start(name);
    await world.run(2_000);
    for (const name of platform.running) world.crash(name, 'host');
    operator.isWriting = true;
    return operator;
  }

  /** n4 has a backup, and is refused beside the working group. */
  async function restoredBeside(): Promise<Operator> {
    const operator = await three();
    operator.isWriting = false;
    await operator.platform.restore('n4', operator.acknowledged, operator.ancestry);
    operator.nodes.push('n4');
    operator.platform.start('n4', operator.flags);
    await operator.world.run(3_000);
    expect(readyOf(operator)).toEqual(['n1', 'n2', 'n3']);
    operator.isWriting = true;
    return operator;
  }

  test.each([[['n2', 'n3']], [['n2']]])(
    'serves nothing after a restart, if %j had met the recovered one',
    async (met) => {
      const operator = await recovered(...met);
      const count = operator.acknowledged.length;
      operator.nodes = ['n2', 'n3'];
      for (const name of operator.nodes) operator.platform.start(name);
      await operator.world.run(5_000);
      expect(conflictsOf(operator)).toEqual(['superseded: set-aside n2', 'superseded: set-aside n3']);
      expect([readyOf(operator), operator.acknowledged.length]).toEqual([[], count]);
      expect((await operator.judgementOf('n2'))?.obstacleTo('n1')).toMatchObject({ isUnknown: true });
    },
  );

  test('continues by a recovery of its own, if the recovered server is gone permanently', async () => {
    const operator = await recovered('n2', 'n3');
    const { platform } = operator;
    operator.nodes = ['n2', 'n3'];
    await platform.recover('n2');
    operator.acknowledged.length = 0;
    for (const name of operator.nodes) platform.start(name);
    await operator.followAdvice();
    operator.add();
    expect(await findingsOf(operator)).toEqual([]);
  });

  test('serves again as a fork', async () => {
    const { platform, world } = await recovered('n2', 'n3');
    for (const name of ['n2', 'n3']) platform.flags.set(name, { cluster: 'fork', label: 'fork', join: true });
    for (const name of ['n2', 'n3']) await platform.fork(name);
    for (const name of ['n2', 'n3']) platform.start(name);
    await world.run(5_000);
    expect(['n2', 'n3'].map((name) => platform.host(name).isReady())).toEqual([true, true]);
  });

  test.each(['n1', 'n4'])(
    'by a restored one does not win again with its majority, if only %s says so',
    async (witness) => {
      const operator = await three();
      const { platform, world } = operator;
      const { ancestry } = operator;
      for (const name of ['n2', 'n3']) world.crash(name);
      await platform.restore('n4', operator.acknowledged, ancestry);
      operator.nodes.push('n4');
      platform.start('n4', operator.flags);
      await operator.untilReady(['n4']);
      operator.acknowledged.length = 0;
      await operator.untilWritten();
      expect((await operator.judgementOf('n4'))?.obstacleTo('n1')).toMatchObject({ against: 'discard-disk' });
      for (const name of ['n1', 'n4']) world.crash(name, 'host');
      for (const name of [witness, 'n2', 'n3']) platform.start(name);
      await world.run(5_000);
      expect(readyOf(operator)).toEqual(witness === 'n4' ? ['n4'] : []);
      platform.start(witness === 'n4' ? 'n1' : 'n4');
      await world.run(2_000);
      expect(conflictsOf(operator)).toEqual([...[1, 2, 3].map((at) => `other-group: set-aside n${at}`), undefined]);
      await operator.followAdvice();
      expect(await findingsOf(operator)).toEqual([]);
    },
  );

  test.each(['n4', 'n1'])('is not one that works while %s is cut off from its majority', async (name) => {
    const operator = await restoredBeside();
    const { world } = operator;
    for (const other of ['n1', 'n2', 'n3'].filter((one) => one !== name)) {
      world.network.cut({ from: name, to: other });
      world.network.cut({ from: other, to: name });
    }
    await world.run(15_000);
    expect(readyOf(operator)).not.toContain('n4');
    world.network.heal();
    await operator.untilReady(['n1', 'n2', 'n3']);
    await operator.followAdvice();
    expect(await findingsOf(operator)).toEqual([]);
  });
});

// Seeds 52 and 54 of `operators`.
describe('an empty server whose first group is lost before it has sent an entry', () => {
  async function joining(hasReached: (host: GroupHost) => boolean): Promise<Operator> {
    const operator = await three();
    const { platform, world } = operator;
    operator.isWriting = false;
    await world.run(500);
    for (const name of operator.nodes) world.crash(name);
    await platform.recover('n1');
    operator.flags = { cluster: 'main', join: true };
    platform.start('n1', operator.flags);
    operator.add();
    await world.runUntil(() => hasReached(platform.host('n4')), { withinMs: 20_000 });
    world.crash('n1', 'host');
    return operator;
  }

  const moments: readonly (readonly [string, (host: GroupHost) => boolean])[] = [
    ['its lineage', (host) => host.server.identity?.lineage !== undefined],
    ['its term', (host) => (host.status()?.term ?? 0) > 0],
  ];

  test.each(moments)('joins another recovered group, although it has %s', async (_, hasReached) => {
    const operator = await joining(hasReached);
    await operator.platform.recover('n2');
    expect(operator.platform.host('n4').status()?.lastIndex).toBe(0);
    operator.platform.start('n2', operator.flags);
    await operator.until('a log on n4', () => operator.platform.host('n4').commands.length > 0);
    // The group of n1 is older, and may still work. The advice for such a silent group is a restart.
    expect(operator.platform.host('n4').keeper.conflict()).toMatchObject({ other: 'n1', isSilent: true });
    await operator.restart('n4');
    expect(operator.platform.host('n4').commands).toEqual(operator.platform.host('n2').commands);
  });

  test('joins the original group, which has no lineage', async () => {
    const operator = await joining((host) => host.server.identity?.lineage !== undefined);
    for (const name of ['n2', 'n3']) operator.platform.start(name, operator.flags);
    await operator.untilReady(['n2', 'n3', 'n4']);
    expect(operator.platform.host('n4').server.identity?.lineage).toBeUndefined();
  });

  test('keeps its lineage if a snapshot reaches its log while it closes', async () => {
    const operator = await joining((host) => host.server.identity?.lineage !== undefined);
    const { server, folder } = operator.platform.host('n4');
    const { lineage } = server.identity ?? {};
    const lastIndex = vi.spyOn(folder, 'lastIndex').mockResolvedValue(7);
    await operator.platform.recover('n2');
    operator.platform.start('n2', operator.flags);
    await operator.until('two looks at the log', () => lastIndex.mock.calls.length > 1);
    expect(server.identity?.lineage).toBe(lineage);
  });
});

test.each([0, 1, 3, 10, 30, 300])(
  'of three restored servers that start %i ms apart, only one ever serves',
  async (ms) => {
    const platform = new Platform(ms);
    const names = ['n1', 'n2', 'n3'];
    for (const name of names) await platform.restore(name, ['old']);

    const served = new Set<string>();
    async function watch(forMs: number): Promise<void> {
      for (let left = forMs; left > 0; left -= 5) {
        await platform.world.run(Math.min(left, 5));
        for (const name of platform.running) if (platform.host(name).keeper.groupId.mayServe()) served.add(name);
      }
    }
    for (const name of names) {
      platform.start(name, { cluster: 'main', listed: names });
      await watch(ms);
    }
    await watch(1_000);
    expect([...served]).toHaveLength(1);
  },
);
