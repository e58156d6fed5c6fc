// What a TypeScript developer types first in a clone of a pnpm workspace.
import { execFile } from 'node:child_process';
import { cpSync, globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';

const root = resolve(import.meta.dirname, '../..');
const clone = mkdtempSync(join(tmpdir(), 'grp-clone-'));
const pnpm = globSync(join(root, '.tools/pnpm-*/node_modules/@pnpm/*'));
const minutes = 60_000;
const allPassed = /^[1-9]\d* passed, 0 failed(?:, \d+ skipped)?$/m;

/** Only Node.js, npm, pnpm and Git, without the settings of the npm that runs the tests. */
async function run(command: string, ...args: readonly string[]): Promise<string> {
  const kept = Object.entries(process.env).filter(
    ([name]) => !/^(npm_(?!config_registry)|NODE_|GRP_|TEST_|CI$)/i.test(name),
  );
  const folders = (process.env['PATH'] ?? '')
    .split(delimiter)
    .filter((folder) => !folder.includes('node_modules/.bin'));
  const PATH = [dirname(process.execPath), ...pnpm, ...folders].join(delimiter);
  const env = { ...Object.fromEntries(kept), PATH };
  const { stdout } = await promisify(execFile)(command, args, { cwd: clone, env, maxBuffer: 2 ** 26 });
  return stdout;
}

beforeAll(async () => {
  const { stdout } = await promisify(execFile)('git', ['ls-files', '-co', '--exclude-standard'], { cwd: root });
  for (const file of stdout.trimEnd().split('\n')) cpSync(join(root, file), join(clone, file));
  // `npm test` has brought Node.js and pnpm in the same way, and they are large.
  mkdirSync(join(clone, '.tools'));
  for (const tool of globSync('.tools/{node,pnpm}-*', { cwd: root })) symlinkSync(join(root, tool), join(clone, tool));
  const git = (...args: readonly string[]): Promise<string> =>
    run('git', '-c', 'user.name=test', '-c', 'user.email=test@localhost', ...args);
  await git('init', '--quiet', '--initial-branch=main');
  await git('add', '.');
  await git('commit', '--quiet', '--message=all');
  await run('pnpm', 'install');
}, 10 * minutes);
afterAll(() => rm(clone, { recursive: true, force: true, maxRetries: 3 }));

test('the tests of one package run', { timeout: 5 * minutes }, async () => {
  expect(await run('pnpm', '--filter', '@grp/grpc', 'test')).toMatch(allPassed);
});

test('vitest runs inside a package, without a build', { timeout: 5 * minutes }, async () => {
  expect(await run('pnpm', '--dir', 'packages/s3', 'exec', 'vitest', 'run', 'formats', 'server')).toMatch(allPassed);
});

test('one package builds before those that it needs, with all types', { timeout: 5 * minutes }, async () => {
  await run('pnpm', '--filter', '@grp/swim', 'build');
  expect(readFileSync(join(clone, 'packages/swim/dist/config.d.ts'), 'utf8')).toContain('probeIntervalMs');
});

test('a build takes what did not change from the cache', { timeout: 10 * minutes }, async () => {
  await run('pnpm', 'build', '--filter', '@grp/grpc');
  expect(await run('pnpm', 'build', '--filter', '@grp/grpc')).toMatch(/Cached: +(\d+) cached, \1 total/);
});

test('only what a change affects is built and tested', { timeout: 5 * minutes }, async () => {
  const file = join(clone, 'packages/kv/src/index.ts');
  writeFileSync(file, `${readFileSync(file, 'utf8')}// changed\n`);
  const printed = await run('pnpm', '--silent', 'turbo', 'run', 'test', '--affected', '--dry=json');
  const { tasks } = JSON.parse(printed.slice(printed.indexOf('{'))) as { tasks: { task: string; package: string }[] };
  const packages = tasks.filter(({ task }) => task === 'test').map((task) => task.package);
  expect(packages).toEqual(expect.arrayContaining(['@grp/kv', '@grp/jobs', '@grp/node', '@grp/cli']));
  expect(packages).not.toContain('@grp/swim');
});

test('several commands can start at once before everything is installed', { timeout: 10 * minutes }, async () => {
  rmSync(join(clone, 'node_modules/.setup-stamp'));
  rmSync(join(clone, 'node_modules/.bin/node'));
  const versions = await Promise.all([1, 2, 3].map(() => run('npm', 'run', '--silent', 'grp', '--', '--version')));
  for (const version of versions) expect(version).toMatch(/^@grp\/cli\//);
});
