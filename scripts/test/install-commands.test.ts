import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { publicPackages } from '../workspace/packages.ts';
import { importsOf, installedBy, readPrograms } from '../release/readme-programs.ts';

const packages = publicPackages(fileURLToPath(new URL('../..', import.meta.url)));
const isOwn = (name: string): boolean => name.startsWith('@grp/');

/** These packages, and all packages of grp that they need. */
function withDependencies(names: readonly string[]): readonly string[] {
  const all = new Set(names);
  for (const name of all) {
    const { dependencies = {} } = packages.find(({ manifest }) => manifest.name === name)?.manifest ?? {};
    for (const dependency of Object.keys(dependencies).filter(isOwn)) all.add(dependency);
  }
  return [...all].toSorted();
}

/** The tarball of the command contains its dependencies. */
const libraries = packages.filter(({ manifest }) => manifest.name !== '@grp/cli');

test.each(libraries.map((one) => [basename(one.folder), one] as const))(
  'the README of %s installs exactly the tarballs that the package and its programs need',
  (_, { folder, manifest }) => {
    const file = join(folder, 'README.md');
    const [command = ''] = /^npm install .*$/m.exec(readFileSync(file, 'utf8')) ?? [];
    const imported = readPrograms(file).flatMap(({ code }) => importsOf(code).filter(isOwn));
    expect(installedBy(command).filter(isOwn).toSorted()).toEqual(withDependencies([manifest.name, ...imported]));
    expect(command).toMatch(/^npm install \.\/tarballs\/grp-/);
    expect(command).toContain(`-${manifest.version}.tgz`);
  },
);

test("the manual's overrides for pnpm and Yarn name the tarball of each dependency of swim", () => {
  const page = readFileSync(new URL('../../docs/compatibility.md', import.meta.url), 'utf8');
  const version = packages[0]?.manifest.version;
  const overrides = withDependencies(['@grp/swim'])
    .filter((name) => name !== '@grp/swim')
    .map((name) => `  '${name}': file:./tarballs/grp-${basename(name)}-${version}.tgz\n`);

  expect(page).toContain(`overrides:\n${overrides.join('')}`);
});

test('no README installs a package of grp from the registry, where it is not published', () => {
  const commands = packages.flatMap(
    ({ folder }) => readFileSync(join(folder, 'README.md'), 'utf8').match(/npm (?:i|install) [^\n`]*@grp\/.*/g) ?? [],
  );
  expect(commands).toEqual([]);
});
