// What a new member gets, and what a member says while it waits.
import { jsonCodec, type GrpError } from '@grp/core';
import { describe, expect, test } from 'vitest';
import { valueState, type OpenedGroup } from '../src/index.ts';
import { addressOf, groupWorld, joinAll, outcome } from './support/world.ts';

/** Members that keep a list of all messages. Those whose name begins with `sender` have no state. */
function openLists(names: readonly string[], seed = 1) {
  const lists: Record<string, unknown[]> = {};
  const errors: GrpError[] = [];
  const warnings: string[] = [];
  const options = (name: string) => {
    lists[name] = [];
    const state = valueState<unknown[]>({ capture: () => lists[name] ?? [], restore: (all) => (lists[name] = all) });
    const onError = (error: GrpError): void => void errors.push(error);
    return { codec: jsonCodec, onError, state: name.startsWith('sender') ? undefined : state };
  };
  const world = groupWorld(names, options, seed, undefined, warnings);
  const node = (name: string) => world.node(name) as OpenedGroup<unknown>;
  const listen = (...some: readonly string[]): void => {
    for (const name of some) node(name).on('message', ({ payload }) => void lists[name]?.push(payload));
  };
  const loop = async (name: string, ms = 0, options = {}): Promise<void> => {
    for await (const { payload } of node(name).messages(options)) {
      if (ms > 0) await new Promise<void>((resolve) => world.at(world.now + ms, resolve));
      lists[name]?.push(payload);
    }
  };
  const join = (name: string, timeoutMs = 30_000) =>
    node(name).join(name === names[0] ? [] : [addressOf(world, names[0] as string)], { timeoutMs });
  /** The first member sends a message in each millisecond, until the call has ended. */
  const whileSending = async (call: Promise<unknown>): Promise<void> => {
    const progress = { isOver: false };
    void call.finally(() => (progress.isOver = true));
    for (let count = 0; !progress.isOver; count++) {
      node(names[0] as string).post(count);
      await world.run(1);
    }
    await world.run(500);
  };
  return { world, node, lists, errors, warnings, listen, loop, join, whileSending };
}

