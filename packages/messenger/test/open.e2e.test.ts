import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { authorityOf } from '@grp/certificates/internal';
import { openTracker } from '@grp/tracker';
import { expect, onTestFinished, test } from 'vitest';
import { openMessenger, type OpenMessengerOptions } from '../src/index.ts';

test('each option of openMessenger takes effect', async () => {
  await using tracker = await openTracker({ bind: '127.0.0.1:0' });
  const dataDir = mkdtempSync(join(tmpdir(), 'grp-messenger-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  const open = async (nick: string, options: Partial<OpenMessengerOptions>) => {
    const opened = await openMessenger({ tracker: tracker.address, nick, ...options });
    onTestFinished(() => opened.close());
    await opened.messenger.start();
    await opened.messenger.join('tea');
    return opened;
  };
  const key = Buffer.alloc(32, 3);
  const errors: string[] = [];
  const ann = await open('ann', { dataDir, keys: [key], config: { textBytesMax: 16 } });
  const bob = await open('bob', { keys: [key.toString('base64')], onError: ({ code }) => void errors.push(code) });
  bob.on('message', () => JSON.parse('{'));
  expect(() => ann.messenger.send('tea', 'x'.repeat(17))).toThrow('at most 16');
  ann.messenger.send('tea', 'milk?');
  await expect.poll(() => errors).toEqual(['CALLBACK_FAILED']);
  await expect.poll(() => bob.messenger.group('tea').peers[0]?.path).toBe('direct');
  await ann.close();
  expect(await ann.closed).toBeUndefined();
  const again = await open('ann', { dataDir, bind: '0.0.0.0:0', advertise: '127.0.0.2' });
  expect(again.messenger.tracker.group('tea')?.view.members.at(-1)).toMatchObject({
    role: 'owner',
    address: expect.stringMatching(/^127\.0\.0\.2:/),
  });
  await expect(open('eve', { signal: AbortSignal.abort(new Error('enough')) })).rejects.toThrow('enough');
  await expect(open('eve', { key } as never)).rejects.toMatchObject({ code: 'OPTION_UNKNOWN' });
});

test.each([
  ['DNS:localhost', 'ready'],
  ['IP:127.0.0.1', 'ready'],
  ['DNS:other.test', 'stopped'],
])('with a certificate for %s, a messenger of the tracker localhost is %s', async (name, state) => {
  const request = `req -x509 -newkey ed25519 -nodes -subj /CN=tracker -addext subjectAltName=${name} -keyout - -out -`;
  const pem = execFileSync('openssl', request.split(' '), { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] });
  await using tracker = await openTracker({ bind: '127.0.0.1:0', tls: { cert: pem, key: pem } });
  const address = tracker.address.replace('127.0.0.1', 'localhost');
  await using ann = await openMessenger({ tracker: address, nick: 'ann', tls: { ca: pem } });
  await ann.messenger.start({ timeoutMs: state === 'ready' ? 20_000 : 500 }).catch(() => {});
  expect(ann.messenger.tracker.state).toBe(state);
});

// The address 0.0.0.0 counts as beyond loopback, but reaches this test's own tracker.
test('a tracker beyond loopback needs a key and TLS, or insecure', async () => {
  await using tracker = await openTracker({ bind: '127.0.0.1:0', keys: [Buffer.alloc(32, 1)] });
  const remote = { tracker: tracker.address.replace('127.0.0.1', '0.0.0.0'), bind: '127.0.0.1:0', nick: 'ann' };
  const [keys, tls] = [[Buffer.alloc(32, 2)], { fingerprints: tracker.fingerprints }];
  await expect(openMessenger({ ...remote, tls })).rejects.toMatchObject({ code: 'MESSENGER_KEY_NEEDED' });
  await expect(openMessenger({ ...remote, keys })).rejects.toMatchObject({ code: 'SECRET_UNENCRYPTED' });
  const { certificate: ca } = await authorityOf(Buffer.alloc(32, 1));
  for (const trust of [tls, { ca }]) {
    const withClusterKey = openMessenger({ ...remote, keys: [Buffer.alloc(32, 1)], tls: trust });
    await expect(withClusterKey).rejects.toMatchObject({ code: 'MESSENGER_CLUSTER_KEY' });
  }
  for (const options of [{ keys, tls }, { insecure: true }]) {
    await using opened = await openMessenger({ ...remote, ...options });
    await opened.messenger.start();
  }
});
