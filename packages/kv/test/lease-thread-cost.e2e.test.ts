// What a process tells the thread that keeps its lease. These tests start a thread, but it never has to renew.
import { MessagePort } from 'node:worker_threads';
import { expect, onTestFinished, test, vi } from 'vitest';
import { LeaseThread } from '../src/client/lease-thread.ts';

function startThread() {
  const over = new AbortController();
  const posts = vi.spyOn(MessagePort.prototype, 'postMessage');
  onTestFinished(() => {
    over.abort();
    posts.mockRestore();
  });
  const thread = new LeaseThread({
    route: { module: new URL('../src/http/lease-route.ts', import.meta.url).href, target: () => undefined },
    id: 1n,
    ttlMs: 600_000,
    ageMs: () => 0,
    onFailure() {},
    signal: over.signal,
  });
  return { thread, posts };
}

test.each([200, 2_000])('among %i running jobs, a start and an end post less than 1,000 bytes', (count) => {
  const { thread, posts } = startThread();
  for (let at = 0; at < count; at++) thread.keep({ name: `the job tenant-${at}`, limitMs: 120_000 });
  posts.mockClear();
  thread.keep({ name: 'the job report', limitMs: 120_000 })();
  expect(posts).toHaveBeenCalledTimes(2);
  expect(JSON.stringify(posts.mock.calls).length).toBeLessThan(1_000);
});

test('the thread knows the longest limit of the remaining work, and the first ten names', () => {
  const { thread, posts } = startThread();
  const lastWork = (): unknown => (posts.mock.lastCall as [{ readonly work: unknown }])[0].work;
  const endShort = thread.keep({ name: 'short', limitMs: 1_000 });
  const [endFirst, endSecond] = ['first', 'second'].map((name) => thread.keep({ name, limitMs: 9_000 }));
  endFirst?.();
  endFirst?.();
  expect(lastWork()).toEqual({ limitMs: 9_000, names: 'short and second' });
  endSecond?.();
  expect(lastWork()).toEqual({ limitMs: 1_000, names: 'short' });
  endShort();
  expect(lastWork()).toBeUndefined();

  for (const name of 'abcdefghijkl') thread.keep({ name, limitMs: name === 'l' ? 5_000 : 1_000 });
  expect(lastWork()).toEqual({
    limitMs: 5_000,
    names: 'a and b and c and d and e and f and g and h and i and j and 2 more',
  });
});
