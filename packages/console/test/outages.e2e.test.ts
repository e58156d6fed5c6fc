import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { notReadyCodes } from '@grp/node/api';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { noBrowser, openBrowser } from '@grp/testkit/browser';
import { fakeNode } from './support/fake-node.ts';
import { cutParts, findings } from './support/findings.ts';
import { grp } from './support/grp.ts';

const why = noBrowser === undefined ? '' : ` (skipped: ${noBrowser})`;

// The cluster has no swim, so the page must find out by itself which nodes are down.
describe.skipIf(noBrowser !== undefined)(`the console of a cluster in trouble${why}`, () => {
  let dir: string;
  let browser: Browser;
  let page: Page;

  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), 'grp-outages-'));
    const options = ['--role', 'gms,raft', '--base-port', '0', '--timeout', '2m', '--dir', dir];
    const [, opened] = await Promise.all([grp('cluster', 'up', '-n', '3', ...options, '--detach'), openBrowser()]);
    browser = opened;
    const { url } = await grp('console', '--dir', dir); // builds the page where that is needed
    page = await open(String(url));
  }, 180_000);
  afterAll(async () => {
    await browser?.close();
    await grp('cluster', 'down', '--dir', dir).catch(() => {});
    await rm(dir, { recursive: true, force: true });
  });

  async function open(url: string): Promise<Page> {
    const opened = await browser.newPage({ viewport: { width: 390, height: 844 } });
    opened.on('pageerror', (error) => expect.unreachable(`the page threw: ${error.message}`));
    opened.setDefaultTimeout(60_000);
    await opened.goto(url);
    return opened;
  }

  const headline = (): ReturnType<Page['locator']> => page.locator('.health');
  const row = (name: string): ReturnType<Page['locator']> => page.locator(`tr[data-node=${name}]`);

  test('a disk that cannot be written is amber in the headline, and shown in the row of its node', async () => {
    await page.getByText('All 3 nodes work').waitFor();
    // The node cannot open its test file any more. Unlike a full disk, every user can cause this.
    const file = join(dir, 'nodes', 'n2', 'data', 'disk-check');
    await rm(file, { force: true });
    await mkdir(file);
    await headline()
      .getByText(/n2 is unable to store data since .* cannot be written.*; check this disk\./)
      .waitFor();
    expect(await headline().getAttribute('data-level')).toBe('notice');
    expect(await row('n2').getAttribute('data-state')).toBe('unready');
    expect(await row('n2').textContent()).toContain('cannot be written');
    await rm(file, { recursive: true });
    await page.getByText('All 3 nodes work').waitFor();
  });

  test('a dead node is down, with a card; when the majority is lost, both share one headline with the outage', async () => {
    await grp('cluster', 'kill', 'n3', '--dir', dir);
    await headline()
      .getByText(/n3 is down since /)
      .waitFor();
    await headline().getByText('Writes continue, but the next loss stops them.').waitFor();
    expect(await row('n3').getAttribute('data-state')).toBe('down');
    await page.locator('[data-incident~=n3][data-open=true]').waitFor();
    await grp('cluster', 'kill', 'n2', '--dir', dir);
    const first = headline().locator('li').first();
    await first.getByText(/No writes to the log raft since .*: 1 of 3 servers running\./).waitFor();
    await first.getByText('n2 and n3 are down').waitFor();
    expect(await headline().getAttribute('data-level')).toBe('trouble');
    await first.getByText(`grp cluster restart n2 --dir ${dir}`).waitFor();
    await page.locator('[data-lane="the log raft"] [data-kind=outage][title^="no writes since"]').waitFor();
    await page.locator('[data-service="the log raft"] [data-seat=n2][data-state=down]').waitFor();
    expect(await findings(page)).toEqual([]);
    expect(await cutParts(page)).toEqual([]);
    for (const name of ['n2', 'n3']) await grp('cluster', 'restart', name, '--dir', dir);
    await page.getByText('All 3 nodes work').waitFor();
    // Both have one card if they failed within seconds, and otherwise each its own.
    await page.locator('[data-incident~=n3][data-open=false]').waitFor();
    await page
      .locator('[data-incident~=n2][data-open=false]')
      .getByText(/Writes to the log raft waited for/)
      .waitFor();
  });

  test('every reason of /readyz and a failing job are in the headline and in their rows', async () => {
    const startedAt = new Date(Date.now() - 600_000).toISOString();
    const nodes = notReadyCodes.map((code, index) => {
      const notReady = [{ role: 'chat', code, reason: `the reason ${code}`, since: startedAt }];
      const status = { roles: ['chat'], startedAt, uptimeMs: 600_000, ready: false, notReady };
      return { name: `n${index}`, isSelf: index === 0, reach: 'ok', documents: { 'node.status': status } };
    });
    const run = { host: 'n1', startedAt: 1_000, endedAt: 2_000, result: 'failed', error: 'exit code 3' };
    const job = {
      name: 'invoices-of-the-month',
      cron: '0 2 * * *',
      timeZone: 'Europe/Berlin',
      failingSince: 2_000,
      run,
    };
    Object.assign(nodes[0]?.documents ?? {}, { 'job.ls': { jobs: [job] } });
    const fake = await fakeNode(nodes);
    const opened = await open(`${fake.url}/#/`);
    for (const [index, code] of notReadyCodes.entries()) {
      await opened.locator(`tr[data-node=n${index}][data-state=unready]`).getByText(`the reason ${code}`).waitFor();
      await opened
        .locator('.health')
        .getByText(new RegExp(`^n${index} .*the reason ${code}\\.`))
        .waitFor();
    }
    expect(await opened.locator('.health li').count()).toBe(notReadyCodes.length + 1);
    // A failing job can be read as a whole on a phone.
    await opened.locator('[data-job]').getByText('exit code 3').waitFor();
    expect(await cutParts(opened)).toEqual([]);
    // Its output has no colour codes.
    const runs = [{ ...run, number: 1, output: '\u001B[1;31mfailed\u001B[0m [3/4]' }];
    await opened.route('**/v1/jobs/*', (route) => route.fulfill({ json: { runs } }));
    await opened.getByRole('link', { name: job.name }).click();
    expect(await opened.locator('.output pre').textContent()).toBe('failed [3/4]');
    await opened.close();
    fake.close();
  });
});