describe('a new member', () => {
  test.each(['listen', 'loop'] as const)('misses nothing if it begins to %s right after the join', async (how) => {
    const group = openLists(['a', 'b']);
    const { world, node, lists, join } = group;
    group.listen('a');
    await outcome(world, join('a'));
    const begin = async (): Promise<void> => {
      await join('b');
      expect(node('b').delivered.sequence).toBe(lists['b']?.length);
      void group[how]('b');
    };
    await group.whileSending(begin());
    expect(lists['b']).toEqual(lists['a']);
    expect(group.warnings).toEqual([]);
  });

  test('leaves with an error if it listens too late, and the other continues', async () => {
    const { world, node, lists, listen, errors } = openLists(['a', 'b']);
    listen('a');
    await joinAll(world);
    for (const item of [1, 2]) await outcome(world, node('a').multicast(item));
    expect(await outcome(world, node('b').closed)).toMatchObject({ code: 'GMS_STATE_INCOMPLETE' });
    expect(errors).toMatchObject([{ hint: expect.stringContaining('before join()') }]);
    await outcome(world, node('a').multicast(3));
    expect(lists['a']).toEqual([1, 2, 3]);
  });

  test('leaves if its listener is removed in the middle of a batch', async () => {
    const { world, node, listen } = openLists(['a', 'b']);
    listen('a');
    const cancel = node('b').on('message', () => cancel());
    await joinAll(world);
    for (const item of [1, 2]) node('a').post(item);
    expect(await outcome(world, node('b').closed)).toMatchObject({ code: 'GMS_STATE_INCOMPLETE' });
  });

  test('needs no listener without a state, or once it has begun to leave', async () => {
    const { world, node, listen, errors, whileSending } = openLists(['a', 'b', 'sender']);
    listen('a');
    const cancel = node('b').on('message', () => {});
    await joinAll(world);
    cancel();
    await whileSending(node('b').leave());
    expect([await node('b').closed, node('sender').status, errors]).toEqual([undefined, 'joined', []]);
  });

  test('whose restore hangs is warned once, and its error names the donor', async () => {
    const warnings: string[] = [];
    const state = valueState({ capture: () => 'milk', restore: () => new Promise(() => {}) });
    const world = groupWorld(['a', 'b'], () => ({ state }), 1, undefined, warnings);
    await outcome(world, world.node('a').join());
    expect(await outcome(world, world.node('b').join([addressOf(world, 'a')], { timeoutMs: 23_000 }))).toMatchObject({
      message: expect.stringContaining('completed the transfer of the state'),
      hint: expect.stringContaining('It waited for the state from a. Check that restore returns'),
    });
    expect(warnings).toEqual([expect.stringContaining('the state from a')]);
  });

  test('that finds too few nodes for expect says so in its error', async () => {
    const { world, node } = openLists(['a', 'b', 'c']);
    const addresses = world.names.map((name) => addressOf(world, name));
    void node('b').join(addresses, { expect: 3 });
    expect(await outcome(world, node('a').join(addresses, { expect: 3, timeoutMs: 3_000 }))).toMatchObject({
      hint: expect.stringContaining('2 of 3 nodes are there'),
    });
  });

  test('takes the state from the only member that has one', async () => {
    const { world, node, lists, listen, join } = openLists(['a', 'sender1', 'sender2', 'b', 'c']);
    listen('a', 'b', 'c');
    await outcome(world, join('a'));
    await outcome(world, node('a').multicast('milk'));
    for (const name of ['sender1', 'sender2', 'b', 'c']) await outcome(world, join(name));
    expect([lists['b'], lists['c']]).toEqual([['milk'], ['milk']]);
  });

  test.each([1, 2, 3])('keeps its state if nobody has one, and gives it to the others (seed %i)', async (seed) => {
    const { world, node, lists, listen, join, warnings, whileSending } = openLists(['sender', 'a', 'b', 'c'], seed);
    for (const name of ['a', 'b', 'c']) lists[name]?.push(name);
    listen('a', 'b', 'c');
    await outcome(world, join('sender'));
    await whileSending(Promise.all(['a', 'b', 'c'].map((name) => join(name))));
    expect(lists['a']?.[0]).toBe(node('a').view?.members[1]?.name);
    expect([lists['b'], lists['c']]).toEqual([lists['a'], lists['a']]);
    expect(warnings).toEqual([expect.stringContaining('no other member has the option state')]);
  });
});

describe('a reader', () => {
  test.each(['listen', 'loop'] as const)('that nobody reads is dropped if the member also does %s', async (how) => {
    const group = openLists(['a', 'b']);
    const { world, node, join } = group;
    void group[how]('a');
    const [once, never] = [node('a').messages(), node('a').events()];
    await outcome(world, join('a'));
    await outcome(world, Promise.all([once.next(), node('a').multicast('milk')]));
    await outcome(world, join('b', 8_000));
    expect(group.lists['b']).toEqual(['milk']);
    for (const reader of [once, never]) {
      await expect(reader.next()).rejects.toMatchObject({ code: 'GMS_READER_DROPPED' });
    }
  });

  test('in a slow loop is waited for, although the member also has a listener', async () => {
    const { world, node, lists, loop, join } = openLists(['a', 'b']);
    node('a').on('message', () => {});
    void loop('a', 12_000);
    await outcome(world, join('a'));
    await outcome(world, node('a').multicast('milk'));
    await outcome(world, join('b'));
    expect(lists['b']).toEqual(['milk']);
  });

  test('that keeps the state and has lost messages gives it to nobody', async () => {
    const { world, node, loop, join, errors } = openLists(['a', 'b']);
    const reading = loop('a', 10, { bufferMax: 2 });
    await outcome(world, join('a'));
    for (let count = 0; count < 10; count++) node('a').post(count);
    expect(await outcome(world, reading)).toMatchObject({ code: 'GMS_READER_BEHIND' });
    expect(await outcome(world, join('b', 1_000))).toMatchObject({ code: 'GMS_JOIN_TIMEOUT' });
    expect(errors).toMatchObject([{ code: 'GMS_STATE_INCOMPLETE' }]);
  });

  test.each([
    { posted: 1, codes: [] },
    { posted: 3, codes: ['GMS_STATE_INCOMPLETE'] },
  ])('that ends after one of $posted messages gives the state away only if it is whole', async ({ posted, codes }) => {
    const { world, node, join, errors } = openLists(['a', 'b']);
    const readOne = async (): Promise<void> => {
      for await (const { payload } of node('a').messages()) if (payload === 0) break;
    };
    const reading = readOne();
    await outcome(world, join('a'));
    for (let count = 0; count < posted; count++) node('a').post(count);
    await outcome(world, reading);
    await outcome(world, join('b', 1_000));
    expect(errors).toMatchObject(codes.map((code) => ({ code })));
    expect(node('b').status === 'joined').toBe(codes.length === 0);
  });
});

