import { existsSync, globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';

const root = join(import.meta.dirname, '..', '..');
const packages = join(root, 'packages');
const page = readFileSync(join(root, 'docs', 'ARCHITECTURE.md'), 'utf8');
const sources = globSync('*/src/**/*.ts', { cwd: packages }).map((file) => file.replaceAll('\\', '/'));

/** The names of code in a text in backticks: `drive`, `Suspicion.deadline`, or those in a call. */
function namesIn(span: string): readonly string[] {
  if (span.endsWith('.ts') || span.endsWith('.md') || span.endsWith('.json')) return [];
  const names = /^[A-Za-z][\w.]*(?:\(.*\))?$/.test(span) ? (span.match(/[A-Za-z]\w*/g) ?? []) : [];
  return names.filter((name) => !existsSync(join(packages, name))); // not those of packages
}

/** Each row of a table and each paragraph, with the files and the names that it has in backticks. */
const passages = page
  .replaceAll(/```[^]*?```/g, '')
  .split(/\n\n|\n(?=\|)/)
  .map((text) => {
    const spans = [...text.matchAll(/`([^`]+)`/g)].map(([, span = '']) => span);
    return {
      files: spans.filter((span) => /^[\w-]+\/(?:src|test|bench)\/[\w./-]+$/.test(span)),
      /** Such as `src/ports.ts`, which many packages have. */
      partialPaths: spans.filter((span) => /^(?:src\/)?[\w-]+\.ts$/.test(span)),
      names: spans.flatMap(namesIn),
    };
  });

test('the page about the architecture names only files that are there', () => {
  const files = passages.flatMap((passage) => passage.files);
  expect(files.length).toBeGreaterThan(30);
  expect(files.filter((file) => !existsSync(join(packages, file)))).toEqual([]);
  const partialPaths = passages.flatMap((passage) => passage.partialPaths);
  expect(partialPaths.filter((end) => !sources.some((file) => file.endsWith(`/${end}`)))).toEqual([]);
});

test('each function is in a file that its row or paragraph names, or in any source if that names none', () => {
  const wordsOf = (files: readonly string[]): ReadonlySet<string> =>
    new Set(files.flatMap((file) => readFileSync(join(packages, file), 'utf8').match(/\w+/g) ?? []));
  // `turbo.json` has the name of a package's row.
  const anywhere = wordsOf([...sources, ...globSync('*/turbo.json', { cwd: packages })]);
  const missing = passages.flatMap(({ files, names }) => {
    const words = files.length === 0 ? anywhere : wordsOf(files);
    return names.filter((name) => !words.has(name)).map((name) => `${name} in ${files.join(', ')}`);
  });
  expect(passages.flatMap(({ names }) => names)).toEqual(expect.arrayContaining(['advanceCommit', 'buildCommand']));
  expect(missing).toEqual([]);
});

const walks = page.split('\n## ').filter((section) => section.startsWith('From '));

test.each(walks)('the page says in how many files the steps are: %.30s', (section) => {
  const files = [...section.matchAll(/^\| `([^`]+)`/gm)].map(([, file]) => file);
  expect(Number(/steps are in (\d+) files/.exec(section)?.[1])).toBe(new Set(files).size);
});
