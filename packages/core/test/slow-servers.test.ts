import { ManualClock } from '@grp/testkit/manual-clock';
import { describe, expect, test } from 'vitest';
import { FailoverServers } from '../src/failover-servers.ts';
import { callServers, failoverDefaults, type FailoverAttempt } from '../src/failover.ts';
import type { Random } from '../src/index.ts';

const random: Random = { nextU32: () => 0, fork: () => random };
const dead = Infinity;

/** A client at the server `a`. Each server needs the given time for a response, which advances meanwhile. */
function client(responseMs: Record<string, number>) {
  const clock = new ManualClock();
  const servers = new FailoverServers({ servers: Object.keys(responseMs), random });
  servers.worked('a');
  const asked: string[] = [];
  const left: { server: string; at: number }[] = [];

  const attempt: FailoverAttempt<void> = (server, signal, onProgress) =>
    new Promise((resolve) => {
      asked.push(server);
      const endsAt = clock.now() + (responseMs[server] ?? dead);
      const advance = (): void => {
        if (clock.now() >= endsAt) return resolve();
        onProgress?.();
        if (!signal.aborted) clock.wakeAt(Math.min(endsAt, clock.now() + 250), advance);
      };
      if (endsAt !== dead) advance();
    });
  const options = {
    ...failoverDefaults,
    hedgeMs: 1_000,
    servers,
    random,
    clock,
    errorOf: () => new Error('late'),
    onSlow: (server: string) => void left.push({ server, at: clock.now() }),
  };

  /** Begins calls at a fixed rate, and returns the servers of all attempts so far. */
  async function calls(
    count: number,
    everyMs: number,
    how: { timeoutMs?: number; abortMs?: number; isRepeatable?: boolean } = {},
  ) {
    const { timeoutMs = 10_000, abortMs, isRepeatable = true } = how;
    for (let call = 0; call < count; call++) {
      const over = new AbortController();
      if (abortMs !== undefined) clock.wakeAt(clock.now() + abortMs, () => over.abort());
      callServers(attempt, { ...options, timeoutMs, isRepeatable, signal: over.signal }).catch(() => {});
      await clock.advance(everyMs);
    }
    return asked.join('');
  }
  return { calls, left };
}

describe('a client leaves one slow server', () => {
  test.each([true, false])('with its next call, and sends no copy (repeatable: %s)', async (isRepeatable) => {
    const { calls, left } = client({ a: 3_000, b: 10, c: 10 });
    expect(await calls(10, 4_000, { isRepeatable })).toBe('abbbbbbbbb');
    expect(left).toEqual([{ server: 'a', at: 1_000 }]);
  });

  test('and is not brought back by its late responses', async () => {
    expect(await client({ a: 1_500, b: 10, c: 10 }).calls(10, 400)).toBe('aaabbbbbbb');
  });

  test('after a short timeout', async () => {
    expect(await client({ a: 3_000, b: 10 }).calls(3, 600, { timeoutMs: 500 })).toBe('abb');
  });

  test('after several calls that were aborted early', async () => {
    expect(await client({ a: 3_000, b: 10 }).calls(4, 600, { abortMs: 500 })).toBe('aabb');
  });

  test('and then a second one', async () => {
    expect(await client({ a: 3_000, b: 3_000, c: 10 }).calls(5, 4_000)).toBe('abccc');
  });

  test('also if its calls take long at the healthy servers', async () => {
    const asked = await client({ a: 9_000, b: 1_200, c: 1_200 }).calls(200, 2_000);
    expect(asked.replaceAll(/[bc]/g, '').length).toBeLessThanOrEqual(12);
  });
});

describe('a client stays at its server', () => {
  test('while the responses are quick', async () => {
    expect(await client({ a: 900, b: 10 }).calls(5, 500)).toBe('aaaaa');
  });

  test('if it knows no other one', async () => {
    const { calls, left } = client({ a: 3_000 });
    expect([await calls(3, 4_000), left]).toEqual(['aaa', []]);
  });

  test('for twice as long after each trial, if all are slow', async () => {
    const { calls, left } = client({ a: 1_500, b: 1_500 });
    expect(await calls(250, 2_000)).toHaveLength(250);
    const stays = left.slice(1).map(({ at }, index) => Math.round((at - (left[index]?.at ?? 0)) / 10_000) * 10);
    expect([...new Set(stays)]).toEqual([10, 20, 40, 80, 160]);
  });

  test('if the other one is dead, and tries that one rarely', async () => {
    const asked = await client({ a: 1_500, b: dead }).calls(40, 3_000);
    expect(asked.replaceAll('a', '')).toBe('bbbb');
  });
});
