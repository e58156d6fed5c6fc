// Turbo skips the tests of a package while their hash stays the same. So the hash must cover all that they depend on.
import { execFileSync } from 'node:child_process';
import { existsSync, globSync, readdirSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { expect, test } from 'vitest';
import { importsOf } from '../workspace/import-rules.ts';

interface Task {
  readonly taskId: string;
  readonly directory: string;
  readonly inputs: Readonly<Record<string, string>>;
  readonly dependencies: readonly string[];
}

const root = join(import.meta.dirname, '../..');
const args = ['node_modules/turbo/bin/turbo', 'run', 'test', 'test:scripts', 'lint', 'types', '--dry=json'];
const printed = execFileSync(process.execPath, args, {
  cwd: root,
  encoding: 'utf8',
  stdio: 'pipe',
  maxBuffer: 2 ** 27,
});
const { tasks } = JSON.parse(printed) as { readonly tasks: readonly Task[] };

/** The files in the hash of a task and of those that it depends on. */
function hashedFiles(id: string): ReadonlySet<string> {
  const found = new Set(tasks.filter(({ taskId }) => taskId === id));
  for (const { dependencies } of found) {
    for (const task of tasks) if (dependencies.includes(task.taskId)) found.add(task);
  }
  return new Set(
    [...found].flatMap(({ directory, inputs }) =>
      Object.keys(inputs).map((file) => posix.join(directory.replaceAll('\\', '/'), file)),
    ),
  );
}

/** What the unit tests of a package and their helpers import or read. Its `package.json` stands for another package. */
function usedFiles(name: string): readonly string[] {
  const tests = globSync(`packages/${name}/test/**/*.test.ts`, { cwd: root }).filter((file) => !file.includes('.e2e.'));
  const used = new Set(tests.map((file) => file.replaceAll('\\', '/')));
  for (const file of used) {
    if (!/\/(?:test|testkit)\/.*\.ts$/.test(file)) continue;
    const text = readFileSync(join(root, file), 'utf8');
    const imported = importsOf(file, text).map((target) =>
      target
        .replace(/^@grp\/testkit\/(.*)/, 'packages/testkit/lib/$1.ts')
        .replace(/^@grp\/([^/]+).*/, 'packages/$1/package.json'),
    );
    const pages = text.match(/(?<=\.\.\/)docs\/[\w/-]+\.md/g) ?? [];
    for (const one of [...imported, ...pages]) if (existsSync(join(root, one))) used.add(one);
  }
  return [...used];
}

test.each(readdirSync(join(root, 'packages')))('packages/%s/turbo.json names all that its unit tests use', (name) => {
  const hashed = hashedFiles(`@grp/${name}#test`);
  expect(usedFiles(name).filter((file) => !hashed.has(file))).toEqual([]);
});

test.each([
  [
    'packages/swim/src/protocol/machine.ts',
    ['@grp/swim#test', '@grp/cli#test', '//#lint', '//#types'],
    ['@grp/raft#test'],
  ],
  ['packages/http-server/src/role.ts', ['@grp/swim-server#test'], ['@grp/swim#test']],
  ['packages/swim/test/joiner.test.ts', ['@grp/swim#test'], ['@grp/swim-server#test']],
  ['packages/testkit/lib/long.ts', ['@grp/core#test', '@grp/cli#test'], []],
  ['docs/backup.md', ['//#test:scripts'], ['@grp/core#test']],
])('a change of %s repeats %j, and not %j', (file, affected, others) => {
  expect([...affected, ...others].filter((id) => hashedFiles(id).has(file))).toEqual(affected);
});
