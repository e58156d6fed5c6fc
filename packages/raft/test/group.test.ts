// A group that looks after itself, on simulated hosts. `npm run soak -- seeds operators` plays many more seeds.
import { assertSeeds, runSeeds } from '@grp/sim';
import { isLong, scaled } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import type { Phase } from '../src/managed/group/facts.ts';
import { listedBeginning } from '../src/managed/group/identity.ts';
import { ManagerMachine, peersMax, type GroupInput } from '../src/managed/group/machine.ts';
import type { Mistakes } from './support/group-hosts.ts';
import { deeds, Operator, playOperator } from './support/operator.ts';

async function cluster(way: 'join' | 'expect' | 'file', count = 3): Promise<Operator> {
  const operator = new Operator(1);
  await operator.found(way);
  while (operator.nodes.length < count) operator.add();
  await operator.untilReady();
  await operator.until('the voters', () => operator.voters.length === count - 1 + (count % 2));
  await operator.untilWritten();
  return operator;
}

async function findingsOf(operator: Operator): Promise<readonly unknown[]> {
  await operator.judge();
  return [...operator.violations, ...operator.platform.faults];
}

const leaderOf = ({ nodes, platform }: Operator) =>
  nodes
    .filter((name) => platform.isRunning(name))
    .map((name) => platform.host(name))
    .find((host) => host.status()?.role === 'leader');

test('whatever operators and platforms do, nothing is lost and the votes follow the hosts', async () => {
  const report = await runSeeds({ from: 1, to: scaled(4), repeatEvery: 4, run: (seed) => playOperator(seed) });
  expect(() => assertSeeds(report)).not.toThrow();
});

test.runIf(isLong).each<[mistake: Mistakes, deed: string, checker: string]>([
  [{ stopsAtOnce: true }, 'all at once', 'progress'],
  [{ votersMax: 3 }, 'grow', 'tolerance'],
  [{ ignoresRival: true }, 'stray', 'one group'],
])('the checks notice the mistake %o', async (mistakes, deed, checker) => {
  const { violations } = await playOperator(1, { mistakes, names: [deed], count: 2 });
  expect(violations.map((violation) => violation.checker)).toContain(checker);
});

/** n1 and n2 have acknowledged writes that n3 lacks. Then n2 loses its disk, and reaches only n3 for some time. */
async function forgetfulVoter(mistakes: Mistakes): Promise<readonly string[]> {
  const operator = new Operator(1, mistakes);
  await operator.found('file');
  await operator.untilWritten();
  operator.world.network.partition(['n1', 'n2'], ['n3']);
  await operator.world.run(2_000);
  operator.world.network.partition(['n1'], ['n2', 'n3']);
  operator.platform.start('n2', { cluster: 'main', listed: operator.nodes }, { disk: 'empty' });
  await operator.world.run(5_000);
  operator.world.network.heal();
  const acknowledged = [...operator.acknowledged];
  await operator.world.run(3_000);
  operator.checkWrites(acknowledged);
  return operator.violations.map(({ checker }) => checker);
}

test('a listed server that has lost its disk does not vote with its old id; if it does, the checks notice a loss', async () => {
  expect(await forgetfulVoter({ alwaysFirstVoter: true })).toContain('no loss');
  expect(await forgetfulVoter({})).not.toContain('no loss');
});

