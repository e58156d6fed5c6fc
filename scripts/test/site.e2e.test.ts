// The site in a browser, opened as files. The API reference takes too long for this test: `site-api.e2e.test.ts` has it.
import { globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { runInNewContext } from 'node:vm';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { noBrowser, openBrowser } from '@grp/testkit/browser';
import { createSearch } from '../site/browser/search.ts';
import type { Searched } from '../site/browser/searched.ts';
import { writeLab } from '../site/lab.ts';
import { writeManual } from '../site/manual.ts';
import { root } from '../site/pages.ts';
import { everydayQueries, searchQueries } from './support/search-queries.ts';
import { brokenLinks } from './support/site-links.ts';

type Browser = Awaited<ReturnType<typeof openBrowser>>;

const work = mkdtempSync(join(tmpdir(), 'grp-site-'));
const folder = join(work, 'any directory');
const base = `${pathToFileURL(folder).href}/`;

beforeAll(() => Promise.all([writeManual(folder), writeLab(join(folder, 'lab'))]), 240_000);
afterAll(() => rmSync(work, { recursive: true, force: true }));

test('every link of the site leads to one of its files, and to an anchor in it', () => {
  expect(brokenLinks(folder).filter((link) => !link.endsWith('api/index.html'))).toEqual([]);
});

describe('the search', () => {
  let search: ReturnType<typeof createSearch>;
  beforeAll(() => {
    search = createSearch(runInNewContext(readFileSync(join(folder, 'assets/searched.js'), 'utf8')) as Searched);
  }, 60_000);
  const firstPages = (query: string): readonly string[] =>
    search(query)
      .slice(0, 3)
      .map(({ url }) => url.replace(/\.html.*/, ''));

  test.each(searchQueries)('answers "%s" among its first three results', (query, ...wanted) => {
    expect(firstPages(query)).toContainEqual(expect.toBeOneOf(wanted));
  });

  test('answers four of five questions in everyday words among its first three results', () => {
    const missed = everydayQueries.filter(
      ([query, ...wanted]) => !firstPages(query).some((page) => wanted.includes(page)),
    );
    expect(missed).toSatisfy(() => missed.length <= everydayQueries.length / 5);
  });

  test.each(['lock', 'timeout', 'snapshot', 'quorum'])('shows a guide before the reference for "%s"', (word) => {
    expect(firstPages(word)[0]).toMatch(/^docs\/(?!reference)/);
  });

  test.each([
    ['backup', 'docs/backup'],
    ['security', 'docs/security'],
    ['raft', 'docs/raft'],
    ['back up buckets', 'docs/s3'],
  ])('opens the page that is about "%s" as a whole', (query, wanted) => {
    expect(firstPages(query)[0]).toBe(wanted);
  });

  test('completes a word only if the manual does not have it', () => {
    const marked = (query: string): readonly string[] =>
      search(query).flatMap(({ excerpt }) => excerpt.filter((_, at) => at % 2 === 1).map((word) => word.toLowerCase()));
    expect(marked('kuber')).toContain('kubernetes');
    expect(marked('log')).toContain('log');
    expect(marked('log')).not.toContain('login');
  });
});

const why = noBrowser === undefined ? '' : ` (skipped: ${noBrowser})`;

describe.skipIf(noBrowser !== undefined)(`the site in a browser${why}`, () => {
  let browser: Browser;
  let page: Awaited<ReturnType<Browser['newPage']>>;
  /** Errors of scripts, and requests that fail or leave the directory. */
  const problems: string[] = [];

  beforeAll(async () => {
    browser = await openBrowser();
    page = await browser.newPage({ offline: true, colorScheme: 'light' });
    page.setDefaultTimeout(100_000);
    page.on('pageerror', ({ message }) => problems.push(`${page.url()}: ${message}`));
    page.on('requestfailed', (request) => problems.push(`failed: ${request.url()}`));
    page.on('request', (request) => {
      if (![base, 'blob:', 'data:'].some((start) => request.url().startsWith(start))) problems.push(request.url());
    });
    await page.goto(`${base}docs/reference/metrics.html`);
    await page.keyboard.press('/');
  }, 120_000);
  afterEach(() => {
    if (problems.length > 0) throw new Error(problems.splice(0).join('\n'));
  });
  afterAll(() => browser?.close());

  /** The links of the results, from the directory of the site. */
  async function search(query: string): Promise<readonly string[]> {
    await page.getByRole('searchbox').fill(query);
    await page.locator(`#search ol[data-query="${query}"]`).waitFor({ state: 'attached' });
    const links = await page.evaluate<string[]>(`[...document.querySelectorAll('#search a')].map(({ href }) => href)`);
    return links.map((link) => link.slice(base.length));
  }

  test('the search forgives a typing error, and says if no page has a word', async () => {
    expect((await search('kubernets'))[0]).toBe((await search('kubernetes'))[0]);
    expect(await search('xyzzyq')).toEqual([]);
    expect(await page.getByRole('status').textContent()).toBe('No page has these words.');
  });

  test('the search leads from an error code to its row', async () => {
    expect((await search('KV_VALUE_TOO_LARGE')).slice(0, 1)).toEqual(['docs/reference/errors.html#KV_VALUE_TOO_LARGE']);
    await page.keyboard.press('Enter');
    await page.waitForURL(/errors\.html#/);
    expect(await page.locator('tr:target').textContent()).toContain('Store large content elsewhere');
  });

  test('Enter opens the first result, even if it is pressed before the index has loaded', async () => {
    await page.goto(`${base}docs/reference/metrics.html`);
    const status = await page.evaluate(`(() => {
      document.querySelector('#find').click();
      document.querySelector('#search input').value = 'backup';
      document.querySelector('#search form').requestSubmit();
      return document.querySelector('#search p').textContent;
    })()`);
    expect(status).toBe('Loading the index …');
    await page.waitForURL(/docs\/backup\.html/);
  });

  test('every diagram is drawn', async () => {
    const sources = globSync('**/*.html', { cwd: folder }).flatMap(
      (file) => readFileSync(join(folder, file), 'utf8').match(/<pre class="mermaid".*?<\/pre>/gs) ?? [],
    );
    expect(sources.length).toBeGreaterThan(0);
    // One page gets them all, and draws them when its theme changes.
    await page.goto(`${base}docs/reference/metrics.html`);
    await page.evaluate(`document.querySelector('article').innerHTML = ${JSON.stringify(sources.join(''))}`);
    await page.getByRole('button', { name: /dark theme/ }).click();
    await expect
      .poll(() => problems.length > 0 || page.locator('.mermaid > svg').count(), { timeout: 100_000 })
      .toBe(sources.length);
  });

  test('a lesson plays inside its page', async () => {
    await page.goto(`${base}docs/lab/gms.html`);
    await page.getByText('Play the lesson: The leader stops').first().click();
    const lesson = page.frameLocator('.lesson[open] iframe');
    await lesson.locator('canvas').first().waitFor();
    expect(await lesson.locator('main').textContent()).toContain('The leader stops');
  });

  test.each([1280, 390])('at %i pixels, the start page shows its whole program and eleven cards', async (width) => {
    await page.setViewportSize({ width, height: 800 });
    await page.goto(`${base}index.html`);
    const program = /^```js\n(.*?)\n```$/ms.exec(readFileSync(join(root, 'README.md'), 'utf8'))?.[1];
    expect((await page.locator('pre').first().textContent())?.trim()).toBe(program);
    expect(
      await page.evaluate(
        `(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth)(document.querySelector('pre'))`,
      ),
    ).toBe(0);
    expect(await page.locator('.cards a').count()).toBe(11);
  });

  test('on a phone, the menu leads to a page, and no page is wider than the screen', async () => {
    await page.setViewportSize({ width: 360, height: 740 });
    await page.goto(`${base}index.html`);
    const width = (): Promise<number> => page.evaluate('document.documentElement.scrollWidth');
    expect(await width()).toBe(360);
    await page.getByRole('button', { name: 'Menu' }).click();
    await page.locator('#pages summary', { hasText: /^Reference$/ }).click();
    await page.getByRole('link', { name: 'Settings', exact: true }).click();
    await page.waitForURL(/settings\.html/);
    expect(await width()).toBe(360);
  });
});
