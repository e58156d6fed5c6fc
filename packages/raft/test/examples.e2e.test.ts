import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';

async function outputOf(example: string): Promise<string> {
  const file = new URL(`../examples/${example}`, import.meta.url).pathname;
  const flags = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'];
  const [cwd, [port]] = await Promise.all([temporaryFolder(), freePorts(1)]);
  return (
    await promisify(execFile)(process.execPath, [...flags, file], {
      cwd,
      env: { ...process.env, PORT: `${port}`, FORCE_COLOR: '0' },
    })
  ).stdout;
}

test('three servers, one of them dies', async () => {
  expect(await outputOf('three-servers.ts')).toMatch(
    /^\w{3} leads and has written\n\w{3} leads now, and the colour is blue\n$/,
  );
});

test('a server runs on a thread', async () => {
  expect(await outputOf('on-a-thread.ts')).toBe('5\n');
});

test('a server is built from its parts', async () => {
  expect(await outputOf('from-parts.ts')).toBe('blue\nblue\n');
});
