// A restored or recovered group meets its ancestor or a stranger, on simulated hosts.
import { describe, expect, test } from 'vitest';
import type { GroupMemory } from '../src/managed/group/facts.ts';
import type { Flags } from './support/group-hosts.ts';
import { Operator } from './support/operator.ts';

const old = ['n1', 'n2', 'n3'];
const fresh = ['n4', 'n5', 'n6'];
/** The nodes of `old` have only each other in `--join`, and see all others of their cluster through the membership. */
const oldFlags: Flags = { cluster: 'main', join: true, seeds: old };

async function production(): Promise<Operator> {
  const operator = new Operator(1);
  await operator.found('expect');
  for (const name of old) operator.platform.start(name, oldFlags);
  await operator.untilReady();
  await operator.untilWritten();
  return operator;
}

/** Restores a backup of `n1` on these hosts, which meet no other cluster. */
async function restoreApart(operator: Operator, names: readonly string[]): Promise<void> {
  const [first = ''] = names;
  await operator.platform.restore(first, operator.acknowledged, operator.ancestry);
  for (const name of names) operator.platform.start(name, { cluster: 'apart', join: true, seeds: names });
  await operator.untilReady(names);
  await operator.world.run(1_000);
}

/** Lets the membership of the old cluster list these running nodes. */
function gossip({ platform }: Operator, names: readonly string[]): void {
  for (const name of names) (platform.flags.get(name) as Flags).cluster = 'main';
}

const statesOf = ({ platform }: Operator, names: readonly string[]): string =>
  names
    .map((name) => platform.host(name).keeper)
    .map((keeper) => (keeper.isSuperseded ? 'stopped' : keeper.groupId.mayServe() ? 'serves' : 'refuses'))
    .join(' ');
const allServe = 'serves serves serves';

/** The majority of the old cluster is down for some time, and returns. */
async function outage(operator: Operator, meanwhile = (): void => {}): Promise<void> {
  for (const name of ['n2', 'n3']) operator.world.crash(name);
  meanwhile();
  await operator.world.run(15_000);
  for (const name of ['n2', 'n3']) operator.platform.start(name);
  await operator.untilReady(old);
}

async function changeMemory({ platform, world }: Operator, name: string, change: GroupMemory): Promise<void> {
  const { folder } = platform.host(name);
  void folder.readMemory().then((memory) => folder.saveMemory({ ...memory, ...change }));
  await world.run(100);
  platform.start(name);
}

