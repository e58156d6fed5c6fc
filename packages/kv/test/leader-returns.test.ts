import { sleep } from '@grp/core/internal';
import { ManualClock, settle } from '@grp/testkit/manual-clock';
import { expect, test, vi } from 'vitest';
import { memoryKv } from '../src/testing.ts';

/** Leads for one term of each of these lengths. Returns the warnings, and how long all terms took. */
async function leadFor(termsMs: readonly number[], { isLost = false } = {}) {
  using warnings = vi.spyOn(process, 'emitWarning').mockReturnValue();
  const clock = new ManualClock();
  const kv = memoryKv({ clock });
  const stop = new AbortController();
  const begunAt = clock.now();
  const waiting = [...termsMs];
  let tookMs: number | undefined;
  const leading = kv.election('mailer').lead(
    'a',
    async ({ term }) => {
      const ms = waiting.shift();
      if (ms === undefined) {
        tookMs = clock.now() - begunAt;
        stop.abort();
      } else if (isLost) await term.close();
      else if (ms > 0) await sleep(clock, ms);
    },
    { signal: stop.signal },
  );
  await settle();
  await clock.advance(10_000);
  await leading;
  await kv.close();
  return { warnings: warnings.mock.calls.map(([warning]) => String(warning)), tookMs };
}

const immediate = (count: number): number[] => Array.from({ length: count }, () => 0);

test.each([10, 35])('a leader that returns at once %i times gets one warning, and no pause', async (count) => {
  expect(await leadFor(immediate(count))).toEqual({
    warnings: [expect.stringMatching(/leader of mailer has returned at once.*resigns by returning/)],
    tookMs: 0,
  });
});

test('a leader gets no warning if a longer term lies between its immediate returns', async () => {
  expect((await leadFor([...immediate(9), 500, ...immediate(9)])).warnings).toEqual([]);
});

test('a leader gets no warning if it returns because its signal has aborted', async () => {
  expect((await leadFor(immediate(20), { isLost: true })).warnings).toEqual([]);
});
