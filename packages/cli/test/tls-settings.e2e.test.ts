import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { once } from 'node:events';
import { createServer } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { cert, key } from '@grp/testkit/certificate';
import { NodeClient } from '../src/client/http-client.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-tls-'));
const file = (name: string, content: string | Buffer, mode = 0o600): string => {
  writeFileSync(join(dir, name), content, { mode });
  return join(dir, name);
};
const certFile = file('cert.pem', cert);
const keyFile = file('key.pem', key);
const endings: (() => void)[] = [() => rmSync(dir, { recursive: true })];
afterAll(() => endings.forEach((end) => end()));

async function serve(options: { readonly requestCert?: boolean } = {}): Promise<number> {
  const server = createServer({ cert, key, ca: cert, ...options }, (_request, response) => response.end('{"ok":true}'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  endings.push(() => server.close());
  return (server.address() as { readonly port: number }).port;
}

const ask = async (url: string, files: Parameters<typeof NodeClient.open>[2] = {}): Promise<object> =>
  (await NodeClient.open(url, 5_000, files)).get('/');

test.each([
  ['a private key', key, 'tls-ca', /private key instead/],
  ['an empty file', '', 'tls-ca', /it has none/],
  ['a corrupt certificate', String(cert).replace(/\n[^\n]{40}/, '\nAAAA'), 'tls-ca', /corrupt/],
])('an authority that is %s is named, with the flag', async (name, content, flag, problem) => {
  const caFile = file(`${name}.pem`, content);
  const asked = ask('https://localhost:1', { 'tls-ca': caFile });
  await expect(asked).rejects.toMatchObject({ code: 'CLI_TLS_FILE', context: { file: caFile, flag } });
  await expect(asked).rejects.toThrow(problem);
});

test('a certificate needs its key, which nobody else may read', async () => {
  await expect(ask('https://localhost:1', { 'tls-cert': certFile })).rejects.toMatchObject({ code: 'CLI_TLS_PAIR' });
  const open = file('open.pem', key, 0o644);
  await expect(ask('https://localhost:1', { 'tls-cert': certFile, 'tls-key': open })).rejects.toMatchObject({
    code: 'CLI_KEY_FILE_OPEN',
  });
});

test('a wrong setting is told from a node that is dead', async () => {
  const port = await serve();
  for (const scheme of ['https', 'http']) {
    expect(await ask(`${scheme}://localhost:${port}`, { 'tls-ca': certFile })).toEqual({ ok: true });
  }
  await expect(ask(`https://localhost:${port}`)).rejects.toThrow(/is running, .* its certificate is not trusted/);
  await expect(ask(`http://localhost:${port}`)).rejects.toThrow(/is running, .* it speaks TLS only/);
});

test('a node that wants a certificate gets one, or the message says so', async () => {
  const port = await serve({ requestCert: true });
  const url = `https://localhost:${port}`;
  expect(await ask(url, { 'tls-ca': certFile, 'tls-cert': certFile, 'tls-key': keyFile })).toEqual({ ok: true });
  await expect(ask(url, { 'tls-ca': certFile })).rejects.toThrow(/wants a certificate .* from its clients/);
});
