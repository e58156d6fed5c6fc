import { sleep } from '@grp/core/internal';
import { describe, expect, test } from 'vitest';
import { joinAfterLookup, type StateTransfer } from '../src/internal.ts';
import { Lists } from './support/lists.ts';
import { addressOf, groupWorld, outcome } from './support/world.ts';

/** a has the state, and b has begun to join. */
async function withJoiner(signal?: AbortSignal) {
  const lists = new Lists(['a', 'b']);
  await lists.form(['a']);
  const joined = lists.join('b', ['a'], signal && { signal });
  return { lists, world: lists.world, joined, b: lists.process('b') };
}

describe('the first member continues', () => {
  test('after the restore of the second one has failed', async () => {
    const { lists, world, joined, b } = await withJoiner();
    b.onRestore = () => Promise.reject(new Error('unknown format'));
    expect(await outcome(world, joined)).toMatchObject({ code: 'GMS_STATE_REFUSED' });
    await world.run(3_000);
    expect(lists.isWhole(['a'])).toBe(true);
  });

  test('whenever the second one cancels its join', async () => {
    for (let afterMs = 1; afterMs < 150; afterMs += 7) {
      const cancel = new AbortController();
      const { lists, world, joined } = await withJoiner(cancel.signal);
      await world.run(afterMs);
      cancel.abort();
      expect(await outcome(world, joined)).toMatchObject({ name: 'AbortError' });
      await world.run(3_000);
      expect(lists.isWhole(['a']), `after ${afterMs} ms`).toBe(true);
    }
  });
});

test('a restore may take longer than stateTimeoutMs', async () => {
  const { lists, world, joined, b } = await withJoiner();
  b.onRestore = () => sleep(world.host('b').clock, 12_000);
  await outcome(world, joined);
  expect([b.items, lists.captures]).toEqual([['milk'], 1]);
});

test('a member that creates a group with a part of a state is warned', async () => {
  const warnings: string[] = [];
  let chunkCount = 0;
  const state = {
    capture: () => [new Uint8Array(1e6)],
    restore: async () => {},
    restoreChunk: () => void chunkCount++,
  };
  const world = groupWorld(['a', 'b'], () => ({ state }), 1, undefined, warnings);
  void world.node('a').join();
  const joined = world.node('b').join([addressOf(world, 'a')], { expect: 1, timeoutMs: 60_000 });
  await world.runUntil(() => chunkCount > 0);
  world.crash('a');
  await outcome(world, joined);
  expect(warnings).toContainEqual(expect.stringContaining('its transfer broke off'));
});

describe('a member with restoreChunk', () => {
  /** b joins a, whose state is the chunks 1 and 2. */
  function joinWith(restoreChunk: NonNullable<StateTransfer['restoreChunk']>) {
    const state = { capture: () => [Uint8Array.of(1), Uint8Array.of(2)], restore: async () => {}, restoreChunk };
    const world = groupWorld(['a', 'b'], () => ({ state }));
    void world.node('a').join();
    return outcome(world, world.node('b').join([addressOf(world, 'a')]));
  }

  test('gets each chunk with its position, and joins', async () => {
    const calls: unknown[] = [];
    const view = await joinWith((chunk, { isFirst, isLast }) => void calls.push([[...chunk], isFirst, isLast]));
    expect(view).toMatchObject({ members: [{ name: 'a' }, { name: 'b' }] });
    expect(calls).toEqual([
      [[1], true, false],
      [[2], false, false],
      [[], false, true],
    ]);
  });

  test('gets no further chunk after it has thrown, and its join fails', async () => {
    let callCount = 0;
    const error = await joinWith(() => {
      callCount++;
      throw new Error('unknown format');
    });
    expect([error, callCount]).toMatchObject([{ code: 'GMS_STATE_REFUSED' }, 1]);
  });
});

