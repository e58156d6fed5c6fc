// Two members of a cluster in one process. Usually each runs on its own host, and `bind` is an address that the others reach.
import { openSwim } from '@grp/swim/node';

async function startMember(name: string, seeds: string[]) {
  const swim = await openSwim({ name, bind: '127.0.0.1:0', tags: { role: 'web' }, preset: 'local' }); // port 0: a free port
  swim.on('join', ({ member }) => console.log(`${name}: join ${member.name}`));
  swim.on('leave', ({ member }) => console.log(`${name}: leave ${member.name}`));
  await swim.join(seeds);
  return swim;
}

const ann = await startMember('ann', []); // the first member joins nobody
const bob = await startMember('bob', [ann.self.address]);
console.log(bob.members().map(({ name, status }) => `${name} is ${status}`));

await bob.leave(); // tells ann; otherwise she would list bob as `down` after some seconds
await ann.close();
