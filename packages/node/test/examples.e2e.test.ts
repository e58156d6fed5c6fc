import { spawn } from 'node:child_process';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';

const folder = fileURLToPath(new URL('../examples/', import.meta.url));
const run = async (file: string) => {
  const cwd = await mkdtemp(join(tmpdir(), 'grp-example-')); // for its data
  const child = spawn(process.execPath, ['--conditions=@grp/source', folder + file], {
    cwd,
    timeout: 60_000,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(() => rm(cwd, { recursive: true, force: true }));
  return child;
};

test('there are no other examples', async () => {
  expect(await readdir(folder)).toEqual(['embed.ts']);
});

test('embed.ts shows both nodes', async () => {
  const child = await run('embed.ts');
  expect(await text(child.stdout)).toBe('bob is alive, ann is alive\n');
});
