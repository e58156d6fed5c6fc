import { examples } from '@grp/testkit/examples';
import { expect, test } from 'vitest';

const { run, read } = examples('core');

test('the example of the README runs, and ends by itself', async () => {
  expect(await run('reminder.ts')).toBe('tea is ready!\n'.repeat(3));
});

test('the README shows the example as it is', () => {
  const shown = /```ts\n(.*?)```/s.exec(read('README.md'))?.[1];
  expect(read('examples/reminder.ts')).toContain(shown);
});
