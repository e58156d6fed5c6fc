import { expect, test } from 'vitest';
import { stopText } from '../src/live/stop-text.ts';

const vote = { of: 'kv', against: 'stop', reason: 'kv would lose its majority', waitMs: null } as const;
const copies = { of: 'dfs', against: 'discard-disk', reason: '3 files have no other copy', waitMs: 20_000 } as const;

test.each([
  [[], 'It may be stopped, and its disk may be given up.'],
  [[copies], 'It may be stopped, but keep its disk: 3 files have no other copy. Wait about 20 s.'],
  [[vote, copies], 'Do not stop it now: kv would lose its majority.'],
] as const)('the line about a stop names what is in its way (%#)', (obstacles, text) => {
  const mayStop = !obstacles.some(({ against }) => against === 'stop');
  expect(stopText({ mayStop, mayDiscardDisk: obstacles.length === 0, obstacles: [...obstacles] })).toBe(text);
});

test('a node that has ended is not said to be stoppable', () => {
  const check = { mayStop: true, mayDiscardDisk: false, obstacles: [copies] };
  expect(stopText(check, { hasEnded: true })).toMatch(/^It does not run\. Keep its disk: 3 files/);
});

test('a node that cannot tell never says yes', () => {
  expect(stopText(undefined)).toBe('It is not known whether it may be stopped.');
});