describe('a rehearsal', () => {
  test('is not joined by a server of production whose disk was replaced', async () => {
    const operator = await production();
    const { platform, world } = operator;
    await restoreApart(operator, fresh);
    gossip(operator, fresh);
    await world.run(15_000);

    platform.start('n2', oldFlags, { disk: 'empty' });
    await world.run(15_000);
    expect(statesOf(operator, old)).toBe(allServe);
    expect(platform.host('n2').keeper.finalId).toBe(platform.host('n1').keeper.finalId);
  });

  test('of a recovery does not stop production, although their servers have the same name', async () => {
    const operator = await production();
    const { platform, world, ancestry } = operator;
    const image = await platform.image('n1');
    await platform.restore('n1', operator.acknowledged, ancestry);
    await platform.install('n4', await platform.image('n1'));
    await platform.install('n1', image);
    platform.start('n1', oldFlags);
    await operator.untilReady(old);
    platform.start('n4', { cluster: 'apart', name: 'n1' });
    for (const name of ['n5', 'n6']) platform.start(name, { cluster: 'apart', join: true, seeds: ['n4'] });
    await operator.untilReady(fresh);
    await world.run(5_000);

    for (const name of ['n4', 'n6']) world.crash(name);
    await platform.recover('n5');
    platform.start('n5', { cluster: 'apart' });
    await operator.untilReady(['n5']);
    gossip(operator, ['n5']);
    await world.run(5_000);
    expect(statesOf(operator, old)).toBe(allServe);
  });

  test.each([
    ['its own seeds', { cluster: 'apart', join: true, seeds: ['n2'] }, old],
    ['the membership', { cluster: 'main' }, old],
    ['the seeds of production', { cluster: 'apart' }, [...old, 'n4']],
  ])('that finds production through %s never serves, even in a later outage', async (_, flags, seeds) => {
    const operator = await production();
    const { platform, world } = operator;
    await platform.restore('n4', operator.acknowledged, operator.ancestry);
    for (const name of old) platform.start(name, { ...oldFlags, seeds });
    await operator.untilReady(old);
    await world.run(11_000);

    platform.start('n4', flags);
    await operator.until('a verdict', () => statesOf(operator, ['n4']) !== 'refuses');
    expect(statesOf(operator, ['n4'])).toBe('stopped');
    await world.run(500);
    await outage(operator, () => platform.start('n4'));
    expect(statesOf(operator, [...old, 'n4'])).toBe(`${allServe} stopped`);
  });

  test('asks the other voters if the one that it meets is cut off from them', async () => {
    const operator = await production();
    const { platform, world } = operator;
    await platform.restore('n4', operator.acknowledged, operator.ancestry);
    for (const other of ['n2', 'n3']) {
      world.network.cut({ from: 'n1', to: other });
      world.network.cut({ from: other, to: 'n1' });
    }
    await world.run(11_000);
    platform.start('n4', { cluster: 'apart', join: true, seeds: ['n1'] });
    await world.run(4_000);
    expect(statesOf(operator, ['n2', 'n3', 'n4'])).toBe('serves serves stopped');
  });

  test('waits for an election of production, and adds no server meanwhile', async () => {
    const operator = await production();
    const { platform, world } = operator;
    await platform.restore('n4', operator.acknowledged, operator.ancestry);
    for (const name of ['n2', 'n3']) world.crash(name);
    platform.start('n4', { cluster: 'apart', join: true, seeds: ['n1'] });
    platform.start('n5', { cluster: 'apart', join: true, seeds: ['n4'] });
    await world.run(6_000);
    expect([statesOf(operator, ['n4']), platform.host('n5').commands]).toEqual(['refuses', []]);
    for (const name of ['n2', 'n3']) platform.start(name);
    await world.run(3_000);
    expect(statesOf(operator, [...old, 'n4'])).toBe(`${allServe} stopped`);
  });

  test('that has stopped claims nothing from production if it is recovered', async () => {
    const operator = await production();
    const { platform, world } = operator;
    await platform.restore('n4', operator.acknowledged, operator.ancestry);
    platform.start('n4', { cluster: 'main' });
    await world.run(3_000);
    await platform.recover('n4');
    platform.start('n4');
    platform.start('n1', { ...oldFlags, seeds: [...old, 'n4'] });
    await world.run(5_000);
    expect(statesOf(operator, old)).toBe(allServe);
  });

  test('that has passed its check does not fence even a smaller production, which only gossip leads to it', async () => {
    const operator = new Operator(1);
    await operator.untilReady([operator.add({ cluster: 'main' })]);
    await operator.untilWritten();
    await restoreApart(operator, fresh);
    gossip(operator, fresh);
    await operator.world.run(15_000);
    expect(statesOf(operator, ['n1', ...fresh])).toBe(`serves ${allServe}`);
  });
});

