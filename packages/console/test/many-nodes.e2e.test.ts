import type { Browser, Page } from 'playwright-core';
import { isLong, busyMs } from '@grp/testkit/long';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { noBrowser, openBrowser } from '@grp/testkit/browser';
import { cutParts, findings } from './support/findings.ts';
import { grp } from './support/grp.ts';
import { startNodes, type NodesProcess } from './support/many-nodes.ts';

const why = noBrowser === undefined ? '' : ` (skipped: ${noBrowser})`;

// The cases share one cluster and one page. What changes the cluster is done once, before the cases that look at it.

describe.runIf(noBrowser === undefined && isLong)(`the console of 50 nodes (npm run soak -- long-tests)${why}`, () => {
  let browser: Browser;
  let page: Page;
  let most: NodesProcess;
  /** Two processes of one node each: `n49` is paused, and the other serves the page until it is killed. */
  let paused: NodesProcess;
  let server: NodesProcess;
  let serverName = 'n50';

  beforeAll(async () => {
    const names = Array.from({ length: 48 }, (_, index) => `n${index + 1}`);
    [browser, most] = await Promise.all([openBrowser(), startNodes(names)]);
    [paused, server] = await Promise.all([startNodes(['n49'], most.seed), startNodes([serverName], most.seed)]);
    const { url } = await grp('console', '--node', server.http[0] ?? '');
    page = await browser.newPage({ viewport: { width: 1_440, height: 900 } });
    page.on('pageerror', (error) => expect.unreachable(`the page threw: ${error.message}`));
    page.setDefaultTimeout(60_000);
    await page.goto(String(url));
    await page.getByText('All 50 nodes work').waitFor();
  }, 240_000);
  afterAll(async () => {
    await browser?.close();
    for (const one of [most, paused, server]) one?.child.kill('SIGKILL');
  });

  test('the page takes at most 50 kB a second, while 20 messages a second are delivered', async () => {
    const session = await page.context().newCDPSession(page);
    await session.send('Network.enable');
    let bytes = 0;
    session.on('Network.dataReceived', ({ encodedDataLength }) => (bytes += encodedDataLength));
    const began = performance.now();
    for (let count = 0; count < 100; count++) {
      const body = JSON.stringify({ payload: `change ${count}` });
      const headers = { 'content-type': 'application/json' };
      await fetch(`${most.http[count % 5]}/v1/gms/mcast`, { method: 'POST', headers, body });
      await page.waitForTimeout(50);
    }
    const rate = bytes / (performance.now() - began);
    await session.detach();
    expect(rate).toBeGreaterThan(0.5);
    expect(rate).toBeLessThan(50);
  });

  describe('when two nodes are down and one is paused', () => {
    beforeAll(() => {
      paused.child.kill('SIGSTOP');
      most.crash('n7');
      most.crash('n23');
    });

    test('they are on top, and each of them is in exactly one incident', async () => {
      const rows = page.locator('tr[data-node]');
      const top = async () => (await rows.evaluateAll((all) => all.map((row) => row.dataset))).slice(0, 4);
      await expect
        .poll(top)
        .toEqual([
          { node: 'n7', state: 'down' },
          { node: 'n23', state: 'down' },
          { node: 'n49', state: 'down' },
          expect.objectContaining({ state: 'alive' }),
        ]);
      await page
        .getByText(/n7 .*n23 .*are down/)
        .first()
        .waitFor();
      await page.getByText('n49 is down or cut off').waitFor();
      // Whether nodes fail together depends on when others notice it, which the tests of incidents check in virtual time.
      const reported = () =>
        page.locator('[data-incident]').evaluateAll((all) => all.map((one) => one.dataset.incident));
      // On a busy machine, a further one of the 48 nodes in one process may count as down for a moment.
      const failed = ['n23', 'n49', 'n7'];
      const named = async () => (await reported()).join(' ').split(' ');
      await expect.poll(async () => (await named()).filter((name) => failed.includes(name)).toSorted()).toEqual(failed);
    });

    test.each([390, 1_024, 1_440])('nothing is cut at a width of %i, and axe finds nothing', async (width) => {
      await page.setViewportSize({ width, height: 900 });
      await expect.poll(() => cutParts(page)).toEqual([]);
      expect(await findings(page)).toEqual([]);
    });
  });

  test('when its own node is killed, the page says so at once and continues at another node', async () => {
    if (server.child.killed) await serveAgain(); // an earlier attempt of this case has killed it
    server.child.kill('SIGKILL');
    const began = performance.now();
    await page.getByText(`Cut off from ${serverName} since`).waitFor();
    expect(performance.now() - began).toBeLessThan(1_000 + busyMs);
    const filter = `getComputedStyle(document.querySelector('[data-stale=true]')).filter`;
    expect(await page.evaluate(filter)).toContain('grayscale');
    await page.getByText(`${serverName} does not respond. This page`).waitFor();
    expect(server.http).not.toContain(new URL(page.url()).origin);
    await page.locator(`tr[data-node=${serverName}]:not([data-state=alive])`).waitFor();
  });

  /** Opens the page at a new node. */
  async function serveAgain(): Promise<void> {
    serverName = 'n51';
    server = await startNodes([serverName], most.seed);
    await page.goto(server.http[0] ?? '');
    await page.locator(`tr[data-node=${serverName}][data-state=alive]`).waitFor();
  }
});
