// The page that `grp lab export` writes, opened from its file.
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { exportTrace, type LabTrace } from '@grp/lab/trace';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { noBrowser, openBrowser } from '@grp/testkit/browser';
import { loadAxe } from './support/findings.ts';
import { grp } from './support/grp.ts';

const why = noBrowser === undefined ? '' : ` (skipped: ${noBrowser})`;

describe.skipIf(noBrowser !== undefined)(`the exported page in a browser${why}`, () => {
  let folder: string;
  let browser: Browser;
  let file: string;

  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'grp-trace-'));
    file = join(folder, 'gms2-crash.html');
    browser = await openBrowser();
    await grp('lab', 'export', 'gms2-crash', '--out', file);
  }, 180_000);
  afterAll(async () => {
    await browser?.close();
    await rm(folder, { recursive: true, force: true });
  });

  async function open(path: string, width = 1_440): Promise<Page> {
    const page = await browser.newPage({ viewport: { width, height: 900 } });
    page.on('pageerror', (error) => expect.unreachable(`the page threw: ${error.message}`));
    page.on('request', (request) => expect(request.url()).toMatch(/^file:/));
    page.setDefaultTimeout(60_000);
    await page.goto(`file://${path}`);
    await page.locator('canvas').first().waitFor();
    return page;
  }

  test.each([390, 1_024, 1_440])('fits into %i pixels', async (width) => {
    const page = await open(file, width);
    expect(await page.evaluate<number>('document.documentElement.scrollWidth')).toBe(width);
    await page.close();
  });

  test('shows what happened, finds an event, and passes the checks of axe', async () => {
    const page = await open(file);
    expect(await page.locator('h1').innerText()).toContain('gms2-crash under gms2, seed 1');
    expect(await page.locator('main').innerText()).toContain('At place 3 the orders part');
    await page.getByPlaceholder('Find').fill('n1 crashes');
    await page.getByPlaceholder('Find').press('Enter');
    expect(await page.locator('output').innerText()).toMatch(/^75\.[78] ms$/);
    await loadAxe(page);
    const found = await page.evaluate<{ violations: { id: string; impact: string }[] }>('axe.run(document)');
    expect(found.violations.filter(({ impact }) => impact === 'serious' || impact === 'critical')).toEqual([]);
    await page.close();
  });

  test('shows markup in names and messages as text', async () => {
    const nasty = '</script><script>document.title = "taken"</script><img src=x onerror=alert(1)>';
    const trace: LabTrace = {
      title: nasty,
      origin: 'recording',
      lanes: [nasty, 'b'],
      operations: [],
      omittedCount: 0,
      events: [{ type: 'departure', at: 1, lane: nasty, to: 'b', serial: 1, label: nasty, kind: nasty }],
    };
    const template = (await readFile(file, 'utf8'))
      .replace(/<title>.*?<\/title>/, '<title></title>')
      .replace(/(id="trace">).*?<\/script>/, '$1</script>');
    const path = join(folder, 'nasty.html');
    await writeFile(path, exportTrace(trace, 'html', template));
    const page = await open(path);
    expect(await page.title()).toBe(nasty);
    expect(await page.locator('h1').innerText()).toContain('<img src=x');
    expect(await page.locator('img').count()).toBe(0);
    await page.close();
  });
});
