// Keeps a client's list of servers up to date. Every server can report the current addresses of all servers, so the
// client asks for them regularly, even while it is idle. It can thus follow the chat when all addresses change over
// time.
import type { Clock, Random } from '@grp/core';
import {
  FailoverServers,
  isSetback,
  type Setback,
  sharedAbortController,
  detached,
  isBareHost,
} from '@grp/core/internal';
import type { ResponseOf } from '../messages.ts';
import type { Ways } from './local.ts';

/**
 * How often an idle client refreshes the list. This is shorter than the restart of one server, so that the client keeps
 * up with a rolling restart that gives each server a new address.
 */
const refreshMs = 10_000;
/** How often a client in use refreshes the list. A fast deployment replaces all servers within seconds. */
const busyRefreshMs = 1_000;
const attemptMs = 2_000;

/** The default port of a chat server, and the usual port of a gRPC proxy. */
const defaultPorts = [7951, 443];

/** Replaces each host that has no port with one address for each default port. */
export function withDefaultPorts(servers: readonly string[]): readonly string[] {
  return servers.flatMap((server) => (isBareHost(server) ? defaultPorts.map((port) => `${server}:${port}`) : [server]));
}

interface DirectoryOptions {
  readonly servers: readonly string[];
  readonly channels: Ways;
  /** Whether the client can use a server that it learns of. Without TLS, it must keep to loopback. */
  readonly permits: (server: string) => boolean;
  readonly clock: Clock;
  readonly random: Random;
}

/** Refreshing starts when a server first responds, and ends for good with `close`. */
export class Directory {
  readonly servers: FailoverServers;
  readonly #options: DirectoryOptions;
  readonly #isOver = sharedAbortController();
  #timer: ReturnType<typeof setInterval> | undefined;
  #refreshedAt = -Infinity;

  constructor(options: DirectoryOptions) {
    this.#options = options;
    this.servers = new FailoverServers(options);
  }

  /** Call this when a server has responded. Asks that server for the list if a refresh is due, and starts the timer. */
  reached(server: string): void {
    if (this.#isOver.signal.aborted || this.#options.clock.now() - this.#refreshedAt < busyRefreshMs) return;
    void detached(() => this.#ask(server));
    if (this.#timer !== undefined) return;
    this.#timer = detached(() => setInterval(() => void this.#refresh(), refreshMs));
    this.#timer.unref(); // a program can end even if it has not closed its client
  }

  /** Asks these servers concurrently, and returns the URL of the web page from the first in the list that names one. */
  async webPageAmong(servers: readonly string[], signal: AbortSignal): Promise<string | undefined> {
    for (const asked of servers.map((server) => this.#list(server, signal))) {
      const response = await asked;
      if (!isSetback(response) && response?.webPage !== undefined) return response.webPage;
    }
    return undefined;
  }

  close(): void {
    clearInterval(this.#timer);
    this.#isOver.abort();
  }

  async #refresh(): Promise<void> {
    if (this.#options.clock.now() - this.#refreshedAt < refreshMs / 2) return;
    for (const server of this.servers.all) if (await this.#ask(server)) return;
  }

  /** Asks one server for the list. Returns false if it did not respond and the caller should try another server. */
  async #ask(server: string): Promise<boolean> {
    const { clock } = this.#options;
    const { signal } = this.#isOver;
    if (signal.aborted) return true;
    this.#refreshedAt = clock.now();
    const response = await this.#list(server, signal);
    // A refusal is still a response, so do not ask the others.
    if (isSetback(response)) return response.outcome === 'refused';
    if (response !== undefined) this.servers.learn(response.servers.filter(this.#options.permits));
    return true;
  }

  #list(server: string, signal: AbortSignal): Promise<ResponseOf<'listServers'> | Setback | undefined> {
    const call = { server, method: 'listServers', request: {}, token: undefined } as const;
    return this.#options.channels.unary(call, { timeoutMs: attemptMs, signal }).catch(() => undefined);
  }
}
