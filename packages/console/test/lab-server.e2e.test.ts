// The lab asks its server for its scripts, and for what nodes have recorded.
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { noBrowser, openBrowser } from '@grp/testkit/browser';
import { start } from './support/grp.ts';

const why = noBrowser === undefined ? '' : ` (skipped: ${noBrowser})`;

const failures = {
  'is silent': () => {},
  'responds with 502': (response) => void response.writeHead(502).end('Bad Gateway'),
  'breaks off its response'(response) {
    response.writeHead(200, { 'content-type': 'text/javascript', 'content-length': 1_000 });
    response.write('{"recordings":[', () => response.destroy());
  },
} satisfies Record<string, (response: ServerResponse) => void>;

const head = { schema: 'grp.node.recording/1', name: 'n1', id: 'n1#1', wallMs: 1_000, addresses: {} };
const mark = { at: 9, type: 'mark', role: 'gms', mark: 'view', label: 'view 1' };
const documents: Readonly<Record<string, object>> = {
  '/v1/cluster/recordings': {
    recordings: [{ name: 'n1', text: `${JSON.stringify(head)}\n${JSON.stringify(mark)}\n` }],
  },
};

describe.skipIf(noBrowser !== undefined)(`the lab behind a server that fails${why}`, () => {
  let browser: Browser;
  let lab: Awaited<ReturnType<typeof start>>;

  beforeAll(async () => {
    [browser, lab] = await Promise.all([openBrowser(), start('lab', 'open', 'raft', '--no-open')]);
  }, 180_000);
  afterAll(async () => {
    await browser?.close();
    lab?.stop();
  });

  /** Opens the lab behind a proxy, at which some paths fail until `repair` is called. */
  async function open(
    hash: string,
    paths: RegExp,
    failure: keyof typeof failures,
  ): Promise<{ readonly page: Page; readonly repair: () => void }> {
    let isRepaired = false;
    const proxy = createServer((request, response) => {
      const { pathname } = new URL(request.url ?? '', 'http://127.0.0.1');
      if (!isRepaired && paths.test(pathname)) return failures[failure](response);
      if (pathname in documents) return void response.end(JSON.stringify(documents[pathname]));
      if (pathname === '/v1/cluster/overview') return void response.end('{"nodes":[]}');
      void fetch(new URL(pathname, String(lab.document['url']))).then(async (given) => {
        const headers = { 'content-type': given.headers.get('content-type') ?? 'text/plain' };
        response.writeHead(given.status, headers).end(await given.bytes());
      });
    });
    await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
    const page = await browser.newPage();
    onTestFinished(async () => {
      await page.close();
      proxy.close();
      proxy.closeAllConnections();
    });
    page.on('pageerror', (error) => expect.unreachable(`the page threw: ${error.message}`));
    page.setDefaultTimeout(60_000);
    await page.goto(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}/${hash}`);
    return { page, repair: () => (isRepaired = true) };
  }

  test.each([
    ['is silent', 'has not sent the recordings yet'],
    ['responds with 502', 'The recordings could not be loaded: The node responded with status 502.'],
    ['breaks off its response', 'The recordings could not be loaded'],
  ] as const)(
    'if a node %s, the page says so, shows no other run, and asks again on a click',
    async (failure, text) => {
      const { page, repair } = await open('#/lab/gms2-crash?t=0', /recordings$/, failure);
      await page.locator('canvas').waitFor();
      await page.evaluate('location.hash = "#/lab?from=1000&to=2000"');
      expect(await page.getByRole('alert').innerText()).toContain(text);
      expect(await page.locator('canvas').count()).toBe(0);
      repair();
      await page.getByRole('button', { name: 'Try again' }).click();
      await page.getByRole('application', { name: /^Space-time diagram of 1 process / }).waitFor();
      expect(await page.getByRole('alert').count()).toBe(0);
    },
  );

  test('if the server is silent about the simulator, the page says so, and loads again on a click', async () => {
    const { page, repair } = await open('#/lab/gms2-crash', /\/worker-.*\.js$/, 'is silent');
    expect(await page.getByRole('alert').innerText()).toContain('has not sent the simulator yet');
    repair();
    await page.getByRole('button', { name: 'Try again' }).click();
    await page.locator('canvas').waitFor();
  });

  test.each([
    ['responds with 502', /\/worker-.*\.js$/],
    ['breaks off its response', /\/worker-.*\.js$/],
    ['responds with 502', /\/lab-.*\.js$/],
  ] as const)('if the server %s for %s, the page says so, and loads again on a click', async (failure, paths) => {
    const { page, repair } = await open('#/lab/gms2-crash', paths, failure);
    const alert = page.getByRole('alert').filter({ hasNotText: 'still waits' });
    expect(await alert.innerText()).toContain('The simulator could not be loaded');
    repair();
    await page.getByRole('button', { name: 'Try again' }).click();
    await page.locator('canvas').waitFor();
  });
});
