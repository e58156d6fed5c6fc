import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { noBrowser, openBrowser } from '@grp/testkit/browser';
import { course, type CourseStep } from '../src/lab/course.ts';
import { start } from './support/grp.ts';

const why = noBrowser === undefined ? '' : ` (skipped: ${noBrowser})`;

/** Returns a function that looks at the diagram, and counts the different pictures that it has seen while the run plays. */
function pictureCounter(page: Page): () => Promise<number> {
  const pictures = new Set<string>();
  const look = `document.querySelector('[aria-label=Pause]') && document.querySelector('canvas').toDataURL()`;
  return async (): Promise<number> => {
    const picture = await page.evaluate<string | null>(look);
    return (picture === null ? pictures : pictures.add(picture)).size;
  };
}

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

  function urlOf(lesson: string): string {
    return `${new URL(String(lab.document['url'])).origin}/#/lab${lesson}`;
  }

  test('the picture changes while a run plays', async () => {
    const page = await open(urlOf('/playground'));
    await page.getByLabel('Speed').selectOption('10');
    await page.getByRole('button', { name: 'Play', exact: true }).click();
    await expect.poll(pictureCounter(page), { timeout: 30_000 }).toBeGreaterThanOrEqual(3);
    await page.close();
  });

  test('the first page plays a run, unless the reader prefers reduced motion', async () => {
    const page = await open(urlOf(''));
    await expect.poll(pictureCounter(page), { timeout: 30_000 }).toBeGreaterThanOrEqual(3);
    await page.emulateMedia({ reducedMotion: 'reduce' });
    await page.reload();
    await page.getByRole('button', { name: 'Play', exact: true }).waitFor();
    await page.close();
  });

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

  test('the playground begins at 0 ms without a script, and each server that is cut off stays so', async () => {
    const page = await open(urlOf(''));
    await page.getByRole('link', { name: 'Open the playground' }).click();
    await page.getByRole('heading', { name: 'The playground' }).waitFor();
    expect(await page.locator('output').innerText()).toBe('0.0 ms');
    expect(await page.locator('.steps li').count()).toBe(0);
    for (const folded of ['[data-hash]', 'fieldset.faults >> nth=0']) {
      expect(await page.locator(folded).isVisible()).toBe(false);
    }
    await page.getByLabel('Virtual time').fill('400');
    for (const server of ['n1', 'n2', 'n4']) {
      await page.locator(`[data-server=${server}]`).getByRole('button', { name: 'Cut off' }).click();
      await page.locator(`[data-server=${server}][data-cut-off=true]`).waitFor();
    }
    await page.locator('[data-server=n3][data-role=leader]').getByText('Write').click();
    await page.getByRole('row', { name: /^w1, asked of n3 .* (never|not) confirmed/ }).waitFor();
    expect(await page.locator('[data-cut-off=true]').count()).toBe(3);
    await expect.poll(() => page.url()).toContain('multicast');
    await page.getByRole('button', { name: 'Undo all changes' }).click();
    await page.getByText('nothing yet').waitFor();
    await page.locator('[data-cut-off=true]').first().waitFor({ state: 'detached' });
    await page.close();
  });

  test('a student crashes a member of SWIM, and the others remove it', async () => {
    const page = await open(urlOf('/suspicion?t=3000'));
    await page.getByRole('button', { name: 'indirect ping', pressed: true }).waitFor();
    await page.getByRole('combobox', { name: 'Process' }).selectOption('n2');
    await page.getByRole('button', { name: 'crash', exact: true }).click();
    expect(await page.getByRole('row', { name: 'all lists without n2' }).innerText()).toMatch(/\d+ ms$/);
    await page.close();
  });

  test('a rule that breaks guarantees names them', async () => {
    const { seed, plan } = course.find(({ title }) => title.startsWith('Figure 8')) as CourseStep;
    const query = `level=old-terms&seed=${seed}&plan=${encodeURIComponent(JSON.stringify(plan))}`;
    const page = await open(urlOf(`/raft?${query}`));
    expect(await page.locator('.verdict').innerText()).toMatch(
      /breaks 3 guarantees in this run: .*leader completeness/,
    );
    expect(await page.locator('[data-check="leader completeness"]').isVisible()).toBe(false);
    await page.locator('summary', { hasText: 'Guarantees' }).click();
    await page.locator('[data-check="leader completeness"]').waitFor();
    await page.close();
  });

  test('the bare address opens the lab', async () => {
    const page = await open(new URL(String(lab.document['url'])).origin);
    await page.waitForURL(/#\/lab$/);
    await expect.poll(() => page.title()).toBe('grp · lab · lessons');
    await page.close();
  });

  test('on a phone, the button for the theme stays in the first row', async () => {
    const page = await open(`${new URL(String(lab.document['url'])).origin}/#/`);
    await page.locator('[data-connection=none]').waitFor();
    for (const width of [320, 360, 390]) {
      await page.setViewportSize({ width, height: 700 });
      expect((await page.getByRole('button', { name: /theme/ }).boundingBox())?.y).toBeLessThan(20);
    }
  });

  test('other lessons lead to what breaks a guarantee, and take faults and sizes', async () => {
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
    await page.getByText('keeps every guarantee in this run').waitFor();
    await page.close();
  });
});
