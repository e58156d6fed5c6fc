import { examples } from '@grp/testkit/examples';
import { expect, test } from 'vitest';

const { run } = examples('gms');

test('the README’s example: three members, one order', async () => {
  const lines = (await run('hello.ts')).trim().split('\n');
  const greetings = lines.slice(0, 3).map((line) => line.slice(2));
  expect(greetings.toSorted()).toEqual(['ann', 'bob', 'eve'].map((name) => `hello from ${name}`));
  expect(lines.slice(3)).toEqual(['4 goodbye', 'same order everywhere: true']);
});
