import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { course, nameOfStep } from '../src/lab/course.ts';
import { allTopics } from '../src/lab/topics.ts';
import { noBrowser, openBrowser } from '@grp/testkit/browser';

const why = noBrowser === undefined ? '' : ` (skipped: ${noBrowser})`;
const builder = fileURLToPath(new URL('../bin/site.ts', import.meta.url));
const types: Readonly<Record<string, string>> = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
};
const below = '/some/path/';

function build(folder: string): Promise<{ readonly stdout: string }> {
  const flags = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning'];
  return promisify(execFile)(process.execPath, [...flags, builder, folder]);
}

describe.skipIf(noBrowser !== undefined)(`the lab as a static site${why}`, () => {
  const folder = mkdtempSync(join(tmpdir(), 'grp-site-'));
  const asked: string[] = [];
  let server: Server;
  let browser: Browser;
  let url = '';

  beforeAll(async () => {
    await build(folder);
    server = createServer((request, response) => {
      const path = request.url ?? '';
      asked.push(path);
      const name = path === below ? 'index.html' : path.slice(below.length);
      try {
        const bytes = readFileSync(join(folder, name));
        response.setHeader('content-type', types[extname(name)] ?? 'application/octet-stream').end(bytes);
      } catch {
        response.writeHead(404).end();
      }
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${below}`;
    // Under this name, the server is not a secure context, like a plain-HTTP server of a class.
    browser = await openBrowser(['--host-resolver-rules=MAP class.test 127.0.0.1', '--no-proxy-server']);
  }, 180_000);
  afterAll(async () => {
    await browser?.close();
    server?.close();
    rmSync(folder, { recursive: true, force: true });
  });

  test('the course goes from begin to end by keyboard, and the page asks only for its own files', async () => {
    const page = await browser.newPage({ viewport: { width: 1_024, height: 900 }, reducedMotion: 'reduce' });
    page.on('pageerror', (error) => expect.unreachable(`the page threw: ${error.message}`));
    await page.goto(url);
    await page.getByRole('link', { name: 'The course' }).focus();
    await page.keyboard.press('Enter');
    for (const [index, { answer, explanation }] of course.entries()) {
      await page.locator(`[data-step="${index + 1}"] fieldset.guess:enabled`).waitFor();
      await page.locator('#course-title:focus').waitFor();
      expect(await page.getByText(explanation).count()).toBe(0);
      for (let tabs = 0; tabs <= answer; tabs++) await page.keyboard.press('Tab');
      await page.keyboard.press('Enter');
      await page.locator('[data-guess=right]').waitFor();
      expect(await page.getByText(explanation).count()).toBe(1);
      await page.locator('button.primary:focus').waitFor();
      await page.keyboard.press('Enter');
    }
    await expect.poll(() => page.locator('.answers .tone-good').count()).toBe(course.length);
    expect(asked.filter((path) => !path.startsWith(below) || path.includes('/v1'))).toEqual([]);
  });

  test('a teacher gets the answers of a student as one link', async () => {
    const context = await browser.newContext({ viewport: { width: 390, height: 844 }, reducedMotion: 'reduce' });
    await context.grantPermissions(['clipboard-read', 'clipboard-write'], { origin: new URL(url).origin });
    const page = await context.newPage();
    await page.goto(`${url}#/lab/suspicion`);
    await page.getByRole('button', { name: 'one to three' }).waitFor();
    // The page has no time to change its URL between the two clicks.
    await page.evaluate(`(async () => {
      for (const text of ['one to three', 'Add this run']) {
        [...document.querySelectorAll('button')].find((button) => button.textContent.includes(text)).click();
        await new Promise((resolve) => setTimeout(resolve));
      }
    })()`);
    await page.goto(`${url}#/lab/answers`);
    await page.getByLabel('Your name').fill('Ada <b>');
    await page.getByLabel('Why? Slow or dead?').fill('It cannot tell.');
    await page.getByRole('button', { name: 'Copy as a link' }).click();
    await page.getByText('The link is copied').waitFor();
    const link = await page.evaluate<string>('navigator.clipboard.readText()');
    const teacher = await (await browser.newContext()).newPage();
    await teacher.goto(link);
    await teacher.getByRole('row', { name: 'Ada <b> ✗' }).waitFor();
    await teacher.getByText('It cannot tell.').waitFor();
    const run = teacher.getByRole('link', { name: 'The run of this answer' });
    expect(await run.getAttribute('href')).toMatch(/^#\/lab\/suspicion\?.*&t=[1-9]/);
    await run.click();
    await teacher.locator('canvas').first().waitFor();
    // The class is still there without the link, also after a new start of the page.
    await teacher.goto(`${url}#/lab/answers`);
    await teacher.reload();
    await teacher.getByRole('row', { name: 'Ada <b> ✗ 0 of 1' }).waitFor();
    await teacher.getByRole('row', { name: 'Right 0 of 1 0 of 1' }).waitFor();
    await teacher.getByRole('button', { name: 'Close them' }).click();
    await teacher.getByText('You have answered no question yet').waitFor();
    await teacher.context().close();
    await context.close();
  });

  test('a lesson has a title, keeps the focus after a guess, and leads to the next one', async () => {
    const page = await browser.newPage();
    await page.goto(`${url}#/lab/gms1-crash`);
    await page.getByRole('heading', { name: 'The leader stops' }).waitFor();
    await page.getByRole('button', { name: 'none of them' }).press('Enter');
    await page.locator('.outcome:focus [data-guess=right]').waitFor();
    await page.getByRole('link', { name: 'Next lesson' }).press('Enter');
    await page.locator('h2:focus', { hasText: 'Half a message' }).waitFor();
    expect(await page.locator('fieldset.guess').innerText()).toContain('How do the living processes end?');
    await page.close();
  });

  test.each([
    [1_280, 900],
    [390, 844],
  ])('each question and the servers that it is about fit into a window of %i × %i', async (width, height) => {
    const page = await browser.newPage({ viewport: { width, height } });
    const endOf = async (selector: string): Promise<number> => {
      await page.evaluate('scrollTo(0, 0)');
      const { y, height: tall } = (await page.locator(selector).boundingBox()) ?? { y: Infinity, height: 0 };
      return y + tall;
    };
    for (const scenario of [...course.map((_, index) => nameOfStep(index)), 'raft']) {
      await page.goto(`${url}#/lab/${scenario}`);
      await page.locator(`[data-question="${scenario}"] fieldset.guess:enabled`).waitFor();
      expect([scenario, (await endOf('.servers')) <= height]).toEqual([scenario, true]);
    }
    // A question about a group is about the diagram. Its first lanes must be in sight.
    await page.goto(`${url}#/lab/gms2-crash`);
    await page.locator('[data-question=gms2-crash] fieldset.guess:enabled').waitFor();
    expect(await endOf('fieldset.guess')).toBeLessThan(height * 0.7);
    await page.close();
  });

  test('question, diagram and Play of each lesson fit into 1366 × 768, before and after the answer', async () => {
    const page = await browser.newPage({ viewport: { width: 1_366, height: 768 }, reducedMotion: 'reduce' });
    const outside = `['.lesson .question', '.guess, [data-guess]', 'canvas', '[aria-label=Play]'].filter((part) => {
      const { bottom, right } = document.querySelector(part).getBoundingClientRect();
      return bottom + scrollY > innerHeight || right > innerWidth;
    })`;
    for (const name of new Set([
      ...course.map((_, index) => nameOfStep(index)),
      ...allTopics.map((topic) => topic.name),
    ])) {
      await page.goto(`${url}#/lab/${name}`);
      await page.locator(`[data-question="${name}"] fieldset.guess:enabled`).waitFor();
      expect([name, await page.evaluate(outside)]).toEqual([name, []]);
      await page.locator('.guess button').first().click();
      await page.locator('[data-guess]').waitFor();
      expect([name, await page.evaluate(outside)]).toEqual([name, []]);
    }
    await page.close();
  });

  test('while a question is open, the run plays only as far as the question', async () => {
    const page = await browser.newPage();
    await page.goto(`${url}#/lab/course-1`);
    await page.getByRole('button', { name: 'To the beginning' }).click();
    await page.getByRole('button', { name: 'Play', exact: true }).click();
    await page.locator('output', { hasText: '100.0 ms' }).waitFor();
    await page.getByRole('button', { name: 'Play', exact: true }).waitFor();
    for (const key of ['ArrowRight', 'PageDown', 'End']) await page.locator('canvas').press(key);
    expect(await page.locator('output').innerText()).toBe('100.0 ms');
    await page.close();
  });

  test('the lesson after a comparison asks its question, and the sheet names the rule of the answer', async () => {
    const page = await browser.newPage();
    await page.goto(`${url}#/lab/gms2-crash?t=0`);
    await page.getByRole('button', { name: 'Compare' }).click();
    await page.getByRole('link', { name: 'Next lesson' }).click();
    await page.locator('[data-question=gms3-request] fieldset.guess').waitFor();
    await page.goto(`${url}#/lab/order?level=total`);
    await page.getByRole('button', { name: 'one row for all' }).click();
    await page.goto(`${url}#/lab/answers`);
    expect(await page.locator('.answers li').innerText()).toMatch(/Rule: total\. .*✓ .*one row for all/s);
    await page.close();
  });

  async function openInClass(hash: string): Promise<Page> {
    const page = await browser.newPage({ reducedMotion: 'reduce' });
    page.on('pageerror', (error) => expect.unreachable(`the page threw: ${error.message}`));
    await page.goto(url.replace('127.0.0.1', 'class.test') + hash);
    return page;
  }

  /** Clicks a button that copies a link, and pastes the link into a field to read it. */
  async function copied(page: Page, button: string): Promise<string> {
    expect(await page.evaluate('navigator.clipboard')).toBeUndefined();
    await page.getByRole('button', { name: button }).click();
    await page.getByText(/The (URL|link) is copied/).waitFor();
    await page.evaluate(`document.body.append(Object.assign(document.createElement('input'), { id: 'paste' }))`);
    await page.locator('#paste').press('ControlOrMeta+v');
    const link = await page.locator('#paste').inputValue();
    await page.evaluate(`document.getElementById('paste').remove()`);
    return link;
  }

  /** The text of the cursor, and of the panels that follow it. */
  async function screenOf(page: Page): Promise<readonly string[]> {
    await page.getByRole('button', { name: 'Copy URL' }).waitFor();
    return page.locator('h2, output, .verdict, .wall, .lamp, .servers, .steps, .orders').allInnerTexts();
  }

  test.each([
    ['gms2-crash?level=gms3&t=0', 'crash'],
    ['course-7?t=500', 'Cut off'],
    ['playground?t=500', 'Cut off'],
  ])('over plain HTTP, a copied link and a reload of %s show the same screen', async (name, fault) => {
    const page = await openInClass(`#/lab/${name}`);
    const title = await page.locator('.lesson h2').innerText();
    await page.getByRole('button', { name: fault, exact: true }).first().click();
    await page.locator('.steps li.past', { hasText: /n1 (crashes|is cut off)/ }).waitFor();
    await page.locator('[data-cut-off=true], .wall [data-state=crashed]').first().waitFor();
    await page.getByLabel('Virtual time').press('End');
    await page.getByRole('button', { name: 'One event back' }).click();
    await page.getByRole('link', { name: 'To the content' }).press('Enter');
    const link = await copied(page, 'Copy URL');
    const screen = await screenOf(page);

    const other = await openInClass(new URL(link).hash);
    expect(await screenOf(other)).toEqual(screen);
    await other.goto(`${link}.`);
    await other.getByRole('alert').getByText('This link cannot be opened').waitFor();
    await page.reload();
    expect(await screenOf(page)).toEqual(screen);

    await page.getByRole('button', { name: 'Undo all changes' }).click();
    await page.getByText('changed; the URL holds it').waitFor({ state: 'detached' });
    expect(await page.locator('.lesson h2').innerText()).toBe(title);
    await Promise.all([page.close(), other.close()]);
  });

  test('the page opens its own recording, and refuses a seed that no link could have', async () => {
    const page = await openInClass('#/lab/gms1-calm?level=gms2&t=0');
    await page.getByRole('button', { name: 'after 1 of 3 sends' }).click();
    await page.locator('[data-verdict=broken]').waitFor();
    const verdict = await page.locator('.verdict').innerText();
    await page.getByLabel('Seed').fill('20270105123');
    await page.keyboard.press('Enter');
    await page.getByRole('alert').getByText('A seed is a whole number').waitFor();
    const saving = page.waitForEvent('download');
    await page.getByRole('button', { name: 'Save recording' }).click();
    const other = await openInClass('#/lab/order');
    await other.getByLabel('Open recordings').setInputFiles(await (await saving).path());
    await other.locator('[data-question=gms1-calm] .verdict').waitFor();
    expect(await other.locator('.verdict').innerText()).toBe(verdict);
    await Promise.all([page.close(), other.close()]);
  });

  test('Back returns to the last step of the course, and "Begin again" asks before it erases', async () => {
    const page = await openInClass('#/lab/course-9');
    await page.getByRole('button', { name: 'yes', exact: true }).click();
    await page.getByRole('button', { name: 'Next step' }).click();
    await page.locator('[data-step="10"] fieldset.guess:enabled').waitFor();
    await page.goBack();
    await page.locator('[data-step="9"]').waitFor();

    await page.evaluate(`location.hash = '#/lab/answers'`);
    expect(await copied(page, 'Copy as a link')).toContain('#/lab/answers?sheet=');
    await page.getByRole('button', { name: 'Begin again' }).dblclick();
    expect(await page.locator('.answers li').count()).toBe(1);
    await page.getByRole('button', { name: 'Begin again' }).click();
    await page.getByRole('button', { name: 'Erase' }).click();
    await page.getByText('You have answered no question yet').waitFor();
    await page.close();
  });

  test('a directory with files is refused and stays as it is', async () => {
    const before = readFileSync(join(folder, 'index.html'), 'utf8');
    await expect(build(folder)).rejects.toMatchObject({ code: 1, stderr: expect.stringContaining('is not empty') });
    expect(readFileSync(join(folder, 'index.html'), 'utf8')).toBe(before);
  });
});
