import { getEventListeners } from 'node:events';
import { ManualClock, settle } from '@grp/testkit/manual-clock';
import { describe, expect, test } from 'vitest';
import { settlesWithin } from '../src/edge/handle.ts';
import { mayRetry, retryUntil } from '../src/edge/retry.ts';
import { defineErrors, GrpError, type ErrorKind } from '../src/index.ts';

const received = (code: string, kind: ErrorKind) => new GrpError({ code, kind, message: code });
const error = defineErrors({
  BUSY: { kind: 'failure', traits: { isTransient: true, mayBeDone: false }, message: 'Busy.' },
  WRONG: { kind: 'usage', message: 'Wrong.' },
});

test.each([
  ['a transient refusal', error('BUSY'), [true, true, true]],
  ['a refusal of which only the code arrives', received('RAFT_OVERWRITTEN', 'conflict'), [true, true, true]],
  ['an error that overrides its outcome', error('BUSY', { traits: { mayBeDone: true } }), [false, true, false]],
  ['an unknown outcome', received('RAFT_OUTCOME_UNKNOWN', 'unreachable'), [false, true, false]],
  ['an unknown code', received('FROM_THE_FUTURE', 'no-quorum'), [false, true, false]],
  ['the fault of one server', received('RAFT_LOW_ON_SPACE', 'failure'), [false, false, true]],
  ['a wrong request', error('WRONG'), [false, false, false]],
  ['a bug', new TypeError('no function'), [false, false, false]],
])('after %s, only a request that is safe and useful is tried again', (_what, cause, expected) => {
  expect([{}, { isRepeatable: true }, { canFailOver: true }].map((how) => mayRetry(cause, how))).toEqual(expected);
});

describe('retryUntil', () => {
  async function begin(failures: readonly Error[], signal?: AbortSignal) {
    const clock = new ManualClock();
    const times: number[] = [];
    const result = retryUntil({ clock, timeoutMs: 250, backoffMs: 100, signal }, async (waitedMs) => {
      const failure = failures[times.push(waitedMs) - 1];
      if (failure !== undefined) throw failure;
      return 'done';
    }).catch((cause: GrpError) => cause.message);
    await settle();
    return { clock, times, result };
  }

  test.each([
    ['a success', [error('BUSY')], 'done', [0, 100]],
    ['a permanent error', [error('BUSY'), error('WRONG')], 'Wrong.', [0, 100]],
    ['the timeout', Array.from({ length: 9 }, () => error('BUSY')), 'Busy.', [0, 100, 200]],
  ])('ends at %s', async (_what, failures, expected, attempts) => {
    const { clock, times, result } = await begin(failures);
    for (let step = 0; step < 5; step++) await clock.advance(100);
    expect([await result, times]).toEqual([expected, attempts]);
  });

  test('makes no attempt after its signal has aborted', async () => {
    const caller = new AbortController();
    const { clock, times, result } = await begin([error('BUSY')], caller.signal);
    caller.abort(new Error('Gone.'));
    expect([await result, times, clock.pendingCount]).toEqual(['Gone.', [0], 0]);
  });
});

test('settlesWithin says whether work has ended in time, and leaves no timer or listener', async () => {
  const clock = new ManualClock();
  const limit = { ms: 100, signal: new AbortController().signal };
  expect(await settlesWithin(clock, Promise.resolve(), limit)).toBe(true);
  expect(await settlesWithin(clock, Promise.resolve(), { signal: AbortSignal.abort() })).toBe(true);
  await expect(settlesWithin(clock, Promise.reject(error('WRONG')), limit)).rejects.toThrow('Wrong.');
  expect([clock.pendingCount, getEventListeners(limit.signal, 'abort')]).toEqual([0, []]);

  const late = Promise.withResolvers<void>();
  const waiting = settlesWithin(clock, late.promise, limit);
  await clock.advance(100);
  expect(await waiting).toBe(false);
  late.reject(error('WRONG'));
});
