import { examples } from '@grp/testkit/examples';
import { expect, test } from 'vitest';

const { run, read } = examples('certificates');

test('the example of the README runs', async () => {
  expect(/```ts\n([\s\S]*?)```/.exec(read('README.md'))?.[1]).toBe(read('examples/key-holder.ts'));
  expect(await run('key-holder.ts')).toBe('trusted\n');
});
