import { expect, onTestFinished, test, vi } from 'vitest';
import { namingCaller } from '../src/edge/calls.ts';

const outcomes = Object.entries({ succeed: () => Promise.resolve(), fail: () => Promise.reject(new Error('closed')) });

function watchTurn(): { hasEnded: boolean } {
  const turn = { hasEnded: false };
  setImmediate(() => (turn.hasEnded = true));
  return turn;
}

test.each(outcomes)('a loop of calls that %s at once lets the event loop run', async (_, work) => {
  const turn = watchTurn();
  for (let count = 0; count < 5_000 && !turn.hasEnded; count++) await namingCaller(undefined, work).catch(() => {});
  expect(turn.hasEnded).toBe(true);
});

test.each(outcomes)('calls that %s together are not delayed', async (_, work) => {
  await new Promise(setImmediate);
  const turn = watchTurn();
  await Promise.allSettled(Array.from({ length: 3_000 }, () => namingCaller(undefined, work)));
  expect(turn.hasEnded).toBe(false);
});

test('a loop continues under fake timers that were there before the module', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  vi.resetModules();
  const fresh = await import('../src/edge/calls.ts');
  for (let count = 0; count < 5_000; count++) await fresh.namingCaller(undefined, () => {});
  expect(vi.getTimerCount()).toBe(0);
});
