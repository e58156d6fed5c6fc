// The HTML around each page of the manual: the header, the sidebar, the outline of the page, the links to the previous
// and next page, and the search dialog. manual.ts uses `layout` as Eleventy's page template. browser/site.ts makes the
// controls work, and finds them by the ids that they get here.
import { escaped, isInSidebar, relativeUrl, startSource, urlOf, type Page } from './pages.ts';

/** The page that `layout` wraps. */
export interface Frame {
  /** The page's path in the repository. */
  readonly source: string;
  readonly title: string;
  /** The HTML of the page itself. */
  readonly content: string;
}

const icons = {
  menu: 'M4 7h16M4 12h16M4 17h16',
  search: 'M15.5 15.5 20 20M17 10.5a6.5 6.5 0 1 1-13 0 6.5 6.5 0 0 1 13 0',
  theme: 'M20 14.5A8.5 8.5 0 0 1 9.5 4 8.5 8.5 0 1 0 20 14.5',
};

function icon(name: keyof typeof icons): string {
  return `<svg viewBox="0 0 24 24" aria-hidden="true"><path d="${icons[name]}"/></svg>`;
}

/**
 * Returns the complete HTML document for a page. So that it works from a `file:` URL, all links are relative and the
 * scripts are classic scripts. A browser would not load modules from there.
 */
export function layout({ source, title, content }: Frame, pages: readonly Page[], version: string): string {
  const to = (url: string): string => relativeUrl(urlOf(source), url);
  const group = pages.find((page) => page.source === source)?.group;
  const shown = pages.filter(isInSidebar);
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>${source === startSource ? title : `${escaped(source === 'README.md' ? 'Overview' : title)} · grp`}</title>
<link rel="icon" type="image/svg+xml" href="${to('assets/icon.svg')}">
<link rel="stylesheet" href="${to('assets/site.css')}">
${source === startSource ? '<link rel="stylesheet" href="assets/start.css">' : ''}
<script src="${to('assets/site.js')}"></script>
</head>
<body>
<a class="skip" href="#content">Skip to the content</a>
<header>
<button id="menu" aria-label="Menu" aria-controls="pages" aria-expanded="false">${icon('menu')}</button>
<a class="home" href="${to('index.html')}"><img src="${to('assets/icon.svg')}" alt="" width="28" height="28">grp</a>
<span class="version">${version}</span>
<button id="find" aria-label="Search">${icon('search')}<span>Search</span><kbd>/</kbd></button>
<a class="wide" href="${to('docs/index.html')}">Manual</a>
<a href="${to('api/index.html')}">API</a>
<a href="${to('lab/index.html')}">Lab</a>
<button id="theme" aria-label="Switch between the light and the dark theme">${icon('theme')}</button>
</header>
<div class="columns">
<nav id="pages" aria-label="Pages">${navigation(source, shown)}</nav>
<main id="content">
${group === undefined ? '' : `<p class="group">${escaped(group)}</p>`}
<article>${content}</article>
${neighbours(source, shown)}
</main>
${outline(content)}
</div>
<dialog id="search" aria-label="Search">
<form><input type="search" aria-label="Search the manual" placeholder="Search the manual" autocomplete="off" autocapitalize="off" spellcheck="false"><button type="button">Close</button></form>
<p role="status"></p>
<ol></ol>
</dialog>
</body>
</html>
`;
}

function link(from: string, page: Page, attributes = ''): string {
  const { source } = page;
  const title = source === 'README.md' ? 'Overview' : page.title;
  return `<a href="${relativeUrl(urlOf(from), urlOf(source))}"${attributes}>${escaped(title)}</a>`;
}

/** Renders the sidebar. The first group and the group of the current page are expanded. */
function navigation(source: string, pages: readonly Page[]): string {
  const groups = [...Map.groupBy(pages, ({ group }) => group)].map(([group, members], index) => {
    const isOpen = index === 0 || members.some((page) => page.source === source);
    const items = members.map(
      (page) => `<li>${link(source, page, page.source === source ? ' aria-current="page"' : '')}`,
    );
    return `<details${isOpen ? ' open' : ''}><summary>${escaped(group)}</summary><ul>${items.join('')}</ul></details>`;
  });
  return groups.join('\n');
}

function neighbours(source: string, pages: readonly Page[]): string {
  const index = pages.findIndex((page) => page.source === source);
  if (index === -1) return '';
  const links = Object.entries({ prev: pages[index - 1], next: pages[index + 1] }).map(([rel, page]) =>
    page === undefined ? '' : link(source, page, ` rel="${rel}"`),
  );
  return `<nav class="neighbours" aria-label="Previous and next page">${links.join('')}</nav>`;
}

/** Renders the "On this page" list of second- and third-level headings, if there are at least two. */
function outline(content: string): string {
  const items = [...content.matchAll(/<h([23]) id="([^"]*)">(.*?)<\/h\1>/g)].map(
    ([, level, id, heading = '']) =>
      `<li class="level-${level}"><a href="#${id}">${heading.replaceAll(/<.*?>/g, '')}</a>`,
  );
  if (items.length < 2) return '';
  return `<nav id="outline" aria-label="On this page"><p>On this page</p><ul>${items.join('')}</ul></nav>`;
}
