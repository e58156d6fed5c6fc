// A member of a cluster in your own program. It can join through any other member.
import { openSwim } from '@grp/swim';

const swim = await openSwim({ name: 'ann', bind: '127.0.0.1:0', tags: { role: 'web' } });
swim.on('join', ({ member }) => console.log('join', member.name));
swim.on('down', ({ member }) => console.log('down', member.name));
process.once('SIGTERM', () => swim.leave());
await swim.join(['127.0.0.1:7946']);
console.log(swim.members().map(({ name, status }) => `${name} is ${status}`));
