// The tests that docs/service.md shows run as they are written. Importing them adds them to this file's tests.
import { rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, expect, test } from 'vitest';
import { manualRoot } from '../../packages/cli/test/released/last-release.ts';
import { projectForPrograms, readPrograms } from '../release/readme-programs.ts';

const root = resolve(import.meta.dirname, '../..');
const project = projectForPrograms();
afterAll(() => rmSync(project, { recursive: true, force: true }));
symlinkSync(join(root, 'node_modules/vitest'), join(project, 'node_modules/vitest'));

const programs = readPrograms(join(manualRoot, 'docs/service.md')).filter(({ code }) => code.includes("from 'vitest'"));
for (const { line, code } of programs) {
  const file = join(project, `line-${line}.mjs`);
  writeFileSync(file, code);
  await import(pathToFileURL(file).href);
}

test('the guide shows tests', () => {
  expect(programs).not.toEqual([]);
});
