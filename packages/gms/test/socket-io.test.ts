import type { NodeId } from '@grp/core';
import type { Adapter } from 'socket.io-adapter';
import { describe, expect, test } from 'vitest';
import type { Group } from '../src/index.ts';
import { decodeValue, encodeValue, isPart, Joiner, messageBytesMax, Splitter } from '../src/nodejs/socket.io/codec.ts';
import { gmsAdapter } from '../src/nodejs/socket.io/index.ts';
import { addressOf, groupWorld } from './support/world.ts';

const copyOf = (value: unknown): unknown => decodeValue(encodeValue(value));
const ann = 'ann#1' as NodeId;

describe('a value that another server receives', () => {
  test.each([
    ['binary data', { bytes: Buffer.from([1, 2]) }],
    ['an ArrayBuffer', Uint8Array.of(1, 2).buffer],
    ['sets and maps', new Map([['a', new Set([1, 'two'])]])],
    ['dates', [new Date(0), new Date('2026-12-20T12:00:00.123Z')]],
    ['big integers', 2n ** 100n],
    ['text in any language', 'Grüße 🎄'],
  ])('keeps %s', (_what, value) => {
    expect(copyOf(value)).toEqual(value);
  });

  test('is the same as in JSON if it has no binary form', () => {
    const value = { url: new URL('http://localhost/'), never: new Date(NaN), none: undefined, call: () => 1 };
    expect(JSON.stringify(copyOf(value))).toBe(JSON.stringify(value));
  });

  const long = 'a;b\n'.repeat(100);
  test.each<[string, unknown]>([
    ['a byte order mark', [`\ufeff${long}`, { [`\ufeff${long}`]: 1, none: undefined }]],
    ['half of an emoji', [`${long}\ud83c`, '\udf84', { [`${long}\ud83c`]: 1 }]],
    ['the key __proto__', JSON.parse('{"a":1,"__proto__":{"__proto__":{"isAdmin":true}},"z":2}')],
    ['boxed values', [Object(1), Object('text'), Object(false)]],
    ['a toJSON that reads its key', { price: { toJSON: (key: string) => key } }],
    ['a toJSON without a result', { secret: { toJSON: () => undefined } }],
    [
      'a toJSON that copies its object',
      {
        a: 1,
        toJSON(this: object) {
          return { ...this };
        },
      },
    ],
    [
      'a date and a set with their own toJSON',
      [new Date(0), new Set()].map((value) => Object.assign(value, { toJSON: () => 1 })),
    ],
    ['raw JSON', (JSON as unknown as { rawJSON(text: string): unknown }).rawJSON('12345678901234567890')],
  ])('gives clients the same JSON with %s', (_what, data) => {
    expect(JSON.stringify(copyOf({ data }))).toBe(JSON.stringify({ data }));
  });

  test('can have a thousand levels, and cannot contain itself', () => {
    const nested = (levels: number): unknown[] => (levels === 1 ? [] : [nested(levels - 1)]);
    expect(copyOf(nested(1_000))).toEqual(nested(1_000));
    expect(() => encodeValue(nested(1_001))).toThrow('Too deep');
    const loop: unknown[] = [];
    loop.push(loop);
    expect(() => encodeValue(loop)).toThrow('Too deep');
  });
});

describe('the parts of a long message', () => {
  const message = Buffer.alloc(200_000, 'grp');

  test('are joined, also if another adapter of the same process sends at the same time', () => {
    const joiner = new Joiner();
    const one = new Splitter().split(message);
    const other = new Splitter().split(message);
    const whole = one.flatMap((part, index) => [joiner.add(ann, part), joiner.add(ann, other[index] as Uint8Array)]);
    expect(whole.filter((joined) => joined !== undefined)).toEqual([message, message]);
  });

  test('are dropped if the first one is missing or the sender has left', () => {
    const joiner = new Joiner();
    const [first, ...others] = new Splitter().split(message) as [Uint8Array, ...Uint8Array[]];
    expect(others.map((part) => joiner.add(ann, part))).toEqual([undefined, undefined, undefined]);
    joiner.add(ann, first);
    joiner.retain(new Set());
    expect(others.map((part) => joiner.add(ann, part))).toEqual([undefined, undefined, undefined]);
  });

  test('are dropped if there are more than a sender may send', () => {
    const joiner = new Joiner();
    const parts = new Splitter().split(Buffer.alloc(messageBytesMax + 100_000));
    expect(parts.filter((part) => joiner.add(ann, part) !== undefined)).toEqual([]);
  });
});

/** What an adapter uses of a namespace. */
const namespace = () => ({ name: '/', sockets: new Map(), server: { opts: {} } });

test('after a partition, the servers of both sides find each other again', async () => {
  const names = ['ann', 'bob', 'eve'];
  const world = groupWorld(names, () => ({ quorum: 'none' }));
  const adapters = names.map((name): Adapter => gmsAdapter(world.node(name), { onError() {} })(namespace()));
  // Like Socket.IO 4.8.1, this never calls `init`.
  const counts = (): Promise<number[]> => Promise.all(adapters.map((adapter) => adapter.serverCount()));
  const addresses = names.map((name) => addressOf(world, name));
  for (const name of names) void world.node(name).join(addresses, { expect: 1 });
  await world.run(10_000);
  expect(await counts()).toEqual([3, 3, 3]);
  world.network.partition(['ann'], ['bob', 'eve']);
  await world.run(10_000);
  expect(await counts()).toEqual([1, 2, 2]);
  world.network.heal();
  await world.run(30_000);
  expect(await counts()).toEqual([3, 3, 3]);
  for (const adapter of adapters) void adapter.close();
});

test('a message of a new group waits for a missing member, however late that comes', async () => {
  const world = groupWorld(['ann', 'bob']);
  const errors: Error[] = [];
  const adapter = gmsAdapter(world.node('ann'), { onError: (error) => void errors.push(error) })(namespace());
  const addresses = world.names.map((name) => addressOf(world, name));
  const heard: string[] = [];
  world.node('ann').on('message', ({ payload }) => void heard.push(Buffer.from(payload).toString('latin1')));
  for (const name of world.names) void world.node(name).join(addresses, { expect: 2 });
  await world.runUntil(() => world.node('ann').view !== undefined);
  world.crash('bob');

  adapter.serverSideEmit(['early news']);
  await world.run(30_000);
  world.restart('bob');
  void world.node('bob').join(addresses, { expect: 2 });
  await world.run(20_000);

  expect(heard.join()).toContain('early news');
  expect(errors).toEqual([]);
  void adapter.close();
});

test('messages wait for the group up to a limit, and then the sender gets an error', () => {
  const world = groupWorld(['ann']);
  const errors: Error[] = [];
  const adapter = gmsAdapter(world.node('ann'), { onError: (error) => void errors.push(error) })(namespace());
  for (let count = 0; count < 4; count++) adapter.serverSideEmit(['file', Buffer.alloc(messageBytesMax / 4)]);
  expect(errors).toMatchObject([{ code: 'GMS_BUSY' }]);
  void adapter.close();
});

test('a message that is not from an adapter is reported', async () => {
  const world = groupWorld(['ann']);
  const errors: Error[] = [];
  const group: Group = world.node('ann');
  gmsAdapter(group, { onError: (error) => void errors.push(error) });
  void group.join().then(() => group.post(Buffer.from('{"item":"milk"}')));
  await world.run(1_000);
  expect(errors.map(({ message }) => message)).toEqual([expect.stringContaining('for the adapter alone')]);
  expect(isPart({ item: 'milk' })).toBe(false);
});
