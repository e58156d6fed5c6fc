import type { Setback } from '@grp/core/internal';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { SendWindow } from '../src/client/send-window.ts';

const { signal } = new AbortController();
const refusal: Setback = { type: 'setback', outcome: 'refused', problem: 'not the leader' };

test('the window begins with 8 KiB, grows with responses, and shrinks in a second without any', () => {
  const clock = new ManualClock();
  const window = new SendWindow(clock);
  const roundTrip = (): number => {
    let count = 0;
    while (window.enter(4_096, signal) === undefined) count++;
    window.turnAway(refusal);
    window.leave(count * 4_096, true);
    return count;
  };
  expect(Array.from({ length: 5 }, roundTrip)).toEqual([2, 2, 4, 8, 16]);
  clock.advanceSync(1_000);
  expect(roundTrip()).toBe(2);
});

test('a waiting request is sent in its turn, unless it is cancelled or turned away', async () => {
  const window = new SendWindow(new ManualClock());
  const cancelled = new AbortController();
  const turns = [signal, cancelled.signal, signal, signal].map(async (own) => window.enter(10_000, own));
  cancelled.abort();
  window.leave(10_000, false);
  window.turnAway(refusal);
  expect(await Promise.all(turns)).toMatchObject([undefined, { outcome: 'unreached' }, undefined, refusal]);
});
