// What the site adds to the Markdown that GitHub shows.
import type { MarkdownIt, MarkdownState, Token } from '@11ty/eleventy';
import { escaped, fragmentOf, relativeUrl, resolveTarget, urlOf } from './pages.ts';

/** The highlighter does not escape the code of a language that it does not know. */
const languages = new Set(['dockerfile', 'ini', 'js', 'json', 'protobuf', 'py', 'python', 'sh', 'sql', 'ts', 'yaml']);

/** @param lessons the titles of the lab's lessons, by name */
export function amendMarkdown(library: MarkdownIt, lessons: ReadonlyMap<string, string>): void {
  library.core.ruler.push('links', linkToSite);
  library.core.ruler.push('anchors', addAnchors);
  library.core.ruler.push('tables', labelCells);
  library.core.ruler.push('lessons', (state) => addLessons(state, lessons));
  const { rules } = library.renderer;
  const highlight = rules['fence'];
  rules['fence'] = (tokens, index, ...rest) => {
    const { info, content } = tokens[index] as Token;
    if (info === 'mermaid') return `<pre class="mermaid" tabindex="0">${escaped(content)}</pre>\n`;
    const html = languages.has(info.split(' ')[0] ?? '') ? highlight?.(tokens, index, ...rest) : undefined;
    const block = html ?? `<pre><code>${escaped(content)}</code></pre>`;
    return `<div class="code">${block.replace('<pre', '<pre tabindex="0"')}</div>\n`;
  };
  // A browser would break a line after each hyphen of a flag.
  rules['code_inline'] = (tokens, index) =>
    `<code>${escaped((tokens[index] as Token).content).replaceAll(/(?<![\w-])--?[a-z][\w-]*/g, '<span class="flag">$&</span>')}</code>`;
  rules['table_open'] = () => '<div class="table" tabindex="0"><table>\n';
  rules['table_close'] = () => '</table></div>\n';
}

function textOf(inline: Token | undefined): string {
  return (inline?.children ?? []).map(({ content }) => content).join('');
}

function linkToSite({ tokens, env: { source } }: MarkdownState): void {
  for (const token of tokens.flatMap(({ children }) => children ?? [])) {
    const attribute = token.type === 'image' ? 'src' : 'href';
    const [path = '', fragment] = token.attrGet(attribute)?.split('#') ?? [];
    if (path === '' || /^[a-z]+:/.test(path)) continue;
    const url = relativeUrl(urlOf(source), urlOf(resolveTarget(source, path)));
    token.attrSet(attribute, fragment === undefined ? url : `${url}#${fragment}`);
  }
}

/** Headings get the fragments that GitHub gives them. In the reference and the glossary, each row of a table gets one, too. */
function addAnchors({ tokens, env: { source } }: MarkdownState): void {
  const counts = new Map<string, number>();
  const anchor = (token: Token, fragment: string): void => {
    const count = counts.get(fragment) ?? 0;
    counts.set(fragment, count + 1);
    token.attrSet('id', count === 0 ? fragment : `${fragment}-${count}`);
  };
  const hasRows = /^docs\/(?:GLOSSARY|reference\/(?!commands))/.test(source);
  for (const [index, token] of tokens.entries()) {
    if (token.type === 'heading_open') anchor(token, fragmentOf(textOf(tokens[index + 1])));
    if (hasRows && token.type === 'tr_open' && tokens[index + 1]?.type === 'td_open') {
      anchor(token, textOf(tokens[index + 2]).replaceAll(/\W+/g, '-'));
    }
  }
}

/** A narrow screen shows the cells of a wide table below each other, each with the title of its column. */
function labelCells({ tokens }: MarkdownState): void {
  let titles: string[] = [];
  let column = 0;
  for (const [index, token] of tokens.entries()) {
    if (token.type === 'thead_open') titles = [];
    if (token.type === 'tr_open') column = 0;
    if (token.type === 'th_open') titles.push(textOf(tokens[index + 1]));
    if (token.type === 'td_open') token.attrSet('data-title', titles[column++] ?? '');
  }
}

/** A section that is named after a lesson, or that runs one, ends with the lesson itself. */
function addLessons(state: MarkdownState, lessons: ReadonlyMap<string, string>): void {
  const { tokens, env } = state;
  if (env.source.startsWith('docs/reference/')) return;
  const lab = relativeUrl(urlOf(env.source), 'lab/index.html');
  const named = new Set<string>();
  const players = (): Token[] => {
    const names = [...named].filter((name) => lessons.has(name));
    named.clear();
    return names.map((name) => {
      const player = new state.Token('html_block', '', 0);
      const title = escaped(lessons.get(name) ?? name);
      player.content = `<details class="lesson"><summary>Play the lesson: ${title}</summary><a href="${lab}#/lab/${name}">Open it on a page of its own</a></details>\n`;
      return player;
    });
  };
  const amended = tokens.flatMap((token, index) => {
    const before = token.type === 'heading_open' ? players() : [];
    const isOfLab = env.source.startsWith('docs/lab/') && tokens[index - 1]?.type === 'heading_open';
    if (isOfLab) named.add(token.content.split(':')[0] ?? '');
    for (const [, name = ''] of token.content.matchAll(/grp lab (?:run|open) ([\w-]+)/g)) named.add(name);
    return [...before, token];
  });
  tokens.splice(0, tokens.length, ...amended, ...players());
}
