import { churn } from '@grp/testkit/churn';
import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { Pool } from './support/pool.ts';

test('members come and go beside one that stays, and every fifth ends without a leave', async () => {
  const membersMax = isLong ? 500 : 20;
  const pool = await new Pool(1, { config: { membersMax } }).start('a');
  const { world } = pool;
  const stayer = world.node('a');
  const heard = new Set<string>();
  const ends = { down: 0, leave: 0 };
  stayer.on('user-event', ({ name }) => heard.add(name));
  const live = new Set<string>();
  stayer.on('join', ({ member }) => live.add(member.name));
  for (const type of ['down', 'leave'] as const) {
    stayer.on(type, ({ member }) => {
      ends[type]++;
      live.delete(member.name);
    });
  }

  await churn({
    world,
    join: (guests) => guests.forEach((name) => void pool.join(name, ['a'])),
    // Guests that join at the same moment hear of each other by gossip, whose time is random. `hasHeard` waits for that.
    hasJoined: (guests) => guests.every((name) => pool.isWhole(['a', name])),
    talk: (guests) => ['a', ...guests].forEach((name) => world.node(name).sendEvent(name)),
    hasHeard: (guests) => guests.every((name) => heard.has(name)) && pool.isWhole(guests),
    leave: (name) => (/[05]$/.test(name) ? world.node(name).close() : world.node(name).leave()),
    haveLeft: () => live.size === 0,
    tables: () => ({
      members: { size: stayer.members().length, max: membersMax },
      broadcasts: { size: stayer.health().broadcastsQueued, max: 32 },
    }),
    idleDatagramsMax: 30, // one ping to a failed member in each healIntervalMs
  });

  const guests = world.names.length - 1;
  expect(ends).toEqual({ down: guests / 5, leave: (4 * guests) / 5 });
}, 600_000);
