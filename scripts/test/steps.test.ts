// The steps of tests leave nothing out, and the set of soaks repeats only what it must.
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { projects } from '@grp/testkit/vitest/config';
import { expect, onTestFinished, test } from 'vitest';
import { workspaceNeeds } from '../workspace/packages.ts';
import { runSet } from '../long-runs/soak-set.ts';
import { isInput, findProgram, soaks, tools, type Soak } from '../long-runs/soaks.ts';

const root = join(import.meta.dirname, '../..');
const needs = workspaceNeeds(root);
const found = (patterns: string | readonly string[]) => globSync(patterns, { cwd: root });

test('each file of tests runs exactly once: in npm test, in the rest of .ci/run, or in the long run', () => {
  const all = projects.flatMap(({ include, exclude }) => {
    const others = new Set(found(exclude));
    return found(include).filter((file) => !others.has(file));
  });
  expect(all.toSorted()).toEqual(found('{packages/*,scripts}/test/**/*.test.ts').toSorted());
  const steps = /^const projects = .*/m.exec(readFileSync(join(root, 'scripts/run.mjs'), 'utf8'))?.[0] ?? '';
  expect(projects.map(({ name }) => name).filter((name) => !steps.includes(`'${name}'`))).toEqual([
    'long-unit',
    'long-e2e',
  ]);
  expect(readFileSync(join(root, '.ci/run'), 'utf8')).toMatch(/^npm run verify\nnpm test\nnpm run test:rest$/m);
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
  ['large-state', 'packages/swim/src/protocol/machine.ts', false],
  ['histories', 'packages/swim/src/protocol/machine.ts', true],
  ['histories', 'docs/operations.md', false],
  ['hosts', 'docs/operations.md', true],
  ['seeds', 'packages/lab/src/protocols.ts', true],
  ['seeds', 'packages/cli/src/main.ts', false],
  ['release', 'scripts/release/pack.ts', true],
])('the soak %s depends on %s: %s', (name, file, expected) => {
  expect(isInput(file, soaks.get(name) as Soak, findProgram(root, name) as string, needs)).toBe(expected);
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
