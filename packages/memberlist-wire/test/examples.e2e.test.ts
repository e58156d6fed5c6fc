import { readdirSync } from 'node:fs';
import { examples } from '@grp/testkit/examples';
import { expect, test } from 'vitest';

const { folder, run, read } = examples('memberlist-wire');

const printed: Readonly<Record<string, string>> = {
  'say-hello.ts': 'ping\nsuspect\nan unknown peer: label\n',
};

test.each(readdirSync(folder))('%s prints what its reader expects', async (file) => {
  expect(await run(file)).toBe(printed[file]);
});

test('the README shows the example as it is', () => {
  expect(read('README.md')).toContain(read('examples/say-hello.ts'));
});
