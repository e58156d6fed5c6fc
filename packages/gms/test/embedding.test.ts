// What a program can do wrong, and how it listens and stops.
import { deserialize, serialize } from 'node:v8';
import { jsonCodec, type GrpError } from '@grp/core';
import { stateDigest } from '@grp/core/internal';
import type { World } from '@grp/sim';
import { describe, expect, test } from 'vitest';
import type { DigestedState } from '../src/driver/value-state.ts';
import { valueState, type GroupHandle, type GroupOptions, type OpenedGroup } from '../src/index.ts';
import { addressOf, groupWorld, joinAll, outcome } from './support/world.ts';

type Options = GroupOptions & { readonly codec?: unknown };

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const invalid = { code: 'ARGUMENT_INVALID' };
const fail = (): never => {
  throw new Error('my own mistake');
};

function open(names: readonly string[], options: (name: string) => Options = () => ({})) {
  const errors: GrpError[] = [];
  const world = groupWorld(names, (name) => ({ onError: (error) => void errors.push(error), ...options(name) }));
  const node = (name: string) => world.node(name) as OpenedGroup<unknown>;
  return { world, node, errors };
}

function sleep(world: World<GroupHandle>, ms: number): Promise<void> {
  return new Promise((resolve) => world.at(world.now + ms, resolve));
}

async function readAll<Value>(values: AsyncIterable<Value>): Promise<Value[]> {
  const all: Value[] = [];
  for await (const value of values) all.push(value);
  return all;
}

describe('values', () => {
  test.each<object>([
    { delivery: 'Safe' },
    { quorum: 'None' },
    { name: '' },
    { id: 'x'.repeat(600) },
    { state: { capture: fail } },
    { codec: JSON },
    { keys: ['key'] },
  ])('the option %o is refused', (options) => {
    expect(() => open(['a'], () => options)).toThrow(/createGroup: \w+ must be/);
  });

  test('wrong arguments fail at the call, and the group continues', async () => {
    const { world, node } = open(['a', 'b']);
    const a = node('a');
    await expect(a.join('b:7947' as never)).rejects.toMatchObject(invalid);
    await expect(a.join([], { expect: Number.NaN })).rejects.toMatchObject(invalid);
    await joinAll(world);
    await expect(a.multicast('text')).rejects.toMatchObject(invalid);
    await expect(a.multicast(bytes('x'), { timeoutMs: 'soon' as never })).rejects.toMatchObject(invalid);
    await expect(a.leave({ signal: 1 as never })).rejects.toMatchObject(invalid);
    expect(() => a.post(undefined)).toThrow('no codec');
    expect(() => a.learn(7 as never)).toThrow('must be an array');
    expect(() => a.on('view', undefined as never)).toThrow('must be a function');
    expect(await outcome(world, a.multicast(bytes('x')))).toMatchObject({ sequence: 1 });
  });

  test.each([new Map([['milk', 1]]), new Set(['milk']), 1n, Float64Array.of(0.5)])(
    'the state %o survives',
    async (value) => {
      for (const given of [{}, { codec: jsonCodec }, { codec: { encode: serialize, decode: deserialize } }]) {
        let restored: unknown;
        const state = valueState({ capture: () => ({ value }), restore: (all) => (restored = all), ...given });
        const { world, errors } = open(['a', 'b'], () => ({ state }));
        await joinAll(world);
        expect([restored, errors]).toEqual([{ value }, []]);
      }
    },
  );

  test('a new member has the same digest for a typed array', async () => {
    const states: Record<string, unknown> = { a: Uint8Array.of(7) };
    const stateOf = (own: string) => valueState({ capture: () => states[own], restore: (all) => (states[own] = all) });
    const { world, errors } = open(['a', 'b'], (own) => ({ state: stateOf(own) }));
    await joinAll(world);
    expect([states['b'], errors]).toEqual([Uint8Array.of(7), []]);
    const digestOf = (own: string) => (stateOf(own) as Required<DigestedState>)[stateDigest]();
    expect(await digestOf('b')).toBe(await digestOf('a'));
  });

  test('a typed array has the digest of a plain object, as at members of 0.10.0', async () => {
    const digestOf = (value: unknown) =>
      (valueState({ capture: () => value, restore() {} }) as Required<DigestedState>)[stateDigest]();
    expect(await digestOf(Uint8Array.of(7))).toBe(await digestOf({ 0: 7 }));
  });

  const milk = { name: 'milk' };
  const indexed = { items: [milk], byName: new Map([['milk', milk]]), since: new Date(0) };

  test.each<[string, unknown]>([
    ['an error', new Error('no data')],
    ['an object in two places', [milk, milk]],
    ['a date', { since: new Date(0) }],
    ['a hole', [1, undefined]],
    ['a function', { fail }],
    ['an inherited field', Object.create({ inherited: 1 })],
  ])('a state with %s reaches no new member, and its owner is told to give a codec', async (_, value) => {
    let restored: unknown;
    const state = valueState<unknown>({ capture: () => value, restore: (all) => (restored = all) });
    const { world, node, errors } = open(['a', 'b'], () => ({ state }));
    await outcome(world, node('a').join());
    await outcome(world, node('b').join([addressOf(world, 'a')], { timeoutMs: 1_000 }));
    expect(restored).toBeUndefined();
    expect(errors).toMatchObject([{ code: 'GMS_STATE_NEEDS_CODEC', hint: expect.stringContaining('node:v8') }]);
  });

  test('the codec that the hint names keeps shared objects and dates', async () => {
    let restored: typeof indexed | undefined;
    const codec = { encode: serialize, decode: deserialize };
    const state = valueState({ capture: () => indexed, restore: (all) => (restored = all), codec });
    await joinAll(open(['a', 'b'], () => ({ state })).world);
    expect(restored).toEqual(indexed);
    expect(restored?.items[0]).toBe(restored?.byName.get('milk'));
  });

  test('expect may be given as digits', async () => {
    const { world, node } = open(['a']);
    expect(await outcome(world, node('a').join([], { expect: '1' as never }))).toMatchObject({ id: 1 });
    expect(node('a').status).toBe('joined');
  });

  test.each([
    ['text', () => 'text', 'ARGUMENT_INVALID'],
    ['a promise', () => Promise.resolve(bytes('x')), 'CALLBACK_ASYNC'],
  ])('a codec that returns %s fails the multicast', async (_, encode, code) => {
    const { world, node } = open(['a'], () => ({ codec: { encode, decode: fail } }));
    await joinAll(world);
    await expect(node('a').multicast(1)).rejects.toMatchObject({ code });
  });
});

