import { examples } from '@grp/testkit/examples';
import { expect, test } from 'vitest';

const { run } = examples('dfs');

test('examples/three-servers.ts runs, and ends by itself', async () => {
  expect(await run('three-servers.ts')).toBe('put: 8 bytes on at least 2 servers\none server less: buy milk\n');
});
