// The script that every page of the manual loads. It adds the behaviour to the HTML from layout.ts: the theme switch,
// the menu, the search dialog, diagrams, copy buttons and lesson players.
//
// It runs before the page is drawn, so that the wrong theme never flashes. Everything except the choice of theme waits
// for `DOMContentLoaded`. The search data and the diagram library (Mermaid) are loaded when they are first needed.
import { createSearch, type Result } from './search.ts';
import type { Searched } from './searched.ts';

/** `assets/searched.js` and `assets/mermaid.js` define these two globals once they have been loaded. */
declare const grpSearched: Searched;
declare const mermaid: {
  initialize(options: object): void;
  render(id: string, text: string): Promise<{ readonly svg: string }>;
};

/** The key of the chosen theme in `localStorage`. The lab uses the same key, so the choice applies to both. */
const themeKey = 'grp-theme';
const siteUrl = new URL('..', (document.currentScript as HTMLScriptElement).src);
const { dataset } = document.documentElement;

/** Returns the first element that matches the selector. The element must exist. */
function find(selector: string, within: ParentNode = document): HTMLElement {
  return within.querySelector(selector) as HTMLElement;
}

function element<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  properties: Partial<HTMLElementTagNameMap[Tag]>,
  ...children: readonly (Node | string)[]
): HTMLElementTagNameMap[Tag] {
  const made = Object.assign(document.createElement(tag), properties);
  made.append(...children);
  return made;
}

/** Runs a script of the site by adding a `<script>` element. Unlike `fetch`, this works from a `file:` URL. */
function load(path: string): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const script = element('script', { src: new URL(path, siteUrl).href });
    script.addEventListener('load', resolve);
    script.addEventListener('error', () => reject(new Error(`${path} cannot be loaded.`)));
    document.head.append(script);
  });
}

/** Returns `localStorage`, or undefined if the browser denies access to it. */
function storage(): Storage | undefined {
  try {
    return localStorage;
  } catch {
    return undefined;
  }
}

function setUpSearch(): void {
  const dialog = find('#search') as HTMLDialogElement;
  const [input, list, status] = [find('input', dialog) as HTMLInputElement, find('ol', dialog), find('p', dialog)];
  let search: Promise<(query: string) => readonly Result[]> | undefined;
  const show = async (): Promise<void> => {
    if (search === undefined) status.textContent = 'Loading the index …';
    search ??= load('assets/searched.js').then(() => createSearch(grpSearched));
    const results = (await search)(input.value);
    list.replaceChildren(...results.map(itemOf));
    status.textContent = input.value.trim() === '' || results.length > 0 ? '' : 'No page has these words.';
    list.dataset['query'] = input.value;
  };
  const update = (): Promise<void> =>
    show().catch((error: Error) => {
      // Forget a failed load, so that the next keystroke tries again.
      search = undefined;
      status.textContent = error.message;
    });
  const open = (): void => {
    dialog.showModal();
    input.select();
    void update();
  };
  input.addEventListener('input', () => void update());
  find('#find').addEventListener('click', open);
  find('form', dialog).addEventListener('submit', (event) => {
    event.preventDefault();
    // The index may still be loading. Open the first result when it arrives, unless the reader has moved on.
    const query = input.value;
    void update().then(() => (dialog.open && input.value === query ? list.querySelector('a')?.click() : undefined));
  });
  dialog.addEventListener('click', ({ target }) => {
    // A click on the backdrop has the dialog itself as its target.
    if (target === dialog || (target as Element).closest('a, button') !== null) dialog.close();
  });
  addEventListener('keydown', (event) => {
    const stops = [input, ...list.querySelectorAll('a')];
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    const isShortcut = event.key === '/' || (event.key === 'k' && (event.ctrlKey || event.metaKey));
    if (!dialog.open && isShortcut) open();
    else if (dialog.open && event.key === 'Escape') dialog.close();
    else if (dialog.open && step !== undefined) {
      stops[stops.findIndex((stop) => stop === document.activeElement) + step]?.focus();
    } else return;
    event.preventDefault();
  });
}

