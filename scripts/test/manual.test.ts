// The pages of the manual that list or quote something stay in step with it.
import { globSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { publicPackages, readManifest } from '../workspace/packages.ts';
import { readPages } from '../site/pages.ts';
import { seven, tiers, withPlaceInGrp } from '../site/tiers.ts';

const root = join(import.meta.dirname, '../..');
const read = (file: string): string => readFileSync(join(root, file), 'utf8');
const find = (pattern: string): readonly string[] => globSync(pattern, { cwd: root }).toSorted();
const codeSpansOf = (file: string): readonly string[] =>
  Array.from(read(file).matchAll(/(?<!`)`([^`\n]+)`/g), ([, span = '']) => span);

test('links lead from the start page to every page', () => {
  const reached = new Set(['docs/README.md']);
  for (const page of reached) {
    for (const [, path = ''] of read(page).matchAll(/\]\(([\w./-]+\.md)[#)]/g)) reached.add(join(dirname(page), path));
  }
  expect(find('docs/**/*.md').filter((page) => !reached.has(page))).toEqual([]);
});

test('each design decision has a number of its own, and is in the list', () => {
  const list = read('docs/adr/README.md');
  for (const [index, file] of find('docs/adr/0*.md').entries()) {
    const [, number, title] = /^# (\d+)\. (.*)/.exec(read(file)) ?? [];
    expect([Number.parseInt(basename(file), 10), Number(number)]).toEqual([index + 1, index + 1]);
    expect(list).toContain(`[${title}](${basename(file)})`);
  }
});

test('only the page of formats names the commits of releases', () => {
  const commits = read('docs/formats.md').match(/(?<=`)[\da-f]{7,8}(?=`)/g) ?? [];
  expect(commits.length).toBeGreaterThan(2);
  const pages = ['README.md', ...find('docs/**/*.md'), ...find('packages/*/*.md')];
  expect(pages.filter((page) => commits.some((commit) => read(page).includes(commit)))).toEqual(['docs/formats.md']);
});

test('the messages, codes and events on the page of troubleshooting are in the sources', () => {
  const sources = find('packages/*/src/**/*.ts').map(read).join('\n');
  const quotes = codeSpansOf('docs/troubleshooting.md').filter((span) => !/^(?:grp |--|\/|ss |chmod |sh )/.test(span));
  // What differs from case to case: `…`, addresses and numbers.
  const variable = /…|\S*\d\S*|\bUDP\b|connection refused/;
  const pieces = quotes.flatMap((quote) => quote.split(variable)).filter((piece) => piece.trim().length > 8);
  expect(pieces.length).toBeGreaterThan(40);
  expect(pieces.filter((piece) => !sources.includes(piece.trim()))).toEqual([]);
});

test('the guides show the examples as they are', () => {
  expect(read('docs/program.md')).toContain(read('examples/whiteboard/whiteboard.js'));
  expect(read('docs/roles.md')).toContain(read('examples/own-role/seats.js'));
});

test('only the references of upgrades and formats speak of earlier releases', () => {
  const { version } = readManifest(root);
  const pages = readPages().filter(({ source }) => !/^CHANGELOG|PROTOCOL|\/adr\/|third-party|reference\//.test(source));
  const history = /\bpreview|(?<![\d.]|[a-z] )0\.\d\.0\b(?!\.\d)|\b(?:release|of|to|before) 0\.\d\.0\b/i;
  const prose = (markdown: string): string => markdown.replaceAll(/\]\(.*?\)/g, '').replaceAll(version, '');
  expect(pages.filter(({ markdown }) => history.test(prose(markdown))).map(({ source }) => source)).toEqual([
    'docs/details/upgrading.md',
    'docs/formats.md',
  ]);
});

test('each published package is one of the seven, built on them, or a part', () => {
  const published = publicPackages(root).map(({ folder }) => basename(folder));
  expect(tiers.flatMap(({ folders }) => folders).toSorted()).toEqual(published.toSorted());
});

test('the page of packages shows all of them, in the order of the site', () => {
  const links = read('docs/packages.md').matchAll(/\(\.\.\/packages\/([\w-]+)\/README/g);
  expect(Array.from(links, ([, folder]) => folder)).toEqual(tiers.flatMap(({ folders }) => folders));
});

test('on npm, a part says below its title that it is one, and every package names the seven', () => {
  const onNpm = (folder: string): string => withPlaceInGrp(read(`packages/${folder}/README.md`), folder);
  expect(onNpm('link')).toMatch(/^# @grp\/link\n\n> This is a part /);
  expect(onNpm('gms')).not.toContain('This is a part');
  expect(onNpm('gms')).toContain('**The seven packages:** `@grp/gms`, `@grp/ordering`');
});

test.each(seven.folders)(
  'the README of %s has three guarantees, an example, its calls, and then its limits',
  (folder) => {
    const [first = '', ...sections] = read(`packages/${folder}/README.md`).split('\n## ');
    const titles = sections.map((section) => section.split('\n', 1)[0]);

    expect(first.match(/^- \*\*/gm)).toHaveLength(3);
    expect([...titles.slice(0, 2), ...titles.slice(-2)]).toEqual(['Example', 'Calls', 'Limits', 'More']);
  },
);

test('each published package has keywords of its own', () => {
  const lists = publicPackages(root).map(({ folder }) => {
    const { keywords } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as { keywords: string[] };
    return keywords.toSorted().join();
  });

  expect(lists.filter((list, index) => lists.indexOf(list) !== index)).toEqual([]);
});
