import { jsonCodec } from '@grp/core';
import { expect, test } from 'vitest';
import { encodeMapCommand, MapStateMachine, type Raft } from '../src/index.ts';
import { budgetOf, sizedMap } from '../src/protocol.ts';
import { Deployment, names, type Code } from './support/deployment.ts';

const mebibyte = 1_048_576;
const note = { add: 'x'.repeat(990) };
const noteBytes = 1_000;
const full = { code: 'RAFT_FULL', message: expect.stringContaining('the memory of a has room') };

const notes: Code = () => {
  let count = 0;
  return {
    apply: ({ add }: Partial<typeof note>) => (add === undefined ? --count : ++count),
    snapshot: () => count,
    restore: (saved: number) => void (count = saved),
    memory: { usedBytes: () => count * noteBytes, grows: ({ add }: Partial<typeof note>) => add !== undefined },
  };
};

/** c leads, and a has room for five notes. */
async function open(code = notes) {
  const group = new Deployment(1, code);
  group.budgets.set('a', 5 * noteBytes);
  await group.world.run(5_000);
  return { group, leader: group.world.node('c').raft as Raft };
}

test('the leader stores no growth beyond the smallest server, also of commands that arrive together', async () => {
  const { group, leader } = await open();
  group.old.add('b');
  const all = Promise.allSettled(Array.from({ length: 20 }, () => group.client.propose(note)));
  const ends = (await group.outcome(all)) as PromiseSettledResult<number>[];
  expect(ends.filter(({ status }) => status === 'fulfilled').length).toBe(5);
  const { lastIndex } = leader.status();
  expect(await group.propose(note)).toMatchObject(full);
  expect(await group.outcome(leader.propose(jsonCodec.encode(note)))).toMatchObject(full);
  expect([leader.status().lastIndex, group.world.node('c').overseer.level.current]).toEqual([lastIndex, 1]);
});

test('a state above the budget can shrink and change its servers, and grows again with more memory', async () => {
  const { group, leader } = await open();
  for (let count = 0; count < 5; count++) await group.propose(note);
  group.budgets.set('a', 2 * noteBytes);
  await group.world.run(1_000);
  expect(await group.propose({})).toBe(4);
  expect(await group.propose(note)).toMatchObject(full);
  expect(await group.outcome(leader.change([{ type: 'demote', id: 'b' }]))).toBeUndefined();
  group.budgets.clear();
  await group.world.run(1_000);
  expect(await group.propose(note)).toBe(5);
});

test('a repeated command that has filled the state gets its answer, also while it is not committed', async () => {
  const { group, leader } = await open();
  for (let count = 0; count < 4; count++) await group.propose(note);
  const session = { id: (await group.outcome(leader.openSession())) as number, sequence: 1, acknowledged: 1 };
  const propose = () => leader.propose(jsonCodec.encode(note), { session });
  const [first, second] = (await group.outcome(Promise.all([propose(), propose()]))) as Uint8Array[];
  expect([second, await group.outcome(propose())]).toEqual([first, first]);
  expect(group.world.node('c').machine.snapshot(1)).toBe(5);
});

test('a leader that is cut off does not say that nothing was stored', async () => {
  const { group, leader } = await open();
  for (let count = 0; count < 5; count++) await group.propose(note);
  group.world.network.partition(['c'], ['a', 'b']);
  expect(await group.outcome(leader.propose(jsonCodec.encode(note)))).toMatchObject({ code: 'RAFT_NO_LEADER' });
});

test('a size that is no number is reported once on each server, and the group goes on', async () => {
  const { group } = await open((host) => ({ ...notes(host), memory: { usedBytes: () => NaN, grows: () => true } }));
  expect(await group.propose(note)).toBe(1);
  expect(group.errors.map(({ message }) => message)).toEqual(
    names.map(() => expect.stringContaining('memory.usedBytes')),
  );
});

test('the budget follows the heap or the container, whichever is less', () => {
  const of = (heap: number, container = Infinity): number =>
    budgetOf({ heapBytes: heap * mebibyte, containerBytes: container * mebibyte }) / mebibyte;
  expect([of(332), of(4_096, 460), of(4_096, 128), of(16)]).toEqual([100, 100, 4, 1]);
});

test('the map knows its size also after a restore, and only puts that grow need room', () => {
  const [map, copy] = [new MapStateMachine(), new MapStateMachine()];
  const put = (key: string, value: string) => encodeMapCommand({ type: 'put', key, value });
  const remove = encodeMapCommand({ type: 'delete', key: 'b' });
  for (const command of [put('a', 'long'), put('b', ''), put('a', 'xy'), remove]) map.apply(command);
  copy.restore(Buffer.concat([...map.snapshot()]), { isFirst: true, isLast: true });
  expect([map.usedBytes, copy.usedBytes]).toEqual([106, 106]);
  const none = { usedBytes: 0, maxBytes: 0, server: 'a', problem: '', take: (bytes: number) => bytes <= 0 };
  const refusals = [put('a', 'z'), remove, put('a', 'xyz'), put('c', '')].map((one) => sizedMap(map).admit(one, none));
  expect(refusals).toEqual([undefined, undefined, {}, {}]);
});
