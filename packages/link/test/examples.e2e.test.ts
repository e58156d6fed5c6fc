import { examples } from '@grp/testkit/examples';
import { expect, test } from 'vitest';

const { run } = examples('link');

test('the README’s example says what it promises', async () => {
  expect(await run('hello.ts')).toBe('bob has all 1000, in order\n');
});
