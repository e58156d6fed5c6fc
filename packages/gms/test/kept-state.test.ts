import { describe, expect, test } from 'vitest';
import { Lists } from './support/lists.ts';
import { Service } from './support/service.ts';

/** Members whose name begins with `a` only send. */
const listsOf = (names: readonly string[]): Lists =>
  new Lists(names, (name) => (name.startsWith('a') ? { state: undefined } : {}));

test('after a crash of the majority, the survivor with the state continues although a sender leads', async () => {
  const lists = listsOf(['a', 'b', 'c', 'd']);
  const { world } = lists;
  await lists.form(world.names, { expect: 1 });
  for (const name of ['c', 'd']) world.crash(name, 'host');
  await world.run(3_000);

  world.node('a').on('view', () => void lists.send('a', 'tea'));
  for (const name of ['c', 'd']) void lists.join(name, world.names, { expect: 1 });
  await lists.untilWhole();
  await world.run(1_000);
  for (const name of ['b', 'c', 'd']) expect(lists.process(name).items).toEqual(lists.process('a').items);
  expect(lists.process('b').exclusions).toBe(0);
});

test('survivors without a state continue after a crash of the majority', async () => {
  const lists = listsOf(['a1', 'a2', 'a3', 'a4']);
  const { world } = lists;
  await lists.form(world.names, { expect: 1 });
  for (const name of ['a3', 'a4']) world.crash(name, 'host');
  await world.run(3_000);
  for (const name of ['a3', 'a4']) void lists.join(name, world.names, { expect: 1 });
  await lists.untilWhole();
  expect(world.node('a4').delivered.sequence).toBe(1);
});

describe('the only member with the state is excluded, and new ones begin without it', () => {
  async function withoutHolder(forMs: number): Promise<Lists> {
    const lists = listsOf(['a1', 'a2', 'holder', 'x', 'y']);
    await lists.form(['a1', 'a2', 'holder']);
    lists.world.pause('holder');
    await lists.world.run(2_000);
    for (const name of ['x', 'y']) void lists.join(name, ['a1']);
    await lists.world.run(forMs);
    return lists;
  }

  async function itemsAfterReturn(lists: Lists): Promise<string[]> {
    lists.world.resume('holder');
    await lists.world.run(4_000);
    void lists.send('y', 'jam');
    await lists.world.run(200);
    return ['holder', 'x', 'y'].map((name) => lists.process(name).items.join());
  }

  test.each([0, 100, 300, 2_000])('all get its state if it returns %i ms later', async (forMs) => {
    expect(await itemsAfterReturn(await withoutHolder(forMs))).toEqual(['milk,jam', 'milk,jam', 'milk,jam']);
  });

  test('it wipes no state to which a message has been applied', async () => {
    const lists = await withoutHolder(2_000);
    void lists.send('x', 'tea');
    await lists.world.run(100);
    expect(await itemsAfterReturn(lists)).toEqual(['tea,jam', 'tea,jam', 'tea,jam']);
  });

  test.each(['a message is sent', 'it crashes'])(
    'the states stay equal whenever %s during its return',
    async (what) => {
      for (let afterMs = 0; afterMs < 700; afterMs += 35) {
        const lists = await withoutHolder(2_000);
        const { world } = lists;
        world.resume('holder');
        await world.run(afterMs);
        if (what === 'it crashes') world.crash('holder');
        else for (const name of ['x', 'a2']) void lists.send(name, name);
        await world.run(5_000);
        void lists.send('x', 'jam');
        await world.run(200);

        const running = ['holder', 'x', 'y'].filter((name) => world.state(name) === 'running');
        const states = new Set(running.map((name) => lists.process(name).items.join()));
        expect([...states], `after ${afterMs} ms`).toEqual([expect.stringMatching(/jam$/)]);
      }
    },
  );
});

describe('another deployment at the address of a former member stays apart', () => {
  async function sizeAfterReuse(service: Service): Promise<number | undefined> {
    await service.world.run(20_000);
    service.world.restart('z');
    await service.form(['z'], { expect: 1 });
    await service.world.run(6_000);
    return service.world.node('z').view?.members.length;
  }

  test.each([0, 5_000])('if one member has declared it dead %i ms after its crash', async (afterMs) => {
    const service = new Service(['a', 'b', 'z']);
    await service.form(service.world.names, { expect: 1 });
    service.world.crash('z', 'host');
    await service.world.run(afterMs);
    service.world.node('b').down(['z']);
    expect(await sizeAfterReuse(service)).toBe(1);
  });

  test('if it has left while a member was excluded', async () => {
    const service = new Service(['a', 'b', 'z']);
    const { world } = service;
    await service.form(world.names, { expect: 1 });
    world.pause('b');
    await world.run(3_000);
    await service.result(world.node('z').leave());
    world.crash('z', 'host');
    world.resume('b');
    expect(await sizeAfterReuse(service)).toBe(1);
  });
});

test('down() takes a new member whose view is still being decided', async () => {
  const service = new Service(['a', 'b', 'z']);
  const { world } = service;
  const a = world.node('a');
  await service.form(['a', 'b']);
  world
    .node('z')
    .join(['a'])
    .catch(() => {});
  await world.runUntil(() => a.status === 'blocked', { everyMs: 1 });
  await world.run(4); // the responses to `propose` have arrived
  for (const name of ['b', 'z']) world.crash(name, 'host');
  await world.run(3_000);

  expect([a.view?.members.length, a.down(['b', 'z']).length]).toEqual([2, 2]);
  await world.run(500);
  expect([a.status, a.view?.members.length]).toEqual(['joined', 1]);
});
