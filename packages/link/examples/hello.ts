// Two nodes over real sockets: a thousand messages arrive once and in order.
import { openLinks } from '@grp/link';

const [ann, bob] = [await openLinks({ bind: '127.0.0.1:0' }), await openLinks({ bind: '127.0.0.1:0' })];
let count = 0;
bob.on('message', ({ from, message }) => {
  const number = Number(new TextDecoder().decode(message));
  if (number !== count++) throw new Error('out of order');
  if (count === 1_000) bob.send(from, new TextEncoder().encode('all 1000, in order'));
});
const response = new Promise<string>((resolve) => {
  ann.on('message', ({ message }) => resolve(new TextDecoder().decode(message)));
});
ann.on('reset', ({ peer }) => console.log(`${peer} restarted: earlier messages to it may be lost`));

for (let number = 0; number < 1_000; number++) ann.send(bob.self, new TextEncoder().encode(`${number}`));
console.log(`bob has ${await response}`);
await Promise.all([ann.close(), bob.close()]);
