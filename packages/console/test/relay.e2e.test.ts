// The console behind the relay of `grp console`, on five nodes with a cluster key and all roles that store data.
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { noBrowser, openBrowser } from '@grp/testkit/browser';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { grp, start } from './support/grp.ts';

const why = noBrowser === undefined ? '' : ` (skipped: ${noBrowser})`;

describe.skipIf(noBrowser !== undefined)(`the console of a cluster with a key${why}`, { timeout: 180_000 }, () => {
  let dir: string;
  let browser: Browser;
  let command: Awaited<ReturnType<typeof start>>;
  let page: Page;

  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), 'grp-relay-'));
    const keyFile = join(dir, 'cluster.key');
    await writeFile(keyFile, randomBytes(32).toString('base64'), { mode: 0o600 });
    const options = ['--role', 'swim,raft,kv,chat,dfs', '--key-file', keyFile, '--base-port', '0', '--timeout', '5m'];
    [browser] = await Promise.all([
      openBrowser(),
      grp('cluster', 'up', '-n', '5', ...options, '--dir', dir, '--detach'),
    ]);
    command = await start('console', '--dir', dir);
    page = await browser.newPage();
    page.on('pageerror', (error) => expect.unreachable(`the page threw: ${error.message}`));
    page.setDefaultTimeout(120_000);
    await page.goto(String(command.document['url']));
  }, 360_000);
  afterAll(async () => {
    command?.stop();
    await browser?.close();
    await grp('cluster', 'down', '--dir', dir).catch(() => {});
    await rm(dir, { recursive: true, force: true, maxRetries: 5 });
  }, 120_000);

  test('turns green', async () => {
    await page.getByText('All 5 nodes work').waitFor();
    await expect.poll(() => page.locator('.service .badge[data-level=well]').count()).toBe(4);
  });

  /** Stores files until one has a replica on this node, and returns its name. */
  async function fileOn(node: string): Promise<string> {
    for (let number = 1; ; number++) {
      const name = `report-${number}.txt`;
      await writeFile(join(dir, name), name);
      const { replicas } = await grp('dfs', 'put', join(dir, name), name, '--dir', dir);
      if ((replicas as readonly string[]).includes(node)) return name;
    }
  }

  test('survives its node, follows the repair of an open file, and gives the failure one time', async () => {
    const victim = (await page.getByText('seen from').innerText()).slice(-2);
    const name = await fileOn(victim);
    await page.goto(new URL(`#/files?prefix=${name}`, page.url()).href);
    await page.getByRole('button', { name }).click();
    const cells = page.locator('[data-title="Replicas on"]');
    await expect.poll(() => cells.filter({ hasText: victim }).count()).toBe(2);

    await grp('cluster', 'kill', victim, '--dir', dir);
    await page.getByText(new RegExp(`seen from (?!${victim})`)).waitFor();
    const repaired = expect.stringMatching(new RegExp(`^(?!.*${victim})n\\d, n\\d, n\\d$`));
    await expect.poll(() => cells.allInnerTexts(), { timeout: 120_000 }).toEqual([repaired, repaired]);

    await page.getByRole('link', { name: 'Cluster' }).click();
    const since = await page.locator(`[data-incident~=${victim}][data-open=true] time`).first().innerText();
    await page.locator('.health').getByText(`${victim} is down since ${since}`).waitFor();
    expect(String(command.document['url'])).toContain(new URL(page.url()).origin);
  });

  test('says so if no node is left, and offers no links that would not work', async () => {
    await grp('cluster', 'down', '--dir', dir);
    const note = page.locator('[data-cut-off]');
    await note.getByText(/None of the nodes responds|knows no other node/).waitFor();
    expect(await note.getByRole('link').count()).toBe(0);
  });
});
