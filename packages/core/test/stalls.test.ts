import { once } from 'node:events';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { withResolvers } from '../src/compat.ts';
import { Stalls, type Stall } from '../src/edge/stalls.ts';
import type { Logger } from '../src/index.ts';

const describe = (): Stall => ({ what: 'The join', waitsFor: 'bob' });

function watched() {
  const clock = new ManualClock();
  const lines: unknown[] = [];
  const logger: Logger = { log: (level, event, fields) => void lines.push([level, event, fields?.['message']]) };
  return { clock, lines, stalls: new Stalls(clock, logger, 'test.stalled') };
}

test('many waits give one warning, and the next one only after progress', () => {
  const { clock, lines, stalls } = watched();
  for (let count = 0; count < 3; count++) void stalls.during(withResolvers().promise, describe);
  clock.advanceSync(4_000);
  stalls.progress();
  clock.advanceSync(4_999);
  expect(lines).toEqual([]);
  clock.advanceSync(60_000);
  expect(lines).toEqual([['warn', 'test.stalled', 'The join has made no progress for 5 s. It waits for bob.']]);
  stalls.progress();
  clock.advanceSync(5_000);
  expect(lines).toHaveLength(2);
});

test('a wait gives no warning after its end, or while it is normal', async () => {
  const { clock, lines, stalls } = watched();
  await expect(stalls.during(Promise.reject(new Error('refused')), describe)).rejects.toThrow('refused');
  let stall: Stall | undefined;
  clock.advanceSync(60_000);
  stalls.set(() => stall, true);
  clock.advanceSync(7_000);
  expect(lines).toEqual([]);
  stall = describe();
  clock.advanceSync(3_000);
  expect(lines).toHaveLength(1);
});

test('without a logger, the process gets the warning', async () => {
  const clock = new ManualClock();
  new Stalls(clock, undefined, 'test.stalled').set(describe, true);
  const warned = once(process, 'warning');
  clock.advanceSync(5_000);
  expect(await warned).toMatchObject([{ name: 'GrpWarning', code: 'NO_PROGRESS' }]);
});
