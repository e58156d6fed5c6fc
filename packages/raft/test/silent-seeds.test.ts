// Empty nodes create a group only when all their seeds have answered, on simulated hosts.
import { expect, test } from 'vitest';
import type { Flags } from './support/group-hosts.ts';
import { Operator } from './support/operator.ts';

const [old, fresh] = [
  ['n1', 'n2', 'n3'],
  ['n4', 'n5', 'n6'],
];
const seeds = [...old, ...fresh];
const joining: Flags = { cluster: 'main', join: true, seeds };

/** Three hosts with a group that has data, and three that are down. */
async function oldAndNewHosts(): Promise<Operator> {
  const operator = new Operator(1);
  await operator.found('expect');
  await operator.untilWritten();
  for (const _ of fresh) operator.world.crash(operator.add({ cluster: 'not started', join: true }));
  return operator;
}

function emptyHosts(count: number): Operator {
  const operator = new Operator(1);
  while (operator.nodes.length < count) operator.world.crash(operator.add({ cluster: 'not started', join: true }));
  return operator;
}

function start({ platform }: Operator, names: readonly string[], flags: Flags): void {
  for (const name of names) platform.start(name, flags, { disk: 'empty' });
}

const waitsFor = ({ platform }: Operator, name: string) => platform.host(name).founder.waitsFor;
const idsOf = ({ platform }: Operator, names: readonly string[]) =>
  names.map((name) => platform.host(name).keeper.finalId);

test.each<[way: string, flags: Partial<Flags>]>([
  ['expect three', { expect: 3 }],
  ['expect one', { expect: 1 }],
  ['are listed as first voters', { listed: fresh }],
])('new nodes that %s wait for the old ones, and then join their group', async (_, flags) => {
  const operator = await oldAndNewHosts();
  const { world, platform } = operator;
  const [id] = idsOf(operator, old);
  world.network.partition(old, fresh);
  start(operator, fresh, { ...joining, ...flags });
  await world.run(15_000);
  for (const name of fresh) {
    expect(platform.host(name).status()).toBeUndefined();
    expect(waitsFor(operator, name)).toMatch(/it waits for n1, n2, n3; .* remove it from --join/);
  }

  world.network.heal();
  await operator.untilReady();
  expect(idsOf(operator, fresh)).toEqual([id, id, id]);
});

test('a new node joins an existing group while a seed is down', async () => {
  const operator = await oldAndNewHosts();
  start(operator, ['n4'], { ...joining, expect: 3 });
  start(operator, ['n5'], { ...joining, listed: ['n1', 'n5'] });
  await operator.until('two new servers', () => ['n4', 'n5'].every((n) => operator.platform.host(n).isReady()), 5_000);
  expect(new Set(idsOf(operator, ['n1', 'n4', 'n5'])).size).toBe(1);
});

test('a seed without the role has answered', async () => {
  const operator = emptyHosts(4);
  const flags = { ...joining, seeds: operator.nodes, expect: 3 };
  start(operator, ['n4'], { ...flags, lacksRole: true });
  start(operator, old, flags);
  await operator.until('the group', () => old.every((name) => operator.platform.host(name).isReady()), 5_000);
  expect(operator.platform.host('n1').status()?.configuration.voters).toEqual(old);
});

test('a seed that is still opening its roles has not answered', async () => {
  const operator = emptyHosts(2);
  // Such a node responds like one without the role, but is not a member yet.
  start(operator, ['n2'], { cluster: 'not started', lacksRole: true });
  start(operator, ['n1'], { ...joining, seeds: operator.nodes, expect: 1 });
  await operator.world.run(3_000);
  expect(waitsFor(operator, 'n1')).toMatch(/it waits for n2;/);
  expect(operator.platform.host('n1').status()).toBeUndefined();
});

test('a node that waits for a seed holds up the others, until the seed is off its list', async () => {
  const operator = emptyHosts(4);
  const flags = { ...joining, seeds: old, expect: 3 };
  start(operator, ['n1', 'n2'], flags);
  start(operator, ['n3'], { ...flags, seeds: operator.nodes });
  await operator.world.run(15_000);
  expect(waitsFor(operator, 'n1')).toMatch(/n3 waits for a host in its --join/);
  expect(waitsFor(operator, 'n3')).toMatch(/it waits for n4;/);

  operator.platform.start('n3', flags);
  await operator.until('the group', () => old.every((name) => operator.platform.host(name).isReady()), 5_000);
});

test('an only first voter waits for its seeds too, and joins the group that they have', async () => {
  const operator = await oldAndNewHosts();
  const { world, platform } = operator;
  world.network.partition(old, fresh);
  start(operator, ['n4'], { ...joining, seeds: old, listed: ['n4'] });
  await world.run(8_000);
  expect(platform.host('n4').status()).toBeUndefined();

  world.network.heal();
  await operator.untilReady([...old, 'n4']);
  expect(idsOf(operator, ['n4'])).toEqual(idsOf(operator, ['n1']));
});
