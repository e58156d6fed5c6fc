import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, test } from 'vitest';
import { readDeprecations, replacementsOf } from '../surface/deprecations.ts';

const root = resolve(import.meta.dirname, '..', '..');
const deprecations = readDeprecations(root);

test('each deprecation note sends programs to an export that the record protects', () => {
  const record = new Set(readFileSync(join(root, 'scripts/surface/record.txt'), 'utf8').split('\n'));
  const replacements = deprecations.flatMap(replacementsOf);
  expect(replacements.length).toBeGreaterThan(200);
  expect(
    replacements.filter(
      ({ entry, name }) => !['value', 'type'].some((kind) => record.has(`export ${entry} ${kind} ${name}`)),
    ),
    'Check that the entry exports this name, and run `npm run surface`',
  ).toEqual([]);
});

test('each deprecation has a note, which names an entry only together with one of its exports', () => {
  const unclear = deprecations.filter(
    (one) => one.note === '' || (one.note.match(/`@grp\//g) ?? []).length > replacementsOf(one).length,
  );
  expect(unclear, 'Write "Import it from `ENTRY`." or "Use `NAME` from `ENTRY`."').toEqual([]);
});

test('a main entry lists its names, so that none becomes public by accident', () => {
  const entries = globSync('packages/*/src/{index,deprecated}.ts', { cwd: root });
  expect(
    entries.filter((file) => /^export \* from (?!'.\/deprecated.ts')/m.test(readFileSync(join(root, file), 'utf8'))),
  ).toEqual([]);
});
