import { sleep, type Clock } from '@grp/core';

/**
 * Waits for `work`, at most for `ms` or until `signal` aborts. True: it succeeded in time. Throws its error, but
 * ignores errors that come too late.
 */
export async function settlesWithin(clock: Clock, work: Promise<unknown>, limit: { ms: number; signal?: AbortSignal }) {
  const given = new AbortController();
  const giveUp = (): void => given.abort();
  limit.signal?.addEventListener('abort', giveUp, { once: true });
  if (limit.signal?.aborted === true) giveUp();
  work.catch(() => {});
  try {
    return await Promise.race([work.then(() => true), sleep(clock, limit.ms, given.signal).then(() => false)]);
  } finally {
    given.abort(); // cancels the timer
    limit.signal?.removeEventListener('abort', giveUp);
  }
}
