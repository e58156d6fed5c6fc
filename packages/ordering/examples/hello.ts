// Three members deliver the same messages in the same order. Usually each runs on its own host.
import { openOrdering } from '@grp/ordering/node';

const all = await Promise.all([1, 2, 3].map(() => openOrdering<string>({ bind: '127.0.0.1:0', order: 'total' })));
const screens = all.map((): string[] => []);
for (const [index, member] of all.entries()) {
  member.on('message', ({ payload }) => screens[index]?.push(payload));
  await member.setView({ number: 1, members: all.map(({ self }) => self.address) }); // you decide who is a member
  member.send(`tea for member ${index}`);
}
await Promise.all(all.map((member) => member.settled())); // everybody has delivered everything
console.log('same order everywhere:', new Set(screens.map(String)).size === 1);
await Promise.all(all.map((member) => member.close()));