function itemOf({ url, place, title, excerpt }: Result): HTMLElement {
  const words = excerpt.map((part, index) => (index % 2 === 0 ? part : element('mark', {}, part)));
  const lines = [element('small', {}, place), element('strong', {}, title), element('span', {}, ...words)];
  return element('li', {}, element('a', { href: new URL(url, siteUrl).href }, ...lines));
}

let mermaidLoaded: Promise<unknown> | undefined;
/** Counts the rendered diagrams, to give each a unique id. */
let drawings = 0;

/** Returns Mermaid's configuration, with the colours of the current theme and boxes small enough for a phone. */
function diagramStyle(): object {
  const style = getComputedStyle(document.documentElement);
  const token = (name: string): string => style.getPropertyValue(`--${name}`);
  const themeVariables = {
    darkMode: dataset['theme'] === 'dark',
    background: token('block'),
    primaryColor: token('page'),
    primaryBorderColor: token('accent'),
    primaryTextColor: token('ink'),
    lineColor: token('soft'),
    actorLineColor: token('line-strong'),
    noteBkgColor: token('raised'),
    noteBorderColor: token('line-strong'),
    noteTextColor: token('ink'),
    useGradient: false,
  };
  const sequence = { mirrorActors: false, width: 110, height: 40, actorMargin: 24, diagramMarginX: 12 };
  return { startOnLoad: false, suppressErrorRendering: true, look: 'classic', theme: 'base', themeVariables, sequence };
}

async function drawDiagrams(): Promise<void> {
  for (const diagram of document.querySelectorAll<HTMLElement>('.mermaid')) {
    mermaidLoaded ??= load('assets/mermaid.js');
    await mermaidLoaded;
    // Save the diagram's source, because the SVG replaces it and a change of theme has to render it again.
    const text = diagram.dataset['text'] ?? diagram.textContent ?? '';
    diagram.dataset['text'] = text;
    mermaid.initialize(diagramStyle());
    diagram.innerHTML = (await mermaid.render(`diagram-${drawings++}`, text)).svg;
  }
}

/** Adds links to the headings and copy buttons to the code blocks, and loads each lesson when it is first opened. */
function setUpArticle(): void {
  for (const heading of document.querySelectorAll('article :is(h2, h3, h4)[id]')) {
    heading.append(element('a', { href: `#${heading.id}`, className: 'anchor', ariaLabel: 'Link to this section' }));
  }
  // The clipboard API exists only in a secure context.
  for (const block of isSecureContext ? document.querySelectorAll('.code') : []) {
    const button = element('button', {}, 'Copy');
    const say = (text: string): void => {
      button.textContent = text;
    };
    button.addEventListener('click', () => {
      navigator.clipboard.writeText(find('pre', block).textContent ?? '').then(
        () => say('Copied'),
        () => say('Not allowed'),
      );
      setTimeout(say, 2_000, 'Copy');
    });
    block.append(button);
  }
  for (const lesson of document.querySelectorAll('.lesson')) {
    const [src, title] = [(find('a', lesson) as HTMLAnchorElement).href, find('summary', lesson).textContent ?? ''];
    lesson.addEventListener('toggle', () => lesson.append(element('iframe', { src, title })), { once: true });
  }
}

dataset['theme'] =
  storage()?.getItem(themeKey) ?? (matchMedia('(prefers-color-scheme: light)').matches ? 'light' : 'dark');

addEventListener('DOMContentLoaded', () => {
  setUpSearch();
  setUpArticle();
  void drawDiagrams();
  find('#theme').addEventListener('click', () => {
    dataset['theme'] = dataset['theme'] === 'dark' ? 'light' : 'dark';
    storage()?.setItem(themeKey, dataset['theme']);
    void drawDiagrams();
  });
  const menu = find('#menu');
  menu.addEventListener('click', () => {
    menu.ariaExpanded = String(document.body.classList.toggle('menu'));
  });
  // If the current page is far down in the sidebar, scroll it to the middle.
  const pages = find('#pages');
  const top = pages.querySelector<HTMLElement>('[aria-current]')?.offsetTop ?? 0;
  if (top > pages.clientHeight * 0.8) pages.scrollTop = top - pages.clientHeight / 2;
});
