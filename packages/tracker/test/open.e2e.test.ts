import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freeAddress } from '@grp/testkit/free-ports';
import {
  openTracker,
  openTrackerClient,
  type OpenTrackerClientOptions,
  type OpenTrackerOptions,
} from '../src/nodejs/index.ts';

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
  ann.onMessage((message) => got.push(message));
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

test('a tracker keeps its key and groups in a folder, which only one tracker can use', async () => {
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
  const tracker = await serve();
  await tracker.close();
  await expect(connect({ tracker: tracker.address, nick: 'ann', timeoutMs: 200 })).rejects.toMatchObject({
    code: 'TRACKER_LOST',
    message: `No tracker has answered at ${tracker.address} within 200 ms (connection: refused).`,
    hint: expect.stringContaining('--role tracker'),
  });
});

test('a secret key of the wrong length is refused', async () => {
  const { address: tracker } = await serve();
  await expect(connect({ tracker, nick: 'ann', seed: randomBytes(16) })).rejects.toMatchObject({
    code: 'TRACKER_SEED_INVALID',
  });
});
