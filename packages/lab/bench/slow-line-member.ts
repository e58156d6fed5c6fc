// A member of a multicast group and of an ordering on one host; started by `cli/bench/slow-line-site.ts`.
import { openGroup } from '@grp/gms';
import { openOrdering } from '@grp/ordering';
import { respondWith } from '@grp/testkit/bench/measuring';

const [own = '', ...all] = process.argv.slice(2);
const counts = { multicasts: 0, ordered: 0 };

const group = await openGroup({ name: `n${all.indexOf(own)}`, bind: `${own}:7000`, insecure: true });
group.on('message', () => counts.multicasts++);
await group.join(own === all[0] ? [] : [`${all[0]}:7000`]);

const ordering = await openOrdering({ bind: `${own}:7001`, order: 'total', sequencer: true, insecure: true });
ordering.on('message', () => counts.ordered++);
void ordering.setView({ number: 1, members: all.map((host) => `${host}:7001`) });

respondWith({
  counts: () => ({ ...counts, view: group.view?.id ?? 0 }),
  multicast: ({ bytes }: { readonly bytes: number }) => (
    void group.multicast(new Uint8Array(bytes)).catch(console.error),
    {}
  ),
  order: ({ bytes }: { readonly bytes: number }) => ({ isTaken: ordering.send('x'.repeat(bytes)) }),
});
