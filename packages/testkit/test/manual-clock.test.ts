import { expect, test } from 'vitest';
import { ManualClock } from '../lib/manual-clock.ts';

test('timers run by their time and then in their order, also those that a promise sets on the way', async () => {
  const clock = new ManualClock();
  const ran: string[] = [];
  const note = (name: string) => () => void ran.push(`${name} at ${clock.now()}`);
  clock.wakeAt(20, note('first'));
  clock.wakeAt(20, note('second'));
  clock.wakeAt(10, () => void Promise.resolve().then(() => clock.wakeAt(15, note('later'))));
  clock.wakeAt(12, note('cancelled'))();
  clock.wakeAt(31, note('too late'));
  await clock.advance(30);
  expect(ran).toEqual(['later at 15', 'first at 20', 'second at 20']);
  expect([clock.now(), clock.pendingCount]).toEqual([30, 1]);
});
