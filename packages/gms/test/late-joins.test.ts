import { scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import type { GroupMessage } from '../src/protocol/messages.ts';
import { judge, wholeRing } from './support/small.ts';
import { addressOf, groupWorld, joinAll } from './support/world.ts';

test('a join request that arrives late through another member does not exclude the new member', async () => {
  const excluded: string[] = [];
  for (let seed = 1; seed <= scaled(20); seed++) {
    const w = groupWorld(['a', 'b', 'c'], () => ({ config: { joinRetryMs: 30 } }), seed);
    await joinAll(w);
    w.network.set({ delay: { medianMs: 12, sigma: 0.6 } });
    w.addNode('d');
    const late = w.node('d');
    late.on('excluded', () => excluded.push(`seed ${seed}`));
    const joined = late.join([addressOf(w, 'b'), addressOf(w, 'c'), addressOf(w, 'a')]);
    await w.runUntil(() => late.status === 'joined', { withinMs: 20_000 });
    await joined;
    await w.run(1_000);
  }
  expect(excluded).toEqual([]);
});

// Seeds 6668 and 7245 of `npm run soak -- seeds gms`.
test.each([
  { receiver: 'n1', newcomers: [] },
  { receiver: 'n2', newcomers: [] },
  { receiver: 'n1', newcomers: ['n5'] },
  { receiver: 'n2', newcomers: ['n5'] },
])('an old join request to $receiver changes no view (later members: $newcomers)', ({ receiver, newcomers }) => {
  const ring = wholeRing(3);
  const delayed: GroupMessage[] = [];
  ring.loses = (_, message) => message.kind === 'join' && delayed.length === 0 && delayed.push(message) > 0;
  for (const name of ['n4', ...newcomers]) {
    ring.start(name, [receiver]);
    expect(ring.runUntil(() => ring.isWhole(), 5_000)).toBe(true);
  }
  ring.runFor(2_000);
  const { machine, member } = ring.peer('n4');
  const { view } = machine;

  ring.send(receiver, { type: 'message', from: member.address, message: delayed[0] as GroupMessage });
  ring.runFor(2_000);

  expect(machine.view).toEqual(view);
  expect(judge(ring)).toEqual([]);
});

test('a member that has dropped out joins again, although the others still have it in their view', () => {
  const ring = wholeRing(3, { config: { joinerBytesMax: 65_536 } });
  ring.loses = (_, message) => message.kind === 'state-head';
  ring.start('n4', ['n2']);
  ring.runFor(500);
  for (let count = 0; count < 2_000; count++) ring.post('n1');
  expect(ring.runUntil(() => ring.counters['gms.start-over'] === 1, 2_000)).toBe(true);
  // Older releases do not respond to the `install` of a view that they have dropped out of.
  const viewId = ring.peer('n1').machine.view?.id;
  ring.loses = (_, message) => message.kind === 'install' && message.proposal.epoch === viewId;

  expect(ring.runUntil(() => ring.isWhole(), 2_000)).toBe(true);
  expect(judge(ring)).toEqual([]);
});
