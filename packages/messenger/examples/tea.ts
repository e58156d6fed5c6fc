// A tracker and two messengers in one process, over real sockets.
import { openMessenger } from '@grp/messenger';
import { openTracker } from '@grp/tracker';

const tracker = await openTracker({ bind: '127.0.0.1:0' });

const [ann, bob] = await Promise.all([
  openMessenger({ tracker: tracker.address, nick: 'ann' }),
  openMessenger({ tracker: tracker.address, nick: 'bob' }),
]);
const heard = new Promise<void>((resolve) => {
  bob.messenger.on('message', ({ sequence, from, text }) => {
    console.log(`${sequence} ${from}: ${text}`);
    if (text === 'milk?') bob.messenger.send('tea', 'just a little');
    if (text === 'just a little') resolve();
  });
});
for (const { messenger } of [ann, bob]) {
  await messenger.start();
  await messenger.join('tea', { order: 'total' });
}
ann.messenger.send('tea', 'milk?');
await heard;
await Promise.all([ann.close({ reason: 'tea time is over' }), bob.close()]);
await tracker.close();
