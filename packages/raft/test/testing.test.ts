// Each mistake is planted in a machine that passes without it.
import { expect, test } from 'vitest';
import { checkStateMachine } from '../src/nodejs/testing/index.ts';
import { commands, guests, type Command } from './support/guests.ts';

const findingOf = (test_: Parameters<typeof checkStateMachine<Command>>[0]) =>
  checkStateMachine(test_).then(
    () => undefined,
    ({ context }: { context: { mistake: string; sequence: string } }) => [
      context.mistake,
      context.sequence.split('\n').length,
    ],
  );

test('a machine without a mistake passes, beside its previous version', async () => {
  const all = [...commands, { clear: true } as const];
  expect(
    await findingOf({ machine: guests('', 2), previous: guests(), commands: all, queries: ['a'], runs: 10 }),
  ).toBeUndefined();
});

test.each([
  ['clock', 'not-deterministic', 1],
  ['chance', 'not-deterministic', 1],
  ['chance in migrate', 'not-deterministic', 1],
  ['throw', 'changes-before-throw', 2],
  ['query', 'query-writes', 1],
  ['snapshot', 'snapshot', 2],
  ['restore', 'snapshot', 1],
  ['merge', 'snapshot', 2],
  ['no data', 'fails', 1],
])('the mistake "%s" is found, with the shortest sequence', async (mistake, kind, length) => {
  expect(await findingOf({ machine: guests(mistake, 2), commands, queries: ['a'] })).toEqual([kind, length]);
});

test.each(['other answer', 'no versionOf'])(
  'new code that disagrees with the previous one is found: %s',
  async (mistake) => {
    const machine = guests(mistake, 2);
    expect(await findingOf({ machine, previous: guests(), commands: [...commands, { clear: true }] })).toEqual([
      'versions',
      1,
    ]);
  },
);

test.each([
  [true, undefined],
  [false, ['snapshot', 2]],
])('parts of a state must be a view that does not change (%s)', async (isCopied, finding) => {
  const machine = () => ({
    initial: [] as Command[],
    apply: (list: Command[], command: Command) => list.push(command),
    snapshot: (list: Command[]) => (isCopied ? [...list] : list).values(),
    async restore(parts: AsyncIterable<Command>) {
      const list: Command[] = [];
      for await (const part of parts) list.push(part);
      return list;
    },
  });
  expect(await findingOf({ machine, commands, runs: 10, commandsMax: 5 })).toEqual(finding);
});

test.each([
  [true, undefined],
  [false, ['snapshot', 1]],
])('the state of a group member makes the round trip (%s)', async (isRestored, finding) => {
  const machine = () => {
    let count = 0;
    const restore = async (chunks: AsyncIterable<Uint8Array>): Promise<void> => {
      for await (const [saved = 0] of chunks) if (isRestored) count = saved;
    };
    return { deliver: () => count++, state: { capture: () => [Uint8Array.of(count)], restore } };
  };
  expect(await findingOf({ machine, commands, runs: 5 })).toEqual(finding);
});

test('a member of a group may restore chunk by chunk, and cut its state anywhere', async () => {
  let size = 0;
  const machine = () => {
    let text = '';
    const at = size++ % 3;
    const state = {
      capture: () => [text.slice(0, at), text.slice(at)].map((part) => Buffer.from(part)),
      restore: () => Promise.reject(new Error('not used')),
      restoreChunk(chunk: Uint8Array, { isFirst }: { isFirst: boolean }) {
        text = (isFirst ? '' : text) + Buffer.from(chunk).toString();
      },
    };
    return { deliver: ({ add = '-' }: Command) => (text += add), state };
  };
  expect(await findingOf({ machine, commands, runs: 5, commandsMax: 6 })).toBeUndefined();
});

test('a restore that changes the order of the parts is found', async () => {
  const machine = () => {
    let queue: Command[] = [];
    return {
      apply: (command: Command) => void queue.push(command),
      snapshot: () => [...queue].values(),
      restore: (parts: Command[]) => void (queue = parts.toReversed()),
    };
  };
  expect(await findingOf({ machine, commands })).toEqual(['snapshot', 2]);
});

test('a machine that refuses every command has not passed', async () => {
  const refused = { machine: guests(), commands: [{ clear: true } as const], runs: 3, commandsMax: 3 };
  await expect(checkStateMachine(refused)).rejects.toThrow(/throws for every command/);
});

test('previous code that applies a command of a newer version is found', async () => {
  const previous = () => ({ ...guests('no versionOf', 2)(), version: 1 });
  const found = await findingOf({ machine: guests('', 2), previous, commands: [...commands, { clear: true }] });
  expect(found).toEqual(['versions', 1]);
});

function counter(changed: object) {
  return () => {
    let total = 0;
    const own = {
      apply: () => ++total,
      query: () => total,
      snapshot: (): unknown => ({ total }),
      restore: (saved: { total: number }) => void (total = saved.total),
    };
    return { ...own, ...changed };
  };
}

test.each([
  ['an async apply', { apply: async () => 1 }, /apply must be .* but it is an async function/],
  ['an apply that returns a promise', { apply: () => Promise.resolve(1) }, /response cannot be delivered/],
  ['a query that always fails', { query: async () => 1 }, /query fails for every query/],
  ['a deadline that has passed', { apply: () => Date.now() < Date.UTC(2024, 4) }, /uses a clock/],
  ['a timestamp in the snapshot', { snapshot: () => ({ total: 0, at: Date.now() }) }, /contains a timestamp/],
])('%s is found, although all servers may behave alike', async (_mistake, changed, message) => {
  await expect(checkStateMachine({ machine: counter(changed), commands, queries: [null], runs: 2 })).rejects.toThrow(
    message,
  );
});

test('a state machine may have a method deliver', async () => {
  expect(await findingOf({ machine: counter({ deliver() {} }), commands, runs: 2 })).toBeUndefined();
});