describe('old hosts that return', () => {
  test.each([[['n4']], [fresh]])('serve and warn beside %j until their seeds lead there', async (names) => {
    const operator = await production();
    const { platform, world } = operator;
    await restoreApart(operator, names);
    const restored = statesOf(operator, names);
    gossip(operator, names);
    await outage(operator);
    expect([statesOf(operator, old), statesOf(operator, names)]).toEqual([allServe, restored]);
    const strangers = ['n1', 'n4'].map((name) => platform.host(name).keeper.runningStrangers().toSorted());
    expect(strangers).toEqual([names, old]);

    // The last of these servers knows its ancestors only from the others.
    platform.start('n1', { ...oldFlags, seeds: [...old, ...names.slice(-1)] });
    await world.run(3_000);
    expect([statesOf(operator, old), statesOf(operator, names)]).toEqual(['stopped stopped stopped', restored]);
    expect(restored).not.toMatch(/refuses|stopped/);
  });

  test('stop for a descendant of their descendant', async () => {
    const operator = await production();
    const { platform, world } = operator;
    await restoreApart(operator, ['n4']);
    await platform.recover('n4');
    platform.start('n4');
    await operator.untilReady(['n4']);
    await platform.restore('n4', operator.acknowledged, platform.host('n4').keeper.ancestry);
    platform.start('n4');
    await operator.untilReady(['n4']);
    platform.start('n1', { ...oldFlags, seeds: ['n4'] });
    await world.run(3_000);
    expect(statesOf(operator, [...old, 'n4'])).toBe('stopped stopped stopped serves');
  });

  test('do not get a new server whose seeds lead to the restored group', async () => {
    const operator = await production();
    await restoreApart(operator, ['n4']);
    gossip(operator, ['n4']);
    const { platform } = operator;
    for (const name of old) operator.world.network.cut({ from: name, to: 'n4' });
    platform.start('n5', { cluster: 'main', join: true, seeds: ['n4'] });
    await operator.untilReady(['n5']);
    expect(platform.host('n5').keeper.finalId).toBe(platform.host('n4').keeper.finalId);
  });
});

describe('unrelated clusters', () => {
  test('both keep serving, although one was restored and each has the other among its seeds', async () => {
    const operator = await production();
    const { platform, world } = operator;
    await platform.restore('n4', ['other 0'], ['0123+']);
    for (const name of fresh) platform.start(name, { cluster: 'apart', join: true });
    await operator.until('three voters', () => platform.host('n4').status()?.configuration.voters.length === 3);
    await world.run(1_000);
    platform.start('n1', { ...oldFlags, seeds: [...old, 'n4'] });
    platform.start('n4', { cluster: 'apart', join: true, seeds: [...fresh, 'n1'] });
    await world.run(5_000);
    expect([statesOf(operator, old), statesOf(operator, fresh)]).toEqual([allServe, allServe]);
    await outage(operator);
    expect([statesOf(operator, old), statesOf(operator, fresh)]).toEqual([allServe, allServe]);
  });

  test('a restored stray node does not serve in an outage of the cluster that it meets', async () => {
    const operator = await production();
    await operator.platform.restore('n4', ['other 0'], ['0123+']);
    operator.platform.start('n4', { cluster: 'main', join: true });
    for (const name of ['n2', 'n3']) operator.world.crash(name);
    await operator.world.run(15_000);
    expect(statesOf(operator, ['n4'])).toBe('refuses');
  });

  test('a fork begins a new family', async () => {
    const operator = await production();
    const { platform, world } = operator;
    await restoreApart(operator, ['n4']);
    await platform.fork('n4');
    platform.start('n4');
    await operator.untilReady(['n4']);
    platform.start('n1', { ...oldFlags, seeds: [...old, 'n4'] });
    await world.run(3_000);
    expect([statesOf(operator, old), platform.host('n4').keeper.ancestry.length]).toEqual([allServe, 1]);
  });
});

describe('what 0.10.0 has stored', () => {
  async function restoredBy010(change: (key: string, lineage: string) => GroupMemory): Promise<Operator> {
    const operator = await production();
    const { platform } = operator;
    await platform.restore('n4', operator.acknowledged);
    platform.start('n4', { cluster: 'apart' });
    await operator.untilReady(['n4']);
    const lineage = platform.host('n4').server.identity?.lineage ?? '';
    await changeMemory(operator, 'n4', change(operator.ancestry[0] ?? '', lineage));
    gossip(operator, ['n4']);
    return operator;
  }

  test('a group that was replaced stops', async () => {
    const operator = await restoredBy010((key) => ({ replaced: [key] }));
    await operator.world.run(3_000);
    expect(statesOf(operator, [...old, 'n4'])).toBe('stopped stopped stopped serves');
  });

  test('a group that has lost does not serve in an outage of the winner', async () => {
    const operator = await restoredBy010((key, lineage) => ({ defeats: [`${lineage}<${key}`] }));
    for (const name of ['n2', 'n3']) operator.world.crash(name);
    await operator.world.run(15_000);
    expect(statesOf(operator, ['n4'])).toBe('refuses');
  });
});
