import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';

const pathOf = (file: string): string => fileURLToPath(new URL(`../${file}`, import.meta.url));

test.each([
  ['examples/ping.ts', 'ping-pong\n'],
  ['examples/hello.ts', 'listening, UDP and TCP: true\nanswer: hello\n'],
  ['examples/echo.ts', 'datagram: hello\nstream: a longer story (ended)\n'],
])('%s runs, and ends by itself', (file, expected) => {
  const args = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning', pathOf(file)];
  const { stdout, stderr, status } = spawnSync(process.execPath, args, { encoding: 'utf8', timeout: 100_000 });
  expect([stdout, stderr, status]).toEqual([expected, '', 0]);
});

test.each([
  ['README.md', 'examples/ping.ts'],
  ['../../docs/parts.md', 'examples/hello.ts'],
])('%s shows %s as it is', (page, file) => {
  expect(readFileSync(pathOf(page), 'utf8')).toContain(readFileSync(pathOf(file), 'utf8'));
});
