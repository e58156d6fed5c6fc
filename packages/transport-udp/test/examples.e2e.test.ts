import { examples } from '@grp/testkit/examples';
import { expect, test } from 'vitest';

const { run, read } = examples('transport-udp');

test.each([
  ['ping.ts', 'ping-pong\n'],
  ['hello.ts', 'listening, UDP and TCP: true\nresponse: hello\n'],
  ['echo.ts', 'datagram: hello\nstream: a longer story (ended)\n'],
])('%s runs, and ends by itself', async (file, output) => {
  expect(await run(file)).toBe(output);
});

test.each([
  ['README.md', 'examples/ping.ts'],
  ['../../docs/parts.md', 'examples/hello.ts'],
])('%s shows %s as it is', (page, file) => {
  expect(read(page)).toContain(read(file));
});
