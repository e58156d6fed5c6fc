// Which files are pages of the site, and where they are in it. The site has the directories of the repository.
import { existsSync, globSync, readFileSync, statSync } from 'node:fs';
import { join, matchesGlob, posix } from 'node:path';
import { tiers } from './tiers.ts';

export const root = join(import.meta.dirname, '../..');

/** Stands for the start page, which is no file of the repository. */
export const startSource = 'index.md';

/** The parts of the manual, as the sidebar shows them. A page is in the first one that has a pattern for it. */
const sidebar: Readonly<Record<string, readonly string[]>> = {
  Start: ['README.md', 'docs/tutorials/{operator,developer}.md', 'docs/{comparison,GLOSSARY}.md'],
  Build: [
    'docs/systems/{groups,messenger,chat,membership,files}.md',
    'docs/{kv,service,jobs,s3,raft,roles,simulator,parts}.md',
  ],
  Operate: ['docs/{operations,configuration,cluster,backup,monitoring,security,upgrading,troubleshooting}.md'],
  Reference: [
    'docs/{guarantees,limits,conventions,speed,compatibility}.md',
    'docs/reference/{commands,settings,routes,metrics,errors}.md',
    'CHANGELOG.md',
  ],
  Learn: ['docs/tutorials/student.md', 'docs/concepts.md', 'docs/lab/{gms,studies}.md'],
};

/** Links and the search lead to these pages. */
const others: Readonly<Record<string, readonly string[]>> = {
  Manual: ['docs/README.md'],
  ...Object.fromEntries(tiers.map(({ title, folders }) => [title, [`packages/{${folders.join(',')}}/README.md`]])),
  Examples: ['examples/*/README.md'],
  'For contributors': ['{CONTRIBUTING,SECURITY}.md', 'packages/*/*.md', 'docs/**/*.md'],
};

/** A Markdown file of the manual. */
export interface Page {
  /** Its path in the repository. */
  readonly source: string;
  readonly title: string;
  readonly group: string;
  readonly markdown: string;
}

/** All pages, in the order of the navigation. */
export function readPages(): readonly Page[] {
  const pages = new Map<string, Page>();
  for (const [group, patterns] of Object.entries({ ...sidebar, ...others })) {
    for (const source of patterns.flatMap(inOrder).flatMap((pattern) => globSync(pattern, { cwd: root }).toSorted())) {
      if (pages.has(source)) continue;
      const markdown = readFileSync(join(root, source), 'utf8');
      const title = (/^# (.*)$/m.exec(markdown)?.[1] ?? source).replaceAll('`', '');
      pages.set(source, { source, title, group, markdown });
    }
  }
  return [...pages.values()];
}

export function isInSidebar({ group }: Page): boolean {
  return Object.hasOwn(sidebar, group);
}

/** `a/{b,c}` as `a/b`, then `a/c`. */
function inOrder(pattern: string): readonly string[] {
  const [list, names] = /\{(.*?)\}/.exec(pattern) ?? [];
  return list === undefined ? [pattern] : (names ?? '').split(',').map((name) => pattern.replace(list, name));
}

export function isImage(path: string): boolean {
  return matchesGlob(path, '**/*.{png,svg,jpg,gif,webp}');
}

/** The file of the repository that a relative link leads to. For a directory, it is its README if it has one. */
export function resolveTarget(from: string, link: string): string {
  const path = posix.join(posix.dirname(from), decodeURI(link)).replace(/\/$/, '');
  return existsSync(join(root, path, 'README.md')) ? posix.join(path, 'README.md') : path;
}

export function isFolder(path: string): boolean {
  return statSync(join(root, path), { throwIfNoEntry: false })?.isDirectory() === true;
}

/** Where the site shows a file or directory of the repository. Links name files, because `file:` has no index pages. */
export function urlOf(source: string): string {
  if (isImage(source)) return source;
  if (source === 'README.md') return 'overview.html';
  // Some servers hide names that begin with a dot.
  const path = source.replaceAll(/(?<=^|\/)\./g, '_');
  return `${path.replace(/(?<=^|\/)README\.md$/, 'index').replace(/\.md$/, '')}.html`;
}

/** The link from one file of the site to another. */
export function relativeUrl(from: string, to: string): string {
  return posix.relative(posix.dirname(from), to);
}

/** The fragment by which GitHub links to a heading. */
export function fragmentOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
    .replaceAll(' ', '-');
}

/** The fragments of all headings of a page. */
export function fragmentsIn(markdown: string): readonly string[] {
  return Array.from(markdown.matchAll(/^#+ (.*)$/gm), ([, heading = '']) => fragmentOf(heading));
}

export function escaped(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;').replaceAll('"', '&quot;');
}
