// Waiting in real time, for tests with sockets or processes and for benchmarks.
import { AssertionError } from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';

type NotYet = false | null | undefined;

/**
 * Polls until the result is not `false`, `null` or `undefined`, and returns it. The pause between polls grows from 10 to
 * 100 ms, with 2 % of the time so far: a short wait ends quickly, and a long one costs little.
 * @param what names the awaited state in the error
 * @param seen returns the state that the error shows
 * @throws Error after `withinMs`
 */
export async function until<Result>(
  poll: () => Result | Promise<Result>,
  what: string = String(poll),
  withinMs = 60_000,
  seen?: () => unknown,
): Promise<Exclude<Result, NotYet>> {
  const startedAt = performance.now();
  for (;;) {
    const result = (await poll()) ?? false;
    if (result !== false) return result as Exclude<Result, NotYet>;

    const waitedMs = performance.now() - startedAt;
    if (waitedMs > withinMs) break;
    await sleep(Math.min(100, Math.max(10, waitedMs / 50)));
  }

  const last = seen === undefined ? '' : `; last seen: ${JSON.stringify(await seen())}`;
  throw new Error(`not within ${withinMs / 1_000} s: ${what}${last}`);
}

/** As `until`, but returns the milliseconds that it has waited. */
export async function msUntil(...given: Parameters<typeof until>): Promise<number> {
  const startedAt = performance.now();
  await until(...given);
  return Math.round(performance.now() - startedAt);
}

/**
 * Repeats a request for up to two minutes until it succeeds. A failed assertion is a wrong result, and is not repeated.
 * @throws the error of the last attempt
 */
export async function eventually<Result>(attempt: () => Promise<Result>): Promise<Result> {
  for (const deadline = performance.now() + 120_000; ; await sleep(250)) {
    try {
      return await attempt();
    } catch (cause) {
      if (cause instanceof AssertionError || performance.now() > deadline) throw cause;
    }
  }
}
