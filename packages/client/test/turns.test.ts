import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { Turns } from '../src/turns.ts';

test('calls get their turns in order, also after one has failed or was cancelled', async () => {
  const [turns, never, cancelling] = [new Turns(1), new AbortController().signal, new AbortController()];
  const first = Promise.withResolvers<void>();
  const started: string[] = [];
  const calls = Promise.allSettled([
    turns.run(never, () => first.promise),
    turns.run(cancelling.signal, async () => started.push('cancelled')),
    turns.run(never, async () => started.push('second')),
    turns.run(never, async () => started.push('third')),
  ]);
  cancelling.abort();
  await setImmediate();
  expect(started).toEqual([]);

  first.reject(new Error('failed'));
  expect((await calls).map(({ status }) => status)).toEqual(['rejected', 'rejected', 'fulfilled', 'fulfilled']);
  await turns.run(never, async () => started.push('later'));
  expect(started).toEqual(['second', 'third', 'later']);
});
