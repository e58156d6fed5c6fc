// The lab's page under a finger, and controls whose behaviour only a browser can show.
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { noBrowser, openBrowser } from '@grp/testkit/browser';
import { packSheet } from '../src/lab/sheet.ts';
import { start } from './support/grp.ts';

const why = noBrowser === undefined ? '' : ` (skipped: ${noBrowser})`;

/** Scrolls an element into the middle of the window, and returns its position there. */
async function centre(page: Page, selector: string) {
  await page.evaluate(`document.querySelector('${selector}').scrollIntoView({ block: 'center', behavior: 'instant' })`);
  const box = await page.locator(selector).boundingBox();
  if (box === null) throw new Error(`${selector} is hidden`);
  return box;
}

/** Moves a finger along a path. It rests at each point, so that the page does not keep rolling afterwards. */
async function swipe(page: Page, path: readonly { readonly x: number; readonly y: number }[]): Promise<void> {
  const screen = await page.context().newCDPSession(page);
  for (const [index, point] of path.entries()) {
    const type = index === 0 ? 'touchStart' : 'touchMove';
    await screen.send('Input.dispatchTouchEvent', { type, touchPoints: [point] });
    if (index > 0) await page.waitForTimeout(100);
  }
  await screen.send('Input.dispatchTouchEvent', { type: 'touchEnd', touchPoints: [] });
}

/** The time of the cursor, the selected process and the label of the wall. */
function cursorOf(page: Page): Promise<readonly string[]> {
  return page.locator('output, button:has-text("Causes of"), .lamp').allInnerTexts();
}

describe.skipIf(noBrowser !== undefined)(`the lab's page${why}`, () => {
  let browser: Browser;
  let lab: Awaited<ReturnType<typeof start>>;

  beforeAll(async () => {
    [browser, lab] = await Promise.all([openBrowser(), start('lab', 'open', '--port', '0', '--no-open')]);
  }, 180_000);
  afterAll(async () => {
    await browser?.close();
    lab?.stop();
  });

  async function open(path: string, device: 'phone' | 'desktop' = 'desktop'): Promise<Page> {
    const phone = { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true };
    const page = await browser.newPage({ reducedMotion: 'reduce', ...(device === 'phone' && phone) });
    onTestFinished(() => page.close());
    page.on('pageerror', (error) => expect.unreachable(`the page threw: ${error.message}`));
    page.setDefaultTimeout(60_000);
    await page.goto(`${new URL(String(lab.document['url'])).origin}/#/lab${path}`);
    return page;
  }

  test.each([
    ['the lanes', 'canvas', 0.5, 0.5],
    ['the names', 'canvas', 0.05, 0.5],
    ['the overview', 'canvas', 0.4, 0.97],
    ['the slider', '[type=range]', 0.3, 0.5],
  ])(
    'a finger that scrolls from %s leaves the cursor alone, and a tap there does not',
    async (_, part, across, down) => {
      const page = await open('/gms2-crash', 'phone');
      await page.getByRole('button', { name: 'the colours differ' }).tap();
      await page.getByText('they differ').waitFor();
      const point = async () => {
        const { x, y, width, height } = await centre(page, part);
        return { x: x + width * across, y: y + height * down };
      };
      const { x, y } = await point();
      const before = await cursorOf(page);
      const scrolled = await page.evaluate<number>('scrollY');

      await swipe(
        page,
        [0, 30, 60, 90, 120, 120].map((up) => ({ x, y: y - up })),
      );
      await expect.poll(() => page.evaluate<number>('scrollY'), { timeout: 30_000 }).toBeGreaterThan(scrolled + 50);
      expect(await cursorOf(page)).toEqual(before);

      const target = await point();
      await page.touchscreen.tap(target.x, target.y);
      await expect.poll(() => cursorOf(page), { timeout: 30_000 }).not.toEqual(before);
    },
  );

  test('a finger that moves along the slider moves the cursor', async () => {
    const page = await open('/gms2-crash?t=0', 'phone');
    await page.locator('.verdict').waitFor();
    const { x, y, width, height } = await centre(page, '[type=range]');
    await swipe(
      page,
      [0.1, 0.3, 0.6, 0.9].map((across) => ({ x: x + width * across, y: y + height / 2 })),
    );
    expect(Number(await page.getByLabel('Virtual time').inputValue())).toBeGreaterThan(150);
  });

  test('on a phone, the buttons fit a finger, and the hint is about touch', async () => {
    const page = await open('/gms2-crash?t=0', 'phone');
    await page.getByText('a tap sets the cursor').waitFor();
    expect(await page.getByText('wheel moves').isVisible()).toBe(false);
    for (const name of ['One event back', 'Next seed', 'cut it off']) {
      expect((await page.getByRole('button', { name }).boundingBox())?.height).toBeGreaterThanOrEqual(40);
    }
  });

  test('another level keeps an open question open, and afterwards keeps the cursor', async () => {
    const page = await open('/gms2-crash');
    await page.locator('fieldset.guess').waitFor();
    await page.getByRole('radio', { name: 'gms3' }).check();
    await page.waitForURL(/level=gms3.*&t=/);
    await page.locator('.running').waitFor({ state: 'detached' });
    expect(await page.locator('.verdict').count()).toBe(0);
    await page.getByRole('button', { name: 'every guarantee is kept' }).click();
    await page.locator('[data-guess=right]').waitFor();

    await page.getByLabel('Virtual time').fill('30');
    await page.getByRole('radio', { name: 'gms4' }).check();
    await page.getByText('gms4 keeps every guarantee').waitFor();
    expect(await page.locator('output').innerText()).toBe('30.0 ms');
  });

  test('the page says that the run on screen is the old one while the simulator works', async () => {
    const page = await open('/gms2-crash?t=0');
    await page.locator('.verdict').waitFor();
    expect(await page.locator('.running').count()).toBe(0);
    await page.evaluate('Worker.prototype.postMessage = () => {}');
    await page.getByRole('radio', { name: 'gms3' }).check();
    await page.getByText('You still see the last run').waitFor();
  });

  test("the teacher's box keeps what is typed, and takes a complete link", async () => {
    const page = await open('/answers');
    const box = page.getByLabel('paste their links');
    await box.pressSequentially('#/lab');
    await page.getByRole('alert').waitFor();
    expect(await box.inputValue()).toBe('#/lab');
    const sheet = await packSheet({ student: 'Ada', answers: [{ question: 'order', chosen: 0, right: 0 }] });
    await page.keyboard.insertText(`/answers?sheet=${sheet}`);
    await page.getByRole('row', { name: 'Ada ✓' }).waitFor();
    expect([await box.inputValue(), await page.getByRole('alert').count()]).toEqual(['', 0]);
  });

  test('a printed title ends with one mark', async () => {
    const page = await open('');
    await page.evaluate('print = () => {}');
    await page.getByRole('button', { name: 'Print the questions' }).last().click();
    await expect
      .poll(() => page.locator('.paper b').allTextContents(), { timeout: 30_000 })
      .toEqual(expect.arrayContaining(['Who leads next?', 'Slow disks.']));
  });
});
