// Takes the pictures of docs/images from the real page: a cluster with jobs that has had failures, and lessons of the lab.
//
//   npm run bench -- screenshots [DIR] [--only console|lab] [--base-port N] [--views]
//
// --views: also each view of the console at 390 and 1280 pixels, light and dark.
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import type { Browser, Page } from 'playwright-core';
import { openBrowser } from '@grp/testkit/browser';
import { cutParts, findings } from '../test/support/findings.ts';
import { grp, start } from '../test/support/grp.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { only: { type: 'string' }, 'base-port': { type: 'string', default: '7946' }, views: { type: 'boolean' } },
});
const root = fileURLToPath(new URL('../../..', import.meta.url));
const folder = positionals[0] ?? join(root, 'docs', 'images');
const dir = await mkdtemp(join(tmpdir(), 'grp-shots-'));
const token = 'the-token-of-the-pictures';
const hosts = [1, 2, 3];
const nodes = new Map<number, Awaited<ReturnType<typeof start>>>();
const jobs = {
  backup: { cron: '0 2 * * *', 'time-zone': 'Europe/Berlin', command: 'echo done' },
  cleanup: { cron: 'every 30 seconds', command: 'echo removed 12 uploads' },
  invoices: {
    cron: 'every 10 seconds',
    command: `echo reading 214 orders; sleep 0.$(date +%N); echo rendering 214 invoices
      if [ -e ${dir}/broken ]; then echo 'mail.example.com:587: connection refused' >&2; exit 3; fi; echo sent`,
  },
};

const addressOf = (host: number): string => `127.0.0.1:${Number(values['base-port']) + (host - 1) * 16}`;
const urlOf = (host: number): string => String(nodes.get(host)?.document['http']);

async function startHosts(some: readonly number[]): Promise<void> {
  const shared = [
    '--role',
    'swim,kv,chat,dfs',
    '--join',
    hosts.map(addressOf).join(),
    '--expect',
    '3',
    '--timeout',
    '0',
  ];
  const files = ['--token-file', join(dir, 'token'), '--jobs', join(dir, 'jobs.json')];
  const starts = some.map(async (host) => {
    const own = ['--name', `server${host}`, '--bind', addressOf(host), '--data-dir', join(dir, String(host))];
    nodes.set(host, await start('node', 'start', ...own, ...shared, ...files));
  });
  await Promise.all(starts);
}

/** Lets a client write for some time. */
async function work(seconds: number): Promise<void> {
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
  const body = JSON.stringify({ key: btoa('orders'), value: btoa('214') });
  for (let count = 0; count < seconds * 5; count++) {
    void fetch(`${urlOf(2)}/v1/kv/put`, { method: 'POST', headers, body }).then(
      (response) => response.text(),
      () => {},
    );
    await sleep(200);
  }
}

async function picture(page: Page, name: string, fullPage = false): Promise<void> {
  await page.screenshot({ path: join(folder, `${name}.png`), fullPage });
  process.stdout.write(`${name}.png\n`);
}

async function openPage(browser: Browser, url: string, options: Parameters<Browser['newPage']>[0] = {}): Promise<Page> {
  const page = await browser.newPage({ viewport: { width: 1360, height: 900 }, colorScheme: 'dark', ...options });
  page.on('pageerror', (error) => process.stderr.write(`${error.message}\n`));
  page.setDefaultTimeout(90_000);
  await page.goto(url);
  return page;
}

/** Prints what is cut and what axe finds, too. */
async function views(page: Page, name: string): Promise<void> {
  if (values.views !== true) return;
  for (const width of [390, 1280]) {
    await page.setViewportSize({ width, height: 900 });
    for (const theme of ['light', 'dark']) {
      await page.getByRole('button', { name: `Switch to the ${theme} theme` }).click();
      await page.evaluate('scrollTo(0, 0)');
      await sleep(500);
      await picture(page, `${name}-${width}-${theme}`, true);
    }
    process.stdout.write([...(await cutParts(page)), ...(await findings(page)), ''].join('\n'));
  }
}

/** An outage and a failure of a job that are over, and a crash that is not. */
async function livePictures(browser: Browser): Promise<void> {
  await work(35);
  for (const host of [1, 3]) nodes.get(host)?.stop();
  await work(8);
  const page = await openPage(browser, `${urlOf(2)}/#token=${token}`);
  await page.getByText('no majority').first().waitFor();
  await views(page, 'outage');
  await startHosts([1, 3]);
  await work(20);
  await writeFile(join(dir, 'broken'), '');
  await work(22);
  await rm(join(dir, 'broken'));
  await work(25);
  nodes.get(1)?.stop();
  await work(12);
  await page.locator('[data-node=server1][data-state=down]').waitFor();
  await page.setViewportSize({ width: 1280, height: 900 });
  await sleep(500);
  await page.locator('.health li:only-child').waitFor(); // a busy machine has problems of its own
  await picture(page, 'console', true);
  await page.getByRole('button', { name: 'server2' }).click();
  await page.getByRole('button', { name: 'More charts' }).click();
  await page.getByText('Events of this node').click();
  await views(page, 'cluster');
  await page.getByRole('link', { name: 'invoices' }).click();
  await page.locator('[data-run]', { hasText: 'failed' }).first().click();
  await page.setViewportSize({ width: 1280, height: 720 });
  await picture(page, 'console-job');
  await views(page, 'job');
  await page.close();
}

/** Lessons of the lab, served by the same nodes. */
async function labPictures(browser: Browser, url: string): Promise<void> {
  const beside = encodeURIComponent(JSON.stringify({ level: 'gms2', seed: 1 }));
  const lessons = [
    ['lab', '#/lab/gms2-crash?level=gms2&seed=1&t=285'],
    ['lab-compare', `#/lab/gms2-crash?level=gms3&seed=1&t=285&beside=${beside}`],
  ] as const;
  for (const [name, hash] of lessons) {
    const page = await openPage(browser, `${url}/${hash}`, {
      colorScheme: 'dark',
      viewport: { width: 1366, height: 768 },
    });
    await page.locator('canvas').first().waitFor();
    await sleep(700);
    await picture(page, name);
    await page.close();
  }
}

await mkdir(folder, { recursive: true });
await writeFile(join(dir, 'token'), token, { mode: 0o600 });
await writeFile(join(dir, 'jobs.json'), JSON.stringify(jobs));
const browser = await openBrowser();
try {
  await startHosts(hosts);
  await grp('console', '--node', urlOf(2), '--token-file', join(dir, 'token')); // builds the page
  if (values.only !== 'lab') await livePictures(browser);
  if (values.only !== 'console') await labPictures(browser, urlOf(2));
} finally {
  await browser.close();
  for (const { stop } of nodes.values()) stop();
  await rm(dir, { recursive: true, force: true, maxRetries: 5 });
}
