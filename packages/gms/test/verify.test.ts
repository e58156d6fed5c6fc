// Members compare their states on request.
import { deserialize, serialize } from 'node:v8';
import { jsonCodec, type GrpError } from '@grp/core';
import { scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { valueState, type GroupOptions, type GroupVerification, type OpenedGroup } from '../src/index.ts';
import { addressOf, groupWorld, joinAll, outcome } from './support/world.ts';

type Counts = Map<string, number>;

/** Members that count their messages. A new one has the keys in another order. */
function open(names: readonly string[], options: (name: string) => GroupOptions = () => ({}), seed = 1) {
  const errors: GrpError[] = [];
  const states = new Map<string, Counts>(names.map((name) => [name, new Map()]));
  const counts = (name: string) => states.get(name) as Counts;
  const optionsOf = (name: string) => ({
    codec: jsonCodec,
    onError: (error: GrpError) => void errors.push(error),
    state: valueState<Counts>({
      capture: () => counts(name),
      restore: (all) => states.set(name, new Map([...all].toReversed())),
    }),
    ...options(name),
  });
  const world = groupWorld(names, optionsOf, seed);
  const node = (name: string) => world.node(name) as unknown as OpenedGroup<string>;
  const count = (name: string, key: string): void => void counts(name).set(key, (counts(name).get(key) ?? 0) + 1);
  const listen = (): void => {
    for (const name of names) node(name).on('message', ({ payload }) => count(name, payload));
  };
  const verify = (name: string, wait = {}) => outcome(world, node(name).verify(wait)) as Promise<GroupVerification>;
  return { world, node, errors, count, listen, verify };
}

/** The digests in the order of the members' names. */
const valuesOf = ({ digests }: GroupVerification) =>
  Object.keys(digests)
    .toSorted()
    .map((id) => digests[id]);
const digest = expect.stringMatching(/^[0-9a-f]{8}$/) as string;
const seeds = Array.from({ length: scaled(12) }, (_, at) => at + 1);

test.each(seeds.flatMap((seed) => (['agreed', 'safe'] as const).map((delivery) => ({ delivery, seed }))))(
  'equal states raise no alarm under writes, with a join and a crash of the leader ($delivery, seed $seed)',
  async ({ delivery, seed }) => {
    const { world, node, errors, listen } = open(['a', 'b', 'c', 'd'], () => ({ delivery }), seed);
    listen();
    await outcome(world, node('a').join());
    const join = (name: string) => node(name).join([addressOf(world, 'a')]);
    await outcome(world, Promise.all([join('b'), join('c')]));
    await world.run(1_500);
    const asked: Promise<GroupVerification>[] = [];
    for (let step = 0; step < 150; step++) {
      if (step === 20) void join('d');
      if (step === 100) world.crash('a');
      for (const name of ['b', 'c']) node(name).post(`${name}${step % 5}`);
      if (step % 3 === 0) asked.push(node(step % 2 === 0 ? 'b' : 'c').verify());
      await world.run(world.random.nextU32() % 4);
    }
    const found = (await outcome(world, Promise.all(asked))) as GroupVerification[];
    for (const one of found) expect(new Set(valuesOf(one).filter((text) => text !== null)).size).toBe(1);
    expect(new Set(found.filter(({ isEqual }) => isEqual).map(({ sequence }) => sequence)).size).toBeGreaterThan(10);
    expect(found.at(-1)).toMatchObject({ isEqual: true, digests: { 'b#1': digest, 'c#1': digest, 'd#1': digest } });
    expect(errors).toEqual([]);
  },
);

test('a member whose state differs has another digest, and no message is delivered for the comparison', async () => {
  const { world, node, count, listen, verify } = open(['a', 'b', 'c']);
  listen();
  await joinAll(world);
  await outcome(world, node('b').multicast('tea'));
  expect(await verify('a')).toMatchObject({ sequence: 1, isEqual: true });
  count('c', 'tea');
  const found = await verify('b');
  const [a, b, c] = valuesOf(found);
  expect([found.isEqual, a === b, a === c, c]).toEqual([false, true, false, digest]);
  expect(node('c').delivered.sequence).toBe(1);
});

test('the order of keys does not count with a codec of the program', async () => {
  const codec = { encode: serialize, decode: deserialize };
  const { world, verify } = open(['a', 'b'], (name) => ({
    state: valueState({ capture: () => (name === 'a' ? { x: 1, y: 2 } : { y: 2, x: 1 }), restore() {}, codec }),
  }));
  await joinAll(world);
  expect(await verify('a')).toMatchObject({ isEqual: true });
});

test('of a state in chunks, the bytes count, and not where the chunks end', async () => {
  const chunks: Record<string, number[][]> = { a: [[1, 2, 3]], b: [[1], [], [2, 3]], c: [[2, 3], [1]] };
  const { world, verify } = open(['a', 'b', 'c'], (name) => ({
    state: {
      async *capture() {
        for (const chunk of chunks[name] ?? []) yield Uint8Array.from(chunk);
      },
      async restore() {},
    },
  }));
  await joinAll(world);
  const [a, b, c] = valuesOf(await verify('c'));
  expect([a === b, a === c, c]).toEqual([true, false, digest]);
});

test('a member that does not respond is not compared, and as the leader it prevents the comparison', async () => {
  for (const names of [
    ['a', 'deaf'],
    ['deaf', 'a'],
  ]) {
    const { world, node, verify } = open(names, () => ({ state: valueState({ capture: () => 1, restore() {} }) }));
    await joinAll(world);
    expect(await verify('a')).toMatchObject(
      names[0] === 'deaf'
        ? { code: 'GMS_NOT_VERIFIED' }
        : { isEqual: false, digests: { 'a#1': digest, 'deaf#1': null } },
    );
    expect(await outcome(world, node('deaf').multicast('tea'))).toMatchObject({ sequence: 1, view: 2 });
  }
});

test('the comparison waits for readers that are behind, and reports one that never gets there', async () => {
  const { world, node, count, errors, verify } = open(['a', 'b']);
  for (const name of world.names) {
    void (async () => {
      for await (const { payload } of node(name).messages()) {
        await new Promise<void>((resolve) => world.at(world.now + (name === 'a' ? 1 : 50), resolve));
        count(name, payload);
      }
    })();
  }
  await joinAll(world);
  for (let sent = 0; sent < 9; sent++) node('a').post('tea');
  await world.run(20);
  const asked = node('a').verify();
  await world.run(20);
  node('a').post('milk');
  expect(await outcome(world, asked)).toMatchObject({ sequence: 9, isEqual: true });
  node('b').messages();
  await outcome(world, node('a').multicast('tea'));
  expect(valuesOf(await verify('a'))).toEqual([digest, null]);
  expect(errors).toMatchObject([{ code: 'GMS_READER_BUSY' }]);
});

test('an error of capture reaches the caller on its own member, and onError on another one', async () => {
  const mistake = new Error('mine');
  const capture = (): never => {
    throw mistake;
  };
  const { world, errors, verify } = open(['a', 'b'], (name) =>
    name === 'b' ? { state: valueState({ capture, restore() {} }) } : {},
  );
  await joinAll(world);
  expect(await verify('b')).toMatchObject({ code: 'GMS_NOT_VERIFIED', cause: mistake });
  expect(errors).toEqual([]);
  expect(valuesOf(await verify('a'))).toEqual([digest, null]);
  expect(errors).toMatchObject([{ code: 'CALLBACK_FAILED', cause: mistake }]);
});

test('a call fails outside a group, without a state, after its time, and when the member closes', async () => {
  const slow = { capture: () => ({ [Symbol.asyncIterator]: () => ({ next: () => new Promise<never>(() => {}) }) }) };
  const { world, node, verify } = open(['a', 'b', 'c'], (name) =>
    name === 'a' ? {} : { state: name === 'b' ? undefined : { ...slow, async restore() {} } },
  );
  expect(await verify('a')).toMatchObject({ code: 'GMS_NOT_JOINED' });
  await joinAll(world);
  expect(await verify('b')).toMatchObject({ code: 'GMS_NOT_VERIFIED', message: expect.stringContaining('no state') });
  expect(await verify('a', { timeoutMs: 9_000 })).toMatchObject({ message: expect.stringContaining('9000 ms') });
  const waiting = outcome(world, node('a').verify());
  await node('a').close();
  expect(await waiting).toMatchObject({ code: 'GMS_CLOSED' });
});
