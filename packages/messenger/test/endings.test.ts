// A member ends in each way, at each step of a join and of a view change. The others keep their messages, and talk on
// long before the tracker would notice a crash.
import { endings, stepMs, type Ending } from '@grp/testkit/endings';
import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import type { Messenger } from '../src/index.ts';
import { openRoom, screen, viewOf, type Room } from './support/world.ts';

const orders = ['fifo', 'total', 'isis'] as const;
const lastStep = 16;
const ignore = (): void => {};

async function end(room: Room, messenger: Messenger, way: Ending['way']): Promise<void> {
  if (way === 'close') return room.settle(messenger.close());
  if (messenger.groups().length === 0) return; // its join was cancelled in time

  const aborting = new AbortController();
  const options = { signal: aborting.signal, ...(way === 'short timeout' && { timeoutMs: 1 }) };
  const left = messenger.leave('tea', '', options).catch(ignore);
  if (way === 'abort') {
    // After an earlier abort, it would simply stay a member.
    await room.until(() => messenger.tracker.group('tea') === undefined, 'the leave is under way');
    aborting.abort();
  }
  return room.settle(left);
}

async function play({ way, phase, size, who, step }: Ending, order: (typeof orders)[number]) {
  const room = await openRoom({ network: { delay: stepMs } });
  const of = (name: string): Messenger => room.chatter(name).messenger;
  const names = ['ann', 'bob', 'cat'].slice(0, size);
  const [ender, last] = [names[who], names.at(-1)] as [string, string];
  const hasJoiner = phase === 'join' || way === 'cancelled join';
  const elders = hasJoiner ? names.slice(0, -1) : names;
  await room.gather('tea', phase === 'join' ? elders : [...elders, 'dan'], { order });
  if (hasJoiner) await room.add(last);
  of('ann').send('tea', 'before');
  await room.world.run(1_000);

  const cancelling = new AbortController();
  const joined = hasJoiner ? of(last).join('tea', { signal: cancelling.signal }).catch(ignore) : undefined;
  if (phase === 'view change') void of('dan').leave('tea');
  await room.world.run(step * stepMs);

  if (way === 'cancelled join') cancelling.abort();
  // Only a member can leave. That includes one whose join was faster than its cancellation.
  if (joined !== undefined && ender === last && way !== 'close') await room.settle(joined);
  const speakers = names.filter((name) => of(name).groups().length > 0);
  for (const name of speakers) of(name).send('tea', 'during');
  await end(room, of(ender), way);
  await room.world.run(1_000);

  const staying = names.filter((name) => name !== ender);
  for (const name of staying) of(name).send('tea', 'after');
  await room.world.run(1_000);
  return { room, ender, staying, speakers, hasElder: staying.some((name) => elders.includes(name)) };
}

// The long run has each row with each order. The short one takes every 13th of these, which covers all kinds of rows.
const rows = endings(lastStep)
  .flatMap((ending) => orders.map((order) => ({ ...ending, order })))
  .filter((_, index) => isLong || index % 13 === 0);

test.each(rows)('$order: $way of member $who of $size at step $step of a $phase harms no other', async (row) => {
  const { room, ender, staying, speakers, hasElder } = await play(row, row.order);
  const wanted = staying.flatMap((name) => [`${name}: after`, ...(speakers.includes(name) ? [`${name}: during`] : [])]);
  if (hasElder) wanted.push('ann: before');

  const screens = staying.map((name) => screen(room.chatter(name), 'tea'));
  const [first = []] = screens;
  expect(staying.map((name) => viewOf(room.chatter(name), 'tea'))).toEqual(staying.map(() => staying));
  expect(first).toEqual(expect.arrayContaining(wanted));
  expect(new Set(first).size).toBe(first.length);
  expect(new Set(screens.map((lines) => String(row.order === 'fifo' ? lines.toSorted() : lines))).size).toBe(1);

  const isReported = room
    .chatter(ender)
    .events.some((event) => event.type === 'trouble' && event.messages?.includes('during'));
  const isLost = hasElder && speakers.includes(ender) && !first.includes(`${ender}: during`);
  expect(isLost && !isReported).toBe(false);
});
