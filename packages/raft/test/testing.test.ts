// Each mistake is planted in a machine that passes without it.
import { expect, test } from 'vitest';
import { checkStateMachine, type TestedMachine } from '../src/nodejs/testing/index.ts';

type Command = { add?: string; drop?: string; clear?: true };
const commands: Command[] = [{ add: 'a' }, { add: 'b' }, { drop: 'a' }, { drop: 'b' }];

function guests(mistake = '', version = 1) {
  return (): TestedMachine<Command> => {
    let [seats, next] = [new Map<string, number>(), 1];
    return {
      version,
      versionOf: ({ clear }: Command) => (clear && mistake !== 'no versionOf' ? 2 : 1),
      migrate: () => void (next += mistake === 'chance in migrate' ? Math.random() : 100),
      apply({ add, drop, clear }: Command) {
        if (clear && version > 1) return seats.clear();
        if (drop !== undefined) return seats.delete(drop);
        if (add === undefined) throw new Error('unknown command');
        if (mistake === 'throw') next++;
        if (seats.has(add)) throw new Error('twice');
        const outside = { clock: new Date().getFullYear(), chance: Math.random(), 'other answer': 7 }[mistake];
        return seats.set(add, outside ?? next++).get(add);
      },
      query: (name: string) => (mistake === 'query' ? seats.delete(name) : seats.has(name)),
      snapshot: () => ({
        seats,
        ...(mistake !== 'snapshot' && { next }),
        ...(mistake === 'NaN' && { at: Number.NaN }),
      }),
      restore(saved: { seats: typeof seats; next?: number }) {
        seats = mistake === 'merge' ? new Map([...seats, ...saved.seats]) : saved.seats;
        if (mistake !== 'restore') next = saved.next ?? 1;
      },
    };
  };
}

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
  ['NaN', 'fails', 1],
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
