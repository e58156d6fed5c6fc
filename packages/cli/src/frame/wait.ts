import { setTimeout as sleep } from 'node:timers/promises';

export interface WaitOptions {
  readonly timeoutMs: number;
  /** The pause between two polls (default: 20 ms). */
  readonly everyMs?: number;
  readonly signal?: AbortSignal | undefined;
}

/** Polls until there is something. Undefined: there was nothing in time. @throws if `signal` aborts */
export async function waitFor<Found>(
  poll: () => Found | undefined | false | Promise<Found | undefined | false>,
  { timeoutMs, everyMs = 20, signal }: WaitOptions,
): Promise<Found | undefined> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const found = await poll();
    if (found !== undefined && found !== false) return found;
    if (performance.now() > deadline) return undefined;
    await sleep(everyMs, undefined, signal === undefined ? {} : { signal });
  }
}

/** Does something again and again until `signal`, whether it succeeds or not. */
export async function repeat(work: () => Promise<void>, everyMs: number, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    await work().catch(() => {});
    await sleep(everyMs, undefined, { signal }).catch(() => {});
  }
}
