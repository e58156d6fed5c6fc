import { examples } from '@grp/testkit/examples';
import { freePorts } from '@grp/testkit/free-ports';
import { expect, test } from 'vitest';

const { run } = examples('raft');

test.each([
  ['three-servers.ts', /^\w{3} leads and has written\n\w{3} leads now, and the colour is blue\n$/],
  ['on-a-thread.ts', /^5\n$/],
  ['from-parts.ts', /^blue\nblue\n$/],
])('%s runs, and ends by itself', async (file, output) => {
  const [port] = await freePorts(1);
  expect(await run(file, { PORT: `${port}` })).toMatch(output);
});
