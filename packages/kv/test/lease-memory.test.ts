import { getEventListeners } from 'node:events';
import { collectGarbage } from '@grp/testkit/garbage';
import { ManualClock } from '@grp/testkit/manual-clock';
import { memoryKv } from '@grp/testkit/memory-kv';
import { expect, test } from 'vitest';

test('a store forgets ended leases, also those that have lived through a garbage collection', async () => {
  const { kv, service } = memoryKv(new ManualClock());
  const kept = await kv.lease({ ttlMs: 10_000 });
  const before = getEventListeners(service.closed, 'abort').length;

  const leases = await Promise.all(Array.from({ length: 20 }, () => kv.lease({ ttlMs: 10_000 })));
  await collectGarbage();
  for (const lease of leases.slice(0, 10)) await lease.close();
  for (const lease of leases.slice(10)) lease.lose();
  expect(getEventListeners(service.closed, 'abort')).toHaveLength(before);

  await kv.close();
  expect(kept.isLost).toBe(true);
});
