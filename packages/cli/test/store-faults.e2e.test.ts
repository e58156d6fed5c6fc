// The quick part of the faults of both stores. `npm run soak -- store-faults` has the others.
import { hasEtcd } from '@grp/testkit/etcd';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { quickFaults, runFault } from './support/store-faults.ts';
import { etcdStore, grpStore, type Store } from './support/stores.ts';

for (const [name, start] of Object.entries({ grp: grpStore, etcd: etcdStore }))
  describe.skipIf(name === 'etcd' && !hasEtcd)(`with ${name}`, () => {
    let store: Store;
    beforeAll(async () => void (store = await start(1)));
    afterAll(() => store.stop());

    test.each(Object.entries(quickFaults))('%s', async (_, fault) => {
      await expect(runFault(store, fault)).resolves.toBeUndefined();
    });
  });
