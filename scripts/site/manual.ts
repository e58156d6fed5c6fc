// Builds the manual: renders the repository's Markdown files to HTML with Eleventy, and writes the scripts, styles and
// search data that the pages need.
//
// pages.ts selects the pages, markdown.ts adapts their rendering, and layout.ts wraps each in the site's navigation.
// Source files and directories that the manual links to get pages too, so that links work without the repository.
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, extname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Eleventy, type Config } from '@11ty/eleventy';
import syntaxHighlight from '@11ty/eleventy-plugin-syntaxhighlight';
import { build } from 'esbuild';
import { readManifest } from '../workspace/packages.ts';
import { constant } from '../reference/sources.ts';
import type { ApiName, Searched } from './browser/searched.ts';
import { layout, type Frame } from './layout.ts';
import { amendMarkdown } from './markdown.ts';
import { isFolder, isImage, readPages, root, resolveTarget, urlOf, type Page } from './pages.ts';
import { searchedPages } from './sections.ts';
import { startPage } from './start.ts';

/**
 * Writes the manual to `folder`.
 * @param names the names in the API reference, which the search also finds
 */
export async function writeManual(folder: string, names: readonly ApiName[] = []): Promise<void> {
  const pages = readPages();
  const linked = linkedFiles(pages);
  const lessons = await lessonTitles();
  const { version } = readManifest(join(root, 'packages/cli'));
  // Keep each page's HTML without the layout, because the search data is extracted from it.
  const contents = new Map<string, string>();
  const render = (frame: Frame): string => {
    contents.set(frame.source, frame.content);
    return layout(frame, pages, version);
  };
  const config = (eleventy: Config): void => {
    eleventy.setTemplateFormats(['md', '11ty.js']);
    eleventy.addPlugin(syntaxHighlight);
    eleventy.amendLibrary('md', (library) => amendMarkdown(library, lessons));
    eleventy.addTemplate('_includes/page.11ty.js', { render });
    const all = [startPage(), ...pages, ...linked.filter((file) => !isImage(file)).map(pageOfFile)];
    for (const [index, { source, title, markdown }] of all.entries()) {
      eleventy.addTemplate(`${index}.md`, markdown, {
        source,
        title,
        permalink: urlOf(source),
        layout: 'page.11ty.js',
        templateEngineOverride: 'md',
      });
    }
  };
  // Eleventy expects paths relative to the working directory. It needs an input directory although `config` adds all
  // templates, so it gets one that contains no templates.
  const [input, output] = [relative('.', join(import.meta.dirname, 'browser')), relative('.', folder)];
  await new Eleventy(input, output, { quietMode: true, configPath: false, config }).write();

  for (const image of linked.filter(isImage)) cpSync(join(root, image), join(folder, urlOf(image)));
  const searched = searchedPages(pages, ({ source }) => contents.get(source) ?? '');
  await writeAssets(join(folder, 'assets'), { pages: searched, names });
}

/** Writes the search data, the site's script and styles, and the licences of the third-party code in the site. */
async function writeAssets(folder: string, searched: Searched): Promise<void> {
  mkdirSync(folder, { recursive: true });
  writeFileSync(
    join(folder, 'searched.js'),
    `grpSearched = JSON.parse(${JSON.stringify(JSON.stringify(searched))});\n`,
  );
  const entryPoints = ['site.ts', 'site.css', 'start.css'].map((name) => join(import.meta.dirname, 'browser', name));
  await build({ entryPoints, bundle: true, minify: true, format: 'iife', target: 'es2022', outdir: folder });
  cpSync(join(root, 'packages/console/page/icon.svg'), join(folder, 'icon.svg'));
  const mermaid = fileURLToPath(import.meta.resolve('@mermaid-js/tiny'));
  cpSync(mermaid, join(folder, 'mermaid.js'));
  const notices = [
    ...['LICENSE', 'THIRD_PARTY_NOTICES'].map((name) => join(dirname(mermaid), '..', name)),
    ...['minisearch/LICENSE.txt', 'stemmer/license'].map((name) => join(root, 'node_modules', name)),
    ...['preact', '@preact/signals'].map((name) => join(root, 'packages/console/node_modules', name, 'LICENSE')),
  ];
  writeFileSync(join(folder, 'LICENSES.txt'), notices.map((file) => readFileSync(file, 'utf8')).join('\n\n'));
}

/**
 * Returns the images, files and directories that the pages link to, apart from the pages themselves. Links in linked
 * Markdown files are followed too.
 */
function linkedFiles(pages: readonly Page[]): readonly string[] {
  const files = new Set(pages.map(({ source }) => source));
  for (const file of files) {
    const markdown = file.endsWith('.md') ? readFileSync(join(root, file), 'utf8') : '';
    for (const [, link = ''] of markdown.matchAll(/\]\((?![a-z]+:)([^)\s#]+)/g)) {
      if (existsSync(join(root, resolveTarget(file, link)))) files.add(resolveTarget(file, link));
    }
  }
  return [...files].slice(pages.length);
}

/** Makes a page for a linked file. Markdown is rendered, and other text or a directory listing becomes a code block. */
function pageOfFile(source: string): Omit<Page, 'group'> {
  const text = isFolder(source) ? readdirSync(join(root, source)).join('\n') : readFileSync(join(root, source), 'utf8');
  const language = extname(source).slice(1).replace('proto', 'protobuf');
  // The fence is long so that code fences inside the file don't close it.
  const fence = '`'.repeat(8);
  const markdown = language === 'md' ? text : `# \`${source}\`\n\n${fence}${language}\n${text.trimEnd()}\n${fence}\n`;
  return { source, title: source, markdown };
}

async function lessonTitles(): Promise<ReadonlyMap<string, string>> {
  const chapters = await constant<readonly { readonly topics: readonly { name: string; title: string }[] }[]>(
    'chapters',
    '@grp/lab',
  );
  return new Map(chapters.flatMap(({ topics }) => topics.map(({ name, title }) => [name, title] as const)));
}
