// Clients with failover try until their time is over. Meanwhile, a command says what it waits for.
import { GrpError, systemErrorCode } from '@grp/core';
import type { KvTransport } from '@grp/kv';
import { tableWidth, wrapAdvice } from '../frame/output.ts';
import { listenerAt, parsePlace, reasonOf } from './failure.ts';

/** The note for a command that has begun to wait. @param what such as `a tracker at 127.0.0.1:7949` */
export function waitingText(what: string, timeoutMs: number): string {
  return wrapAdvice('', `Waiting up to ${timeoutMs / 1_000} s for ${what}.`, tableWidth(process.stderr));
}

/** A server that runs has usually responded by then. */
const slowMs = 1_000;

/**
 * Waits for the work of a client that does not report its attempts. If that is slow because none of the servers accepts
 * a connection, a person at a terminal gets a note.
 * @param what such as `a tracker`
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
  // The client itself reports an address that is invalid.
  const timer = process.stderr.isTTY ? setTimeout(() => void poll().catch(() => {}), slowMs) : undefined;
  try {
    return await work;
  } finally {
    isOver = true;
    clearTimeout(timer);
  }
}

/** A transport that knows whether a node may have got one of its requests. */
export interface WatchedTransport extends KvTransport {
  /** False: no attempt has had a connection. */
  readonly mayHaveSent: () => boolean;
}

/**
 * Watches the attempts of a client of the store.
 * @param onWait called once, if each server has refused a connection or is slow to accept it, and none has accepted one
 */
export function watchTransport(
  transport: KvTransport,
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
    get: (server, path, options) => watch(server, transport.get(server, path, { ...options, onConnect })),
    mayHaveSent: () => isConnected,
  };
}

/** A name with several addresses, such as `localhost`, has an error for each. */
function isUnconnected(cause: unknown): cause is Error {
  if (cause instanceof AggregateError) return cause.errors.every(isUnconnected);
  if (cause instanceof GrpError || systemErrorCode(cause) === undefined) return false;
  return ['connect', 'getaddrinfo'].includes((cause as NodeJS.ErrnoException).syscall ?? '');
}
