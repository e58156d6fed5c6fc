// Defines which Markdown files are pages of the site, in which order they appear, and which URL each one has. The site
// mirrors the repository's directories: `docs/kv.md` becomes `docs/kv.html`.
//
// A "source" is a path relative to the root of the repository, and a URL is relative to the root of the site. The
// release scripts and the tests of the manual also use the helpers here, to resolve links and headings.
import { existsSync, globSync, readFileSync, statSync } from 'node:fs';
import { join, matchesGlob, posix } from 'node:path';
import { tiers } from './tiers.ts';

export const root = join(import.meta.dirname, '../..');

/** A placeholder source for the start page, which start.ts generates and which has no file in the repository. */
export const startSource = 'index.md';

/** The groups in the sidebar, each with glob patterns for its pages. A page belongs to the first group that matches. */
const sidebar: Readonly<Record<string, readonly string[]>> = {
  Start: ['README.md', 'docs/tutorials/{operator,developer}.md', 'docs/{packages,comparison,GLOSSARY}.md'],
  Build: [
    'docs/systems/{groups,messenger,chat,membership,files}.md',
    'docs/{kv,service,frameworks,jobs,s3,raft,roles,simulator,parts}.md',
  ],
  Operate: [
    'docs/{operations,kubernetes,configuration,cluster,backup,monitoring,security,upgrading,troubleshooting}.md',
  ],
  Reference: [
    'docs/{limitations,guarantees,limits,conventions,speed,compatibility}.md',
    'docs/reference/{commands,settings,routes,metrics,errors,log-events}.md',
    'CHANGELOG.md',
  ],
  'Reference by topic': [
    'docs/details/{groups,messenger,chat,membership,files,kv,service,jobs,s3,raft,roles,parts}.md',
    'docs/details/{operations,cluster,backup,security,upgrading}.md',
  ],
  Learn: ['docs/tutorials/student.md', 'docs/concepts.md', 'docs/lab/{gms,studies}.md'],
};

/** The groups of pages that are not in the sidebar. Readers reach them through links and the search. */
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

/** Reads all pages, in navigation order. */
export function readPages(): readonly Page[] {
  const pages = new Map<string, Page>();
  for (const [group, patterns] of Object.entries({ ...sidebar, ...others })) {
    for (const source of patterns
      .flatMap(expandBraces)
      .flatMap((pattern) => globSync(pattern, { cwd: root }).toSorted())) {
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

/** Expands `a/{b,c}` to `a/b` and `a/c`. Glob results get sorted, so expanding first preserves the written order. */
function expandBraces(pattern: string): readonly string[] {
  const [list, names] = /\{(.*?)\}/.exec(pattern) ?? [];
  return list === undefined ? [pattern] : (names ?? '').split(',').map((name) => pattern.replace(list, name));
}

export function isImage(path: string): boolean {
  return matchesGlob(path, '**/*.{png,svg,jpg,gif,webp}');
}

/** Resolves a relative link in the file `from` to a repository path. A directory resolves to its README, if any. */
export function resolveTarget(from: string, link: string): string {
  const path = posix.join(posix.dirname(from), decodeURI(link)).replace(/\/$/, '');
  return existsSync(join(root, path, 'README.md')) ? posix.join(path, 'README.md') : path;
}

export function isFolder(path: string): boolean {
  return statSync(join(root, path), { throwIfNoEntry: false })?.isDirectory() === true;
}

/**
 * Returns the URL of a repository file or directory in the site. The URL always names a file, because a browser doesn't
 * look for `index.html` in a `file:` directory.
 */
export function urlOf(source: string): string {
  if (isImage(source)) return source;
  // The start page occupies `index.html`.
  if (source === 'README.md') return 'overview.html';
  // Some servers hide names that begin with a dot.
  const path = source.replaceAll(/(?<=^|\/)\./g, '_');
  return `${path.replace(/(?<=^|\/)README\.md$/, 'index').replace(/\.md$/, '')}.html`;
}

/** Returns the relative link from one file of the site to another. */
export function relativeUrl(from: string, to: string): string {
  return posix.relative(posix.dirname(from), to);
}

/** Returns the URL fragment that GitHub gives to a heading. */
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
