import type { Address } from '@grp/core';
import { describe, expect, test } from 'vitest';
import { idCheck, newMemberId } from '../src/driver/checks.ts';
import { Service } from './support/service.ts';

const tea = Uint8Array.of(1, 2, 3);

test('without defer, the multicast of the leader resolves', async () => {
  const service = new Service(['a'], { isDeferred: false });
  await service.form();
  expect(await service.result(service.world.node('a').multicast(tea))).toEqual({ sequence: 1, view: 1 });
});

test.each<[string, (payload: Uint8Array) => unknown]>([
  ['changes', (payload) => payload.fill(9)],
  ['transfers', ({ buffer }) => structuredClone(buffer, { transfer: [buffer as ArrayBuffer] })],
])('a listener that %s its payload harms no other member', async (_, harm) => {
  const service = new Service(['a', 'b', 'c']);
  const { world } = service;
  await service.form();
  const seen: string[] = [];
  for (const name of ['b', 'c']) {
    world.node(name).on('message', ({ payload }) => seen.push(payload.join()) && harm(payload));
  }

  world.node('a').crashAfterSends(1, () => {});
  for (const message of [tea, tea]) world.node('a').post(message);
  await world.run(4_000);
  expect([seen, service.problems]).toEqual([Array(4).fill('1,2,3'), []]);
});

describe('ids', () => {
  test('differ by default for members with the same name and start', () => {
    const { clock } = new Service(['a']).world.host('a');
    const ids = ['10.0.0.1:1', '10.0.0.1:2'].map((address) => newMemberId('x'.repeat(496), address as Address, clock));
    expect(new Set(ids.filter((id) => idCheck.holds(id))).size).toBe(2);
  });

  test('of a running member cause no view if another node gives them', async () => {
    const service = new Service(['a', 'b', 'twin'], { member: (name) => (name === 'twin' ? { id: 'b#1' } : {}) });
    const { world } = service;
    await service.form(['a', 'b']);
    await expect(service.result(world.node('twin').join(['a'], { timeoutMs: 2_000 }))).rejects.toThrow('2000 ms');
    expect(world.node('a').view?.id).toBe(2);
    expect(world.node('a').figures().dropped).toHaveProperty('id of another member');
  });
});

describe('seeds', () => {
  test('of learn are looked up, and neither a slower nor a failed lookup replaces them', async () => {
    const service = new Service(['a', 'b', 'idle']);
    const b = service.world.node('b');
    const joined = b.join(['idle']);
    await service.world.run(500);
    for (const seeds of [['idle', 'slow'], ['a'], ['unknown']]) b.learn(seeds);
    await service.world.run(4_000);

    await service.form(['a']);
    await service.result(joined);
    expect(service.problems).toEqual(['b GMS_SEEDS_INVALID']);
  });

  test.each([
    [['a', 'b'], 'joined'],
    [['a+b'], 'joined'],
    [['a+b+c'], 'blocked'],
    [['a', 'b', 'unknown'], 'blocked'],
  ])('%j leave the last member of a pair %s', async (seeds, status) => {
    const service = new Service(['a', 'b', 'c']);
    const { world } = service;
    for (const name of ['a', 'b']) void world.node(name).join(seeds, { expect: 2 });
    await world.runUntil(() => world.node('a').status === 'joined');
    await service.result(world.node('b').leave());
    expect(world.node('a').status).toBe(status);
  });

  test.each([undefined, 1])('of another group end a join only if no other is left (expect: %s)', async (count) => {
    const service = new Service(['other', 'a', 'b'], { member: (name) => (name === 'other' ? { group: name } : {}) });
    const join = (seeds: string[]) => service.result(service.world.node('b').join(seeds, { expect: count }));
    for (const name of ['other', 'a']) await service.form([name]);
    await expect(join(['other'])).rejects.toMatchObject({ code: 'GMS_JOIN_REFUSED' });
    expect((await join(['other', 'a'])).members).toHaveLength(2);
  });
});

test('a second join has its own timeout, which does not end the first', async () => {
  const service = new Service(['a', 'b']);
  const b = service.world.node('b');
  const joins = Promise.all([b.join(['a']), b.join(['a'])]);
  await expect(service.result(b.join(['a'], { timeoutMs: 100 }))).rejects.toThrow('within 100 ms');
  await service.form(['a']);
  expect(await service.result(joins)).toMatchObject([{ id: 2 }, { id: 2 }]);
});

test('an excluded member hears who has gone meanwhile, and its join waits for the return', async () => {
  const service = new Service(['a', 'b', 'c', 'd']);
  const { world } = service;
  const d = world.node('d');
  await service.form();
  const names: string[] = [];
  d.on('view', ({ gone }) => names.push(...gone.map(({ name }) => name)));

  world.network.partition(['d']);
  await world.run(3_000);
  await service.result(world.node('c').leave());
  world.network.heal();
  const joined = new Promise((resolve) => d.on('excluded', () => resolve(d.join())));
  expect([await service.result(joined), names]).toEqual([world.node('a').view, ['c']]);
});