describe('without expect, after a crash of the majority', () => {
  async function restartAllBut(survivor: string, names: readonly string[]) {
    const group = openLists(names);
    const { world, node, listen } = group;
    listen(...names);
    await joinAll(world);
    await outcome(world, node(survivor).multicast('milk'));
    const crashed = names.filter((name) => name !== survivor);
    for (const name of crashed) world.crash(name, 'host');
    await world.run(20_000);
    for (const name of crashed) world.restart(name);
    listen(...crashed);
    const joins = crashed.map((name) => node(name).join([addressOf(world, survivor)], { timeoutMs: 8_000 }));
    return { ...group, joined: await outcome(world, Promise.all(joins)) };
  }

  test.each(['a', 'b'])('a pair continues with the state of %s', async (survivor) => {
    const { world, node, lists, warnings } = await restartAllBut(survivor, ['a', 'b']);
    expect(lists).toEqual({ a: ['milk'], b: ['milk'] });
    expect(warnings).toEqual([expect.stringMatching(/waits for a majority: 1 of 2 members do not respond \([ab]\)/)]);
    expect(await outcome(world, node(survivor).multicast('tea'))).toMatchObject({ sequence: 2 });
  });

  test('a larger group stays blocked, and both sides name the option', async () => {
    const { node, joined } = await restartAllBut('a', ['a', 'b', 'c']);
    const hint = expect.stringContaining('option expect');
    expect(joined).toMatchObject({ code: 'GMS_JOIN_TIMEOUT', hint });
    await expect(node('a').multicast('tea')).rejects.toMatchObject({ code: 'GMS_NO_QUORUM', hint });
  });
});

test.each([
  [1, 2, []],
  [2, 2, []],
  [3, 2, Array(2).fill(expect.stringContaining('2 of 3 nodes are there'))],
])('a start with expect %i and %i of 3 nodes warns only if it cannot end', async (count, started, expected) => {
  const { world, node, warnings } = openLists(['a', 'b', 'c']);
  const addresses = world.names.map((name) => addressOf(world, name));
  for (const name of world.names.slice(0, started)) void node(name).join(addresses, { expect: count });
  await world.run(20_000);
  expect(warnings).toEqual(expected);
});

test.each([
  ['tea', 'tea', 2],
  ['tea', undefined, 2],
  ['', 'tea', 1],
])('members with the labels %o and %o form groups of %i', async (one, other, size) => {
  const world = groupWorld(['a', 'b'], (name) => ({ label: name === 'a' ? one : other }));
  const addresses = world.names.map((name) => addressOf(world, name));
  for (const name of world.names) void world.node(name).join(addresses, { expect: 1 });
  await world.run(12_000);
  for (const name of world.names) {
    expect(world.node(name).view?.members).toHaveLength(size);
    expect('another cluster' in world.node(name).figures().dropped).toBe(size === 1);
  }
});