describe('votes', () => {
  test('writes pause for less than a second in rolling deployments with empty disks', async () => {
    const operator = await cluster('expect');
    operator.longestPauseMs = 0;
    for (const deed of ['surge', 'surge', 'all at once']) await deeds[deed]?.(operator, false);
    await operator.world.run(2_000);
    expect(operator.longestPauseMs).toBeLessThan(1_000);
    expect(await findingsOf(operator)).toEqual([]);
  });

  test('a server that stops does not wait if nobody can take its vote', async () => {
    const operator = await cluster('join');
    for (const name of operator.nodes) {
      const before = operator.world.now;
      await operator.platform.stop(name);
      expect(operator.world.now - before).toBeLessThan(500);
    }
  });

  test('servers that crash lose their votes, those that stop are forgotten, and all return with their disks', async () => {
    const operator = await cluster('join', 5);
    for (const name of ['n1', 'n2']) operator.world.crash(name, 'host');
    await operator.until('three voters', () => operator.voters.join(' ') === 'n3 n4 n5', 35_000);
    for (const name of ['n1', 'n2']) operator.platform.start(name);
    await operator.untilReady();
    await operator.platform.stop('n1', 'n2');
    await operator.until(
      'no learners',
      () => operator.configuration?.learners.length === 0 && operator.voters.length === 3,
    );
    for (const name of ['n1', 'n2']) operator.platform.start(name, undefined, { address: 'new' });
    expect(await findingsOf(operator)).toEqual([]);
  });

  test('a server that an operator has removed stays outside, also under another leader, until the operator adds it', async () => {
    const operator = await cluster('expect', 4);
    const id = operator.platform.host('n4').status()?.id ?? '';
    await operator.platform.stop('n4');
    await operator.until('n4 forgotten', () => operator.configuration?.learners.length === 0);
    void leaderOf(operator)?.keeper.changeByOperator([{ type: 'remove', id }], {});
    await operator.world.run(500);
    await operator.restart(leaderOf(operator)?.status()?.id ?? '');
    operator.platform.start('n4');
    await operator.world.run(5_000);
    expect([operator.configuration?.learners, operator.platform.host('n4').keeper.isRemoved]).toEqual([[], true]);
    const address = operator.world.address('n4', 7_950);
    void leaderOf(operator)?.keeper.changeByOperator([{ type: 'add-learner', id, address }], {});
    await operator.untilReady();
  });
});

test('a full disk during a removal stops no server: a leader refuses, and a follower stores it later', async () => {
  const operator = await cluster('expect', 4);
  const { platform, world } = operator;
  const leader = leaderOf(operator)?.status()?.id ?? '';
  const follower = operator.voters.find((name) => name !== leader) ?? '';
  const id = operator.configuration?.learners[0] ?? '';
  const removeWhileFull = async (name: string): Promise<unknown> => {
    platform.setFull(name, true);
    const removal = leaderOf(operator)
      ?.keeper.changeByOperator([{ type: 'remove', id }], {})
      .catch((cause: unknown) => cause);
    await world.run(3_000);
    platform.setFull(name, false);
    await world.run(3_000);
    return removal;
  };

  expect(await removeWhileFull(leader)).toMatchObject({ context: { reason: 'disk-full' } });
  expect(await removeWhileFull(follower)).toBeUndefined();
  expect(platform.host(follower).keeper.answer({}).view?.removals?.ids).toEqual([id]);
  expect(platform.faults).toEqual([]);
});

test('a new server is not told that it was removed', async () => {
  const operator = await cluster('join');
  const { view } = operator.platform.host('n2').keeper.answer({});
  const fresh = view && { ...view, phase: 'new' as const, groupId: undefined };
  const from = { node: 'n9', id: 'n9', peer: '10.0.0.9:7950', wantsIn: true, view: fresh };
  const response = operator.platform.host('n1').keeper.answer({ id: 'n9', configurationIndex: 0, from });
  expect(response.hasRemovedYou).toBe(false);
});

