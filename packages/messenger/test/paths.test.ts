import { below, chance, sample } from '@grp/core/internal';
import { seededRandom } from '@grp/sim/internal';
import { expect, test } from 'vitest';
import { messengerPort, openRoom, screen, viewOf, type Room } from './support/world.ts';

const names = ['ann', 'bob', 'eve', 'joe'];
const orders = ['total', 'isis', 'fifo'] as const;

/** A group in which the path between two members is broken permanently, in one direction or both. */
async function withBrokenPath(seed: number): Promise<Room> {
  const random = seededRandom(seed).fork('path');
  const room = await openRoom({ seed, network: { loss: below(random, 5) / 100 } });
  await room.gather('tea', names, { order: orders[seed % orders.length] });
  const [from = '', to = ''] = sample(random, names, 2);
  room.world.network.cut({ from, to });
  if (chance(random, 0.7)) room.world.network.cut({ from: to, to: from });
  return room;
}

const viewCount = (room: Room): number =>
  names.flatMap((name) => room.chatter(name).events.filter(({ type }) => type === 'view')).length;

/** Each of these members says something, and all of them read it. */
async function talk(room: Room, talkers: readonly string[]) {
  const views = viewCount(room);
  for (const name of talkers) room.chatter(name).messenger.send('tea', 'hello');
  const read = (): (readonly string[])[] => talkers.map((name) => screen(room.chatter(name), 'tea'));
  await room.until(() => read().every((lines) => lines.length === talkers.length), 'all read all');
  await room.world.run(15_000);
  const isFifo = room.chatter(talkers[0] ?? '').messenger.groups()[0]?.order === 'fifo';
  return { newViews: viewCount(room) - views, isInOrder: isFifo || new Set(read().map(String)).size === 1 };
}

const settled = { newViews: 0, isInOrder: true };
// Seed 2: with one direction cut, frames through the tracker kept the dead direct path in use.
const seeds = [1, 2, 3, 4, 5, 6];

test.each(seeds)('seed %i: one broken path changes no view, because the tracker relays', async (seed) => {
  expect(await talk(await withBrokenPath(seed), names)).toEqual(settled);
});

test.each(seeds)(
  'seed %i: without the tracker, a majority continues without the broken path, and stays',
  async (seed) => {
    const room = await withBrokenPath(seed);
    room.world.crash('tracker');
    await room.world.run(15_000);
    const views = names.map((name) => viewOf(room.chatter(name), 'tea'));
    const [last = []] = views.toSorted((one, other) => one.length - other.length);
    expect(last).toHaveLength(names.length - 1);
    expect(await talk(room, last)).toEqual(settled);
  },
);

test('a group with the order isis agrees on numbers, also without its creator and after a restart of the tracker', async () => {
  const room = await openRoom();
  await room.gather('tea', ['ann'], { order: 'isis' });
  await room.gather('pub', ['kim'], { order: 'total' });
  await room.settle(room.chatter('ann').messenger.close());
  room.world.restart('tracker');
  await room.world.run(1_000);
  for (const name of ['bob', 'eve']) {
    const { messenger } = await room.add(name);
    for (const group of ['tea', 'pub']) await room.settle(messenger.join(group, { order: 'total' }));
  }
  const { messenger } = room.chatter('bob');
  await room.world.run(1_000);
  for (const group of ['tea', 'pub']) messenger.send(group, 'hello');
  await room.world.run(1_000);
  const eve = room.chatter('eve');
  expect([screen(eve, 'tea'), screen(eve, 'pub')]).toEqual([['bob: hello'], ['bob: hello']]);
  expect(eve.messenger.group('tea')).toMatchObject({
    state: { order: 'total', isis: true },
    ordering: { numbers: { agreed: expect.toSatisfy((n: number) => n > 0) } },
  });
  expect(eve.messenger.group('pub').ordering.numbers.agreed).toBe(0);
});

test('members that give addresses which nobody reaches talk directly, at those that the tracker has seen', async () => {
  const room = await openRoom();
  for (const [index, name] of ['ann', 'bob'].entries()) {
    const { messenger } = await room.add(name, { address: `192.168.${index}.20:${messengerPort}` });
    await room.settle(messenger.join('tea'));
  }
  await room.world.run(3_000);
  room.world.crash('tracker');
  room.chatter('ann').messenger.send('tea', 'hello');
  await room.world.run(3_000);
  expect(screen(room.chatter('bob'), 'tea')).toEqual(['ann: hello']);
});

// At 60 ms, the link has a session and the hello is under way.
test.each([40, 50, 60, 70, 80])(
  'a member whose NAT changes its port %i ms into a join gets a direct path',
  async (ms) => {
    const room = await openRoom({ network: { delay: 10 } });
    let isMoved = false;
    const ann = await room.add('ann', {}, (host) => {
      const [before, after] = [host.transport(messengerPort), host.transport(messengerPort + 100)];
      return {
        self: before.self,
        maxPayloadBytes: before.maxPayloadBytes,
        delivery: before.delivery,
        send: (to, payload) => (isMoved ? after : before).send(to, payload),
        onReceive(listener) {
          before.onReceive((from, payload) => void (isMoved || listener(from, payload)));
          return after.onReceive(listener);
        },
        close: () => after.close(),
      };
    });
    await room.gather('tea', ['bob']);
    const joined = ann.messenger.join('tea');
    await room.world.run(ms);
    isMoved = true;
    await room.settle(joined);
    await room.world.run(15_000);
    expect(ann.events.findLast(({ type }) => type === 'path')).toMatchObject({ nick: 'bob', path: 'direct' });
  },
);

test('in FIFO order, a minority talks on without a path to the others', async () => {
  const room = await openRoom();
  await room.gather('tea', names);
  room.world.network.partition(['ann', 'bob']);
  await room.world.run(8_000);
  for (const text of ['one', 'two', 'three']) room.chatter('ann').messenger.send('tea', text);
  await room.world.run(100);
  expect(screen(room.chatter('bob'), 'tea')).toEqual(['ann: one', 'ann: two', 'ann: three']);
});

test.each(orders)(
  'with %s, the last line of a speaker reaches a member that learns of her exit first',
  async (order) => {
    const room = await openRoom();
    await room.gather('tea', ['ann', 'bob', 'eve'], { order });
    const { messenger } = room.chatter('ann');
    await room.settle(messenger.tracker.request('policy', { group: 'tea', moderated: true }));
    room.world.network.cut({ from: 'ann', to: 'eve' });
    messenger.send('tea', 'last');
    await room.settle(messenger.close());
    await room.world.run(1_000);
    expect(['bob', 'eve'].map((name) => screen(room.chatter(name), 'tea'))).toEqual([['ann: last'], ['ann: last']]);
  },
);
