// The limits of the store are in its log.
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createHost, defineRole } from '@grp/host';
import { continueFromSurvivor, restoreGroup } from '@grp/host/internal/recovery';
import { httpApi } from '@grp/http-server';
import { swim } from '@grp/swim-server';
import { freePorts } from '@grp/testkit/free-ports';
import { asOlderGroup } from '@grp/testkit/older-group';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { kv, openKv } from '../src/index.ts';

const long = 'x'.repeat(100);
const longWait = { timeout: 30_000 };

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
    .poll(() => host.status().warnings?.find(({ code }) => code === 'limits')?.reason, longWait)
    .toContain('valueBytesMax is 10 here and 786432 in the log');
  expect((await host.service(kv)?.get('long', { local: true }))?.value).toBe(long);
});

/** A store that has its limits neither in its log nor in the file. It would have refused the put. */
async function releasedStore() {
  const at = await place();
  {
    await using store = await openKv(at);
    await store.put('refused', long);
  }
  await rm(firstFile(at));
  asOlderGroup(at.dataDir, 'kv');
  return at;
}

const limits = { valueBytesMax: 10 };
const firstFile = ({ dataDir }: { dataDir: string }): string => join(dataDir, 'raft', 'kv', 'first-limits.json');

test('a store without stored limits keeps its own, also with a new server', async () => {
  const [first, second] = [await releasedStore(), await place()];
  await using old = await openKv({ ...first, limits });
  await old.put('short', 'x');
  await using added = await openKv({ ...second, join: [first.bind] });
  await expect.poll(async () => (await added.get('short', { local: true }))?.value, longWait).toBe('x');
  expect([await old.get('refused'), await added.get('refused', { local: true })]).toEqual([undefined, undefined]);
});

test('the limits enter the log if a server has applied entries with other ones, and that server starts again', async () => {
  const [first, at] = [await place(), await place()];
  const second = { ...at, join: [first.bind], neverVote: true, onError: () => {} };
  {
    await using store = await openKv(first);
    await store.put('refused', long);
    await using other = await openKv(second);
    await expect.poll(() => other.get('refused', { local: true }), longWait).toBeDefined();
  }
  await rm(firstFile(first));
  await using old = await openKv({ ...first, limits });
  await old.put('short', 'x');
  await using diverged = await openKv(second);
  await expect.poll(() => readFile(firstFile(at), 'utf8'), longWait).toContain('"valueBytesMax":10,');
  await diverged.close();
  await using again = await openKv(second);
  await expect.poll(async () => (await again.get('short', { local: true }))?.value, longWait).toBe('x');
  expect(await again.get('refused', { local: true })).toBeUndefined();
});

test('a recovery applies the entries with limits that are not in the log', async () => {
  const at = await releasedStore();
  await (await openKv({ ...at, limits })).close();
  await continueFromSurvivor({ dataDir: at.dataDir, confirm: async () => {} }, [kv]);
  await using store = await openKv(at);
  expect(await store.get('refused')).toBeUndefined();
});

test('a restore writes limits to the log that were not in it', async () => {
  const [old, first, second] = [await releasedStore(), await place(), await place()];
  const file = join(await temporaryFolder(), 'kv.backup');
  {
    await using host = await createHost({ ...old, roles: [swim(), kv({ limits }), httpApi()] });
    await host.start();
    await host.ready();
    await host.service(kv)?.put('short', 'x');
    const backup = await fetch(`${host.status().http}/v1/raft/backup?group=kv`);
    if (!backup.ok) throw new Error(await backup.text());
    await writeFile(file, await backup.bytes());
  }
  await restoreGroup({ file, dataDir: first.dataDir, name: 'restored' }, [kv]);
  await using restored = await openKv({ ...first, name: 'restored' });
  await using added = await openKv({ ...second, join: [first.bind], neverVote: true });
  await expect.poll(async () => (await added.get('short', { local: true }))?.value, longWait).toBe('x');
  for (const store of [restored, added]) await expect(store.put('long', long)).rejects.toMatchObject({ kind: 'usage' });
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

test('a second openKv in one process says that this process has the directory, and works with share', async () => {
  const at = await place();
  await using first = await openKv({ ...at, share: true });
  const hint = expect.stringMatching(/That is this process.*globalThis/);
  await expect(openKv(at)).rejects.toMatchObject({ code: 'NODE_DATA_DIR_LOCKED', hint });
  await using second = await openKv({ ...at, share: true });
  await first.put('a', 'b');
  expect((await second.get('a'))?.value).toBe('b');
});
