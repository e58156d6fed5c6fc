import { randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freeAddress } from '@grp/testkit/free-ports';
import {
  openTracker,
  openTrackerClient,
  type OpenTrackerClientOptions,
  type OpenTrackerOptions,
} from '../src/nodejs/open.ts';

async function serve(options: Partial<OpenTrackerOptions> = {}) {
  const tracker = await openTracker({ bind: '127.0.0.1:0', ...options });
  onTestFinished(() => tracker.close());
  return tracker;
}

async function connect(options: OpenTrackerClientOptions) {
  const client = await openTrackerClient(options);
  onTestFinished(() => client.close());
  return client;
}

test('clients with only a tracker and a nick meet, and send each other values', async () => {
  const tracker = (await serve()).address.replace('127.0.0.1', 'localhost');
  const ann = await connect({ tracker, nick: 'ann' });
  const bob = await connect({ tracker, nick: 'bob' });
  const got: unknown[] = [];
  ann.on('message', ({ group, from, payload }) => got.push({ group, from, payload }));
  await ann.join('tea', { create: true, limit: 2 });
  const { view, info } = await bob.join('tea');
  const to = view.members.find(({ nick }) => nick === 'ann')?.id;
  await bob.relay('tea', to as NonNullable<typeof to>, Uint8Array.of(0xff)); // not JSON
  await bob.send('tea', to ?? '', { cups: 2 });
  await expect.poll(() => got).toEqual([{ group: 'tea', from: bob.session?.id, payload: { cups: 2 } }]);
  expect(info.limit).toBe(2);
  expect(bob.verifyTicket('tea', 'no.ticket')).toHaveProperty('problem');
  expect(() => bob.verifyTicket('coffee', '')).toThrow(expect.objectContaining({ code: 'TRACKER_NOT_MEMBER' }));
});

test('a tracker keeps its key and groups in a directory, which only one tracker can use', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'grp-tracker-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  const first = await serve({ dataDir, bind: await freeAddress() });
  await first.execute({ do: 'create', group: 'tea' });
  await expect(serve({ dataDir })).rejects.toMatchObject({ code: 'DISK_LOCKED' });
  await first.close();
  const second = await serve({ dataDir, bind: first.address });
  expect([second.publicKey, second.groups().map(({ group }) => group)]).toEqual([first.publicKey, ['tea']]);
});

test('with TLS, the certificate is checked against the name of the tracker', async () => {
  const [cert = '', key = ''] = ['cert', 'key'].map((name) =>
    readFileSync(new URL(`fixtures/${name}.pem`, import.meta.url), 'utf8'),
  );
  const tracker = (await serve({ tls: { cert, key } })).address.replace('127.0.0.1', 'localhost');
  expect((await connect({ tracker, nick: 'ann', tls: { ca: cert } })).state).toBe('ready');
});

test('a first connection that fails says so, and does not promise another attempt', async () => {
  const tracker = await serve({ bind: await freeAddress() });
  await tracker.close();
  await expect(connect({ tracker: tracker.address, nick: 'ann', timeoutMs: 200 })).rejects.toMatchObject({
    code: 'TRACKER_LOST',
    message: `No tracker has responded at ${tracker.address} within 200 ms (connection: refused).`,
    hint: expect.stringMatching(/--role tracker.*--bind/),
  });
});

test('a tracker does not replace a corrupt or missing key', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'grp-tracker-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  await (await serve({ dataDir })).close();
  const file = join(dataDir, 'tracker.key');
  const key = readFileSync(file, 'utf8');
  for (const other of [(key.startsWith('A') ? 'C' : 'A') + key.slice(1), key.slice(0, 20), undefined]) {
    if (other === undefined) rmSync(file);
    else writeFileSync(file, other);
    await expect(serve({ dataDir })).rejects.toMatchObject({ code: 'TRACKER_KEY_DAMAGED' });
  }
});

