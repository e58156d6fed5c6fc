// Tells the user what a command is waiting for. The clients of the chat, the tracker and the key-value store retry
// until their timeout, so without a note, a command whose servers are all down would seem to hang.
import { GrpError } from '@grp/core';
import { systemErrorCode } from '@grp/core/internal';
import { tableWidth, wrapAdvice } from '../frame/output.ts';
import { listenerAt, parsePlace, reasonOf } from './failure.ts';
import type { StoreTransport } from './store-transport.ts';

/**
 * Formats the note for a command that has begun to wait.
 * @param what for example `a tracker at 127.0.0.1:7949`
 */
export function waitingText(what: string, timeoutMs: number): string {
  return wrapAdvice('', `Waiting up to ${timeoutMs / 1_000} s for ${what}.`, tableWidth(process.stderr));
}

/** A running server usually responds within this time. */
const slowMs = 1_000;

/**
 * Returns the result of `work`. If that takes longer than `slowMs` and stderr is a terminal, probes the servers, and
 * passes a note to `say` if none accepts a connection. This is for clients that do not report their attempts.
 * @param what for example `a tracker`
 */
export async function withWaitingNote<Value>(
  work: Promise<Value>,
  {
    what,
    servers,
    timeoutMs,
  }: { readonly what: string; readonly servers: readonly string[]; readonly timeoutMs: number },
  say: (text: string) => void,
): Promise<Value> {
  let isOver = false;
  const poll = async (): Promise<void> => {
    const found = await Promise.all(servers.map(async (server) => listenerAt(parsePlace(server))));
    const [first] = found;
    if (!isOver && first instanceof Error && found.every((one) => one instanceof Error)) {
      say(waitingText(`${what} at ${[...new Set(servers)].join(' or ')} (${reasonOf(first)})`, timeoutMs));
    }
  };
  // The probe fails for an invalid address. Ignore that, because the client reports it.
  const timer = process.stderr.isTTY ? setTimeout(() => void poll().catch(() => {}), slowMs) : undefined;
  try {
    return await work;
  } finally {
    isOver = true;
    clearTimeout(timer);
  }
}

/** A transport that knows whether any of its requests may have reached a node. */
export interface WatchedTransport extends StoreTransport {
  /** Returns false if no attempt has established a connection, so that no write can have taken effect. */
  readonly mayHaveSent: () => boolean;
}

/**
 * Wraps the transport of a key-value client in order to observe its connection attempts.
 * @param onWait called at most once, when connecting to every server has failed or taken longer than `slowMs`, provided
 *   that no connection has succeeded
 */
export function watchTransport(
  transport: StoreTransport,
  servers: readonly string[],
  onWait: (what: string) => void,
): WatchedTransport {
  const untried = new Set(servers);
  let isConnected = false;
  const onConnect = (): void => void (isConnected = true);
  const fail = (server: string, reason: string): void => {
    if (!isConnected && untried.delete(server) && untried.size === 0) {
      onWait(`a node at ${servers.join(' or ')} (${reason})`);
    }
  };

  const watch = async <Response>(server: string, response: Promise<Response>): Promise<Response> => {
    if (isConnected) return response;
    const timer = setTimeout(fail, slowMs, server, 'no response');
    try {
      return await response;
    } catch (cause) {
      if (isUnconnected(cause)) fail(server, reasonOf(cause));
      throw cause;
    } finally {
      clearTimeout(timer);
    }
  };
  return {
    post: (server, path, body, options) => watch(server, transport.post(server, path, body, { ...options, onConnect })),
    postBytes: (server, path, body, options) =>
      watch(server, transport.postBytes(server, path, body, { ...options, onConnect })),
    get: (server, path, options) => watch(server, transport.get(server, path, { ...options, onConnect })),
    mayHaveSent: () => isConnected,
  };
}

/**
 * Whether an error occurred before a connection was established. For a name with several addresses, such as
 * `localhost`, Node.js throws an `AggregateError` with one error per address.
 */
function isUnconnected(cause: unknown): cause is Error {
  if (cause instanceof AggregateError) return cause.errors.every(isUnconnected);
  if (cause instanceof GrpError || systemErrorCode(cause) === undefined) return false;
  return ['connect', 'getaddrinfo'].includes((cause as NodeJS.ErrnoException).syscall ?? '');
}
