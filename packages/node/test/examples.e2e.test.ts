import { readdirSync } from 'node:fs';
import { examples } from '@grp/testkit/examples';
import { expect, test } from 'vitest';

const { folder, run } = examples('node');

const printed: Readonly<Record<string, string>> = {
  'embed.ts': 'bob is alive, ann is alive\n',
  'service.ts': 'Hello\n',
};

test.each(readdirSync(folder))('%s prints what its reader expects, and ends by itself', async (file) => {
  expect(await run(file)).toBe(printed[file]);
});
