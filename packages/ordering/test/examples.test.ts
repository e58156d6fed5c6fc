import { examples } from '@grp/testkit/examples';
import { expect, test } from 'vitest';

const { run, read } = examples('ordering');

test('in the example without links, FIFO order differs from member to member, total order does not', async () => {
  const output = (await run('by-hand.ts')).trim();
  expect(read('../../docs/systems/messenger.md')).toContain(output);

  const lines = output.split('\n');
  const screens = (order: string): Set<string> =>
    new Set(lines.filter((line) => line.startsWith(order)).map((line) => line.slice(line.indexOf(':'))));
  expect(lines).toHaveLength(6);
  expect(screens('fifo').size).toBe(2);
  expect(screens('total').size).toBe(1);
});

test('the first example of the README gives one order, and ends by itself', async () => {
  expect(await run('hello.ts')).toBe('same order everywhere: true\n');
  expect(read('README.md')).toContain(read('examples/hello.ts'));
});
