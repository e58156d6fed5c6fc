// Limits an attempt to renew a lease or to open a watch stream, because its connection may be dead. Hedging only asks
// other servers, so without this limit, a client with one server would keep waiting.
import type { Clock, Millis } from '@grp/core';
import { anySignal, failoverDefaults } from '@grp/core/internal';

const limitMsMax: Millis = 16_000;

/** Wraps `ask` so that an attempt without a response is aborted. The limit doubles with each timeout at a server. */
export function withAttemptTimeout<Result>(
  clock: Clock,
  ask: (server: string, signal: AbortSignal) => Promise<Result>,
): typeof ask {
  const limits = new Map<string, Millis>();
  return async (server, signal) => {
    const limitMs = limits.get(server) ?? failoverDefaults.silentMs;
    const timeout = new AbortController();
    const cancel = clock.wakeAt(clock.now() + limitMs, () => {
      limits.set(server, Math.min(2 * limitMs, limitMsMax));
      timeout.abort();
    });
    try {
      return await ask(server, anySignal([signal, timeout.signal]));
    } catch (cause) {
      throw timeout.signal.aborted ? new Error(`no response within ${limitMs} ms`) : cause;
    } finally {
      cancel();
    }
  };
}
