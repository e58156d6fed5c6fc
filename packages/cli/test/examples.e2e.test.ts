import { examples } from '@grp/testkit/examples';
import { expect, test } from 'vitest';

const { run } = examples('cli');

test('the example of the README runs', async () => {
  expect(await run('local-cluster.ts')).toMatch(/ n1 lists n3 as down\n$/);
});
