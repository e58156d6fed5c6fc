import { requestAllowance } from '@grp/host/internal';
import { createHost } from '@grp/host';
import { httpApi } from '@grp/http-server';
import { connectKv, type Kv } from '@grp/kv';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { kv as kvRole } from '../src/index.ts';

test.each<[string, (kv: Kv) => Promise<unknown>]>([
  ['a list', (kv) => kv.list({ prefix: 'large' })],
  ['a transaction that also writes', (kv) => kv.txn({ do: [{ put: 'a', value: 'b' }, { get: { prefix: 'large' } }] })],
])('%s with a large response waits for the allowance, and a small read or a renewal does not', async (_, read) => {
  const roles = [kvRole(), httpApi()];
  await using host = await createHost({ bind: '127.0.0.1:0', dataDir: await temporaryFolder(), roles });
  await host.start();
  await host.ready();
  await using kv = connectKv({ servers: [`127.0.0.1:${host.status().ports['http']}`] });
  await kv.put('large', 'x'.repeat(200_000));
  const lease = await kv.grantLease({ ttlMs: 60_000 });

  await expect.poll(() => requestAllowance.usedBytes).toBe(0);
  requestAllowance.take(requestAllowance.maxBytes);
  const reading = read(kv);
  await expect.poll(() => requestAllowance.hasWaiters).toBe(true);
  await Promise.all([kv.get('small'), kv.renewLease(lease.id)]);

  requestAllowance.free(requestAllowance.maxBytes);
  expect(await reading).toBeDefined();
  await expect.poll(() => requestAllowance.usedBytes).toBe(0);
});
