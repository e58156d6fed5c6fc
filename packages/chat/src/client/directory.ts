// The list of servers that a client knows.
import { FailoverServers, isSetback, type Clock, type Random, type Setback } from '@grp/core';
import { sharedAbortController } from '@grp/core/compat';
import { detached } from '@grp/core/edge';
import { isBareHost } from '@grp/core/internal';
import type { ResponseOf } from '../messages.ts';
import type { Ways } from './local.ts';

/**
 * Shorter than the restart of one server, so that the client also finds servers that all get new addresses one after
 * the other.
 */
const refreshMs = 10_000;
/** The same while the client is in use. A fast deployment replaces all servers within seconds. */
const busyRefreshMs = 1_000;
const attemptMs = 2_000;

/** Those of a chat server, and of a proxy for gRPC. */
const defaultPorts = [7951, 443];

/** Gives each host without a port the default ones. */
export function withDefaultPorts(servers: readonly string[]): readonly string[] {
  return servers.flatMap((server) => (isBareHost(server) ? defaultPorts.map((port) => `${server}:${port}`) : [server]));
}

interface DirectoryOptions {
  readonly servers: readonly string[];
  readonly channels: Ways;
  readonly clock: Clock;
  readonly random: Random;
}

/**
 * Keeps the list of servers up to date, because each server sends the current addresses of all. It also asks while the
 * client is idle, so that it finds the servers even if all get new addresses. Servers of older versions do not send
 * them.
 */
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

  /** A server has responded. It is asked for the list if the last one is old. */
  reached(server: string): void {
    if (this.#isOver.signal.aborted || this.#options.clock.now() - this.#refreshedAt < busyRefreshMs) return;
    void detached(() => this.#ask(server));
    if (this.#timer !== undefined) return;
    this.#timer = detached(() => setInterval(() => void this.#refresh(), refreshMs));
    this.#timer.unref(); // a program can end even if it has not closed its client
  }

  /** The web page of the first of these servers that names one. */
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

  /** False: this server could not be reached. */
  async #ask(server: string): Promise<boolean> {
    const { clock } = this.#options;
    const { signal } = this.#isOver;
    if (signal.aborted) return true;
    this.#refreshedAt = clock.now();
    const response = await this.#list(server, signal);
    // Servers of older versions refuse the request.
    if (isSetback(response)) return response.outcome === 'refused';
    if (response !== undefined) this.servers.learn(response.servers);
    return true;
  }

  #list(server: string, signal: AbortSignal): Promise<ResponseOf<'listServers'> | Setback | undefined> {
    const call = { server, method: 'listServers', request: {}, token: undefined } as const;
    return this.#options.channels.unary(call, { timeoutMs: attemptMs, signal }).catch(() => undefined);
  }
}