describe('errors of the program', () => {
  test('onError gets those of listeners and of decode', async () => {
    const codec = { ...jsonCodec, decode: (message: Uint8Array) => (message.length > 1 ? fail() : 1) };
    const { world, node, errors } = open(['a'], () => ({ codec }));
    await joinAll(world);
    node('a').on('message', fail);
    node('a').on(async ({ type }) => type === 'message' && fail());
    node('a').onBatch(async ({ first }) => first === 1 && fail());
    for (const message of [1, 22]) await outcome(world, node('a').multicast(message));
    expect(errors.map(({ cause }) => (cause as Error).message)).toEqual(Array(4).fill('my own mistake'));
    expect(errors.at(-1)?.message).toContain('Decoding message 2');
  });

  test.each<[string, () => unknown]>([
    ['throws', fail],
    ['returns a promise', () => Promise.resolve([])],
    ['returns values', () => ['milk']],
    ['returns bytes without a list', () => bytes('milk')],
  ])('a capture that %s is reported once, and nobody joins without the state', async (_, capture) => {
    const { world, node, errors } = open(['a', 'b'], () => ({ state: { capture, restore: async () => {} } as never }));
    await outcome(world, node('a').join());
    const joined = await outcome(world, node('b').join([addressOf(world, 'a')], { timeoutMs: 1_000 }));
    expect(joined).toMatchObject({ code: 'GMS_JOIN_TIMEOUT' });
    expect(errors).toMatchObject([{ code: 'CALLBACK_FAILED' }]);
  });

  test('an asynchronous restore that fails ends the member, with its cause', async () => {
    const { world, node } = open(['a', 'b'], () => ({
      state: valueState({ capture: () => 1, restore: async () => fail() }),
    }));
    await outcome(world, node('a').join());
    const refusal = { code: 'GMS_STATE_REFUSED', cause: { message: 'my own mistake' } };
    expect(await outcome(world, node('b').join([addressOf(world, 'a')]))).toMatchObject(refusal);
    expect(await outcome(world, node('b').closed)).toMatchObject(refusal);
  });
});

