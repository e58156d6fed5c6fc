import { examples } from '@grp/testkit/examples';
import { expect, test } from 'vitest';

const { run, read } = examples('lab');

test('the example of the README runs, and says what the README says', async () => {
  expect(read('README.md')).toContain(read('examples/random-faults.ts'));
  expect(read('README.md')).toContain((await run('random-faults.ts')).trim());
});
