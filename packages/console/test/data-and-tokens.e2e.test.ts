// The console's view of keys and files, and its token form, with one real node.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { noBrowser, openBrowser } from '@grp/testkit/browser';
import { until } from '@grp/testkit/until';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { cutParts, findings } from './support/findings.ts';
import { grp, startNode } from './support/grp.ts';

const tokens = { all: 'a-token-with-all-rights', read: 'a-token-that-may-read', metrics: 'a-token-for-metrics' };
const markup = '<img src=x onerror="window.pwned=1">';
const why = noBrowser === undefined ? '' : ` (skipped: ${noBrowser})`;

describe.skipIf(noBrowser !== undefined)(`the console of a node with tokens${why}`, () => {
  let dir: string;
  let browser: Browser;
  let node: Awaited<ReturnType<typeof startNode>>;
  let printed: Record<string, unknown>;

  const send = (method: string, path: string, body: string, type = 'application/json'): Promise<Response> =>
    fetch(`${node.http}${path}`, {
      method,
      body,
      headers: { authorization: `Bearer ${tokens.all}`, 'content-type': type },
    });
  const putKey = (key: string, value: string, lease?: string): Promise<Response> =>
    send('POST', '/v1/kv/put', JSON.stringify({ key: btoa(key), value: btoa(value), lease }));

  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), 'grp-data-view-'));
    const [all, read, jobs] = [join(dir, 'tokens'), join(dir, 'read-token'), join(dir, 'jobs.json')];
    const lines = Object.entries(tokens).map(([right, token]) => `${token} name=${right} right=${right}\n`);
    await writeFile(all, lines.join(''), { mode: 0o600 });
    await writeFile(read, tokens.read, { mode: 0o600 });
    await writeFile(jobs, JSON.stringify({ report: { cron: '0 0 29 2 *', command: 'true' } }));
    const roles = ['--role', 'swim,kv,dfs', '--dfs-replicas', '1', '--expect', '1', '--jobs', jobs];
    const place = ['--name', 'solo', '--bind', '127.0.0.1:0', '--data-dir', join(dir, 'data'), '--token-file', all];
    [node, browser] = await Promise.all([startNode(...roles, ...place), openBrowser()]);
    await until(async () => (await fetch(`${node.http}/readyz`)).ok, 'the node is ready');

    await send('POST', '/v1/kv/lease-grant', JSON.stringify({ ID: '255', TTL: '600' }));
    await Promise.all([
      putKey('colour', markup, '255'),
      ...Array.from({ length: 30 }, (_, index) => putKey(`user/${100 + index}`, `person ${index}`)),
      ...Array.from({ length: 27 }, (_, index) =>
        send('PUT', '/v1/dfs/files/report.txt?keep=100', `draft ${index}`, 'application/octet-stream'),
      ),
    ]);
    // This also builds the page where that is needed.
    printed = await grp('console', '--node', node.http, '--token-file', read);
  }, 180_000);
  afterAll(async () => {
    await browser?.close();
    node?.stop();
    await rm(dir, { recursive: true, force: true, maxRetries: 3 });
  });

  async function open(hash: string): Promise<Page> {
    const page = await browser.newPage({ viewport: { width: 390, height: 844 } });
    onTestFinished(() => page.close());
    page.on('pageerror', (error) => expect.unreachable(`the page threw: ${error.message}`));
    await page.goto(`${node.http}/${hash}`);
    return page;
  }

  async function submit(page: Page, text: string): Promise<void> {
    await page.getByLabel('Token').fill(text);
    await page.keyboard.press('Enter');
  }

  test('keys are shown as text, by prefix and in pages, and a failed page recovers', async () => {
    const page = await open(`#token=${tokens.read}&/keys`);
    expect(await page.locator('[data-entry=colour]').innerText()).toMatch(/<img src=x.*\sff$/s);
    expect(await page.locator('#app img').count()).toBe(0);

    await page.getByLabel('Prefix').fill('user/');
    await page.keyboard.press('Enter');
    await page.locator('[data-entry="user/124"]').waitFor();
    expect(await page.locator('[data-entry]').count()).toBe(25);
    await page.route('**/v1/kv/range', (route) => route.abort(), { times: 1 });
    await page.getByRole('button', { name: 'Next' }).click();
    await page.getByRole('alert').getByRole('button', { name: 'own copy' }).click();
    await page.getByText('may be out of date').waitFor();
    expect(await page.locator('[data-entry] button').allTextContents()).toEqual(
      [125, 126, 127, 128, 129].map((number) => `user/${number}`),
    );
    expect(await cutParts(page)).toEqual([]);
  });

  test('a file has its versions in pages, and the servers of its replicas', async () => {
    const page = await open(`#token=${tokens.read}&/files`);
    await page.route('**/v1/dfs/stat?*', (route) => route.abort(), { times: 1 });
    await page.getByRole('button', { name: 'report.txt' }).click();
    await page.getByText('The state of the replicas is not known.').waitFor();
    await page.getByText('solo: no known fault').waitFor();
    await expect.poll(() => page.locator('[data-version]', { hasText: 'solo' }).count()).toBe(25);
    await page.locator('.more').getByRole('button', { name: 'Next' }).click();
    await expect.poll(() => page.locator('[data-version]').count()).toBe(2);
    expect([await findings(page), await cutParts(page)]).toEqual([[], []]);
  });

  test('the form stays after each wrong token, and takes a quoted line of the token file', async () => {
    const page = await open('#/jobs/report');
    await submit(page, 'wrong…');
    await page.getByText('is not the right one').waitFor();
    await submit(page, tokens.metrics);
    await page.getByRole('status').getByText('it needs the right read').waitFor();
    await submit(page, `“${tokens.read} name=read right=read”`);
    await page.getByText('This token may only read').waitFor();
    expect([printed['readOnly'], await page.getByRole('button', { name: 'Run now' }).isDisabled()]).toEqual([
      true,
      true,
    ]);

    // A link with a token works in a tab that already shows the page.
    await page.goto(`${node.http}/#token=${tokens.all}&/jobs/report`);
    await page.getByRole('button', { name: 'Run now', disabled: false }).waitFor();
    expect(page.url()).toBe(`${node.http}/#/jobs/report`);
  });

  test('nothing returns that a withdrawn token has read, even if the node then stops responding', async () => {
    const page = await open(`#token=${tokens.read}`);
    await page.locator('[data-node=solo]').waitFor();
    await page.route('**/v1/**', (route) => route.continue({ headers: { authorization: 'Bearer withdrawn' } }));
    await page.getByText('is not the right one').waitFor();
    await page.route('**/v1/**', (route) => route.abort());
    await submit(page, 'x');
    await page.getByText('The node does not respond.').waitFor();
    expect(await page.locator('body').innerText()).not.toMatch(/solo|report/);

    await page.unrouteAll();
    await page.goto(`${node.http}/#token=${tokens.read}`);
    await page.locator('[data-node=solo]').waitFor();
  });

  test('a recording of the nodes asks for a token, and goes when that is withdrawn, but the lessons need none', async () => {
    const page = await open('#/lab');
    await page.getByRole('link', { name: 'Half a message' }).first().waitFor();
    await page.goto(`${node.http}/#/lab?from=1&to=2`);
    await submit(page, tokens.read);
    const outcome = page.getByText('No node has a recording of this time.');
    await outcome.waitFor();
    await page.route('**/v1/**', (route) => route.continue({ headers: { authorization: 'Bearer withdrawn' } }));
    await page.getByText('is not the right one').waitFor();
    expect(await outcome.count()).toBe(0);
  });

  test('an open log gets new lines', async () => {
    const page = await open(`#token=${tokens.read}`);
    await page.getByRole('button', { name: 'solo' }).click();
    await page.getByText('node.listening').waitFor();
    await send('POST', '/v1/dfs/key', JSON.stringify({ user: 'ann' }));
    await page.getByText('client.changed').waitFor();
    expect(await page.getByText('node.listening').count()).toBe(1);
  });
});
