import type { Address } from '@grp/core';
import { below, chance, sample } from '@grp/core/internal';
import type { NodeState } from '@grp/memberlist-wire';
import { isLong } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import type { PushPull } from '../src/dissemination/exchange.ts';
import { Pool } from './support/pool.ts';
import { addressOf, node, sentIn, Solo } from './support/solo.ts';

const keepTrying = { keepTrying: true };
const seeds = Array.from({ length: isLong ? 200 : 2 }, (_, index) => index + 1);

test.each(seeds)('the cluster is whole after each of eight restarts of its seeds (run %i)', async (seed) => {
  const pool = new Pool(seed);
  const { world } = pool;
  const { random } = world;
  const names = ['a', 'b', 'c', 'd', 'e'].slice(0, 3 + below(random, 3));
  const entries = names.slice(0, 1 + below(random, 2));
  world.network.set({ loss: below(random, 3) / 20 });
  for (const name of names) world.addNode(name);
  for (const name of names) void pool.join(name, entries, keepTrying);
  await world.run(5_000);

  for (let round = 0; round < 8; round++) {
    const stopped = sample(random, entries, 1 + below(random, entries.length));
    for (const name of stopped) {
      if (chance(random, 0.8)) await pool.leave(name);
      else world.crash(name, chance(random, 0.5) ? 'host' : 'process');
    }
    await world.run(below(random, 8_000));
    await pool.start(stopped, entries, keepTrying);
    expect(await world.runUntil(() => pool.isWhole(names), { everyMs: 100 })).toBeLessThan(20_000);
  }
});

test('a first join skips earlier user events, and a rejoin skips none', async () => {
  const pool = await new Pool().start('ab');
  const { world } = pool;
  const heard: string[] = [];
  world.node('a').sendEvent('before');
  await world.run(5_000);
  world.addNode('c');
  world.node('c').on('user-event', ({ name }) => heard.push(name));
  void pool.join('c', ['a']);
  await world.run(1_000);

  world.network.partition(['c'], ['a', 'b']);
  world.node('a').sendEvent('during');
  await world.run(15_000);
  world.network.heal();
  void pool.join('c', ['a']);
  await world.run(100);
  expect(heard).toEqual(['during']);
});

test('a later join to another cluster skips its earlier user events', async () => {
  const pool = await new Pool().start('abc');
  const { world } = await pool.start('xy', ['x']);
  const heard: string[] = [];
  world.node('b').on('user-event', ({ name }) => heard.push(name));
  world.node('x').sendEvent('before');
  world.crash('c');
  await world.run(20_000);

  void pool.join('b', ['x']);
  await world.run(1_000);
  world.node('x').sendEvent('after');
  await world.run(60_000);
  expect(heard).toEqual(['after']);
});

test('a rejoin through a member that has started meanwhile skips no user event', async () => {
  const pool = await new Pool(1, { config: { healIntervalMs: 60_000 } }).start('abc');
  const { world } = pool;
  const heard: string[] = [];
  world.node('c').on('user-event', ({ name }) => heard.push(name));
  world.addNode('n');
  world.network.partition(['c'], ['a', 'b', 'n']);
  await world.run(15_000);
  void pool.join('n', ['a']);
  await world.run(1_000);
  world.node('a').sendEvent('during');
  await world.run(15_000);

  world.network.heal();
  void pool.join('c', ['n']);
  await world.run(100);
  expect(heard).toEqual(['during']);
});

test('a join after a suspension skips no user event, although the seed is new', async () => {
  const pool = await new Pool(1, { config: { healIntervalMs: 60_000 } }).start('abc');
  const { world } = pool;
  const heard: string[] = [];
  world.node('c').on('user-event', ({ name }) => heard.push(name));
  world.pause('c');
  world.network.partition(['c']);
  await world.run(10_000);
  world.node('a').sendEvent('during');
  await world.run(5_000);
  await pool.start('s');

  world.network.heal();
  void pool.join('c', ['s']);
  world.resume('c');
  await world.run(60_000);
  expect(heard).toEqual(['during']);
});

test('a rejoin with keepTrying skips no user event, even if all other members were replaced', async () => {
  const pool = await new Pool().start('as');
  const { world } = pool;
  const heard: string[] = [];
  await pool.leave('s');
  await pool.start('c', ['a', 's'], keepTrying);
  world.node('c').on('user-event', ({ name }) => heard.push(name));
  await pool.leave('a');
  await pool.start('s', []);
  world.node('s').sendEvent('during');
  await world.run(10_000);
  expect(heard).toEqual(['during']);
});

describe('failures in the list of another member', () => {
  /** `x0` has failed a second ago, `x1` two seconds ago, and so on. */
  const failed = (count: number): NodeState[] =>
    Array.from({ length: count }, (_, index) =>
      node(`x${index}`, { state: 'dead', address: `10.1.0.${index}:1` as Address }),
    );

  function exchange(solo: Solo, nodes: readonly NodeState[], join = true): PushPull {
    const ages = Uint8Array.from(nodes.flatMap((_, index) => [0, 0, 0, index + 1]));
    const message: PushPull = { type: 'push-pull', join, nodes, ages, userState: new Uint8Array(0) };
    const effects = solo.give({ type: 'request', ticket: 1, from: addressOf('b'), message });
    return effects.find((effect) => effect.type === 'answer')?.message as PushPull;
  }

  const pinged = (solo: Solo, ms: number): string[] =>
    sentIn(solo.run(ms)).flatMap(({ messages }) => messages.flatMap((one) => (one.type === 'ping' ? [one.node] : [])));

  test('cause no entry and no event, and only a joiner gets the latest 128', () => {
    const solo = new Solo();
    expect(exchange(solo, failed(200)).nodes.slice(1)).toEqual(failed(128));
    expect(exchange(solo, [], false).nodes).toHaveLength(1);
    expect([solo.machine.members().length, solo.events()]).toEqual([1, []]);
  });

  test('are pinged, the latest most often, and old ones, too', () => {
    const solo = new Solo();
    exchange(solo, failed(30));
    const names = pinged(solo, 1_200_000);
    expect(names).toHaveLength(600);
    expect(names.filter((name) => name === 'x0').length).toBeGreaterThan(100);
    expect(new Set(names).size).toBe(30);
  });

  test('keep their age, and expire', () => {
    const solo = new Solo({ config: { forgetDownMs: 60_000 } });
    exchange(solo, failed(1));
    solo.run(50_000);
    expect(exchange(solo, failed(1)).ages).toEqual(Uint8Array.of(0, 0, 0, 51));
    solo.run(9_000);
    expect(pinged(solo, 60_000)).toEqual([]);
  });

  test('end with a leave or with forget', () => {
    const solo = new Solo();
    exchange(solo, failed(2));
    exchange(solo, [node('x0', { state: 'left' })]);
    solo.give({ type: 'forget', name: 'x1' });
    expect(pinged(solo, 60_000)).toEqual([]);
  });
});
