// The console and the chat page behind a proxy whose server is silent, is gone, or breaks off its responses.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, BrowserContext, Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { noBrowser, openBrowser } from '@grp/testkit/browser';
import { freePorts } from '@grp/testkit/free-ports';
import { faultyProxy, type FaultyProxy } from './support/faulty-proxy.ts';
import { grp, start } from './support/grp.ts';
import { password, register } from './support/web-nodes.ts';

const why = noBrowser === undefined ? '' : ` (skipped: ${noBrowser})`;

describe.skipIf(noBrowser !== undefined)(`behind a proxy${why}`, () => {
  let dir: string;
  let browser: Browser;
  let context: BrowserContext;
  let stopNode: () => void;
  let toConsole: FaultyProxy;
  let toChat: FaultyProxy;
  let roomCount = 0;

  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), 'grp-proxy-'));
    const [port = 0] = await freePorts(1, 20);
    const addresses = ['--bind', `127.0.0.1:${port}`, '--web', `127.0.0.1:${port + 10}`];
    const [node, opened] = await Promise.all([
      start('node', 'start', '--role', 'chat', '--name', 'n1', '--data-dir', dir, ...addresses),
      openBrowser(),
    ]);
    [browser, stopNode] = [opened, node.stop];
    const { http, web, ports } = node.document as { http: string; web: string; ports: { chat: number } };
    await grp('console', '--node', http); // builds the pages where that is needed
    await register('ann', { chat: `127.0.0.1:${ports.chat}` });
    [toConsole, toChat] = await Promise.all([faultyProxy(http), faultyProxy(web)]);
    context = await browser.newContext();
    const page = await open(toChat.url);
    await page.getByLabel('Name', { exact: true }).fill('ann');
    await page.getByLabel('Password', { exact: true }).fill(password);
    await page.keyboard.press('Enter');
    await page.getByRole('button', { name: 'Log out' }).waitFor();
    await page.close();
  }, 180_000);
  afterEach(async () => {
    await Promise.all(context.pages().map((page) => page.close()));
    toConsole.fail();
    toChat.fail();
  });
  afterAll(async () => {
    await browser?.close();
    toConsole?.close();
    toChat?.close();
    stopNode?.();
    await rm(dir, { recursive: true, force: true, maxRetries: 5 });
  });

  async function open(url: string): Promise<Page> {
    const page = await context.newPage();
    page.on('pageerror', (error) => expect.unreachable(`the page threw: ${error.message}`));
    page.setDefaultTimeout(60_000);
    await page.goto(url);
    return page;
  }

  const stored = (page: Page, text: string): Locator => page.locator('.message:not(.waiting)', { hasText: text });

  async function write(page: Page, text: string): Promise<void> {
    await page.locator('#text').fill(text);
    await page.getByRole('button', { name: 'Send', exact: true }).click();
  }

  /** A new room with one message. */
  async function openRoom(): Promise<{ readonly page: Page; readonly room: string }> {
    const room = `room${++roomCount}`;
    const page = await open(`${toChat.url}/#/chat/${room}`);
    await page.request.post(`${toChat.url}/api/rooms/join`, { data: { room } });
    await write(page, 'hello');
    await stored(page, 'hello').waitFor();
    return { page, room };
  }

  test.each(['silent', '404', '502', 'breaks off', 'ends early'] as const)(
    'the console shows nothing as working until it gets a whole response again (%s)',
    async (fault) => {
      const page = await open(toConsole.url);
      await page.getByText('The node works').waitFor();
      // The proxy itself still responds to other requests.
      toConsole.fail(fault, /\/v1\//);
      await page.getByRole('alert').getByText('It is not known whether the cluster works.').waitFor();
      expect(await page.locator('[data-connection]').getAttribute('data-connection')).toBe('lost');
      expect(await page.locator('.health, .s-alive, [data-state=works], .badge[data-level=well]').count()).toBe(0);
      expect(await page.locator('tr[data-node=n1]').innerText()).toContain('unknown');
      toConsole.fail();
      await page.getByText('The node works').waitFor();
      expect(await page.getByRole('alert').count()).toBe(0);
    },
  );

  test.each(['silent', '502', 'breaks off', 'ends early'] as const)(
    'the chat page says that it has no response, and sends a message once when it has one again (%s)',
    async (fault) => {
      const { page } = await openRoom();
      toChat.fail(fault, /\/api\//);
      await write(page, 'in the dark');
      await page.locator('.away').waitFor();
      toChat.fail();
      await page.locator('.away').waitFor({ state: 'detached' });
      await page.locator('.waiting').waitFor({ state: 'detached' });
      await page.reload();
      await stored(page, 'in the dark').first().waitFor();
      expect(await stored(page, 'in the dark').count()).toBe(1);
    },
  );

  test('a room whose messages break off appears by itself', async () => {
    const { page } = await openRoom();
    const before = toChat.faultCount();
    toChat.fail('breaks off', /^GET \/api\/messages/);
    await page.reload();
    await expect.poll(() => toChat.faultCount(), { timeout: 60_000 }).toBeGreaterThan(before + 1);
    toChat.fail();
    await stored(page, 'hello').waitFor();
  });

  test('an own message that overtakes more than a page of missed ones leaves no gap', async () => {
    const { page, room } = await openRoom();
    toChat.fail('502', /^GET \/api\/(?:messages|stream)/);
    await page.evaluate('dispatchEvent(new StorageEvent("storage", { key: "grp-stream" }))'); // ends the stream
    await page.evaluate(`(async () => {
      for (let count = 0; count < 110; count++) {
        const body = JSON.stringify({ room: '${room}', text: 'news', id: crypto.randomUUID().replaceAll('-', '') });
        await fetch('/api/messages', { method: 'POST', headers: { 'content-type': 'application/json' }, body });
      }
    })()`);
    await write(page, 'good morning');
    await stored(page, 'good morning').waitFor();
    toChat.fail();
    await page.locator('#message-111').waitFor();
    const ids = await page.locator('.message[id]').evaluateAll((all) => all.map(({ id }) => Number(id.slice(8))));
    expect(ids).toEqual(ids.map((_, index) => 113 - ids.length + index));
  });

  test('an open tab sends what a closed one has left, once', async () => {
    const { page, room } = await openRoom();
    const other = await open(`${toChat.url}/#/chat/${room}`);
    await stored(other, 'hello').waitFor();
    toChat.fail('502', /^POST/);
    await write(other, 'I am late');
    await page.locator('.waiting').waitFor();
    await other.close();
    toChat.fail();
    await stored(page, 'I am late').waitFor();
    await page.locator('.waiting').waitFor({ state: 'detached' });
    expect(await stored(page, 'I am late').count()).toBe(1);
  });

  test('formatted text wins over its picture, and all other pasted files are uploaded', async () => {
    const { page } = await openRoom();
    const isUploaded = (texts: object, type = 'image/png'): Promise<boolean> =>
      page.evaluate(`{
        const clipboardData = new DataTransfer();
        for (const [type, text] of Object.entries(${JSON.stringify(texts)})) clipboardData.setData(type, text);
        clipboardData.items.add(new File(['x'], 'image.png', { type: '${type}' }));
        const event = new ClipboardEvent('paste', { clipboardData, bubbles: true, cancelable: true });
        !document.getElementById('text').dispatchEvent(event);
      }`);
    expect(await isUploaded({ 'text/plain': 'Friday', 'text/html': '<b>Friday</b>' })).toBe(false);
    expect(await isUploaded({ 'text/plain': 'Friday', 'text/rtf': '{Friday}' })).toBe(false);
    expect(await isUploaded({})).toBe(true);
    expect(await isUploaded({ 'text/plain': 'image.png' })).toBe(true);
    expect(await isUploaded({ 'text/plain': '/a.png', 'text/html': '<img src="/a.png">' })).toBe(true);
    expect(await isUploaded({ 'text/plain': 'a.pdf', 'text/html': 'a.pdf' }, 'application/pdf')).toBe(true);
  });

  test('the Enter of an input method sends nothing, and a mention does not turn Arabic around', async () => {
    const { page } = await openRoom();
    await page.locator('#text').fill('@ann مرحبا');
    await page.locator('#text').dispatchEvent('keydown', { key: 'Enter', keyCode: 229 });
    await page.locator('#text').pressSequentially('!');
    await page.keyboard.press('Enter');
    await stored(page, 'مرحبا!').waitFor();
    expect(await stored(page, 'مرحبا').locator('.text:dir(rtl)').allInnerTexts()).toEqual(['@ann مرحبا!']);
  });
});
