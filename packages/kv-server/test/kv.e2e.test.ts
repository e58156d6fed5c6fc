import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '@grp/testkit/free-ports';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { openKv, type OpenKvOptions } from '../src/open-kv.ts';

async function open(options: Partial<OpenKvOptions>) {
  const dataDir = await temporaryFolder();
  const kv = await openKv({ bind: '127.0.0.1:0', preset: 'local', dataDir, ...options });
  onTestFinished(() => kv.close());
  return kv;
}

test('three processes open one store, each can write, and a lock continues when its holder is closed', async () => {
  // Each must know the others' ports before they are open.
  const ports = await freePorts(3, 20);
  // Also as the URLs that nodes print, whose port is that of the HTTP API.
  const join = ports.map((port, at) => (at === 0 ? `127.0.0.1:${port}` : `http://127.0.0.1:${port + 7}`));
  const stores = await Promise.all(
    ports.map((port, at) => open({ name: `k${at}`, bind: `127.0.0.1:${port}`, join, expect: 3 })),
  );
  const [a, b, c] = stores as [(typeof stores)[0], (typeof stores)[0], (typeof stores)[0]];
  for (const [at, kv] of stores.entries()) await kv.put(`host/${at}`, `${at}`);
  for (const kv of stores) {
    expect((await kv.list({ prefix: 'host/' })).map(({ value }) => value)).toEqual(['0', '1', '2']);
  }

  const members = async () => (await b.members()).toSorted((x, y) => x.name.localeCompare(y.name));
  // The store works before the second process has heard of the third.
  await expect
    .poll(members)
    .toMatchObject(ports.map((port, at) => ({ name: `k${at}`, address: `127.0.0.1:${port}`, alive: true })));

  const lock = await a.lock('report', { ttlMs: 10_000 });
  const next = b.lock('report', { ttlMs: 10_000 });
  const watched = c.watch('result');
  const change = watched.next();
  await a.close();
  const taken = await next;
  await expect.poll(members).toMatchObject([{ name: 'k0', alive: false }, { alive: true }, { alive: true }]);
  expect(lock.signal.aborted).toBe(true);
  expect(taken.token).toBeGreaterThan(lock.token);
  const written = await b.txn({ if: [taken.condition], do: [{ put: 'result', value: 'done' }] });
  expect(written.succeeded).toBe(true);
  expect((await change).value).toMatchObject({ changes: [{ type: 'put', entry: { value: 'done' } }] });
});

test('a seed that is no address is named as it was given', async () => {
  const opened = open({ join: ['http://nonsense'] });
  await expect(opened).rejects.toMatchObject({ message: expect.stringContaining('"http://nonsense"') });
});

test('a log that has only warnings says after 5 seconds what the store waits for', async () => {
  const logger = recordingLogger();
  const opened = open({ join: ['127.0.0.1:1'], expect: 3, timeoutMs: 5_500, logger });
  await expect(opened).rejects.toMatchObject({ code: 'KV_UNAVAILABLE' });
  const reason = expect.stringContaining('1 of 3 nodes') as string;
  expect(logger.lines).toContainEqual({ level: 'warn', event: 'kv.waiting', reason });
});
