// Finds a server for each new stream of `WatchStreams`, and owns the connections of the open streams. A request for a
// stream has either a single watch or a list of watches.
import { GrpError, type Clock } from '@grp/core';
import { causeText, type FailoverServers } from '@grp/core/internal';
import { codeOf } from '../client/following.ts';
import { withAttemptTimeout } from './attempt-timeout.ts';
import type { JsonObject, WatchLine } from './documents.ts';
import type { OpenedStream } from './watch-streams.ts';

/** What `WatchConnections` needs from the HTTP client. */
interface WatchConnectionsOptions {
  readonly clock: Clock;
  readonly servers: FailoverServers;
  /** Runs `attempt` at one server after another, with hedging and without a timeout, until it returns a result. */
  readonly call: <Result extends object>(
    signal: AbortSignal,
    attempt: (server: string) => Promise<Result>,
  ) => Promise<Result>;
  /** Posts a request to `/v1/kv/watch` at one server. */
  readonly post: (server: string, body: object, signal: AbortSignal) => Promise<AsyncIterable<string>>;
  readonly status: (server: string, signal: AbortSignal) => Promise<unknown>;
  /** Called for each line of a stream after the first. */
  readonly onLine: () => void;
}

export class WatchConnections {
  readonly #options: WatchConnectionsOptions;
  readonly #connections = new Set<AbortController>();

  constructor(options: WatchConnectionsOptions) {
    this.#options = options;
  }

  /**
   * Opens a watch stream at the first server that accepts it, and waits for its first line.
   * @throws GrpError if the servers have no room for the watches, or refuse the request
   */
  async open(watches: readonly JsonObject[], signal: AbortSignal): Promise<OpenedStream> {
    const { clock, servers, call, post, status, onLine } = this.#options;
    const body = watches.length > 1 ? { watches } : (watches[0] as JsonObject);

    // `begin` posts the request to one server and reads its first line. `unavailable` holds the addresses that have
    // responded with KV_UNAVAILABLE, which is also how a proxy's error appears.
    const unavailable = new Set<string>();
    const begin = withAttemptTimeout(clock, async (server, attemptSignal) => {
      // Once a server has failed, nginx sends it only one request every 10 s until a request to it completes
      // successfully. A stream does not complete, so send a short request before retrying.
      if (unavailable.delete(server)) await status(server, attemptSignal).catch(() => {});
      const response = await post(server, body, attemptSignal);
      const lines = response[Symbol.asyncIterator]();
      return { lines, first: JSON.parse((await lines.next()).value ?? '') as WatchLine };
    });

    // Hedging can open several connections. All except the winner are aborted at the end.
    const unused = new Set<AbortController>();
    // Counts down with every failed attempt. Once it reaches 0, a refusal is returned instead of trying another server.
    let offersLeft = servers.all.length;
    const attempt = async (server: string) => {
      const connection = new AbortController();
      unused.add(connection);
      try {
        return { server, connection, ...(await begin(server, connection.signal)) };
      } catch (cause) {
        unused.delete(connection);
        connection.abort();
        offersLeft--;
        if (codeOf(cause) === 'KV_UNAVAILABLE') unavailable.add(server);
        if (codeOf(cause) !== 'KV_WATCHERS_FULL') throw cause;
        // A plain Error makes `call` try the next server. Returning the refusal as a result ends the call instead.
        if (offersLeft > 0) throw new Error(causeText(cause), { cause });
        return cause as GrpError;
      }
    };

    try {
      const outcome = await call(signal, attempt);
      if (outcome instanceof GrpError) throw outcome;
      const { server, connection, first, lines } = outcome;
      unused.delete(connection);
      this.#connections.add(connection);
      const close = (isSilent = false): void => {
        this.#connections.delete(connection);
        if (isSilent) servers.failed(server);
        lines.return?.().catch(() => {});
        connection.abort();
      };
      return { first, lines, close, onLine };
    } finally {
      for (const connection of unused) connection.abort();
    }
  }

  /** Breaks all open streams, so that their watches ask for new ones. */
  abortAll(): void {
    for (const connection of this.#connections) connection.abort();
  }
}
