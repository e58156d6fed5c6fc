// Two members meet in a group through a tracker, and one checks the other's ticket.
import { openTracker, openTrackerClient } from '@grp/tracker';

const tracker = await openTracker({ bind: '127.0.0.1:0' }); // port 0: a free port
const ann = await openTrackerClient({ tracker: tracker.address, nick: 'ann', address: '10.0.0.1:7100' });
const bob = await openTrackerClient({ tracker: tracker.address, nick: 'bob', address: '10.0.0.2:7100' });
const { ticket = '' } = await ann.join('tea', { create: true });
const { view } = await bob.join('tea');
console.log(view.members.map(({ nick, role, address }) => `${nick} is ${role} at ${address}`));
console.log('ann may come in:', 'nick' in bob.verifyTicket('tea', ticket));
await Promise.all([ann.close(), bob.close()]);
await tracker.close();
