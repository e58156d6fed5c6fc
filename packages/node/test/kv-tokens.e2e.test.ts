// Fencing tokens grow, also when a store loses its newest entries.
import { cp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Kv } from '@grp/kv';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { openKv, type OpenKvOptions } from '../src/index.ts';
import { goOnFromSurvivor, readRaftLog, restoreGroup } from '../src/recovery.ts';

async function open(port: number | undefined, dataDir: string, options: Partial<OpenKvOptions> = {}): Promise<Kv> {
  const kv = await openKv({ name: 'a', bind: `127.0.0.1:${port}`, preset: 'local', dataDir, ...options });
  onTestFinished(() => kv.close());
  return kv;
}

async function tokenOf(kv: Kv, count = 1): Promise<number> {
  const lock = await kv.lock('report');
  await lock.release();
  return count > 1 ? tokenOf(kv, count - 1) : lock.token;
}

test('after a restore and after a recovery, tokens are greater than the lost ones, and leases are not renewed', async () => {
  const folder = await temporaryFolder();
  const [port = 0] = await freePorts(1, 10);
  const [first, restored, survivor, file] = ['first', 'restored', 'survivor', 'backup'].map((name) =>
    join(folder, name),
  ) as [string, string, string, string];
  let kv = await open(port, first);
  await kv.put('colour', 'blue');
  const grant = async (ID: bigint) => kv.backend.execute({ case: 'leaseGrant', value: { ID, TTL: 600n } });
  const refused = { code: 'KV_LEASE_NOT_FOUND' };
  await grant(1n);
  await expect
    .poll(async () => {
      const backup = await fetch(`http://127.0.0.1:${port + 7}/v1/raft/backup?group=kv`);
      await writeFile(file, Buffer.from(await backup.arrayBuffer()));
      return backup.status;
    })
    .toBe(200);
  const lost = await tokenOf(kv, 5);
  await kv.close();

  await restoreGroup({ file, dataDir: restored, name: 'a' });
  kv = await open(port, restored);
  expect(await tokenOf(kv)).toBeGreaterThan(lost);
  await expect(kv.watch('colour', { fromRevision: lost }).next()).rejects.toMatchObject({ code: 'KV_COMPACTED' });
  await kv.put('size', 'large');
  await expect(kv.renewLease(1n)).rejects.toMatchObject(refused);
  await grant(2n);
  await kv.close();
  await cp(restored, survivor, { recursive: true });
  kv = await open(port, restored);
  await expect(kv.renewLease(1n), 'also after a restart').rejects.toMatchObject(refused);
  expect(await kv.renewLease(2n)).toBe(600);
  const lostAgain = await tokenOf(kv, 5);
  await kv.close();

  await goOnFromSurvivor({ dataDir: survivor, confirm: async () => {} });
  const { firstIndex, lastIndex, snapshotIndex } = await readRaftLog(survivor);
  expect([firstIndex, lastIndex], 'new servers get the snapshot').toEqual([snapshotIndex + 1, snapshotIndex]);
  kv = await open(port, survivor);
  await expect(kv.renewLease(2n)).rejects.toMatchObject(refused);
  const token = await tokenOf(kv);
  expect([token > lostAgain, Number.isSafeInteger(token)]).toEqual([true, true]);
  expect(await kv.list({ prefix: '' })).toMatchObject([{ value: 'blue', revision: 2 }, { value: 'large' }]);
});

test('with kvClockRevisions, tokens also grow when all servers begin with empty directories', async () => {
  const ports = await freePorts(2, 10);
  const options = { join: ports.map((port) => `127.0.0.1:${port}`), expect: 2, kvClockRevisions: true };
  const tokens: number[] = [];
  for (const size of [2, 1]) {
    const given = size === 2 ? options : { kvClockRevisions: true };
    const opening = ports
      .slice(0, size)
      .map(async (port) => open(port, await temporaryFolder(), { ...given, name: `n${port}` }));
    const stores = await Promise.all(opening);
    for (const kv of stores) tokens.push(await tokenOf(kv));
    await Promise.all(stores.map((kv) => kv.close()));
  }
  expect(tokens[0]).toBeGreaterThan(1e15);
  expect(tokens).toEqual([...new Set(tokens)].toSorted((a, b) => a - b));
});