test.each(['leave', 'close'] as const)('a member cannot join again after %s()', async (ending) => {
  const world = groupWorld(['a'], () => ({}));
  const member = world.node('a');
  await outcome(world, member.join());
  await outcome(world, member[ending]());
  const lookUp = () => ({ seeds: [], founding: { expect: 1, nodes: 1 } });
  await expect(member.join()).rejects.toMatchObject({ code: 'GMS_CLOSED' });
  await expect(joinAfterLookup(member, lookUp, {})).rejects.toMatchObject({ code: 'GMS_CLOSED' });
});

describe('leave() of the last member with the state', () => {
  test('first finishes the transfer', async () => {
    const { lists, world, b } = await withJoiner();
    await world.runUntil(() => world.node('a').view?.members.length === 2);
    await outcome(world, world.node('a').leave());
    await lists.untilWhole(['b']);
    expect([b.items, lists.process('a').errors]).toEqual([['milk'], []]);
  });

  test('does not count on a member that only sends', async () => {
    const lists = new Lists(['a', 'b', 'sender'], (name) => (name === 'sender' ? { state: undefined } : {}));
    const { world } = lists;
    await lists.form(['a', 'sender']);
    void lists.join('b', ['a']);
    await world.runUntil(() => world.node('a').view?.members.length === 3);
    void world.node('a').leave();
    await lists.untilWhole(['b', 'sender']);
    expect(lists.process('b').items).toEqual(['milk']);
  });

  test.each([
    ['hangs', () => new Promise(() => {})],
    ['fails', () => Promise.reject(new Error('unknown format'))],
  ])('reports that the restore of its successor %s', async (_, onRestore) => {
    const { lists, world, b } = await withJoiner();
    b.onRestore = onRestore;
    await world.runUntil(() => world.node('a').view?.members.length === 2);
    await outcome(world, world.node('a').leave());
    expect(lists.process('a').errors).toEqual(['GMS_TRANSFER_UNFINISHED']);
  });
});

describe('with unique names', () => {
  const withTwinOf = (original: string): Lists =>
    new Lists(['a', 'b', 'c', 'twin'], (name) => ({ hasUniqueNames: true, name: name === 'twin' ? original : name }));

  test.each(['a', 'b', 'c'])('a node with the name of the running member %s is refused', async (name) => {
    const lists = withTwinOf(name);
    const { world } = lists;
    await lists.form(['a', 'b', 'c']);
    const { view } = world.node('a');
    expect(await outcome(world, lists.join('twin', ['b']))).toMatchObject({
      code: 'GMS_JOIN_REFUSED',
      message: expect.stringContaining('a running member already has its name'),
    });
    expect(world.node('a').view).toBe(view);
  });

  test('only one of two new nodes with the same name joins', async () => {
    const lists = withTwinOf('b');
    await lists.form(['a']);
    const errors = Promise.all(['b', 'twin'].map((name) => lists.join(name, ['a'])));
    await outcome(lists.world, errors);
    expect((await errors).filter(Boolean)).toMatchObject([{ code: 'GMS_JOIN_REFUSED' }]);
  });

  test.each(['a', 'c'])('a node at a new address replaces the crashed member %s', async (name) => {
    const lists = withTwinOf(name);
    await lists.form(['a', 'b', 'c']);
    lists.world.crash(name, 'host');
    await outcome(lists.world, lists.join('twin', ['b']));
    expect(lists.process('twin').items).toEqual(['milk']);
  });

  test('a member whose name was taken during its pause stays out, and says why', async () => {
    const lists = withTwinOf('c');
    const { world } = lists;
    await lists.form(['a', 'b', 'c']);
    world.pause('c');
    await outcome(world, lists.join('twin', ['b']));
    world.resume('c');
    await world.run(10_000);
    expect(world.node('c').trouble).toBe('a running member already has the name c');
    expect(lists.process('c').errors).toEqual(['GMS_JOIN_REFUSED']);
  });
});
