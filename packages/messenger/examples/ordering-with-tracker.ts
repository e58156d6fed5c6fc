// The tracker says who the members are, and the ordering delivers their messages.
import { setTimeout as sleep } from 'node:timers/promises';
import { openOrdering } from '@grp/ordering';
import { openTracker, openTrackerClient } from '@grp/tracker';

async function join(tracker: string, nick: string) {
  // The member's id is its address, with a new port at each start. Do not use the session's id, which can change.
  const member = await openOrdering<string>({ bind: '127.0.0.1:0' });
  member.on('message', ({ payload }) => console.log(`${nick} reads: ${payload}`));
  member.on('unsettled', ({ messages }) => console.log('possibly not delivered:', messages));
  member.on(
    'view',
    ({ isFresh, isMerged }) => (isFresh || isMerged) && console.log(`${nick} may have missed messages`),
  );

  const client = await openTrackerClient({ tracker, nick, address: member.self.address });
  client.on('view', ({ view: { number, members }, isFresh, left }) => {
    if (isFresh && left.length > 0) console.log(`${nick} may have missed messages of members that have left`);
    member.setView({ number, members: members.map(({ address }) => address) }).catch(console.error);
  });
  await client.join('tea', { create: true });
  return { member, close: () => client.close().then(() => member.close()) };
}

let tracker = await openTracker({ bind: '127.0.0.1:0' });
const [ann, bob] = [await join(tracker.address, 'ann'), await join(tracker.address, 'bob')];
const areTogether = (after: number): boolean =>
  [ann, bob].every(({ member: { view } }) => view?.members.length === 2 && view.number > after);
while (!areTogether(0)) await sleep(10);

// A tracker without a data directory forgets the sessions, so both get new ones.
const before = ann.member.view?.number ?? 0;
await tracker.close();
tracker = await openTracker({ bind: tracker.address });
while (!areTogether(before)) await sleep(10);

ann.member.send('still there?');
await ann.member.settled();
for (const one of [ann, bob, tracker]) await one.close();
