import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '@grp/testkit/free-ports';

const folder = fileURLToPath(new URL('../examples/', import.meta.url));
const run = async (file: string, env: NodeJS.ProcessEnv = {}) => {
  const cwd = await mkdtemp(join(tmpdir(), 'grp-example-')); // for its data
  const child = spawn(process.execPath, ['--conditions=@grp/source', folder + file], {
    cwd,
    env: { ...process.env, ...env },
    timeout: 60_000,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(() => rm(cwd, { recursive: true, force: true }));
  return { child, ended: once(child, 'exit') };
};

test('there are no other examples', async () => {
  expect(await readdir(folder)).toEqual(['embed.ts', 'service.ts']);
});

test('embed.ts shows both nodes', async () => {
  const { child } = await run('embed.ts');
  expect(await text(child.stdout)).toBe('bob is alive, ann is alive\n');
});

test('service.ts answers, leads, and ends when it is told to', async () => {
  const [port = 0] = await freePorts(1);
  const { child, ended } = await run('service.ts', { PORT: String(port) });
  const [first] = await once(child.stdout, 'data');
  expect(String(first)).toBe('ann reads the queue\n');
  const answers = ['/', '/import'].map(async (path) => (await fetch(`http://127.0.0.1:${port}${path}`)).text());
  expect(await Promise.all(answers)).toEqual(['hello', 'imported']);
  child.kill('SIGTERM');
  expect(await ended).toEqual([0, null]);
});
