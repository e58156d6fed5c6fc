// Each accepted message arrives, or its sender is notified. A member with a gap is notified, too.
import { describe, expect, test } from 'vitest';
import { openRoom, screen, viewOf, type Chatter } from './support/world.ts';

function named({ events }: Chatter): readonly string[] {
  return events.flatMap((event) => (event.type === 'trouble' ? (event.messages ?? []) : []));
}

function gapCount({ events }: Chatter): number {
  return events.filter((event) => event.type === 'trouble' && event.code === 'MESSENGER_GAP').length;
}

describe.each([
  ['fifo', ['bob', 'ann']],
  ['isis', ['bob', 'ann']],
  ['total', ['bob', 'ann']],
  ['total', ['ann', 'bob']],
] as const)('in the order %s of %j, ann', (order, names) => {
  async function cutOff(from = ['bob', 'tracker']) {
    const room = await openRoom();
    await room.gather('tea', names, { order });
    const [ann, bob] = [room.chatter('ann'), room.chatter('bob')];
    ann.messenger.send('tea', 'before');
    await room.world.run(1_000);
    for (const other of from) {
      room.world.network.cut({ from: 'ann', to: other });
      room.world.network.cut({ from: other, to: 'ann' });
    }
    ann.messenger.send('tea', 'at four');
    const healAfter = async (ms: number): Promise<void> => {
      await room.world.run(ms);
      room.world.network.heal();
      await room.world.run(20_000);
    };
    return { room, ann, bob, healAfter };
  }

  test('is told nothing after a short cut, because her line arrives', async () => {
    const { ann, bob, healAfter } = await cutOff();
    await healAfter(2_000);
    expect([named(ann), gapCount(ann), screen(bob, 'tea')]).toEqual([[], 0, ['ann: before', 'ann: at four']]);
  });

  test.each([15_000, 90_000])('learns of her line and her gap after a cut of %i ms', async (ms) => {
    const { ann, bob, healAfter } = await cutOff();
    for (const text of ['hello?', 'hello?']) bob.messenger.send('tea', text);
    await healAfter(ms);
    expect([named(ann), gapCount(ann), named(bob), gapCount(bob)]).toEqual([['at four'], 1, [], 0]);
    expect(screen(ann, 'tea').filter((line) => line !== 'ann: at four')).toEqual(screen(bob, 'tea'));
  });

  test('learns of both if all others have left before she returns', async () => {
    const { room, ann, bob, healAfter } = await cutOff();
    await room.until(() => viewOf(bob, 'tea').length === 1, 'ann is out');
    await room.settle(bob.messenger.close());
    await healAfter(5_000);
    expect([named(ann), gapCount(ann), viewOf(ann, 'tea')]).toEqual([['at four'], 1, ['ann']]);
  });

  test('learns of her line when she leaves', async () => {
    const { room, ann } = await cutOff(['bob']);
    await room.settle(ann.messenger.leave('tea'));
    expect(named(ann)).toEqual(['at four']);
  });

  test('learns at `close` also of lines that wait for the rate limit', async () => {
    const { room, ann } = await cutOff();
    const lines = Array.from({ length: 300 }, (_, index) => `${index}`.padEnd(4_000, 'x'));
    for (const line of lines) ann.messenger.send('tea', line);
    const { unsettled, ordering } = ann.messenger.group('tea');
    expect([unsettled, ordering.unsettled < unsettled]).toEqual([301, true]);
    await room.settle(ann.messenger.close());
    expect(named(ann)).toEqual(['at four', ...lines]);
  });
});

test.each(['kick', 'policy'] as const)('a member learns of a line that a %s overtakes', async (how) => {
  const room = await openRoom();
  await room.gather('tea', ['bob', 'ann'], { order: 'total' });
  room.world.network.cut({ from: 'ann', to: 'bob' });
  room.chatter('ann').messenger.send('tea', 'wait');

  const { tracker } = room.chatter('bob').messenger;
  if (how === 'kick') await room.settle(tracker.request('kick', { group: 'tea', nick: 'ann' }));
  else await room.settle(tracker.request('policy', { group: 'tea', moderated: true }));
  await room.world.run(100);
  room.world.network.heal();
  await room.world.run(15_000);
  expect([named(room.chatter('ann')), screen(room.chatter('bob'), 'tea')]).toEqual([['wait'], []]);
});

test('a sequencer that returns shows each message once, although the group has given them other numbers', async () => {
  const room = await openRoom();
  await room.gather('tea', ['ann', 'bob', 'eve'], { order: 'total' });
  const [ann, bob] = [room.chatter('ann'), room.chatter('bob')];
  for (const to of ['bob', 'eve', 'tracker']) room.world.network.cut({ from: 'ann', to });
  ann.messenger.send('tea', 'alone');
  bob.messenger.send('tea', 'one');
  await room.world.run(15_000);
  bob.messenger.send('tea', 'two');
  room.world.network.heal();
  await room.world.run(20_000);
  expect(screen(ann, 'tea')).toEqual(['ann: alone', 'bob: one', 'bob: two']);
});

test.each([
  ['fifo', 'their old ids', 2_000],
  ['total', 'new ids', 70_000],
] as const)(
  'in %s order, both sides of a split read what they have missed, if two return with %s',
  async (order, _, ms) => {
    const room = await openRoom();
    await room.gather('tea', ['ann', 'bob', 'eve'], { order });
    const [ann, bob] = [room.chatter('ann'), room.chatter('bob')];
    bob.messenger.send('tea', 'before');
    await room.world.run(1_000);
    room.world.network.partition(['bob', 'eve']);
    await room.until(() => viewOf(ann, 'tea').length === 1 && viewOf(bob, 'tea').length === 2, 'two sides');

    bob.messenger.send('tea', 'milk?');
    for (let count = 0; count < 160; count++) ann.messenger.send('tea', `${count}`); // more than her history keeps
    await room.world.run(ms);
    room.world.network.heal();
    await room.world.run(15_000);

    expect([gapCount(ann) > 0, gapCount(bob), screen(bob, 'tea').at(-1)]).toEqual([true, 1, 'ann: 159']);
    expect(screen(ann, 'tea').filter((line) => line.startsWith('bob'))).toEqual(['bob: before', 'bob: milk?']);
  },
);
