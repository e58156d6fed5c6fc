import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { noBrowser, openBrowser } from '@grp/testkit/browser';
import { start } from './support/grp.ts';

const why = noBrowser === undefined ? '' : ` (skipped: ${noBrowser})`;

describe.skipIf(noBrowser !== undefined)(`the raft playground in a browser${why}`, () => {
  let browser: Browser;
  let lab: Awaited<ReturnType<typeof start>>;

  beforeAll(async () => {
    [browser, lab] = await Promise.all([openBrowser(), start('lab', 'open', 'raft', '--no-open')]);
  }, 180_000);
  afterAll(async () => {
    await browser?.close();
    lab?.stop();
  });

  async function open(url: string): Promise<Page> {
    const page = await browser.newPage({ viewport: { width: 1_024, height: 900 } });
    page.on('pageerror', (error) => expect.unreachable(`the page threw: ${error.message}`));
    page.setDefaultTimeout(60_000);
    await page.goto(url);
    return page;
  }

  test('a leader is stopped by click, another one leads, and the URL shows the same to others', async () => {
    const page = await open(`${String(lab.document['url'])}&t=400`);
    const first = await page.locator('[data-role=leader]').getAttribute('data-server');
    await page.locator(`[data-server=${first}]`).getByText('Stop').click();
    await page.locator(`[data-server=${first}][data-role=stopped]`).waitFor();
    await page.getByLabel('To the end').click();
    await page.locator('[data-role=leader]').waitFor();
    const leader = await page.locator('[data-role=leader]').getAttribute('data-server');
    expect(leader).not.toBe(first);
    await expect.poll(() => page.url()).toMatch(/t=\d{4}.*plan=.*crash/); // the time follows a moment later
    const other = await open(page.url());
    await other.locator(`[data-server=${leader}][data-role=leader]`).waitFor();
    expect(await other.locator('ol.rules li').count()).toBeGreaterThan(1);
    expect(await other.evaluate<number>('document.documentElement.scrollWidth')).toBe(1_024);
  });

  test('the bare address opens the lab', async () => {
    const page = await open(new URL(String(lab.document['url'])).origin);
    await page.waitForURL(/#\/lab$/);
    await expect.poll(() => page.title()).toBe('grp · lab · lessons');
  });

  test('on a phone, the button for the theme stays in the first row', async () => {
    const page = await open(`${new URL(String(lab.document['url'])).origin}/#/`);
    await page.locator('[data-connection=none]').waitFor();
    for (const width of [320, 360, 390]) {
      await page.setViewportSize({ width, height: 700 });
      expect((await page.getByRole('button', { name: /theme/ }).boundingBox())?.y).toBeLessThan(20);
    }
  });

  test('other lessons lead to what breaks a promise, and take faults and sizes', async () => {
    const base = new URL(String(lab.document['url'])).origin;
    const page = await open(`${base}/#/lab/order?t=0`);
    await page.getByRole('button', { name: 'First violation' }).click();
    await page.locator('[data-check="total order"][data-state=broken]').waitFor();
    expect(Number(await page.getByLabel('Virtual time').inputValue())).toBeLessThan(20);
    await page.getByText('cat delivered bob-1 before ann-1').waitFor();
    await page.getByRole('group', { name: 'Link' }).getByRole('button', { name: 'cut', exact: true }).click();
    await page.getByText('changed; the URL holds it').waitFor();
    await page.goto(`${base}/#/lab/quorum?level=w2r2&seed=1&t=1200`);
    await page.getByText('ben reads “old” between 150 and').waitFor();
    await page.getByLabel('R respond to a read').fill('3');
    await page.keyboard.press('Enter');
    await page.getByText('W + R = 5 > N').waitFor();
    await page.getByText('keeps every promise in this run').waitFor();
    await page.close();
  });
});
