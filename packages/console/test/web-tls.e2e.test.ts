// The chat's web page over HTTPS: with a certificate of the node's own, and behind nginx.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { noBrowser, openBrowser } from '@grp/testkit/browser';
import { cert, key } from '@grp/testkit/certificate';
import { freePorts } from '@grp/testkit/free-ports';
import { start } from './support/grp.ts';
import { register } from './support/web-nodes.ts';
import { loginForm, openAs, stored, textFile, write } from './support/web-pages.ts';

const nginx = '/usr/sbin/nginx';

/** Starts a node whose page listens on `port + 10`, in a directory that also has `cert.pem` and `key.pem`. */
async function startNode(flagsIn: (dir: string) => readonly string[]): Promise<{ dir: string; port: number }> {
  const dir = await mkdtemp(join(tmpdir(), 'grp-web-tls-'));
  onTestFinished(() => rm(dir, { recursive: true, force: true, maxRetries: 5 }));
  await Promise.all([writeFile(join(dir, 'cert.pem'), cert), writeFile(join(dir, 'key.pem'), key, { mode: 0o600 })]);
  const [port = 0] = await freePorts(1, 20);
  const roles = ['--role', 'chat,dfs', '--dfs-replicas', '1', '--data-dir', join(dir, 'data')];
  const addresses = ['--bind', `127.0.0.1:${port}`, '--web', `127.0.0.1:${port + 10}`];
  const { document, stop } = await start('node', 'start', ...roles, ...addresses, ...flagsIn(dir));
  onTestFinished(stop);
  const chat = `127.0.0.1:${(document['ports'] as { readonly chat: number }).chat}`;
  await register('ann', { chat }, flagsIn(dir).includes('--tls-cert') ? ['--tls-ca', join(dir, 'cert.pem')] : []);
  return { dir, port };
}

/** Logs in, gets a message from another browser, shares a file, makes an invitation, and logs out. */
async function usePage(url: string): Promise<void> {
  const browser = await openBrowser();
  onTestFinished(() => browser.close());
  const open = () => openAs(browser, 'ann', `${url}/#/chat/general`);
  const [page, other] = await Promise.all([open(), open()]);
  const cookies = await page.context().cookies();
  expect(cookies).toMatchObject([{ name: 'grp-session', secure: true, httpOnly: true }]);
  await write(other, 'hello');
  await stored(page, 'hello').waitFor();

  await page.getByRole('button', { name: 'People' }).click();
  await page.getByRole('button', { name: 'Create link' }).click();
  expect(new URL(await page.getByLabel('Send this link').inputValue()).origin).toBe(url);
  await page.getByLabel('Add files').setInputFiles(textFile('a.txt'));
  await page.getByRole('button', { name: 'Remove' }).waitFor();
  await page.getByRole('button', { name: 'Send' }).click();
  const [download] = await Promise.all([
    other.waitForEvent('download'),
    other.getByRole('link', { name: 'a.txt' }).click(),
  ]);
  expect(await (await download.createReadStream()).toArray()).toEqual([Buffer.from('a.txt')]);

  await page.getByRole('button', { name: 'Log out' }).click();
  await loginForm(page).waitFor();
  await page.context().addCookies(cookies);
  expect((await page.request.get('/api/rooms')).status()).toBe(403);
  expect((await other.request.get('/api/rooms')).status()).toBe(200);
}

test.skipIf(noBrowser !== undefined)('the page works with a certificate of its own', { timeout: 120_000 }, async () => {
  const { port } = await startNode((dir) => ['--tls-cert', join(dir, 'cert.pem'), '--tls-key', join(dir, 'key.pem')]);
  await expect(usePage(`https://localhost:${port + 10}`)).resolves.toBeUndefined();
});

test.skipIf(noBrowser !== undefined || !existsSync(nginx))(
  'the page works behind nginx',
  { timeout: 120_000 },
  async () => {
    const { dir, port } = await startNode(() => ['--web-behind-proxy']);
    const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${kind};`);
    await writeFile(
      join(dir, 'nginx.conf'),
      `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off; ${folders.join(' ')}
      server {
        listen 127.0.0.1:${port + 15} ssl; ssl_certificate cert.pem; ssl_certificate_key key.pem;
        location / {
          proxy_pass http://127.0.0.1:${port + 10};
          proxy_set_header Host $http_host;
          proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
        }
      }
    }`,
    );
    const proxy = spawn(nginx, ['-p', dir, '-c', 'nginx.conf', '-e', 'error.log'], { stdio: 'ignore' });
    const closed = once(proxy, 'close');
    onTestFinished(async () => void (proxy.kill('SIGKILL'), await closed));
    // nginx writes this file after it has opened its port.
    await expect.poll(() => existsSync(join(dir, 'nginx.pid'))).toBe(true);
    await usePage(`https://localhost:${port + 15}`);
  },
);
