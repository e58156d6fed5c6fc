import type { Address } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { PublicAddress } from '../src/public-address.ts';

test("a peer's report replaces a guess immediately, but another report only after five seconds", () => {
  const clock = new ManualClock();
  const announced: string[] = [];
  const tracker = {
    state: 'ready',
    request: async (_: string, { reflexive }: { reflexive: string }) => void announced.push(reflexive),
  };
  const address = new PublicAddress('10.0.0.1:7948' as Address, tracker as never, clock);
  const seenAt = (port: number): Address => `203.0.113.5:${port}` as Address;

  address.onSeenByTracker(seenAt(50_000));
  address.onSeenByPeer(seenAt(1));
  clock.advanceSync(4_999);
  address.onSeenByPeer(seenAt(2));
  clock.advanceSync(1);
  address.onSeenByPeer(seenAt(3));
  address.onSeenByTracker(seenAt(50_001)); // a guess does not replace a report for the same host
  expect(announced.splice(0)).toEqual([seenAt(7_948), seenAt(1), seenAt(3)]);

  address.reset();
  address.onSeenByTracker(seenAt(50_002));
  expect(announced).toEqual([seenAt(7_948)]);
});
