// Paths and the history wait while bytes arrive, but not for a silent member, nor for a slow one beside a fast one.
import { systemClock, type Address } from '@grp/core';
import type { TrackerClient } from '@grp/tracker';
import { describe, expect, test } from 'vitest';
import { Relay } from '../src/relay.ts';
import { openRoom, screen, type Chatter, type Room } from './support/world.ts';

const lostPaths = ({ events }: Chatter): number =>
  events.filter((event) => event.type === 'path' && event.path === 'none').length;
const troubles = ({ events }: Chatter): string[] =>
  events.flatMap((event) => (event.type === 'trouble' ? [event.code] : []));

describe('the history of 100 KB', () => {
  /** `setUp` slows the network before `dan` joins. */
  async function joinLate(elders: readonly string[], setUp: (room: Room) => void) {
    const room = await openRoom();
    await room.gather('tea', elders);
    for (let count = 0; count < 50; count++) room.chatter('ann').messenger.send('tea', `${count} `.padEnd(2_000, 'x'));
    await room.world.run(500);
    const dan = await room.add('dan');
    setUp(room);
    await room.settle(dan.messenger.join('tea'));
    return { room, dan };
  }

  test.each([125_000, 16_000, 8_000])('arrives at %i bytes per second, before new messages', async (bandwidth) => {
    const { room, dan } = await joinLate(['ann', 'bob', 'cat'], ({ world }) =>
      world.network.set({ bandwidth, delay: 10 }, { to: 'dan' }),
    );
    dan.messenger.send('tea', 'new');
    await room.until(() => screen(dan, 'tea').length > 0, 'dan reads', 60_000);
    expect(screen(dan, 'tea').indexOf('dan: new')).toBe(50);
    expect([troubles(dan), lostPaths(dan)]).toEqual([[], 0]);
  });

  const slowAnn = ({ world }: Room): void => world.network.set({ bandwidth: 8_000 }, { from: 'ann', to: 'dan' });

  test('comes from the second member if the first one is slow', async () => {
    const { room, dan } = await joinLate(['ann', 'bob'], slowAnn);
    await room.world.run(2_000);
    expect(screen(dan, 'tea')).toHaveLength(50);
  });

  test('is not replaced by the empty one of a member that joins at the same time', async () => {
    const room = await openRoom({ network: { delay: 10 } });
    await room.gather('tea', ['ann']);
    for (let count = 0; count < 50; count++) room.chatter('ann').messenger.send('tea', `${count} `.padEnd(2_000, 'x'));
    const late = [await room.add('bob'), await room.add('cat')];
    room.world.network.set({ bandwidth: 40_000 }, { from: 'ann' });
    await room.settle(Promise.all(late.map(({ messenger }) => messenger.join('tea'))));
    await room.world.run(8_000);
    expect(late.map((one) => screen(one, 'tea').length)).toEqual([50, 50]);
  });

  test('is reported as missing if its sender falls silent', async () => {
    const { room, dan } = await joinLate(['ann'], slowAnn);
    dan.messenger.send('tea', 'new');
    await room.world.run(3_000);
    room.world.crash('ann');
    await room.until(() => screen(dan, 'tea').length > 0, 'dan reads', 12_000);
    expect([screen(dan, 'tea'), troubles(dan)]).toEqual([['dan: new'], ['MESSENGER_NO_HISTORY']]);
  });
});

test('on a fast line, a pasted text of 50 KB needs no second round trip', async () => {
  const room = await openRoom({ network: { delay: 20 } });
  await room.gather('tea', ['ann', 'bob'], { order: 'fifo' });
  await room.world.run(2_000);
  for (let count = 0; count < 50; count++) room.chatter('ann').messenger.send('tea', `${count} `.padEnd(1_000, 'x'));
  await room.world.run(39);
  expect(screen(room.chatter('bob'), 'tea')).toHaveLength(50);
});

test.each([10, 60])(
  'at a delay of %i ms, a pasted text passes the relay to nine members, and no path is dropped',
  async (delay) => {
    const room = await openRoom({ network: { delay } });
    const ann = await room.add('ann', { defer: queueMicrotask });
    await room.settle(ann.messenger.join('tea'));
    const others: Chatter[] = [];
    for (const letter of 'abcdefghj') {
      const one = await room.add(`p${letter}`);
      room.world.network.cut({ from: 'ann', to: one.messenger.nick });
      await room.settle(one.messenger.join('tea'));
      others.push(one);
    }
    await room.world.run(5_000);
    for (let count = 0; count < 1_000; count++) ann.messenger.send('tea', `${count} `.padEnd(80, 'x'));
    await room.world.run(30_000);
    expect(others.map((one) => screen(one, 'tea').length)).toEqual(others.map(() => 1_000));
    expect([ann, ...others].flatMap((one) => lostPaths(one) || [])).toEqual([]);
  },
);

test('beyond 64 datagrams under way, the relay keeps 64 for each member, and serves them in turn', async () => {
  const sent: string[] = [];
  const tracker = { state: 'ready', relay: async (_: string, peer: string) => void sent.push(peer) };
  const relay = new Relay(tracker as unknown as TrackerClient, systemClock(), () => 'tea');
  for (const peer of 'ab') for (let count = 0; count < 200; count++) relay.send(peer as Address, Uint8Array.of(1));
  await expect.poll(() => sent.join('')).toBe('a'.repeat(64) + 'ab'.repeat(64));
});
