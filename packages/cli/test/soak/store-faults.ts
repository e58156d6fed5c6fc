// The same faults for `connectKv` with grp, `connectEtcd` with etcd, and `connectEtcd` with grp: silent connections, proxies,
// compactions, restores and a frozen leader. Programs must keep their locks and see each change, or learn that they have not.
// Exit code 8: one has not.
//
//   npm run soak -- store-faults [--stores grp,etcd,grp-etcd] [--freezes 3]
import { parseArgs } from 'node:util';
import { causeText } from '@grp/core';
import { hasEtcd } from '@grp/testkit/etcd';
import { checkNeeds } from '@grp/testkit/needs';
import { frozenLeader, quickFaults, runFault, slowFaults } from '../support/store-faults.ts';
import { etcdStore, grpStore, type Store } from '../support/stores.ts';

const { values } = parseArgs({
  options: { stores: { type: 'string', default: 'grp,etcd,grp-etcd' }, freezes: { type: 'string', default: '3' } },
});
const starts: Readonly<Record<string, (size: number) => Promise<Store>>> = {
  grp: grpStore,
  etcd: etcdStore,
  'grp-etcd': (size) => grpStore(size, 'etcd'),
};
const names = values.stores.split(',');
checkNeeds({ missing: names.includes('etcd') && !hasEtcd ? ['etcd-server', 'etcd-client'] : [] });

const freezes = Array.from(
  { length: Number(values.freezes) },
  (_, at) => [`20 locks outlast a frozen leader (${at + 1})`, frozenLeader] as const,
);
const parts = [
  { size: 1, faults: Object.entries({ ...quickFaults, ...slowFaults }) },
  { size: 3, faults: freezes },
];

await Promise.all(
  names.map(async (name) => {
    const start = starts[name];
    if (start === undefined) throw new Error(`There is no store ${name}. Use ${Object.keys(starts).join(', ')}.`);
    for (const { size, faults } of parts) {
      const store = await start(size);
      for (const [title, fault] of faults) {
        const problem = await runFault(store, fault).catch(causeText);
        if (problem !== undefined) process.exitCode = 8;
        process.stdout.write(`${name}: ${title}: ${problem ?? 'ok'}\n`);
      }
      await store.stop();
    }
  }),
);
