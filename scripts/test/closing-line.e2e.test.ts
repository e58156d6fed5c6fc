import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';

const root = resolve(import.meta.dirname, '../..');

/** Runs vitest on these files, with only our reporter. */
function run(files: Readonly<Record<string, string>>, noRetry = '') {
  const cwd = mkdtempSync(join(tmpdir(), 'grp-closing-'));
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
  const settings = {
    globals: true,
    isolate: false,
    maxWorkers: 1,
    reporters: [join(root, 'scripts/vitest/closing-line.ts')],
  };
  writeFileSync(join(cwd, 'vitest.config.mjs'), `export default ${JSON.stringify({ test: settings })};`);
  for (const [name, code] of Object.entries(files)) writeFileSync(join(cwd, `${name}.test.mjs`), code);
  const args = [join(root, 'node_modules/vitest/vitest.mjs'), 'run'];
  const env = { ...process.env, GRP_NO_RETRY: noRetry };
  const { stdout, status } = spawnSync(process.execPath, args, { cwd, env, encoding: 'utf8' });
  return { stdout, status, lastLine: stdout.trim().split('\n').at(-1) };
}

test('the closing line counts and names every kind of failure', () => {
  const { stdout, status, lastLine } = run({
    inner: `describe('d', () => { beforeAll(() => { throw new Error('inner hook'); }); test('t', () => {}); });`,
    outer: `afterAll(() => { throw new Error('outer hook'); }); test('t', () => {});`,
    load: `throw new Error('import');`,
    plain: `test('t', () => { throw new Error('test'); });`,
    late: `test('t', async () => { Promise.reject(new Error('rejection')); await new Promise(setImmediate); });`,
  });
  expect({ status, lastLine }).toEqual({ status: 1, lastLine: '2 passed, 5 failed, 1 skipped' });
  for (const why of ['inner hook', 'outer hook', 'import', 'test', 'rejection']) {
    expect(stdout).toContain(`\n  ${why}\n`);
  }
});

test.each([
  ['passes', '', '1 passed, 0 failed', 0],
  ['fails with GRP_NO_RETRY', '1', '0 passed, 1 failed', 1],
])('a test that needs a second try is named, and %s', (_, noRetry, lastLine, status) => {
  const code = `let tries = 0; test('a race', { retry: 1 }, () => { if (tries++ === 0) throw new Error('too late'); });`;
  const stdout = expect.stringContaining('a.test.mjs > a race\n  too late');
  expect(run({ a: code }, noRetry)).toEqual({ stdout, lastLine, status });
});
