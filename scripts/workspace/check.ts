// Checks a change: format, lint rules, types, and the unit tests of the changed packages and of those that use them.
//
//   npm run check [-- PACKAGE…] [--since COMMIT]
//
// The change is what differs from the branch `main`, with all that is not committed.
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { affectedFolders, gitNames, isPrivate, packageOf } from './changes.ts';
import { workspaceNeeds } from './packages.ts';
import { soaksFor } from '../long-runs/soaks.ts';

const root = resolve(import.meta.dirname, '../..');
const needs = workspaceNeeds(root);
const { values, positionals } = readArguments();
const named = positionals.map((name) => name.replace(/^(?:@grp|packages)\/|\/$/g, ''));
const unknown = named.find((name) => !needs.has(name));
if (unknown !== undefined) end(2, `There is no package ${unknown}. Use one of: ${[...needs.keys()].join(', ')}.`);

const changed = named.length > 0 ? named.map((name) => `packages/${name}/`) : changedFiles(values.since);
if (changed.length === 0)
  end(
    2,
    `Nothing differs from ${values.since}. Name a package or a commit: npm run check -- swim, or -- --since HEAD~1`,
  );
const folders = affectedFolders(changed, needs);
process.stderr.write(`Checking ${folders.map((folder) => folder.replace('packages/', '')).join(', ')}.\n`);

// Of a long list, the command line would exceed the limit of Windows.
const paths = changed.length > 80 ? ['.'] : changed.filter((file) => existsSync(resolve(root, file)));
if (paths.length > 0) run('format', 'oxfmt', ['--check', '--no-error-on-unmatched-pattern', ...paths]);
run('lint rules and types', 'oxlint', ['--deny-warnings', '--type-check', ...folders]);
run('unit tests', 'vitest', ['run', '--project', 'unit', ...folders.map((folder) => `${folder}/test/`)]);

const soaks = soaksFor(changed.filter((file) => !isPrivate(file)).flatMap((file) => packageOf(file) ?? []));
if (soaks.length > 0) process.stderr.write(`These soaks judge the changed packages: ${soaks.join(', ')}.\n`);

function readArguments() {
  try {
    return parseArgs({ allowPositionals: true, options: { since: { type: 'string', default: 'main' } } });
  } catch {
    return end(2, 'usage: npm run check [-- PACKAGE…] [--since COMMIT]');
  }
}

function changedFiles(since: string): readonly string[] {
  if (spawnSync('git', ['merge-base', since, 'HEAD'], { cwd: root }).status !== 0)
    end(
      2,
      `Git finds no commit ${since}. Name the commit that your change starts from with --since, or name a package.`,
    );
  return [
    ...gitNames(root, 'diff', '-z', '--name-only', '--no-renames', '--merge-base', since),
    ...gitNames(root, 'ls-files', '-z', '--others', '--exclude-standard'),
  ];
}

function run(title: string, command: string, args: readonly string[]): void {
  process.stderr.write(`\n› ${title}\n`);
  const env = { ...process.env, TEST_STEP: 'first' };
  const { status } = spawnSync(command, args, {
    cwd: root,
    env,
    stdio: 'inherit',
    shell: process.platform === 'win32',
  });
  if (status !== 0) end(1, `Failed: ${title}.${command === 'vitest' ? '' : ' `npm run fix` corrects some of these.'}`);
}

function end(code: number, text: string): never {
  process.stderr.write(`${text}\n`);
  process.exit(code);
}