test('a secret key of the wrong length is refused', async () => {
  const { address: tracker } = await serve();
  await expect(connect({ tracker, nick: 'ann', seed: randomBytes(16) })).rejects.toMatchObject({
    code: 'TRACKER_SEED_INVALID',
  });
});

test('each option of tracker and client takes effect', async () => {
  const [lines, errors]: [string[], string[]] = [[], []];
  const logger = { log: (_: string, event: string) => void lines.push(event) };
  const served = await serve({ motd: 'hello', adminToken: 'secret', config: { groupMembersMax: 3 }, logger });
  const tracker = served.address;
  const codec = { encode: (text: unknown) => Buffer.from(String(text)), decode: (bytes: Uint8Array) => bytes.length };
  const onError = ({ code }: { code: string }): void => void errors.push(code);
  const ann = await connect({ tracker, nick: 'ann', address: '10.0.0.1:7', reserve: true, codec, onError });
  const got: unknown[] = [];
  ann.on('message', ({ payload }) => got.push(payload));
  ann.on('message', () => JSON.parse('{'));
  await ann.request('admin', { token: 'secret' });
  const { info, view } = await ann.join('tea', { create: true });
  await ann.send('tea', view.members[0]?.id ?? '', 'four', { timeoutMs: 5_000 });
  await expect.poll(() => [got, errors]).toEqual([[4], ['CALLBACK_FAILED']]);
  expect([ann.session?.motd, info.limit, view.members[0]?.address]).toEqual(['hello', 3, '10.0.0.1:7']);
  expect(lines).toContain('tracker.hello');
  await ann.close();
  await expect(connect({ tracker, nick: 'ann' })).rejects.toMatchObject({ code: 'TRACKER_NICK_OWNED' });
  await connect({ tracker, nick: 'ann', nickToken: ann.session?.nickToken, trackerKey: served.publicKey });
  await expect(connect({ tracker, nick: 'bob', trackerKey: randomBytes(32) })).rejects.toThrow('another tracker');
  const closed = await serve({ allow: ['10.0.0.0/8'] });
  await expect(connect({ tracker: closed.address, nick: 'bob', timeoutMs: 100 })).rejects.toThrow('No tracker');
  await expect(connect({ tracker: closed.address, nick: 'bob', signal: AbortSignal.timeout(50) })).rejects.toThrow(
    'timeout',
  );
  await expect(serve({ signal: AbortSignal.abort(new Error('enough')) })).rejects.toThrow('enough');
  await served.close();
  expect([await ann.closed, await served.closed]).toEqual([undefined, undefined]);
});

test('a directory keeps one private key for each nick, and a corrupt one is not replaced', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'grp-member-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  const { address: tracker } = await serve();
  const fetchRole = async (nick: string): Promise<unknown> => {
    await using client = await openTrackerClient({ tracker, nick, dataDir });
    return (await client.join('tea', { create: true })).view.members.at(-1)?.role;
  };
  expect([await fetchRole('ann'), await fetchRole('bob'), await fetchRole('Ann')]).toEqual([
    'owner',
    'member',
    'owner',
  ]);
  const files = readdirSync(dataDir).map((name) => join(dataDir, name));
  expect(files.map((file) => statSync(file).mode & 0o777)).toEqual([0o600, 0o600]);
  for (const file of files) writeFileSync(file, 'short');
  await expect(fetchRole('ann')).rejects.toMatchObject({ code: 'TRACKER_SEED_FILE' });
});

test('a misspelt option for TLS is refused', async () => {
  const client = { tracker: (await serve()).address, nick: 'ann' };
  const unknown = { code: 'OPTION_UNKNOWN' };
  await expect(connect({ ...client, ssl: {} } as never)).rejects.toMatchObject(unknown);
  await expect(connect({ ...client, tls: { fingerprint: 'AB' } as never })).rejects.toMatchObject(unknown);
  await expect(serve({ ssl: {} } as never)).rejects.toMatchObject(unknown);
});
