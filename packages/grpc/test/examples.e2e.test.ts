import { examples } from '@grp/testkit/examples';
import { expect, test } from 'vitest';

const { run, read } = examples('grpc');

test('the example of the README runs', async () => {
  expect(/```ts\n([\s\S]*?)```/.exec(read('README.md'))?.[1]).toBe(read('examples/echo.ts'));
  expect(await run('echo.ts')).toBe('the server listens\n');
});
