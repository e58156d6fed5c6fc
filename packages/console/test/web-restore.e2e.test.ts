import { join } from 'node:path';
import { noBrowser, openBrowser } from '@grp/testkit/browser';
import { freePorts } from '@grp/testkit/free-ports';
import { isLong } from '@grp/testkit/long';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import type { Page } from 'playwright-core';
import { expect, onTestFinished, test } from 'vitest';
import { grp, startNode } from './support/grp.ts';
import { password, register } from './support/web-nodes.ts';

test.runIf(isLong && noBrowser === undefined)(
  'open pages drop the messages that a restore has lost, show the new ones, and page back across the skipped numbers',
  async () => {
    const [dir, [port = 0], browser] = await Promise.all([temporaryFolder(), freePorts(1, 20), openBrowser()]);
    onTestFinished(() => browser.close());
    const [backups, web] = [join(dir, 'backups'), `127.0.0.1:${port + 10}`];
    const start = async (name: string) => {
      const ports = ['--bind', `127.0.0.1:${port}`, '--web', web];
      const node = await startNode('--role', 'chat', '--name', name, '--data-dir', join(dir, name), ...ports);
      onTestFinished(node.stop);
      return node;
    };
    const open = async (): Promise<Page> => {
      const page = await browser.newPage();
      page.setDefaultTimeout(60_000);
      await page.goto(`http://${web}/#/chat/general`);
      await page.getByLabel('Name', { exact: true }).fill('ann');
      await page.getByLabel('Password', { exact: true }).fill(password);
      await page.keyboard.press('Enter');
      return page;
    };
    const original = await start('a');
    await register('ann', { chat: `127.0.0.1:${port + 5}` });
    const [writer, reader] = [await open(), await open()];
    const say = async (text: string): Promise<void> => {
      await writer.getByLabel('Message to general').fill(text);
      await writer.keyboard.press('Enter');
      await reader.getByRole('article').getByText(text).waitFor();
    };

    await say('saved');
    await grp('backup', backups, '--node', original.http);
    for (const text of ['lost 1', 'lost 2', 'lost 3']) await say(text);
    original.stop();
    await grp('restore', backups, '--data-dir', join(dir, 'b'), '--name', 'b');
    await start('b');
    for (const text of ['new 1', 'new 2']) await say(text);

    const shown = ['saved', 'new 1', 'new 2'].map((text) => expect.stringContaining(text));
    for (const page of [writer, reader]) {
      await expect.poll(() => page.getByRole('article').allTextContents()).toEqual(shown);
    }

    for (let number = 3; number <= 105; number++) await say(`new ${number}`);
    await reader.reload();
    const earlier = reader.getByRole('button', { name: 'Show earlier messages' });
    for (const count of [100, 105]) {
      await expect.poll(() => reader.getByRole('article').count(), { timeout: 30_000 }).toBe(count);
      await earlier.dispatchEvent('click');
    }
    await reader.getByRole('article').getByText('saved').waitFor();
    expect(await earlier.count()).toBe(0);
  },
  300_000,
);
