import { examples } from '@grp/testkit/examples';
import { expect, test } from 'vitest';

const { run } = examples('chat');

test('the example of the README: one server, one client', async () => {
  expect(await run('one-server.ts')).toBe('1 ann: hello\n2 ann: is anybody there?\n');
});
