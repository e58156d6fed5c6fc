// The chat's web page when something fails, on three nodes with a cluster key. The last test kills a node. The others
// cut only their own browser off, so that they can run concurrently.
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { Browser, Page, Route } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { noBrowser, openBrowser } from '@grp/testkit/browser';
import { freePorts } from '@grp/testkit/free-ports';
import { isLong } from '@grp/testkit/long';
import { hashOf } from '../src/web/place.ts';
import { cutParts, findings } from './support/findings.ts';
import { password, register, startWebNode, type WebNode } from './support/web-nodes.ts';
import { logIn, loginForm, openAs, stored, textFile, write } from './support/web-pages.ts';

const why = noBrowser === undefined ? '' : ` (skipped: ${noBrowser})`;
const longName = 'W'.repeat(32);
const octets = { 'content-type': 'application/octet-stream' };

describe.skipIf(noBrowser !== undefined)(`the web page when something fails${why}`, { timeout: 120_000 }, () => {
  let dir: string;
  let browser: Browser;
  let nodes: readonly WebNode[];
  let home: string;

  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), 'grp-web-'));
    const keyFile = join(dir, 'cluster.key');
    await writeFile(keyFile, randomBytes(32).toString('base64'), { mode: 0o600 });
    const ports = await freePorts(3, 20);
    const shared = { join: ports.map((port) => `127.0.0.1:${port}`).join(','), dir, flags: ['--key-file', keyFile] };
    [browser, nodes] = await Promise.all([
      openBrowser(),
      Promise.all(ports.map((port, index) => startWebNode({ name: `n${index}`, port, ...shared }))),
    ]);
    home = nodes[0]?.url ?? '';
    await Promise.all(['ann', longName].map((name) => register(name, nodes[0] as WebNode)));
  }, 180_000);
  afterAll(async () => {
    await browser?.close();
    for (const { child } of nodes ?? []) child.kill('SIGKILL');
    await rm(dir, { recursive: true, force: true, maxRetries: 5 });
  });

  /** Opens a new room with one message. */
  async function openRoom(url = home): Promise<{ readonly page: Page; readonly room: string }> {
    const room = `r${randomBytes(4).toString('hex')}`;
    const page = await openAs(browser, 'ann', `${url}/#/chat/${room}`);
    await page.request.post(`${url}/api/rooms/join`, { data: { room } });
    await write(page, 'hello');
    await page.getByRole('button', { name: 'People' }).waitFor();
    return { page, room };
  }

  /** Makes the matching requests fail, and returns the function that ends this. */
  async function fail(page: Page, urls: string | RegExp, how: 'away' | 'no majority'): Promise<() => Promise<void>> {
    const json = { error: { code: 'CHAT_NO_QUORUM', message: 'The last error: 127.0.0.1:7951.' } };
    const handle = (route: Route): Promise<void> =>
      how === 'away' ? route.abort() : route.fulfill({ status: 503, json });
    await page.context().route(urls, handle);
    return () => page.context().unroute(urls, handle);
  }

  const moved = (page: Page, from = home): Promise<void> => page.waitForURL(({ origin }) => origin !== from);

  test.concurrent('a reload after a move loses nothing, and the old node does not bring it back', async () => {
    const { page, room } = await openRoom();
    const endOutage = await fail(page, /\/api\//, 'no majority');
    const restart = await fail(page, `${home}/**`, 'away');
    await write(page, 'unsent');
    await page.locator('#text').fill('half a');
    await moved(page);
    await page.locator('#text:focus').waitFor();
    await page.keyboard.type(' thought');
    await page.reload();
    await endOutage();
    await stored(page, 'unsent').waitFor();
    expect(await page.locator('#text').inputValue()).toBe('half a thought');

    await restart();
    await page.goto(`${home}/#/chat/${room}`);
    await stored(page, 'unsent').waitFor();
    expect([await page.getByRole('article').count(), await page.locator('#text').inputValue()]).toEqual([2, '']);
    await page.context().close();
  });

  test.concurrent('keys are kept that are typed before the script and the styles of the other node arrive', async () => {
    const { page } = await openRoom();
    const loaded = Promise.withResolvers<void>();
    await page.route(/\/assets\//, (route) => loaded.promise.then(() => route.continue()));
    await page.locator('#text').fill('before ');
    await fail(page, `${home}/**`, 'away');
    await page.waitForURL(({ origin }) => origin !== home, { waitUntil: 'commit' });
    await page.getByLabel('You can go on typing').waitFor();
    // A browser passes no keys to a page before it has painted it.
    await page.evaluate('new Promise(requestAnimationFrame)');
    await page.keyboard.type('gap ');
    loaded.resolve();
    await page.locator('#text:focus').waitFor();
    await page.keyboard.type('after');
    expect(await page.locator('#text').inputValue()).toBe('before gap after');
    await page.context().close();
  });

  test.concurrent('tabs keep their drafts, whether they move to the same node or to different ones', async () => {
    const { page, room } = await openRoom();
    const tabs = [page, await page.context().newPage(), await page.context().newPage()];
    const [one, other] = [nodes[1]?.url, nodes[2]?.url];
    for (const [index, tab] of tabs.entries()) {
      await tab.route(`${index === 1 ? one : other}/livez`, (route) => route.abort());
      await tab.goto(`${home}/#/chat/${room}-${index}`);
      await tab.getByLabel(`Message to ${room}-${index}`).fill(`draft ${index}`);
    }
    await fail(page, `${home}/**`, 'away');
    for (const tab of tabs) {
      await moved(tab);
      await tab.getByRole('button', { name: 'Log out' }).waitFor();
    }
    const states = tabs.map(async (tab) => [new URL(tab.url()).origin, await tab.locator('#text').inputValue()]);
    expect(await Promise.all(states)).toEqual([
      [one, 'draft 0'],
      [other, 'draft 1'],
      [one, 'draft 2'],
    ]);
    await page.context().close();
  });

  test.runIf(isLong).concurrent('a move that fails leaves everything on the old node', async () => {
    const { page, room } = await openRoom();
    await page.route(/:\d+\/$/, (route) => route.abort());
    const restart = await fail(page, new RegExp(`^${home}/.`), 'away');
    await write(page, 'unsent');
    await page.locator('#text').fill('draft');
    await page.waitForEvent('framenavigated');
    await Promise.all([restart(), page.unrouteAll()]);
    const next = await page.context().newPage();
    await next.goto(`${home}/#/chat/${room}`);
    await next.getByRole('button', { name: 'Send again' }).click();
    await stored(next, 'unsent').waitFor();
    expect(await next.locator('#text').inputValue()).toBe('draft');
    await page.context().close();
  });

  test.concurrent.each(isLong ? ['new', 'old'] : ['new'])(
    'a logout on the %s host name also holds on the other',
    async (where) => {
      const old = home.replace('127.0.0.1', 'localhost');
      const [{ page }, phone] = await Promise.all([openRoom(old), openAs(browser, 'ann', home)]);
      const restart = await fail(page, `${old}/**`, 'away');
      await write(page, 'unsent');
      await moved(page, old);
      await logIn(page, 'ann');
      await stored(page, 'unsent').waitFor();
      await restart();
      const [first, second] = where === 'new' ? [page.url(), old] : [old, page.url()];
      await page.goto(first);
      await page.getByRole('button', { name: 'Log out' }).click();
      await loginForm(page).waitFor();
      await page.goto(second);
      await loginForm(page).waitFor();
      expect((await phone.request.get('/api/rooms')).status()).toBe(200);
      await Promise.all([page.context().close(), phone.context().close()]);
    },
  );

  test.concurrent('a logout waits for any node that runs, and ends the session there', async () => {
    const { page } = await openRoom();
    const cookie = (await page.context().cookies()).map(({ name, value }) => `${name}=${value}`).join('; ');
    const restartOthers = await fail(page, /./, 'away');
    await fail(page, `${home}/**`, 'away');
    await page.getByRole('button', { name: 'Log out' }).click();
    await page.getByText('Keep this tab open').waitFor();
    expect(await page.content()).not.toContain('hello');
    expect((await page.request.get('/api/rooms')).status()).toBe(403);
    await restartOthers();
    await loginForm(page).waitFor();
    expect((await fetch(`${home}/api/rooms`, { headers: { cookie } })).status).toBe(403);
    await page.context().close();
  });

  test.concurrent('a logout asks before it discards an unsent message', async () => {
    const { page, room } = await openRoom();
    const questions: string[] = [];
    page.on('dialog', (dialog) => void (questions.push(dialog.message()) === 1 ? dialog.dismiss() : dialog.accept()));
    const logOut = (): Promise<void> => page.getByRole('button', { name: 'Log out' }).click();
    await fail(page, /api\/messages$/, 'no majority');
    await write(page, 'unsent');
    await logOut();
    expect(await page.locator('.waiting').last().innerText()).toContain('unsent');
    await logOut();
    await loginForm(page).waitFor();
    expect(questions).toEqual(Array(2).fill(`Log out and discard 1 unsent message to ${room}?`));
    expect(await page.getByText('Your session has ended').count()).toBe(0);
    await page.context().close();
  });

  test.concurrent('a newcomer gets one account although a response is lost, and keeps her texts when she is removed', async () => {
    const [room, name] = ['board', 'cleo'].map((word) => word + randomBytes(2).toString('hex')) as [string, string];
    const ann = await openAs(browser, 'ann', home);
    await ann.request.post('/api/rooms/create', { data: { room } });
    const made = await ann.request.post('/api/invitations', { data: { room, days: 1 } });
    const page = await browser.newPage({ baseURL: home });
    page.setDefaultTimeout(60_000);
    await page.goto(`/${hashOf({ part: 'invitation', token: (await made.json()).invitation })}`);
    await page.route('**/api/account', (route) => route.fetch().then(() => route.abort()), { times: 1 });
    await page.getByLabel('Choose a name').fill(name);
    await page.getByLabel('Choose a password').fill(password);
    await page.keyboard.press('Enter');
    await page.getByText('The request got no response. Your account may have been created.').waitFor();
    await page.getByRole('button', { name: 'Create account' }).click();
    await page.getByRole('button', { name: 'People' }).waitFor();

    const endOutage = await fail(page, /api\/messages$/, 'no majority');
    await write(page, 'too late');
    await page.locator('#text').fill('a draft');
    await ann.request.post('/api/rooms/remove', { data: { room, name } });
    await endOutage();
    await page.locator('.refusal .waiting', { hasText: /too late.*Not sent/ }).waitFor();
    expect([await page.getByLabel('Your draft').inputValue(), await findings(page)]).toEqual(['a draft', []]);

    // The refusal also reaches her in another room.
    const endSecondOutage = await fail(page, /api\/messages$/, 'no majority');
    await page.getByRole('button', { name: 'Send again' }).click();
    await page.goto('/#/chat/@ann');
    await page.getByLabel('Message to @ann').waitFor();
    await endSecondOutage();
    await page.getByText(new RegExp(`Your message to ${room} is not sent: .* You wrote: too late`)).waitFor();

    const { ticket } = await (await page.request.get('/api/session')).json();
    await fetch(`${home}/api/logout`, { method: 'POST', body: ticket });
    await page.getByText('Your session has ended').waitFor();
    await Promise.all([page.close(), ann.context().close()]);
  });

  test.concurrent('removing an attachment deletes only what was uploaded for the draft', async () => {
    const { page, room } = await openRoom();
    const url = (name: string): string => `/v1/dfs/files/.rooms/${room}/${name}`;
    const put = async (name: string): Promise<{ readonly version: number }> =>
      (await page.request.put(url(name), { data: 'other', headers: octets })).json();
    const remove = page.getByRole('button', { name: 'Remove' });
    const removeAndWait = () => Promise.all([page.waitForResponse(/files\/erase/), remove.click()]);

    const { version } = await put('mentioned.txt');
    await page.locator('#text').fill(`.rooms/${room}/mentioned.txt (version ${version})`);
    await remove.click();
    await page.getByLabel('Add files').setInputFiles(textFile('replaced.txt'));
    await remove.waitFor();
    await put('replaced.txt');
    await removeAndWait();
    await page.getByLabel('Add files').setInputFiles(textFile('own.txt'));
    await remove.waitFor();
    await page.reload();
    await removeAndWait();
    // The same draft has been sent from another node.
    await page.getByLabel('Add files').setInputFiles(textFile('sent.txt'));
    await remove.waitFor();
    const sent = (await page.request.head(url('sent.txt'))).headers()['grp-version'];
    const text = `.rooms/${room}/sent.txt (version ${sent}, 8 bytes)`;
    await page.request.post('/api/messages', { data: { room, text, id: randomBytes(16).toString('hex') } });
    await stored(page, 'sent.txt').waitFor();
    await remove.click();
    await write(page, 'done');
    await stored(page, 'done').waitFor();
    const responses = await Promise.all(
      ['mentioned', 'replaced', 'own', 'sent'].map((one) => page.request.get(url(`${one}.txt`))),
    );
    expect(responses.map((response) => response.status())).toEqual([200, 200, 404, 200]);
    await page.context().close();
  });

  test.concurrent('a removed or deleted attachment stays gone when its name is used again', async () => {
    const { page, room } = await openRoom();
    const remove = page.getByRole('button', { name: 'Remove' });
    const attach = async (text: string): Promise<void> => {
      await page.getByLabel('Add files').setInputFiles({ ...textFile('offer.txt'), buffer: Buffer.from(text) });
      await remove.waitFor();
    };
    const send = async (text: string): Promise<void> => {
      await attach(text);
      await page.getByRole('button', { name: 'Send' }).click();
      await stored(page, `${text.length} bytes`).waitFor();
    };
    const click = (name: string): Promise<void> => page.getByRole('button', { name }).click();
    const card = (text: string) => stored(page, `${text.length} bytes`).getByRole('link');
    const openFiles = (): Promise<void> => page.getByRole('link', { name: 'Room files' }).click();
    const versions = async (): Promise<readonly string[]> => {
      await click('Versions of offer.txt');
      await page.locator('.versions ul').waitFor();
      return page.locator('.versions li').allInnerTexts();
    };

    await attach('wrong');
    await Promise.all([page.waitForResponse(/files\/erase/), remove.click()]);
    await send('the right one');
    await openFiles();
    await click('Delete offer.txt');
    await page.getByText('No files yet.').waitFor();
    await click('Undo');
    expect(await versions()).toEqual([expect.stringContaining('13 bytes')]);
    await page.goto(`/#/chat/${room}`);
    await Promise.all([page.waitForEvent('download'), card('the right one').click()]);

    await openFiles();
    await click('Delete offer.txt');
    await page.getByText('offer.txt is deleted.').waitFor();
    await page.goto(`/#/chat/${room}`);
    await page.getByRole('button', { name: 'People' }).waitFor();
    await send('a new one');
    await card('the right one').click();
    await page.getByText('offer.txt cannot be downloaded. It was deleted').waitFor();
    await openFiles();
    expect(await versions()).toEqual([expect.stringContaining('9 bytes')]);
    await page.context().close();
  });

  test.concurrent('a cancelled upload is never stored, unless the page says that it was too late', async () => {
    const page = await openAs(browser, 'ann', `${home}/#/files`);
    const send = (url: string) => page.request.put(url, { data: 'content', headers: octets });
    // The request is held back in the browser, and the test decides when its copy reaches the node.
    await page.route(/if-absent/, () => {});
    const begin = async (name: string): Promise<string> => {
      const input = page.getByLabel('Upload files');
      return (await Promise.all([page.waitForRequest(/if-absent/), input.setInputFiles(textFile(name))]))[0].url();
    };

    const late = await begin('wrong.txt');
    await page.getByRole('button', { name: 'Cancel the upload' }).click();
    await page.getByText('The upload of wrong.txt is cancelled.').waitFor();
    expect((await send(late)).ok()).toBe(false);
    expect((await page.request.get('/v1/dfs/files/wrong.txt')).status()).toBe(404);

    expect((await send(await begin('quick.txt'))).ok()).toBe(true);
    await page.getByRole('button', { name: 'Cancel the upload' }).click();
    await page.getByText('It was too late to cancel: quick.txt is stored.').waitFor();
    expect((await page.request.get('/v1/dfs/files/quick.txt')).status()).toBe(200);

    await begin('slow.txt');
    await page.getByRole('link', { name: 'Chat' }).click();
    await page.getByRole('button', { name: 'Cancel the upload of slow.txt' }).waitFor();
    page.on('dialog', (dialog) => void dialog.accept());
    await page.reload();
    await page.getByText('The upload of slow.txt was interrupted').waitFor();
    await page.context().close();
  });

  test.concurrent('failures stay until they are dismissed, and views recover by themselves', async () => {
    const { page, room } = await openRoom();
    page.on('dialog', (dialog) => void dialog.accept());
    await page.getByLabel('Add files').setInputFiles(textFile('a.txt'));
    await page.getByRole('button', { name: 'Remove' }).waitFor();
    await page.getByRole('button', { name: 'Send' }).click();
    await stored(page, 'a.txt').waitFor();
    let endOutage = await fail(page, /\/(?:api|v1)\//, 'no majority');
    await page
      .getByRole('button', { name: /^Delete your message/ })
      .first()
      .dispatchEvent('click');
    const failure = page.getByText(`Your message in ${room} may not be deleted: Too few servers respond.`);
    await failure.waitFor();
    await page.getByRole('link', { name: 'Room files' }).click();
    await page.getByText('The files could not be loaded.').waitFor();
    expect([await page.getByText('No files yet.').count(), await findings(page)]).toEqual([0, []]);
    await page.getByLabel('Upload files').setInputFiles(textFile('late.txt'));
    await endOutage();
    await page.getByRole('link', { name: 'late.txt' }).waitFor();
    await page.getByRole('button', { name: 'Delete a.txt' }).click();
    await page.getByText('a.txt is deleted.').waitFor();

    endOutage = await fail(page, /\/api\//, 'no majority');
    await page.goto('/#/search/hello');
    await page.getByText('The results could not be loaded.').waitFor();
    await endOutage();
    await page.getByRole('link', { name: `${room}, ` }).click();
    await page.getByRole('link', { name: 'a.txt' }).click();
    await page.getByText('a.txt cannot be downloaded. It was deleted').waitFor();
    expect(await page.locator('.failure').first().innerText()).toContain('a.txt');
    await page.getByRole('button', { name: 'Dismiss' }).last().click();
    await failure.waitFor({ state: 'detached' });
    await page.context().close();
  });

  test.concurrent('a deletion that has no response yet is reported after a reload, and after a move', async () => {
    const { page, room } = await openRoom();
    page.on('dialog', (dialog) => void dialog.accept());
    const remove = page.getByRole('button', { name: /^Delete your message/ }).first();
    const report = page.getByText(`Your message in ${room} may not be deleted: the page was left`);
    const beginRemoval = () => Promise.all([page.waitForRequest(/messages\/delete/), remove.dispatchEvent('click')]);
    await page.route(`${home}/api/messages/delete`, () => {});
    await beginRemoval();
    // The skip link must not make the reload forget the room.
    await page.getByRole('link', { name: 'To the content' }).press('Enter');
    await page.reload();
    await report.waitFor();
    expect(page.url()).toBe(`${home}/#/chat/${room}`);
    await page.getByRole('button', { name: 'Dismiss' }).click();

    await beginRemoval();
    await fail(page, `${home}/**`, 'away');
    await moved(page);
    await report.waitFor();
    await page.getByRole('button', { name: 'Dismiss' }).click();

    // A deletion that has succeeded leaves no report.
    await remove.dispatchEvent('click');
    await page.getByText('This message was deleted.').waitFor();
    await page.reload();
    await page.getByText('This message was deleted.').waitFor();
    expect(await page.getByRole('alert').count()).toBe(0);
    await page.context().close();
  });

  test.concurrent('an invitation that could not load says so, and recovers', async () => {
    const { page, room } = await openRoom();
    const made = await page.request.post('/api/invitations', { data: { room, days: 1 } });
    const endOutage = await fail(page, /invitations\/find/, 'no majority');
    await page.goto(`/${hashOf({ part: 'invitation', token: (await made.json()).invitation })}`);
    const error = page.getByText('The invitation could not be loaded.');
    expect(await error.innerText()).toContain('This page keeps trying.');
    await endOutage();
    await page.getByRole('button', { name: 'Join as ann' }).waitFor();
    await page.context().close();
  });

  test.concurrent('people delete their account with their password, also on a phone', async () => {
    const page = await openAs(browser, longName, `${home}/#/chat/farewell`);
    await page.setViewportSize({ width: 390, height: 760 });
    await page.locator('#text').fill('a secret draft');
    await page.request.post('/api/rooms/join', { data: { room: 'public' } });
    await page.request.post('/api/rooms/create', { data: { room: 'shared' } });
    await page.request.post('/api/rooms/add', { data: { room: 'shared', name: 'ann' } });
    await page.request.post('/api/rooms/create', { data: { room: 'diary' } });
    await page.getByRole('button', { name: 'Your account' }).click();
    expect(await cutParts(page)).toEqual([]);
    await page.getByRole('button', { name: 'Delete account' }).click();
    await page.getByText('Deleted with your account: the room diary.').waitFor();
    await page.keyboard.type('a wrong one');
    await page.keyboard.press('Enter');
    await page.getByText('The password is wrong.').waitFor();
    expect(await findings(page)).toEqual([]);
    // The page learns from another request that the account is gone.
    await page.route('**/api/account/delete', (route) => route.fetch().catch(() => {}));
    await page.getByLabel('Password').fill(password);
    await page.keyboard.press('Enter');
    await loginForm(page).waitFor();
    expect(await page.evaluate('JSON.stringify(localStorage)')).not.toContain('secret');
    expect((await page.request.post('/api/session', { data: { name: longName, password } })).status()).toBe(403);
    await page.context().close();
  });

  test('when its node dies, the page moves in a pause and takes every key along, although the target is slow', async () => {
    const { page } = await openRoom();
    let moves = 0;
    await page.route(/:\d+\/$/, async (route) => {
      moves++;
      await setTimeout(2_000);
      await route.continue().catch(() => {});
    });
    nodes[0]?.child.kill('SIGKILL');
    await write(page, 'unsent');
    await page.getByText('No connection since').waitFor();
    // This takes longer than the page waits for its node.
    const sentence = 'the quick brown fox jumps over the lazy dog';
    await page.keyboard.type(`${sentence}\nhalf`, { delay: 125 });
    expect(moves).toBe(0);
    // Typing calls off a move that has begun.
    await page.waitForRequest(/:\d+\/$/);
    await page.keyboard.type(' a thought', { delay: 125 });
    await moved(page);
    await stored(page, sentence).waitFor();
    await page.locator('.waiting').waitFor({ state: 'detached' });
    expect(await stored(page).allInnerTexts()).toEqual(['hello', 'unsent', sentence]);
    expect([await page.locator('#text').inputValue(), moves]).toEqual(['half a thought', 2]);
  });
});
