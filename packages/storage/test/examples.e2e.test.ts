import { examples } from '@grp/testkit/examples';
import { expect, test } from 'vitest';

const { run, read } = examples('storage');

test('examples/notes.ts runs, and ends by itself', async () => {
  expect(await run('notes.ts')).toBe('durable: milk\nremembered: milk\ndurable: bread\n');
});

test('the README shows the example as it is', () => {
  expect(read('README.md')).toContain(read('examples/notes.ts'));
});
