import { jsonCodec, type Logger, type Allowance, type SizedState } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test, vi } from 'vitest';
import { encodeMapCommand, MapStateMachine, type Raft } from '../src/index.ts';
import { Budget, budgetOf } from '../src/managed/budget.ts';
import { sizedMap } from '../src/state/map-state-machine.ts';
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
  const all = Promise.allSettled(Array.from({ length: 20 }, () => group.client.propose(note)));
  const ends = (await group.outcome(all)) as PromiseSettledResult<number>[];
  expect(ends.filter(({ status }) => status === 'fulfilled').length).toBe(5);
  const { lastIndex } = leader.status();
  expect(await group.propose(note)).toMatchObject(full);
  expect(await group.outcome(leader.propose(jsonCodec.encode(note)))).toMatchObject(full);
  expect(leader.status().lastIndex).toBe(lastIndex);
});

test('a state above the budget can shrink and change its servers, and grows again with more memory', async () => {
  const { group, leader } = await open();
  for (let count = 0; count < 5; count++) await group.propose(note);
  group.budgets.set('a', 2 * noteBytes);
  await group.world.run(3_000);
  expect(await group.propose({})).toBe(4);
  expect(await group.propose(note)).toMatchObject(full);
  expect(await group.outcome(leader.change([{ type: 'demote', id: 'b' }]))).toBeUndefined();
  group.budgets.clear();
  await group.world.run(3_000);
  expect(await group.propose(note)).toBe(5);
});

test('a repeated command that has filled the state gets its response, also while it is not committed', async () => {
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

test('a size that is no number is reported once on each server, and the group continues', async () => {
  const { group } = await open((host) => ({ ...notes(host), memory: { usedBytes: () => NaN, grows: () => true } }));
  expect(await group.propose(note)).toBe(1);
  expect(group.errors.map(({ message }) => message)).toEqual(
    names.map(() => expect.stringContaining('memory.usedBytes')),
  );
});

test('heap and memory each have their budget, and the setting replaces both', () => {
  const of = (heap: number, memory: number, given = 0): number[] =>
    Object.values(budgetOf({ heapBytes: heap * mebibyte, memoryBytes: memory * mebibyte }, given * mebibyte)).map(
      (bytes: number) => bytes / mebibyte,
    );
  expect([of(282, 460), of(16, 128), of(16, 128, 7)]).toEqual([
    [100, 100],
    [1, 4],
    [7, 7],
  ]);
});

/** A leader with 10 MiB for the heap and 100 MiB in all, whose proposals are applied at once. `v` votes, and `l` does not. */
function leaderWith(used: { heapBytes: number; memoryBytes: number }, tidying?: SizedState['tidying']) {
  const log = vi.fn<Logger['log']>();
  const clock = new ManualClock();
  let ask: SizedState['admit'] = () => undefined;
  const own = { heapBytes: 10 * mebibyte, memoryBytes: 100 * mebibyte };
  const state = { usedBytes: () => used.memoryBytes, heapBytes: () => used.heapBytes, ...(tidying && { tidying }) };
  const lossOf = () => ({ freedBytes: mebibyte, what: 'the past' });
  const budget = new Budget(
    { group: 'kv', name: 'a', ownBytes: () => own, clock, logger: { log } },
    { ...state, lossOf, admit: (...given) => ask(...given) },
  );
  const replica = {
    status: () => ({ role: 'leader', configuration: { learners: ['l'] } }),
    propose: (_: unknown, done: (ended: object) => void) => done({ type: 'done' }),
  };
  budget.attach({ id: 'a', replica: replica as never, isSettled: () => false });
  const grow = (...[bytes, how]: Parameters<Allowance['take']>): boolean => {
    let fits = false;
    ask = (_, { take }) => void (fits = take(bytes, how));
    budget.propose({ type: 'command', session: 0, sequence: 0, acknowledged: 0, command: longCommand }, () => {});
    used.memoryBytes += fits ? bytes : 0;
    used.heapBytes += fits ? (how?.heapBytes ?? bytes) : 0;
    return fits;
  };
  return { budget, grow, clock, log };
}
const longCommand = new Uint8Array(mebibyte);

test('what lies outside the heap counts only against the memory', () => {
  const { budget, grow } = leaderWith({ heapBytes: 0, memoryBytes: 0 });
  const outside = { heapBytes: 1 };
  expect([grow(11 * mebibyte), grow(90 * mebibyte, outside), grow(11 * mebibyte, outside)]).toEqual([
    false,
    true,
    false,
  ]);
  expect(budget.status).toEqual({ limit: 'memory', usedBytes: 90 * mebibyte, maxBytes: 100 * mebibyte, server: 'a' });
  expect(grow(9.5 * mebibyte - 1)).toBe(true);
  expect([grow(mebibyte), budget.facts.budgetBytes]).toEqual([false, 100 * mebibyte - 1]);
});

test.each([10, 50])('a full state of %i MiB has a limited reserve, and gets back what is given up', (size) => {
  const used = { heapBytes: size * mebibyte, memoryBytes: size * mebibyte };
  const { grow } = leaderWith(used);
  const lock = () => grow(mebibyte / 2, { isVital: true });
  expect([grow(1), lock(), lock(), lock()]).toEqual([false, true, true, false]);
  used.heapBytes = used.memoryBytes -= mebibyte / 2;
  expect([grow(1), lock(), lock()]).toEqual([false, true, false]);
});

test.each([
  ['a learner that answers', 'l', 'answers', 'l'],
  ['a voter that is down', 'v', 'silent', 'v'],
  ['a learner that is down', 'l', 'silent', 'a'],
])('a server with little memory sets the limit unless it is down and has no vote: %s', (_, id, reach, server) => {
  const { budget } = leaderWith({ heapBytes: 0, memoryBytes: 0 });
  budget.look({ servers: () => ['a', id], peer: () => ({ facts: { budgetBytes: 5 }, reach, heardAt: -60_000 }) });
  expect(budget.status.server).toBe(server);
});

test('the limit names the node that runs a moved server now', () => {
  const { budget } = leaderWith({ heapBytes: 0, memoryBytes: 0 });
  const peer = { facts: { budgetBytes: 5, node: 'moved' }, reach: 'answers', heardAt: 0 };
  budget.look({ servers: () => ['a', 'v'], peer: () => peer });
  expect(budget.status.server).toBe('moved');
});

test('each loss of history is reported with its size, and a server without peers keeps more', async () => {
  const rooms: number[] = [];
  const { budget, clock, log } = leaderWith({ heapBytes: 0, memoryBytes: 0 }, (_, heapBytes = 0) => {
    return rooms.push(heapBytes / mebibyte) > 3 ? undefined : longCommand;
  });
  const check = (...servers: string[]) => budget.look({ servers: () => servers, peer: () => undefined });
  for (const servers of [['a'], ['a', 'v'], ['a', 'v']]) check(...servers);
  await clock.advance(600_000);
  check('a');
  expect(rooms).toEqual([20, 11.25, 11.25, 20]);
  expect(log.mock.calls.map(([, , fields]) => fields?.['message'])).toEqual(
    ['1.0', '2.0'].map((size) => expect.stringContaining(`dropped the past, which frees ${size} MiB`)),
  );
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