describe('identity', () => {
  const idsOf = ({ nodes, platform }: Operator) => new Set(nodes.map((name) => platform.host(name).keeper.finalId));

  test('a group whose directories have no id gets one when its last voter has started', async () => {
    const operator = new Operator(1);
    const listed = [1, 2, 3].map(() => operator.add({ cluster: 'not started', join: true }));
    for (const name of listed) {
      operator.platform.start(name, { cluster: 'main', listed, isPreview: true }, { disk: 'empty' });
    }
    await operator.untilWritten();
    await operator.platform.stop(...listed);
    for (const name of listed) {
      await operator.world.run(2_000);
      expect(idsOf(operator)).toEqual(new Set([undefined]));
      operator.platform.start(name, { cluster: 'main', listed });
    }
    await operator.until('one id', () => !idsOf(operator).has(undefined), 3_000);
    expect(idsOf(operator).size).toBe(1);
    expect(await findingsOf(operator)).toEqual([]);
  });

  test('of three servers that each ran alone, one continues, and the others join it with empty directories', async () => {
    const operator = new Operator(1);
    for (const trial of ['main', 'second', 'third']) await operator.untilReady([operator.add({ cluster: trial })]);
    await operator.world.run(1_000);
    await operator.platform.stop(...operator.nodes);
    operator.flags = { cluster: 'main', join: true, expect: 3 };
    for (const name of operator.nodes) operator.platform.start(name, operator.flags);
    await operator.world.run(8_000);
    const rivals = operator.nodes.map((name) => operator.platform.host(name).keeper.rival()?.node);
    expect(rivals).toEqual([undefined, 'n1', 'n1']);
    expect(operator.platform.host('n2').commands.every((command) => command.startsWith('second'))).toBe(true);
    for (const name of ['n2', 'n3']) await operator.restart(name, { disk: 'empty' });
    expect(await findingsOf(operator)).toEqual([]);
  });

  test.each([0, 2_500, 20_000])(
    'one server grows to three by a list, also if it starts %i ms after the others',
    async (lateMs) => {
      const operator = new Operator(1);
      await operator.untilReady([operator.add({ cluster: 'main' })]);
      await operator.untilWritten();
      await operator.platform.stop('n1');
      const flags = { cluster: 'main', listed: ['n1', 'n2', 'n3'] };
      for (let count = 0; count < 2; count++) operator.add(flags);
      await operator.world.run(lateMs);
      operator.platform.start('n1', flags);
      expect(await findingsOf(operator)).toEqual([]);
    },
  );

  /** Adds three hosts that are down, and returns the flags that list them. */
  function listedHosts(operator: Operator) {
    const flags = { cluster: 'main', listed: ['n1', 'n2', 'n3'] };
    for (const name of flags.listed) operator.world.crash(operator.add({ cluster: name, join: true }));
    return flags;
  }

  test('two of three listed servers create no group, also after a restart, and say for whom they wait', async () => {
    const operator = new Operator(1);
    const { platform, world } = operator;
    const flags = listedHosts(operator);
    for (const restart of [{ disk: 'empty' } as const, {}]) {
      for (const name of ['n1', 'n2']) platform.start(name, flags, restart);
      await world.run(15_000);
      for (const { server } of ['n1', 'n2'].map((name) => platform.host(name))) {
        expect(server.status()?.lastIndex).toBe(0);
        expect(server.notReady()).toEqual({ code: 'unfounded', reason: expect.stringContaining('waits for n3;') });
      }
    }
    platform.start('n3', flags, { disk: 'empty' });
    await operator.until('the group', () => flags.listed.every((name) => platform.host(name).isReady()), 2_000);
    expect(await findingsOf(operator)).toEqual([]);
  });

  test('two of three listed servers restart without the third', async () => {
    const operator = await cluster('file');
    for (const name of operator.nodes) operator.world.crash(name);
    for (const name of ['n1', 'n2']) operator.platform.start(name);
    await operator.untilReady(['n1', 'n2']);
    await operator.untilWritten();
    expect(operator.violations).toEqual([]);
  });

  test('a listed server that only waits to be added does not hold up the others', async () => {
    const operator = new Operator(1);
    const flags = listedHosts(operator);
    for (const name of ['n1', 'n2']) operator.platform.start(name, flags, { disk: 'empty' });
    operator.platform.start('n3', { cluster: 'main', join: true }, { disk: 'empty' });
    expect(await findingsOf(operator)).toEqual([]);
  });

  test('nodes that have agreed to found a group do not wait for one that fails just then', async () => {
    const operator = new Operator(1);
    const { platform, world } = operator;
    const names = [1, 2, 3].map(() => operator.add({ cluster: 'main', join: true, expect: 3 }));
    const hasBegun = () => platform.host('n1').status() !== undefined;
    await world.runUntil(hasBegun, { withinMs: 10_000, everyMs: 1 });
    world.crash('n3');
    await operator.untilReady(names.slice(0, 2));
    expect(platform.host('n1').keeper.finalId).toBeUndefined();
  });

  test('a listed server with an empty disk gets a new id, also if the others respond only later', async () => {
    const operator = await cluster('file');
    operator.world.network.partition(['n1'], ['n2', 'n3']);
    operator.platform.start('n1', { cluster: 'main', listed: operator.nodes }, { disk: 'empty' });
    await operator.world.run(5_000);
    operator.world.network.heal();
    await operator.untilReady();
    expect(operator.platform.host('n1').status()?.id).toMatch(/^n1\.[0-9a-f]{8}$/);
    expect(await findingsOf(operator)).toEqual([]);
  });

  test('new nodes that expect three do not found a group while a running node has not responded', async () => {
    const operator = await cluster('expect');
    for (const name of operator.nodes) operator.world.pause(name);
    const added = [1, 2, 3].map(() => operator.add());
    await operator.world.run(5_000);
    for (const name of operator.nodes.filter((one) => !added.includes(one))) operator.world.resume(name);
    expect(await findingsOf(operator)).toEqual([]);
  });

  // A founder that stopped just after the founding once fenced a server that had not heard its last proposal.
  test('the outdated proposal of a founder is not the id of another group', async () => {
    const operator = new Operator(1);
    const { platform, world } = operator;
    operator.isWriting = false;
    const flags = listedHosts(operator);
    // Two clocks that disagree leave the id open until the third voter comes.
    world.setClock('n2', { jumpMs: 86_400_000 });
    for (const name of ['n2', 'n3']) platform.start(name, flags, { disk: 'empty' });
    await world.run(2_000);

    world.network.cut({ from: 'n2', to: 'n3' });
    platform.start('n1', flags, { disk: 'empty' });
    const { keeper } = platform.host('n3');
    await world.runUntil(() => keeper.finalId !== undefined, { withinMs: 10_000, everyMs: 1 });
    expect(keeper.strangers()).toEqual([]);

    world.crash('n2', 'host');
    await world.run(3_000);
    expect(keeper.strangers()).toEqual([]);
    platform.start('n2', flags, { disk: 'empty', address: 'new' });
    world.network.heal();
    operator.isWriting = true;
    expect(await findingsOf(operator)).toEqual([]);
  });

  test('two clusters that reach each other at an old address do not disturb each other', async () => {
    const operator = await cluster('expect');
    await operator.platform.stop('n3');
    operator.platform.start('n3', { cluster: 'other' }, { disk: 'empty' });
    await operator.world.run(5_000);
    const { commands } = operator.platform.host('n3');
    expect(operator.nodes.map((name) => operator.platform.host(name).isReady())).toEqual([true, true, true]);
    expect(new Set(commands.map((command) => command.split(' ')[0]))).toEqual(new Set(['other']));
    expect(operator.platform.faults).toEqual([]);
  });
});

