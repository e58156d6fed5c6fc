// The limits of the store are in its log.
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { createHost, defineRole } from '@grp/host';
import { swim } from '@grp/swim-server';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { kv, openKv } from '../src/index.ts';

const long = 'x'.repeat(100);
const patient = { timeout: 30_000 };

async function place() {
  const [port] = await freePorts(1, 9);
  return { bind: `127.0.0.1:${port}`, dataDir: await temporaryFolder() };
}

test('a put that was refused stays refused after the limit has risen', async () => {
  const at = await place();
  {
    await using store = await openKv({ ...at, limits: { valueBytesMax: 10 } });
    await expect(store.put('refused', long)).rejects.toMatchObject({ kind: 'usage' });
  }
  {
    await using store = await openKv({ ...at, limits: { valueBytesMax: 100, requestsMax: 16 } });
    await store.put('taken', long);
    expect(await store.get('refused')).toBeUndefined();
  }
  await using store = await openKv(at);
  expect((await store.get('taken'))?.value).toBe(long);
  await expect(store.put('longer', `${long}x`)).rejects.toMatchObject({ kind: 'usage' });
});

test('a server with other limits uses those of the log, and says so', async () => {
  const [first, second] = [await place(), await place()];
  await using store = await openKv(first);
  await store.put('long', long);
  const roles = [swim(), kv({ limits: { valueBytesMax: 10 } })];
  await using host = await createHost({ ...second, join: [first.bind], roles, neverVote: true });
  await host.start();
  await expect
    .poll(() => host.status().warnings?.find(({ code }) => code === 'limits')?.reason, patient)
    .toContain('valueBytesMax is 10 here and 786432 in the log');
  expect((await host.service(kv)?.get('long', { local: true }))?.value).toBe(long);
});

test('a store of release 0.1.0 keeps the limits of its options for its entries, also on a new server', async () => {
  const [first, second] = [await place(), await place()];
  const limits = { valueBytesMax: 10 };
  {
    // Such a store has neither limits in its log nor the file. It would have refused this put.
    await using store = await openKv(first);
    await store.put('refused', long);
  }
  await rm(join(first.dataDir, 'raft', 'kv', 'first-limits.json'));
  await using old = await openKv({ ...first, limits });
  await old.put('short', 'x');
  await using added = await openKv({ ...second, limits, join: [first.bind], onError: () => {} });
  expect([await old.get('refused'), await added.get('refused', { local: true })]).toEqual([undefined, undefined]);
  expect((await added.get('short'))?.value).toBe('x');
});

test('openKv gives config to the host and the store, takes the names of createNode, and can be cancelled', async () => {
  const options = { config: { commandBytesMax: 2_000, leaveTimeoutMs: 100 }, kvClockRevisions: true };
  await using store = await openKv({ ...(await place()), ...options });
  await expect(store.put('long', 'x'.repeat(3_000))).rejects.toMatchObject({ code: 'KV_REQUEST_TOO_LARGE' });
  expect((await store.lock('report')).token).toBeGreaterThan(1e15);
  const at = await place();
  await expect(openKv({ ...at, expect: 3, signal: AbortSignal.timeout(300) })).rejects.toMatchObject({
    name: 'TimeoutError',
  });
  await (await createHost({ ...at, roles: [swim()] })).close();
});

test.each([false, true])('closed and onError of openKv tell why its node has ended (share: %s)', async (share) => {
  let fail = (_cause: unknown): void => {};
  const oven = defineRole({ name: 'oven', summary: '', open: (context) => ({ service: void ({ fail } = context) }) });
  const errors: unknown[] = [];
  const store = await openKv({
    ...(await place()),
    share,
    roles: [oven()],
    onError: (error) => void errors.push(error),
  });
  fail(new Error('disk on fire'));
  expect([await store.closed, errors]).toMatchObject([{ code: 'NODE_FAILED' }, [{ code: 'NODE_FAILED' }]]);
});

test('a second openKv in one process says that this process has the folder, and works with share', async () => {
  const at = await place();
  await using first = await openKv({ ...at, share: true });
  const hint = expect.stringMatching(/That is this process.*share: true/);
  await expect(openKv(at)).rejects.toMatchObject({ code: 'NODE_DATA_DIR_LOCKED', hint });
  await using second = await openKv({ ...at, share: true });
  await first.put('a', 'b');
  expect((await second.get('a'))?.value).toBe('b');
});
