// A packed README is read where the repository is not. So the pages that it links to are packed with it, in `manual/`.
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { fragmentsIn, isFolder, root, resolveTarget } from '../site/pages.ts';
import { withPlaceInGrp } from '../site/tiers.ts';

/** A block of code, or a relative link with its text, path and fragment. */
const linkPattern = /^```[\s\S]*?^```$|!?\[((?:[^[\]]|\[[^\]]*\])*)\]\((?![a-z]+:)([^)\s#]*)(?:#([^)\s]*))?\)/gm;

/**
 * Writes the README of a package, the changelog, and the files that the README links to. A link to any further file
 * becomes text that names the file.
 * @param folder the package in the repository, such as `packages/kv`
 * @param to the unpacked package
 */
export function writePages(folder: string, to: string): void {
  const readme = posix.join(folder, 'README.md');
  const links = [...read(readme).matchAll(linkPattern)].flatMap(([, , path = '', fragment]) =>
    path === '' ? [] : [{ file: resolveTarget(readme, path), fragment }],
  );
  const places = new Map([
    [readme, 'README.md'],
    ['CHANGELOG.md', 'CHANGELOG.md'],
  ]);
  for (const { file } of links.filter((link) => !isFolder(link.file))) {
    const own = posix.relative(folder, file);
    const isPacked = !own.startsWith('..') && existsSync(join(to, own));
    if (!places.has(file)) places.set(file, isPacked ? own : posix.join('manual', file));
  }
  const pages = new Map<string, string>();
  for (const [file, place] of places) {
    const fragments = links.filter((link) => link.file === file).map(({ fragment }) => fragment);
    if (!file.endsWith('.md')) cpSync(join(root, file), join(to, place));
    else pages.set(file, file.startsWith('docs/reference/') ? sectionsOf(read(file), fragments) : read(file));
  }
  for (const [file, text] of pages) {
    const place = places.get(file) ?? '';
    const relinked = text.replaceAll(linkPattern, (whole, words?: string, path = '', fragment?: string) => {
      if (words === undefined) return whole;
      const target = path === '' ? file : resolveTarget(file, path as string);
      const packed = places.get(target);
      if (
        packed === undefined ||
        (fragment !== undefined && !fragmentsIn(pages.get(target) ?? '').includes(fragment))
      ) {
        return path === '' ? words : `${words} (\`${target}\` in the repository)`;
      }
      const link = path === '' ? '' : posix.relative(posix.dirname(place), packed);
      return `${whole.startsWith('!') ? '!' : ''}[${words}](${link}${fragment === undefined ? '' : `#${fragment}`})`;
    });
    mkdirSync(dirname(join(to, place)), { recursive: true });
    writeFileSync(join(to, place), file === readme ? withPlaceInGrp(relinked, posix.basename(folder)) : relinked);
  }
}

function read(file: string): string {
  return readFileSync(join(root, file), 'utf8');
}

/** The introduction of a long page, and the sections with these fragments. Undefined stands for the whole page. */
function sectionsOf(markdown: string, fragments: readonly (string | undefined)[]): string {
  if (fragments.includes(undefined)) return markdown;
  const [introduction, ...sections] = markdown.split(/^(?=## )/m);
  return [introduction, ...sections.filter((one) => fragmentsIn(one).some((own) => fragments.includes(own)))].join('');
}
