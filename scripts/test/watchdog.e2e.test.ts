import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';

const root = resolve(import.meta.dirname, '../..');

test('a run fails and names the file if a test blocks its process', async () => {
  const cwd = await mkdtemp(join(tmpdir(), 'grp-watchdog-'));
  onTestFinished(() => rm(cwd, { recursive: true, force: true }));
  const reporters = ['default', [join(root, 'scripts/vitest/watchdog.ts'), { graceMs: 3_000 }]];
  const config = { test: { globals: true, testTimeout: 100, reporters } };
  await writeFile(join(cwd, 'vitest.config.mjs'), `export default ${JSON.stringify(config)}`);
  const block = 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100_000)';
  await writeFile(join(cwd, 'blocked.test.js'), `test('blocks', () => ${block})`);
  const run = promisify(execFile)(process.execPath, [join(root, 'node_modules/vitest/vitest.mjs'), 'run'], { cwd });
  await expect(run).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/No test has ended for [^]*SIGKILL.*blocked\.test\.js/),
  });
});
