// Three members deliver the same messages in the same order. Usually each runs on its own host.
import { openOrdering } from '@grp/ordering';

const all = await Promise.all([1, 2, 3].map(() => openOrdering({ bind: '127.0.0.1:0', order: 'total' })));
const screens = all.map(() => '');
for (const [index, member] of all.entries()) {
  member.on('message', ({ payload }) => (screens[index] += `${String(payload)}\n`));
  await member.setView({ number: 1, members: all.map(({ self }) => self.address) }); // you decide who is a member
  member.send(`tea for member ${index}`);
}
await Promise.all(all.map((member) => member.settled())); // everybody has delivered everything
console.log('same order everywhere:', new Set(screens).size === 1);
await Promise.all(all.map((member) => member.close()));
