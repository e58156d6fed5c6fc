import { Keyring } from '@grp/core';
import { seededRandom } from '@grp/sim/internal';
import { nodeAead } from '@grp/transport-udp';
import { expect, test } from 'vitest';
import { openRoom, screen, type Room } from './support/world.ts';

/** Adds a member of the group tea. Each of its keys consists of one repeated byte. */
async function enter(room: Room, name: string, bytes: number | number[] | undefined, insecure = false) {
  const keys = bytes === undefined ? undefined : [bytes].flat().map((byte) => new Uint8Array(32).fill(byte));
  const keyring = keys && new Keyring({ aead: nodeAead(), random: seededRandom(1).fork(name), keys });
  const chatter = await room.add(name, { keyring, insecure });
  await room.settle(chatter.messenger.join('tea'));
  return chatter;
}

test('the tracker refuses outsiders, so that they cannot hold up the channel', async () => {
  const room = await openRoom();
  const ann = await enter(room, 'ann', [1, 3]);
  await expect(enter(room, 'eve', undefined)).rejects.toMatchObject({ code: 'TRACKER_GROUP_KEY' });
  await expect(enter(room, 'joe', 2)).rejects.toMatchObject({ code: 'TRACKER_GROUP_KEY' });
  const bob = await enter(room, 'bob', [3, 1]);
  ann.messenger.send('tea', 'hello');
  await room.until(() => screen(bob, 'tea').length === 1, 'bob reads', 1_000);
});

test.each([undefined, 2])("a key holder's join of an open channel fails if its founder has the key %s", async (key) => {
  const room = await openRoom();
  await enter(room, 'eve', key, true);
  await expect(enter(room, 'ann', 1)).rejects.toMatchObject({ code: 'MESSENGER_OTHER_KEY' });
  expect(room.chatter('ann').messenger.groups()).toEqual([]);
});

test('members with the same key talk through the tracker, which relays nothing readable', async () => {
  const room = await openRoom();
  const ann = await enter(room, 'ann', 1);
  ann.messenger.send('tea', 'the secret plan');
  const bob = await enter(room, 'bob', 1);
  room.world.network.cut({ from: 'ann', to: 'bob' });
  const relayed: Uint8Array[] = [];
  bob.messenger.tracker.on('relay', ({ payload }) => void relayed.push(payload));
  await room.until(() => screen(bob, 'tea').length === 1, 'bob has the history');
  ann.messenger.send('tea', 'another secret');
  await room.until(() => screen(bob, 'tea').length === 2, 'bob reads the message');
  expect(bob.messenger.group('tea').peers[0]?.path).toBe('relay');
  expect(relayed).not.toEqual([]);
  expect(Buffer.concat(relayed).includes('secret')).toBe(false);
});

test('somebody without a key neither reads nor writes in an open channel, and leaves so that it continues', async () => {
  const room = await openRoom();
  const [ann, bob] = [await enter(room, 'ann', 1, true), await enter(room, 'bob', 1)];
  ann.messenger.send('tea', 'before');
  await room.until(() => screen(bob, 'tea').length === 1, 'bob reads');
  const eve = await enter(room, 'eve', undefined);
  eve.messenger.send('tea', 'from outside');
  ann.messenger.send('tea', 'meanwhile');
  await room.world.run(60_000);
  expect(screen(bob, 'tea')).toEqual(['ann: before', 'ann: meanwhile']);
  expect(screen(eve, 'tea')).toEqual([]);
  expect(eve.events).toContainEqual(expect.objectContaining({ type: 'removed', text: expect.stringContaining('key') }));
  expect([ann, bob, eve].map(({ messenger }) => messenger.groups().length)).toEqual([1, 1, 0]);
});

test('an outsider who stays is reported once, and a ban frees the channel', async () => {
  const room = await openRoom();
  const ann = await enter(room, 'ann', 1, true);
  const eve = await room.add('eve', { config: { silentMs: 600_000 } });
  await room.settle(eve.messenger.join('tea'));
  ann.messenger.send('tea', 'meanwhile');
  await room.world.run(60_000);
  expect(ann.events.filter(({ type }) => type === 'trouble')).toMatchObject([{ code: 'MESSENGER_OTHER_KEY' }]);
  await room.settle(ann.messenger.tracker.request('ban', { group: 'tea', nick: 'eve' }));
  await room.until(() => screen(ann, 'tea').length === 1, 'the channel continues');
  expect(screen(eve, 'tea')).toEqual([]);
});
