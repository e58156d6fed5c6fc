// Runs examples/shards with the packages of this checkout: its own test, and its workers against a real server.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { createNode } from '../../packages/node/src/node.ts';
import { projectForPrograms } from '../release/readme-programs.ts';

const conditions = process.env['TEST_BUILT'] === undefined ? ['--conditions=@grp/source'] : [];
const project = projectForPrograms();
const cwd = join(project, 'shards');
cpSync(join(import.meta.dirname, '../../examples/shards'), cwd, { recursive: true });
afterAll(() => rmSync(project, { recursive: true, force: true }));

test('its seeded test passes', { timeout: 180_000 }, async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [...conditions, 'test.js'], { cwd, timeout: 170_000 });
  expect(stdout).toMatch(/^no shard had two owners/);
});

function startWorker(name: string, server: string) {
  const child = spawn(process.execPath, [...conditions, 'worker.js', name, server], { cwd });
  onTestFinished(() => void child.kill('SIGKILL'));
  let output = '';
  child.stdout.on('data', (text) => (output += text));
  const lines = (verb: string): string[] => output.match(new RegExp(`(?<=${verb} )shard \\d+ at \\d+`, 'g')) ?? [];
  return { child, lines };
}

test('a worker continues each count where the other has left it', { timeout: 180_000 }, async () => {
  const node = await createNode({ roles: ['kv'], bind: '127.0.0.1:0', dataDir: join(project, 'data') });
  onTestFinished(() => node.stop({ leave: false }));
  await node.start();
  const server = `127.0.0.1:${node.status().ports['http']}`;
  const wait = { timeout: 60_000 };

  const ann = startWorker('ann', server);
  await expect.poll(() => ann.lines('takes'), wait).toHaveLength(8);
  const bob = startWorker('bob', server);
  await expect.poll(() => bob.lines('takes'), wait).not.toEqual([]);
  ann.child.kill('SIGINT');
  expect(await once(ann.child, 'close')).toEqual([0, null]);
  await expect.poll(() => bob.lines('takes').toSorted(), wait).toEqual(ann.lines('leaves').toSorted());
});
