// The steps of tests leave nothing out, and the set of soaks repeats only what it must.
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { affectedFolders } from '../workspace/changes.ts';
import { workspaceNeeds } from '../workspace/packages.ts';
import { runSet } from '../long-runs/soak-set.ts';
import { isInput, programOf, soaks, tools, type Soak } from '../long-runs/soaks.ts';
import { filesOf, longFiles, type Step } from '../../packages/testkit/lib/vitest/long-files.ts';

const root = join(import.meta.dirname, '../..');
const needs = workspaceNeeds(root);
const found = (patterns: string | readonly string[]) => globSync(patterns, { cwd: root });

test('each file of tests runs exactly once: in npm test, in the rest of .ci/run, or in the long run', () => {
  const filesIn = (step: Step) =>
    Object.values(filesOf(step)).flatMap(({ include, exclude }) => {
      const others = new Set(found(exclude));
      return found(include).filter((file) => !others.has(file));
    });
  const all = [...filesIn('first'), ...filesIn('rest'), ...found(longFiles)];
  expect(all.toSorted()).toEqual(found('{packages/*,scripts}/test/**/*.test.ts').toSorted());
  expect(readFileSync(join(root, '.ci/run'), 'utf8')).toMatch(/^npm run verify\nnpm test\nnpm run test:rest$/m);
});

test.each([
  [
    'packages/swim/src/machine.ts',
    ['packages/swim', 'packages/swim-server', 'packages/cli'],
    ['packages/raft', 'scripts'],
  ],
  ['packages/sim/src/world.ts', ['packages/sim', 'packages/raft'], ['packages/core']],
  ['packages/swim/test/probe.test.ts', ['packages/swim'], ['packages/swim-server']],
  ['packages/swim/README.md', ['packages/swim', 'scripts'], ['packages/cli']],
  ['packages/testkit/lib/long.ts', ['packages/core', 'packages/cli'], ['scripts']],
  ['docs/backup.md', ['scripts'], ['packages/core']],
  ['pnpm-lock.yaml', ['packages/core', 'packages/cli', 'scripts'], []],
])('a change of %s runs the tests of %j, and not of %j', (file, affected, others) => {
  const folders = affectedFolders([file], needs);
  expect([...affected, ...others].filter((folder) => folders.includes(folder))).toEqual(affected);
});

test('the list has each soak, and names only packages that exist', () => {
  const files = found('{packages/*,scripts}/test/soak/*.ts');
  const texts = files.map((file) => readFileSync(join(root, file), 'utf8')).join('');
  const programs = files.map((file) => basename(file, '.ts')).filter((name) => !texts.includes(`'./${name}.ts'`));
  expect([...soaks.keys(), ...tools].toSorted()).toEqual(programs.toSorted());
  const judged = [...soaks.values()].flatMap(({ judges }) => (judges === 'all' ? [] : judges));
  expect(judged.filter((name) => !needs.has(name))).toEqual([]);
});

test('pages, tests and the workflow name only soaks that exist', () => {
  const files = found(['*.md', '{docs,examples}/**/*.md', 'packages/*/*.md', '{packages/*,scripts}/test/**/*.ts']);
  const named = files.flatMap((file) =>
    Array.from(readFileSync(join(root, file), 'utf8').matchAll(/soak -- ([a-z][a-z-]+)/g), ([, name = '']) => [
      file,
      name,
    ]),
  );
  const matrix = /soak:\s+\[([^\]]+)\]/.exec(readFileSync(join(root, '.github/workflows/ci.yml'), 'utf8'))?.[1] ?? '';
  named.push(...(matrix.match(/[a-z-]+/g) ?? ['no matrix']).map((name) => ['ci.yml', name]));
  expect(named.filter(([, name = '']) => !soaks.has(name) && !['all', ...tools].includes(name))).toEqual([]);
});

test.each([
  ['large-state', 'packages/core/src/driver.ts', true],
  ['large-state', 'packages/raft/test/support/servers.ts', true],
  ['large-state', 'packages/swim/src/machine.ts', false],
  ['histories', 'packages/swim/src/machine.ts', true],
  ['histories', 'docs/operations.md', false],
  ['hosts', 'docs/operations.md', true],
  ['seeds', 'packages/lab/src/protocols.ts', true],
  ['seeds', 'packages/cli/src/main.ts', false],
  ['release', 'scripts/release/pack.ts', true],
])('the soak %s depends on %s: %s', (name, file, expected) => {
  expect(isInput(file, soaks.get(name) as Soak, programOf(root, name) as string, needs)).toBe(expected);
});

test('a set continues after an interruption, and repeats what has failed or changed', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'grp-soaks-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const names = ['a', 'b', 'c'];
  for (const name of names) writeFileSync(join(folder, name), 'code');
  const runWith = async (codes: Record<string, number>) => {
    const ran: string[] = [];
    const code = await runSet({
      names,
      memory: join(folder, 'new/passes.json'),
      inputsOf: (name) => [join(folder, name)],
      run: (name) => Promise.resolve(ran.push(name) && (codes[name] ?? 0)),
      print() {},
    });
    return [code, ran.join('')];
  };
  expect(await runWith({ b: 130 })).toEqual([130, 'ab']);
  expect(await runWith({ b: 1 })).toEqual([8, 'bc']);
  expect(await runWith({ b: 3 })).toEqual([8, 'b']);
  expect(await runWith({})).toEqual([0, 'b']);
  expect(await runWith({})).toEqual([0, '']);
  writeFileSync(join(folder, 'c'), 'other code');
  expect(await runWith({})).toEqual([0, 'c']);
});
