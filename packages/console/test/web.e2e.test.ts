import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, Cookie, Locator, Page } from 'playwright-core';
import { isLong } from '@grp/testkit/long';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { freePorts } from '@grp/testkit/free-ports';
import { noBrowser, openBrowser } from '@grp/testkit/browser';
import { findings } from './support/findings.ts';
import { grp } from './support/grp.ts';
import { password, register, startWebNode, type WebNode } from './support/web-nodes.ts';

const why = noBrowser === undefined ? '' : ` (skipped: ${noBrowser})`;

/** A phone and a desktop. */
const widths = [390, 1_280];

// Three nodes with chat and files, on which a reader loses one after the other.
describe.skipIf(noBrowser !== undefined)(`the web page for people${why}`, () => {
  let dir: string;
  let browser: Browser;
  let nodes: readonly WebNode[];

  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), 'grp-web-'));
    const ports = await freePorts(3, 20);
    const join3 = ports.map((port) => `127.0.0.1:${port}`).join(',');
    await grp('lab', 'ls'); // so that one process compiles, and not three at a time
    [browser, nodes] = await Promise.all([
      openBrowser(),
      Promise.all(ports.map((port, index) => startWebNode({ name: `n${index}`, port, join: join3, dir }))),
    ]);
    for (const name of ['ann', 'Bob']) await register(name, nodes[0] as WebNode);
  }, 180_000);
  afterAll(async () => {
    await browser?.close();
    for (const { child } of nodes ?? []) child.kill('SIGKILL');
    await rm(dir, { recursive: true, force: true });
  });

  async function open(url: string, width = 1_100, cookies: readonly Cookie[] = []): Promise<Page> {
    const viewport = { width, height: 760 };
    const context = await browser.newContext({ viewport, acceptDownloads: true, baseURL: url });
    await context.addCookies(cookies);
    const page = await context.newPage();
    page.on('pageerror', (error) => expect.unreachable(`the page threw: ${error.message}`));
    page.setDefaultTimeout(60_000);
    await page.goto(url);
    return page;
  }

  async function logIn(page: Page, name: string): Promise<void> {
    await page.getByLabel('Name', { exact: true }).fill(name);
    await page.getByLabel('Password', { exact: true }).fill(password);
    await page.keyboard.press('Enter');
    await page.getByRole('button', { name: 'Log out' }).waitFor();
  }

  /** The cookies of people who have logged in once. */
  const sessions = new Map<string, readonly Cookie[]>();

  /** A page of somebody who is logged in. */
  async function openAs(name: string, url: string, width?: number): Promise<Page> {
    const page = await open(url, width, sessions.get(name));
    if (!sessions.has(name)) {
      await logIn(page, name);
      sessions.set(name, await page.context().cookies());
      // A login opens a room.
      await page.goto('about:blank');
      await page.goto(url);
    }
    await page.getByRole('button', { name: 'Log out' }).waitFor();
    return page;
  }

  async function makeRoom(page: Page, name: string, audience: string): Promise<void> {
    await page.getByRole('button', { name: 'New room' }).click();
    await page.getByLabel('Name of the room').fill(name);
    await page.getByRole('group', { name: 'For whom?' }).getByRole('radio', { name: audience }).check();
    await page.getByRole('button', { name: 'Create room' }).click();
  }

  test('two people talk, what they type stays text, and axe finds nothing', async () => {
    const [ann, bob] = await Promise.all([open(`${nodes[0]?.url}/#/chat/general`), open(`${nodes[1]?.url}/`, 390)]);
    expect(await findings(ann)).toEqual([]);
    await logIn(ann, 'ANN');
    await ann.getByLabel('Message to general').fill('<img src=x onerror="window.hit=1"> שלום 你好');
    await ann.keyboard.press('Enter');
    await ann.getByRole('link', { name: 'general' }).waitFor();
    // The login opens a room, also on a phone's width.
    await logIn(bob, 'bob');
    await bob.getByText('<img src=x onerror="window.hit=1"> שלום 你好').waitFor();
    await bob.getByLabel('Message to general').fill('I see');
    await bob.keyboard.press('Enter');
    await ann.getByRole('article').filter({ hasText: 'I see' }).getByText('Bob').waitFor();
    expect(await bob.evaluate('window.hit')).toBeUndefined();
    for (const page of [ann, bob]) {
      expect(await findings(page)).toEqual([]);
      expect(await page.evaluate('document.documentElement.scrollWidth - innerWidth')).toBe(0);
    }
    await bob.goto(`${nodes[1]?.url}/#/chat`);
    await ann.getByLabel('Message to general').fill('one more');
    await ann.keyboard.press('Enter');
    await bob.getByRole('link', { name: 'general 1 unread' }).waitFor();
    await Promise.all([ann.context().close(), bob.context().close()]);
  });

  /** Sends messages as the logged-in person, without typing them: the first ones at once, and then the last one. */
  async function say(page: Page, room: string, texts: readonly string[]): Promise<void> {
    const send = async (some: readonly string[]): Promise<void> => {
      const bodies = some.map((text) => ({ room, text, id: randomBytes(16).toString('hex') }));
      const responses = await Promise.all(bodies.map((data) => page.request.post('/api/messages', { data })));
      expect(new Set(responses.map((response) => response.status()))).toEqual(new Set([200]));
    };
    if (!room.startsWith('@')) await page.request.post('/api/rooms/join', { data: { room } });
    await send(texts.slice(0, -1));
    await send(texts.slice(-1));
  }

  /** Whether people see the whole element or its text: no part is outside the window, or scrolled away. */
  function isInView(target: Locator): Promise<boolean> {
    return target.evaluate((element) => {
      const text = element.ownerDocument.createRange();
      text.selectNodeContents(element);
      const { left, top, right, bottom } = (text.collapsed ? element : text).getBoundingClientRect();
      const corners = [
        [left + 2, top + 2],
        [right - 2, bottom - 2],
      ] as const;
      return corners.every(([x, y]) => element.contains(element.ownerDocument.elementFromPoint(x, y)));
    });
  }

  const counted = (count: number): readonly string[] =>
    Array.from({ length: count }, (_, index) => `message number ${index + 1}`);

  test.runIf(isLong).each(widths)(
    'a room with 50 messages opens at the newest one, above the field (%i px)',
    async (width) => {
      const page = await openAs('ann', `${nodes[0]?.url}/#/chat`, width);
      const room = `fifty-${width}`;
      await say(page, room, counted(50));
      await page.getByRole('link', { name: room }).click();
      const newest = page.getByText('message number 50', { exact: true });
      const field = page.getByLabel(`Message to ${room}`);
      await newest.waitFor();
      await expect.poll(() => isInView(newest)).toBe(true);
      expect(await isInView(field)).toBe(true);
      expect(await page.evaluate('document.documentElement.scrollHeight - innerHeight')).toBe(0);
      await field.fill('five\nlines\nof\none\ntext');
      await expect.poll(() => isInView(newest)).toBe(true);
      // As with the keyboard of a phone.
      await page.setViewportSize({ width, height: 420 });
      await expect.poll(() => isInView(newest)).toBe(true);
      expect(await isInView(field)).toBe(true);
      await page.context().close();
    },
  );

  test.runIf(isLong)('earlier and newer messages do not move the one that somebody reads', async () => {
    const [ann, bob] = await Promise.all([
      openAs('ann', `${nodes[0]?.url}/#/chat`),
      openAs('Bob', `${nodes[1]?.url}/#/chat`),
    ]);
    await say(ann, 'long', counted(150));
    await ann.goto(`${nodes[0]?.url}/#/chat/long`);
    await ann.getByText('message number 150', { exact: true }).waitFor();
    const read = ann.getByRole('article').nth(50).getByText('message number');
    const text = await read.innerText();
    const place = async (): Promise<number> =>
      Math.round((await ann.getByText(text, { exact: true }).boundingBox())?.y ?? 0);
    await read.evaluate((element) => element.scrollIntoView({ block: 'center' }));
    await ann.getByRole('button', { name: 'To the newest message' }).waitFor();
    const before = await place();
    await say(bob, 'long', ['one more', 'and another']);
    const hint = ann.getByRole('button', { name: '2 new messages' });
    await hint.waitFor();
    await ann.getByRole('button', { name: 'Show earlier messages' }).dispatchEvent('click');
    await expect.poll(() => ann.getByRole('article').count()).toBe(152);
    expect(Math.abs((await place()) - before)).toBeLessThan(3);
    await hint.click();
    await expect.poll(() => isInView(ann.getByText('and another'))).toBe(true);
    expect(await hint.count()).toBe(0);
    await Promise.all([ann.context().close(), bob.context().close()]);
  });

  test.runIf(isLong)(
    'a text stays in the field of its room, after a reload, too, and no other account sees it',
    async () => {
      const page = await open(`${nodes[0]?.url}/#/chat/lunch`);
      await logIn(page, 'ann');
      await page.getByLabel('Message to lunch').fill('bob is late again');
      await page.goto(`${nodes[0]?.url}/#/chat/@bob`);
      const toBob = page.getByLabel('Message to @bob');
      await toBob.waitFor();
      expect(await toBob.inputValue()).toBe('');
      await toBob.fill('when do you come?');
      await page.reload();
      expect(await toBob.inputValue()).toBe('when do you come?');
      await page.goto(`${nodes[0]?.url}/#/chat/lunch`);
      expect(await page.getByLabel('Message to lunch').inputValue()).toBe('bob is late again');
      await page.getByRole('button', { name: 'Log out' }).click();
      await logIn(page, 'Bob');
      await page.goto(`${nodes[0]?.url}/#/chat/lunch`);
      expect(await page.getByLabel('Message to lunch').inputValue()).toBe('');
      await page.context().close();
    },
  );

  test('after a logout, no tab shows the next person what the last one has read', async () => {
    const page = await open(`${nodes[0]?.url}/#/chat`);
    await logIn(page, 'ann');
    await page.request.post('/api/rooms/create', { data: { room: 'diary' } });
    await say(page, 'diary', ['dear diary', 'only for ann']);
    const { proof } = (await (await page.request.get('/api/session')).json()) as { readonly proof: string };
    const other = await page.context().newPage();
    await Promise.all([page.goto('/#/chat/diary'), other.goto('/#/search/only')]);
    for (const tab of [page, other]) await tab.getByText('only for ann').waitFor();
    await page.getByRole('button', { name: 'Log out' }).click();
    await other.getByLabel('Password', { exact: true }).waitFor();
    await logIn(page, 'Bob');
    for (const tab of [page, other]) expect(`${tab.url()} ${await tab.content()}`).not.toMatch(/only for|\/only|diary/);
    // A page of ann on another port of this host has Bob's cookie now.
    expect((await page.request.get('/api/rooms', { headers: { 'grp-session': proof } })).ok()).toBe(false);
    await page.context().close();
  });

  test.runIf(isLong)('a deleted message leaves the pages of the others', async () => {
    const bob = await openAs('Bob', `${nodes[1]?.url}/#/chat/oops`);
    const ann = await openAs('ann', `${nodes[0]?.url}/#/chat`);
    await say(ann, 'oops', ['pasted by mistake', 'ignore that']);
    await bob.getByText('pasted by mistake').waitFor();
    await ann.request.post('/api/messages/delete', { data: { room: 'oops', sequence: 1 } });
    await bob.getByText('This message was deleted.').waitFor();
    expect(await bob.content()).not.toContain('pasted by mistake');
    await Promise.all([ann.context().close(), bob.context().close()]);
  });

  test.runIf(isLong)(
    'by keyboard, the lists are a few presses from the field, and arrows reach messages and their actions',
    async () => {
      const page = await openAs('ann', `${nodes[0]?.url}/#/chat/general`);
      await makeRoom(page, 'keys', 'Everybody');
      await say(
        page,
        'keys',
        counted(20).map((text) => `${text} https://example.org/`),
      );
      await page.getByText('message number 20').waitFor();
      await page.getByRole('link', { name: 'Room files' }).waitFor();
      const press = async (...keys: readonly string[]): Promise<string> => {
        for (const key of keys) await page.keyboard.press(key, { delay: 20 });
        return page.locator(':focus').innerText();
      };
      await page.locator('#text:focus').waitFor();
      expect(await press('Shift+Tab', 'ArrowUp')).toContain('message number 20');
      expect(await press('Tab', 'Tab')).toBe('Delete');
      expect(await press('Escape', ...Array.from({ length: 5 }, () => 'Shift+Tab'))).toBe('keys');
      expect(await press('ArrowUp')).toContain('general');
      await page.context().close();
    },
  );

  test.runIf(isLong)(
    'a refused message can be changed and sent, and a refused room says which name it can have',
    async () => {
      const page = await openAs('ann', `${nodes[0]?.url}/#/chat/Team%20B%C3%BCro`);
      await page.getByText('1 to 64 of a-z, 0-9, dots, dashes and underscores').waitFor();
      await page.request.post('/api/rooms/join', { data: { room: 'team-buro' } });
      await page.getByRole('link', { name: 'Open the room team-buro' }).click();
      const field = page.getByLabel('Message to team-buro');
      await page.route('**/api/messages', (route) =>
        route.fulfill({ status: 400, json: { error: { code: 'CHAT_FULL', message: 'There is no room.' } } }),
      );
      await field.fill('please keep me');
      await page.keyboard.press('Enter');
      await page.getByText('Not sent: There is no room.').waitFor();
      await page.unroute('**/api/messages');
      await page.reload();
      await page.getByRole('button', { name: 'Edit' }).click();
      expect(await field.inputValue()).toBe('please keep me');
      await field.press('Enter');
      await page.getByRole('article').filter({ hasText: 'please keep me' }).locator('time').waitFor();
      await page.context().close();
    },
  );

  test('a link cannot make somebody send a message', async () => {
    const unsent = [{ id: 'a'.repeat(32), room: 'general', text: 'I never wrote this' }];
    const pendingInput = encodeURIComponent(JSON.stringify({ draft: '', unsent }));
    const page = await open(`${nodes[0]?.url}/#/chat/general?${pendingInput}`);
    await logIn(page, 'ann');
    const message = page.getByRole('article').filter({ hasText: 'I never wrote this' });
    await message.waitFor();
    expect(await message.innerText()).toMatch(/\bann\b[^]*Not sent: this page has moved to another node./);
    await page.context().close();
  });

  test.runIf(isLong)('a file that is dropped on the chat goes with the next message', async () => {
    const page = await openAs('ann', `${nodes[0]?.url}/#/chat/general`);
    await page.getByRole('button', { name: 'People' }).waitFor();
    const file = join(dir, 'dropped.txt');
    await writeFile(file, 'not a page');
    const client = await page.context().newCDPSession(page);
    const data = { items: [], files: [file], dragOperationsMask: 1 };
    for (const type of ['dragEnter', 'dragOver', 'drop'] as const) {
      await client.send('Input.dispatchDragEvent', { type, x: 500, y: 300, data });
    }
    await page.getByRole('button', { name: 'Remove' }).waitFor();
    await page.getByLabel('Message to general').press('Enter');
    // The message keeps the version that was sent.
    const other = { data: 'changed', headers: { 'content-type': 'application/octet-stream' } };
    expect((await page.request.put('/v1/dfs/files/.rooms/general/dropped.txt', other)).ok()).toBe(true);
    const [download] = await Promise.all([
      page.waitForEvent('download'),
      page.getByRole('article').getByRole('link', { name: 'dropped.txt 10 bytes' }).click(),
    ]);
    expect(await (await download.createReadStream()).toArray()).toEqual([Buffer.from('not a page')]);
    expect(page.url()).toBe(`${nodes[0]?.url}/#/chat/general`);
    await page.context().close();
  });

  /** Pastes a picture of 300 × 200 pixels into the field for a message, as from the clipboard. */
  function pastePicture(page: Page): Promise<void> {
    return page.evaluate(`(async () => {
      const canvas = new OffscreenCanvas(300, 200);
      canvas.getContext('2d').fillRect(10, 10, 50, 50);
      const clipboardData = new DataTransfer();
      clipboardData.items.add(new File([await canvas.convertToBlob()], 'image.png', { type: 'image/png' }));
      const event = new ClipboardEvent('paste', { clipboardData, bubbles: true, cancelable: true });
      document.getElementById('text').dispatchEvent(event);
    })()`);
  }

  let attempts = 0;
  test.runIf(isLong).each(widths)(
    'an invited colleague gets an account and the room, and others see nothing (%i px)',
    async (width) => {
      const [room, guest] = [`team-${width}-${++attempts}`, `guest-${width}-${attempts}`];
      const [ann, bob] = await Promise.all([
        openAs('ann', `${nodes[0]?.url}/#/chat`, width),
        openAs('Bob', `${nodes[1]?.url}/#/chat`, width),
      ]);
      await makeRoom(ann, room.replace('team-', 'Team '), 'Private room');
      await ann.getByLabel(`Message to ${room}`).waitFor();
      await ann.getByRole('button', { name: 'People' }).click();
      // Choosing a name adds nobody: Bob stays outside.
      await ann.getByLabel('Add somebody who has an account').selectOption('Bob');
      await ann.getByRole('button', { name: 'Let Bob read this room' }).waitFor();
      await ann.getByRole('button', { name: 'Create link' }).click();
      const link = ann.getByLabel('Send this link to the people');
      await link.waitFor();
      expect(await findings(ann)).toEqual([]);

      const eve = await open(await link.inputValue(), width);
      await eve.getByText(`ann invites you to the room ${room}`).waitFor();
      expect(await findings(eve)).toEqual([]);
      await eve.getByLabel('Choose a name').fill(guest);
      await eve.getByLabel('Choose a password').fill(password);
      await eve.keyboard.press('Enter');
      await eve.getByLabel(`Message to ${room}`).waitFor();
      await eve.getByRole('button', { name: 'Your account' }).click();
      await eve.getByLabel('Old password').fill(password);
      await eve.getByLabel('New password').fill('another horse');
      await eve.keyboard.press('Enter');
      await eve.getByText('Your password is changed').waitFor();
      expect(await findings(eve)).toEqual([]);
      await eve.getByRole('button', { name: 'Close' }).click();

      await ann.getByRole('button', { name: 'Take back' }).click();
      await ann.getByRole('button', { name: 'Take back' }).waitFor({ state: 'detached' });
      await ann.getByRole('button', { name: 'People' }).click();
      const field = ann.getByLabel(`Message to ${room}`);
      await pastePicture(ann);
      await ann.getByRole('button', { name: 'Remove', exact: true }).waitFor();
      await field.pressSequentially('see https://example.org/a?b=1, `<i>` and @gu');
      await ann.getByRole('option', { name: guest }).waitFor();
      await field.press('Tab');
      expect(await field.inputValue()).toBe(`see https://example.org/a?b=1, \`<i>\` and @${guest} `);
      await ann.getByRole('button', { name: 'Send' }).click();

      const message = eve.getByRole('article').filter({ hasText: 'and @' });
      await message.getByRole('link', { name: `@${guest}` }).waitFor();
      expect(await message.getByRole('link', { name: 'https:' }).getAttribute('href')).toBe(
        'https://example.org/a?b=1',
      );
      expect(await message.locator('code').innerText()).toBe('<i>');
      const picture = message.getByRole('img');
      expect([await picture.getAttribute('width'), await picture.getAttribute('height')]).toEqual(['300', '200']);
      await expect.poll(() => picture.evaluate((image: { naturalWidth?: number }) => image.naturalWidth)).toBe(300);
      expect(await findings(eve)).toEqual([]);

      const source = (await picture.getAttribute('src')) ?? '';
      expect((await eve.request.get(source)).status()).toBe(200);
      expect((await bob.request.get(source)).status()).toBe(403);
      expect(await bob.getByRole('link', { name: room }).count()).toBe(0);
      await bob.goto(`${nodes[1]?.url}/#/chat/${room}`);
      await bob.getByText('You are not in this room.').waitFor();
      await Promise.all([ann, bob, eve].map((page) => page.context().close()));
    },
  );

  test.runIf(isLong).each(widths)('a search finds an old message and shows it in its place (%i px)', async (width) => {
    const page = await openAs('ann', `${nodes[0]?.url}/#/chat`, width);
    const room = `old-${width}`;
    await say(page, room, ['the needle in the haystack', 'second']);
    // A node accepts a limited number of connections from one browser.
    for (let sent = 0; sent < 250; sent += 50) await say(page, room, counted(250).slice(sent, sent + 50));
    await page.getByLabel('Search all messages').fill(`haystack NEEDLE`);
    await page.keyboard.press('Enter');
    await page.getByRole('link', { name: `${room}, ` }).click();
    await expect.poll(() => isInView(page.getByText('the needle in the haystack'))).toBe(true);
    expect(await page.getByText('message number 250', { exact: true }).count()).toBe(0);
    // Who reads on comes to the newest message, and new ones appear.
    const log = page.getByRole('log');
    await expect
      .poll(async () => {
        await log.evaluate((element) => element.scrollBy(0, 1e6));
        return page.getByText('message number 250', { exact: true }).count();
      })
      .toBe(1);
    await say(page, room, ['almost new', 'brand new']);
    await page.getByText('brand new').waitFor();
    await page.context().close();
  });

  test.runIf(isLong)(
    'the browser notifies of a mention and of a direct message, but not of other messages',
    async () => {
      const [ann, bob] = await Promise.all([open(`${nodes[0]?.url}/#/chat`), open(`${nodes[1]?.url}/#/chat`)]);
      await ann.addInitScript(`
      window.told = [];
      window.Notification = class extends EventTarget {
        static permission = 'granted';
        constructor(title, { body }) { super(); window.told.push(title + ': ' + body); }
      };`);
      await ann.reload();
      await Promise.all([logIn(ann, 'ann'), logIn(bob, 'Bob')]);
      await ann.getByLabel('Message to general').waitFor();
      // She has never opened this room.
      await say(bob, 'news', ['nothing for her', 'look, @Ann!']);
      await expect.poll(() => ann.evaluate('window.told')).toEqual(['Bob in news: look, @Ann!']);
      await say(bob, '@ann', ['a', 'psst']);
      await expect.poll(() => ann.evaluate('window.told.length')).toBe(2);
      expect(await ann.evaluate('window.told[1]')).toBe('Bob: psst');
      await ann.reload();
      await ann.getByRole('link', { name: 'news 1 with your name' }).click();
      await ann.getByText('with your name').waitFor({ state: 'detached' });
      await Promise.all([ann.context().close(), bob.context().close()]);
    },
  );

  test('files are stored in versions, come back after a deletion, and never open as a page', async () => {
    const page = await openAs('ann', `${nodes[1]?.url}/#/files`);
    const name = '<b>Größe</b>.html';
    const upload = (text: string): Promise<void> =>
      page.locator('input[type=file]').setInputFiles([{ name, mimeType: 'text/html', buffer: Buffer.from(text) }]);
    await upload('<script>window.hit=1</script>');
    await page.getByRole('link', { name }).waitFor();
    await upload('the second, which is longer than the first');
    await page.getByRole('cell', { name: '42 bytes' }).waitFor();
    await page.getByRole('button', { name: `Versions of ${name}` }).click();
    await page.getByRole('button', { name: /^Restore/ }).click();
    await page.getByRole('cell', { name: '29 bytes' }).waitFor();
    await page.getByRole('button', { name: `Delete ${name}` }).click();
    await page.getByRole('link', { name }).waitFor({ state: 'detached' });
    await page.getByRole('button', { name: 'Undo' }).click();
    const [download] = await Promise.all([page.waitForEvent('download'), page.getByRole('link', { name }).click()]);
    expect(await (await download.createReadStream()).toArray()).toEqual([Buffer.from('<script>window.hit=1</script>')]);
    expect(await findings(page)).toEqual([]);
    await page.context().close();
  });

  function upload(page: Page, name: string, text: string): Promise<void> {
    const file = { name, mimeType: 'text/plain', buffer: Buffer.from(text) };
    // The chat, which may still be there for a moment, has such a field, too.
    return page.getByRole('region', { name: 'Files' }).locator('input[type=file]').setInputFiles([file]);
  }

  test.runIf(isLong)('a new file appears for others, who cannot replace it by accident', async () => {
    const [ann, bob] = await Promise.all([
      openAs('ann', `${nodes[0]?.url}/#/files`),
      openAs('Bob', `${nodes[1]?.url}/#/files`),
    ]);
    await upload(ann, 'plan.txt', 'by ann');
    await bob.getByRole('link', { name: 'plan.txt', exact: true }).waitFor();
    await upload(bob, 'plan.txt', 'by bob');
    await bob.getByText('Replace ann’s file or keep both?').waitFor();
    expect(await findings(bob)).toEqual([]);
    await bob.getByRole('button', { name: 'Keep both' }).click();
    await ann.getByRole('link', { name: 'plan (2).txt' }).waitFor();
    await upload(bob, 'plan.txt', 'by bob, and longer');
    await bob.getByRole('button', { name: 'Replace ann’s file' }).click();
    await ann.getByRole('cell', { name: '18 bytes' }).waitFor();
    await ann.getByRole('button', { name: 'Versions of plan.txt' }).click();
    const versions = ann.getByRole('list', { name: 'Versions of plan.txt' }).getByRole('listitem');
    await versions.first().waitFor();
    expect(await versions.allInnerTexts()).toEqual([
      expect.stringContaining('from Bob'),
      expect.stringContaining('from ann'),
    ]);
    await Promise.all([ann.context().close(), bob.context().close()]);
  });

  test.runIf(isLong).each(widths)('files of a room are searched and sorted (%i px)', async (width) => {
    const page = await openAs('ann', `${nodes[0]?.url}/#/chat/sorted-${width}`, width);
    // People can choose files before the page knows the directory of the room.
    await page.route('**/api/rooms/people?*', (route) => void setTimeout(() => void route.continue(), 300));
    await page.getByRole('region', { name: 'Room' }).getByRole('link', { name: 'Files' }).click();
    for (const [name, text] of [
      ['b plan.txt', 'long text'],
      ['a plan.txt', 'text'],
      ['c.txt', 'x'],
    ] as const) {
      await upload(page, name, text);
      await page.getByRole('link', { name }).waitFor();
    }
    const names = (): Promise<string[]> => page.locator('td.file-name').allInnerTexts();
    expect(await names()).toEqual(['a plan.txt', 'b plan.txt', 'c.txt']);
    await page.getByLabel('Sort files').selectOption('largest first');
    await page.getByLabel('Search files').fill('PLAN txt');
    expect(await names()).toEqual(['b plan.txt', 'a plan.txt']);
    expect(await findings(page)).toEqual([]);
    await page.goto(`${nodes[0]?.url}/#/files`);
    await page.getByRole('heading', { name: 'Files' }).waitFor();
    expect(await page.getByRole('link', { name: 'c.txt' }).count()).toBe(0);
    await page.context().close();
  });

  test.runIf(isLong)('an upload can be cancelled, and stores nothing', async () => {
    const page = await openAs('ann', `${nodes[0]?.url}/#/files`);
    const client = await page.context().newCDPSession(page);
    const slow = { offline: false, latency: 0, downloadThroughput: -1, uploadThroughput: 500_000 };
    await client.send('Network.emulateNetworkConditions', slow);
    await upload(page, 'mistake.bin', 'x'.repeat(3_000_000));
    await expect
      .poll(() => page.getByRole('progressbar').evaluate((bar: { readonly value?: number }) => bar.value))
      .toBeGreaterThan(0);
    await page.getByRole('button', { name: 'Cancel the upload of mistake.bin' }).click();
    await page.getByText('The upload of mistake.bin is cancelled.').waitFor();
    expect(await page.getByRole('progressbar').count()).toBe(0);
    await client.send('Network.emulateNetworkConditions', { ...slow, uploadThroughput: -1 });
    await upload(page, 'meant.txt', 'meant');
    await page.getByRole('link', { name: 'meant.txt' }).waitFor();
    expect(await page.getByRole('link', { name: 'mistake.bin' }).count()).toBe(0);
    await page.context().close();
  });

  test('a message goes with its file, and a late one does not reach the next room of the name', async () => {
    const room = `pay-${randomBytes(2).toString('hex')}`;
    const ann = await openAs('ann', `${nodes[0]?.url}/`);
    ann.on('dialog', (dialog) => void dialog.accept());
    await makeRoom(ann, room, 'Private room');
    await ann
      .getByRole('region', { name: `Room ${room}` })
      .getByRole('button', { name: 'People' })
      .waitFor();
    await ann
      .getByLabel('Add files')
      .setInputFiles({ name: 'a.txt', mimeType: 'text/plain', buffer: Buffer.from('9') });
    await ann.getByRole('button', { name: 'Remove' }).waitFor();
    await ann.getByRole('button', { name: 'Send' }).click();
    await ann.getByRole('button', { name: /^Delete your message/ }).dispatchEvent('click');
    await ann.getByText('This message was deleted.').waitFor();
    expect((await ann.request.get(`/v1/dfs/files/.rooms/${room}/a.txt`)).status()).toBe(404);

    await ann.route('**/api/messages', async (route) => {
      for (const step of ['delete', 'join']) await ann.request.post(`/api/rooms/${step}`, { data: { room } });
      await route.continue();
    });
    await ann.getByLabel(`Message to ${room}`).fill('the raise is 9 percent');
    await ann.keyboard.press('Enter');
    await ann.getByRole('button', { name: 'Open the room that has this name now' }).click();
    await ann.getByText('Not sent: This room was deleted.').waitFor();
    expect(await (await ann.request.get(`/api/messages?room=${room}`)).json()).toEqual({ messages: [] });
    await ann.context().close();
  });

  test.runIf(isLong)(
    'the page asks before it creates a room, and a deleted room takes its files out of reach',
    async () => {
      const ann = await openAs('ann', `${nodes[0]?.url}/#/chat/tset`);
      await ann.getByRole('button', { name: 'Create this room' }).click();
      await ann.getByLabel(/^Private room/).check();
      await ann.getByRole('button', { name: 'Create room' }).click();
      await ann.getByRole('button', { name: 'People' }).waitFor();
      const file = '/v1/dfs/files/.rooms/tset/a.txt';
      const headers = { 'content-type': 'application/octet-stream' };
      expect((await ann.request.put(file, { data: Buffer.from('secret'), headers })).ok()).toBe(true);
      // This tab takes the stream, so the other one gets its messages from the list of rooms.
      const other = await ann.context().newPage();
      await other.goto('/#/chat/tset');
      await other.getByText('No messages yet.').waitFor();
      await say(other, 'tset', ['first', 'for both tabs']);
      for (const tab of [ann, other]) await tab.getByText('for both tabs').waitFor();
      ann.on('dialog', (dialog) => void dialog.accept());
      await ann.getByRole('button', { name: 'People' }).click();
      await ann.getByRole('button', { name: 'Delete this room' }).click();
      await other.getByText('This room was deleted').waitFor();
      await ann.request.post('/api/rooms/join', { data: { room: 'tset' } });
      await say(ann, 'tset', ['again', 'a new room']);
      await other.getByRole('button', { name: 'Open the room that has this name now' }).click();
      await other.getByText('a new room').waitFor();
      expect((await ann.request.get(file)).status()).toBe(403);
      await ann.context().close();
    },
  );

  test.runIf(isLong)(
    'a large file arrives although a file server is killed meanwhile; then the page itself moves to another node',
    async () => {
      const page = await openAs('ann', `${nodes[0]?.url}/#/files`);
      const client = await page.context().newCDPSession(page);
      const slow = { offline: false, latency: 0, downloadThroughput: -1, uploadThroughput: 8_000_000 };
      await client.send('Network.emulateNetworkConditions', slow);
      const bytes = 40 * 1_048_576;
      await page.evaluate(`
      const input = document.querySelector('input[type=file]');
      const data = new DataTransfer();
      data.items.add(new File([new Uint8Array(${bytes}).fill(7)], 'big.bin'));
      input.files = data.files;
      input.dispatchEvent(new Event('change', { bubbles: true }));
    `);
      await page.getByRole('progressbar').waitFor();
      nodes[2]?.child.kill('SIGKILL');
      await page.getByText('big.bin is stored.').waitFor({ timeout: 110_000 });
      await page.getByRole('cell', { name: /^40(\.0)? MiB$/ }).waitFor();

      await page.getByRole('link', { name: 'Chat' }).click();
      await page.getByRole('link', { name: 'general' }).click();
      await page.getByText('one more').waitFor();
      // The third is needed for a majority once the first is gone.
      await restart(2);
      nodes[0]?.child.kill('SIGKILL');
      await page.getByLabel('Message to general').fill('sent while the node is gone');
      await page.keyboard.press('Enter');
      await page.getByText('No connection since').waitFor();
      await page.getByLabel('Message to general').fill('half a sent');
      await expect.poll(() => page.url()).toMatch(new RegExp(`^(${nodes[1]?.url}|${nodes[2]?.url})/`));
      // Browsers send the cookie to all ports of a host: nobody has to log in again.
      const message = page.getByRole('article').filter({ hasText: 'sent while the node is gone' });
      await message.locator('time').waitFor();
      await expect.poll(() => message.count()).toBe(1); // the stream can bring it before the confirmation does
      expect(await page.getByLabel('Message to general').inputValue()).toBe('half a sent');
      await page.context().close();
    },
    240_000,
  );

  async function restart(index: number): Promise<void> {
    const again = await (nodes[index] as WebNode).again();
    nodes = nodes.map((node, at) => (at === index ? again : node));
  }
});
