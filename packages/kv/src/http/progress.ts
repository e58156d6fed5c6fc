// Reports progress while a large request or response is being transferred, so that the HTTP client does not mistake a
// slow link for a dead server. transport.ts calls these functions. See docs/adr/0038-progress-is-not-silence.md.
import type { ClientRequest } from 'node:http';
import { systemClock } from '@grp/core';
import { Arrival, sleep } from '@grp/core/internal';

const pollMs = 300;

/** Returns a listener for received bytes, which calls `onProgress` as they arrive. `Arrival` throttles the calls. */
export function reportBytes(onProgress: () => void): (count: number) => void {
  const arrival = new Arrival();
  return (count) => void (arrival.advances(count, performance.now()) && onProgress());
}

/**
 * Polls the server's status to learn whether a long request is making progress, until its response begins. The client
 * cannot see this itself, because the kernel accepts the bytes long before it sends them.
 *
 * Interim (1xx) responses would be simpler, but some proxies mistake them for final responses. Polling stops if the
 * status does not report progress at all.
 */
export async function pollProgress(
  sent: ClientRequest,
  askStatus: (signal: AbortSignal) => Promise<object>,
  onProgress: () => void,
): Promise<void> {
  const stopPolling = new AbortController();
  for (const event of ['response', 'close']) sent.once(event, () => stopPolling.abort('the request has ended'));

  const clock = systemClock();
  for (;;) {
    await sleep(clock, pollMs, stopPolling.signal);
    if (stopPolling.signal.aborted) return;
    // A failed poll just ends the polling. The long request itself will report any problem with the server.
    const status = await askStatus(stopPolling.signal).catch(() => undefined);
    // `advances` says whether the request with this attempt id is making progress at the server.
    const { advances } = (status ?? {}) as { readonly advances?: boolean };
    if (advances === undefined) return;
    if (advances) onProgress();
  }
}
