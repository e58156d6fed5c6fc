// The same faults for `connectKv` with grp, `connectEtcd` with etcd, and `connectEtcd` with grp: silent connections, proxies,
// compactions, restores and a frozen leader. Programs must keep their locks and see each change, or learn that they have not.
import { hasEtcd } from '@grp/testkit/etcd';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { frozenLeader, quickFaults, runFault, slowFaults, type Fault } from './support/store-faults.ts';
import { etcdStore, grpStore, type Store } from './support/stores.ts';

const starts = { grp: grpStore, etcd: etcdStore, 'the etcd API of grp': (size: number) => grpStore(size, 'etcd') };
const parts: readonly { size: number; faults: readonly (readonly [string, Fault])[] }[] = [
  { size: 1, faults: Object.entries({ ...quickFaults, ...slowFaults }) },
  { size: 3, faults: [1, 2, 3].map((round) => [`20 locks outlast a frozen leader (${round})`, frozenLeader] as const) },
];

for (const [name, start] of Object.entries(starts)) {
  describe.skipIf(name === 'etcd' && !hasEtcd).concurrent(`with ${name}`, () => {
    describe.each(parts)('on $size servers', { concurrent: false }, ({ size, faults }) => {
      let store: Store;
      beforeAll(async () => void (store = await start(size)));
      afterAll(() => store.stop());

      test.each(faults)('%s', { concurrent: false, timeout: 300_000 }, async (_, fault) => {
        await expect(runFault(store, fault)).resolves.toBeUndefined();
      });
    });
  });
}
