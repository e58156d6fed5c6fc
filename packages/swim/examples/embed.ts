// Two members of a cluster in one process. On separate hosts, each needs a `bind` that the others reach, and `keys`.
import { openSwim } from '@grp/swim';

const ann = await openSwim({ name: 'ann', bind: '127.0.0.1:0' }); // port 0: a free port
const bob = await openSwim({ name: 'bob', bind: '127.0.0.1:0', tags: { role: 'web' } });
for (const swim of [ann, bob]) {
  swim.on('join', ({ member }) => console.log(`${swim.self.name}: join ${member.name}`));
  swim.on('leave', ({ member }) => console.log(`${swim.self.name}: leave ${member.name}`));
}

await ann.join([]); // the first member joins nobody
await bob.join([ann.self.address]);
console.log(bob.members().map(({ name, status }) => `${name} is ${status}`));

await bob.leave(); // tells ann; otherwise she would list bob as `down` after some seconds
await ann.close();
