// The installed command does the same with its code cache, without it, and with a damaged one.
import { globSync, readFileSync, statSync, truncateSync } from 'node:fs';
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

  truncateSync(file, 1_000);
  expect(await run('metrics rules')).toEqual(first);
  expect(readFileSync(file).length).toBeGreaterThan(1_000);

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
