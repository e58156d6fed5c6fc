import { below, chance, pick } from '@grp/core/internal';
import { seededRandom } from '@grp/sim/internal';
import { scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { messagesOf, openRoom, viewOf, type Room } from './support/world.ts';

const names = ['ann', 'bob', 'eve', 'joe', 'kim'];

/** Faults from a seed: deaths of at most two members, of the tracker, cuts between members, while everybody talks. */
async function badDay(seed: number): Promise<{ room: Room; living: readonly string[] }> {
  const random = seededRandom(seed).fork('day');
  const room = await openRoom({ seed, network: { loss: below(random, 20) / 100, duplication: 0.05 } });
  await room.gather('tea', names, { order: seed % 4 === 3 ? 'isis' : 'total' });
  const dead = new Set<string>();
  for (let step = 0; step < 60; step++) {
    const living = names.filter((name) => !dead.has(name));
    for (const name of living) if (chance(random, 0.7)) say(room, name, `${name} ${step}`);
    if (chance(random, 0.05) && dead.size < 2) {
      const victim = pick(random, living) as string;
      room.world.crash(victim);
      dead.add(victim);
    }
    if (chance(random, 0.08)) {
      if (room.world.state('tracker') === 'running') room.world.crash('tracker');
      else room.world.restart('tracker');
    }
    if (chance(random, 0.05)) {
      const from = pick(random, living) as string;
      const to = pick(random, living) as string;
      room.world.network.cut({ from, to });
    }
    if (chance(random, 0.1)) room.world.network.heal();
    await room.world.run(below(random, 400));
  }
  room.world.network.heal();
  if (room.world.state('tracker') !== 'running') room.world.restart('tracker');
  return { room, living: names.filter((name) => !dead.has(name)) };
}

function say(room: Room, name: string, text: string): void {
  try {
    room.chatter(name).messenger.send('tea', text);
  } catch {
    // between two sessions it is in no group
  }
}

/** Days that once went wrong stay here. */
const regressions = [60];

test.each([...Array.from({ length: scaled(12) }, (_, index) => index + 1), ...regressions])(
  'a bad day, seed %i: the living end in one view with one order',
  async (seed) => {
    const { room, living } = await badDay(seed);
    const isCalm = (): boolean =>
      living.every(
        (name) =>
          viewOf(room.chatter(name), 'tea').length === living.length &&
          room.chatter(name).messenger.groups()[0]?.status === 'active' &&
          room.chatter(name).messenger.groups()[0]?.reached === living.length - 1,
      );
    await room.until(isCalm, 'one view of the living', 120_000);
    for (const name of living) say(room, name, `${name} at last`);
    const hasLast = (name: string): boolean =>
      messagesOf(room.chatter(name), 'tea').filter(({ text }) => text.endsWith('at last')).length === living.length;
    await room.until(() => living.every(hasLast), 'the last words of all', 60_000);
    // One place, one message: also for those that were away and have read some of it as replay, or missed some.
    const places = new Map<string, string>();
    for (const name of living) {
      const messages = messagesOf(room.chatter(name), 'tea');
      for (const { sequence, view, fromId, text } of messages) {
        const place = `${view} ${sequence}`;
        expect(places.get(place) ?? `${fromId} ${text}`).toBe(`${fromId} ${text}`);
        places.set(place, `${fromId} ${text}`);
      }
      const own = messages.filter(({ isReplay }) => !isReplay).map(({ sequence }) => sequence);
      expect(own).toEqual([...new Set(own)].toSorted((one, other) => one - other));
    }
    expect(places.size).toBeGreaterThan(living.length);
  },
  60_000,
);