function newMachine(): ManagerMachine {
  const { random } = new Operator(1).world;
  return new ManagerMachine({
    name: 'a',
    address: 'a:1',
    label: '',
    hasSeeds: false,
    voters: undefined,
    random,
    now: 0,
    wallMs: 0,
  });
}

test('a listed server does not take the verdict of a starting server for that of a member', () => {
  const machine = newMachine();
  const view = {
    label: '',
    lastIndex: 0,
    isCaughtUp: false,
    isLeaving: false,
    hasSeeds: false,
    votersMin: 3,
    runningCount: 1,
    voters: [],
  };
  const b = (phase: Phase) => ({ node: 'b', id: 'b', peer: 'b:1', wantsIn: false, view: { ...view, phase } });
  const inputs: GroupInput[] = [
    { type: 'look' },
    { type: 'observed', status: undefined, surroundings: { contacts: ['b:1'], members: [] } },
    { type: 'answered', from: 'b:1', response: { ...b('starting'), hasRemovedYou: false, hasYou: false } },
    { type: 'asked', request: { from: b('member') } },
  ];
  for (const input of inputs) machine.step([input], 0);
  expect(listedBeginning(machine.state)).toBe('first-voter');
  machine.step(
    [{ type: 'answered', from: 'b:1', response: { ...b('member'), hasRemovedYou: false, hasYou: false } }],
    0,
  );
  expect(listedBeginning(machine.state)).toBe('new-server');
});

test('a server keeps facts about a limited number of addresses', () => {
  const machine = newMachine();
  const from = (index: number) => ({ node: `n${index}`, id: null, peer: `n${index}:1`, wantsIn: false });
  machine.step(
    Array.from({ length: peersMax + 1 }, (_, index) => ({ type: 'asked', request: { from: from(index) } })),
    0,
  );
  expect(machine.state.peers.size).toBe(peersMax);
});
