// Three members of a group in one process. On separate hosts, each needs a `bind` that the others reach, and `keys`.
import { jsonCodec, openGroup } from '@grp/gms';

const bind = '127.0.0.1:0'; // port 0: a free port
const ann = await openGroup({ name: 'ann', bind, codec: jsonCodec });
const bob = await openGroup({ name: 'bob', bind, codec: jsonCodec });
const eve = await openGroup({ name: 'eve', bind, codec: jsonCodec });
eve.on('message', ({ sequence, payload }) => console.log(sequence, payload));

await ann.join(); // no seeds: ann creates the group
await Promise.all([bob.join([ann.self.address]), eve.join([ann.self.address])]);
for (const member of [ann, bob, eve]) await member.multicast(`hello from ${member.self.name}`);
await eve.multicast('goodbye');

await Promise.all([ann, bob, eve].map((member) => member.leave()));
console.log('same order everywhere:', ann.delivered.orderHash === eve.delivered.orderHash);
