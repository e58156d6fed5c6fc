import { scaled } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { checkOutage, type MemberHistory, type SentMessage } from './support/outage-checker.ts';
import { runOutage } from './support/outages.ts';

test.each(Array.from({ length: scaled(12) }, (_, index) => index + 13))(
  'further faults in an outage of the tracker lose nothing in silence, seed %i',
  async (seed) => expect((await runOutage(seed)).violations).toEqual([]),
);

test.each([
  ['a second replay repeats no message that waits for the first', 486],
  ['a member that the others have removed returns after a restart of the tracker', 981],
  ['a replay repeats no old message that has another number on the other side', 636],
])('%s', async (_, seed) => expect((await runOutage(seed, 'messenger')).violations).toEqual([]));

test.each<[string, Partial<SentMessage>, Partial<MemberHistory>, Partial<MemberHistory>]>([
  ['silent', {}, {}, { delivered: [], gapsAt: [1] }],
  ['refused', { isRefused: true }, {}, {}],
  ['settled', { settled: { at: 6 } }, { reported: ['tea'] }, {}],
  ['settled', { settled: 'pending' }, {}, {}],
  ['stuck', { at: 10 }, {}, { delivered: [], gapsAt: [11] }],
  ['duplicate', {}, {}, { delivered: ['tea', 'tea'] }],
  ['outdated', {}, { outdatedViews: [1] }, {}],
])('the checker finds a history of the kind %s', (kind, message, ann, bob) => {
  const views = [{ number: 1, members: ['ann', 'bob'], at: 1 }];
  const common = {
    views,
    delivered: ['tea'],
    reported: [],
    gapsAt: [],
    outdatedViews: [],
    removedAfter: 0,
    isCrashed: false,
  };
  const histories = [
    { ...common, name: 'ann', sent: [{ text: 'tea', at: 5, isRefused: false, ...message }], ...ann },
    { ...common, name: 'bob', sent: [], ...bob },
  ];
  expect(checkOutage(histories, 10).violations).toEqual([expect.stringMatching(`^${kind}:`)]);
});
