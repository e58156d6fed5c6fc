// The test kit checks the members for a database. Each mistake is planted in a machine that passes without it.
import { existsSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { DatabaseStateMachine } from '../src/index.ts';
import { checkStateMachine } from '../src/nodejs/testing/index.ts';

interface Content {
  readonly index: number;
  readonly total: number;
}

/** Returns the finding, and the directories of the machines that are not closed. */
async function check(mistake: string) {
  const disks = new Map<string, Content>();
  const open = new Set<string>();

  function machine(directory: string): DatabaseStateMachine<number> & Disposable {
    const read = (): Content => disks.get(directory) ?? { index: Number(mistake === 'not empty'), total: 0 };
    const write = (changes: Partial<Content>): void => void disks.set(directory, { ...read(), ...changes });
    if (mistake === 'index in memory') write({ index: 0 });
    open.add(directory);
    return {
      version: 2,
      isDatabase: true,
      appliedIndex: mistake === 'no index' ? undefined : () => read().index,
      isFatal: (error) =>
        mistake === 'isFatal throws' ? error.code.startsWith('E') : mistake === 'fatal' && error instanceof RangeError,
      migrate: (_, index = 0) => write({ total: read().total + 100, ...(mistake !== 'migrate' && { index }) }),
      apply(add, index) {
        if (add < 0) throw new RangeError('it is negative');
        write({ total: read().total + add, index: mistake === 'count' ? read().index + 1 : index });
      },
      query: () => read().total,
      snapshot: read,
      restore: ({ index, total }: Content) => write(mistake === 'restore' ? { total } : { index, total }),
      async digest() {
        if (mistake === 'late digest') await Promise.resolve();
        return mistake === 'blind digest' ? read().total >= 100 : read().total;
      },
      [Symbol.dispose]: () => void open.delete(directory),
    };
  }

  const error = await checkStateMachine({
    onDisk: true,
    machine,
    commands: [1, 2, -1],
    queries: [null],
    runs: 2,
    commandsMax: 8,
  }).then(
    () => undefined,
    (cause: { context: { mistake: string; finding: string } }) => cause,
  );
  expect([...open, ...[...disks.keys()].filter((directory) => existsSync(directory))]).toEqual([]);
  return error?.context;
}

test('a database without a mistake passes, and all its machines are closed and removed', async () => {
  expect(await check('')).toBeUndefined();
});

test.each([
  ['not empty', 'applied-index', 'of a new machine is 1'],
  ['count', 'applied-index', 'apply has got the index'],
  ['migrate', 'applied-index', 'migrate has got the index'],
  ['restore', 'applied-index', 'after its restore'],
  ['index in memory', 'applied-index', 'A restart changes the state'],
  ['no index', 'applied-index', 'A restart changes the state'],
  ['fatal', 'fails', 'stops all servers'],
  ['isFatal throws', 'fails', 'isFatal, for the error'],
  ['late digest', 'digest', 'applied after it began'],
  ['blind digest', 'digest', 'misses a part'],
])('the mistake "%s" is found', async (planted, mistake, finding) => {
  expect(await check(planted)).toMatchObject({ mistake, finding: expect.stringContaining(finding) });
});
