import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { runClub } from './support/club.ts';
import { openRoom, screen } from './support/world.ts';

test.each(Array.from({ length: isLong ? 60 : 1 }, (_, index) => index + 1))(
  'members, roles, settings and readers are those of the model, seed %i',
  async (seed) => expect(await runClub(seed, 8)).toBeGreaterThan(0),
);

test('without the tracker, members meet again with expired tickets', async () => {
  const { world, gather, chatter } = await openRoom({ tracker: { ticketMs: 10_000 } });
  await gather('tea', ['ann', 'bob']);
  world.crash('tracker');
  world.network.partition(['bob']);
  await world.run(12_000);
  world.network.heal();
  chatter('ann').messenger.send('tea', 'hello');
  await world.run(10_000);
  expect(screen(chatter('bob'), 'tea')).toEqual(['ann: hello']);
});

test.each([
  ['Tea', 'fifo'],
  ['tea', 'total'],
] as const)('a member returns to a channel that a newcomer has created again as %s with %s', async (name, order) => {
  const { world, gather, chatter } = await openRoom();
  await gather('tea', ['ann']);
  world.network.partition(['ann']);
  world.restart('tracker', { disk: 'empty' });
  await gather(name, ['bob'], { order });
  world.network.heal();
  await world.run(15_000);
  chatter('ann').messenger.send('tea', 'hello');
  await world.run(1_000);
  expect(screen(chatter('bob'), name)).toEqual(['ann: hello']);
});
