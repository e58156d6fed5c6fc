import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fragmentOf } from '../../site/pages.ts';

/** The relative links in Markdown files that leave a directory, or lead to no file or heading in it. */
export function deadLinks(
  folder: string,
  files: readonly string[] = globSync('**/*.md', { cwd: folder }),
): readonly string[] {
  const readProse = (file: string): string =>
    readFileSync(join(folder, file), 'utf8').replaceAll(/^```[\s\S]*?^```$/gm, '');
  return files.flatMap((file) =>
    [...readProse(file).matchAll(/\]\((?![a-z]+:)([^)\s]+)\)/g)].flatMap(([, link = '']) => {
      const [path = '', fragment] = link.split('#');
      const target = path === '' ? file : join(dirname(file), path);
      const headings = (): string[] =>
        [...readProse(target).matchAll(/^#+ (.*)$/gm)].map(([, text = '']) => fragmentOf(text));
      const exists = !target.startsWith('..') && existsSync(join(folder, target));
      return exists && (fragment === undefined || headings().includes(fragment)) ? [] : [`${file}: ${link}`];
    }),
  );
}
