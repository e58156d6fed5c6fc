// The installed command does the same with its code cache, without it, and with a damaged one.
import { globSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { installed } from './support/installed.ts';

test('the first run that succeeds writes the cache of a command, and later ones use it', async () => {
  const [cwd, grp] = await Promise.all([temporaryFolder(), installed()]);
  const run = (line: string, TMPDIR = cwd) => grp.start(`grp ${line}`, { cwd, env: { TMPDIR } }).ended;
  const caches = (): string[] => globSync(join(cwd, 'grp-code-*/*'));
  expect(await run('metrics rules --unknown')).toMatchObject({ code: 2 });
  const [spare = ''] = caches();
  expect(spare).toMatch(/\/[0-9a-f]{16}-v\d+\.\d+\.\d+-\w+$/);

  const first = await run('metrics rules');
  expect(first).toMatchObject({ code: 0, stderr: '' });
  const file = `${spare}-metrics-rules`;
  expect(caches().toSorted()).toEqual([spare, file]);
  const { ino } = statSync(file);
  expect(await run('metrics rules')).toEqual(first);
  expect(statSync(file).ino).toBe(ino);

  writeFileSync(file, readFileSync(file).fill(0, 4_096, 8_192));
  expect(await run('metrics rules')).toEqual(first);
  expect(statSync(file).ino).not.toBe(ino);

  expect(await run('metrics rules', join(file, 'unwritable'))).toEqual(first);
  expect(grp.warnings()).toBe('');
});

test('a node writes its cache while it starts, and the next start uses it', async () => {
  const [cwd, grp] = await Promise.all([temporaryFolder(), installed()]);
  const cacheAfterStart = async (): Promise<readonly number[]> => {
    const node = grp.start('exec grp node start --bind 127.0.0.1:0 --http 127.0.0.1:0', { cwd, env: { TMPDIR: cwd } });
    onTestFinished(() => void node.child.kill('SIGKILL'));
    await expect.poll(() => node.printed.stdout, { timeout: 60_000 }).toContain('is ready');
    const files = globSync(join(cwd, 'grp-code-*/*-node-start')).map((file) => statSync(file).ino);
    node.child.kill();
    await node.ended;
    return files;
  };
  const first = await cacheAfterStart();
  expect(first).toHaveLength(1);
  expect(await cacheAfterStart()).toEqual(first);
});

test('a key from a pipe reaches a package that is not part of the script', async () => {
  const [cwd, grp] = await Promise.all([temporaryFolder(), installed()]);
  const register = 'grp chat register ann --servers 127.0.0.1:1 --timeout 1s --password-stdin --key-file';
  await grp.start('grp keygen key', { cwd }).ended;
  const piped = await grp.start(`cat key | { echo a long password | ${register} /dev/fd/3; } 3<&0`, { cwd }).ended;
  expect(piped.stderr).toContain('127.0.0.1:1');
  expect(piped.stderr).not.toContain('/dev/fd/3');
});
