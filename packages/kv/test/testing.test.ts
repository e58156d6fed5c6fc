import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, onTestFinished, test, vi } from 'vitest';
import { memoryKv } from '../src/testing.ts';

function useFakeTimers(): void {
  // Jest also fakes `queueMicrotask`.
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance', 'Date', 'queueMicrotask'] });
  onTestFinished(() => void vi.useRealTimers());
}

test('each store in memory is a new one, with the rules of a real one', async () => {
  await using one = memoryKv();
  await using other = memoryKv();
  await one.put('a', '1');
  await one.lock('report');
  await expect(one.lock('report', { waitMs: 0 })).rejects.toMatchObject({ code: 'KV_LOCK_TAKEN' });
  expect([(await one.get('a'))?.value, await other.list({ prefix: '' })]).toEqual(['1', []]);
});

test('its keys end by the given clock', async () => {
  const clock = new ManualClock();
  await using kv = memoryKv({ clock });
  await kv.put('a', '', { ttlMs: 60_000 });
  await clock.advance(59_000);
  expect(await kv.get('a')).toBeDefined();
  await clock.advance(1_200);
  expect(await kv.get('a')).toBeUndefined();
});

test('its keys end by fake timers', async () => {
  useFakeTimers();
  await using kv = memoryKv();
  await kv.put('a', '', { ttlMs: 60_000 });
  await vi.advanceTimersByTimeAsync(61_000);
  expect(await kv.get('a')).toBeUndefined();
});

test('a store writes before, with and after fake timers, whose clock jumps', async () => {
  await using kv = memoryKv();
  // The batcher then expects as many writes again, and waits some milliseconds for them.
  const write = async (): Promise<void> => {
    await kv.put('a', '');
    await Promise.all([kv.put('a', ''), kv.put('b', '')]);
  };

  await write();
  useFakeTimers();
  await write();
  vi.advanceTimersByTime(1e10);
  await write();
  vi.useRealTimers();
  await write();
  expect(await kv.get('a')).toMatchObject({ version: 8 });
});

test.each(['put', 'get'])('a loop of %s lets the event loop run', async (call) => {
  await using kv = memoryKv();
  const stop = new AbortController();
  setImmediate(() => stop.abort());
  for (let count = 0; count < 5_000 && !stop.signal.aborted; count++) {
    await (call === 'put' ? kv.put('a', '') : kv.get('a'));
  }
  expect(stop.signal.aborted).toBe(true);
});
