import { examples } from '@grp/testkit/examples';
import { expect, test } from 'vitest';

const { run, read } = examples('sim');

test('the example of the README runs, and says what the README says', async () => {
  const readme = read('README.md');
  expect(readme).toContain(read('examples/heartbeats.ts'));
  for (const line of (await run('heartbeats.ts')).trim().split('\n')) expect(readme).toContain(line);
});

test('the storm of the examples forgets nothing', async () => {
  expect(await run('storm.ts')).toMatch(/^20 seeds, [1-9]\d* power cuts, nothing forgotten\n$/);
});
