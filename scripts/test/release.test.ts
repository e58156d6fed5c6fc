// What a release needs, as far as it can be checked without packing. `npm run soak -- release` checks the packed files.
import { globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, matchesGlob, relative } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { publicPackages, readManifest } from '../workspace/packages.ts';
import { writePages } from '../release/packed-pages.ts';
import { root, resolveTarget } from '../site/pages.ts';
import { applyException } from './soak/support/manual-exceptions.ts';
import { deadLinks } from './support/markdown-links.ts';

const packages = publicPackages(root);

function readLinks(file: string): readonly string[] {
  return [...readFileSync(file, 'utf8').matchAll(/\]\((?![a-z]+:)([^)\s#]+)/g)].map(([, path = '']) => path);
}

function packPages(folder: string): string {
  const to = mkdtempSync(join(tmpdir(), 'grp-pages-'));
  onTestFinished(() => rmSync(to, { recursive: true }));
  writePages(folder, to);
  return to;
}

test('all packages have the version of the repository, and the changelog begins with it', () => {
  const { version } = readManifest(root);
  expect(packages.filter(({ manifest }) => manifest.version !== version).map(({ manifest }) => manifest.name)).toEqual(
    [],
  );

  // A release removes the change notes, and must then give their section its version.
  const hasNotes = globSync('.changeset/*.md', { cwd: root }).some((file) => !file.endsWith('README.md'));
  const headings = readFileSync(join(root, 'CHANGELOG.md'), 'utf8').match(/(?<=^## )\S+/gm) ?? [];
  expect(headings.find((heading) => !hasNotes || heading !== 'Unreleased')).toBe(version);
});

test('change notes name only packages that are published, or `changeset version` fails', () => {
  const names = packages.map(({ manifest }) => manifest.name);
  const others = globSync('.changeset/*.md', { cwd: root }).flatMap((file) =>
    Array.from(readFileSync(join(root, file), 'utf8').matchAll(/^['"](\S+)['"]: \w+$/gm), ([, name = '']) => name)
      .filter((name) => !names.includes(name))
      .map((name) => `${file}: ${name}`),
  );
  expect(others).toEqual([]);
});

describe('a packed package', () => {
  test.each(packages.map(({ folder }) => relative(root, folder)))('of %s has no link that leads nowhere', (folder) => {
    const to = packPages(folder);
    expect(deadLinks(to)).toEqual([]);
    const toFiles = readLinks(join(root, folder, 'README.md')).filter((path) => /\.\w+$/.test(path));
    expect(readLinks(join(to, 'README.md')).length).toBeGreaterThanOrEqual(toFiles.length);
  });

  test('has only its own part of the reference', () => {
    const to = packPages('packages/swim');
    const settings = readFileSync(join(to, 'manual/docs/reference/settings.md'), 'utf8');
    expect(settings.match(/^## .*/gm)).toEqual(['## @grp/swim']);
    expect(globSync('manual/docs/systems/*', { cwd: to })).toContain('manual/docs/systems/membership.md');
  });

  test('of the whole repository, which npm makes from a git URL, has the files that its README links to', () => {
    const patterns = [...(readManifest(root).files ?? []), 'LICENSE'];
    const linked = readLinks(join(root, 'README.md')).map((path) => resolveTarget('README.md', path));
    expect(
      linked.filter((file) => !patterns.some((one) => matchesGlob(file, one) || one.startsWith(`${file}/`))),
    ).toEqual([]);
  });
});

describe('an exception to the manual of the last release', () => {
  const step = 'Write `ttlMs` instead of `ttl`.';
  const exception = { file: 'docs/kv.md', before: 'ttl: 1', after: 'ttlMs: 1_000', reason: 'One unit.', step };
  const [page, notes] = ['put(key, { ttl: 1 })', 'Durations have one unit. Write `ttlMs`\ninstead of `ttl`.'];

  test('edits its page', () => {
    expect(applyException(exception, page, notes)).toBe('put(key, { ttlMs: 1_000 })');
  });

  test.each([
    [{ reason: ' ' }, 'needs a reason'],
    [{ step: '' }, 'needs a step'],
    [{ step: 'Users are not told this.' }, 'needs a step'],
    [{ before: 'wait: 1' }, 'matches nothing'],
  ])('is refused with %o', (fields, message) => {
    expect(() => applyException({ ...exception, ...fields }, page, notes)).toThrow(message);
  });
});