describe('readers', () => {
  test('end after a leave, with all events before it', async () => {
    const { world, node } = open(['a'], () => ({ codec: jsonCodec }));
    const [events, messages] = [readAll(node('a').events()), readAll(node('a').messages())];
    await joinAll(world);
    for (let count = 0; count < 2_000; count++) node('a').post(count);
    await outcome(world, node('a').leave());
    expect(await node('a').closed).toBeUndefined();
    expect(await messages).toHaveLength(2_000);
    expect((await events).slice(0, 2)).toMatchObject([{ type: 'view' }, { type: 'message', payload: 0 }]);
  });

  /** Members that need 20 ms for each message of their lists. */
  function openLists(names: readonly string[]) {
    const lists = Object.fromEntries(names.map((name) => [name, [] as unknown[]]));
    const opened = open(names, (name) => ({
      codec: jsonCodec,
      state: valueState<unknown[]>({ capture: () => lists[name] ?? [], restore: (all) => (lists[name] = all) }),
    }));
    const read = async (name: string, ms = 20): Promise<void> => {
      for await (const { payload } of opened.node(name).messages()) {
        await sleep(opened.world, ms);
        lists[name]?.push(payload);
      }
    };
    return { ...opened, lists, read };
  }

  test('give a new member every message once, although they are behind', async () => {
    const { world, node, lists, read, errors } = openLists(['a', 'b']);
    for (const name of world.names) void read(name);
    await outcome(world, node('a').join());
    let count = 0;
    while (count < 100) node('a').post(count++);
    void node('b').join([addressOf(world, 'a')]);
    while (node('b').status !== 'joined') {
      node('a').post(count++); // faster than the reader
      await world.run(15);
    }
    await world.runUntil(() => lists['a']?.length === count && lists['b']?.at(-1) === count - 1);
    expect(lists['b']).toEqual(lists['a']);
    expect(errors).toEqual([]);
  });

  test('give no state while a listener is ahead of them', async () => {
    const { world, node, lists, errors } = openLists(['a', 'b']);
    for (const name of world.names) node(name).on('message', ({ payload }) => void lists[name]?.push(payload));
    void (async () => {
      for await (const { sequence } of node('a').messages()) await sleep(world, sequence * 100);
    })();
    await outcome(world, node('a').join());
    for (const item of [1, 2, 3]) node('a').post(item);
    const joining = node('b').join([addressOf(world, 'a')]);
    await world.run(300);
    node('a').post(4);
    await outcome(world, joining);
    await world.run(1_000);
    expect(lists['b']).toEqual([1, 2, 3, 4]);
    expect(errors).toMatchObject([{ code: 'GMS_READER_BUSY' }]);
  });

  test('finish the old messages before an excluded member gets the new state', async () => {
    const { world, node, lists, read } = openLists(['a', 'b', 'c']);
    for (const name of world.names) void read(name, name === 'c' ? 500 : 1);
    await joinAll(world);
    for (let count = 0; count < 10; count++) node('a').post(count);
    await world.runUntil(() => node('c').delivered.sequence === 10);
    world.network.partition(['c']);
    await world.runUntil(() => node('a').view?.members.length === 2);
    world.network.heal();
    await world.run(15_000);
    expect(node('c').status).toBe('joined');
    expect(lists['c']).toEqual(lists['a']);
  });

  test('that nobody reads are reported when a new member gives up', async () => {
    const { world, node, errors } = openLists(['a', 'b']);
    const forgotten = node('a').messages();
    await outcome(world, node('a').join());
    await outcome(world, node('a').multicast(1));
    const joining = node('b').join([addressOf(world, 'a')]);
    await world.runUntil(() => errors.length > 0);
    expect(errors).toMatchObject([{ code: 'GMS_READER_BUSY' }]);
    await forgotten.return?.();
    expect(await outcome(world, joining)).toMatchObject({ id: 2 });
  });
});

test('a program that sorts or changes its view does not harm the group', async () => {
  const { world, node } = open(['a', 'b', 'c']);
  node('a').on('view', ({ view, joined }) => {
    (view.members as unknown[]).reverse();
    for (const member of joined) Object.assign(member, { id: 'mine', address: 'mine:1' });
  });
  await joinAll(world);
  expect(await outcome(world, node('a').multicast(bytes('x')))).toMatchObject({ sequence: 1 });
  await world.run(100);
  expect(node('c').view?.members.map(({ name }) => name)).toEqual(node('b').view?.members.map(({ name }) => name));
  expect(node('c').delivered).toEqual(node('a').delivered);
});

test('return ends a reader that waits for the next message', async () => {
  const { world, node } = open(['a']);
  const reader = node('a').messages();
  const next = reader.next();
  await world.run(100);
  await reader.return?.();
  expect(await next).toMatchObject({ done: true });
});
