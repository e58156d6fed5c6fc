import { globSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { importCircles, importProblems } from '../workspace/import-rules.ts';
import { readManifest } from '../workspace/packages.ts';

const packages = join(import.meta.dirname, '..', '..', 'packages');

test.each(readdirSync(packages))('`pnpm --filter @grp/%s test` finds unit tests', (name) => {
  const folder = join(packages, name);
  expect(readManifest(folder).scripts?.['test']).toBe('vitest run --project unit');
  expect(readdirSync(folder)).toContain('vitest.config.ts');
  expect(globSync('test/**/*.test.ts', { cwd: folder }).filter((file) => !file.endsWith('.e2e.test.ts'))).not.toEqual(
    [],
  );
});

const from = (target: string): string => `import type { A } from '${target}';`;

test.each([
  ['packages/dfs/bench/a.ts', from('../../cli/src/commands/cluster/up.ts'), /cli/],
  ['packages/testkit/lib/a.ts', from('@grp/cli'), /cli/],
  ['packages/kv/test/a.ts', "await import('@grp/cli');", /cli/],
  ['packages/kv/src/a.ts', from('@grp/testkit/free-ports'), /not published/],
  ['packages/kv/test/a.ts', '// @boundaries-ignore only for tests', /exception/],
])('%s may not have %s', (file, text, problem) => {
  expect(importProblems(file, `// A file.\n${text}`)).toEqual([expect.stringMatching(problem)]);
  expect(importProblems(file, `// A file.\n${text}`)[0]).toContain(`${file}:2: `);
});

test.each([
  ['packages/cli/test/a.ts', from('../src/commands.ts')],
  ['packages/kv/src/a.ts', from('./client/kv.ts')],
  ['packages/kv/test/a.ts', from('@grp/testkit/free-ports')],
])('%s may have %s', (file, text) => expect(importProblems(file, text)).toEqual([]));

test('a circle is found also through types and later imports, and two ways to one file are none', () => {
  const texts = new Map([
    ['src/a.ts', from('./b.ts') + from('./deep/c.ts')],
    ['src/b.ts', "export { c } from './deep/c.ts';"],
    ['src/deep/c.ts', from('@grp/core')],
  ]);
  expect(importCircles(texts)).toEqual([]);
  texts.set('src/deep/c.ts', "await import('../a.ts');");
  expect(importCircles(texts)).toEqual(['src/a.ts → src/b.ts → src/deep/c.ts → src/a.ts']);
});
