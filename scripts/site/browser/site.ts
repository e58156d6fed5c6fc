// The script of every page. It runs before the page is drawn, so that the theme does not flash.
import { createSearch, type Result } from './search.ts';
import type { Searched } from './searched.ts';

/** What the scripts that are loaded later define. */
declare const grpSearched: Searched;
declare const mermaid: {
  initialize(options: object): void;
  render(id: string, text: string): Promise<{ readonly svg: string }>;
};

/** The lab has the same one. */
const themeKey = 'grp-theme';
const siteUrl = new URL('..', (document.currentScript as HTMLScriptElement).src);
const { dataset } = document.documentElement;

function one(selector: string, within: ParentNode = document): HTMLElement {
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

/** A page that was opened as a file may load scripts, but it may fetch nothing. */
function load(path: string): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const script = element('script', { src: new URL(path, siteUrl).href });
    script.addEventListener('load', resolve);
    script.addEventListener('error', () => reject(new Error(`${path} cannot be loaded.`)));
    document.head.append(script);
  });
}

/** Undefined if the browser refuses to store anything. */
function storage(): Storage | undefined {
  try {
    return localStorage;
  } catch {
    return undefined;
  }
}

function setUpSearch(): void {
  const dialog = one('#search') as HTMLDialogElement;
  const [input, list, status] = [one('input', dialog) as HTMLInputElement, one('ol', dialog), one('p', dialog)];
  let search: Promise<(query: string) => readonly Result[]> | undefined;
  const show = async (): Promise<void> => {
    search ??= load('assets/searched.js').then(() => createSearch(grpSearched));
    const results = (await search)(input.value);
    list.replaceChildren(...results.map(itemOf));
    status.textContent = input.value.trim() === '' || results.length > 0 ? '' : 'No page has these words.';
    list.dataset['query'] = input.value;
  };
  const update = (): void =>
    void show().catch((error: Error) => {
      search = undefined;
      status.textContent = error.message;
    });
  const open = (): void => {
    dialog.showModal();
    input.select();
    update();
  };
  input.addEventListener('input', update);
  one('#find').addEventListener('click', open);
  one('form', dialog).addEventListener('submit', (event) => {
    event.preventDefault();
    list.querySelector('a')?.click();
  });
  dialog.addEventListener('click', ({ target }) => {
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
let drawings = 0;

/** The colours of the page, and boxes that fit on a phone. */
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
    await (mermaidLoaded ??= load('assets/mermaid.js'));
    const text = (diagram.dataset['text'] ??= diagram.textContent ?? '');
    mermaid.initialize(diagramStyle());
    diagram.innerHTML = (await mermaid.render(`diagram-${drawings++}`, text)).svg;
  }
}

function setUpArticle(): void {
  for (const heading of document.querySelectorAll('article :is(h2, h3, h4)[id]')) {
    heading.append(element('a', { href: `#${heading.id}`, className: 'anchor', ariaLabel: 'Link to this section' }));
  }
  for (const block of isSecureContext ? document.querySelectorAll('.code') : []) {
    const button = element('button', {}, 'Copy');
    const say = (text: string): void => void (button.textContent = text);
    button.addEventListener('click', () => {
      navigator.clipboard.writeText(one('pre', block).textContent ?? '').then(
        () => say('Copied'),
        () => say('Not allowed'),
      );
      setTimeout(say, 2_000, 'Copy');
    });
    block.append(button);
  }
  for (const lesson of document.querySelectorAll('.lesson')) {
    const [src, title] = [(one('a', lesson) as HTMLAnchorElement).href, one('summary', lesson).textContent ?? ''];
    lesson.addEventListener('toggle', () => lesson.append(element('iframe', { src, title })), { once: true });
  }
}

dataset['theme'] =
  storage()?.getItem(themeKey) ?? (matchMedia('(prefers-color-scheme: light)').matches ? 'light' : 'dark');

addEventListener('DOMContentLoaded', () => {
  setUpSearch();
  setUpArticle();
  void drawDiagrams();
  one('#theme').addEventListener('click', () => {
    dataset['theme'] = dataset['theme'] === 'dark' ? 'light' : 'dark';
    storage()?.setItem(themeKey, dataset['theme']);
    void drawDiagrams();
  });
  const menu = one('#menu');
  menu.addEventListener('click', () => (menu.ariaExpanded = String(document.body.classList.toggle('menu'))));
  const pages = one('#pages');
  const top = pages.querySelector<HTMLElement>('[aria-current]')?.offsetTop ?? 0;
  if (top > pages.clientHeight * 0.8) pages.scrollTop = top - pages.clientHeight / 2;
});
