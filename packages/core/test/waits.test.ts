import { promiseHooks } from 'node:v8';
import { collectGarbage } from '@grp/testkit/garbage';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, onTestFinished, test } from 'vitest';
import { withResolvers } from '../src/compat.ts';
import { settlesWithin, within } from '../src/edge/handle.ts';

const clock = new ManualClock();
const limits = { clock, timedOut: () => new Error('late') };
const waits = {
  within: (work: Promise<boolean>) => within({ timeoutMs: 1 }, limits, () => work).catch(() => false),
  settlesWithin: (work: Promise<boolean>) => settlesWithin(clock, work, { ms: 1 }),
};

test.each(Object.entries(waits))('%s leaves nothing in a promise that stays pending', async (_, wait) => {
  const { promise, resolve } = withResolvers<boolean>();
  const created: WeakRef<object>[] = [];
  const stopCounting = promiseHooks.onInit((one) => void created.push(new WeakRef(one)));
  onTestFinished(() => stopCounting());
  for (let count = 0; count < 1_000; count++) {
    const waiting = wait(promise);
    clock.advanceSync(1);
    expect(await waiting).toBe(false);
  }
  await collectGarbage();
  expect(created.length).toBeGreaterThan(1_000);
  expect(created.filter((one) => one.deref() !== undefined).length).toBeLessThan(100);

  const last = [wait(promise), wait(promise)];
  resolve(true);
  expect([...(await Promise.all(last)), await wait(promise)]).toEqual([true, true, true]);
});

test('within returns a result that came just before the abort', async () => {
  const [work, controller] = [withResolvers<string>(), new AbortController()];
  const waiting = within({ signal: controller.signal }, limits, () => work.promise);
  work.resolve('done');
  controller.abort();
  expect(await waiting).toBe('done');
});

test('within throws its own error if the work fails because of the timeout', async () => {
  const work = withResolvers<never>();
  const waiting = within({ timeoutMs: 1 }, limits, (signal) => {
    signal?.addEventListener('abort', () => work.reject(new Error('aborted')));
    return work.promise;
  });
  clock.advanceSync(1);
  await expect(waiting).rejects.toThrow('late');
});
