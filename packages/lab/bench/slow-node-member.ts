// A member of a multicast group that reports each delivery; started by `cli/bench/slow-node-site.ts`.
import { openGroup } from '@grp/gms';

const [own = '', first = ''] = process.argv.slice(2);

const group = await openGroup({ name: `n${own.split('.').at(-1)}`, bind: `${own}:7000`, insecure: true });
group.on('message', ({ payload }) => {
  process.send?.({ number: Buffer.from(payload).readUInt32BE(), view: group.view?.id ?? 0 });
});
await group.join(own === first ? [] : [`${first}:7000`]);

process.on('message', ({ number, bytes }: { readonly number: number; readonly bytes: number }) => {
  const payload = Buffer.alloc(bytes);
  payload.writeUInt32BE(number);
  group.multicast(payload).catch(() => {}); // the benchmark counts the missing delivery
});
process.send?.('ready');
